//! Plants violations in histories of real runs, and checks that the verdict reports each of them.
//!
//! Every violation is planted at a seeded position in histories that have a place for it. It must be
//! reported on its own, and also with faults that cannot explain it (`faults.rs`). Benign mutations
//! must never make a history invalid. A mutation that applies nowhere fails. `workloads.rs` tries some
//! violations of each workload with the faults at further times and places.
//!
//! A fault only ever adds permissions, so all kinds are inserted together. A failure names the kinds
//! that cause it, and stores the history under `target/tmp`.
//!
//! By default, each mutation runs with one seed on up to [`MAX_HISTORIES`] histories, and faults are
//! inserted into one of them. `HIGHWATER_MUTATION_SEEDS=N` runs N seeds, each on every history.
//!
//! `record.sh` has the command of each history in `recorded/`. To record them again, run as root:
//!
//! ```text
//! cargo build && checkers/tests/mutations/record.sh target/debug/highwater [NAME...]
//! ```

mod benign;
mod cluster;
mod consumers;
mod faults;
mod lanes;
mod log_workload;
mod records;
mod requests;
mod trace;
mod transactions;
mod workloads;

use std::fs;
use std::hash::{Hash as _, Hasher as _};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::LazyLock;

use checkers::Verdict;
use checkers::{GapOrigin, Validity};
use libtest_mimic::{Arguments, Failed, Trial};
use rand::SeedableRng as _;
use rand::seq::SliceRandom as _;
use rand_chacha::ChaCha8Rng;
use rustc_hash::FxHasher;

use faults::{FAULTS, Fault, Placement, Site};
use trace::Trace;

const SEEDS: &str = "HIGHWATER_MUTATION_SEEDS";
const MAX_HISTORIES: usize = 3;
const PREFIXES_PER_SEED: usize = 6;

/// Changes a history. Returns `None` if the history has no place for the change.
type Mutate = fn(&mut Trace) -> Option<()>;

