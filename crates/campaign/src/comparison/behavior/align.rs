//! Aligns two runs of a scenario by step, and classifies each pair of values.
//!
//! Results are compared at every step, and the partitions' states at every checkpoint. Unequal
//! values are different if both have settled (`settling.rs`), and otherwise undecided. To remove
//! noise:
//!
//! - Topics get the same assignment on every system, and nodes are named by their first `let` name.
//!   If the systems elect different replicas that were both in the ISR, or both outside it, those
//!   roles become interchangeable. The old leader can be one of them, as after a restart.
//! - Only the highest leader epoch counts, as reported by the leader or by all brokers in that
//!   epoch.
//! - The high watermark is not compared during `load on`. Afterwards, or once sends have timed out
//!   on both systems, it is compared with the log end offset.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use nemesis::{Action, Step};
use rig::scenario::states::PartitionState;

use super::cell::{AlignedStep, Cell, Field, Status};
use super::roles::Roles;
use super::settling::{FETCH_TIME, Period, Point};
use super::timeline::{Played, TIMED_OUT, Timeline};

/// Timeout below which a send may time out only because the system is slow.
const SHORT_TIMEOUT: Duration = Duration::from_secs(5);

/// The relative values of an offset that cannot advance any further.
pub(super) const AT_LIMIT: [&str; 2] = ["at log end", "at high watermark"];

/// Returns one entry per step, and one for the verdict. The brokers' timers expire within `timer`.
pub(super) fn align(steps: &[Step], runs: [&Timeline; 2], timer: Duration) -> Vec<AlignedStep> {
    let roles = runs.map(|run| Roles::new(steps, run));
    let mut state = Aligner { steps, runs, timer, roles, common_leaders: BTreeMap::new() };
    let mut aligned: Vec<_> = (0..steps.len()).map(|index| state.step(index)).collect();
    extend_differences(&mut aligned);
    aligned.push(AlignedStep {
        number: steps.len() + 1,
        text: "end of the run".to_owned(),
        end_ms: [None; 2],
        cells: vec![Cell::new(None, Field::Verdict, runs.map(|run| run.verdict.clone()))],
    });
    aligned
}

/// Extends each difference in a partition's state to the adjacent checkpoints with the same values.
pub(super) fn extend_differences(steps: &mut [AlignedStep]) {
    fn extend<'a>(steps: impl Iterator<Item = &'a mut AlignedStep>) {
        let mut adjacent: &[Cell] = &[];
        for step in steps.filter(|step| step.cells.iter().any(|it| it.partition.is_some())) {
            for cell in step.cells.iter_mut().filter(|it| it.partition.is_some()) {
                if adjacent
                    .iter()
                    .any(|it| it.status == Status::Different && it.has_same_values(cell))
                {
                    cell.status = Status::Different;
                }
            }
            adjacent = &step.cells;
        }
    }
    extend(steps.iter_mut().rev());
    extend(steps.iter_mut());
}

struct Aligner<'a> {
    steps: &'a [Step],
    runs: [&'a Timeline; 2],
    timer: Duration,
    roles: [Roles; 2],
    /// By partition, the last leader that both runs had at the same step, and that step.
    common_leaders: BTreeMap<&'a str, (String, usize)>,
}

impl<'a> Aligner<'a> {
    fn step(&mut self, index: usize) -> AlignedStep {
        let runs = self.runs;
        let mut cells = vec![self.result(index)];
        let is_checkpoint = runs.iter().any(|run| run.checkpoints.contains_key(&index));
        let partitions = runs.into_iter().flat_map(|run| run.partitions.keys());
        for partition in partitions.filter(|_| is_checkpoint).collect::<BTreeSet<_>>() {
            self.merge_elected_roles(partition, index);
            let mut is_pending = false;
            let mut states = runs.iter().filter_map(|run| run.partitions.get(partition)).flatten();
            let has_transactions = states.any(|it| it.state.last_stable.is_some());
            let fields = [Field::Leader, Field::Isr, Field::HighWatermark].into_iter();
            for field in fields.chain(has_transactions.then_some(Field::LastStableOffset)) {
                // Each field depends on those before it, and so cannot settle before them.
                let cell = self.state(partition, field, index, is_pending);
                is_pending |= cell.status == Status::Undecided;
                cells.push(cell);
            }
        }
        let end_ms = runs
            .map(|run| Some(run.steps.get(index)?.end_ns.saturating_sub(run.start_ns) / 1_000_000));
        AlignedStep { number: index + 1, text: self.steps[index].to_string(), end_ms, cells }
    }

