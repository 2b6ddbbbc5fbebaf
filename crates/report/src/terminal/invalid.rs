//! Summarizes an invalid verdict in a limited number of lines: its main cause, and that cause's first
//! consequence. Every other cause and anomaly is still named.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use checkers::{Anomaly, Example, Validity};
use checkers::{HOST_CHECKERS, Verdict};
use diagnosis::Cause;
use diagnosis::anomaly_order::rank;

use super::rows::{list_row, row};
use super::{example_line, headline, notice_lines};
use crate::Notices;
use crate::explain::{Diagnosis, brief_report, cause_groups};
use crate::permissions::occurrences;
use crate::plain_text::{wrapped, wrapped_with_log};
use crate::verdict_summary::summary_rows;

/// The rows that say which guarantee was broken, or what the verdict leaves out.
const KEPT_ROWS: [&str; 6] =
    ["durability", "visibility", "application", "failover", "not checked", "omitted"];

pub(super) fn invalid_summary(
    verdict: &Verdict,
    diagnoses: &[Diagnosis],
    notices: &Notices,
) -> String {
    let mut text = format!("\n{}\n{}", headline(verdict), notice_lines(notices));
    for name in HOST_CHECKERS {
        let report = verdict.checkers.get(name).filter(|it| it.valid != Validity::True);
        if let Some(reason) = report.and_then(|it| it.reasons.first()) {
            let reason = reason.with_lines();
            let _ = writeln!(text, "{}", wrapped(&format!("{name}: {reason}"), 2));
        }
    }
    let mut causes = cause_groups(diagnoses);
    causes.retain(|it| it.lead.is_informative());
    let cause = causes.first().map(|it| it.lead);
    let of_cause = causes.first().map_or_default(brief_report);
    let mut anomalies: Vec<_> = verdict.anomalies.iter().collect();
    anomalies.sort_by_key(|(name, it)| rank(name, it));
    // The headline names the most severe class, so an anomaly of that class comes first.
    let class_of = |name: &str| verdict.anomalies.get(name).map(|it| rank(name, it).1);
    let worst = anomalies.first().and_then(|(name, _)| class_of(name));
    let leading = cause.filter(|it| class_of(&it.anomaly) <= worst);
    let other =
        first_consequence(leading, &anomalies).map_or_else(String::new, |(name, example)| {
            let line = example_line(example, verdict);
            format!("\n{}\n", wrapped_with_log(&format!("{name}: {line}"), 2))
        });
    text.extend(if leading.is_some() { [of_cause, other] } else { [other, of_cause] });
    text.push('\n');
    let mut named = BTreeSet::new();
    let others = causes.iter().filter(|it| named.insert(&it.lead.cause)).skip(1);
    text += &list_row("other causes", others.map(|it| it.lead.cause.clone()));
    for (label, valid) in [
        ("anomalies", Validity::False),
        ("inconclusive", Validity::Unknown),
        ("allowed", Validity::True),
    ] {
        let found = anomalies.iter().filter(|(_, it)| it.valid == valid);
        let counts = found.map(|(name, it)| (name, occurrences(name, it, &verdict.permissions)));
        text += &list_row(label, counts.map(|(name, count)| format!("{name} x {count}")));
    }
    text += &list_row("signatures", lane_signatures(verdict).into_iter());
    for (label, value) in summary_rows(verdict).iter().filter(|it| KEPT_ROWS.contains(&it.0)) {
        text += &row(label, value);
    }
    let open = verdict.checkers.iter().filter(|(_, it)| it.valid == Validity::Unknown);
    text += &list_row("undecided", open.map(|(name, _)| format!("the {name} checker")));
    if !verdict.stats.warnings.is_empty() {
        text += &row("warnings", &format!("{} not shown", verdict.stats.warnings.len()));
    }
    text
}

/// Returns the signatures of the failed lanes, each with its known cause.
fn lane_signatures(verdict: &Verdict) -> BTreeSet<String> {
    let checks = verdict.lanes.iter().flat_map(|lane| &lane.failures).map(|it| it.check.as_str());
    let describe = |check| match Cause::ALL.iter().find(|it| it.spec().lanes.contains(&check)) {
        Some(cause) => format!("{check} (as with {cause})"),
        None => check.to_owned(),
    };
    checks.map(describe).collect()
}

/// Returns the first example of an anomaly that `cause` does not describe itself, preferably in its
/// partition.
fn first_consequence<'a>(
    cause: Option<&Diagnosis>,
    anomalies: &[(&'a String, &'a Anomaly)],
) -> Option<(&'a str, &'a Example)> {
    let violations = anomalies.iter().filter(|(_, it)| it.valid == Validity::False);
    let examples =
        violations.flat_map(|&(name, it)| it.examples.iter().map(move |it| (name.as_str(), it)));
    let others = examples.filter(|(name, _)| cause.is_none_or(|it| it.anomaly != *name));
    others.min_by_key(|(_, example)| cause.is_some_and(|it| example.key != it.partition))
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn signature_of_a_lane_names_its_cause_if_one_is_known() {
        let failure = |check| json!({"check": check, "anomaly": "wrong-user", "text": ""});
        let failures = ["lane.lost-credential", "lane.wrong-credential"].map(failure);
        let lanes = from_value(json!([{"name": "a", "valid": false, "failures": failures}]));
        let verdict = Verdict { lanes: lanes.unwrap(), ..Verdict::default() };
        let known = "lane.lost-credential (as with scram.user-lost-after-restart)";
        assert!(lane_signatures(&verdict).iter().eq([known, "lane.wrong-credential"]));
    }

    #[test]
    fn consequence_is_in_the_partition_of_its_cause() {
        let anomaly = |keys: &[&str]| {
            let example = |key: &&str| Example { key: Some((*key).into()), ..Example::default() };
            let examples = keys.iter().map(example).collect();
            Anomaly { valid: Validity::False, examples, ..Anomaly::default() }
        };
        let names = ["lost-write", "realtime-order"].map(str::to_owned);
        let (lost, order) = (anomaly(&["t-0", "t-1", "t-2"]), anomaly(&["t-0", "t-1"]));
        let first = |partition: Option<&str>| {
            let cause = partition.map(|key| Diagnosis {
                anomaly: names[0].clone(),
                partition: Some(key.to_owned()),
                ..Diagnosis::default()
            });
            let found =
                first_consequence(cause.as_ref(), &[(&names[0], &lost), (&names[1], &order)]);
            found.map(|(name, it)| format!("{name} {}", it.key.as_ref().unwrap())).unwrap()
        };
        assert_eq!(first(Some("t-1")), "realtime-order t-1");
        assert_eq!(first(Some("t-2")), "realtime-order t-0");
        assert_eq!(first(None), "lost-write t-0");
    }
}
