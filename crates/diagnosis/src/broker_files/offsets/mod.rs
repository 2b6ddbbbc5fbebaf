//! Compares the offsets that broker files state about one partition.
//!
//! A [`Table`] has the log start, each replica's log ends and high watermarks, the start of each
//! epoch, and each group's commit. Records are gone, or about to be, where one of these fails:
//!
//! | inequality | otherwise |
//! |---|---|
//! | log end before an epoch ≤ start of that epoch | the election discards the rest |
//! | high watermark before an epoch ≤ start of that epoch | those records were committed |
//! | follower's log end ≤ leader's log end | the leader lacks the rest |
//! | log start ≤ commit | retention overtook the group |
//! | commit ≤ log end | the log lost what the group had read |
//!
//! # Invariants
//!
//! - Any line may be missing, so a value is entered only if the lines that are present date it.
//! - An inequality that lacks a value is a [`Missing`], and never counts as one that holds.

mod commits;
mod missing;
mod table;

pub(super) use self::commits::commit_risks;
pub use self::missing::Missing;
pub(super) use self::missing::missing;
pub(super) use self::table::{Table, Tail};
