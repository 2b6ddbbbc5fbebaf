//! Checks that no fault hides a defect.
//!
//! In each recording, the faults of one group hit a healthy cluster one after another, with a write
//! before, during and after each. Every defect of `defects.rs` is planted at every one of those writes,
//! and must cause an anomaly of its own kind. A defect may survive only for a reason that the planting code
//! derives from the history, without the checkers' models.
//!
//! Conversely, each recording is VALID as it is, and not without a kind of event that it requires.
//!
//! `record.sh` records a group again. `tests/offline/gate.rs` of the root package fails for a fault
//! that no recording has.

mod defects;
mod recording;

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, Write as _};
use std::path::Path;

use checkers::Validity;
use libtest_mimic::{Arguments, Failed, Trial};

use self::recording::Recording;

/// The kinds of event that every recording owes its plan.
const REQUIRED: [&[&str]; 13] = [
    &["system"],
    &["promise"],
    &["probe"],
    &["fetch"],
    &["decision"],
    &["node-log"],
    &["step"],
    &["wait"],
    &["session-fetch"],
    &["record-check"],
    &["closing"],
    &["poll"],
    &["disk", "log"],
];

fn main() -> Result<(), io::Error> {
    let mut trials = Vec::new();
    for entry in fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/gate/recorded"))? {
        let path = entry?.path();
        let name = path.file_name().unwrap_or_default().to_string_lossy().replace(".jsonl.zst", "");
        let (own, own_name) = (path.clone(), name.clone());
        trials.push(Trial::test(format!("{name}::defects"), move || {
            defects(&own_name, &Recording::read(&own)?)
        }));
        trials.push(Trial::test(format!("{name}::evidence"), move || {
            evidence(&Recording::read(&path)?)
        }));
    }
    libtest_mimic::run(&Arguments::from_args(), trials).exit()
}

fn defects(name: &str, recording: &Recording) -> Result<(), Failed> {
    let mut fates = BTreeMap::new();
    let mut problems = recording.faults_without_writes();
    for write in recording.writes() {
        for (defect, plant) in defects::ALL {
            let place = recording.place(write.invoked);
            let mutants = plant(recording, &write);
            if mutants.is_empty() {
                problems.push(format!("{place}: {defect} could not be planted"));
            }
            for mutant in mutants {
                let verdict = recording.judge(&mutant.edit)?;
                let is_caught = verdict.broken().any(|it| mutant.anomalies.contains(&it));
                *fates
                    .entry(if is_caught {
                        "caught"
                    } else {
                        mutant.excuse.unwrap_or("unexplained")
                    })
                    .or_insert(0) += 1;
                if !is_caught && mutant.excuse.is_none() {
                    let used = verdict.permissions.iter().filter(|it| {
                        mutant.anomalies.iter().any(|anomaly| it.waived.contains_key(*anomaly))
                    });
                    let used: Vec<_> =
                        used.map(|it| (&it.permits, &it.cause, it.evidence, &it.size)).collect();
                    problems.push(format!(
                        "{place}: {defect} on {} survives; permitted: {used:?}",
                        mutant.node
                    ));
                }
            }
        }
    }
    writeln!(io::stdout(), "{name}: {fates:?}")?;
    if problems.is_empty() { Ok(()) } else { Err(problems.join("\n").into()) }
}

fn evidence(recording: &Recording) -> Result<(), Failed> {
    let without = |kinds| recording.judge(&recording.without(kinds)).map(|it| it.valid);
    assert_eq!(without(&[])?, Validity::True);
    for kinds in REQUIRED {
        // The reader rejects a history without some of them.
        assert_ne!(without(kinds).ok(), Some(Validity::True), "without {kinds:?}");
    }
    let steps: Vec<_> = recording.all("step").map(|(index, _)| index).collect();
    for last in [steps.len() / 2, steps.len()] {
        let edit = steps[last - 2..last].iter().map(|index| (*index, Vec::new())).collect();
        assert_eq!(recording.judge(&edit)?.valid, Validity::Unknown, "without step event {last}");
    }
    Ok(())
}
