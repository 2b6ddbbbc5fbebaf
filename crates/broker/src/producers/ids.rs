//! Allocates producer IDs from blocks assigned by the controller.

use std::sync::Arc;

use async_trait::async_trait;
use thiserror::Error;
use tokio::sync::Mutex;

/// A source of producer ID blocks.
#[async_trait]
pub trait Blocks: Send + Sync + 'static {
    /// Returns the first ID and the length of a new block.
    async fn next(&self) -> Result<(i64, i64), NoBlock>;
}

/// No block is currently available.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("cannot allocate a producer ID block: {0}")]
pub struct NoBlock(pub String);

/// An allocator of unique producer IDs.
pub struct ProducerIds {
    blocks: Arc<dyn Blocks>,
    /// The next ID and the block's exclusive end. Locked while requesting a block, so that only one
    /// request is in flight.
    left: Mutex<(i64, i64)>,
}

impl std::fmt::Debug for ProducerIds {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("ProducerIds")
    }
}

impl ProducerIds {
    pub(crate) fn new(blocks: Arc<dyn Blocks>) -> Self {
        Self { blocks, left: Mutex::new((0, 0)) }
    }

    /// Returns an unused ID, requesting a new block if needed.
    pub(crate) async fn next(&self) -> Result<i64, NoBlock> {
        let mut left = self.left.lock().await;
        if left.0 == left.1 {
            let (first, count) = self.blocks.next().await?;
            *left = (first, first + count);
        }
        let id = left.0;
        left.0 += 1;
        Ok(id)
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use std::sync::atomic::{AtomicI64, Ordering};

    use super::*;

    #[derive(Default)]
    pub(crate) struct TwoEach(AtomicI64);

    #[async_trait]
    impl Blocks for TwoEach {
        async fn next(&self) -> Result<(i64, i64), NoBlock> {
            match self.0.fetch_add(1, Ordering::Relaxed) {
                2 => Err(NoBlock("the controller is unavailable".to_owned())),
                block => Ok((block * 10, 2)),
            }
        }
    }

    #[tokio::test]
    async fn ids_are_allocated_from_blocks_and_errors_propagate() {
        let ids = ProducerIds::new(Arc::new(TwoEach::default()));
        let mut given = Vec::new();
        for _ in 0..4 {
            given.push(ids.next().await.unwrap());
        }
        assert_eq!(given, [0, 1, 10, 11]);
        assert!(ids.next().await.is_err());
        assert_eq!(ids.next().await, Ok(30));
    }

    /// The ID after a block's end belongs to another broker.
    #[test]
    fn exhausted_block_is_replaced() {
        use futures_util::FutureExt as _;

        let ids = ProducerIds::new(Arc::new(TwoEach::default()));
        assert_eq!([(); 3].map(|()| ids.next().now_or_never().unwrap().unwrap()), [0, 1, 10]);
    }
}
