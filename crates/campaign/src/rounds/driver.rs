//! Runs the rounds of a session, in its child process.
//!
//! A round with an anomaly that is not a lane's own failure ends the session, and is its result. If
//! probes found that anomaly on a lane's partition, the round's failed lanes are reduced first.

mod reduce;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use checkers::{Class, GapOrigin, Validity};
use checkers::{FailedLaneCheck, Pairs, Verdict};
use diagnosis::history_lines::cited_by_line;
use history::lane::{CriticalMoment, LaneEvent, LanePlan};
use history::risky_state::RiskyState;
use history::topic_of;
use history::{Effect, History};
use nemesis::{Action, Aim, Condition, FaultClass, Site, least_tried};
use rand::RngExt as _;
use rand::seq::IndexedRandom as _;
use rig::plan::Plan;
use rig::plan::nodes::system::SystemKind;
use rig::plan::options::rounds::{RoundFaults, RoundPlan, aims};
use rig::process::exit::Failure;
use rig::run::Ended;
use rig::run::rounds::shared_cluster::{Finished, SavedRun, SharedCluster};
use rig::store::write_json;
use tracing::info;
use workloads::rng::stream;
use workloads::{
    LASTING_LANES, add_changelogs, add_share_steps, aim_lanes, generate_lanes,
    generate_lasting_lane,
};

use super::aims::Aims;
use super::avoid::omit_configs;
use super::coverage::{LaneCounts, Lead, Tally};
use super::leads;
use super::report::{LaneFinding, SessionReport};
use super::session::{Goal, Session};
use crate::result::{Finding, JudgedLanes, LANES, RecordCounts, Release, Signature};

const LANES_PER_ROUND: usize = 40;
/// How many of them are aimed at the moments of an aimed round, and at those of any other.
const AIMED_LANES: [usize; 2] = [28, 10];
/// The probability that a round is aimed, if its cluster supports an episode for that.
const AIMED_PROBABILITY: f64 = 0.3;
/// The most generated rounds on one cluster. Each leaves a topic, which slows down restarts.
const MAX_ROUNDS: u32 = 10;
/// One round in this many, from the first, lets tombstones expire while a broker is away.
const CHANGELOG_INTERVAL: u32 = 3;
/// The most draws for the first round of a cluster.
const FIRST_ROUND_DRAWS: u32 = 16;
/// The most signatures of one round to reduce. One defect can break many rules at once.
const MAX_REDUCTIONS: u32 = 2;
/// The probability that a round repeats the faults of an earlier one, with a precise fault.
const PRECISE_PROBABILITY: f64 = 0.4;
/// The effects of the faults after which nodes rightly log I/O errors.
const DISK_EFFECTS: [Effect; 5] = [
    Effect::DiskFull,
    Effect::DiskError,
    Effect::LogDirFailure,
    Effect::RemoteStoreFailure,
    Effect::UnsyncedDataLoss,
];

/// The reason why a session cannot continue.
enum Stop {
    /// The last round was aborted, or suggests a problem with the cluster.
    Ended(Ended),
    Failed(Failure),
}

impl<E: Into<Failure>> From<E> for Stop {
    fn from(error: E) -> Self {
        Self::Failed(error.into())
    }
}

/// A round that has run.
struct Played {
    run: Finished,
    lanes: JudgedLanes,
}

struct Driver<'a, 'c> {
    session: &'a Session,
    cluster: &'a mut SharedCluster<'c>,
    /// The file that held the session. It holds the plan of the latest round, for a rerun.
    file: &'a Path,
    /// The job's directory.
    dir: PathBuf,
    report: SessionReport,
    /// The sites of each class, with the seeds of the traced rounds.
    sites: BTreeMap<FaultClass, Vec<(u64, Site)>>,
    /// The latest name of each lasting lane.
    lasting: [String; LASTING_LANES],
    /// The topics of all lanes so far. Later rounds still probe those that remain.
    topics: BTreeSet<String>,
    start: Instant,
    /// The rounds so far, including those that reduced a failure.
    played: u32,
    /// The round with which the session ends once its lanes are reduced.
    failed: Option<(SavedRun, Box<Verdict>)>,
}

