//! Describes the decisions of the controller that a finding cites.

use std::collections::{BTreeMap, BTreeSet};

use checkers::describe_decision;
use history::History;
use history::decision::{DecisionValue, MetadataChange};

use crate::timeline_event::OffsetEvent;

/// Returns the cited decisions, and the one before each cited change of the leader. That has the ISR
/// and the ELR from which the controller chose.
pub(super) fn decision_events(
    history: &History,
    partition: &str,
    cited: &BTreeSet<u64>,
) -> Vec<OffsetEvent> {
    let (mut shown, mut previous) = (BTreeMap::new(), None);
    for event in &history.decisions {
        let (DecisionValue::Start { changes, .. } | DecisionValue::Batch { changes, .. }) =
            &event.value
        else {
            continue;
        };
        let state = changes.iter().rev().find_map(|change| match change {
            MetadataChange::Partition(state) if state.key == partition => Some(state),
            _ => None,
        });
        let before = state.and_then(|it| previous.replace((event, it)));
        if cited.contains(&event.index) {
            shown.insert(event.index, (event.time_ns, state));
            if let Some(((earlier, old), new)) = before.zip(state)
                && old.topic_id == new.topic_id
                && old.leader != new.leader
            {
                shown.insert(earlier.index, (earlier.time_ns, Some(old)));
            }
        }
    }
    let described = shown.into_iter().map(|(index, (time_ns, state))| {
        let text = state.map_or_else(
            || format!("commits no change of {partition}"),
            |it| format!("commits {}", describe_decision(it)),
        );
        OffsetEvent::new(index, time_ns, "controller", text)
    });
    described.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cited_batch_shows_the_state_of_the_partition() {
        let line = r#"{"index":0,"time":1,"process":"observer","type":"info","f":"decision","value":{"kind":"batch","number":0,"offset":9,"epoch":1,"asked_ns":0,"changes":[{"partition":{"key":"t-0","topic_id":"a","leader":1,"leader_epoch":2,"partition_epoch":3,"replicas":[1,2],"isr":[1],"elr":[2]}}]}}"#;
        let history = History::read(format!("{line}\n").as_bytes()).unwrap();
        let [event] = &decision_events(&history, "t-0", &[0].into())[..] else { panic!() };
        assert_eq!(
            event.description,
            "commits (leader 1 in epoch 2, ISR [1], ELR [2], replicas [1, 2])"
        );
        assert_eq!(decision_events(&history, "t-0", &[1].into()), []);
    }
}
