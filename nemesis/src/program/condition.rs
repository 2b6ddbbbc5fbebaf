//! The conditions of `await` and `expect` steps, such as `leader of t-0 is not L`.

use std::time::Duration;

use history::Key;

use crate::nodes::selector::{Selector, key_of, nodes};

/// A condition on cluster state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Condition {
    /// One of these nodes leads the partition. An empty list means it has no leader.
    LeaderIs(Key, Vec<Selector>),
    /// The partition has a leader, and it is none of these nodes.
    LeaderIsNot(Key, Vec<Selector>),
    /// The ISR is exactly these nodes.
    IsrIs(Key, Vec<Selector>),
    /// The ISR contains all of these nodes.
    IsrHas(Key, Vec<Selector>),
    /// The ISR contains none of these nodes.
    IsrLacks(Key, Vec<Selector>),
    /// The partition has this leader epoch.
    EpochIs(Key, i32),
    /// All of these nodes respond to requests.
    Respond(Vec<Selector>),
    /// Every responding broker lists these nodes as alive.
    Alive(Vec<Selector>),
    /// At least one responding broker lists none of these nodes as alive.
    Fenced(Vec<Selector>),
    /// The partition's replicas on these nodes have reached this offset.
    Reached(OffsetKind, Key, Vec<Selector>, i64),
    /// The leader's high watermark has reached its log end offset as first sampled during the wait.
    Commits(Key),
    /// The logs on these nodes have reached the leader's log end offset as first sampled.
    CatchesUp(Key, Vec<Selector>),
    /// The leader returns this offset for the first record no older than the given age.
    Finds(Key, Duration, i64),
    /// The leader's log has no record at this offset, but a consumer can read past it.
    Compacted(Key, i64),
    /// A `read_committed` consumer of the leader ends with the value at this offset for this record
    /// key, or with none.
    KeyIs(Key, String, Option<i64>),
    /// The fault with this step label has intercepted a message.
    Intercepted(String),
}

impl Condition {
    /// Returns the partition that the condition is about.
    pub const fn key(&self) -> Option<&Key> {
        match self {
            Self::LeaderIs(key, _)
            | Self::LeaderIsNot(key, _)
            | Self::IsrIs(key, _)
            | Self::IsrHas(key, _)
            | Self::IsrLacks(key, _)
            | Self::Reached(_, key, ..)
            | Self::EpochIs(key, _)
            | Self::Finds(key, ..)
            | Self::Compacted(key, _)
            | Self::KeyIs(key, ..)
            | Self::CatchesUp(key, _)
            | Self::Commits(key) => Some(key),
            Self::Respond(_) | Self::Alive(_) | Self::Fenced(_) | Self::Intercepted(_) => None,
        }
    }

    /// Returns the condition's node selectors.
    pub fn who(&self) -> &[Selector] {
        match self {
            Self::LeaderIs(_, who)
            | Self::LeaderIsNot(_, who)
            | Self::IsrIs(_, who)
            | Self::IsrHas(_, who)
            | Self::IsrLacks(_, who)
            | Self::Respond(who)
            | Self::Alive(who)
            | Self::Fenced(who)
            | Self::CatchesUp(_, who)
            | Self::Reached(_, _, who, _) => who,
            Self::Intercepted(_)
            | Self::EpochIs(..)
            | Self::Commits(_)
            | Self::Finds(..)
            | Self::KeyIs(..)
            | Self::Compacted(..) => &[],
        }
    }
}

/// The replica offset that a condition tests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OffsetKind {
    LogEnd,
    HighWatermark,
}

/// Parses the condition of an `expect` step.
///
/// # Errors
/// Fails on invalid syntax, or if no anomaly corresponds to a violation of the condition.
pub(super) fn expectable_condition(words: &[&str]) -> Result<Condition, String> {
    match condition(words)? {
        Condition::EpochIs(..)
        | Condition::Respond(_)
        | Condition::Alive(_)
        | Condition::Fenced(_)
        | Condition::Intercepted(_)
        | Condition::Compacted(..)
        | Condition::CatchesUp(..)
        | Condition::Reached(OffsetKind::LogEnd, ..) => {
            Err("`expect` does not support this condition; use `await`".into())
        }
        condition => Ok(condition),
    }
}

