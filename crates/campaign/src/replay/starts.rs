//! Constructs the scenarios from which `shrink` starts, out of a run's diagnoses.
//!
//! Each has one partition, one kind of traffic and the faults of one or two episodes. They come in
//! tiers, likeliest first. The search runs a tier's scenarios side by side.

use checkers::Verdict;
use checkers::{Class, times_of};
use cluster::NodeName;
use cluster::relay::ClientAction;
use diagnosis::DefectId;
use diagnosis::{Cause, Diagnosis, FailedLane};
use history::lane::{LanePlan, MIX};
use history::topic_of;
use history::{History, NodeEvent};
use nemesis::Selector;
use nemesis::constructors::{InterceptArgs, NodeFault};
use nemesis::{Action, Condition, DEFAULT_TIMEOUT, OffsetKind, Program, Step};
use rig::plan::Plan;
use rig::scenario::Scenario;
use workloads::LANE_BROKER_CONFIGS;

use super::convert::to_scenario;
use super::executed::{Episode, Executed, episodes};
use super::lane_slice::{around, lane_named, lane_of, with_faults, without_faults};
use super::removal::is_fault;
use super::slice::{
    PROBE_INTERVAL_MS, Site, Slicer, TOPIC, partition, with_late_fetch, with_pending_shrink,
};
use super::steps::{inject, send};
use crate::result::Target;

/// The most occurrences that are sliced, and the most scenarios in a tier.
const MAX_SITES: usize = 8;
const MAX_STARTS: usize = 6;
/// The most slices in which a lane is tried. Each takes one run.
const MAX_LANE_TIERS: usize = 12;
/// The most failed lanes that are varied in one run.
const MAX_LANES: usize = 3;
/// The records that a partition has before the first fault, and in a scenario without any.
const FIRST_RECORDS: usize = 10;
const CALM_RECORDS: usize = 200;
/// Operations per second, half of which are sends.
pub(super) const RATE_PER_S: f64 = 100.0;
const MAX_PRODUCERS: u32 = 3;
const MAX_CONSUMERS: u32 = 2;

/// A recorded run, and the defect to reproduce.
pub struct Recording<'a> {
    /// The plan for the new runs. It has the layout and the seed of the recorded one.
    pub plan: &'a Plan,
    pub history: &'a History,
    pub verdict: &'a Verdict,
    /// The diagnoses of the defect, the main one first.
    pub diagnoses: &'a [&'a Diagnosis],
}

/// The steps for one site.
struct Slice<'a> {
    partition: &'a str,
    /// The former names of n1, n2 and so on.
    replicas: Vec<String>,
    steps: Vec<Step>,
}

