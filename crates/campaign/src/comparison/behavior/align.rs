//! Aligns two runs of a scenario by step, and classifies each pair of values.
//!
//! Every broker is sampled after each step and every 200 ms. To remove noise:
//!
//! - Topics get the same assignment on every system, and nodes are named by their first `let` name.
//!   If the systems elect different replicas that were both in the ISR, or both outside it, those
//!   roles become interchangeable. The old leader can be one of them, as after a restart.
//! - Only the highest leader epoch counts, as reported by the leader or by all brokers in that
//!   epoch.
//! - The high watermark is not compared during `load on`. Afterwards, or once sends have timed out
//!   on both systems, it is compared with the log end offset.
//! - A send that times out differs from one that succeeds only with a timeout of at least 5 s and
//!   no background load.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use nemesis::internal::{Action, Step};
use rig::internal::scenario::states::PartitionState;
use serde::{Deserialize, Serialize};

use super::lag::{Point, Window};
use super::roles::Roles;
use super::timeline::{TIMED_OUT, Timeline};

/// Timeout below which a send may time out only because the system is slow.
const SHORT_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Field {
    Leader,
    Isr,
    HighWatermark,
    LastStableOffset,
    /// The step's error code, or whether its condition held.
    Result,
    Verdict,
}

impl Field {
    pub(super) const fn label(self) -> &'static str {
        match self {
            Self::Leader => "leader",
            Self::Isr => "ISR",
            Self::HighWatermark => "high watermark",
            Self::LastStableOffset => "last stable offset",
            Self::Result => "result",
            Self::Verdict => "verdict",
        }
    }

    /// Returns the time within which a step's effect on the field must show. Leaders and ISRs wait
    /// for session and lag timeouts, and the last stable offset for a retried marker, but the high
    /// watermark only for a Fetch request.
    const fn settle_ns(self) -> u64 {
        if matches!(self, Self::HighWatermark) { 2_000_000_000 } else { 10_000_000_000 }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Status {
    Same,
    /// At least one run has no value.
    Unobserved,
    /// The values are unequal, but timing explains that.
    Timing,
    Different,
}

/// One field's values in both runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(super) struct Cell {
    pub(super) partition: Option<String>,
    pub(super) field: Field,
    pub(super) values: [Option<String>; 2],
    pub(super) status: Status,
}

impl Cell {
    fn new(
        partition: Option<&str>,
        field: Field,
        values: [Option<String>; 2],
        is_timing: bool,
    ) -> Self {
        let status = match &values {
            [None, _] | [_, None] => Status::Unobserved,
            [one, other] if one == other => Status::Same,
            _ if is_timing => Status::Timing,
            _ => Status::Different,
        };
        Self { partition: partition.map(str::to_owned), field, values, status }
    }
}

/// The state of both runs after one step.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(super) struct AlignedStep {
    /// One-based. The verdict follows the last step.
    pub(super) number: usize,
    pub(super) text: String,
    /// The end of the step, measured from the start of the first.
    pub(super) end_ms: [Option<u64>; 2],
    pub(super) cells: Vec<Cell>,
}

/// Returns one entry per step, and one for the verdict.
pub(super) fn align(steps: &[Step], runs: [&Timeline; 2]) -> Vec<AlignedStep> {
    let roles = runs.map(|run| Roles::new(steps, run));
    let mut state = Aligner { steps, runs, roles, common_leaders: BTreeMap::new() };
    let mut aligned: Vec<_> = (0..steps.len()).map(|index| state.step(index)).collect();
    trace_back(&mut aligned);
    aligned.push(AlignedStep {
        number: steps.len() + 1,
        text: "end of the run".to_owned(),
        end_ms: [None; 2],
        cells: vec![Cell::new(None, Field::Verdict, runs.map(|run| run.verdict.clone()), false)],
    });
    aligned
}

/// Extends each difference back to the step at which it began, where it still looked like lag.
fn trace_back(steps: &mut [AlignedStep]) {
    let mut following: &[Cell] = &[];
    for step in steps.iter_mut().rev() {
        for (cell, next) in step.cells.iter_mut().zip(following) {
            if next.status == Status::Different && next.values == cell.values {
                cell.status = Status::Different;
            }
        }
        following = &step.cells;
    }
}

struct Aligner<'a> {
    steps: &'a [Step],
    runs: [&'a Timeline; 2],
    roles: [Roles; 2],
    /// By partition, the last leader that both runs had at the same step, and that step.
    common_leaders: BTreeMap<&'a str, (String, usize)>,
}

