//! The violation that makes one run of a scenario differ from the other.

use checkers::{Verdict, clause_of};
use diagnosis::Diagnosis;

use super::cell::{AlignedStep, Field, Status};
use super::timeline::Timeline;

/// The anomalies that one run has and the other lacks.
#[derive(Debug)]
pub(super) struct Violation {
    pub(super) side: usize,
    /// The main anomaly.
    pub(super) anomaly: String,
    /// Its diagnosis, in complete sentences.
    pub(super) summary: String,
    /// The times of the examples of all those anomalies.
    pub(super) times_ns: Vec<u64>,
}

impl Violation {
    /// Returns that of `side`, if it has one. `diagnoses` are its own.
    pub(super) fn new(
        side: usize,
        verdicts: [&Verdict; 2],
        diagnoses: &[Diagnosis],
    ) -> Option<Self> {
        let (own, other) = (verdicts[side], verdicts[1 - side]);
        let names: Vec<_> =
            own.broken().filter(|name| other.broken().all(|it| it != *name)).collect();
        let main = diagnoses.iter().find(|it| names.contains(&it.anomaly.as_str()));
        let examples = names.iter().flat_map(|name| &own.anomalies[*name].examples);
        Some(Self {
            side,
            anomaly: main.map_or(*names.first()?, |it| &it.anomaly).to_owned(),
            summary: main.map_or_default(|it| it.summary.clone()),
            times_ns: examples.filter_map(|it| it.time_ns).collect(),
        })
    }

    pub(super) fn describe(&self, systems: &[String; 2]) -> String {
        let Self { side, anomaly, summary, .. } = self;
        let clause = clause_of(anomaly).unwrap_or("a guarantee was violated");
        let sentence = format!("Only on {}, {clause} (`{anomaly}`). {summary}", systems[*side]);
        sentence.trim_end().to_owned()
    }

    /// Decides the unequal results of the steps during which it occurred in `run`. A slow system
    /// can explain a timeout, but not a violation on the other one.
    pub(super) fn decide(&self, run: &Timeline, steps: &mut [AlignedStep]) {
        for time_ns in self.times_ns.iter().filter(|it| **it >= run.start_ns) {
            let index = run.steps.iter().position(|it| *time_ns <= it.end_ns);
            let cells =
                index.and_then(|it| steps.get_mut(it)).into_iter().flat_map(|it| &mut it.cells);
            for cell in
                cells.filter(|it| it.field == Field::Result && it.status == Status::Undecided)
            {
                if cell.values[self.side].as_deref() == Some("ok") {
                    cell.status = Status::Different;
                }
            }
        }
    }
}
