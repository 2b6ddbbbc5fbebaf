//! Randomizes background work, follower reads and the steps before the final read.

use rand::RngExt as _;
use rand::seq::IndexedRandom as _;

use super::background;
use super::choice::Choice;
use super::configs::Candidates;
use super::draw::Draw;
use crate::systems::SystemFlag;

/// Snapshot intervals small enough for several metadata snapshots per run.
const SNAPSHOT_INTERVALS: Candidates = ("metadata.log.entries.between.snapshots", &["10", "40"]);

impl Draw<'_> {
    /// Shortens no interval, a few or all of them. Compaction needs three at once.
    pub(super) fn background_work(&mut self) {
        let share = *[0.0, 0.2, 1.0].choose(&mut self.stream("background work")).unwrap_or(&0.0);
        for (name, values) in background::configs(self.tuning.background_configs) {
            let mut rng = self.stream(name);
            if let Some(value) = values.choose(&mut rng)
                && rng.random_bool(share)
            {
                self.add_broker_config((name, value));
            }
        }
    }

    pub(super) fn follower_reads(&mut self) {
        if self.happens("follower reads", 0.3) && self.system.accepts(SystemFlag::FollowerReads) {
            self.add(Choice::FollowerReads(true));
        }
    }

    /// Samples the restarts that reveal state that is only in memory or in a metadata snapshot, and
    /// the election that checks that returning leaders have the complete log.
    pub(super) fn final_steps(&mut self) {
        // Kafka rejects pipelined producers after a full restart; see `docs/findings.md`.
        let can_restart = self.tuning.resumes_pipelined_producers
            || !self.has(|choice| matches!(choice, Choice::PipelinedProducers(_)));
        let mut rng = self.stream("restart");
        if rng.random_bool(0.6) && can_restart {
            self.add(Choice::FinalRestart(true));
        }
        let (name, values) = SNAPSHOT_INTERVALS;
        if let Some(entries) = values.choose(&mut rng)
            && self.tuning.has_extension(name)
            && rng.random_bool(0.7)
        {
            self.add_broker_config((name, entries));
        }
        if self.happens("election", 0.5) {
            self.add(Choice::FinalElection(true));
        }
        if self.happens("comparison", 0.5) && can_restart {
            self.add(Choice::CompareAfterRestart(true));
        }
    }
}
