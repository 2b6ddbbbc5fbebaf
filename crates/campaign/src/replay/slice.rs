//! Rewrites the steps of an episode for one partition.
//!
//! The partition becomes `t-0`, and its replicas n1, n2 and so on in the order of election, so the
//! steps need no names. A step stays only if it can have affected that partition. The time of the
//! others becomes a wait for the change of leader or ISR that samples show meanwhile, or a `sleep`.
//!
//! Three races are decided as the history decided them:
//!
//! - If the rule was broken while a request to shrink the ISR was pending, a hold keeps it pending. In the
//!   recording, a slow restart of the controller may have done that.
//! - If a replica was elected after all faults were healed, its own faults are healed first.
//! - If no fault kept the new leader from fetching the lost records, a hold does.

use std::collections::BTreeMap;
use std::time::Duration;

use cluster::relay::{ClientAction, Message, Side};
use diagnosis::{Fault, bears_on, probes_of};
use history::{History, Key, Probe};
use nemesis::Selector;
use nemesis::constructors::{InterceptArgs, intercept};
use nemesis::{Action, Condition, DEFAULT_TIMEOUT, Program, Step};
use rig::plan::Plan;
use rig::scenario::{partitions_of, selectors_of};

use super::aliases::Aliases;
use super::aliases::{Names, renamed};
use super::executed::Executed;
use super::removal::{is_fault, refers_to};
use super::scheduled::{State, changes, latest_change};

pub(super) const TOPIC: &str = "t";
pub(super) const PROBE_INTERVAL_MS: u64 = 200;
/// The time in which every replica is sampled twice, and a busy partition receives several records.
const BRIEF: Duration = Duration::from_millis(400);
/// A longer pause is taken for a wait, if the partition changed during it.
const LONG: Duration = Duration::from_secs(1);
const MAX_SLEEP: Duration = Duration::from_secs(10);
/// Timeout of an added wait, on nodes that restart within a second.
const FAST_TIMEOUT: Duration = Duration::from_secs(8);

pub(super) fn partition() -> Key {
    Key::new(TOPIC, 0)
}

/// One occurrence of the anomaly.
#[derive(Clone, Debug, Default)]
pub(super) struct Site<'a> {
    pub(super) partition: &'a str,
    /// The time of its first evidence.
    pub(super) first_ns: u64,
    /// The time by which the harm was done.
    pub(super) decisive_ns: u64,
    pub(super) old_leader: Option<&'a str>,
    pub(super) new_leader: Option<&'a str>,
    /// The leader whose request to shrink the ISR was pending when it broke a rule.
    pub(super) shrinking_leader: Option<&'a str>,
}

pub(super) struct Slicer<'a> {
    history: &'a History,
    site: &'a Site<'a>,
    probes: Vec<&'a Probe>,
    leaders: Vec<&'a Probe>,
    /// The partition's replicas by their former names, in their new order.
    pub(super) replicas: Vec<String>,
    names: Names,
    timeout: Duration,
    steps: Vec<Step>,
    /// The time that the steps since the last kept one took.
    idle: Duration,
    /// The end of the last kept step.
    since_ns: u64,
}

impl<'a> Slicer<'a> {
    /// Returns `None` unless samples show the partition's roles at `start_ns`.
    pub(super) fn new(
        plan: &Plan,
        history: &'a History,
        site: &'a Site<'a>,
        start_ns: u64,
    ) -> Option<Self> {
        let probes = probes_of(history, site.partition);
        let leaders: Vec<_> = probes.iter().copied().filter(|it| it.leads).collect();
        let leader = latest_change(&leaders, start_ns).or(leaders.first().copied())?;
        let leader = history.probed.get(leader.node);
        let assigned = plan.assigned_replicas(site.partition);
        let mut replicas: Vec<String> = if let Some(nodes) = assigned {
            nodes.iter().map(ToString::to_string).collect()
        } else {
            // A follower has the first ISR from the controller, which lists it in replica order.
            // A lane's topic can have fewer replicas than the plan's.
            let count = probes.iter().map(|it| it.state.isr.len()).max().filter(|it| *it > 0)?;
            let full = probes.iter().filter(|it| it.state.isr.len() == count);
            let first = full.min_by_key(|it| (it.state.partition_epoch, it.leads))?;
            first.state.isr.iter().map(|id| format!("n{id}")).collect()
        };
        replicas.sort_by_key(|node| node != leader);
        let all = || (1..=plan.cluster.brokers).map(|id| format!("n{id}"));
        let ordered = replicas.iter().cloned().chain(all().filter(|it| !replicas.contains(it)));
        let mut names: Names = ordered.zip(all()).collect();
        names.insert(partition().to_string(), "other-0".to_owned());
        names.insert(site.partition.to_owned(), partition().to_string());
        let timeout = if plan.has_fast_nodes() { FAST_TIMEOUT } else { DEFAULT_TIMEOUT };
        let (steps, idle, since_ns) = (Vec::new(), Duration::ZERO, start_ns);
        Some(Self {
            history,
            site,
            probes,
            leaders,
            replicas,
            names,
            timeout,
            steps,
            idle,
            since_ns,
        })
    }

