//! Recognizes the state that a broker restores wrongly when it starts: configs, users and
//! producers.

use std::collections::BTreeSet;

use checkers::lanes::Rule;
use checkers::model::producers::producer_of;
use history::PartitionName;
use history::conformance::Outcome;
use history::observation::{Check, Metadata, Observed};

use crate::causes::Cause;
use crate::finding::Conclusion;
use crate::recognizers::anomalies::patterns::{Symptom, inferred};

fn inherited_configs() -> Conclusion {
    inferred(
        Cause::TopicInheritedConfigs,
        "a restarted broker applied a deleted topic's configs to its successor",
    )
}

fn dropped_user() -> Conclusion {
    inferred(
        Cause::ScramUserLostAfterRestart,
        "a restarted broker dropped this user while replaying another user's deletion",
    )
}

/// Parses topic overrides as the `restart` workload records them: `none` or `a=1, b=2`.
fn overrides(outcome: &Outcome) -> Option<BTreeSet<&str>> {
    let Outcome::Value(text) = outcome else { return None };
    Some(text.split(", ").filter(|pair| *pair != "none").collect())
}

/// Parses SCRAM credentials as the `restart` workload records them: `{"a": {1: 4096, 2: 8192}}`.
fn credentials(outcome: &Outcome) -> Option<BTreeSet<(&str, &str)>> {
    let Outcome::Value(text) = outcome else { return None };
    let mut all = BTreeSet::new();
    for entry in text.strip_prefix('{')?.strip_suffix('}')?.split_terminator('}') {
        let (user, own) = entry.trim_start_matches(", ").split_once(": {")?;
        all.extend(own.split_terminator(", ").map(|credential| (user, credential)));
    }
    Some(all)
}

impl Symptom<'_> {
    /// Matches a lane's view of a deleted topic's config, a failure that such a config would
    /// permit, and elsewhere such a view after a restart.
    pub(crate) fn configs_of_deleted_topic(&self) -> Option<Conclusion> {
        match self.lane() {
            Some(lane) => (lane.rule == Rule::InheritedConfig || lane.fits_former_configs)
                .then(inherited_configs),
            None => self.after_restart(inherited_configs()),
        }
    }

    /// Matches only if topics that may have been recreated gained overrides. A lost or changed
    /// override is another defect.
    pub(crate) fn configs_gained_in_restart(&self) -> Option<Conclusion> {
        let only_gained = self.restart_changes("topic-configs")?.into_iter().all(|change| {
            let configs = overrides(&change.expected).zip(overrides(&change.actual));
            let first = PartitionName { topic: &change.subject, index: 0 }.to_string();
            let was_kept =
                self.history.names.find(&first).is_some() && !self.history.deleted.contains(&first);
            !was_kept && configs.is_some_and(|(before, after)| before.is_subset(&after))
        });
        only_gained.then(inherited_configs)
    }

    /// Matches only if credentials disappeared. A new or changed credential is another defect.
    pub(crate) fn users_lost_in_restart(&self) -> Option<Conclusion> {
        let only_lost = self.restart_changes("scram-users")?.into_iter().all(|change| {
            let users = credentials(&change.expected).zip(credentials(&change.actual));
            users.is_some_and(|(before, after)| after.is_subset(&before))
        });
        only_lost.then(dropped_user)
    }

    pub(crate) fn lost_user(&self) -> Option<Conclusion> {
        if let Some(lane) = self.lane() {
            return lane.follows_restart.then(dropped_user);
        }
        let mut events =
            self.history.observations.iter().filter(|it| it.value.check == Check::Credential);
        let deletion = events.find(|event| {
            matches!(event.value.observed, Observed::Write { value: Metadata::Absent, .. })
        })?;
        events.find(|event| {
            self.example.ops.contains(&event.index)
                && matches!(event.value.observed, Observed::Read { value: Metadata::Absent, .. })
        })?;
        self.after_restart(dropped_user().citing([deletion.index]))
    }

    pub(crate) fn rejected_retry(&self) -> Option<Conclusion> {
        // A producer with one batch in flight retries only the last one.
        let mut operations = self.history.operations.iter();
        let send = operations.find(|op| self.example.ops.contains(&op.completed.into()));
        if send.and_then(|op| producer_of(self.history, op)).is_some_and(|it| it.max_in_flight == 1)
        {
            return None;
        }
        let text = "a restarted broker remembered only the producer's last batch";
        self.after_restart(inferred(Cause::ProducerRetryRejectedAfterRestart, text))
    }
}
