//! Members that use a client library's share consumer, with explicit acknowledgement.
//!
//! A library fetches in the background, so a poll may return records that were acquired long ago.
//! An empty poll shows that none are buffered, which leaves only the requests in flight.

use std::collections::BTreeMap;
use std::sync::Arc;

use history::lane::{AckType, AcquiredRecord, ShareDelivery, ShareEvent};

use crate::clients::api::{SHARE_REQUEST_TIMEOUT_MS, SharedRecord};
use crate::lanes::batches::{digest, record_id};
use crate::lanes::lane::Lane;
use crate::lanes::share_state::LibraryMember;
use crate::shared::thread::on_thread;

/// The maximum age of a request in flight, with a margin for a busy host.
const MAX_REQUEST_AGE_NS: u64 = (SHARE_REQUEST_TIMEOUT_MS + 2_000) * 1_000_000;

async fn blocking<T: Send + 'static>(call: impl FnOnce() -> T + Send + 'static) -> Option<T> {
    on_thread("share-consumer", call).ok()?.joined().await.ok()
}

impl Lane {
    async fn open_consumer(&mut self, member: u8) -> Option<()> {
        let (context, names) = (self.share.library.clone()?, self.names.clone());
        let (number, fresh_ns) = (self.unique(), self.brokers.journal.now_ns());
        let opening = blocking(move || {
            let (client_id, group) = (format!("{}-{number}", names.lane), names.share_group());
            context.driver.share_consumer(&context.consumer_spec(&client_id, &group), &names.topic)
        });
        let result = opening.await?;
        let consumer =
            result.inspect_err(|it| tracing::warn!("share consumer: {}", it.code)).ok()?;
        self.share
            .consumers
            .insert(member, LibraryMember { number, consumer, fresh_ns, held: vec![] });
        Some(())
    }

    pub(super) async fn poll(&mut self, member: u8) -> Option<()> {
        if !self.share.consumers.contains_key(&member) {
            self.open_consumer(member).await?;
        }
        // A consumer must acknowledge all records before it polls again.
        self.acknowledge_polled(member, &[AckType::Accept]).await;
        let state = self.share.consumers.get_mut(&member)?;
        let (consumer, started_ns) = (Arc::clone(&state.consumer), self.brokers.journal.now_ns());
        let Some(Ok(polled)) = blocking(move || consumer.poll()).await else {
            return self.close_consumer(member).await;
        };
        if polled.is_empty() {
            state.fresh_ns = state.fresh_ns.max(started_ns.saturating_sub(MAX_REQUEST_AGE_NS));
        }
        let mut partitions: BTreeMap<i32, Vec<_>> = BTreeMap::new();
        for SharedRecord { partition, offset, epoch, count, payload } in polled {
            let (id, digest) = (record_id(&self.names.lane, &payload), digest(&payload));
            let record = AcquiredRecord { offset, id, digest, epoch, count };
            partitions.entry(partition).or_default().push(record);
            state.held.push((partition, offset));
        }
        let (session, sent_ns) = (state.number, state.fresh_ns);
        for (partition, records) in partitions {
            let delivery = ShareDelivery { session, partition, sent_ns, leader: None, records };
            self.record_share(ShareEvent::Delivered(delivery));
        }
        Some(())
    }

    /// Releases a record instead of keeping or renewing it, because the next poll would return it
    /// again without a new acquisition. Returns true if any partition confirmed.
    pub(super) async fn acknowledge_polled(
        &mut self,
        member: u8,
        types: &[AckType],
    ) -> Option<bool> {
        let state = self.share.consumers.get_mut(&member).filter(|it| !it.held.is_empty())?;
        let mut types = types.iter().copied().cycle();
        let (mut kinds, mut partitions) = (Vec::new(), BTreeMap::<i32, Vec<_>>::new());
        for (partition, offset) in std::mem::take(&mut state.held) {
            let kind = types.next().filter(|it| matches!(it, AckType::Accept | AckType::Reject));
            let kind = kind.unwrap_or(AckType::Release);
            kinds.push(kind);
            partitions.entry(partition).or_default().push((offset, kind));
        }
        let (session, consumer) = (state.number, Arc::clone(&state.consumer));
        let sent_ns = self.brokers.journal.now_ns();
        let confirmed = blocking(move || consumer.acknowledge(&kinds)).await;
        for (partition, offsets) in partitions {
            let is_confirmed = confirmed.as_ref().is_some_and(|it| it.contains(&partition));
            let error = (!is_confirmed).then(|| "not confirmed".to_owned());
            self.record_share(ShareEvent::Acknowledged {
                session,
                partition,
                sent_ns,
                offsets,
                error,
            });
        }
        Some(confirmed.is_some_and(|it| !it.is_empty()))
    }

    pub(super) async fn close_consumer(&mut self, member: u8) -> Option<()> {
        let LibraryMember { number, consumer, .. } = self.share.consumers.remove(&member)?;
        blocking(move || consumer.close()).await;
        self.record_share(ShareEvent::Closed { session: number, was_alive: false });
        Some(())
    }
}