    /// Returns the slice of `executed`, which ends with `heal` or with a failed expectation.
    pub(super) fn slice(mut self, executed: &[Executed]) -> Vec<Step> {
        // A correct cluster could fail an expectation without any one of the steps before it.
        let is_failed = |it: &Executed| it.step.is_expectation() && !it.is_satisfied;
        let keeps_all = executed.iter().any(is_failed);
        let is_election_due = |it: &Executed| it.start_ns < self.site.decisive_ns;
        let preferred = executed
            .iter()
            .rposition(|it| it.step.action == Action::ElectAll && is_election_due(it));
        let heal = executed
            .iter()
            .rposition(|it| it.step.action == Action::HealAll && is_election_due(it));
        let elects_at_heal =
            heal.filter(|_| self.site.new_leader.is_some() && heal > preferred && !keeps_all);
        let mut was_kept = false;
        for (position, it) in executed.iter().enumerate() {
            if elects_at_heal == Some(position)
                && !executed[position..].iter().any(|it| is_fault(&it.step))
            {
                self.pass_time(it.start_ns);
                self.heal_new_leader();
                break;
            }
            let step = renamed(&it.step.command(), &self.names);
            let step = step.filter(|step| partitions_of(step).all(|key| key == partition()));
            let Some(step) = step.and_then(|step| self.relevant(step, it, keeps_all)) else {
                self.idle += match it.step.action {
                    Action::Probe => BRIEF / 2,
                    Action::Wait(time) => time,
                    _ => Duration::from_nanos(it.end_ns - it.start_ns),
                };
                was_kept = false;
                continue;
            };
            self.pass_time(it.start_ns);
            let last = self.steps.last().map(|it| &it.action);
            let follows = match (last, &step.action) {
                (Some(Action::Heal(_)), Action::Await(Condition::Alive(_), _)) => true,
                _ => step.follows && was_kept,
            };
            self.steps.push(Step { follows, ..step });
            (was_kept, self.since_ns) = (true, it.end_ns);
            if is_failed(it) {
                return renumbered(self.steps);
            }
        }
        self.finish(executed.last().map_or(0, |it| it.end_ns))
    }

    /// Returns what remains of `step`, which is `it` with the new names.
    fn relevant(&mut self, step: Step, it: &Executed, keeps_all: bool) -> Option<Step> {
        let is_kept = match &step.action {
            _ if step.is_expectation() && !it.is_satisfied => true,
            Action::Send { .. } => true,
            _ if !it.is_satisfied => false,
            _ if is_fault(&step) => {
                keeps_all
                    || self.fault_of(it).is_none_or(|it| bears_on(self.history, it, &self.probes))
            }
            Action::Heal(_) | Action::HealStep(_) | Action::Await(Condition::Intercepted(_), _) => {
                self.steps.iter().any(|earlier| refers_to(&step, earlier))
            }
            Action::Await(..) | Action::HealAll => true,
            Action::Writes(_) => keeps_all,
            Action::ExpectRecovery(limit) => {
                let all = Condition::IsrHas(partition(), self.nodes(&self.replicas));
                return Some(Action::Await(all, *limit).may_fail());
            }
            Action::ElectAll => {
                let has_moved = self.state(it.start_ns)?.1.leader != "n1";
                return has_moved.then(|| Action::Elect(partition()).may_fail());
            }
            _ => false,
        };
        is_kept.then_some(step)
    }