impl Session {
    /// Runs the session that `file` held. Returns how the last round ended, unless it left the
    /// cluster intact. Failed lanes are only in the report.
    ///
    /// # Errors
    /// Fails if the cluster cannot be started or the rig fails.
    pub async fn run(
        &self,
        cluster: &mut SharedCluster<'_>,
        file: &Path,
        results: &Path,
    ) -> Result<Option<Ended>, Failure> {
        let mut driver = Driver {
            session: self,
            cluster,
            file,
            dir: results.canonicalize().map_err(anyhow::Error::from)?,
            report: SessionReport::default(),
            sites: BTreeMap::new(),
            lasting: Default::default(),
            topics: BTreeSet::new(),
            start: Instant::now(),
            played: 0,
            failed: None,
        };
        let result = Box::pin(driver.run()).await;
        // Nothing else would report a rerun that has broken more than its lanes.
        let is_worse = matches!(&result, Err(Stop::Ended(Ended::Judged(verdict)))
            if cluster_validity(verdict) == Validity::False);
        if let Some((files, verdict)) = driver.failed.filter(|_| !is_worse) {
            files.restore()?;
            return Ok(Some(Ended::Judged(verdict)));
        }
        match result {
            Ok(()) => Ok(None),
            Err(Stop::Ended(ended)) => Ok(Some(ended)),
            Err(Stop::Failed(failure)) => Err(failure),
        }
    }
}

impl Driver<'_, '_> {
    async fn run(&mut self) -> Result<(), Stop> {
        let session = self.session;
        if session.goal == Goal::Repeat {
            let played = self.play(&session.base, false).await?;
            self.count(&played, true);
            return self.conclude(played).map(drop);
        }
        for number in 0..MAX_ROUNDS {
            let is_over = self.failed.is_some() || self.has_reached_goal();
            if number > 0 && (is_over || !self.has_time(session.budget)) {
                break;
            }
            self.generated_round(number).await?;
        }
        Ok(())
    }

    /// Returns true if another round is expected to end within `limit` of the start.
    fn has_time(&self, limit: Duration) -> bool {
        let spent = self.start.elapsed();
        spent + spent / self.played.max(1) <= limit
    }

    fn has_reached_goal(&self) -> bool {
        self.session.goal == Goal::FirstFinding
            && self.report.failures.values().any(LaneFinding::is_confirmed)
    }

    async fn generated_round(&mut self, number: u32) -> Result<(), Stop> {
        let mut covered = self.session.aims.clone();
        covered.add(&self.report.aims);
        let first = (number == 0).then(|| self.seed_with_outage(&covered)).flatten();
        let seed = first.unwrap_or_else(|| round_seed(self.session.base.seed, number));
        let aim = self.aim(seed, &covered);
        let precise = aim.is_none().then(|| self.precise_faults(seed)).flatten();
        let faults = precise.unwrap_or(RoundFaults { seed, aim, ..RoundFaults::default() });
        let round = self.plan(&faults)?;
        let plan = round.with_lanes(self.lanes(&round, (number, seed, aim), &covered));
        // A round that ends its session has been tried too.
        if let Some(aim) = aim {
            self.report.aims.count_episode(aim);
        }
        // An aimed round has no stage for a precise fault.
        let played = self.play(&plan, faults.precise.is_none() && aim.is_none()).await?;
        for site in self.cluster.sites(&played.run, &round.round) {
            for class in site.point.classes(&round.config) {
                self.report.classes.entry(class.to_string()).or_default();
                self.sites.entry(class).or_default().push((seed, site.clone()));
            }
        }
        let tally = self.count(&played, is_reached(&round, &played.run.history));
        if let Some((_, class)) = &faults.precise {
            self.report.classes.entry(class.to_string()).or_default().add(tally);
        }
        let played = self.conclude(played)?;
        let (mut handled, mut reductions) = (BTreeSet::new(), 0);
        let mut failures = Vec::new();
        for lane in &plan.lanes {
            failures.extend(
                played.lanes.failures_of(&lane.name).iter().map(|it| (lane, it.check.clone())),
            );
        }
        for (lane, signature) in failures {
            if handled.insert(signature.clone()) {
                let before = self.played;
                Box::pin(self.reduce(&signature, lane, &faults)).await?;
                reductions += u32::from(self.played > before);
            }
            if reductions == MAX_REDUCTIONS || (reductions > 0 && self.has_reached_goal()) {
                break;
            }
        }
        Ok(())
    }

