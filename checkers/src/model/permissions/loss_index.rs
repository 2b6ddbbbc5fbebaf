//! Finds a replica's permission to lack committed records, for checkers that ask once per sample.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::{Act, Periods, Permission, Permissions, Subject};

/// The permissions for [`Act::LOSSES`] on one partition. A replica's are indexed on first use.
pub(crate) struct LossIndex<'a> {
    permissions: &'a Permissions<'a>,
    partition: &'a str,
    by_node: BTreeMap<&'a str, [Periods<'a>; Act::LOSSES.len()]>,
}

impl<'a> LossIndex<'a> {
    pub(crate) const fn new(permissions: &'a Permissions<'a>, partition: &'a str) -> Self {
        Self { permissions, partition, by_node: BTreeMap::new() }
    }

    /// Like [`Permissions::any`] for the replica on `node`, in logarithmic time.
    pub(crate) fn find(
        &mut self,
        node: &'a str,
        from_ns: u64,
        to_ns: u64,
    ) -> Option<&'a Arc<Permission>> {
        let (permissions, subject) =
            (self.permissions, Subject::Replica { partition: self.partition, node });
        let index = || Act::LOSSES.map(|act| permissions.periods(&[act], subject));
        let by_act = self.by_node.entry(node).or_insert_with(index);
        by_act.iter().find_map(|periods| periods.first_overlapping(from_ns, to_ns))
    }
}