/// Parses a duration such as `500ms` or `1m30s`.
pub(crate) fn duration_of(word: &str) -> Result<Duration, String> {
    humantime::parse_duration(word)
        .map_err(|_| format!("`{word}` is not a time; use for example 500ms, 5s, 2m or 1h"))
}

/// Parses a non-negative offset.
pub(super) fn offset_of(word: &str) -> Result<i64, String> {
    let offset = word.parse().ok().filter(|offset| *offset >= 0);
    offset.ok_or_else(|| format!("`{word}` is not an offset"))
}

/// Parses a tokenized condition.
pub(super) fn condition(words: &[&str]) -> Result<Condition, String> {
    Ok(match words {
        ["leader", "of", key, "is", "none"] => Condition::LeaderIs(key_of(key)?, Vec::new()),
        ["leader", "of", key, "is", "not", rest @ ..] => {
            Condition::LeaderIsNot(key_of(key)?, nodes(rest)?)
        }
        ["leader", "of", key, "is", rest @ ..] => Condition::LeaderIs(key_of(key)?, nodes(rest)?),
        ["isr", "of", key, "is", rest @ ..] => Condition::IsrIs(key_of(key)?, nodes(rest)?),
        ["isr", "of", key, "has", rest @ ..] => Condition::IsrHas(key_of(key)?, nodes(rest)?),
        ["isr", "of", key, "lacks", rest @ ..] => Condition::IsrLacks(key_of(key)?, nodes(rest)?),
        ["epoch", "of", key, "is", epoch] => {
            let number = epoch.parse().map_err(|_| format!("`{epoch}` is not a leader epoch"))?;
            Condition::EpochIs(key_of(key)?, number)
        }
        ["hw", "of", key, "reaches", "end"] => Condition::Commits(key_of(key)?),
        ["leo", "of", key, "on", on @ .., "reaches", "end"] => {
            Condition::CatchesUp(key_of(key)?, nodes(on)?)
        }
        [mark @ ("leo" | "hw"), "of", key, "on", on @ .., "reaches", offset] => {
            let mark = if *mark == "hw" { OffsetKind::HighWatermark } else { OffsetKind::LogEnd };
            Condition::Reached(mark, key_of(key)?, nodes(on)?, offset_of(offset)?)
        }
        ["lookup", "of", key, "since", age, "finds", offset] => {
            Condition::Finds(key_of(key)?, duration_of(age)?, offset_of(offset)?)
        }
        ["offset", offset, "of", key, "is", "compacted"] => {
            Condition::Compacted(key_of(key)?, offset_of(offset)?)
        }
        ["key", name, "of", key, "is", "at", "offset", offset] => {
            Condition::KeyIs(key_of(key)?, (*name).to_owned(), Some(offset_of(offset)?))
        }
        ["key", name, "of", key, "is", "absent"] => {
            Condition::KeyIs(key_of(key)?, (*name).to_owned(), None)
        }
        [rest @ .., "intercepted"] => Condition::Intercepted(rest.join(" ")),
        [rest @ .., "are" | "is", "alive"] => Condition::Alive(nodes(rest)?),
        [rest @ .., "are" | "is", "fenced"] => Condition::Fenced(nodes(rest)?),
        [rest @ .., "respond" | "responds"] => Condition::Respond(nodes(rest)?),
        _ => {
            return Err(
                "expected `leader of PARTITION is [not] NODES`, `leader of PARTITION is none`, \
                 `isr of PARTITION is|has|lacks NODES`, `epoch of PARTITION is N`, \
                 `hw of PARTITION reaches end`, `leo|hw of PARTITION on NODES reaches OFFSET`, \
                 `leo of PARTITION on NODES reaches end`, \
                 `lookup of PARTITION since TIME finds OFFSET`, \
                 `offset OFFSET of PARTITION is compacted`, \
                 `key NAME of PARTITION is at offset OFFSET|absent`, `NODES respond`, \
                 `NODES are alive|fenced` or `RULE intercepted`"
                    .into(),
            );
        }
    })
}