    /// Returns the seed of a round in which a broker is away. A short hunt on Kafka has time for only a
    /// few rounds, which could otherwise all lack an outage.
    fn seed_with_outage(&self, covered: &Aims) -> Option<u64> {
        let has_outage = |&seed: &u64| {
            let is_away = |it: &Option<CriticalMoment>| matches!(it, Some(CriticalMoment::Away(_)));
            let round = self.plan(&RoundFaults { seed, ..RoundFaults::default() });
            self.aim(seed, covered).is_none()
                && round.is_ok_and(|it| it.round.announcements().phases.iter().any(is_away))
        };
        let numbers = (0..FIRST_ROUND_DRAWS).map(|draw| draw * MAX_ROUNDS);
        numbers.map(|it| round_seed(self.session.base.seed, it)).find(has_outage)
    }

    /// Sometimes chooses the least covered episode.
    fn aim(&self, seed: u64, covered: &Aims) -> Option<Aim> {
        let (all, rng) = (aims(&self.session.base), &mut stream(seed, "aim"));
        let is_due = rng.random_bool(AIMED_PROBABILITY) || self.session.tries_episodes;
        is_due.then(|| covered.next_episode(all, rng))?
    }

    fn lanes(
        &mut self,
        round: &RoundPlan,
        (number, seed, aim): (u32, u64, Option<Aim>),
        covered: &Aims,
    ) -> Vec<LanePlan> {
        let phases = round.round.phases();
        let mut lanes = generate_lanes(seed, LANES_PER_ROUND - LASTING_LANES, phases);
        let risky_states = aim.map_or(RiskyState::ALL, |it| it.risky_states);
        let aimed = AIMED_LANES[usize::from(aim.is_none())];
        let announcements = round.round.announcements();
        let others = if number.is_multiple_of(CHANGELOG_INTERVAL) {
            add_changelogs(&mut lanes, announcements)
        } else {
            &mut lanes
        };
        aim_lanes(others, announcements, aimed, |it| covered.weight(risky_states, it));
        let mut lanes = round.storage().adapt(lanes);
        if round.plan.cluster.has_share_groups() {
            add_share_steps(&mut lanes, seed);
        }
        for (number, name) in self.lasting.iter_mut().enumerate() {
            // The topic of a lane that has ended remains.
            if !self.cluster.can_resume(name) {
                *name = format!("s{seed:x}k{number}");
            }
            lanes.push(generate_lasting_lane(name.clone(), number, seed, phases));
        }
        omit_configs(&mut lanes, &self.session.avoided_configs());
        lanes
    }

    /// Sometimes chooses a traced round and its least tried class of fault.
    fn precise_faults(&self, seed: u64) -> Option<RoundFaults> {
        let rng = &mut stream(seed, "class");
        let attempts = |class: &FaultClass| {
            let name = class.to_string();
            let own = self.report.classes.get(&name).map_or(0, |tally| tally.attempts());
            own + self.session.attempts.get(&name).copied().unwrap_or(0)
        };
        let classes = rng.random_bool(PRECISE_PROBABILITY).then(|| self.sites.keys().cloned())?;
        let class = least_tried(classes.collect(), attempts, rng)?;
        // Other lanes are more likely to reach a frequent site again.
        let (seed, site) = self.sites[&class].choose_weighted(rng, |it| it.1.count).ok()?.clone();
        Some(RoundFaults { seed, precise: Some((site, class)), ..RoundFaults::default() })
    }

