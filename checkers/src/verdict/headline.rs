//! The one-line summary of a verdict.

use crate::verdict::application_ledger::ApplicationLedger;
use crate::verdict::check_report::CheckStatus;
use crate::verdict::class::Class;
use crate::verdict::ledger::{Ledger, counted};
use crate::verdict::names::{
    APPLICATION, APPLICATION_EXPOSURE, CLIENT_DRIVER, DECISIONS_COMPLETE, EXPOSURE, IDLE_GROUPS,
    LIBRARY_READS, LIBRARY_WRITES, OBLIGATIONS, PRODUCER_ERRORS, REFERENCE, SCENARIO_STEPS, TRIALS,
    TXN_OUTCOMES, WRITES,
};
use crate::verdict::sentence::{GapKind, Sentence};
use crate::verdict::{HOST_CHECKERS, RIG, RIG_FAILED, SHORTAGE, Validity, Verdict};

/// Maximum number of anomaly names in a headline.
const MAX_NAMES: usize = 3;

impl Verdict {
    /// Summarizes the result, for display after `VALID`, `INVALID` or `UNKNOWN`.
    pub fn headline(&self) -> String {
        let application = self.ledger.as_ref().and_then(|ledger| ledger.application.as_ref());
        if let Some(summary) = application.and_then(|ledger| self.application_summary(ledger)) {
            return summary;
        }
        match &self.client {
            // No client may make a broker exit.
            Some(client)
                if self.valid == Validity::False && self.broken().any(|it| it != "node-crash") =>
            {
                format!("{}, caused by the cluster or by the client ({client})", self.summary())
            }
            _ => self.summary(),
        }
    }

    /// Returns `None` if the result is not due to the application.
    fn application_summary(&self, ledger: &ApplicationLedger) -> Option<String> {
        let report = self.checkers.get(APPLICATION).filter(|it| it.valid == self.valid)?;
        let order = if ledger.ordered { " with order per key" } else { "" };
        let (guarantee, records) = (
            &ledger.guarantee,
            counted(
                ledger.ids.saturating_sub(ledger.unacknowledged).saturating_sub(ledger.aborted),
                "record",
            ),
        );
        let found = |name: &str| report.anomalies.iter().any(|anomaly| anomaly == name);
        let is_broken = |name: &str| found(name) && self.broken().any(|broken| broken == name);
        // A loss in the cluster's own workload comes first.
        let is_cluster_loss = self.broken().any(|name| name == "lost-write")
            && self.ledger.as_ref().is_some_and(|all| all.lost > ledger.lost_inputs);
        Some(match self.valid {
            Validity::True if !report.anomalies.is_empty() => {
                format!("{} in the application, allowed by --allow", report.anomalies.join(", "))
            }
            Validity::True if self.anomalies.keys().any(|it| self.allowed.contains(it)) => {
                format!("{guarantee}{order} held for {records}; the cluster had {}", self.summary())
            }
            Validity::True if ledger.unmirrored > 0 => format!(
                "{guarantee}{order} held until the failover, which lost the last {} of {records}",
                ledger.unmirrored
            ),
            Validity::True => format!("{guarantee}{order} held for the application's {records}"),
            Validity::Unknown
                if HOST_CHECKERS
                    .iter()
                    .filter_map(|it| self.checkers.get(*it))
                    .any(|it| it.valid != Validity::True) =>
            {
                return None;
            }
            Validity::Unknown => self.application_gap(ledger, &records),
            Validity::False if is_cluster_loss => return None,
            Validity::False if is_broken("lost-write") => {
                format!(
                    "the cluster lost {} of the application's {records}",
                    ledger.lost_by_cluster
                )
            }
            Validity::False if is_broken("missing-output") => {
                let is_certain = ledger.lost() == ledger.lost_by_application;
                let who =
                    if is_certain { "the application" } else { "the application or the cluster" };
                format!("{who} lost {} of {records} ({guarantee})", ledger.lost())
            }
            Validity::False if is_broken("duplicate-output") => {
                format!("the application repeated {} of {records} ({guarantee})", ledger.repeated)
            }
            Validity::False if is_broken("wrong-output") => {
                "the application's results differ from those without faults".to_owned()
            }
            Validity::False if is_broken("reordered-output") => {
                "the application reordered records with the same key".to_owned()
            }
            Validity::False if is_broken("scattered-key") => {
                "the application spread records with the same key over several partitions"
                    .to_owned()
            }
            Validity::False if is_broken("invented-output") => {
                format!(
                    "the application wrote {} whose id no input had",
                    counted(ledger.foreign_outputs, "output")
                )
            }
            Validity::False if is_broken("G1a") && ledger.aborted_but_processed > 0 => {
                format!(
                    "the application processed {} ({guarantee})",
                    counted(ledger.aborted_but_processed, "aborted input")
                )
            }
            Validity::False if is_broken("translated-offset-skip") => {
                let skipped = ledger.failover.map_or(0, |failover| failover.skipped);
                format!("a consumer group skips {} after the failover", counted(skipped, "record"))
            }
            Validity::False if self.classes.get(&Class::Safety) == Some(&Validity::False) => {
                return None;
            }
            Validity::False if ledger.pending == 0 => "the application stalled".to_owned(),
            Validity::False => {
                format!("the application stalled with {} of {records} unprocessed", ledger.pending)
            }
        })
    }

