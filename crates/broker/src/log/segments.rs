//! The segments of a log, in a persistent map, so that a fork copies none of them.

use std::ops::Deref;
use std::sync::OnceLock;

use replication::types::Offset;
use rpds::RedBlackTreeMapSync;

use crate::log::segment::LogSegment;

/// The segments by base offset. The last one is active.
#[derive(Clone, Debug, Default)]
pub(super) struct Segments {
    by_base: RedBlackTreeMapSync<Offset, LogSegment>,
    /// The size of all but the active segment. It is computed again only after [`Self::get_mut`].
    closed_bytes: OnceLock<u64>,
}

impl Deref for Segments {
    type Target = RedBlackTreeMapSync<Offset, LogSegment>;

    fn deref(&self) -> &Self::Target {
        &self.by_base
    }
}

impl Segments {
    pub(super) fn len(&self) -> usize {
        self.by_base.size()
    }

    pub(super) fn bytes(&self) -> u64 {
        let closed = || self.values().rev().skip(1).map(|it| it.size).sum();
        self.closed_bytes.get_or_init(closed) + self.active_bytes()
    }

    fn active_bytes(&self) -> u64 {
        self.last().map_or(0, |(_, active)| active.size)
    }

    pub(super) fn active_mut(&mut self) -> Option<&mut LogSegment> {
        let base = *self.last()?.0;
        self.by_base.get_mut(&base)
    }

    pub(super) fn get_mut(&mut self, base: Offset) -> Option<&mut LogSegment> {
        self.closed_bytes.take();
        self.by_base.get_mut(&base)
    }

    /// Adds `segment`, or replaces the one with its base offset.
    pub(super) fn insert(&mut self, segment: LogSegment) {
        let bytes = self.bytes() + segment.size - self.get(&segment.base).map_or(0, |it| it.size);
        self.by_base.insert_mut(segment.base, segment);
        self.closed_bytes = (bytes - self.active_bytes()).into();
    }

    pub(super) fn remove(&mut self, base: Offset) -> Option<LogSegment> {
        let segment = self.get(&base)?.clone();
        let bytes = self.bytes() - segment.size;
        self.by_base.remove_mut(&base);
        self.closed_bytes = (bytes - self.active_bytes()).into();
        Some(segment)
    }
}
