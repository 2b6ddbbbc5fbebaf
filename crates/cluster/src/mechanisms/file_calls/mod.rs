//! Intercepts a node's file system calls, to crash the node before or after a call, or to fail or
//! delay the call.
//!
//! With seccomp user notification, the kernel blocks the calling thread until the rig responds.
//! This needs neither root nor changes to the program. It exposes recovery bugs that require a
//! crash between two calls, such as a segment without its index or a checkpoint that is written but
//! not yet renamed.
//!
//! | subject | module |
//! |---|---|
//! | the intercepted calls and the seccomp filter | `filter` |
//! | decoding and responding to notifications | `stopped` |
//! | torn writes on power loss | `torn` |
//! | the supervisor thread that injects faults | `watcher` |

mod filter;
mod stopped;
mod torn;
mod watcher;

use std::collections::BTreeSet;
use std::fmt;
use std::ops::Range;
use std::str::FromStr;
use std::time::Duration;

use nix::errno::Errno;
use serde::{Deserialize, Serialize};
use uuid::Uuid;
use uuid::fmt::{Hyphenated, Simple};

pub use crate::mechanisms::file_call::FileCall;
pub(crate) use filter::install_seccomp_filter;
pub(crate) use watcher::{FileCallWatcher, Watched};

/// The timing of a crash relative to a system call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Side {
    /// The call is not executed.
    Before,
    /// Power is lost during a sync, and only the first half of the unsynced data is persisted.
    During,
    /// The call is executed but does not return to the node.
    After,
}

impl fmt::Display for Side {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Before => "before",
            Self::During => "during",
            Self::After => "after",
        })
    }
}

impl FromStr for Side {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "before" => Ok(Self::Before),
            "during" => Ok(Self::During),
            "after" => Ok(Self::After),
            _ => Err(format!("expected `before`, `during` or `after`, got `{text}`")),
        }
    }
}

/// A kind of call and a pattern for its path.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CallPattern {
    pub call: FileCall,
    /// Glob for the trailing path components. `*` matches any characters except `/`.
    pub file: String,
}

impl CallPattern {
    fn is_match(&self, call: FileCall, path: &str) -> bool {
        call == self.call && ends_like(path, &self.file)
    }
}

impl fmt::Display for CallPattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {}", self.call, self.file)
    }
}

/// The calls that trigger a fault. It fires on the first match.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AwaitedCalls {
    /// A call that matches the pattern.
    Like(CallPattern),
    /// Any of these pairs of call and file kind, as reported by [`CallSeen`].
    OfKinds(BTreeSet<(FileCall, String)>),
    /// The next call after skipping this many.
    After(u64),
}

impl AwaitedCalls {
    /// Returns true if the call matches. Invoke it once per call, because it counts skipped calls.
    fn is_triggered_by(&mut self, kind: &(FileCall, String), path: &str) -> bool {
        match self {
            Self::Like(call) => call.is_match(kind.0, path),
            Self::OfKinds(kinds) => kinds.contains(kind),
            Self::After(0) => true,
            Self::After(others) => {
                *others -= 1;
                false
            }
        }
    }
}

impl AwaitedCalls {
    /// Restricts the trigger to syncs. Returns `None` if it names no sync.
    pub fn syncs(&self) -> Option<Self> {
        match self {
            Self::Like(call) => (call.call == FileCall::Sync).then(|| self.clone()),
            Self::OfKinds(kinds) => {
                let syncs = kinds.iter().filter(|(call, _)| *call == FileCall::Sync).cloned();
                let syncs: BTreeSet<_> = syncs.collect();
                (!syncs.is_empty()).then_some(Self::OfKinds(syncs))
            }
            Self::After(_) => None,
        }
    }
}

impl fmt::Display for AwaitedCalls {
    /// Formats as `a sync of *.log`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kinds = match self {
            Self::Like(call) => return write!(f, "a {call}"),
            Self::After(others) => {
                return write!(f, "any file system call after the next {others}");
            }
            Self::OfKinds(kinds) => kinds,
        };
        for (position, (call, file)) in kinds.iter().enumerate() {
            write!(f, "{}a {call} of {file}", if position == 0 { "" } else { " or " })?;
        }
        Ok(())
    }
}