    fn application_gap(&self, ledger: &ApplicationLedger, records: &str) -> String {
        let is_inconclusive = |check| self.checks.get(check).is_some_and(|it| it.reason.is_some());
        if self.reason_of(GapKind::NothingProcessed).is_some() {
            if ledger.outputs_without_id + ledger.foreign_outputs > 0 {
                "nothing was tested (no output matches an input of this run)".to_owned()
            } else {
                "nothing was tested (the application processed no record)".to_owned()
            }
        } else if is_inconclusive(REFERENCE) {
            "the application's results could not be compared with a reference".to_owned()
        } else if ledger.unverified > 0 {
            format!("{} of the application's {records} could not be verified", ledger.unverified)
        } else if is_inconclusive(APPLICATION_EXPOSURE) {
            "too few faults met a working application".to_owned()
        } else {
            "the application's guarantee could not be verified".to_owned()
        }
    }

    fn summary(&self) -> String {
        match (self.valid, &self.ledger) {
            (Validity::False, Some(ledger))
                if ledger.lost > 0 && self.broken().any(|name| name == "lost-write") =>
            {
                losses(ledger)
            }
            (Validity::False, _) => self.violations(),
            (Validity::True, Some(ledger)) if ledger.lost > 0 => {
                format!("{}, allowed by --allow", losses(ledger))
            }
            (Validity::True, Some(ledger)) => format!(
                "{} accounted for{}, no violations{}",
                counted(ledger.acknowledged.saturating_sub(ledger.excused), "acknowledged write"),
                match ledger.excused {
                    0 => String::new(),
                    count => format!(" and {count} permitted to be lost"),
                },
                if self.allowed.is_empty() { " found" } else { " outside --allow" }
            ),
            (Validity::True, None) => "no violations found".to_owned(),
            (Validity::Unknown, Some(ledger)) => self.missing_evidence(ledger),
            (Validity::Unknown, None) => "not enough evidence for a verdict".to_owned(),
        }
    }

    /// Names the anomalies of the most severe class that was violated.
    fn violations(&self) -> String {
        let class_of = |name: &str| self.anomalies[name].class;
        let class = self.broken().map(class_of).min().unwrap_or_default();
        let mut names: Vec<&str> = self.broken().filter(|name| class_of(name) == class).collect();
        if names.len() > MAX_NAMES {
            names.truncate(MAX_NAMES);
            names.push("...");
        }
        let mut parts = vec![format!("{class} violation ({})", names.join(", "))];
        for (config, count) in self.ledger.iter().flat_map(|it| &it.expected_duplicates) {
            parts.push(format!("{} expected with {config}", counted(*count, "duplicate")));
        }
        parts.join("; ")
    }

    fn missing_evidence(&self, ledger: &Ledger) -> String {
        let is_unknown = |checker| {
            self.checkers.get(checker).is_some_and(|report| report.valid == Validity::Unknown)
        };
        let summary = |reason: &Sentence| reason.summary.clone();
        let idle_group = self.checkers.get(IDLE_GROUPS).and_then(|it| it.reasons.first());
        let quoted = [
            LIBRARY_WRITES,
            LIBRARY_READS,
            TRIALS,
            SCENARIO_STEPS,
            WRITES,
            PRODUCER_ERRORS,
            DECISIONS_COMPLETE,
        ];
        let obligations =
            self.checks.keys().map(String::as_str).filter(|id| id.starts_with(OBLIGATIONS));
        let quoted = quoted.into_iter().chain(obligations).find_map(|id| {
            let check = self.checks.get(id).filter(|it| it.status == CheckStatus::Inconclusive)?;
            summary(check.reason.as_ref()?)
        });
        if is_unknown(RIG) {
            RIG_FAILED.to_owned()
        } else if is_unknown(SHORTAGE) {
            "the host ran out of resources".to_owned()
        } else if is_unknown(CLIENT_DRIVER) {
            "the client driver did not complete the workload".to_owned()
        } else if ledger.acknowledged == 0 {
            "nothing was tested (no acknowledged write was recorded)".to_owned()
        } else if ledger.unverified > 0 {
            let writes = counted(ledger.acknowledged, "acknowledged write");
            format!("{} of {writes} could not be verified", ledger.unverified)
        } else if let Some(summary) = quoted {
            summary
        } else if is_unknown(TXN_OUTCOMES) {
            match ledger.transactions.map_or(0, |transactions| transactions.unverified) {
                0 => "too few transactions committed".to_owned(),
                count => format!("{} could not be verified", counted(count, "transaction")),
            }
        } else if is_unknown(EXPOSURE) {
            let missing = match self.reason_of(GapKind::NoFault) {
                Some(_) => "no requested fault took effect",
                None => "no write was exposed to a fault",
            };
            format!("nothing was tested ({missing})")
        } else if let Some(summary) = idle_group.and_then(summary) {
            summary
        } else {
            let unknown = self.classes.iter().filter(|(_, valid)| **valid == Validity::Unknown);
            let names: Vec<&str> = unknown.map(|(class, _)| class.name()).collect();
            format!("{} checks were inconclusive", names.join(" and "))
        }
    }
}

fn losses(ledger: &Ledger) -> String {
    let lost = counted(ledger.lost, "acknowledged write");
    let configs: Vec<&str> = ledger.expected_losses.keys().map(String::as_str).collect();
    let configs = configs.join(" and ");
    match ledger.expected_losses.values().sum::<u64>() {
        0 => format!("{lost} lost"),
        all if all == ledger.lost => format!("{lost} lost (expected with {configs})"),
        some => format!("{lost} lost ({some} expected with {configs})"),
    }
}
