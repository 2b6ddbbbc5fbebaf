//! Whether a reassignment of a partition can have replaced one that was still in progress.
//!
//! One that only reorders the replicas completes at once. Any other is in progress until it is
//! cancelled, until the controller responds with `NO_REASSIGNMENT_IN_PROGRESS`, or until a view
//! lacks a replica that it removes. A replacement stops counting once a later move has replaced
//! nothing.

use std::collections::BTreeSet;

use crate::lanes::rules::register::{Certainty, Register};

#[derive(Debug, Default)]
pub(crate) struct Reassignments {
    /// The target of the one that may be in progress, and whether that leaves out a replica.
    in_progress: Option<(BTreeSet<i32>, bool)>,
    pub(crate) has_replaced: bool,
}

impl Reassignments {
    /// `replicas` has the targets before this request. `None` is an assignment by the controller.
    pub(crate) fn request(
        &mut self,
        target: &[i32],
        certainty: Certainty,
        replicas: &Register<Option<Vec<i32>>>,
    ) {
        let set = |ids: &[i32]| ids.iter().copied().collect::<BTreeSet<_>>();
        let (target, before) =
            (set(target), || replicas.possible().map(|it| it.as_deref().map(set)));
        let is_move = before().any(|it| it.as_ref() != Some(&target));
        // A request in flight can arrive after this one.
        let replaces = self.in_progress.is_some() || (is_move && replicas.has_pending());
        let starts_over = is_move && certainty == Certainty::Applied;
        self.has_replaced = replaces || (self.has_replaced && !starts_over);
        if is_move {
            let removes = before().all(|it| it.is_some_and(|it| !it.is_subset(&target)));
            self.in_progress = Some((target, removes));
        }
    }

    /// Notes that the controller has no reassignment. A request in flight can still start one.
    pub(crate) fn end(&mut self, replicas: &Register<Option<Vec<i32>>>) {
        self.in_progress.take_if(|_| !replicas.has_pending());
    }

    pub(crate) fn view(&mut self, found: &[i32], replicas: &Register<Option<Vec<i32>>>) {
        self.in_progress.take_if(|(target, removes)| {
            *removes && !replicas.has_pending() && *target == found.iter().copied().collect()
        });
    }
}