    fn plan(&self, faults: &RoundFaults) -> Result<RoundPlan, Failure> {
        RoundPlan::new(&self.session.base, self.played.into(), faults)
    }

    /// Runs one round. The caller must [conclude](Self::conclude) it.
    async fn play(&mut self, plan: &Plan, is_traced: bool) -> Result<Played, Stop> {
        write_json(self.file, plan)?;
        self.played += 1;
        let run = self.cluster.run(plan, is_traced).await?.ok_or(Stop::Ended(Ended::Aborted))?;
        self.report.records +=
            RecordCounts::of(&run.verdict).without_carried(run.carried_records());
        let has_disk_fault = run.history.faults().with_effects(&DISK_EFFECTS).next().is_some();
        let has_exceptions = plan.cluster.system == SystemKind::Kafka;
        for messages in self.cluster.new_log_messages() {
            if let Some(name) = leads::name_of(&messages, has_disk_fault, has_exceptions) {
                let (count, example) =
                    (messages.count, messages.detail.unwrap_or(messages.example));
                let lead = Lead { count, example, seed: plan.seed, faults: faults_of(plan) };
                self.report.coverage.add_lead(name, lead);
            }
        }
        let lanes = JudgedLanes::new(&run.verdict).without_shared_outage(&run.verdict);
        Ok(Played { run, lanes })
    }

    /// Counts a generated round and its lanes.
    fn count(&mut self, played: &Played, is_reached: bool) -> Tally {
        let (coverage, verdict) = (&mut self.report.coverage, &played.run.verdict);
        for lane in played.lanes.all().iter().filter(|lane| lane.valid == Validity::Unknown) {
            let reason =
                lane.gap.as_ref().map_or("the cluster or the host failed", |it| &it.reason);
            info!("{} is unknown: {reason}", lane.name);
        }
        let counts = LaneCounts::of(&played.lanes);
        let (judged, unknown) = (counts.judged, counts.unknown);
        coverage.lanes.add(&counts);
        let mut tally = Tally::default();
        let is_open = played.lanes.has_open_gap(verdict);
        match cluster_validity(verdict) {
            Validity::False => tally.judged = 1,
            _ if !is_reached => tally.unreached = 1,
            Validity::True if judged > unknown && !is_open => tally.judged = 1,
            _ => tally.unknown = 1,
        }
        coverage.tally.add(tally);
        self.report.risky_states.include(&verdict.situations);
        self.report.aims.pairs.add(&Pairs::of(&verdict.situations));
        tally
    }

    /// Stores the failures of the latest round. Ends the session at once if the round has broken
    /// more than its lanes, or has an open gap.
    fn conclude(&mut self, played: Played) -> Result<Played, Stop> {
        let mut kept: Option<PathBuf> = None;
        for failure in played.lanes.failures() {
            let signature = failure.check.clone();
            if let Some(earlier) = self.report.failures.get_mut(&signature) {
                earlier.has_recurred = true;
                continue;
            }
            info!("{signature}: {}", cited_by_line(&failure.text, &failure.ops));
            let run = kept.take().map_or_else(|| self.keep("round", &played), Ok)?;
            let finding = self.finding(failure, kept.insert(run).clone());
            let is_known = self.session.known.matches(&finding);
            self.report
                .failures
                .insert(signature, LaneFinding { finding, is_known, has_recurred: false });
        }
        self.report.write(&self.dir)?;
        let Finished { verdict, history, .. } = &played.run;
        self.topics.extend(lane_topics(history));
        let has_failed = cluster_validity(verdict) == Validity::False;
        if self.cluster.is_interrupted()
            || (has_failed && !is_confined_to_lanes(verdict, &self.topics))
            || has_gap_of_cluster(verdict)
            || played.lanes.has_open_gap(verdict)
        {
            return Err(Stop::Ended(Ended::Judged(played.run.verdict)));
        }
        if has_failed && self.failed.is_none() {
            self.failed = Some((self.cluster.save_latest(self.file)?, verdict.clone()));
        }
        Ok(played)
    }

