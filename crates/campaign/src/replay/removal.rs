//! Decides which steps of a scenario `shrink` tries to remove next.
//!
//! Each attempt starts a cluster, so the search must need few. It is probabilistic delta debugging
//! (Wang et al., ESEC/FSE 2021). Every step has a probability of being needed. A candidate lacks the
//! least likely steps, and as many as maximize the expected number of removals. If it does not
//! reproduce, their probabilities rise by Bayes' rule. A step that failed alone is needed, and no
//! later candidate contains one that failed. A candidate without a verdict proves nothing, so its
//! steps are tried one by one.
//!
//! Several disjoint candidates can run at once. Only one is adopted, because one step may substitute
//! for another. The steps of the others that reproduced become the least likely.
//!
//! Invariant: a candidate keeps no step whose precondition it lacks. In particular, an expectation
//! goes with every action since the last `heal`, because a correct cluster could fail it without one.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use nemesis::{Action, Condition, Program, Step};
use nemesis::{HealTarget, Selector};
use rig::scenario::selectors_of;

use super::trial::Decision;

type Positions = BTreeSet<usize>;

/// Allows for rounding in a probability of one.
const NEEDED: f64 = 0.999;
/// The probability of a step that another candidate did without.
const UNLIKELY: f64 = 0.02;
/// A probability at which a step is tried alone.
const DOUBTFUL: f64 = 0.6;

/// Returns true if a step injects a fault or reassigns a partition.
pub(super) fn is_fault(step: &Step) -> bool {
    step.fault().is_some() || matches!(step.action, Action::Reassign(..))
}

/// Returns the names that a `let` step binds, or `None` for any other step.
fn bound_names(step: &Step) -> Option<&[String]> {
    match &step.action {
        Action::Let(names, _) => Some(names),
        Action::LetCoordinator(name, ..) => Some(std::slice::from_ref(name)),
        _ => None,
    }
}

/// Returns true for a wait that shows that a fault took effect, and so goes only with that fault.
const fn is_bound(step: &Step) -> bool {
    match step.action {
        Action::Await(Condition::Intercepted(_), _) => true,
        Action::Await(Condition::Fenced(_) | Condition::Alive(_), _) => step.follows,
        _ => false,
    }
}

/// Returns the probability that `step` is needed, before any attempt.
fn prior(step: &Step) -> f64 {
    match &step.action {
        _ if is_bound(step) => 0.0,
        // A binding goes once it is unused, and no anomaly occurs without the traffic.
        Action::Let(..)
        | Action::LetCoordinator(..)
        | Action::Load(true)
        | Action::Lanes(..)
        | Action::LanesWithin(..) => 1.0,
        // The final read depends on a step that turns retention off.
        Action::Configure(_, name, value) if name == "retention.ms" && value == "-1" => 1.0,
        _ if is_fault(step) => 0.4,
        // The end of a run heals and waits for the recovery too.
        Action::HealAll
        | Action::ExpectRecovery(_)
        | Action::Writes(_)
        | Action::Transactions(_)
        | Action::ElectAll => 0.08,
        _ => 0.2,
    }
}

/// Returns true if `step` has no meaning without the fault of `earlier`.
pub(super) fn refers_to(step: &Step, earlier: &Step) -> bool {
    match (&step.action, &earlier.action) {
        (Action::Heal(id), _) => earlier.id == Some(*id),
        (Action::HealStep(heal), Action::FaultStep(fault)) => match &heal.what {
            HealTarget::Label(label) => label == fault.label(),
            HealTarget::Nodes(_) => fault.heal().as_ref() == Some(heal),
            HealTarget::All(_) => false,
        },
        (Action::Await(Condition::Intercepted(label), _), Action::FaultStep(fault)) => {
            label == fault.label()
        }
        _ => false,
    }
}

/// Adds the steps to `removed` that depend on its members.
fn with_dependents(steps: &[Step], mut removed: Positions) -> Positions {
    let (mut has_fault, mut lacks_action) = (false, false);
    for (index, step) in steps.iter().enumerate() {
        let fault = steps[..index].iter().rposition(|earlier| refers_to(step, earlier));
        let precondition = index.checked_sub(1).filter(|_| step.follows);
        let is_expectation = matches!(
            step.action,
            Action::Expect(..)
                | Action::ExpectFor(..)
                | Action::ExpectRejected(_)
                | Action::ExpectRecovery(_)
        );
        if [fault, precondition].iter().flatten().any(|it| removed.contains(it))
            || (is_expectation && lacks_action)
        {
            removed.insert(index);
        }
        let is_passive = match step.action {
            Action::Await(..)
            | Action::Wait(_)
            | Action::Probe
            | Action::Writes(_)
            | Action::Transactions(_) => true,
            // A new cluster has its preferred leaders.
            Action::ElectAll => !has_fault,
            _ => is_expectation,
        };
        if removed.contains(&index) {
            lacks_action |= !is_passive;
        } else if step.action == Action::HealAll {
            lacks_action = false;
        }
        has_fault |= is_fault(step) && !removed.contains(&index);
    }
    removed
}