impl<'a> Aligner<'a> {
    fn step(&mut self, index: usize) -> AlignedStep {
        let runs = self.runs;
        let results = runs.map(|run| Some(run.steps.get(index)?.result.clone()));
        let is_racing = self.offsets(index) == Offsets::Moving
            || matches!(self.steps[index].action, Action::Send { limit, .. } if limit < SHORT_TIMEOUT);
        let is_timing =
            is_racing && results.iter().flatten().all(|it| it == TIMED_OUT || it == "ok");
        let mut cells = vec![Cell::new(None, Field::Result, results, is_timing)];
        let partitions: BTreeSet<_> =
            runs.into_iter().flat_map(|run| run.partitions.keys()).collect();
        for partition in partitions {
            self.merge_elected_roles(partition, index);
            let mut is_changing = false;
            let mut states = runs.iter().filter_map(|run| run.partitions.get(partition)).flatten();
            let has_transactions = states.any(|it| it.state.last_stable.is_some());
            let fields = [Field::Leader, Field::Isr, Field::HighWatermark].into_iter();
            for field in fields.chain(has_transactions.then_some(Field::LastStableOffset)) {
                // Each field depends on those before it, and so inherits their timing.
                let cell = self.cell(partition, field, index, is_changing);
                is_changing |= cell.status == Status::Timing;
                cells.push(cell);
            }
        }
        let end_ms = runs
            .map(|run| Some(run.steps.get(index)?.end_ns.saturating_sub(run.start_ns) / 1_000_000));
        AlignedStep { number: index + 1, text: self.steps[index].to_string(), end_ms, cells }
    }

    /// Makes the new leaders interchangeable if both runs elected one from equally eligible
    /// replicas. The protocol leaves that choice open.
    fn merge_elected_roles(&mut self, partition: &'a str, index: usize) {
        let Cell { values, status, .. } = self.cell(partition, Field::Leader, index, false);
        let [Some(one), Some(other)] = values else { return };
        if status == Status::Same {
            self.common_leaders.insert(partition, (one, index));
            return;
        }
        let leaders = [one, other];
        let elections = [0, 1].map(|side| self.election(side, partition, &leaders[side], index));
        if status == Status::Different && elections[0].is_some() && elections[0] == elections[1] {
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
        let states_before_end = |step: usize| {
            let end_ns = run.steps[step].end_ns;
            let observations = run.partitions[partition].iter().rev();
            observations.filter(move |it| it.received_ns <= end_ns).map(|it| &it.state)
        };
        match self.common_leaders.get(partition) {
            _ if role == "none" => None,
            Some((leader, since)) if leader == role => {
                let epoch = |step| Some(states_before_end(step).next()?.leader_epoch);
                (epoch(index)? - epoch(*since)? >= REELECTION_EPOCHS).then_some(Election::Clean)
            }
            _ => {
                let previous = states_before_end(index)
                    .find(|it| it.leader.is_some_and(|leader| roles.of(leader) != role));
                let was_in_sync =
                    previous.is_some_and(|it| it.isr.iter().any(|node| roles.of(*node) == role));
                Some(if was_in_sync { Election::Clean } else { Election::Unclean })
            }
        }
    }

    fn cell(&self, partition: &str, field: Field, index: usize, is_changing: bool) -> Cell {
        let points = [0, 1].map(|side| self.points(side, partition, field, index));
        let windows =
            [0, 1].map(|side| Window::new(&points[side], self.steps, self.runs[side], index));
        let is_timing = matches!(&windows, [Some(one), Some(other)] if one.differs_by_timing(other, field.settle_ns()));
        let values = windows.map(|window| Some(window?.current.value.clone()));
        Cell::new(Some(partition), field, values, is_timing || is_changing)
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
        let points = observations.filter_map(|it| {
            let leader = roles.list(it.state.leader);
            let value = match field {
                Field::Leader => leader.clone(),
                Field::Isr => roles.list(it.state.isr.iter().copied()),
                Field::LastStableOffset => last_stable_offset(&it.state, offsets)?,
                _ => high_watermark(&it.state, offsets)?,
            };
            Some(Point {
                requested_ns: it.requested_ns,
                received_ns: it.received_ns,
                value,
                leader,
            })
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
            Some(if offset < state.log_end? { "below log end" } else { "at log end" }.to_owned())
        }
    }
}

fn last_stable_offset(state: &PartitionState, offsets: Offsets) -> Option<String> {
    let offset = state.last_stable?;
    match offsets {
        Offsets::Moving => None,
        Offsets::Exact => Some(offset.to_string()),
        Offsets::Relative if offset < state.high_watermark? => Some("held back".to_owned()),
        Offsets::Relative => Some("at high watermark".to_owned()),
    }
}
