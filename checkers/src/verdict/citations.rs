//! Restates the verdict of an imported history in terms of the user's ids, files and lines.

use std::collections::BTreeSet;

use history::source::Origin;
use history::{History, Outcome};

use crate::verdict::Verdict;
use crate::verdict::stats::Stats;

pub(crate) fn cite(verdict: &mut Verdict, history: &History) {
    let source = &history.source;
    if !source.is_imported() {
        return;
    }
    verdict.inputs.clone_from(&source.info.files);
    for example in verdict.anomalies.values_mut().flat_map(|anomaly| &mut anomaly.examples) {
        example.text = source.cite(&example.text);
        example.ids = example.values.iter().map(|value| source.id(*value).into_owned()).collect();
        example.sources = example.ops.iter().filter_map(|index| source.location(*index)).collect();
        example.sources.dedup();
    }
    let reasons = verdict.checkers.values_mut().flat_map(|report| &mut report.reasons);
    for text in reasons.chain(&mut verdict.stats.warnings) {
        *text = source.cite(text);
    }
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

/// Replaces each `index N` in `text` for which `rewrite` returns a replacement.
pub(crate) fn rewrite_citations(text: &str, rewrite: impl Fn(u64) -> Option<String>) -> String {
    let mut parts = text.split("index ");
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |rewritten, part| {
        let rest = part.trim_start_matches(|c: char| c.is_ascii_digit());
        match part[..part.len() - rest.len()].parse().ok().and_then(&rewrite) {
            Some(citation) => format!("{rewritten}{citation}{rest}"),
            None => format!("{rewritten}index {part}"),
        }
    })
}