    fn result(&self, index: usize) -> Cell {
        let played = self.runs.map(|run| run.steps.get(index));
        let mut cell = Cell::new(None, Field::Result, played.map(|it| it.map(Played::value)));
        let ([Some(one), Some(other)], Action::Send { limit, .. }) =
            (played, self.steps[index].action.request())
        else {
            return cell;
        };
        cell.seen = [one, other].map(|it| it.broker_errors.iter().cloned().collect());
        cell.hidden_errors =
            [one, other].iter().filter_map(|it| it.hidden_error()).cloned().collect();
        let is_hurried = |min| *limit < min || self.offsets(index) == Offsets::Moving;
        let is_undecided = if one.result == other.result {
            // The error that a client is retrying changes as the brokers' timers expire.
            let is_common = |code: &String| cell.seen.iter().all(|seen| seen.contains(code));
            is_hurried(self.timer) || cell.hidden_errors.iter().all(is_common)
        } else {
            let is_race = [one, other].iter().all(|it| it.result == TIMED_OUT || it.result == "ok");
            is_race && is_hurried(SHORT_TIMEOUT)
        };
        if cell.status == Status::Different && is_undecided {
            cell.status = Status::Undecided;
        }
        cell
    }

    /// Makes the new leaders interchangeable if both runs elected one from equally eligible
    /// replicas. The protocol leaves that choice open.
    fn merge_elected_roles(&mut self, partition: &'a str, index: usize) {
        let values = self.state(partition, Field::Leader, index, false).values;
        let [Some(one), Some(other)] = values else { return };
        if one == other {
            self.common_leaders.insert(partition, (one, index));
            return;
        }
        let leaders = [one, other];
        let elections = [0, 1].map(|side| self.election(side, partition, &leaders[side], index));
        if elections[0].is_some() && elections[0] == elections[1] {
            for roles in &mut self.roles {
                roles.merge(&leaders);
            }
        }
    }

    /// Returns how `role` became the leader, unless it has led since the runs last agreed.
    fn election(&self, side: usize, partition: &str, role: &str, index: usize) -> Option<Election> {
        /// Losing and regaining leadership each start a leader epoch.
        const REELECTION_EPOCHS: i32 = 2;
        let (run, roles) = (self.runs[side], &self.roles[side]);
        let states_until = |step: usize| {
            let end_ns = run.checkpoints[&step].end_ns;
            let observations = run.partitions[partition].iter().rev();
            observations.filter(move |it| it.received_ns <= end_ns).map(|it| &it.state)
        };
        match self.common_leaders.get(partition) {
            _ if role == "none" => None,
            Some((leader, since)) if leader == role => {
                let epoch = |step| Some(states_until(step).next()?.leader_epoch);
                (epoch(index)? - epoch(*since)? >= REELECTION_EPOCHS).then_some(Election::Clean)
            }
            _ => {
                let previous = states_until(index)
                    .find(|it| it.leader.is_some_and(|leader| roles.of(leader) != role));
                let was_in_sync =
                    previous.is_some_and(|it| it.isr.iter().any(|node| roles.of(*node) == role));
                Some(if was_in_sync { Election::Clean } else { Election::Unclean })
            }
        }
    }

