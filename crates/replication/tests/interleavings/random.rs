//! Long random traces, which have more faults than an exhaustive search and also check recovery.

use proptest::prelude::*;
use proptest::sample::select;
use proptest::strategy::ValueTree as _;
use proptest::test_runner::{Config, TestError, TestRunner};

use crate::cluster::{Cluster, Setup};
use crate::steps::{Kind, STEPS, Step};
use crate::trace::{Trace, format_script};

fn traces() -> impl Strategy<Value = (Setup, Vec<Step>)> {
    let healthy = Cluster::new(Setup::DEFAULT);
    let weight = |step: &Step| match step.kind(&healthy) {
        Kind::Progress
            if matches!(step, Step::Fetch(..) | Step::Alter(..) | Step::Controller(_)) =>
        {
            50
        }
        Kind::Progress if matches!(step, Step::Metadata(..) | Step::CatchUp(_)) => 3,
        Kind::Progress | Kind::Write => 32,
        Kind::Fencing => 8,
        Kind::LateFetch | Kind::LateAlter | Kind::Timeout => 4,
        Kind::LateMetadata => 2,
        _ => 1,
    };
    let steps: Vec<Step> = STEPS.iter().flat_map(|step| vec![*step; weight(step)]).collect();
    let setup = (1..=3_i16, prop::bool::weighted(0.75)).prop_map(|(min_isr, elr)| Setup {
        min_isr,
        elr,
        ..Setup::DEFAULT
    });
    (setup, prop::collection::vec(select(steps).no_shrink(), 1..400))
}

#[test]
fn invariants_hold_and_the_cluster_recovers() {
    let config = Config { failure_persistence: None, ..Config::default() };
    let outcome = TestRunner::new(config).run(&traces(), |(setup, steps)| {
        Trace::of(setup, &steps).recover().map_err(TestCaseError::fail)
    });
    match outcome {
        Ok(()) => {}
        Err(TestError::Fail(reason, (setup, steps))) => {
            panic!("{reason}\n\n{}", format_script(setup, &steps))
        }
        Err(TestError::Abort(reason)) => panic!("{reason}"),
    }
}

/// Guards against the property passing vacuously.
#[test]
fn traces_cover_elections_truncations_and_isr_expansions() {
    let (mut runner, traces) = (TestRunner::deterministic(), traces());
    let (mut elections, mut truncations, mut expansions, mut committed) = (0, 0, 0, 0);
    for _ in 0..100 {
        let (setup, steps) = traces.new_tree(&mut runner).unwrap().current();
        let mut trace = Trace::of(setup, &[]);
        for step in steps {
            let before = trace.0.clone();
            trace.play(step);
            let (old, new) = (before.partition(), trace.0.partition());
            elections += usize::from(new.leader.is_some() && new.leader != old.leader);
            expansions += usize::from(new.isr.len() > old.isr.len().max(1));
            if let Step::Fetch(id, _) = step {
                truncations += usize::from(trace.0.node(id).log_end() < before.node(id).log_end());
            }
        }
        committed += trace.0.observer.committed.len();
    }
    assert!(elections > 100, "{elections} elections");
    assert!(truncations > 20, "{truncations} truncations");
    assert!(expansions > 50, "{expansions} expansions");
    assert!(committed > 200, "{committed} committed records");
}
