//! Decides undecided values by playing a scenario again, up to their step.
//!
//! A long wait between two steps would change what the later ones test. A rerun has no later steps,
//! so it can wait until the state has settled. An undecided send also gets more time. The first rerun
//! waits briefly, which decides most values, and the second outlasts the brokers' timers.
//!
//! A difference in the rerun is a difference. Equal values decide only if the first runs were on
//! their way to them. Otherwise a defect that shows in some runs would count as the same behavior.

use std::collections::BTreeSet;
use std::time::Duration;

use nemesis::{Action, Program, Step};
use rig::plan::Plan;

use super::align::AT_LIMIT;
use super::cell::{AlignedStep, Cell, Field, Status};
use super::settling::FETCH_TIME;

/// The time by which a rerun waits longer than a value needs to settle.
const MARGIN: Duration = Duration::from_secs(1);

/// A run of the first steps of a scenario.
#[derive(Debug)]
pub(super) struct Rerun {
    pub(super) steps: Vec<Step>,
    /// The index of the step with the undecided values.
    index: usize,
    /// The time for which the final state must not change.
    hold: Duration,
    extends_send: bool,
}

impl Rerun {
    /// Returns the reruns that can decide the values of `undecided`, in the order to play them.
    pub(super) fn ladder(steps: &[Step], undecided: &AlignedStep, timer: Duration) -> [Self; 2] {
        let index = undecided.number - 1;
        let is_open = |cell: &Cell| cell.field == Field::Result && cell.status == Status::Undecided;
        let extends_send = undecided.cells.iter().any(is_open);
        // Concurrent steps may depend on each other, so they stay together.
        let is_boundary = |step: &&Step| matches!(step.action, Action::Track | Action::Join);
        let fork = steps[..index].iter().rfind(is_boundary).filter(|it| it.action == Action::Track);
        let concurrent = steps[index..].iter().take_while(|step| step.action != Action::Join);
        let end = index + if fork.is_some() { concurrent.count().max(1) } else { 1 };
        [FETCH_TIME + MARGIN, timer + MARGIN].map(|hold| {
            let mut steps = steps[..end].to_vec();
            let request = match &mut steps[index].action {
                Action::ExpectRejected(request) => &mut **request,
                action => action,
            };
            if let (Action::Send { limit, .. }, true) = (request, extends_send) {
                *limit += hold;
            }
            Self { steps, index, hold, extends_send }
        })
    }

    /// Returns the plan of this rerun, on the cluster of `original`.
    pub(super) fn plan(&self, original: &Plan) -> Plan {
        let mut plan = original.clone();
        let kind = if self.extends_send { "send" } else { "step" };
        plan.name = format!("{}-{kind}-{}-{}s", plan.name, self.index + 1, self.hold.as_secs());
        plan.hold_states_ms = u64::try_from(self.hold.as_millis()).ok();
        if let Some(scenario) = &mut plan.scenario {
            scenario.steps = Program { steps: self.steps.clone() }.to_string();
        }
        plan
    }
}

/// Decides the undecided cells of `original` by the same step of a rerun.
pub(super) fn decide(original: &mut AlignedStep, rerun: &AlignedStep) {
    for cell in original.cells.iter_mut().filter(|cell| cell.status == Status::Undecided) {
        let Some(settled) = rerun.cells.iter().find(|it| it.is_same_field(cell)) else { continue };
        match settled.status {
            Status::Different => cell.clone_from(settled),
            Status::Same if leads_to(cell, settled) => cell.status = Status::Timing,
            _ => {}
        }
    }
}

/// Returns true if the values of `first` can be earlier states of the equal values of `settled`.
fn leads_to(first: &Cell, settled: &Cell) -> bool {
    let last = settled.values[0].as_deref().unwrap_or_default();
    let seen: BTreeSet<&str> = settled.seen.iter().flatten().map(String::as_str).collect();
    let mut values = first.values.iter().flatten().map(String::as_str);
    match first.field {
        Field::Leader | Field::Isr => values.all(|nodes| is_between(nodes, &seen)),
        Field::HighWatermark | Field::LastStableOffset => {
            values.all(|offset| seen.contains(offset) || precedes(offset, last))
        }
        Field::Result | Field::Verdict | Field::Expectation | Field::Cause | Field::Ledger => {
            let is_common = |code: &String| settled.seen.iter().all(|seen| seen.contains(code));
            (last == "ok" || values.all(|result| result != "ok"))
                && first.hidden_errors.iter().all(is_common)
        }
    }
}

/// Returns true if `nodes` has only roles that some of `seen` has, and those that all of them have.
fn is_between(nodes: &str, seen: &BTreeSet<&str>) -> bool {
    // The two pairs of runs may have merged different roles, as in `F/G`.
    let has = |list: &str, role: &str| {
        role.split('/').any(|name| list.split([',', '/']).any(|other| other == name))
    };
    let mut own = nodes.split(',').filter(|role| *role != "none");
    let all = seen.iter().flat_map(|list| list.split(','));
    let mut constant = all.filter(|role| seen.iter().all(|list| has(list, role)));
    own.all(|role| seen.iter().any(|list| has(list, role))) && constant.all(|role| has(nodes, role))
}

/// Returns true if an offset with the value `earlier` can advance to `later`.
fn precedes(earlier: &str, later: &str) -> bool {
    match (earlier.parse::<i64>(), later.parse::<i64>()) {
        (Ok(earlier), Ok(later)) => earlier <= later,
        (Ok(_), Err(_)) => AT_LIMIT.contains(&later),
        (Err(_), number) => !AT_LIMIT.contains(&earlier) || number.is_ok(),
    }
}