    fn fault_of(&self, it: &Executed) -> Option<&'a Fault> {
        let mut faults = self.history.faults().possible();
        faults.find(|fault| (it.start_ns..=it.end_ns).contains(&fault.requested.time_ns))
    }

    fn nodes(&self, former: &[impl AsRef<str>]) -> Vec<Selector> {
        let names = former.iter().filter_map(|it| self.names.get(it.as_ref()));
        Aliases::default().all(names).unwrap_or_default()
    }

    /// Returns the leader and ISR at `time_ns` under their new names, and when they were first seen.
    fn state(&self, time_ns: u64) -> Option<(u64, State)> {
        let probe = latest_change(&self.leaders, time_ns)?;
        let isr = probe.state.isr.iter().filter_map(|id| self.names.get(&format!("n{id}")));
        let leader = self.names.get(self.history.probed.get(probe.node))?.clone();
        Some((probe.answered_ns, State { leader, isr: isr.cloned().collect() }))
    }

    /// Adds the wait or the sleep that stands for the dropped steps up to `now_ns`.
    fn pass_time(&mut self, now_ns: u64) {
        let mut idle = std::mem::take(&mut self.idle);
        if self.steps.is_empty() {
            return;
        }
        if let Some(((_, before), (seen_ns, now))) =
            self.state(self.since_ns).zip(self.state(now_ns))
            && idle >= LONG
            && let Some(change) = changes(&partition(), &Aliases::default(), &before, &now).first()
        {
            self.steps
                .push(Action::Await(change.clone(), self.timeout + idle_rounded(idle)).may_fail());
            idle = BRIEF.min(Duration::from_nanos(now_ns - seen_ns));
        }
        if idle >= BRIEF / 4 {
            self.steps.push(Action::Wait(idle_rounded(idle).min(MAX_SLEEP)).into());
        }
    }

    /// Heals the active faults that keep the new leader, or a controller, from its election.
    fn heal_new_leader(&mut self) {
        let elected = self.nodes(self.site.new_leader.as_slice());
        let mut others = self.nodes(&self.replicas);
        others.retain(|it| !elected.contains(it));
        let is_active = |at: usize| {
            let heals = |it: &Step| {
                it.action == Action::HealAll || (it.acts() && refers_to(it, &self.steps[at]))
            };
            !self.steps[at..].iter().any(heals)
        };
        let own = self.steps.iter().enumerate().filter(|(at, step)| {
            is_active(*at) && !selectors_of(step).any(|it| others.contains(&it))
        });
        let heals: Vec<_> =
            own.filter_map(|(_, it)| Some(Action::Heal(it.id?).may_fail())).collect();
        self.steps.extend(heals);
    }

    fn finish(mut self, end_ns: u64) -> Vec<Step> {
        let elected = self.nodes(self.site.new_leader.as_slice());
        if !elected.is_empty() {
            // Any successor ends the wait, so an attempt with the wrong one does not time out.
            let last = self.state(self.site.decisive_ns).map(|it| it.1.leader);
            let deposed =
                Aliases::default().all(last).filter(|it| !it.is_empty() && *it != elected);
            let leads = match deposed {
                Some(deposed) => Condition::LeaderIsNot(partition(), deposed),
                None => Condition::LeaderIs(partition(), elected),
            };
            if self.steps.last().is_none_or(|last| last.conditions().all(|it| *it != leads)) {
                self.steps.push(Action::Await(leads, self.timeout).may_fail());
            }
        } else if let Some(heal) = self.steps.iter().rposition(|it| it.action == Action::HealAll)
            && !self.steps[heal + 1..].iter().any(Step::acts)
        {
            // The end of a run waits for the recovery too.
            self.steps.truncate(heal);
        } else {
            self.idle = self.idle.max(BRIEF);
            self.pass_time(end_ns);
        }
        // Sends that wait for a fault would otherwise delay the end by their whole timeout.
        self.steps.push(Action::HealAll.into());
        renumbered(self.steps)
    }

    /// Returns the new name of [`Site::shrinking_leader`].
    pub(super) fn shrinking_leader(&self) -> Option<Selector> {
        self.nodes(&[self.site.shrinking_leader?]).pop()
    }

    /// Returns the new names of the leader that was deposed and of its successor.
    pub(super) fn succession(&self) -> Option<(Selector, Selector)> {
        let [old, new] =
            [self.site.old_leader?, self.site.new_leader?].map(|it| self.nodes(&[it]).pop());
        old.zip(new).filter(|(old, new)| old != new)
    }
}

