//! The permissions that follow from a lane's own requests, where a rule cannot decide a producer, a
//! key or a member. Unlike an excused loss, they leave the lane's model exact.
//!
//! | permission | granted by | until | counts |
//! |---|---|---|---|
//! | `forget-producer` | the deletion or expiry of a producer's last batch | its next acknowledged batch | the retries that may be appended again, and the rules that the leader broke |
//! | `compact` | an indeterminate write | a read shows where it is | the missing records of its key |
//! | `keep-member` | a failed join or leave | the group shows the lane's member alone | the rules of a sole member that the group broke |
//!
//! The verdict lists each from its cause to its last use, on one partition.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::model::permissions::{Act, Permission, Scope, Size, Waivers};

/// Counts the records of which a second copy would not be reported.
pub(crate) const UNCHECKED_RETRIES: &str = "unchecked-retries";
/// Counts the records that a read lacked, without a known successor of their key.
pub(crate) const UNCHECKED_KEYS: &str = "unchecked-keys";

/// A request or a config, with the event from which it applies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Cause {
    pub(crate) name: &'static str,
    pub(crate) index: u64,
}

/// One use of such a permission.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Exemption {
    pub(crate) act: Act,
    pub(crate) cause: Cause,
    /// The name under which the verdict counts it.
    pub(crate) what: &'static str,
    pub(crate) record: Option<u32>,
}

#[derive(Debug, Default)]
struct Uses {
    from_ns: u64,
    until_ns: u64,
    /// Each record counts once, and so does everything else that has the same name.
    counted: BTreeSet<(&'static str, Option<u32>)>,
}

/// The uses in one lane, by partition and permission.
#[derive(Debug, Default)]
pub(crate) struct Exemptions(BTreeMap<(String, Act, Cause), Uses>);

impl Exemptions {
    pub(crate) fn add(&mut self, partition: String, it: Exemption, (from_ns, now_ns): (u64, u64)) {
        let uses = self.0.entry((partition, it.act, it.cause)).or_default();
        (uses.from_ns, uses.until_ns) = (from_ns, now_ns);
        uses.counted.insert((it.what, it.record));
    }

    pub(crate) fn records(&self) -> impl Iterator<Item = u32> {
        self.0.values().flat_map(|it| &it.counted).filter_map(|it| it.1)
    }

    pub(crate) fn report(&self, lane: &str, waivers: &mut Waivers) {
        for ((partition, act, cause), uses) in &self.0 {
            let replicas = Scope::Replicas(partition.clone());
            let (scope, size) = match act {
                Act::Compact => (replicas, Size::OneKey),
                Act::KeepMember => (Scope::Group(format!("of lane {lane}")), Size::Unbounded),
                _ => (replicas, Size::OneProducer),
            };
            let draft = Permission::draft(*act, cause.name, scope, size);
            let permission = Arc::new(draft.since(cause.index, uses.from_ns).until(uses.until_ns));
            uses.counted.iter().for_each(|(what, _)| waivers.add(&permission, what, 1));
        }
    }
}
