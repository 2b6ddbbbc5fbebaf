//! Edits every acknowledged record and every committed offset of whole recorded runs, and checks that
//! the verdict notices each edit.
//!
//! `mutations/` plants violations where its author expected them. Here nobody chooses: each workload
//! lists all of its records with all edits that apply to them. A mutant may survive only if the
//! unedited verdict had excused its record, or if a rule of Kafka allows the edit. The workloads decide
//! the latter from the history, without the checkers' models.
//!
//! Each test prints its survivors by kind of traffic and by reason. By default it tries the commit's sample
//! of [`DEFAULT_SAMPLE`] mutants. `HIGHWATER_MUTANTS` takes another number, or `all`.
//!
//! `record.sh` records the runs in `recorded/` again.

mod broker_ids;
mod compaction;
mod lanes;
mod obligations;
mod queue;
mod sample_seed;

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs::File;
use std::io::{self, Write as _};
use std::path::Path;
use std::sync::LazyLock;

use libtest_mimic::Failed;
use rand::SeedableRng as _;
use rand::seq::SliceRandom as _;
use rand_chacha::ChaCha8Rng;

use self::lanes::early;

const MUTANTS: &str = "HIGHWATER_MUTANTS";
const DEFAULT_SAMPLE: usize = 100;
static SEED: LazyLock<u32> = LazyLock::new(sample_seed::seed);
/// The most unexplained survivors that a failure describes for each kind of traffic and edit.
const MAX_EXAMPLES: usize = 2;

/// Edits the records of one workload in a history, which it gets as text.
type Workload = fn(&str, &mut Tally) -> Result<(), Failed>;

/// Defines a test for each workload and each recording that has it.
macro_rules! tests {
    ($($name:ident: $workload:ident in $recording:literal,)+) => {$(
        #[test]
        fn $name() {
            if let Err(failure) = measure(stringify!($name), $workload::mutate, $recording) {
                let arguments = concat!("--test every_record ", stringify!($name));
                let command = sample_seed::repetition(*SEED, MUTANTS, arguments);
                panic!("{}\n{command}", failure.message().unwrap_or_default());
            }
        }
    )+};
}

tests! {
    compaction_on_highwater: compaction in "compaction-highwater",
    compaction_on_kafka: compaction in "compaction-kafka",
    early_responses_on_highwater: early in "highwater",
    early_responses_on_kafka: early in "kafka",
    lanes_on_highwater: lanes in "highwater",
    lanes_on_kafka: lanes in "kafka",
    lanes_of_a_round: lanes in "round",
    queue_on_highwater: queue in "highwater",
    queue_on_kafka: queue in "kafka",
    queue_on_kfake: queue in "kfake",
    queue_of_a_round: queue in "round",
    queue_with_transactions: queue in "txn",
}

fn measure(name: &str, mutate: Workload, recording: &str) -> Result<(), Failed> {
    let mut tally = Tally::default();
    mutate(&read(recording)?, &mut tally)?;
    tally.conclude(name)
}

fn read(recording: &str) -> io::Result<String> {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/every_record/recorded");
    let file = File::open(directory.join(format!("{recording}.jsonl.zst")))?;
    io::read_to_string(history::decoded(file)?.0)
}

/// Returns the candidates in a seeded order, and how many of them must yield a mutant.
fn sample<T>(mut candidates: Vec<T>) -> Result<(Vec<T>, usize), Failed> {
    candidates.shuffle(&mut ChaCha8Rng::seed_from_u64((*SEED).into()));
    let requested = std::env::var_os(MUTANTS);
    let count = match requested.as_ref().map(|it| it.to_string_lossy()).as_deref() {
        None => DEFAULT_SAMPLE,
        Some("all") => usize::MAX,
        Some(text) => text.parse().map_err(|_| format!("{MUTANTS} must be a number or `all`"))?,
    };
    Ok((candidates, count))
}

/// What became of a mutant.
enum Fate {
    /// The verdict has an anomaly or a gap.
    Noticed,
    /// The unedited verdict had excused the record.
    Excused,
    /// This rule of Kafka allows the edit.
    Allowed(&'static str),
    /// A blind spot, with the record that shows it.
    Unexplained(String),
}

#[derive(Default)]
struct Tally {
    mutants: usize,
    /// By reason, the survivors of each kind of traffic.
    explained: BTreeMap<&'static str, BTreeMap<String, usize>>,
    /// By kind of traffic and edit.
    unexplained: BTreeMap<(String, String), Vec<String>>,
}

impl Tally {
    fn add(&mut self, traffic: &str, edit: &str, fate: Fate) {
        self.mutants += 1;
        let reason = match fate {
            Fate::Noticed => return,
            Fate::Excused => "the unedited verdict had excused the record",
            Fate::Allowed(rule) => rule,
            Fate::Unexplained(record) => {
                let key = (traffic.to_owned(), edit.to_owned());
                return self.unexplained.entry(key).or_default().push(record);
            }
        };
        *self.explained.entry(reason).or_default().entry(traffic.to_owned()).or_default() += 1;
    }

    fn conclude(&self, name: &str) -> Result<(), Failed> {
        let explained: usize = self.explained.values().flat_map(BTreeMap::values).sum();
        let unexplained: usize = self.unexplained.values().map(Vec::len).sum();
        let (mutants, noticed) = (self.mutants, self.mutants - explained - unexplained);
        let mut text = format!(
            "{name}: {mutants} mutants, {noticed} noticed, {explained} explained, {unexplained} \
             unexplained\n"
        );
        for (reason, by_traffic) in &self.explained {
            writeln!(text, "  {reason}: {by_traffic:?}")?;
        }
        for ((traffic, edit), records) in &self.unexplained {
            let (count, examples) = (records.len(), &records[..records.len().min(MAX_EXAMPLES)]);
            writeln!(text, "  UNEXPLAINED in {traffic}, {edit}: {count}, such as {examples:?}")?;
        }
        if unexplained > 0 || noticed == 0 {
            return Err(text.into());
        }
        Ok(io::stdout().write_all(text.as_bytes())?)
    }
}
