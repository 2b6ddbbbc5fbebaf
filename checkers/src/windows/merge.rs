//! Combines the verdicts of windows, and makes them cite the indices of the whole history.

use crate::verdict::anomaly::AnomalyKind;

use crate::verdict::sentence::Part;
use crate::verdict::used_permission::{UsedPermission, merge_permissions};
use crate::verdict::{MAX_EXAMPLES, Validity, Verdict};

/// The maximum number of reasons kept per checker.
const MAX_REASONS: usize = 32;

pub(super) fn add_window(total: &mut Verdict, mut part: Verdict, origins: &[u64], is_last: bool) {
    // A window inside a long outage has no acknowledged send, but that is no lack of evidence: the
    // ledger covers its records, and the last window has the closing writes.
    if !is_last
        && part.checkers.remove("coverage").is_some()
        && part.checkers.values().all(|checker| checker.valid == Validity::True)
    {
        part.valid = Validity::True;
        part.classes.clear();
    }
    add(total, part, origins);
}

/// Adds the `realtime-order` finding of a history that has only two sends.
pub(super) fn add_inversion(total: &mut Verdict, mut part: Verdict, origins: &[u64]) {
    part.anomalies.retain(|name, _| name == AnomalyKind::RealtimeOrder.name());
    part.checkers.retain(|name, _| name == AnomalyKind::RealtimeOrder.name());
    part.valid = part.checkers.values().map(|checker| checker.valid).max().unwrap_or_default();
    part.classes = [(AnomalyKind::RealtimeOrder.class(), part.valid)].into();
    part.ledger = None;
    part.visibility = None;
    part.permissions.clear();
    part.checks.clear();
    add(total, part, origins);
}

fn add(total: &mut Verdict, mut part: Verdict, origins: &[u64]) {
    part.rewrite(|it| match it {
        Part::Event(index) => Part::Event(origin(index, origins)),
        text @ Part::Text(_) => text,
    });
    total.valid = total.valid.merge(part.valid);
    total.allowed.extend(part.allowed);
    total.ledger.get_or_insert_default().append(part.ledger.unwrap_or_default());
    let renumbered = part.permissions.into_iter().map(|used| UsedPermission {
        evidence: used.evidence.map(|index| origin(index, origins)),
        ..used
    });
    merge_permissions(&mut total.permissions, renumbered.collect());
    for (class, valid) in part.classes {
        let known = total.classes.entry(class).or_default();
        *known = known.merge(valid);
    }
    for (id, check) in part.checks {
        if total.checks.get(&id).is_none_or(|known| check.status > known.status) {
            total.checks.insert(id, check);
        }
    }
    total.gaps.extend(part.gaps.into_iter().filter(|it| part.checkers.contains_key(&it.checker)));
    for (name, report) in part.checkers {
        let known = total.checkers.entry(name).or_default();
        known.valid = known.valid.merge(report.valid);
        known.anomalies.extend(report.anomalies);
        known.anomalies.sort();
        known.anomalies.dedup();
        for reason in report.reasons {
            if known.reasons.len() < MAX_REASONS && !known.reasons.contains(&reason) {
                known.reasons.push(reason);
            }
        }
    }
    for (name, mut anomaly) in part.anomalies {
        for example in &mut anomaly.examples {
            example.ops = example.ops.iter().map(|index| origin(*index, origins)).collect();
            example.ops.dedup();
        }
        let known = total.anomalies.entry(name).or_default();
        if known.count == 0 || anomaly.valid > known.valid {
            std::mem::swap(known, &mut anomaly);
        }
        known.count += anomaly.count;
        known.examples.append(&mut anomaly.examples);
        known.examples.truncate(MAX_EXAMPLES);
    }
    total.update_guarantees(part.visibility.unwrap_or_default().evidence);
}

fn origin(index: u64, origins: &[u64]) -> u64 {
    usize::try_from(index).ok().and_then(|index| origins.get(index)).copied().unwrap_or(index)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::verdict::CheckerReport;
    use crate::verdict::sentence::Sentence;

    #[test]
    fn reason_is_renumbered_only_outside_of_quotations() {
        let (mut total, mut part) = (Verdict::default(), Verdict::default());
        let reason = Sentence::new("failed").at(1_u64).then(": end index 1");
        let report = CheckerReport { reasons: vec![reason], ..CheckerReport::default() };
        part.checkers.insert("a".to_owned(), report);
        add_window(&mut total, part, &[40, 41], true);
        assert_eq!(total.reasons(), ["failed (index 41): end index 1"]);
        assert_eq!(total.reasons_with_lines(), ["failed (line 42): end index 1"]);
    }
}