    /// Stores the latest round as a run of its own. Returns its path within the job's directory.
    fn keep(&self, name: &str, played: &Played) -> Result<PathBuf, Failure> {
        let run = self.cluster.keep_latest(&self.dir.join(LANES), name, &played.run.verdict)?;
        Ok(run.path().strip_prefix(&self.dir).unwrap_or(run.path()).to_owned())
    }

    fn finding(&self, failure: &FailedLaneCheck, run: PathBuf) -> Finding {
        let (id, release) = (failure.check.clone(), Release::of(&self.session.base.cluster));
        let (class, example) =
            (Class::of(&failure.anomaly), cited_by_line(&failure.text, &failure.ops));
        let finding = Finding {
            signature: Some(Signature { id: id.clone().into(), release: release.clone() }),
            lane_run: Some(run),
            ..Finding::new(&failure.anomaly, Some(id), class, example)
        };
        Finding { similar: self.session.known.similar(&finding, &release), ..finding }
    }
}

/// Returns the seed of a round. It has only 32 bits, because the names of its lanes contain it.
pub(crate) fn round_seed(session: u64, number: u32) -> u64 {
    stream(session, &format!("round {number}")).random::<u32>().into()
}

fn faults_of(plan: &Plan) -> String {
    plan.scenario.as_ref().map_or_default(|scenario| scenario.name.clone())
}

/// Returns the result of all checkers but that of the lanes.
fn cluster_validity(verdict: &Verdict) -> Validity {
    let others = verdict.checkers.iter().filter(|(name, _)| *name != LANES);
    others.fold(Validity::True, |all, (_, checker)| all.merge(checker.valid))
}

/// Returns true if anything but a lane or the test left a check undecided.
fn has_gap_of_cluster(verdict: &Verdict) -> bool {
    verdict.gaps.iter().any(|gap| gap.checker != LANES && gap.origin != GapOrigin::Test)
}

fn lane_topics(history: &History) -> impl Iterator<Item = String> {
    history.lanes.iter().filter_map(|it| match &it.value.event {
        LaneEvent::Started { topic, .. } => Some(topic.clone()),
        _ => None,
    })
}

/// Returns true if each example of a violation is a lane's failure, or is on one of these `topics`.
fn is_confined_to_lanes(verdict: &Verdict, topics: &BTreeSet<String>) -> bool {
    let own: BTreeSet<_> =
        verdict.lanes.iter().flat_map(|it| &it.failures).map(|it| &it.check).collect();
    let violations = verdict.anomalies.values().filter(|it| it.valid == Validity::False);
    violations.flat_map(|it| &it.examples).all(|example| {
        example.check.as_ref().is_some_and(|it| own.contains(it))
            || example.key.as_deref().is_some_and(|it| topics.contains(topic_of(it)))
    })
}

/// Returns true if the precise fault met its point or, without one, if any fault took effect.
fn is_reached(round: &RoundPlan, history: &History) -> bool {
    let faults = history.faults();
    let Some(id) = round.precise_id else {
        return faults.attempts.is_empty() || faults.last_verified().is_some();
    };
    let mut later = (1..).zip(&round.program.steps).skip_while(|(_, step)| step.id != Some(id));
    let injection = later.next();
    let mut until_heal = later.take_while(|(_, step)| step.action != Action::Heal(id));
    let wait =
        until_heal.find(|(_, it)| matches!(it.action, Action::Await(Condition::Intercepted(_), _)));
    injection.into_iter().chain(wait).all(|(number, _)| {
        faults.steps.iter().any(|it| it.value.number == Some(number) && it.value.is_satisfied())
    })
}
