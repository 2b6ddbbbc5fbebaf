//! The one-line summary of a verdict.

use crate::checks::{EXPOSURE, NO_FAULT};
use crate::class::Class;
use crate::ledger::{Ledger, counted};
use crate::verdict::{SHORTAGE, Validity, Verdict};

/// Maximum number of anomaly names in a headline.
const MAX_NAMES: usize = 3;

impl Verdict {
    /// Summarizes the result, for display after `VALID`, `INVALID` or `UNKNOWN`.
    pub fn headline(&self) -> String {
        match &self.client {
            Some(client) if self.valid == Validity::False => {
                format!("{}, caused by the cluster or by the client ({client})", self.summary())
            }
            _ => self.summary(),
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
                format!("{}, accepted by --allow", losses(ledger))
            }
            (Validity::True, Some(ledger)) => format!(
                "{} accounted for, no violations{}",
                counted(ledger.acknowledged, "acknowledged write"),
                if self.allowed.is_empty() { " found" } else { " outside --allow" }
            ),
            (Validity::True, None) => "no violations found".to_owned(),
            (Validity::Unknown, Some(ledger)) => self.missing_evidence(ledger),
            (Validity::Unknown, None) => "not enough evidence for a verdict".to_owned(),
        }
    }

    /// Names the anomalies of the most severe class that was violated.
    fn violations(&self) -> String {
        let class_of = |name: &str| self.anomalies[name].class.unwrap_or_else(|| Class::of(name));
        let class = self.broken().map(class_of).min().unwrap_or_default();
        let mut names: Vec<&str> = self.broken().filter(|name| class_of(name) == class).collect();
        if names.len() > MAX_NAMES {
            names.truncate(MAX_NAMES);
            names.push("...");
        }
        format!("{class} violation ({})", names.join(", "))
    }

    fn missing_evidence(&self, ledger: &Ledger) -> String {
        let is_unknown = |checker| {
            self.checkers.get(checker).is_some_and(|report| report.valid == Validity::Unknown)
        };
        if is_unknown(SHORTAGE) {
            "the host ran out of resources".to_owned()
        } else if is_unknown(crate::checks::CLIENT_DRIVER) {
            "the client driver did not complete the workload".to_owned()
        } else if ledger.acknowledged == 0 {
            "nothing was tested (no write was acknowledged)".to_owned()
        } else if ledger.unverified > 0 {
            let writes = counted(ledger.acknowledged, "acknowledged write");
            format!("{} of {writes} could not be verified", ledger.unverified)
        } else if is_unknown(crate::checks::TXN_OUTCOMES) {
            match ledger.transactions.map_or(0, |transactions| transactions.unverified) {
                0 => "too few transactions committed".to_owned(),
                count => format!("{} could not be verified", counted(count, "transaction")),
            }
        } else if is_unknown(EXPOSURE) {
            let reasons = &self.checkers[EXPOSURE].reasons;
            let has_no_fault = reasons.iter().any(|reason| reason.starts_with(NO_FAULT));
            let missing = if has_no_fault { NO_FAULT } else { "no write was exposed to a fault" };
            format!("nothing was tested ({missing})")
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