/// The call that triggered a fault.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct CallMet {
    pub call: FileCall,
    pub path: String,
}

/// The errno to return instead of executing a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum FileError {
    /// I/O error.
    Eio,
    /// No space left on device.
    Enospc,
}

impl FileError {
    pub(crate) const ALL: [Self; 2] = [Self::Eio, Self::Enospc];

    const fn number(self) -> Errno {
        match self {
            Self::Eio => Errno::EIO,
            Self::Enospc => Errno::ENOSPC,
        }
    }
}

impl fmt::Display for FileError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if *self == Self::Eio { "EIO" } else { "ENOSPC" })
    }
}

impl FromStr for FileError {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let known = Self::ALL.into_iter().find(|error| error.to_string() == text);
        known.ok_or_else(|| format!("expected EIO or ENOSPC, got `{text}`"))
    }
}

/// The fault to inject at a file system call.
#[derive(Debug)]
pub enum AtCall {
    /// Kills the node before or after the call.
    Kill(Side),
    /// Runs the power loss callback, then kills the node.
    CutPower(Side, CutPower),
    /// Fails the call without executing it.
    Fail(FileError),
    /// Delays the call, and notifies the caller that armed the fault once the delay has ended.
    Delay(Duration),
    /// Delays the call, and notifies the caller that armed the fault as soon as the delay starts.
    BeginDelay(Duration),
}

impl AtCall {
    /// Returns true if the fault causes a torn write.
    const fn tears(&self) -> bool {
        matches!(self, Self::CutPower(Side::During, _))
    }
}

/// A callback that shuts down a node's file system.
pub struct CutPower(pub(crate) Box<dyn FnOnce() -> Result<(), String> + Send>);

impl fmt::Debug for CutPower {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("CutPower")
    }
}

/// The call at which a node was killed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Crashed {
    pub side: Side,
    pub call: FileCall,
    pub path: String,
}

impl fmt::Display for Crashed {
    /// Formats with the kind of file instead of the path, as in `before rename of *.snapshot`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} of {}", self.side, self.call, kind_of(&self.path))
    }
}

/// Counters for one kind of call on one kind of file.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct CallSeen {
    pub call: FileCall,
    /// The file name, with numbers replaced by `*`. `TOPIC-*` stands for any partition directory of
    /// a non-internal topic.
    pub file: String,
    /// Number of calls.
    pub times: u64,
    /// Number of calls at which a fault was injected.
    pub struck: u64,
}

impl fmt::Display for CallSeen {
    /// Formats as `rename of *.snapshot`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {}", self.call, self.file)
    }
}

/// Returns true if the trailing components of `path` match `pattern`.
fn ends_like(path: &str, pattern: &str) -> bool {
    let names = path.match_indices('/').map(|(slash, _)| slash + 1);
    std::iter::once(0).chain(names).any(|start| matches(&path[start..], pattern))
}

fn matches(text: &str, pattern: &str) -> bool {
    let Some((before, after)) = pattern.split_once('*') else { return text == pattern };
    let Some(rest) = text.strip_prefix(before) else { return false };
    // `*` stops at `/`, so a directory pattern such as `t-*` does not match the files in it.
    let name = rest.find('/').unwrap_or(rest.len());
    (0..=name).filter(|at| rest.is_char_boundary(*at)).any(|at| matches(&rest[at..], after))
}

/// Returns the position of the first UUID in `name`, with or without hyphens.
fn uuid_in(name: &str) -> Option<Range<usize>> {
    let lengths = [Hyphenated::LENGTH, Simple::LENGTH];
    let mut ranges = (0..name.len()).flat_map(|start| lengths.map(|length| start..start + length));
    ranges.find(|position| {
        name.get(position.clone()).is_some_and(|part| Uuid::try_parse(part).is_ok())
    })
}

