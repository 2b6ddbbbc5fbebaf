//! Reads the state that `shrink` of 8f52f42c wrote for a run of the scenario `acks-1-loss`.

use serde_json::{Value, json};

use super::State;

#[test]
fn state_written_by_8f52f42c_keeps_its_trials() {
    let text = include_str!("../../../../../tests/stored/shrink-8f52f42c.json");
    let state: State = serde_json::from_str(text).unwrap();
    assert!(!state.trials.is_empty());
    assert_eq!(json!(state), text.parse::<Value>().unwrap());
}