/// Returns the positions of the steps that make a slice reliable, and let a correct broker pass it. A
/// candidate without them would still reproduce the anomaly at times.
pub(super) fn frame(steps: &[Step]) -> Vec<usize> {
    let [first, _, ..] = steps else { return Vec::new() };
    match first.action {
        Action::Load(true) => {}
        Action::Send { .. } => return vec![0],
        _ => return Vec::new(),
    }
    // The wait for the first records, and the last `heal`.
    let last = steps.len() - 1;
    let mut positions = vec![1, last];
    if let Action::Await(Condition::LeaderIs(..) | Condition::LeaderIsNot(..), _) =
        steps[last - 1].action
    {
        let heals =
            steps[..last - 1].iter().rev().take_while(|it| matches!(it.action, Action::Heal(_)));
        positions.extend(last - 1 - heals.count()..last);
    }
    positions
}

fn idle_rounded(time: Duration) -> Duration {
    let unit_ms = if time >= LONG { 500 } else { 50 };
    let ms = u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
    Duration::from_millis(ms.div_ceil(unit_ms) * unit_ms)
}

/// Holds the Fetch responses of `old` to `new` before the last fault on `old`. Returns `None` if a
/// fault acts on `new` already.
pub(super) fn with_late_fetch(
    steps: &[Step],
    (old, new): (Selector, Selector),
) -> Option<Vec<Step>> {
    let acts_on =
        |step: &Step, node: &Selector| is_fault(step) && selectors_of(step).any(|it| it == *node);
    let deposing = steps.iter().rposition(|step| acts_on(step, &old))?;
    if steps.iter().any(|step| acts_on(step, &new)) {
        return None;
    }
    let (action, side, message) = (ClientAction::Hold, Side::Answers, Message::FETCH);
    let hold = intercept(
        vec![old],
        vec![new],
        InterceptArgs { action, side, message, skip: 0, limit: None },
    );
    let late = [Action::FaultStep(hold).may_fail(), Action::Wait(BRIEF).into()];
    Some([&steps[..deposing], &late, &steps[deposing..]].concat())
}

/// Holds the requests of `leader` to change the ISR, and waits for one instead of for a smaller ISR. Returns
/// `None` if `steps` have no such wait.
pub(super) fn with_pending_shrink(steps: &[Step], leader: &Selector) -> Option<Vec<Step>> {
    let is_wait = |it: &Step| matches!(it.action, Action::Await(Condition::IsrLacks(..), _));
    let wait = steps.iter().position(is_wait)?;
    let requests = format!("requests AlterPartition from {leader} to controllers");
    let program = format!("try hold {requests}\ntry await {requests} intercepted\nsleep 1s");
    let program = program.parse::<Program>().ok()?;
    let (hold, pending) = program.steps.split_at(1);
    Some([hold, &steps[..wait], pending, &steps[wait + 1..]].concat())
}

/// Numbers the faults that a step heals from 1, and drops the other IDs.
fn renumbered(mut steps: Vec<Step>) -> Vec<Step> {
    let mut ids = BTreeMap::new();
    for id in steps.iter().filter_map(|it| it.id) {
        if steps.iter().any(|it| it.action == Action::Heal(id)) {
            ids.insert(id, ids.len() as u64 + 1);
        }
    }
    for step in &mut steps {
        step.id = step.id.and_then(|id| ids.get(&id).copied());
        if let Action::Heal(id) = &mut step.action {
            *id = ids.get(id).copied().unwrap_or(*id);
        }
    }
    steps
}
