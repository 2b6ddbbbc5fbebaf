//! Accepts the findings that a suite's baseline has too.
//!
//! Such an acceptance covers only what `findings accept` would have covered of the one run that was
//! repeated on the baseline. Any other occurrence fails the night, and gets a follow-up of its own. The
//! acceptance ends like any other, and also once the suite no longer accepts that build's findings.

use super::follow_up::Ownership;
use super::life::{Acceptance, BaselineShare, State, Tracked};
use crate::known::LastDay;

impl Tracked {
    /// Accepts the followed run if the baseline has shown its defects, unless that evidence has been
    /// used before. Returns true if it did.
    pub(crate) fn accept_as_in_baseline(&mut self, today: &str, until: LastDay) -> bool {
        let is_due = |it: &&mut super::FollowUp| {
            !it.has_accepted
                && !it.fingerprints.is_empty()
                && it.ownership() == Some(Ownership::AlsoBaseline)
        };
        let is_open = self.is_open();
        let Some(follow_up) = self.follow_up.as_mut().filter(is_due).filter(|_| is_open) else {
            return false;
        };
        let Some(baseline) = &follow_up.baseline else { return false };
        follow_up.has_accepted = true;
        let mut acceptance =
            self.acceptance.take().filter(|it| !it.until.is_before(today)).unwrap_or_else(|| {
                let reason = Some(format!("also in the baseline {}", baseline.trial.system));
                Acceptance { fingerprints: [].into(), reason, until, baseline: None }
            });
        let share = acceptance.baseline.get_or_insert_with(|| BaselineShare {
            build: baseline.build.identity(),
            fingerprints: [].into(),
        });
        share
            .fingerprints
            .extend(follow_up.fingerprints.difference(&acceptance.fingerprints).cloned());
        acceptance.fingerprints.extend(follow_up.fingerprints.iter().cloned());
        self.acceptance = Some(acceptance);
        self.set_state(State::Accepted);
        true
    }

    /// Withdraws what was accepted because of a baseline other than the build `current`.
    pub(crate) fn withdraw_other_baseline(&mut self, current: Option<&str>) {
        let Some(acceptance) = &mut self.acceptance else { return };
        let Some(share) = acceptance.baseline.take_if(|it| Some(it.build.as_str()) != current)
        else {
            return;
        };
        acceptance.fingerprints.retain(|it| !share.fingerprints.contains(it));
        if acceptance.fingerprints.is_empty() {
            self.acceptance = None;
            self.set_state(State::Ongoing);
        }
        self.follow_up.iter_mut().for_each(|it| it.has_accepted = false);
    }
}
