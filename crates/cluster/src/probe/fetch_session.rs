//! Repeats a [`RawConsumer`](super::RawConsumer)'s fetches in an incremental fetch session
//! (KIP-227), as the Java consumer and followers fetch.
//!
//! A request lists only the partitions whose offset or leader epoch changed, and forgets those that
//! the node no longer serves. After any failure the broker's side of the session is unknown, so the
//! next request is a full one, which also closes the old session.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use history::{FetchValue, Key};
use history::{PartitionRead, SessionFetchValue, SessionPartition};
use kafka_protocol::messages::fetch_request::ForgottenTopic;
use kafka_protocol::messages::{FetchRequest, FetchResponse};
use wire::requests::topic_name;
use wire::{Connection, WireError, requests, versions};

use super::client::{fetched_partitions, observer_address, request_timeout, target};
use crate::nodes::node::NodeSpec;
use crate::shared::batches::read_header;

/// Fetch size per partition. Only the first batch is compared.
const PARTITION_MAX_BYTES: i32 = 2 * 1024;

/// One consumer's fetch session on one broker.
#[derive(Debug, Default)]
pub struct FetchSession {
    /// Not pooled, because a broker may end a session with its connection.
    connection: Option<Connection>,
    /// 0 if the broker has created none.
    id: i32,
    /// The epoch of the next request. 0 for a full one.
    epoch: i32,
    /// The fetch offset and leader epoch that the broker has cached for each partition.
    positions: BTreeMap<Key, (i64, i32)>,
    high_watermarks: BTreeMap<Key, i64>,
}

impl FetchSession {
    /// Fetches at the positions of `plain`, which `node` has just served. Returns `None` if there is
    /// nothing to compare, or the broker rejected or throttled the request.
    ///
    /// # Errors
    /// Fails on a malformed response or after `timeout`.
    pub async fn repeat(
        &mut self,
        node: &NodeSpec,
        plain: &[FetchValue],
        timeout: Duration,
    ) -> Result<Option<SessionFetchValue>, WireError> {
        if plain.is_empty() {
            return Ok(None);
        }
        let (request, address) = (self.request(plain), observer_address(node));
        let exchange = async {
            let mut connection = match self.connection.take() {
                Some(connection) => connection,
                None => Connection::open(&address).await?,
            };
            let response = connection.send(versions::FETCH, &request).await?;
            self.connection = Some(connection);
            Ok(response)
        };
        let response = request_timeout(timeout).run(&address, exchange).await?;
        Ok(self.read(request.session_epoch, plain, &response))
    }

    fn request(&mut self, plain: &[FetchValue]) -> FetchRequest {
        // Stay at epoch 0 until a response arrives.
        let epoch = std::mem::take(&mut self.epoch);
        if epoch == 0 {
            self.positions.clear();
            self.high_watermarks.clear();
        }
        let positions = plain.iter().map(|it| (Key::from(&*it.key), (it.from, it.leader_epoch)));
        let cached = std::mem::replace(&mut self.positions, positions.collect());
        self.high_watermarks.retain(|key, _| self.positions.contains_key(key));
        let changed = self.positions.iter().filter(|(key, now)| cached.get(*key) != Some(*now));
        let changed: Vec<_> = changed
            .filter_map(|(key, (offset, epoch))| Some(target(key, *epoch)?.at(*offset)))
            .collect();
        let mut forgotten: BTreeMap<&str, Vec<i32>> = BTreeMap::new();
        let removed = cached.keys().filter(|key| !self.positions.contains_key(*key));
        for (topic, partition) in removed.filter_map(Key::split) {
            forgotten.entry(topic).or_default().push(partition);
        }
        let forgotten = forgotten.into_iter().map(|(topic, partitions)| {
            ForgottenTopic::default().with_topic(topic_name(topic)).with_partitions(partitions)
        });
        let count = i32::try_from(plain.len()).unwrap_or(1);
        requests::fetch(&changed, PARTITION_MAX_BYTES)
            .with_max_bytes(PARTITION_MAX_BYTES.saturating_mul(count))
            .with_session_id(self.id)
            .with_session_epoch(epoch)
            .with_forgotten_topics_data(forgotten.collect())
    }

