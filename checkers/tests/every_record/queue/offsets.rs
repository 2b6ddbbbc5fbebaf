//! The edits of an acknowledged offset commit. Each changes what `OffsetFetch` returns.

use serde_json::json;

use super::partition::{Commit, Partition, int};
use super::{Edit, Edited};

/// The time in which a broker handles a request that has arrived.
const DELIVERY_NS: i64 = 2_000_000_000;
const WRONG: &[&str] = &["offset-commit-lost", "offset-commit-ahead"];

pub(super) const EDITS: &[Edit<Commit>] = &[
    ("vanishes", WRONG, |partition, commit| {
        let mut earlier = of_group(partition, commit).filter(|it| it.requested < commit.requested);
        let previous = earlier.rfind(|it| it.acknowledged.is_some());
        replace(partition, commit, last_read(partition, commit)?, previous.map(|it| it.offset))
    }),
    ("vanishes with the earlier ones", WRONG, |partition, commit| {
        replace(partition, commit, last_read(partition, commit)?, None)
    }),
    ("changes", WRONG, |partition, commit| {
        replace(partition, commit, last_read(partition, commit)?, Some(commit.offset + 1))
    }),
    ("is applied again at the end", WRONG, |partition, commit| {
        replace(partition, commit, fetches(partition, commit).next_back()?, Some(commit.offset))
    }),
    ("is read before its request", WRONG, |partition, commit| {
        let fetch = fetches(partition, commit).rfind(|at| *at < commit.requested)?;
        replace(partition, commit, fetch, Some(commit.offset))
    }),
];

fn of_group<'a>(
    partition: &'a Partition,
    commit: &'a Commit,
) -> impl DoubleEndedIterator<Item = &'a Commit> {
    partition.commits.iter().filter(|it| it.group == commit.group)
}

fn fetches<'a>(
    partition: &'a Partition,
    commit: &'a Commit,
) -> impl DoubleEndedIterator<Item = usize> {
    partition.all("committed").filter(|at| {
        let value = partition.value(*at);
        value["group"] == *commit.group && value["offsets"].get(&partition.key).is_some()
    })
}

/// Returns the last fetch of the offset. A commit has none if the next one soon replaced it.
fn last_read(partition: &Partition, commit: &Commit) -> Option<usize> {
    fetches(partition, commit).rfind(|at| {
        *at > commit.requested && partition.value(*at)["offsets"][&partition.key] == commit.offset
    })
}

/// Lets `fetch` return `offset`, unless it already does.
fn replace<'a>(
    partition: &'a Partition,
    commit: &Commit,
    fetch: usize,
    offset: Option<i64>,
) -> Option<Edited<'a>> {
    let mut mutant = partition.copy();
    let found = &mut mutant.value(fetch)["offsets"][&partition.key];
    (std::mem::replace(found, json!(offset)) != json!(offset)).then_some(())?;
    let asked_ns = int(&partition.value(fetch)["asked_ns"]);
    let mut settled = of_group(partition, commit)
        .filter(|it| it.acknowledged.is_some_and(|at| partition.time(at) <= asked_ns));
    let latest = settled.next_back().map(|it| it.requested);
    let same = || {
        of_group(partition, commit).filter(|it| Some(it.offset) == offset && it.requested < fetch)
    };
    // TCP retransmits after the heal, at intervals of at most the time since the first attempt.
    let may_be_delayed = |it: &Commit| {
        let (Some(acknowledged), Some(latest)) = (it.acknowledged, latest) else { return false };
        let (from_ns, to_ns) = (partition.time(it.requested), partition.time(acknowledged));
        partition.has_fault(from_ns, to_ns)
            && partition.time(latest) <= 2 * to_ns - from_ns + DELIVERY_NS
    };
    let rule = if (offset.is_none() && latest.is_none())
        || same().any(|it| it.acknowledged > latest)
    {
        Some("a commit may take effect at any time between its request and its response")
    } else if same().any(|it| it.acknowledged.is_none()) {
        Some("a commit without a response may take effect late")
    } else {
        same().any(may_be_delayed).then_some("an attempt that a fault delayed may follow its retry")
    };
    Some(Edited { mutant, rule })
}