/// The state of a search over the steps of one scenario.
pub(super) struct Removal {
    steps: Vec<Step>,
    probabilities: Vec<f64>,
    removed: Positions,
    failed: Vec<Positions>,
    undecided: Vec<Positions>,
}

/// Steps to remove, besides those that are gone already.
pub(super) struct Candidate(Positions);

impl Removal {
    pub(super) fn new(steps: Vec<Step>) -> Self {
        let probabilities = steps.iter().map(prior).collect();
        Self {
            steps,
            probabilities,
            removed: Positions::new(),
            failed: Vec::new(),
            undecided: Vec::new(),
        }
    }

    /// Keeps the steps at `positions`, without trying them.
    pub(super) fn keeping_at(mut self, positions: impl IntoIterator<Item = usize>) -> Self {
        for position in positions {
            self.probabilities[position] = 1.0;
        }
        self
    }

    /// Keeps the steps that `is_kept`, without trying them.
    pub(super) fn keeping(mut self, is_kept: impl Fn(&Step) -> bool) -> Self {
        for (step, probability) in self.steps.iter().zip(&mut self.probabilities) {
            // It must still go with the step that it follows.
            if is_kept(step) && !step.follows && !is_bound(step) {
                *probability = 1.0;
            }
        }
        self
    }

    /// Returns up to `count` disjoint candidates, largest first. Returns none if every step is needed.
    pub(super) fn next(&self, count: usize) -> Vec<Candidate> {
        let (mut taken, mut candidates) = (self.removed.clone(), Vec::new());
        while let Some(candidate) = self.best(&taken).filter(|_| candidates.len() < count) {
            taken.extend(&candidate.0);
            candidates.push(candidate);
        }
        candidates.sort_by_key(|it| Reverse(it.0.len()));
        candidates
    }

    /// Returns the candidate with the highest expected gain, among the steps that are not `taken`.
    fn best(&self, taken: &Positions) -> Option<Candidate> {
        let is_open = |it: &usize| self.probabilities[*it] < NEEDED && !taken.contains(it);
        // No step depends on the last ones.
        let mut open: Vec<usize> = (0..self.steps.len()).rev().filter(is_open).collect();
        open.retain(|it| !is_bound(&self.steps[*it]));
        open.sort_by(|one, other| self.probabilities[*one].total_cmp(&self.probabilities[*other]));
        let (mut chosen, mut best) = (Positions::new(), 0.0);
        for position in open {
            let more = self.removed.iter().chain(&chosen).copied().chain([position]).collect();
            let more = &with_dependents(&self.steps, more) - &self.removed;
            let gain = more.len() as f64 * self.chance(&more);
            let is_new = !self.has_failed(&more) && !self.undecided.contains(&more);
            if gain > best && more.iter().all(is_open) && is_new {
                (chosen, best) = (more, gain);
            }
        }
        (!chosen.is_empty()).then_some(Candidate(chosen))
    }

    /// Returns true if `positions` has all the remaining steps of a candidate that failed.
    fn has_failed(&self, positions: &Positions) -> bool {
        let mut remaining = self.failed.iter().map(|it| it - &self.removed);
        remaining.any(|it| !it.is_empty() && it.is_subset(positions))
    }

    /// Returns the probability that none of these steps is needed.
    fn chance(&self, positions: &Positions) -> f64 {
        positions.iter().map(|it| 1.0 - self.probabilities[*it]).product()
    }

    /// Takes the decision on each candidate, and adopts the first that was accepted.
    pub(super) fn record(&mut self, candidates: &[Candidate], results: &[Decision]) {
        for (Candidate(positions), decision) in candidates.iter().zip(results) {
            match decision {
                Decision::Accepted => {}
                Decision::Rejected => self.failed.push(positions.clone()),
                Decision::Undecided => self.undecided.push(positions.clone()),
            }
            let failure = 1.0 - self.chance(positions);
            for position in positions {
                let probability = &mut self.probabilities[*position];
                *probability = match decision {
                    Decision::Accepted => UNLIKELY,
                    Decision::Rejected => (*probability / failure).min(1.0),
                    Decision::Undecided => probability.max(DOUBTFUL),
                };
            }
        }
        let first = candidates.iter().zip(results).find(|it| *it.1 == Decision::Accepted);
        self.removed.extend(first.into_iter().flat_map(|it| &it.0.0));
    }

    /// Updates `names`, the steps that remain only because no attempt without them had a verdict.
    pub(super) fn update_undecided(&self, names: &mut BTreeSet<String>) {
        for position in self.removed.iter().chain(self.failed.iter().flatten()) {
            names.remove(&self.name(*position));
        }
        let is_undecided = |position: &usize| {
            let alone = with_dependents(&self.steps, &self.removed | &[*position].into());
            self.undecided.contains(&(&alone - &self.removed))
        };
        names.extend((0..self.steps.len()).filter(is_undecided).map(|it| self.name(it)));
    }

