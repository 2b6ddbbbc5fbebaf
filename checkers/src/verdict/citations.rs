//! Restates the verdict of an imported history in terms of the user's ids, files and lines.

use std::collections::BTreeSet;

use history::source::Origin;
use history::{History, Outcome};

use crate::verdict::Verdict;
use crate::verdict::sentence::Part;
use crate::verdict::stats::Stats;

pub(crate) fn cite(verdict: &mut Verdict, history: &History) {
    let source = &history.source;
    if !source.is_imported() {
        return;
    }
    verdict.inputs.clone_from(&source.info.files);
    for example in verdict.anomalies.values_mut().flat_map(|anomaly| &mut anomaly.examples) {
        example.ids = example.values.iter().map(|value| source.id(*value).into_owned()).collect();
        example.sources = example.ops.iter().filter_map(|index| source.location(*index)).collect();
        example.sources.dedup();
    }
    verdict.rewrite(|part| match part {
        Part::Event(index) => source.location(index).map_or(Part::Event(index), Part::Text),
        Part::Text(text) => Part::Text(source.with_ids(&text)),
    });
    remove_unmeasured(&mut verdict.stats, history);
}

/// Removes the statistics that need timestamps that the imported files lack.
fn remove_unmeasured(stats: &mut Stats, history: &History) {
    let is_untimed = |index: u32| history.source.origin(index).has(Origin::UNTIMED);
    let mut functions = BTreeSet::new();
    for op in &history.operations {
        if op.outcome == Outcome::Ok && (is_untimed(op.invoked) || is_untimed(op.completed)) {
            functions.insert(op.function);
        }
    }
    for name in functions.into_iter().map(|function| history.functions.get(function)) {
        if let Some(function) = stats.by_f.get_mut(name) {
            function.latency = None;
        }
        for window in &mut stats.fault_windows {
            window.latency.remove(name);
        }
        stats.realtime_lag = None;
        if name != "poll" {
            stats.availability = None;
            stats.partition_availability.clear();
        }
    }
}
