//! Describes the decisions of the controller that a finding cites.

use std::collections::BTreeSet;

use checkers::internal::describe_decision;
use history::History;
use history::internal::decision::{DecisionValue, MetadataChange};

use crate::timeline_event::OffsetEvent;

pub(super) fn decision_events(
    history: &History,
    partition: &str,
    cited: &BTreeSet<u64>,
) -> Vec<OffsetEvent> {
    let events = history.decisions.iter().filter(|it| cited.contains(&it.index));
    let described = events.filter_map(|event| {
        let (DecisionValue::Start { changes, .. } | DecisionValue::Batch { changes, .. }) =
            &event.value
        else {
            return None;
        };
        let state = changes.iter().rev().find_map(|change| match change {
            MetadataChange::Partition(state) if state.key == partition => Some(state),
            _ => None,
        });
        let text = state.map_or_else(
            || format!("commits no change of {partition}"),
            |it| format!("commits {}", describe_decision(it)),
        );
        Some(OffsetEvent::new(event.index, event.time_ns, "controller", text))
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