    /// Compares a field at the checkpoint after step `index`.
    fn state(&self, partition: &str, field: Field, index: usize, is_pending: bool) -> Cell {
        let points = [0, 1].map(|side| self.points(side, partition, field, index));
        let action = self.steps[..=index].iter().rposition(Step::acts);
        let end_ns = |side: usize, step: Option<usize>| {
            step.and_then(|step| self.runs[side].steps.get(step)).map_or(0, |it| it.end_ns)
        };
        let checkpoints = self.runs.map(|run| run.checkpoints.get(&index).copied());
        let periods =
            [0, 1].map(|side| Period::new(&points[side], end_ns(side, action), checkpoints[side]?));
        let values = periods.each_ref().map(|it| it.as_ref()?.last.point.value.clone());
        let mut cell = Cell::new(Some(partition), field, values);
        let [Some(first), Some(second)] = checkpoints else { return cell };
        // A step's effect often shows only after the next step.
        let earlier = action.map(|it| self.steps[..it].iter().rposition(Step::acts).unwrap_or(it));
        cell.seen = [(0, first), (1, second)].map(|(side, checkpoint)| {
            let span = end_ns(side, earlier.and_then(|it| it.checked_sub(1)))..=checkpoint.end_ns;
            let seen = points[side].iter().filter(|it| span.contains(&it.requested_ns));
            seen.filter_map(|it| it.value.clone()).collect()
        });
        let [Some(one), Some(other)] = &periods else {
            if cell.values != [None, None] {
                cell.status = Status::Undecided;
            }
            return cell;
        };
        let is_offset = field == Field::HighWatermark;
        let has_error = one.last.point.is_error || other.last.point.is_error;
        let time = if is_offset && !has_error { FETCH_TIME } else { self.timer };
        let has_settled = !is_pending && one.last.duration.min(other.last.duration) >= time;
        cell.status = match &cell.values {
            [None, None] => Status::Unobserved,
            [own, others] if own == others && one.is_stable && other.is_stable => Status::Same,
            [Some(own), Some(others)] if own != others && has_settled => Status::Different,
            _ => Status::Undecided,
        };
        if is_offset
            && cell.status != Status::Different
            && let Some(values) = one.settled_conflict(other)
        {
            (cell.values, cell.status) = (values, Status::Different);
        }
        cell
    }

    fn offsets(&self, index: usize) -> Offsets {
        let load = self.steps[..=index].iter().rev().find_map(|step| match step.action {
            Action::Load(is_on) => Some(is_on),
            _ => None,
        });
        let timed_out =
            |run: &&Timeline| run.steps.iter().take(index).any(|it| it.result == TIMED_OUT);
        match load {
            Some(true) => Offsets::Moving,
            None if !self.runs.iter().all(timed_out) => Offsets::Exact,
            _ => Offsets::Relative,
        }
    }

    fn points(&self, side: usize, partition: &str, field: Field, index: usize) -> Vec<Point> {
        let roles = &self.roles[side];
        let offsets = self.offsets(index);
        let observations = self.runs[side].partitions.get(partition).into_iter().flatten();
        let points = observations.map(|it| {
            let (leader, isr) = (roles.list(it.state.leader), roles.list(it.state.isr.clone()));
            let both = format!("{leader} {isr}");
            let (value, context) = match field {
                Field::Leader => (Some(leader), String::new()),
                Field::Isr => (Some(isr), leader),
                Field::LastStableOffset => (last_stable_offset(&it.state, offsets), both),
                _ => (high_watermark(&it.state, offsets), both),
            };
            let is_error = value.is_some() && value == it.state.error;
            let (requested_ns, received_ns) = (it.requested_ns, it.received_ns);
            Point { requested_ns, received_ns, value, is_error, context }
        });
        points.collect()
    }
}

/// Whether a new leader was in the ISR of the leader before it.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Election {
    Clean,
    Unclean,
}

/// The extent to which the offsets of two runs can be compared.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Offsets {
    Exact,
    /// The number of records depends on timing: a workload ran, or a producer may still retry.
    Relative,
    /// A background workload is running.
    Moving,
}

/// Formats the high watermark or its error.
fn high_watermark(state: &PartitionState, offsets: Offsets) -> Option<String> {
    match (offsets, state.high_watermark) {
        (Offsets::Moving, _) => None,
        _ if state.leader.is_none() => Some("none".to_owned()),
        (_, None) => state.error.clone(),
        (Offsets::Exact, Some(offset)) => Some(offset.to_string()),
        (Offsets::Relative, Some(offset)) => {
            Some(if offset < state.log_end? { "below log end" } else { AT_LIMIT[0] }.to_owned())
        }
    }
}

fn last_stable_offset(state: &PartitionState, offsets: Offsets) -> Option<String> {
    let offset = state.last_stable?;
    match offsets {
        Offsets::Moving => None,
        Offsets::Exact => Some(offset.to_string()),
        Offsets::Relative if offset < state.high_watermark? => Some("held back".to_owned()),
        Offsets::Relative => Some(AT_LIMIT[1].to_owned()),
    }
}
