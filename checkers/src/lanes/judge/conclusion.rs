//! Accounts for a lane's records after its last event, and finds the evidence that it lacks.

use history::Effect;

use super::judgment::{Judgment, Key};
use super::lane::Lane;
use crate::lanes::rules::broken::Now;
use crate::lanes::rules::rule::Rule;
use crate::lanes::transactions::TxnState;
use crate::model::survival::expected_loss::UNCLEAN_ELECTION;
use crate::verdict::gaps::GapOrigin::{Cluster, Test, Unexplained};
use crate::verdict::lane_report::LaneGap;
use crate::verdict::ledger::{RecordState, counted};

/// The failures that keep a lane from reading its records.
const BLOCKING_READS: [Rule; 4] =
    [Rule::StuckTopic, Rule::Leaderless, Rule::Unreadable, Rule::FailedTraffic];
/// The errors for a topic that a plan can describe, but that the cluster need not accept.
const UNACCEPTABLE: &[&str] = &[
    "INVALID_CONFIG",
    "INVALID_REQUEST",
    "INVALID_TOPIC_EXCEPTION",
    "POLICY_VIOLATION",
    "TOPIC_AUTHORIZATION_FAILED",
];

impl<'a> Lane<'a> {
    pub(crate) fn conclude(mut self, is_finished: bool, now: &Now) -> Judgment<'a> {
        let mut judgment = std::mem::take(&mut self.judgment);
        let is_blocked = judgment.has_waived(&BLOCKING_READS);
        let last_fault = self.conditions.history.faults().last_verified();
        for (&partition, log) in &self.logs {
            for (&id, record) in &log.acknowledged {
                if self.transactions.state(record.txn) != TxnState::Committed
                    || record.was_never_durable()
                {
                    continue;
                }
                // A waived outage excuses only the unread records that may have been lost.
                let mut state = record.state;
                if state == RecordState::Unverified
                    && is_blocked
                    && let Some(permission) = self.record_loss(
                        Some(partition),
                        None,
                        self.start_ns(record.confirmed),
                        now.time_ns,
                    )
                {
                    let key = Key { rule: Rule::LostRecord, record: Some(id), index: None };
                    judgment.waived.insert(key, permission);
                    state = RecordState::Excused;
                }
                judgment.ledger.count(state);
                if self.expected_losses.contains(&id) {
                    let expected = &mut judgment.ledger.expected_losses;
                    *expected.entry(UNCLEAN_ELECTION.to_owned()).or_default() += 1;
                }
                judgment.ledger.exposed_to_faults += u64::from(Some(record.index) < last_fault);
            }
        }
        let unverified = judgment.ledger.unverified;
        let gap = judgment.gap.take().or_else(|| self.gap(is_finished, unverified, &judgment));
        let rules = || judgment.occurrences.iter().map(|it| it.key.rule);
        let is_explained = rules().any(|it| BLOCKING_READS.contains(&it));
        let gap = gap.filter(|_| rules().next().is_none() || unverified > 0);
        Judgment { gap: gap.map(|gap| LaneGap { is_explained, ..gap }), ..judgment }
    }

    fn gap(&self, is_finished: bool, unverified: u64, judgment: &Judgment<'_>) -> Option<LaneGap> {
        let is_rejected = self.creation.is_some_and(|it| it.is_error(UNACCEPTABLE));
        Some(if !is_finished {
            LaneGap::new(Unexplained, "it did not finish")
        } else if unverified > 0 {
            let reason = format!("no final read covered {}", counted(unverified, "record"));
            match self.stalled.first() {
                _ if judgment.has_waived(&BLOCKING_READS) => LaneGap::new(Test, reason),
                Some(partition) => LaneGap::new(
                    Cluster,
                    format!(
                        "{reason}: partition {partition} stopped serving records below its end offset"
                    ),
                ),
                None => LaneGap::new(Unexplained, reason),
            }
        } else if self.brokers.is_empty() || self.surveyed.len() < self.brokers.len() {
            LaneGap::new(Unexplained, "its final metadata was not read from every broker")
        } else if self.metadata.is_creating && self.metadata.incarnations == 0 {
            LaneGap::new(if is_rejected { Test } else { Cluster }, "its topic could not be created")
        } else if self.traffic.lacks_list(self.conditions.history) {
            LaneGap::new(Unexplained, "the history lacks the traffic that it repeated")
        } else if let Some(reason) = self.traffic.gap(&self.transactions) {
            LaneGap::new(Cluster, reason)
        } else if self.consumers.is_unsettled {
            // Coordinators space their assignments by the wall clock.
            let is_caused = self.conditions.has_had(&[Effect::ClockSkew], u64::MAX)
                || judgment.has_waived(&[Rule::StuckGroup]);
            LaneGap::new(if is_caused { Test } else { Unexplained }, "its group did not settle")
        } else {
            let gap = self.share.gap()?;
            if judgment.has_waived(&[Rule::ShareStuck]) {
                LaneGap::new(Test, gap.reason)
            } else {
                gap
            }
        })
    }
}