impl Recording<'_> {
    /// Returns what a smaller scenario must show to stand for `target`.
    pub fn searched(&self, target: &Target) -> Target {
        let mut searched = target.clone();
        // A lane's failure has its cause only where its partitions are probed.
        let signature = self.failed_lane().map(|it| DefectId::parse(&it.signature));
        searched.defects.extend(
            signature.filter(|it| !target.defects.is_empty() && !target.defects.contains(it)),
        );
        if self.diagnoses.first().is_some_and(|it| is_stuck(it)) {
            searched.defects.clear();
        }
        searched
    }

    /// Returns the first lane that shows the defect.
    fn failed_lane(&self) -> Option<&FailedLane> {
        self.diagnoses.iter().find_map(|it| it.lane.as_ref())
    }

    /// A scenario's own steps say more than its history.
    pub(super) const fn needs_starts(&self) -> bool {
        let Self { plan, diagnoses, .. } = self;
        let has_other_faults = plan.cluster.app.is_some() || plan.cluster.upgrade.is_some();
        plan.scenario.is_none() && !has_other_faults && !diagnoses.is_empty()
    }

    /// Returns the tiers of scenarios that are derived from the history.
    pub fn starts(&self) -> Vec<Vec<Scenario>> {
        let diagnoses = self.diagnoses;
        if !self.needs_starts() {
            return Vec::new();
        }
        let (sites, episodes) = (self.sites(), episodes(self.history));
        let [likely, others] = self.slices(&sites, &episodes);
        let (mut tiers, in_slices) = self.of_lanes(&likely);
        let [mut likely, mut others] =
            [likely, others].map(|it| it.iter().map(|it| self.under_load(it)).collect::<Vec<_>>());
        let calm =
            self.scenario(vec![Action::Load(true).into(), written(CALM_RECORDS)], RATE_PER_S);
        let is_of_election = diagnoses[0].new_leader.is_some();
        if is_of_election {
            others.push(calm);
        } else {
            likely.insert(0, calm);
        }
        // Any traffic loses its records in a bad election, but other defects may need the lane's.
        let under_load = [likely, others];
        let needs_lane = diagnoses.iter().all(|it| it.lane.is_some() && !is_stuck(it));
        if is_of_election {
            tiers.splice(..0, under_load);
            tiers.extend(in_slices);
        } else if needs_lane {
            tiers.extend(in_slices);
            tiers.extend(under_load.into_iter().filter(|_| diagnoses[0].known_cause().is_some()));
        } else {
            tiers.extend(under_load.into_iter().chain(in_slices));
        }
        distinct(tiers)
    }

    /// Returns the occurrences, those on the workload's own partitions first.
    fn sites(&self) -> Vec<Site<'_>> {
        let Self { history, verdict, diagnoses, .. } = *self;
        let mut found = Vec::new();
        for it in diagnoses {
            let (old_leader, new_leader) = (it.old_leader.as_deref(), it.new_leader.as_deref());
            // A lane's failed wait names no partition, so any of its own may have been stuck.
            let is_of_lane =
                |name: &&str| it.lane.as_ref().is_some_and(|it| it.topic == topic_of(name));
            let partitions = match it.replicated_partition() {
                Some(partition) => vec![partition],
                None => history.probed.iter().filter(is_of_lane).collect(),
            };
            let mut logged = it.events.iter().filter_map(|index| {
                let position = history.node_logs.binary_search_by_key(index, |it| it.index).ok()?;
                Some(&history.node_logs[position].value)
            });
            let shrinking_leader =
                logged.find(|it| it.event == NodeEvent::IsrShrink).map(|it| it.node.as_str());
            found.extend(partitions.into_iter().filter_map(|partition| {
                let site =
                    Site { partition, old_leader, new_leader, shrinking_leader, ..Site::default() };
                Some((site, *it.events.first()?, it.decisive_event()))
            }));
        }
        // Without a cause, one diagnosis stands for all occurrences.
        let main = diagnoses.first().filter(|it| it.known_cause().is_none() && it.lane.is_none());
        let examples =
            main.and_then(|it| verdict.anomalies.get(&it.anomaly)).map(|it| &it.examples);
        found.extend(examples.into_iter().flatten().filter_map(|it| {
            let site = Site { partition: it.key.as_deref()?, ..Site::default() };
            Some((site, *it.ops.iter().min()?, *it.ops.iter().max()?))
        }));
        found.retain(|(site, ..)| history.probed.find(site.partition).is_some());
        found.sort_by_key(|(site, ..)| history.names.find(site.partition).is_none());
        found.truncate(MAX_SITES);
        let times = times_of(history, found.iter().flat_map(|it| [it.1, it.2]));
        let time = |index| times.get(&index).copied().unwrap_or(u64::MAX);
        let with_times = |(site, first, decisive)| Site {
            first_ns: time(first),
            decisive_ns: time(decisive),
            ..site
        };
        found.into_iter().map(with_times).collect()
    }

    /// Returns the slices that end with the harm, and those that start earlier or end later.
    fn slices<'a>(&self, sites: &[Site<'a>], episodes: &[Episode]) -> [Vec<Slice<'a>>; 2] {
        // The final reads prove a loss, but not when it happened.
        let faults = self.history.faults().possible();
        let end_ns = faults.map(|it| it.last().time_ns).max().unwrap_or(0);
        let during = |time_ns: u64| episodes.iter().rposition(|it| it[0].start_ns <= time_ns);
        let (mut likely, mut others) = (Vec::new(), Vec::new());
        for site in sites {
            let is_timed = site.decisive_ns <= end_ns || site.new_leader.is_some();
            let last = during(site.decisive_ns).filter(|_| is_timed);
            let first = during(site.first_ns).filter(|_| site.first_ns <= end_ns);
            let until_harm = |steps: &[Executed]| -> Vec<Executed> {
                steps.iter().take_while(|it| it.start_ns <= site.decisive_ns).cloned().collect()
            };
            // These do not end with the election, and so must not wait for it.
            let untimed = Site { new_leader: None, ..site.clone() };
            let whole = |episode: &Episode| self.slice(&untimed, episode);
            let elsewhere = match first {
                Some(first) if last != Some(first) => &episodes[first..=first],
                None if last.is_none() => episodes,
                _ => &[],
            };
            let Some(last) = last else {
                likely.extend(elsewhere.iter().flat_map(whole));
                continue;
            };
            likely.extend(self.slice(site, &until_harm(&episodes[last])));
            others.extend(elsewhere.iter().chain([&episodes[last]]).flat_map(whole));
            let both = episodes[last.saturating_sub(1)..=last].concat();
            others.extend(self.slice(site, &until_harm(&both)));
        }
        [likely, others]
    }

    /// Returns the slice of `executed`, after those with a pending change of the ISR or a late fetch, if the
    /// loss may need one.
    fn slice<'a>(&self, site: &Site<'a>, executed: &[Executed]) -> Vec<Slice<'a>> {
        let start_ns = executed.first().map_or(0, |it| it.start_ns);
        let Some(slicer) = Slicer::new(self.plan, self.history, site, start_ns) else {
            return Vec::new();
        };
        let (replicas, succession) = (slicer.replicas.clone(), slicer.succession());
        let shrinking_leader = slicer.shrinking_leader();
        let steps = slicer.slice(executed);
        let pending = shrinking_leader.and_then(|it| with_pending_shrink(&steps, &it));
        let late = succession.and_then(|it| with_late_fetch(&steps, it));
        let all =
            pending.into_iter().chain(late).chain([steps]).filter(|it| it.iter().any(is_fault));
        all.map(|steps| Slice { partition: site.partition, replicas: replicas.clone(), steps })
            .collect()
    }

    fn under_load(&self, slice: &Slice<'_>) -> Scenario {
        // Steps write only to a partition that the workload leaves idle.
        let start = if slice.steps.iter().any(|it| matches!(it.action, Action::Send { .. })) {
            vec![send(FIRST_RECORDS, &partition())]
        } else {
            vec![Action::Load(true).into(), written(FIRST_RECORDS)]
        };
        let steps = [start, slice.steps.clone()].concat();
        let mut scenario = self.scenario(steps, self.rate_per_s(slice));
        let count = u32::try_from(slice.replicas.len()).ok();
        let other = count.filter(|it| *it != self.plan.replication_factor);
        scenario.topic.replication_factor = other.or(scenario.topic.replication_factor);
        Scenario { about: origin(slice), ..scenario }
    }

    /// A follower behind a slow link catches up only at the rate that its partition had.
    fn rate_per_s(&self, slice: &Slice<'_>) -> f64 {
        let Self { plan, history, .. } = self;
        let is_delay = |step: &Step| {
            let Action::FaultStep(fault) = &step.action else { return false };
            fault
                .args::<InterceptArgs>()
                .is_some_and(|it| matches!(it.action, ClientAction::Delay(_)))
        };
        let log = history.names.find(slice.partition).and_then(|it| history.logs.get(it as usize));
        match log.filter(|_| slice.steps.iter().any(is_delay)) {
            Some(log) => (2e3 * log.sends.len() as f64 / plan.expected_ms() as f64)
                .ceil()
                .clamp(1.0, RATE_PER_S),
            None => RATE_PER_S,
        }
    }

    /// Returns the tiers with variations of failed lanes: those without a fault and around a crash of
    /// all nodes, and those in each of `slices`.
    fn of_lanes(&self, slices: &[Slice<'_>]) -> (Vec<Vec<Scenario>>, Vec<Vec<Scenario>>) {
        let Some((failed, lane)) = self
            .failed_lane()
            .and_then(|it| Some((it, lane_of(self.plan, self.history, &it.topic)?)))
        else {
            return Default::default();
        };
        let scenario = |(steps, lane): (Vec<Step>, Vec<LanePlan>)| {
            // A run is UNKNOWN unless a write precedes its faults, and a shrunk lane may have none.
            let write = steps.iter().any(is_fault).then(|| send(1, &partition()));
            let steps = write.into_iter().chain(steps).collect();
            let mut scenario = Scenario { lane, ..self.scenario(steps, RATE_PER_S) };
            let configs = LANE_BROKER_CONFIGS
                .iter()
                .filter_map(|it| self.plan.cluster.system_config.get_key_value(it.0));
            scenario.about += " After its last phase, a lane repeats each kind of its requests, and reads everything back.";
            scenario
                .cluster
                .config
                .extend(configs.map(|(name, value)| (name.clone(), value.clone())));
            scenario
        };
        let own = slices.iter().filter(|it| failed.partition.as_deref() == Some(it.partition));
        let faulty = own
            .chain(slices)
            .take(MAX_LANE_TIERS)
            .map(|it| vec![scenario(with_faults(&lane, &it.steps))]);
        let alike = self.verdict.lanes.iter().filter(|it| {
            it.name != lane.name && it.failures.iter().any(|it| it.check == failed.signature)
        });
        let alike = alike.filter_map(|it| lane_named(self.plan, &it.name));
        let lanes: Vec<_> = [lane.clone()].into_iter().chain(alike).take(MAX_LANES).collect();
        let constructed = [without_faults(&lanes), around(&lanes, &self.crash())];
        (constructed.map(|it| vec![scenario(it)]).into(), faulty.collect())
    }

    /// Returns the steps that make every node load its state from its disk.
    fn crash(&self) -> Vec<Step> {
        let replicas =
            (1..=self.plan.replication_factor).map(|id| Selector::Node(NodeName::new(id)));
        let recovered = Condition::IsrHas(partition(), replicas.collect());
        let wait = Action::Await(recovered, DEFAULT_TIMEOUT).may_fail();
        vec![inject(NodeFault::Kill, &[Selector::All]), Action::HealAll.into(), wait]
    }

    /// Returns the scenario of `steps` on the cluster of the plan, with one partition.
    pub(super) fn scenario(&self, steps: Vec<Step>, rate_per_s: f64) -> Scenario {
        let mut plan = self.plan.clone();
        (plan.cluster.varied_partitions, plan.cluster.fixed_placement) = (false, true);
        let is_of_mix =
            |name: &String, value: &String| LANE_BROKER_CONFIGS.contains(&(name, value));
        plan.cluster.system_config.retain(|name, value| !is_of_mix(name, value));
        plan.workload.remove(MIX);
        plan.probing.interval_ms = plan.probing.interval_ms.min(PROBE_INTERVAL_MS);
        let queue = &mut plan.queue;
        (queue.topics, queue.partitions_per_topic) = (vec![TOPIC.to_owned()], 1);
        (queue.rate_per_s, queue.poll_share) = (rate_per_s, 0.5);
        queue.producers = queue.producers.min(MAX_PRODUCERS);
        queue.consumers = queue.consumers.min(MAX_CONSUMERS);
        let cause = self.diagnoses.first().and_then(|it| it.known_cause());
        let about = cause.map_or("Reduced from a recorded run.", Cause::meaning).to_owned();
        Scenario {
            title: "Slice of the recording".to_owned(),
            about,
            ..to_scenario(&plan, &Program { steps })
        }
    }
}

