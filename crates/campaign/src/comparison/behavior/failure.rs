//! Compares two invalid runs that have the same anomalies.
//!
//! Systems log different evidence, so one defect can get another cause on each. Causes are therefore
//! compared only if a run did not meet its scenario's expectation, which lists those that it allows.

use std::collections::BTreeSet;

use diagnosis::causes::family_of;
use diagnosis::{DefectId, Identified};

use super::cell::{Cell, Field};
use crate::known::{counterparts, lacking};
use crate::result::{Finding, LOST_WRITE, RecordCounts};

/// How one run failed.
pub(super) struct Failed {
    pub(super) is_as_expected: bool,
    pub(super) findings: Vec<Finding>,
    pub(super) records: RecordCounts,
}

impl Failed {
    /// Lists its causes. One that the `other` run has in a more general form gets that name, and one
    /// that is [`lacking`] there has its records.
    fn causes(&self, other: &Self) -> String {
        let lacking: Vec<_> = lacking(&self.findings, &other.findings).collect();
        let name = |own: &Finding| {
            let same = counterparts(own, &other.findings).chain([own]);
            let general =
                same.filter_map(|it| it.diagnosis()?.cause()).min_by_key(|it| it.lineage().count());
            let name =
                general.map(|it| family_of(it.id())).or(own.diagnosis().map(DefectId::as_str));
            let harm = own.harm.as_ref().filter(|it| it.records > 0 && lacking.contains(&own));
            let harm = harm.map_or_default(ToString::to_string);
            format!("{}{harm}", name.unwrap_or("unknown"))
        };
        let own = self.findings.iter();
        let causes =
            own.filter(|it| it.diagnosis().is_some() || it.anomaly == LOST_WRITE).map(name);
        let causes = Vec::from_iter(causes.collect::<BTreeSet<_>>());
        if causes.is_empty() { "unknown".to_owned() } else { causes.join(", ") }
    }
}

/// Returns the compared values. With `has_load`, the numbers of records depend on timing.
pub(super) fn cells(runs: &[Failed; 2], expect_the_same: bool, has_load: bool) -> Vec<Cell> {
    let cell = |field, value: fn(&Failed) -> String| {
        Cell::new(None, field, runs.each_ref().map(|it| Some(value(it))))
    };
    let expectation = |it: &Failed| if it.is_as_expected { "met" } else { "not met" }.to_owned();
    let ledger =
        |it: &Failed| format!("{} lost, {} unverified", it.records.lost, it.records.unverified);
    let causes = || [runs[0].causes(&runs[1]), runs[1].causes(&runs[0])].map(Some);
    let cells = [
        expect_the_same.then(|| cell(Field::Expectation, expectation)),
        runs.iter().any(|it| !it.is_as_expected).then(|| Cell::new(None, Field::Cause, causes())),
        (!has_load).then(|| cell(Field::Ledger, ledger)),
    ];
    cells.into_iter().flatten().collect()
}

#[cfg(test)]
mod tests {
    use super::super::cell::Status;
    use super::*;
    use crate::result::fixtures::signed;

    #[test]
    fn fields_have_their_stored_names() {
        let stored: [Field; 3] =
            serde_json::from_str(r#"["expectation", "cause", "ledger"]"#).unwrap();
        assert_eq!(stored, [Field::Expectation, Field::Cause, Field::Ledger]);
    }

    #[test]
    fn cause_equals_its_ancestor_and_differs_from_its_sibling() {
        let failed = |cause| Failed {
            is_as_expected: false,
            findings: vec![signed(LOST_WRITE, Some(cause))],
            records: RecordCounts::default(),
        };
        for (other, is_different) in
            [("isr.member-lacked-records", false), ("leader.hw-passed-member", true)]
        {
            let cells = cells(&["ack.not-committed", other].map(failed), false, true);
            assert_eq!(cells[0].status == Status::Different, is_different, "{other}");
        }
    }

    #[test]
    fn runs_with_the_same_anomalies_differ_by_expectation_cause_and_ledger() {
        let failed = |is_as_expected, causes: &[Option<&str>], lost| Failed {
            is_as_expected,
            findings: causes.iter().map(|cause| signed(LOST_WRITE, *cause)).collect(),
            records: RecordCounts { lost, ..RecordCounts::default() },
        };
        let [isolated, race] = ["acks-1.isolated-leader", "acks-1.failover-race"].map(Some);
        for (is_first_expected, other, has_load, expected) in [
            (true, failed(false, &[isolated, None], 20), false, "expectation, cause, ledger"),
            (true, failed(true, &[Some("a.b")], 10), false, ""),
            (true, failed(true, &[isolated], 20), false, "ledger"),
            (true, failed(true, &[isolated], 20), true, ""),
            (false, failed(false, &[race], 10), false, ""),
            (false, failed(false, &[Some("a.b")], 10), false, "cause"),
        ] {
            let mut cells =
                cells(&[failed(is_first_expected, &[isolated], 10), other], true, has_load);
            cells.retain(|it| it.status == Status::Different);
            assert_eq!(
                cells.iter().map(|it| it.field.label()).collect::<Vec<_>>().join(", "),
                expected
            );
        }
    }
}
