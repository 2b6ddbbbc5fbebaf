//! Reads the store of experiments that a night of 8f52f42c wrote.

use std::fs;

use serde_json::{Value, json};

use super::store::Store;

#[test]
fn store_written_by_8f52f42c_keeps_its_classes() {
    let text = include_str!("../../../../tests/stored/experiments-8f52f42c.json");
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, text).unwrap();
    let store = Store::read(file.path()).unwrap();
    assert!(!store.classes.is_empty());
    assert_eq!(json!(store), text.parse::<Value>().unwrap());
}
