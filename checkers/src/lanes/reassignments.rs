//! Whether a reassignment of a partition can have replaced one that was still in progress.
//!
//! One that only reorders the replicas completes at once. Any other is in progress until it is
//! cancelled, or until a view lacks a replica that it removes.

use std::collections::BTreeSet;

use super::register::{Certainty, Register};

#[derive(Debug, Default)]
pub(super) struct Reassignments {
    /// The target of the one that may be in progress, and whether that leaves out a replica.
    in_progress: Option<(BTreeSet<i32>, bool)>,
    pub(super) has_replaced: bool,
}

impl Reassignments {
    /// `replicas` has the targets before this request. `None` is an assignment by the controller.
    pub(super) fn request(&mut self, target: &[i32], replicas: &Register<Option<Vec<i32>>>) {
        let set = |ids: &[i32]| ids.iter().copied().collect::<BTreeSet<_>>();
        let (target, before) =
            (set(target), || replicas.possible().map(|it| it.as_deref().map(set)));
        let is_move = before().any(|it| it.as_ref() != Some(&target));
        // A request in flight can arrive after this one.
        self.has_replaced |= self.in_progress.is_some() || (is_move && replicas.has_pending());
        if is_move {
            let removes = before().all(|it| it.is_some_and(|it| !it.is_subset(&target)));
            self.in_progress = Some((target, removes));
        }
    }

    pub(super) fn cancel(&mut self, certainty: Certainty, replicas: &Register<Option<Vec<i32>>>) {
        self.in_progress.take_if(|_| certainty == Certainty::Applied && !replicas.has_pending());
    }

    pub(super) fn view(&mut self, found: &[i32], replicas: &Register<Option<Vec<i32>>>) {
        self.in_progress.take_if(|(target, removes)| {
            *removes && !replicas.has_pending() && *target == found.iter().copied().collect()
        });
    }
}