    fn read(
        &mut self,
        session_epoch: i32,
        plain: &[FetchValue],
        response: &FetchResponse,
    ) -> Option<SessionFetchValue> {
        if response.error_code != 0 || response.throttle_time_ms > 0 {
            return None;
        }
        self.id = response.session_id;
        self.epoch = if self.id == 0 { 0 } else { session_epoch.checked_add(1).unwrap_or(1) };
        let (mut firsts, mut unrequested, mut is_empty) = (BTreeMap::new(), BTreeSet::new(), true);
        for (key, data) in fetched_partitions(response) {
            let records = data.records.as_deref().unwrap_or_default();
            is_empty &= records.is_empty() && data.error_code == 0;
            if !self.positions.contains_key(&key) {
                unrequested.insert(key.to_string());
            } else if data.error_code == 0 {
                firsts.insert(key.clone(), read_header(records).map(|(batch, _)| batch.first));
                self.high_watermarks.insert(key, data.high_watermark);
            } else {
                self.high_watermarks.remove(&key);
            }
        }
        let partitions = plain.iter().filter_map(|fetched| {
            let key = Key::from(&*fetched.key);
            let plain = PartitionRead {
                high_watermark: fetched.high_watermark,
                first: fetched.batches.first().map(|batch| batch.first),
            };
            let session = PartitionRead {
                high_watermark: *self.high_watermarks.get(&key)?,
                first: firsts.get(&key).copied().flatten(),
            };
            Some((fetched.key.clone(), SessionPartition { offset: fetched.from, plain, session }))
        });
        Some(SessionFetchValue {
            node: plain.first()?.node.clone(),
            requested_ns: plain.first()?.asked_ns,
            session_epoch,
            partitions: partitions.collect(),
            unrequested,
            is_empty,
        })
    }
}

#[cfg(test)]
mod tests {
    use history::Edges;
    use kafka_protocol::messages::fetch_response::{FetchableTopicResponse, PartitionData};

    use super::*;

    fn plain(offsets: &[(i32, i64)]) -> Vec<FetchValue> {
        let fetched = offsets.iter().map(|(partition, offset)| FetchValue {
            node: "n1".to_owned(),
            key: format!("t-{partition}"),
            asked_ns: 0,
            leader_epoch: 0,
            from: *offset,
            high_watermark: *offset,
            last_stable: *offset,
            log_start: 0,
            batches: Vec::new(),
            edges: Edges::default(),
        });
        fetched.collect()
    }

    fn response(high_watermarks: &[(i32, i64)]) -> FetchResponse {
        let partitions = high_watermarks.iter().map(|(partition, offset)| {
            PartitionData::default().with_partition_index(*partition).with_high_watermark(*offset)
        });
        let topic = FetchableTopicResponse::default()
            .with_topic(topic_name("t"))
            .with_partitions(partitions.collect());
        FetchResponse::default().with_session_id(9).with_responses(vec![topic])
    }

    fn summary(request: &FetchRequest) -> (i32, i32, Vec<i32>, Vec<i32>) {
        let listed = request.topics.iter().flat_map(|it| &it.partitions).map(|it| it.partition);
        let forgotten = request.forgotten_topics_data.iter().flat_map(|it| it.partitions.clone());
        (request.session_id, request.session_epoch, listed.collect(), forgotten.collect())
    }

    #[test]
    fn session_sends_only_changes_and_starts_over_after_a_lost_response() {
        let (mut session, first) = (FetchSession::default(), [(0, 5), (1, 6), (2, 7)]);
        assert_eq!(summary(&session.request(&plain(&first))), (0, 0, vec![0, 1, 2], vec![]));
        session.read(0, &plain(&first), &response(&first)).unwrap();

        let second = plain(&[(0, 5), (1, 8)]);
        assert_eq!(summary(&session.request(&second)), (9, 1, vec![1], vec![2]));
        let value = session.read(1, &second, &response(&[(1, 8), (2, 7)])).unwrap();
        let known: Vec<_> = value.partitions.values().map(|it| it.session.high_watermark).collect();
        assert_eq!((known, value.unrequested), (vec![5, 8], ["t-2".to_owned()].into()));

        assert_eq!(summary(&session.request(&second)), (9, 2, vec![], vec![]));
        assert_eq!(summary(&session.request(&second)), (9, 0, vec![0, 1], vec![]));
    }
}
