//! The keys of a suite that control the follow-up of its findings.

use std::time::Duration;

use rig::plan::nodes::system::SystemChoice;
use rig::process::exit::Failure;

use crate::night::FollowUpTime;

/// The share of a suite that has a baseline, but does not set one.
const DEFAULT_SHARE: f64 = 0.25;
const MAX_SHARE: f64 = 0.9;
/// The time that one finding usually needs. A short night without its own share spares it if it can.
const USUAL_TIME: Duration = Duration::from_mins(15);

#[derive(Clone, Debug, Default)]
pub struct FollowUpPlan {
    /// The part of the budget that the follow-up may take.
    share: f64,
    is_share_chosen: bool,
    /// The value of `--system` with which findings are compared.
    pub(in crate::night) baseline: Option<String>,
    pub(in crate::night) accepts_baseline: bool,
}

impl FollowUpPlan {
    pub(super) fn new(
        share: Option<f64>,
        baseline: Option<String>,
        accepts_baseline: bool,
    ) -> Result<Self, Failure> {
        let is_share_chosen = share.is_some();
        let share = share.unwrap_or(if baseline.is_some() { DEFAULT_SHARE } else { 0.0 });
        let plan = Self { share, is_share_chosen, baseline, accepts_baseline };
        let problem = match &plan.baseline {
            _ if !(0.0..=MAX_SHARE).contains(&share) => {
                format!("follow-up = {share}: expected a share of the budget from 0 to {MAX_SHARE}")
            }
            None if accepts_baseline => {
                "accept-baseline needs a baseline, such as baseline = \"kafka:4.4.0\"".to_owned()
            }
            Some(_) if !plan.is_wanted() => {
                "a baseline needs a follow-up greater than 0".to_owned()
            }
            Some(system) => match SystemChoice::resolve(system, None) {
                Ok(_) => return Ok(plan),
                Err(failure) => format!("baseline: {failure}"),
            },
            None => return Ok(plan),
        };
        Err(Failure::bad_data(problem))
    }

    pub fn baseline(&self) -> Option<&str> {
        self.baseline.as_deref()
    }

    pub(in crate::night) fn is_wanted(&self) -> bool {
        self.share > 0.0
    }

    /// Returns the part of `budget` that the follow-up may take.
    pub fn time_in(&self, budget: Duration) -> FollowUpTime {
        let is_default = self.is_wanted() && !self.is_share_chosen;
        let spare = is_default.then(|| USUAL_TIME.min(budget.mul_f64(MAX_SHARE)));
        FollowUpTime::new(budget.mul_f64(self.share), spare.unwrap_or_default())
    }
}

#[cfg(test)]
mod tests {
    use super::super::Suite;

    #[test]
    fn baseline_turns_the_follow_up_on_and_a_key_without_effect_is_rejected() {
        let share = |keys: &str| {
            Suite::parse(&format!("systems = 'highwater'\n{keys}"), &[])
                .map(|it| it.follow_up.share.to_string())
        };
        assert_eq!(
            ["", "baseline = 'kafka'", "follow-up = 0.5"].map(|it| share(it).unwrap()),
            ["0", "0.25", "0.5"]
        );
        for (keys, expected) in [
            ("follow-up = 25", "from 0 to 0.9"),
            ("accept-baseline = true", "needs a baseline"),
            ("baseline = 'kafka'\nfollow-up = 0", "greater than 0"),
            ("baseline = 'kafka-4.4.0'", "baseline: unknown system"),
        ] {
            let error = share(keys).unwrap_err().message;
            assert!(error.contains(expected), "{keys}: {error}");
        }
    }
}
