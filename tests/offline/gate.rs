//! Every fault has its recordings in `checkers/tests/gate/`, where defects are planted around it.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::path::Path;

use history::History;
use history::fault::FaultOutcome;
use nemesis::{FaultKind, display_name};

/// The faults that need a capability which the in-repo broker lacks.
const ONLY_ON_KAFKA: [&str; 8] = [
    "halt",
    "hold-thread",
    "log-dir-error",
    "move-log-dir",
    "remote-store",
    "remove-controller",
    "replace-controller",
    "throw",
];

fn recorded(system: &str) -> BTreeSet<String> {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("checkers/tests/gate/recorded");
    let mut names = BTreeSet::new();
    for entry in fs::read_dir(directory).expect("the recordings").map(|it| it.expect("an entry")) {
        if entry.file_name().to_string_lossy().starts_with(system) {
            let file = File::open(entry.path()).expect("a recording");
            let history =
                History::read(history::decoded(file).expect("zstd").0).expect("a history");
            let faults = history.faults().possible();
            let faults =
                faults.filter(|it| it.outcome().is_none_or(|it| it == FaultOutcome::Installed));
            names.extend(faults.map(|it| display_name(&it.name).to_owned()));
        }
    }
    names
}

#[test]
fn every_fault_is_recorded_on_both_systems() {
    for (system, unsupported) in [("highwater", &ONLY_ON_KAFKA[..]), ("kafka", &[])] {
        let recorded = recorded(system);
        let names = FaultKind::all().map(|it| display_name(it.spec().name));
        let missing: Vec<_> = names.filter(|it| !recorded.contains(*it)).collect();
        assert_eq!(
            missing.into_iter().collect::<BTreeSet<_>>(),
            unsupported.iter().copied().collect(),
            "on {system}; add the fault to checkers/tests/gate/record.sh, and record its group"
        );
    }
}
