//! Reads the states of format 1 that `shrink` wrote for a run of the scenario `acks-1-loss`.

use std::time::Duration;

use serde_json::{Value, json};

use super::super::fixtures::scenario;
use super::{Purpose, SHRINK, State, Trial, with_waits_within};

#[test]
fn state_written_by_8f52f42c_keeps_its_trials() {
    let text = include_str!("../../../../../tests/stored/shrink-8f52f42c.json");
    let state: State = SHRINK.parse(text.as_bytes()).unwrap();
    assert!(!state.trials.is_empty());
    assert_eq!(json!(state), text.parse::<Value>().unwrap());
}

#[test]
fn trial_has_the_id_under_which_8f52f42c_stored_it_and_its_repeat_another() {
    let text = include_str!("../../../../../tests/stored/shrink-8f52f42c.json");
    let trial = Trial { reserved: 3, ..Trial::once(Purpose::Baseline) };
    assert!(text.contains(&format!(" on highwater, {}\\n", trial.id())));
    assert_ne!(Trial { is_repeat: true, ..trial }.id(), trial.id());
}

#[test]
fn state_written_by_877d77e4_keeps_its_build() {
    let text = include_str!("../../../../../tests/stored/shrink-877d77e4.json");
    let state: State = SHRINK.parse(text.as_bytes()).unwrap();
    assert!(state.build.is_some());
    assert_eq!(json!(state), text.parse::<Value>().unwrap());
}

#[test]
fn trials_of_another_build_are_not_resumed() {
    let text = include_str!("../../../../../tests/stored/shrink-8f52f42c.json");
    let mut state: State = SHRINK.parse(text.as_bytes()).unwrap();
    for (hash, is_kept) in [("a", true), ("a", true), ("b", false)] {
        state
            .set_build(&serde_json::from_value(json!({ "version": "1", "sha256": hash })).unwrap());
        assert_eq!(!state.trials.is_empty(), is_kept, "{hash}");
    }
}

#[test]
fn screening_shortens_only_the_waits_whose_failure_gives_no_verdict() {
    let steps = |limit: &str| {
        format!(
            "await n1 is fenced within {limit}\nwhen n2 is fenced within {limit}: kill n1\n\
             await n3 is fenced within 2s\ntry await n1 is fenced within 60s"
        )
    };
    let shortened = with_waits_within(&scenario(&steps("60s")), Duration::from_millis(12_500));
    assert_eq!(shortened.steps, steps("13s"));
}
