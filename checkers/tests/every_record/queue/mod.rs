//! Edits the sends, polls and offset commits of the client library, one partition at a time.
//!
//! An edit changes what the clients saw, but not the probes and disks. Those would contradict many
//! edits, although another broker has neither. A mutant therefore counts as noticed only if the verdict
//! has an anomaly that describes its edit, or if a record that vanished is unverified.

mod lines;
mod offsets;
mod partition;
mod records;

use std::cell::LazyCell;

use checkers::Validity;
use checkers::Verdict;
use libtest_mimic::Failed;
use rand::SeedableRng as _;
use rand::seq::SliceRandom as _;
use rand_chacha::ChaCha8Rng;

use crate::{Fate, SEED, Tally, sample};
use lines::{Line, events_of, partitions};
use partition::{Commit, Mutant, Partition, Record, View};

/// The number of records or commits that share a slice. All slices have about as many mutants.
const SLICES: [(View, usize); 3] =
    [(View::Records, 12), (View::Replicas, 120), (View::Offsets, 48)];
/// Selecting a partition or a slice costs more than checking a mutant, so a sample is clustered.
const MIN_PER_PARTITION: usize = 150;
const MIN_PER_SLICE: usize = 8;

/// The name of an edit, the anomalies that describe it, and a function that applies it if possible.
type Edit<T> =
    (&'static str, &'static [&'static str], for<'a> fn(&'a Partition, &T) -> Option<Edited<'a>>);

struct Edited<'a> {
    mutant: Mutant<'a>,
    /// The rule of Kafka that allows the edit, if any.
    rule: Option<&'static str>,
}

impl<'a> From<Mutant<'a>> for Edited<'a> {
    fn from(mutant: Mutant<'a>) -> Self {
        Self { mutant, rule: None }
    }
}

/// What the test needs to know about a record or a commit.
trait Subject {
    fn traffic(&self, partition: &Partition) -> &'static str;

    fn describe(&self) -> String;

    fn is_excused(&self, _: &Partition) -> bool {
        false
    }
}

impl Subject for Record {
    fn traffic(&self, partition: &Partition) -> &'static str {
        if partition.event(self.completed)["f"] == "txn" {
            "transactions"
        } else if self.producer.is_some_and(|at| partition.value(at)["idempotent"] == true) {
            "idempotent sends"
        } else {
            "plain sends"
        }
    }

    fn describe(&self) -> String {
        format!("offset {}", self.offset)
    }

    /// A valid verdict counts a record that the final reads lack as removed on purpose.
    fn is_excused(&self, partition: &Partition) -> bool {
        self.polls.last().is_none_or(|poll| *poll < partition.closing)
    }
}

impl Subject for Commit {
    fn traffic(&self, _: &Partition) -> &'static str {
        "offset commits"
    }

    fn describe(&self) -> String {
        format!("offset {} of group {}", self.offset, self.group)
    }
}

pub(crate) fn mutate(history: &str, tally: &mut Tally) -> Result<(), Failed> {
    let lines: Option<Vec<_>> = history.lines().map(Line::split).collect();
    let lines = lines.ok_or("a line has its fields in another order")?;
    let (keys, count) = sample(partitions(&lines).into_iter().collect())?;
    let share = count.div_ceil(keys.len().max(1)).max(MIN_PER_PARTITION);
    for key in keys {
        let limit = tally.mutants.saturating_add(share).min(count);
        if tally.mutants < limit {
            mutate_partition(&Partition::new(events_of(&lines, key), key), limit, tally)?;
        }
    }
    Ok(())
}

/// Tries mutants until `tally` has `limit` of them.
fn mutate_partition(whole: &Partition, limit: usize, tally: &mut Tally) -> Result<(), Failed> {
    let slices = SLICES.into_iter().flat_map(|(view, size)| {
        let len = if view == View::Offsets { whole.commits.len() } else { whole.records.len() };
        (0..len).step_by(size).map(move |start| (start..len.min(start + size), view))
    });
    let (slices, _) = sample(slices.collect())?;
    let per_slice = (limit - tally.mutants).div_ceil(slices.len().max(1)).max(MIN_PER_SLICE);
    for (range, view) in slices {
        if tally.mutants >= limit {
            break;
        }
        let limit = limit.min(tally.mutants.saturating_add(per_slice));
        if view == View::Offsets {
            let slice = whole.slice(0..0, view);
            let commits = slice.commits[range].iter().filter(|it| it.acknowledged.is_some());
            mutate_slice(&slice, commits, offsets::EDITS, limit, tally)?;
        } else {
            let offsets = whole.records[range.start].offset..=whole.records[range.end - 1].offset;
            let slice = whole.slice(range, view);
            let subjects = slice.records.iter().filter(|it| offsets.contains(&it.offset));
            let edits =
                if view == View::Records { records::EDITS } else { records::REPLICATION_EDITS };
            mutate_slice(&slice, subjects, edits, limit, tally)?;
        }
    }
    Ok(())
}

fn mutate_slice<'a, T: Subject + 'a>(
    slice: &Partition,
    subjects: impl Iterator<Item = &'a T>,
    edits: &[Edit<T>],
    limit: usize,
    tally: &mut Tally,
) -> Result<(), Failed> {
    let unedited = LazyCell::new(|| slice.copy().verdict());
    let mut candidates: Vec<_> =
        subjects.flat_map(|it| edits.iter().map(move |edit| (it, edit))).collect();
    // Otherwise every slice would get the same sample.
    candidates.shuffle(&mut ChaCha8Rng::seed_from_u64(u64::from(*SEED) + tally.mutants as u64));
    for (subject, (edit, anomalies, apply)) in candidates {
        if tally.mutants >= limit {
            break;
        }
        let Some(Edited { mutant, rule }) = apply(slice, subject) else { continue };
        let place = format!("{}, {}", slice.key, subject.describe());
        if is_noticed(&unedited, anomalies) {
            return Err(format!("{place}: the unedited slice has one of {anomalies:?}").into());
        }
        let fate = match rule {
            _ if is_noticed(&mutant.verdict(), anomalies) => Fate::Noticed,
            Some(rule) => Fate::Allowed(rule),
            None if subject.is_excused(slice) => Fate::Excused,
            None => Fate::Unexplained(place),
        };
        tally.add(subject.traffic(slice), edit, fate);
    }
    Ok(())
}

fn is_noticed(verdict: &Verdict, anomalies: &[&str]) -> bool {
    let mut found = anomalies.iter().filter_map(|name| verdict.anomalies.get(*name));
    found.any(|anomaly| anomaly.valid == Validity::False)
        || (anomalies.contains(&"lost-write")
            && verdict.ledger.as_ref().is_some_and(|it| it.unverified > 0))
}
