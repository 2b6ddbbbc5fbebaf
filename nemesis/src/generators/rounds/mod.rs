//! Generates the faults that the lanes of a round share.
//!
//! A round is a sequence of stages, each a set of concurrent tracks. The lanes run their first phase
//! on a healthy cluster, further phases in up to two episodes (`episodes.rs`), and their last phase
//! after the recovery. A round that was traced can be repeated with one more fault at a message or
//! file system call of one stage (`precise.rs`).
//!
//! An *aimed* round has one chosen episode instead: a steered one, or an operator's mistakes. All
//! episodes announce their critical moments, so that the lanes can be generated for them.
//!
//! Invariants:
//!
//! - Each episode ends with every fault healed and the initial release running. Any episode can
//!   therefore be left out, and a round means the same on a new cluster.
//! - A fault that destroys acknowledged data affects one of at least three brokers. It overlaps
//!   other faults only if a replica of each partition outside the lanes stays in service longer, or
//!   has stopped cleanly as an eligible leader replica.
//! - The stages depend only on the cluster and the random stream, and not on the topic's name.

mod episodes;
pub(crate) mod precise;
#[cfg(test)]
mod tests;

use std::ops::Range;
use std::time::Duration;

use cluster::NodeName;
use history::Key;
use history::lane::Announcements;

pub use self::episodes::generate_round;
use super::episodes::EpisodeConfig;
use super::episodes::steered::{Aim, SteeredConfig, aims};
use crate::faults::FaultKind;
use crate::nodes::selector::Selector;
use crate::program::step::{Action, Program, Step};

/// The properties of a cluster that decide which rounds it can run.
#[derive(Clone, Debug)]
pub struct RoundConfig {
    pub brokers: Vec<NodeName>,
    /// The dedicated controllers.
    pub controllers: Vec<NodeName>,
    /// The services that faults may affect.
    pub services: Vec<NodeName>,
    /// Partitions that belong to no lane. They get records before the first fault.
    pub partitions: Vec<Key>,
    /// The faults that may be used.
    pub faults: Vec<FaultKind>,
    pub power_loss: PowerLoss,
    /// True if every committed record has two replicas in the ISR or the ELR (KIP-966).
    pub has_eligible_replicas: bool,
    /// The parameters of the default run's episodes, if the cluster supports them.
    pub steered: Option<(EpisodeConfig, SteeredConfig)>,
    /// `broker.session.timeout.ms`.
    pub session: Duration,
    pub recovery_limit: Duration,
}

impl RoundConfig {
    /// Returns the episodes that an aimed round on the cluster can have.
    pub fn aims(&self) -> Vec<Aim> {
        let steered = self.steered.iter().flat_map(|(config, steered)| aims((config, steered)));
        steered.chain(episodes::mistakes(self).into_iter().map(|it| it.0)).collect()
    }
}

/// The nodes that may lose power together without losing a replicated record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PowerLoss {
    None,
    OneBroker,
    /// Nodes sync each write before they acknowledge it.
    AnyNodes,
}

/// The program of a round.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Round {
    stages: Vec<Stage>,
    episodes: Vec<Episode>,
    announcements: Announcements,
}

#[derive(Clone, Debug, PartialEq)]
struct Episode {
    name: String,
    stages: Range<usize>,
}

#[derive(Clone, Debug, Default, PartialEq)]
struct Stage {
    tracks: Vec<Vec<Step>>,
    /// True if a precise fault may be added.
    is_open: bool,
    /// The nodes that the stage starts.
    started: Vec<NodeName>,
}

impl Stage {
    fn of(steps: Vec<Step>) -> Self {
        Self { tracks: vec![steps], ..Self::default() }
    }

    fn steps(&self) -> Vec<Step> {
        if self.tracks.iter().filter(|track| !track.is_empty()).count() < 2 {
            return self.tracks.concat();
        }
        let mut program = Program::default();
        for track in &self.tracks {
            program.add_track(track.clone());
        }
        program.steps.push(Action::Join.into());
        program.steps
    }
}

impl Round {
    pub fn program(&self) -> Program {
        Program { steps: self.stages.iter().flat_map(Stage::steps).collect() }
    }

    /// Returns the number of phases that each lane needs.
    pub fn phases(&self) -> usize {
        self.announcements.phases.len()
    }

    pub const fn announcements(&self) -> &Announcements {
        &self.announcements
    }

    /// Yields the names of the episodes.
    pub fn episodes(&self) -> impl Iterator<Item = &str> {
        self.episodes.iter().map(|episode| episode.name.as_str())
    }

    /// Removes the faults of episode `index`. Its phases and stages keep their numbers.
    pub fn omit_episode(&mut self, index: usize) {
        let stages = self.episodes.get(index).map_or_default(|it| it.stages.clone());
        for stage in &mut self.stages[stages] {
            let phases = stage.tracks.iter().flatten().filter_map(|step| step.action.lane_phase());
            *stage = Stage::of(phases.map(|it| Action::Lanes(it, Duration::ZERO).into()).collect());
        }
    }

    /// Returns the stages that can take a precise fault, with the numbers of their steps.
    pub fn open_stages(&self) -> Vec<(usize, Range<u64>)> {
        let mut next = 1;
        let open = self.stages.iter().enumerate().filter_map(|(index, stage)| {
            let first = next;
            next += stage.steps().len() as u64;
            stage.is_open.then_some((index, first..next))
        });
        open.collect()
    }

    /// Returns an ID above those of all faults.
    fn next_id(&self) -> u64 {
        let steps = self.stages.iter().flat_map(|stage| stage.tracks.iter().flatten());
        steps.filter_map(|step| step.id).max().unwrap_or(0) + 1
    }
}

fn selectors(nodes: &[NodeName]) -> Vec<Selector> {
    nodes.iter().copied().map(Selector::Node).collect()
}

/// Returns the step `try FAULT as ID`.
fn numbered(fault: Action, id: u64) -> Step {
    Step { id: Some(id), ..fault.may_fail() }
}

/// Returns the steps that heal every fault and expect the recovery.
fn recovery(config: &RoundConfig) -> Stage {
    Stage::of(vec![
        Action::HealAll.may_fail(),
        Action::ExpectRecovery(config.recovery_limit).into(),
    ])
}