/// Returns true for a lane's missed deadline without a cause, which any traffic may show as well.
fn is_stuck(it: &Diagnosis) -> bool {
    it.lane.is_some() && it.known_cause().is_none() && Class::of(&it.anomaly) == Class::Liveness
}

/// Returns true if `scenario` was constructed here. Only these choose the roles of their replicas.
pub(super) fn is_constructed(scenario: &Scenario) -> bool {
    scenario.options.cluster.fixed_placement == Some(true)
}

/// Returns the wait for the first `count` records.
fn written(count: usize) -> Step {
    let (leader, offset) = (vec![Selector::Node(NodeName::new(1))], count.try_into().unwrap_or(1));
    let reached = Condition::Reached(OffsetKind::HighWatermark, partition(), leader, offset);
    Action::Await(reached, DEFAULT_TIMEOUT).may_fail()
}

fn origin(slice: &Slice<'_>) -> String {
    let names: Vec<_> = (1..=slice.replicas.len()).map(|id| format!("n{id}")).collect();
    format!(
        "n1 leads {} at first. Its replicas {} stand for those of {} in the recorded run: {}.",
        partition(),
        names.join(", "),
        slice.partition,
        slice.replicas.join(", ")
    )
}

/// Drops the scenarios that are invalid or repeat an earlier one, and limits each tier.
fn distinct(tiers: Vec<Vec<Scenario>>) -> Vec<Vec<Scenario>> {
    let (mut seen, mut all) = (Vec::new(), Vec::new());
    for tier in tiers {
        let new = tier.into_iter().filter(|it| {
            let identity = (it.steps.clone(), it.lane.clone());
            let is_new = !seen.contains(&identity) && it.validate().is_ok();
            seen.push(identity);
            is_new
        });
        all.push(new.take(MAX_STARTS).collect::<Vec<_>>());
    }
    for (number, start) in (1..).zip(all.iter_mut().flatten()) {
        start.title = format!("Slice {number} of the recording");
    }
    all.retain(|tier| !tier.is_empty());
    all
}

#[cfg(test)]
mod tests;
