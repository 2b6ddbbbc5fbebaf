//! Reports the groups that `kafka-consumer-groups --describe` shows to be rebalancing or idle.

use std::collections::BTreeMap;

use history::broker::BrokerChange as Change;

use super::period::{Condition, End, Period, Span};
use crate::evidence::broker_logs::Event;
use crate::finding::Severity;

pub(super) fn periods(events: &[Event]) -> Vec<Period> {
    let mut rebalancing: BTreeMap<&str, &Event> = BTreeMap::new();
    // The last row of each partition that has a lag and no consumer.
    let mut unconsumed: BTreeMap<&str, BTreeMap<_, (u64, &Event)>> = BTreeMap::new();
    for event in events {
        match &event.value.change {
            Change::GroupState { group, is_rebalancing: true } => {
                rebalancing.insert(group, event);
            }
            Change::GroupOffset {
                group,
                committed: Some(from),
                log_end: Some(to),
                has_consumer,
            } => {
                let rows = unconsumed.entry(group).or_default();
                if from < to && *has_consumer == Some(false) {
                    rows.insert(&event.value.partition, (to.abs_diff(*from), event));
                } else {
                    rows.remove(&event.value.partition);
                }
            }
            _ => {}
        }
    }
    let idle = unconsumed.iter().filter(|(group, _)| !rebalancing.contains_key(*group));
    let idle = idle.filter_map(|(group, rows)| {
        let lag = rows.values().map(|(lag, _)| *lag).fold(0, u64::saturating_add);
        let text = format!("had a lag of {lag} on partitions that no member was assigned");
        Some(period(group, rows.values().next()?.1, Condition::Unconsumed, &text))
    });
    let busy = rebalancing
        .iter()
        .map(|(group, event)| period(group, event, Condition::Rebalancing, "was rebalancing"));
    busy.chain(idle).collect()
}

fn period(group: &str, event: &Event, condition: Condition, text: &str) -> Period {
    let span = Span::new(event, false).closed(End::Ongoing(event));
    let period = span.period(condition, Severity::Degraded, &format!("Group {group} {text}"));
    Period { node: None, partition: None, group: Some(group.to_owned()), ..period }
}
