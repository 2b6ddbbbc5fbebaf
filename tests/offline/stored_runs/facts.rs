//! Holds the facts that diagnoses state against the disks and the reported configs of recorded runs.
//!
//! `tests/stored/defects/` has one run of each of several seeded bugs, and of a build with another
//! default. `HIGHWATER_RECORDINGS` names a directory of other histories instead.

use std::env;
use std::fs::{self, File};
use std::path::{Path, PathBuf};

use diagnosis::facts::{Fact, Records, Statement};
use diagnosis::judge;
use diagnosis::{Diagnosis, diagnose, record_fate};
use history::{DiskValue, History};

fn recordings() -> Vec<(PathBuf, History)> {
    let stored = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/stored/defects");
    let directory = env::var_os("HIGHWATER_RECORDINGS").map_or(stored, PathBuf::from);
    let paths = fs::read_dir(directory).expect("a directory").map(|it| it.expect("a file").path());
    let read = |path: &Path| History::read(File::open(path).expect("a file")).expect("a history");
    paths.map(|path| (path.clone(), read(&path))).collect()
}

/// Returns each diagnosis, and the fate of the first record that it concerns, with their partition.
fn diagnoses(history: &History) -> Vec<(String, Diagnosis)> {
    let mut all = Vec::new();
    for diagnosis in diagnose(history, &judge(history, &checkers::Options::default())) {
        let Some(partition) = diagnosis.partition.clone() else { continue };
        let fate = diagnosis.offsets.and_then(|it| record_fate(history, &partition, it.0, None));
        all.extend(fate.into_iter().chain([diagnosis]).map(|it| (partition.clone(), it)));
    }
    all
}

fn epoch_on(disk: &DiskValue, offset: i64) -> Option<i32> {
    let epoch = disk.epochs.iter().rfind(|(_, start)| *start <= offset)?.0;
    (disk.log_start..disk.log_end).contains(&offset).then_some(epoch)
}

/// Returns whether the truth agrees with `statement`, or `None` if the run has none about it.
fn agrees(history: &History, partition: &str, statement: &Statement) -> Option<bool> {
    if let Statement::Config(config) = statement {
        return Some(history.reported_configs.iter().any(|it| it.value == *config));
    }
    let disks: Vec<_> =
        history.disks.iter().map(|it| &it.value).filter(|it| it.key == partition).collect();
    let disk_of = |node: &str| disks.iter().copied().find(|it| it.node == node);
    let has = |disk: &DiskValue, records: &Records| {
        Some(epoch_on(disk, records.first?) == Some(records.epochs?.0))
    };
    disks.first()?;
    match statement {
        Statement::Elected { epoch, start, .. } => {
            let mut starts = disks.iter().flat_map(|disk| {
                disk.epochs.iter().filter(|it| it.0 == *epoch && it.1 > disk.log_start)
            });
            starts.next().map(|it| it.1 == *start)
        }
        Statement::Lacked { leader, records, .. } => has(disk_of(leader)?, records).map(|has| !has),
        Statement::Uncommitted { records, .. } => disks
            .iter()
            .map(|it| has(it, records))
            .try_fold(false, |lacks, has| Some(lacks || !has?)),
        Statement::LogStart { start, .. } => Some(disks.iter().any(|it| it.log_start >= *start)),
        Statement::Held { offset, epoch, nodes, is_on_disk: true } => Some(
            nodes
                .iter()
                .all(|node| disk_of(node).is_some_and(|it| epoch_on(it, *offset) == *epoch)),
        ),
        Statement::Replaced { offset, epoch, .. } => {
            Some(disks.iter().all(|it| epoch_on(it, *offset) != Some(*epoch)))
        }
        _ => None,
    }
}

#[test]
fn no_disk_or_reported_config_contradicts_a_diagnosis() {
    let (mut checked, mut contradicted) = (0, Vec::new());
    for (path, history) in recordings() {
        let allows_unclean = history.reported_configs.iter().any(|it| {
            it.value.name == "unclean.leader.election.enable" && it.value.value == "true"
        });
        for (partition, Diagnosis { summary, facts, .. }) in diagnoses(&history) {
            assert!(!(allows_unclean && summary.contains("enable=false")), "{summary}");
            for fact @ Fact { statement, events } in &facts {
                assert!(summary.contains(&fact.to_string()), "{summary} omits {fact}");
                assert!(
                    !events.is_empty() || *statement == Statement::NoElection,
                    "{fact} cites nothing"
                );
                let agrees = agrees(&history, &partition, statement);
                checked += usize::from(agrees.is_some());
                contradicted.extend(
                    (agrees == Some(false))
                        .then(|| format!("{}: {partition}: {fact}", path.display())),
                );
            }
        }
    }
    assert!(contradicted.is_empty(), "of {checked} facts: {contradicted:#?}");
    assert!(checked >= 12, "only {checked} facts have a truth");
    println!("{checked} facts agree");
}

#[test]
fn disk_that_has_the_lost_records_contradicts_their_diagnosis() {
    let is_lack = |it: &Fact| matches!(it.statement, Statement::Lacked { .. });
    let (mut history, partition, fact) = recordings()
        .into_iter()
        .find_map(|(_, history)| {
            let mut all = diagnoses(&history).into_iter().filter(|it| it.0 == "t-0");
            let (partition, fact) =
                all.find_map(|it| Some((it.0, it.1.facts.into_iter().find(is_lack)?)))?;
            Some((history, partition, fact))
        })
        .expect("a loss");
    assert_eq!(agrees(&history, &partition, &fact.statement), Some(true));
    let Statement::Lacked { records: Records { epochs: Some((epoch, _)), .. }, .. } =
        fact.statement
    else {
        panic!("{fact} identifies its records only by their offsets");
    };
    for disk in &mut history.disks {
        disk.value.epochs = vec![(epoch, 0)];
    }
    assert_eq!(agrees(&history, &partition, &fact.statement), Some(false));
}
