//! Repeats a suite until the checker has enough attempts to reach a verdict.

use std::time::Duration;

use cluster::deadline::Deadline;
use history::Expiry;
use history::conformance::{AttemptValue, CONFIRMING_ATTEMPTS, Observation};
use tokio::time::sleep;

use super::attempt::Attempt;
use super::observation::Abort;
use crate::shared::rng::stream;
use crate::shared::turns::Turns;

const INITIAL_BACKOFF: Duration = Duration::from_millis(300);
/// Limit on disturbed attempts per suite. Each attempt creates topics, so further retries would
/// only add load to an unstable cluster.
const MAX_DISTURBED_ATTEMPTS: usize = 4;

/// A sequence of checks. Each attempt uses new topics and groups.
#[derive(Clone, Copy)]
pub(crate) struct Suite<'a> {
    pub(crate) name: &'static str,
    pub(crate) session: Option<usize>,
    pub(crate) bootstrap: &'a str,
    pub(crate) seed: u64,
    /// Time budget for retries.
    pub(crate) budget: Duration,
    pub(crate) turns: &'a Turns,
}

impl Suite<'_> {
    /// Runs `checks` and returns all attempts.
    pub(crate) async fn run(
        self,
        checks: impl AsyncFn(&mut Attempt) -> Result<(), Abort>,
    ) -> Vec<AttemptValue> {
        let suffix = self.session.map_or_default(|number| format!("-{number}"));
        let name = format!("{}{suffix}", self.name);
        let mut turn = Some(self.turns.shared().await);
        let deadline = Deadline::after(self.budget);
        let mut backoff = INITIAL_BACKOFF;
        let mut attempts = Vec::new();
        for number in 1..=u32::MAX {
            let expiry = deadline.expiry();
            let rng = stream(self.seed, &format!("conformance, {name}, {number}"));
            let mut attempt =
                Attempt::new(format!("highwater-{name}-{number}"), self.bootstrap, rng);
            attempt.watch_cluster().await;
            let result = Box::pin(checks(&mut attempt)).await;
            let value = attempt.finish(self.name, result).await;
            drop(turn);
            attempts.push(AttemptValue { session: self.session, attempt: number, expiry, ..value });
            if !should_retry(&attempts) || deadline.expiry() == Some(Expiry::HardLimit) {
                break;
            }
            sleep(backoff).await;
            backoff = (backoff * 2).min(self.budget / 4);
            turn = self.turns.after(&attempts[attempts.len() - 1], &deadline).await;
        }
        attempts
    }
}

fn should_retry(attempts: &[AttemptValue]) -> bool {
    let Some(last) = attempts.last() else { return true };
    let disturbed = attempts.iter().filter(|attempt| attempt.disturbance.is_some());
    if disturbed.count() >= MAX_DISTURBED_ATTEMPTS {
        return false;
    }
    let is_reproduced = |mismatch: &Observation| {
        let same = attempts.iter().filter(|attempt| {
            definite_mismatches(attempt).any(|other| other.is_same_check(mismatch))
        });
        same.count() >= CONFIRMING_ATTEMPTS
    };
    let has_time = last.expiry.is_none() || attempts.len() < CONFIRMING_ATTEMPTS;
    has_time && last.unexpected().next().is_some() && !definite_mismatches(last).any(is_reproduced)
}

/// Returns the unexpected responses that neither timing nor a disturbance explains.
fn definite_mismatches(attempt: &AttemptValue) -> impl Iterator<Item = &Observation> {
    attempt.unexpected().filter(|seen| attempt.disturbance.is_none() && seen.actual.is_definite())
}

#[cfg(test)]
mod tests {
    use history::conformance::{Disturbance, Outcome};

    use super::*;

    fn three_attempts(actual: Outcome) -> Vec<AttemptValue> {
        let observations = vec![*Abort::new("c", "b:1", actual).0];
        vec![AttemptValue { observations, ..AttemptValue::default() }; 3]
    }

    #[test]
    fn passed_or_skipped_suite_is_not_retried() {
        assert!(!should_retry(&three_attempts(Outcome::Success)[..1]));
        assert!(!should_retry(&three_attempts(Outcome::Skipped(String::new()))[..1]));
    }

    #[test]
    fn mismatch_is_retried_until_three_undisturbed_attempts_show_it() {
        let mut attempts = three_attempts(Outcome::Error("InvalidRecord".to_owned()));
        assert!(should_retry(&attempts[..2]) && !should_retry(&attempts));
        attempts[1].disturbance = Some(Disturbance::BrokerFenced);
        assert!(should_retry(&attempts));
        assert!(!should_retry(&vec![attempts[1].clone(); MAX_DISTURBED_ATTEMPTS]));
    }

    #[test]
    fn timeout_is_retried_until_the_deadline_and_at_least_twice() {
        let mut attempts = three_attempts(Outcome::Timeout(Expiry::Elapsed));
        assert!(should_retry(&attempts));
        attempts[2].expiry = Some(Expiry::Elapsed);
        assert!(should_retry(&attempts[1..]) && !should_retry(&attempts));
    }
}