    fn name(&self, position: usize) -> String {
        format!("`{}`", self.steps[position].action)
    }

    /// Returns the steps that remain, without the `let` bindings that no later step uses.
    pub(super) fn program(&self, Candidate(positions): &Candidate) -> Program {
        let (mut kept, mut used) = (Vec::new(), BTreeSet::new());
        for (index, step) in self.steps.iter().enumerate().rev() {
            let is_used =
                bound_names(step).is_none_or(|names| names.iter().any(|it| used.contains(it)));
            if is_used && !positions.contains(&index) && !self.removed.contains(&index) {
                used.extend(selectors_of(step).filter_map(|selector| match selector {
                    Selector::Named(name) => Some(name),
                    _ => None,
                }));
                kept.push(step.clone());
            }
        }
        kept.reverse();
        Program { steps: kept }
    }

    pub(super) fn describe(&self, Candidate(positions): &Candidate) -> String {
        let first = positions.first().map(|it| self.name(*it));
        match (first.unwrap_or_default(), positions.len()) {
            (first, 1) => first,
            (first, count) => format!("{first} and {} more", count - 1),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Vec<Step> {
        text.parse::<Program>().unwrap().steps
    }

    /// Returns the smallest steps that `reproduces`, and the number of batches of `width`.
    fn minimize(text: &str, width: usize, reproduces: impl Fn(&str) -> bool) -> (String, usize) {
        let (mut removal, mut best, mut count) = (Removal::new(parse(text)), text.to_owned(), 0);
        while let candidates @ [_, ..] = &removal.next(width)[..] {
            let steps: Vec<_> =
                candidates.iter().map(|it| removal.program(it).to_string()).collect();
            let decide =
                |it: &String| if reproduces(it) { Decision::Accepted } else { Decision::Rejected };
            removal.record(candidates, &steps.iter().map(decide).collect::<Vec<_>>());
            best = steps.into_iter().find(|it| reproduces(it)).unwrap_or(best);
            count += 1;
        }
        (best, count)
    }

    #[test]
    fn one_of_two_steps_that_stand_in_for_each_other_remains() {
        for width in 1..=3 {
            let (steps, _) = minimize("kill n1\nkill n2\nkill n3", width, |it| it.contains("kill"));
            assert_eq!(steps.lines().count(), 1, "{steps}");
        }
    }

    #[test]
    fn step_goes_with_its_precondition() {
        let rule = "responses Fetch from n1 to n2";
        let chain =
            format!("hold {rule} as 1\nthen sleep 1s\nawait {rule} intercepted\nheal 1\nprobe");
        let expectations = "kill n1\nsleep 1s\nexpect leader of t-0 is n2\nheal\nexpect recovery";
        for (text, removed, expected) in [
            (&*chain, 0, &[0, 1, 2, 3][..]),
            (&chain, 3, &[3]),
            (
                "at 1s: inject kill leader as 1\nat 2s: pause n1\nat 3s: heal 1\nat 4s: resume n1",
                1,
                &[1, 3],
            ),
            ("kill n1\nstart n1\nkill n1\nstart n1", 0, &[0, 1]),
            (expectations, 0, &[0, 2]),
            (expectations, 1, &[1]),
            (expectations, 3, &[3, 4]),
            ("elect all\nkill n1\nexpect leader of t-0 is n2", 0, &[0]),
            ("kill n1\nheal\nelect all\nexpect leader of t-0 is n1", 2, &[2, 3]),
        ] {
            let found = with_dependents(&parse(text), [removed].into());
            assert_eq!(Vec::from_iter(found), expected, "{text}");
        }
    }

    #[test]
    fn only_the_needed_steps_and_their_bindings_remain() {
        let text = "let A = leader of t-0\nlet B,C = followers of t-0\nload on\nsleep 1s\nkill C\n\
                    await isr of t-0 lacks C\nthrottle B to 20kbit\nstart C\nunthrottle B\nkill A\nstart A";
        let (steps, _) = minimize(text, 1, |it| it.contains("kill A"));
        assert_eq!(steps, "let A = leader of t-0\nload on\nkill A");
    }

    #[test]
    fn search_needs_fewer_candidates_than_there_are_steps() {
        let episode =
            |it| format!("pause n{it}\nsleep {it}s\nprobe\nprobe\nresume n{it}\nwrites on");
        let text = (1..=5).map(episode).collect::<Vec<_>>().join("\n");
        let needed = ["pause n2", "sleep 2s", "resume n2", "pause n4"];
        for (width, most) in [(1, 16), (3, 7)] {
            let (steps, count) =
                minimize(&text, width, |steps| needed.iter().all(|it| steps.contains(it)));
            assert_eq!(steps, needed.join("\n"));
            assert!(count <= most, "{count} batches of {width} for 30 steps");
        }
    }
}
