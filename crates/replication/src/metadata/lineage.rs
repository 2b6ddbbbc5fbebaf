//! The topics that an image's latest records have changed, so that a broker need not compare all.
//!
//! The changes form a list, newest first, whose tail a copy of the image shares. An image descends from
//! another if the other's newest link is in its list. The list starts anew after [`MAX_LINKS`] changes,
//! and with a snapshot. An older image is then not found, which costs one comparison of all topics.

use std::collections::BTreeSet;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use crate::types::TopicId;

/// Bounds the memory, and the recursion when a list is dropped.
const MAX_LINKS: usize = 1_000;

/// How an image came about. That is no part of its value, so all lineages are equal.
#[derive(Clone, Default)]
pub(super) struct Lineage(Arc<Link>);

#[derive(Default)]
struct Link {
    length: usize,
    /// The changed topic, and the lineage before that change.
    change: Option<(TopicId, Lineage)>,
}

impl Lineage {
    pub(super) fn push(&mut self, topic: TopicId) {
        let length = self.0.length + 1;
        *self = if length > MAX_LINKS {
            Self::default()
        } else {
            Self(Arc::new(Link { length, change: Some((topic, self.clone())) }))
        };
    }

    /// Returns the topics that have changed since `ancestor`, or `None` if that is not known.
    pub(super) fn since(&self, ancestor: &Self) -> Option<BTreeSet<TopicId>> {
        let (mut lineage, mut topics) = (self, BTreeSet::new());
        while !Arc::ptr_eq(&lineage.0, &ancestor.0) {
            let (topic, before) = lineage.0.change.as_ref()?;
            topics.insert(*topic);
            lineage = before;
        }
        Some(topics)
    }
}

impl PartialEq for Lineage {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for Lineage {}

impl Hash for Lineage {
    fn hash<H: Hasher>(&self, _: &mut H) {}
}

impl fmt::Debug for Lineage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Lineage").finish_non_exhaustive()
    }
}
