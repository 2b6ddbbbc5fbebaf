//! Reads the store of experiments that a night of 8f52f42c wrote.

use std::fs;

use serde_json::{Value, json};

use super::store::Store;

fn read_whole(text: &str) -> Store {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, text).unwrap();
    let store = Store::read(file.path()).unwrap();
    let mut stored: Value = text.parse().unwrap();
    stored.as_object_mut().unwrap().remove("format");
    assert_eq!(json!(store), stored);
    store
}

#[test]
fn store_written_by_8f52f42c_keeps_its_classes() {
    let store = read_whole(include_str!("../../../../tests/stored/experiments-8f52f42c.json"));
    assert!(!store.classes.is_empty());
}

#[test]
fn store_written_by_89604709_keeps_its_aims() {
    let store = read_whole(include_str!("../../../../tests/stored/experiments-89604709.json"));
    assert!(!store.aims.is_empty());
}
