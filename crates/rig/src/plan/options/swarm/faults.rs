//! Randomizes the faults and their timing, and adds the options that those faults need.

use std::time::Duration;

use history::{Effect, NodeEvent};
use nemesis::{FaultKind, NemesisPlan, Rhythm};
use rand::RngExt as _;
use rand::seq::IndexedRandom as _;

use super::choice::Choice;
use super::configs::MIN_ISR;
use super::draw::Draw;
use super::load::single_node;
use super::support::conflicts;
use crate::plan::Plan;
use crate::plan::syntax::scope::Scope;

/// Weighted choices for `--nemesis-rhythm`. Episodes find the most bugs, and the other patterns
/// find unanticipated ones.
const RHYTHMS: &[Rhythm] = &[
    Rhythm::Incidents,
    Rhythm::Incidents,
    Rhythm::Incidents,
    Rhythm::Incidents,
    Rhythm::Incidents,
    Rhythm::Incidents,
    Rhythm::Bursts,
    Rhythm::Steady,
];

/// The faults that episodes rely on most.
const EPISODE_FAULTS: [FaultKind; 6] = [
    FaultKind::KILL,
    FaultKind::STOP,
    FaultKind::PARTITION,
    FaultKind::INTERCEPT,
    FaultKind::IMPAIR,
    FaultKind::REASSIGN,
];

const TRIGGERS: [NodeEvent; 4] =
    [NodeEvent::Election, NodeEvent::IsrExpansion, NodeEvent::Truncation, NodeEvent::Snapshot];

/// The effects of faults that need an option, with that option.
const PREREQUISITES: [(Effect, Choice); 2] =
    [(Effect::DiskLoss, Choice::Controllers(3)), (Effect::LogDirFailure, Choice::LogDirs(2))];

impl Draw<'_> {
    pub(super) fn interval(&mut self) {
        if let Some(ms) = [1500, 2500, 4000].choose(&mut self.rng) {
            self.add(Choice::Interval(Duration::from_millis(*ms)));
        }
    }

    pub(super) fn rhythm(&mut self) {
        let given = &self.given.nemesis;
        let needs_schedule = self.given.cluster.upgrade_to.is_some()
            || given.nemesis_trigger.is_some()
            || given.target.is_some()
            || given.network_partition.is_some();
        match RHYTHMS.choose(&mut self.rng) {
            Some(Rhythm::Incidents) if needs_schedule => {}
            None | Some(Rhythm::Steady) => {}
            Some(rhythm) => self.add(Choice::Rhythm(*rhythm)),
        }
    }

    pub(super) fn faults(&mut self) {
        let drawn = self.sample_faults();
        self.add(Choice::Faults(drawn.clone()));
        let rotation = match &self.given.nemesis.nemesis {
            Some(names) => names.iter().flat_map(|name| name.trim().parse()).collect(),
            None => drawn,
        };
        self.fsync(&self.injectable(&rotation));
        for (effect, choice) in PREREQUISITES {
            if rotation.iter().any(|fault| fault.has_effect(effect)) {
                self.add_default(choice);
            }
        }
    }

    fn sample_faults(&mut self) -> Vec<FaultKind> {
        let share = *[0.2, 0.4, 0.7].choose(&mut self.rng).unwrap_or(&0.4);
        let mut drawn = Vec::new();
        // Iterate over the whole catalog, so that an unavailable fault does not shift the other
        // choices.
        for fault in FaultKind::scheduled().filter(|fault| !fault.changes_topics()) {
            let is_favored = self.chose_episodes() && EPISODE_FAULTS.contains(&fault);
            if self.rng.random_bool(if is_favored { 0.85 } else { share })
                && self.is_possible(fault)
            {
                drawn.push(fault);
            }
        }
        if drawn.is_empty() {
            drawn.push(FaultKind::KILL);
        }
        drawn
    }

    /// Returns false if the host, the system or the user's options rule `fault` out.
    fn is_possible(&self, fault: FaultKind) -> bool {
        let (given, definition) = (&self.given.cluster, self.system.definition());
        // Disks are replaced only in runs that have dedicated controllers anyway, because those
        // cost three more nodes.
        let has_controllers = match given.controllers {
            Some(count) => count > 0,
            None => self.has(|choice| matches!(choice, Choice::Controllers(_))),
        };
        let conditions = [
            (Effect::DiskLoss, has_controllers && definition.topology().has_controllers),
            (Effect::LogDirFailure, given.log_dirs != Some(1)),
            (Effect::UnsyncedDataLoss, definition.receives_config(self.tuning.fsync_config.0)),
        ];
        self.environment.faults.contains(&fault)
            && conditions.into_iter().all(|(effect, is_met)| is_met || !fault.has_effect(effect))
    }

    /// Returns the faults that the run may inject, from its script or else from `rotation`.
    fn injectable(&self, rotation: &[FaultKind]) -> Vec<FaultKind> {
        let given = &self.given.nemesis;
        match given.nemesis_script.as_deref().map(nemesis::parse_script) {
            Some(Ok(script)) => {
                let plan = NemesisPlan { script, faults: Vec::new(), ..Plan::default().nemesis };
                FaultKind::all().filter(|fault| plan.uses(*fault)).collect()
            }
            None if !given.selects_all() => rotation.to_vec(),
            // A script in a file may contain any fault.
            Some(Err(_)) | None => FaultKind::all().collect(),
        }
    }

    /// Keeps acknowledged writes durable under `power-off`, which discards the page cache. Also
    /// enables fsync in some other runs.
    fn fsync(&mut self, faults: &[FaultKind]) {
        let samples_fsync = self.rng.random_bool(0.15);
        let may_be_lost = faults.iter().any(|fault| fault.has_effect(Effect::UnsyncedDataLoss));
        if may_be_lost && self.can_target_single_node(faults) && self.happens("power of one", 0.8) {
            self.target_single_node();
        } else if may_be_lost || samples_fsync {
            self.add(Choice::Config(Scope::System, self.tuning.fsync_config));
        }
    }

    fn can_target_single_node(&self, faults: &[FaultKind]) -> bool {
        let copies = [self.given.cluster.brokers, self.given.workload.replication_factor];
        self.tuning.tolerates_unsynced_power_off
            && !copies.contains(&Some(1))
            && !self.chose_episodes()
            && !faults.contains(&FaultKind::REASSIGN)
            && self.given.nemesis.target.is_none()
            && !conflicts(&Choice::Targets(vec![single_node()]), self.given)
            && !self.is_given_config_like(&[MIN_ISR])
    }

    /// Confines all faults to one node. Another replica then has every acknowledged record, so
    /// fsync can stay off. This tests recovery from partially written logs, which runs with fsync
    /// never produce.
    fn target_single_node(&mut self) {
        self.remove(|choice| matches!(choice, Choice::Targets(_)) || choice.is_config(&[MIN_ISR]));
        self.add(Choice::Targets(vec![single_node()]));
        for scope in [Scope::Topic, Scope::System] {
            self.add(Choice::Config(scope, (MIN_ISR, "2")));
        }
    }

    pub(super) fn triggers(&mut self) {
        if self.runs_episodes() || self.given.nemesis.nemesis_script.is_some() {
            return;
        }
        let mut rng = self.stream("triggers");
        if let Some(event) = TRIGGERS.choose(&mut rng).filter(|_| rng.random_bool(0.5)) {
            self.add(Choice::Triggers(vec![*event]));
        }
        if rng.random_bool(0.3) {
            self.add(Choice::PauseWrites(true));
        }
    }
}
