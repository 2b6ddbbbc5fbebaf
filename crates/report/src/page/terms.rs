//! Explains the names that a page uses and that are not Kafka's.

use std::collections::BTreeSet;

use checkers::{Verdict, clause_of};

const LANE: &str = "a sequence of requests on a topic of its own, which runs beside any other load. \
                    The lane NAME has the topic lane-NAME, whose partitions are lane-NAME-0 and so on";
const LINE: &str = "a line of the run's history, history.jsonl, unless another file is named";

/// Returns each term with its meaning.
pub(super) fn terms(verdict: &Verdict) -> Vec<(&str, &'static str)> {
    let waived = verdict.permissions.iter().flat_map(|it| it.waived.keys());
    let names: BTreeSet<_> = verdict.anomalies.keys().chain(waived).collect();
    let anomalies = names.into_iter().filter_map(|name| Some((name.as_str(), clause_of(name)?)));
    let others = [
        (!verdict.lanes.is_empty()).then_some(("lane", LANE)),
        (!verdict.anomalies.is_empty()).then_some(("line N", LINE)),
        (!verdict.permissions.is_empty()).then_some((
            "permitted",
            "what would be a violation, had this config or fault not allowed it",
        )),
    ];
    anomalies.chain(others.into_iter().flatten()).collect()
}
