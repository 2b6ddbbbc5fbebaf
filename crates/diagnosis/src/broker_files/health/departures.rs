//! Names the broker that several ISRs lost at once, if no log shows what happened to it.

use std::collections::{BTreeMap, BTreeSet};

use super::period::{Condition, MINUTE_NS, Period};

/// Returns a period for each broker and time. `periods` are in the order of their start.
pub(super) fn periods(periods: &[Period]) -> Vec<Period> {
    let mut bursts: BTreeMap<i32, Vec<Vec<&Period>>> = BTreeMap::new();
    for (id, period) in periods.iter().filter_map(|it| Some((it.departed?, it))) {
        let all = bursts.entry(id).or_default();
        let is_close = |first: &Period| {
            let times = first.started_ns.zip(period.started_ns);
            times.is_none_or(|(first, next)| first.abs_diff(next) <= MINUTE_NS)
        };
        match all.last_mut().filter(|burst| is_close(burst[0])) {
            Some(burst) => burst.push(period),
            None => all.push(vec![period]),
        }
    }
    let bursts = bursts.iter().flat_map(|(id, all)| all.iter().map(move |burst| (id, burst)));
    let found = bursts.filter_map(|(id, burst)| {
        let count = burst.iter().map(|it| &it.partition).collect::<BTreeSet<_>>().len();
        (count > 1).then(|| Period {
            condition: Condition::LeftIsrs,
            node: Some(format!("n{id}")),
            partition: None,
            is_ongoing: burst.iter().any(|it| it.is_ongoing),
            duration_ms: 0,
            is_lower_bound: true,
            summary: format!(
                "n{id} left the ISRs of {count} partitions. The files do not show why."
            ),
            ..burst[0].clone()
        })
    });
    found.collect()
}
