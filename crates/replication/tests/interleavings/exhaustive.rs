//! Breadth-first search of every state within a bound, with stateright.
//!
//! The search has no depth limit. It ends because only steps of `Kind::Progress` are unlimited, and
//! those lead to a state that none of them changes.
#![allow(clippy::print_stdout, reason = "the state counts are a result")]

use replication::seeded::Bug;
use stateright::{Checker, Model, Property};

use crate::bounds::{self, Bound, MAX_BUDGETS};
use crate::cluster::{Cluster, Setup};
use crate::invariants::{Violation, flapping};
use crate::steps::{Kind, STEPS, Step};
use crate::trace::{Trace, format_script};

const SAFETY: &str = "safety";

#[derive(Clone, Copy)]
struct Search {
    bound: Bound,
    assumes_failure_bound: bool,
    bug: Option<Bug>,
}

/// The steps taken from each budget of the bound.
type Spent = [u8; MAX_BUDGETS];

impl Model for Search {
    type State = (Cluster, Spent);
    type Action = (Step, Spent);

    fn init_states(&self) -> Vec<Self::State> {
        #[cfg(feature = "seeded-bugs")]
        let _on = self.bug.map(Bug::on_here);
        vec![(Trace::of(self.bound.setup, self.bound.prefix).0, Spent::default())]
    }

    fn actions(&self, (cluster, spent): &Self::State, actions: &mut Vec<Self::Action>) {
        let mut costs = [None; Kind::OtherRequest as usize + 1];
        costs[Kind::Progress as usize] = Some(*spent);
        for (index, (limit, kinds)) in self.bound.budgets.iter().enumerate() {
            if spent[index] < *limit {
                let mut spent = *spent;
                spent[index] += 1;
                for kind in *kinds {
                    costs[*kind as usize].get_or_insert(spent);
                }
            }
        }
        for step in STEPS.iter() {
            if let Some(spent) = costs[step.kind(cluster) as usize] {
                actions.push((*step, spent));
            }
        }
    }

    fn next_state(&self, state: &Self::State, (step, spent): Self::Action) -> Option<Self::State> {
        #[cfg(feature = "seeded-bugs")]
        let _on = self.bug.map(Bug::on_here);
        let mut next = state.0.after(step)?;
        // The counterexample of a seeded bug must be a harmful schedule.
        if self.bug.is_none() && self.assumes_failure_bound {
            next.observer.violation = next.observer.violation.or(flapping(&state.0, &next));
        }
        Some((next, spent))
    }

    fn within_boundary(&self, (cluster, _): &Self::State) -> bool {
        let observer = &cluster.observer;
        !(observer.has_elected_uncleanly
            || (self.assumes_failure_bound && observer.exceeds_failure_bound))
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![Property::always(SAFETY, |_, state: &Self::State| {
            state.0.observer.violation.is_none()
        })]
    }
}

struct Outcome {
    states: usize,
    /// False if the search stopped at its limit.
    is_complete: bool,
    /// A violation, and a shortest trace that reaches it.
    counterexample: Option<(Violation, Vec<Step>)>,
}

impl Search {
    fn of(bound: Bound) -> Self {
        Self { bound, assumes_failure_bound: true, bug: None }
    }

    /// Runs the search. It needs a limit because a livelock that bumps an epoch never repeats a state.
    fn run(self, max_transitions: usize) -> Outcome {
        let checker = self.checker().target_state_count(max_transitions).spawn_bfs().join();
        let counterexample = checker.discovery(SAFETY).map(|path| {
            let violation = path.last_state().0.observer.violation.unwrap();
            let steps = path.into_actions().into_iter().map(|(step, _)| step);
            (violation, self.bound.prefix.iter().copied().chain(steps).collect())
        });
        let is_complete = checker.state_count() < max_transitions;
        Outcome { states: checker.unique_state_count(), is_complete, counterexample }
    }
}

fn assert_safe(bounds: &[Bound], max_transitions: usize) {
    for bound in bounds {
        let outcome = Search::of(*bound).run(max_transitions);
        println!("{}: {} states", bound.name, outcome.states);
        if let Some((violation, steps)) = outcome.counterexample {
            panic!("{}: {violation:?}\n\n{}", bound.name, format_script(bound.setup, &steps));
        }
        assert!(outcome.is_complete, "{}: over {max_transitions} transitions", bound.name);
    }
}

#[test]
fn invariants_hold_within_small_bounds() {
    assert_safe(bounds::SMALL, 1_000_000);
}

/// Absent from debug builds, in which `--include-ignored` would take far too long.
#[cfg_attr(not(debug_assertions), test, ignore = "takes minutes")]
#[cfg_attr(debug_assertions, expect(dead_code, reason = "a test only with --release"))]
fn invariants_hold_within_large_bounds() {
    assert_safe(bounds::LARGE, 10_000_000);
}

/// Shows that the search can fail, and that it needs each condition of the failure bound.
#[test]
fn records_are_lost_beyond_the_failure_bound() {
    for (min_isr, elr) in [(1, true), (2, false), (2, true)] {
        let bound = Bound {
            name: "one lost disk and one crash",
            setup: Setup { replicas: &[0, 1], min_isr, elr },
            prefix: &[Step::Append(0)],
            budgets: &[(1, &[Kind::DataLoss]), (1, &[Kind::Kill])],
        };
        let outcome = Search { assumes_failure_bound: false, ..Search::of(bound) }.run(1_000_000);
        assert!(outcome.counterexample.is_some(), "{:?}", bound.setup);
    }
}

/// Returns the kinds of fault among `steps`, as `counterexamples.txt` lists them.
#[cfg(feature = "seeded-bugs")]
fn faults(setup: Setup, steps: &[Step]) -> String {
    let (mut trace, mut names) = (Trace::of(setup, &[]), std::collections::BTreeSet::new());
    for step in steps {
        let kind = step.kind(&trace.0);
        names.extend((kind != Kind::Progress).then(|| format!("{kind:?}")));
        trace.play(*step);
    }
    Vec::from_iter(names).join(" ")
}

#[cfg(feature = "seeded-bugs")]
#[test]
fn small_bounds_detect_seeded_bugs() {
    let mut differences = Vec::new();
    for line in include_str!("counterexamples.txt").lines().filter(|it| !it.starts_with('#')) {
        let columns: Vec<_> = line.split('|').map(str::trim).collect();
        let (name, bug) = (columns[0], Bug::named(columns[0]).unwrap());
        let found = bounds::SMALL.iter().find_map(|bound| {
            let outcome = Search { bug: Some(bug), ..Search::of(*bound) }.run(50_000);
            Some((bound, outcome.counterexample?))
        });
        let (bound, (violation, steps)) = found.expect(name);
        let schedule: Vec<_> = steps.iter().map(Step::to_string).collect();
        println!("{name}: {violation:?} ({}): {}", bound.name, schedule.join("; "));
        let _on = bug.on_here();
        let faults = faults(bound.setup, &steps);
        differences.extend((faults != columns[1]).then(|| format!("{name} | {faults}")));
    }
    assert!(differences.is_empty(), "update counterexamples.txt: {differences:#?}");
}