#[derive(Clone, Copy, Debug)]
enum Expected {
    /// This anomaly makes the verdict invalid.
    Invalid(&'static str),
    /// The verdict is not valid, for a reason that contains this text.
    Unknown(&'static str),
    /// `Invalid` with this anomaly. If an earlier fault took effect, also `Unknown` with this text.
    Either(&'static str, &'static str),
}

type Violation = (&'static str, Expected, Mutate);

const VIOLATIONS: &[&[Violation]] = &[
    records::VIOLATIONS,
    consumers::VIOLATIONS,
    cluster::VIOLATIONS,
    transactions::VIOLATIONS,
    log_workload::VIOLATIONS,
    requests::VIOLATIONS,
    lanes::VIOLATIONS,
];

struct Recording {
    name: String,
    /// The argument of `--workload`.
    workloads: String,
    trace: Trace,
}

impl Recording {
    fn has(&self, workload: &str) -> bool {
        self.workloads.split(',').any(|it| it == workload)
    }
}

static RECORDINGS: LazyLock<Vec<Recording>> = LazyLock::new(|| {
    let recording = |line: &str| {
        let name =
            line.strip_prefix("record ").or(line.strip_prefix("keep "))?.split(' ').next()?;
        let workloads = line.split(' ').skip_while(|it| *it != "--workload").nth(1);
        let workloads = workloads.unwrap_or(workloads::QUEUE).to_owned();
        Some(Recording { name: name.to_owned(), workloads, trace: Trace::recorded(name) })
    };
    source("checkers/tests/mutations/record.sh").lines().filter_map(recording).collect()
});

fn main() -> ExitCode {
    let mut trials = vec![
        Trial::test("recorded_histories_are_valid", check_recordings),
        Trial::test("aborted_run_has_no_false_finding", check_prefixes),
        Trial::test("every_fault_and_effect_is_recorded", faults::check_completeness),
    ];
    for violation in VIOLATIONS.iter().copied().flatten() {
        let name = format!("violation/{}", violation.0);
        trials.push(Trial::test(name, move || check_violation(violation)));
    }
    trials.extend(workloads::trials());
    for (name, mutate) in benign::MUTATIONS {
        trials.push(Trial::test(format!("benign/{name}"), move || check_benign(name, *mutate)));
    }
    libtest_mimic::run(&Arguments::from_args(), trials).exit_code()
}

/// Returns the absolute form of a path in the repository.
fn repository(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(path)
}

fn source(path: &str) -> String {
    fs::read_to_string(repository(path)).unwrap_or_else(|error| panic!("{path}: {error}"))
}

fn check_recordings() -> Result<(), Failed> {
    for Recording { name, trace, .. } in &*RECORDINGS {
        let verdict = trace.verdict()?;
        if verdict.valid != Validity::True {
            return Err(failure(name, trace, &verdict).into());
        }
    }
    Ok(())
}

/// Checks prefixes of the valid histories, as a campaign does with the runs that it aborts.
fn check_prefixes() -> Result<(), Failed> {
    let count = PREFIXES_PER_SEED * usize::try_from(requested_seeds().unwrap_or(1))?;
    let mut failures = Vec::new();
    for Recording { name, trace, .. } in &*RECORDINGS {
        let text = trace.text();
        let mut ends: Vec<_> = (1..).zip(text.match_indices('\n').map(|(end, _)| end)).collect();
        ends.shuffle(&mut ChaCha8Rng::seed_from_u64(stream(name, 0)));
        for (lines, end) in ends.into_iter().take(count) {
            let verdict = diagnosis::judge(
                &history::History::read(&text.as_bytes()[..=end])?,
                &checkers::Options::default(),
            );
            let gaps = verdict.gaps.iter().filter(|gap| gap.origin == GapOrigin::Cluster);
            let found = verdict.broken().chain(gaps.map(|gap| gap.checker.as_str()));
            failures.extend(found.map(|it| format!("{it} in the first {lines} lines of {name}")));
        }
    }
    if failures.is_empty() { Ok(()) } else { Err(failures.join("\n").into()) }
}

fn requested_seeds() -> Option<u64> {
    let seeds = std::env::var_os(SEEDS)?;
    Some(seeds.to_string_lossy().parse().unwrap_or_else(|error| panic!("{SEEDS}: {error}")))
}

/// Derives a random stream by name, so that a new mutation does not change the others.
fn stream(name: &str, seed: u64) -> u64 {
    let mut hasher = FxHasher::default();
    (name, seed).hash(&mut hasher);
    hasher.finish()
}

fn mutants(name: &str, mutate: Mutate, seed: u64) -> Result<Vec<(String, Trace)>, Failed> {
    mutants_of(RECORDINGS.iter().collect(), name, mutate, seed, MAX_HISTORIES)
}

/// Applies `mutate` to recordings that have a place for it, in a seeded order, and labels the results.
fn mutants_of(
    mut recordings: Vec<&Recording>,
    name: &str,
    mutate: Mutate,
    seed: u64,
    default_limit: usize,
) -> Result<Vec<(String, Trace)>, Failed> {
    recordings.shuffle(&mut ChaCha8Rng::seed_from_u64(stream(name, seed)));
    let mutants = recordings.into_iter().filter_map(|recording| {
        let label = format!("{name}.{}.{seed}", recording.name);
        let mut trace = recording.trace.seeded(stream(&label, seed));
        mutate(&mut trace).map(|()| (label, trace))
    });
    let limit = requested_seeds().map_or(default_limit, |_| usize::MAX);
    let mutants: Vec<_> = mutants.take(limit).collect();
    if mutants.is_empty() { Err("no history has a place for it".into()) } else { Ok(mutants) }
}

fn check_benign(name: &str, mutate: Mutate) -> Result<(), Failed> {
    for seed in 0..requested_seeds().unwrap_or(1) {
        for (label, trace) in mutants(name, mutate, seed)? {
            let verdict = trace.verdict()?;
            if verdict.valid == Validity::False {
                return Err(failure(&label, &trace, &verdict).into());
            }
        }
    }
    Ok(())
}

fn check_violation((name, expected, mutate): &Violation) -> Result<(), Failed> {
    let mut failures = Vec::new();
    for seed in 0..requested_seeds().unwrap_or(1) {
        for (number, (label, trace)) in mutants(name, *mutate, seed)?.iter().enumerate() {
            let verdict = trace.verdict()?;
            if !expected.is_met(&verdict) {
                failures.push(failure(label, trace, &verdict));
            } else if number == 0 || requested_seeds().is_some() {
                let site = expected.site(trace, &verdict);
                for placement in [Placement::Skipped, Placement::Elsewhere, Placement::Later] {
                    let place = (placement, &site);
                    failures.extend(hiding_faults(label, trace, *expected, place, &FAULTS)?);
                }
            }
        }
    }
    if failures.is_empty() {
        return Ok(());
    }
    Err(format!("expected {expected:?}\n{}", failures.join("\n")).into())
}

/// Describes the faults that hide a violation, if there are any.
fn hiding_faults(
    label: &str,
    trace: &Trace,
    expected: Expected,
    (placement, site): (Placement, &Site),
    faults: &[Fault],
) -> Result<Option<String>, Failed> {
    let combined = placement.insert(trace, site, faults);
    let verdict = combined.verdict()?;
    if expected.is_met(&verdict) {
        return Ok(None);
    }
    let mut names = Vec::new();
    for fault in faults.chunks(1) {
        if !expected.is_met(&placement.insert(trace, site, fault).verdict()?) {
            names.push(fault[0].name.as_str());
        }
    }
    let label = format!("{label}.{}", placement.name());
    Ok(Some(format!("{}; hidden by {names:?}", failure(&label, &combined, &verdict))))
}

impl Expected {
    fn is_met(self, verdict: &Verdict) -> bool {
        match self {
            Self::Invalid(name) => {
                verdict.valid == Validity::False
                    && verdict.anomalies.get(name).is_some_and(|it| it.valid == Validity::False)
            }
            Self::Unknown(text) => {
                let mut reasons = verdict.checkers.values().flat_map(|report| &report.reasons);
                verdict.valid != Validity::True
                    && reasons.any(|reason| reason.to_string().contains(text))
            }
            Self::Either(name, text) => {
                Self::Invalid(name).is_met(verdict)
                    || (!verdict.stats.fault_windows.is_empty()
                        && Self::Unknown(text).is_met(verdict))
            }
        }
    }

    /// Returns where the violation in `verdict` was observed.
    fn site(self, trace: &Trace, verdict: &Verdict) -> Site {
        let example = match self {
            Self::Invalid(name) | Self::Either(name, _) => {
                verdict.anomalies.get(name).and_then(|it| it.examples.first())
            }
            Self::Unknown(_) => None,
        };
        let key = example.and_then(|example| example.key.clone());
        let last = example.and_then(|example| example.ops.iter().max());
        let last = last.and_then(|index| usize::try_from(*index).ok());
        Site::new(trace, key.filter(|key| key.contains('-')), last)
    }
}

/// Stores `trace` and summarizes its verdict.
fn failure(label: &str, trace: &Trace, verdict: &Verdict) -> String {
    let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("{label}.jsonl"));
    let stored = fs::write(&path, trace.text()).map(|()| path.display().to_string());
    let anomalies = verdict.anomalies.iter().filter(|(_, it)| it.valid != Validity::True);
    format!(
        "{} is {} with {:?} and {:?}",
        stored.unwrap_or_else(|error| format!("{label} (not stored: {error})")),
        verdict.valid,
        anomalies.map(|(name, _)| name).collect::<Vec<_>>(),
        verdict.reasons().first()
    )
}
