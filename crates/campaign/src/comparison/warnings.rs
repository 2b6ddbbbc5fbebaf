//! Lists the conditions that make a comparison less reliable.

use std::collections::{BTreeMap, BTreeSet};

use super::{Column, Sample};

pub(super) fn warnings(column: &Column) -> Vec<String> {
    let (name, runs) = (&column.name, &column.samples);
    let count = |holds: &dyn Fn(&Sample) -> bool| runs.iter().filter(|run| holds(run)).count();
    let mut warnings = Vec::new();
    let missed: BTreeSet<_> = runs.iter().flat_map(|run| &run.figures.missed_faults).collect();
    for fault in missed {
        warnings.push(match count(&|run| run.figures.faults.contains_key(fault)) {
            0 => format!("{name}: the {fault} fault never ran; raise --time-limit"),
            ran => format!("{name}: the {fault} fault ran in only {ran} of {} runs", runs.len()),
        });
    }
    if let cold @ 1.. = count(&|run| run.figures.warm_up_ms == 0) {
        warnings.push(format!(
            "{name}, {cold} of {} runs: no --warm-up, so latencies include startup",
            runs.len()
        ));
    }
    // Warnings that differ only in their numbers are shown once.
    let mut kinds: BTreeMap<String, BTreeMap<usize, &String>> = BTreeMap::new();
    for (index, run) in runs.iter().enumerate() {
        for text in &run.figures.warnings {
            kinds.entry(text.replace(char::is_numeric, "")).or_default().insert(index, text);
        }
    }
    warnings.extend(kinds.values().filter_map(|texts| {
        let (index, text) = texts.first_key_value()?;
        let seed = runs[*index].seed;
        Some(format!("{name}, {} of {} runs: {text} (seed {seed})", texts.len(), runs.len()))
    }));
    warnings
}