/// Returns the position of the Base64 UUID in `OFFSET_UUID.SUFFIX`, which is how Kafka names the
/// cached indexes of a remote segment.
fn segment_id_in(name: &str) -> Option<Range<usize>> {
    const LENGTH: usize = 22;
    let (stem, _) = name.split_once('.')?;
    let (offset, id) = stem.split_once('_')?;
    (offset.parse::<u64>().is_ok() && id.len() == LENGTH).then(|| offset.len() + 1..stem.len())
}

/// Normalizes a file name to its kind. Numbers and a UUID become `*`, and the topic in a partition
/// directory becomes `TOPIC`.
pub fn kind_of(path: &str) -> String {
    /// Suffix that Linux appends to the path of an open file that was unlinked.
    const UNLINKED: &str = " (deleted)";
    let name = path.rsplit('/').next().unwrap_or_default();
    let name = name.strip_suffix(UNLINKED).unwrap_or(name);
    let uuid = uuid_in(name).or_else(|| segment_id_in(name)).unwrap_or_default();
    let mut kind = String::with_capacity(name.len());
    for (position, letter) in name.char_indices() {
        if !(letter.is_ascii_digit() || uuid.contains(&position)) {
            kind.push(letter);
        } else if !kind.ends_with('*') {
            kind.push('*');
        }
    }
    for suffix in ["-*", "-*.*-delete", "-*.*-stray"] {
        if kind.ends_with(suffix) && !kind.starts_with("__") {
            return format!("TOPIC{suffix}");
        }
    }
    kind
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pattern_matches_trailing_path_components() {
        let path = "/data/t-0/00000000000000000042.log";
        for pattern in ["*.log", "*42.log", "t-0/*.log", "*", "data/t-*/*42.log", path] {
            assert!(ends_like(path, pattern), "{pattern}");
        }
        for pattern in ["*.index", "log", "42.log", "-0/*.log", "t-*", "data/*42.log", ""] {
            assert!(!ends_like(path, pattern), "{pattern}");
        }
    }

    #[test]
    fn file_kind_ignores_numbers_uuids_and_topic_names() {
        assert_eq!(kind_of("/data/t-0/00000000000000000042.log"), "*.log");
        assert_eq!(kind_of("/data/t-0/00000000000000000042.log (deleted)"), "*.log");
        assert_eq!(kind_of("/data/snapshot-7-12.json"), "snapshot-*-*.json");
        assert_eq!(kind_of("/data/7_3GPgeQx4Q_OwQoTv-mvSpw.index.tmp"), "*_*.index.tmp");
        assert_eq!(kind_of("/data/7_short.index"), "*_short.index");
        assert_eq!(kind_of("/data/my.topic-12"), "TOPIC-*");
        assert_eq!(kind_of("/data/__consumer_offsets-12"), "__consumer_offsets-*");
        let deleted = "/data/t-0.8faf8a73e5414a058cc399cdd8200866-delete";
        assert_eq!(kind_of(deleted), "TOPIC-*.*-delete");
        let deleted = "/data/8faf8a73-e541-4a05-8cc3-99cdd8200866-delete";
        assert_eq!(kind_of(deleted), "*-delete");
        for id in ["8faf8a73e5414a058cc399cdd8200866", "8faf8a73-e541-4a05-8cc3-99cdd8200866"] {
            assert_eq!(kind_of(&format!("/data/t-0.{id}-stray")), "TOPIC-*.*-stray");
        }
        assert_eq!(
            kind_of("/data/recovery-point-offset-checkpoint"),
            "recovery-point-offset-checkpoint"
        );
    }

    #[test]
    fn trigger_fires_after_skipping_given_number_of_calls() {
        let mut calls = AwaitedCalls::After(2);
        let kind = (FileCall::Sync, "*.log".to_owned());
        assert_eq!(
            [(); 3].map(|()| calls.is_triggered_by(&kind, "/data/t-0/7.log")),
            [false, false, true]
        );
    }

    #[test]
    fn call_and_error_names_round_trip() {
        for call in FileCall::ALL {
            assert_eq!(call.to_string().parse(), Ok(call));
        }
        for error in FileError::ALL {
            assert_eq!(error.to_string().parse(), Ok(error));
        }
        assert!("write".parse::<FileCall>().unwrap_err().contains("create, sync, rename"));
    }
}
