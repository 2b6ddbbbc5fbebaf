//! A consumer without a client library. It records the batches that a leader returns together with
//! the high watermark in the same response, and sends invalid fetches that a leader must reject.
//!
//! | request | required response |
//! |---|---|
//! | a fetch at the current position | only records below the response's high watermark (R34) |
//! | a fetch with the previous leader epoch | `FENCED_LEADER_EPOCH` (R31) |
//! | a fetch with a future leader epoch | `UNKNOWN_LEADER_EPOCH` (R31) |
//! | a fetch far past the log end | `OFFSET_OUT_OF_RANGE` |
//!
//! The requests share a connection, so one process handles them in this order.
//!
//! A consumer of followers (KIP-392) sends only the first.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use history::{Edges, FetchValue, Key, SERVED};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::FetchResponse;
use wire::requests::FetchPosition;
use wire::{Connection, Pool, WireError, error_name, requests};

use super::client::{fetched_partitions, observer_address, request_timeout, target};
use super::offsets::LogOffset;
use super::view::{metadata_request, read_metadata};
use super::{offsets, versions};
use crate::nodes::node::NodeSpec;
use crate::shared::batches::read_batches;

/// Fetch size per partition: enough to reach the high watermark while adding little load.
const MAX_BYTES: i32 = 16 * 1024;
/// Maximum lag in offsets. Beyond it, the consumer skips to the high watermark, which is the
/// boundary under test.
const MAX_LAG: i64 = 200;
/// Distance to add to an offset to get past the log end. No log grows this much between two
/// requests.
const FAR_OFFSET: i64 = 1 << 40;
const FAR_EPOCH: i32 = 1_000_000;

/// A consumer that follows the high watermarks of the partitions that one node leads.
#[derive(Debug, Default)]
pub struct RawConsumer {
    /// The next fetch offset of each partition.
    positions: BTreeMap<Key, i64>,
    reads_followers: bool,
}

impl RawConsumer {
    /// Creates a consumer of the partitions that a node follows, instead of those that it leads.
    pub fn of_followers() -> Self {
        Self { reads_followers: true, ..Self::default() }
    }

    /// Fetches once from each of these partitions that `node` leads. Omits partitions that return
    /// an error, as after a change of leader or epoch.
    ///
    /// # Errors
    /// Fails on a malformed response or after `timeout`.
    pub async fn fetch(
        &mut self,
        node: &NodeSpec,
        keys: &[Key],
        timeout: Duration,
    ) -> Result<Vec<FetchValue>, WireError> {
        let fetched = self.fetch_with_records(node, keys, timeout).await?;
        Ok(fetched.into_iter().map(|(value, _)| value).collect())
    }

    /// Like [`Self::fetch`], and also returns the bytes of each partition's batches.
    pub async fn fetch_with_records(
        &mut self,
        node: &NodeSpec,
        keys: &[Key],
        timeout: Duration,
    ) -> Result<Vec<(FetchValue, Bytes)>, WireError> {
        let address = observer_address(node);
        let exchange =
            async { self.poll(&mut *Pool::shared().lease(&address).await?, node, keys).await };
        request_timeout(timeout).run(&address, exchange).await
    }

    async fn poll(
        &mut self,
        connection: &mut Connection,
        node: &NodeSpec,
        keys: &[Key],
    ) -> Result<Vec<(FetchValue, Bytes)>, WireError> {
        let metadata = connection.send(versions::METADATA, &metadata_request(keys)).await?;
        let epochs: BTreeMap<Key, i32> = read_metadata(&metadata)
            .keys
            .into_iter()
            .filter(|(_, view)| {
                let leads = view.leader == Some(node.name);
                if self.reads_followers {
                    !leads && view.replicas.contains(&node.name)
                } else {
                    leads
                }
            })
            .map(|(key, view)| (key, view.leader_epoch))
            .collect();
        let mut response = send_fetch(connection, &self.positions_of(&epochs), MAX_BYTES).await?;
        if self.reset_out_of_range(connection, &response, &epochs).await? {
            // Fetch again now, because retention could delete the records at the new position
            // before the next poll.
            response = send_fetch(connection, &self.positions_of(&epochs), MAX_BYTES).await?;
        }
        let mut positions = self.positions_of(&epochs);
        let mut served = served(&response, node, &positions);
        positions.retain(|key, _| served.contains_key(*key) && !self.reads_followers);
        // Send the invalid fetches. The node has just accepted these leader epochs, and epochs
        // never decrease, so any lower epoch is certain to be stale.
        for invalid in
            [InvalidFetch::StaleEpoch, InvalidFetch::FutureEpoch, InvalidFetch::PastLogEnd]
        {
            let response = send_fetch(connection, &invalid.positions(&positions), 1).await?;
            for (key, data) in fetched_partitions(&response) {
                if let Some(fetched) = served.get_mut(&key) {
                    *invalid.result_field(&mut fetched.edges) = Some(code_name(data.error_code));
                }
            }
        }
        for (key, fetched) in &served {
            let next = fetched.batches.last().map_or(fetched.from, |batch| batch.last + 1);
            let is_lagging = fetched.high_watermark - next > MAX_LAG;
            let next = if is_lagging { fetched.high_watermark } else { next };
            self.positions.insert(key.clone(), next.max(fetched.log_start));
        }
        let with_records = fetched_partitions(&response).filter_map(|(key, data)| {
            Some((served.remove(&key)?, data.records.clone().unwrap_or_default()))
        });
        Ok(with_records.collect())
    }

    fn positions_of<'a>(&self, epochs: &'a BTreeMap<Key, i32>) -> Positions<'a> {
        let positions = epochs.iter().filter_map(|(key, epoch)| {
            let offset = self.positions.get(key).copied().unwrap_or(0);
            Some((key, target(key, *epoch)?.at(offset)))
        });
        positions.collect()
    }

    /// Moves each partition that returned `OFFSET_OUT_OF_RANGE` to its high watermark. Retention,
    /// `DeleteRecords`, truncation and topic recreation all cause that error, and the response
    /// need not contain valid offsets. Returns true if any partition was out of range.
    async fn reset_out_of_range(
        &mut self,
        connection: &mut Connection,
        response: &FetchResponse,
        epochs: &BTreeMap<Key, i32>,
    ) -> Result<bool, WireError> {
        let out_of_range: Vec<_> = fetched_partitions(response)
            .filter(|(_, data)| data.error_code == ResponseError::OffsetOutOfRange.code())
            .filter_map(|(key, _)| epochs.get_key_value(&key))
            .map(|(key, epoch)| (key, *epoch))
            .collect();
        if out_of_range.is_empty() {
            return Ok(false);
        }
        // A follower does not report its high watermark in `ListOffsets`.
        let latest = if self.reads_followers { LogOffset::End } else { LogOffset::HighWatermark };
        let request = offsets::request(out_of_range, latest);
        let latest =
            offsets::read(&connection.send(versions::FENCED_LIST_OFFSETS, &request).await?);
        self.positions
            .extend(latest.into_iter().filter_map(|(key, offset)| Some((key, offset.ok()?))));
        Ok(true)
    }
}

type Positions<'a> = BTreeMap<&'a Key, FetchPosition<'a>>;

/// A Fetch that a leader must reject.
#[derive(Clone, Copy)]
enum InvalidFetch {
    StaleEpoch,
    FutureEpoch,
    PastLogEnd,
}

impl InvalidFetch {
    fn positions<'a>(self, valid: &Positions<'a>) -> Positions<'a> {
        let mut positions = valid.clone();
        positions.retain(|_, position| {
            // A broker need not check an epoch of -1, nor any epoch if it reports none itself.
            let epoch = &mut position.target.leader_epoch;
            match self {
                Self::StaleEpoch if *epoch > 0 => *epoch -= 1,
                Self::FutureEpoch if *epoch >= 0 => *epoch = epoch.saturating_add(FAR_EPOCH),
                Self::StaleEpoch | Self::FutureEpoch => return false,
                Self::PastLogEnd => position.offset += FAR_OFFSET,
            }
            true
        });
        positions
    }

    const fn result_field(self, edges: &mut Edges) -> &mut Option<String> {
        match self {
            Self::StaleEpoch => &mut edges.older_epoch,
            Self::FutureEpoch => &mut edges.newer_epoch,
            Self::PastLogEnd => &mut edges.beyond_end,
        }
    }
}

async fn send_fetch(
    connection: &mut Connection,
    positions: &Positions<'_>,
    partition_max_bytes: i32,
) -> Result<FetchResponse, WireError> {
    if positions.is_empty() {
        return Ok(FetchResponse::default());
    }
    let positions: Vec<_> = positions.values().copied().collect();
    let max_bytes = partition_max_bytes.saturating_mul(i32::try_from(positions.len()).unwrap_or(1));
    let request = requests::fetch(&positions, partition_max_bytes).with_max_bytes(max_bytes);
    connection.send(versions::FENCED_FETCH, &request).await
}

/// Converts each successful partition of a Fetch response to a history value. The request time is
/// left at 0 for the caller to set.
fn served(
    response: &FetchResponse,
    node: &NodeSpec,
    positions: &Positions<'_>,
) -> BTreeMap<Key, FetchValue> {
    fetched_partitions(response)
        .filter(|(_, data)| data.error_code == 0)
        .filter_map(|(key, data)| {
            let position = positions.get(&key)?;
            let fetched = FetchValue {
                node: node.name.to_string(),
                key: key.to_string(),
                asked_ns: 0,
                leader_epoch: position.target.leader_epoch,
                from: position.offset,
                high_watermark: data.high_watermark,
                last_stable: data.last_stable_offset,
                log_start: data.log_start_offset,
                batches: data.records.as_deref().map_or_default(read_batches),
                edges: Edges::default(),
            };
            Some((key, fetched))
        })
        .collect()
}

/// Returns the name of an error code, or `NONE` for success.
fn code_name(code: i16) -> String {
    ResponseError::try_from_code(code).map_or_else(|| SERVED.to_owned(), error_name)
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use kafka_protocol::messages::fetch_response::{FetchableTopicResponse, PartitionData};
    use kafka_protocol::messages::list_offsets_response::{
        ListOffsetsPartitionResponse, ListOffsetsTopicResponse,
    };
    use kafka_protocol::messages::metadata_response::{
        MetadataResponsePartition, MetadataResponseTopic,
    };
    use kafka_protocol::messages::{ApiKey, FetchRequest, ListOffsetsResponse, MetadataResponse};
    use wire::mock::{MockBroker, Received, Reply};
    use wire::requests::topic_name;

    use super::*;
    use crate::shared::batches::tests::{batch, mark};

    /// Mocks broker n2 as the leader of `t-0` with offsets 50 to 60. A fetch at any other offset
    /// returns `error`.
    fn respond(request: &Received, error: ResponseError) -> anyhow::Result<Reply> {
        let name = topic_name("t");
        match request.api {
            ApiKey::Metadata => {
                let partition = MetadataResponsePartition::default()
                    .with_leader_id(2.into())
                    .with_leader_epoch(3);
                let topic = MetadataResponseTopic::default()
                    .with_name(Some(name))
                    .with_partitions(vec![partition]);
                request.reply(&MetadataResponse::default().with_topics(vec![topic]))
            }
            ApiKey::ListOffsets => {
                let partition = ListOffsetsPartitionResponse::default().with_offset(60);
                let topic = ListOffsetsTopicResponse::default()
                    .with_name(name)
                    .with_partitions(vec![partition]);
                request.reply(&ListOffsetsResponse::default().with_topics(vec![topic]))
            }
            _ => {
                let data =
                    match request.decode::<FetchRequest>()?.topics[0].partitions[0].fetch_offset {
                        50..=60 => PartitionData::default().with_high_watermark(60),
                        _ => PartitionData::default()
                            .with_high_watermark(-1)
                            .with_error_code(error.code()),
                    };
                let topic =
                    FetchableTopicResponse::default().with_topic(name).with_partitions(vec![data]);
                request.reply(&FetchResponse::default().with_responses(vec![topic]))
            }
        }
    }

    #[tokio::test]
    async fn position_is_reset_only_after_offset_out_of_range() {
        let (node, keys) = (NodeSpec::sample(2, Path::new("/n2")), [Key::from("t-0")]);
        for (position, error, expected) in [
            (0, ResponseError::OffsetOutOfRange, Some(60)),
            (99, ResponseError::OffsetOutOfRange, Some(60)),
            (55, ResponseError::OffsetOutOfRange, Some(55)),
            (99, ResponseError::OffsetNotAvailable, None),
        ] {
            let broker = MockBroker::start(move |request| respond(request, error)).await.unwrap();
            let mut connection = Connection::open(broker.address()).await.unwrap();
            let mut consumer = RawConsumer {
                positions: [(keys[0].clone(), position)].into(),
                reads_followers: false,
            };
            let fetched = consumer.poll(&mut connection, &node, &keys).await.unwrap();
            assert_eq!(
                fetched.first().map(|(fetch, _)| fetch.from),
                expected,
                "{position}, {error}"
            );
        }
    }

    #[test]
    fn wrong_epochs_are_sent_only_to_a_leader_that_reports_its_epoch() {
        let key = Key::from("t-0");
        for (epoch, expected) in [
            (-1, [None, None, Some(-1)]),
            (0, [None, Some(FAR_EPOCH), Some(0)]),
            (1, [Some(0), Some(1 + FAR_EPOCH), Some(1)]),
        ] {
            let valid = [(&key, target(&key, epoch).unwrap().at(7))].into();
            let sent =
                [InvalidFetch::StaleEpoch, InvalidFetch::FutureEpoch, InvalidFetch::PastLogEnd]
                    .map(|it| it.positions(&valid).get(&key).map(|sent| sent.target.leader_epoch));
            assert_eq!(sent, expected);
        }
    }

    #[test]
    fn error_codes_map_to_kafka_names() {
        assert_eq!(code_name(0), "NONE");
        assert_eq!(code_name(1), "OFFSET_OUT_OF_RANGE");
        assert_eq!(code_name(74), "FENCED_LEADER_EPOCH");
        assert_eq!(code_name(75), "UNKNOWN_LEADER_EPOCH");
    }

    #[test]
    fn batches_are_recorded_and_failed_partitions_are_omitted() {
        let node = NodeSpec::sample(2, Path::new("/n2"));
        let keys = ["t-0", "t-1"].map(Key::from);
        let positions = keys.iter().map(|key| (key, target(key, 3).unwrap().at(7))).collect();
        let records = batch(mark(6, 9, 3, 5), 4);
        let data = |index, code| {
            PartitionData::default()
                .with_partition_index(index)
                .with_error_code(code)
                .with_high_watermark(8)
                .with_records(Some(records.clone().into()))
        };
        let topic = FetchableTopicResponse::default()
            .with_topic(topic_name("t"))
            .with_partitions(vec![data(0, 0), data(1, 6)]);
        let response = FetchResponse::default().with_responses(vec![topic]);
        let served = served(&response, &node, &positions);
        let fetched: Vec<_> = served.values().collect();
        let [fetched] = &fetched[..] else { panic!("{fetched:?}") };
        assert_eq!((fetched.node.as_str(), fetched.key.as_str()), ("n2", "t-0"));
        assert_eq!((fetched.leader_epoch, fetched.from, fetched.high_watermark), (3, 7, 8));
        assert_eq!(fetched.batches, [mark(6, 9, 3, 5)]);
    }
}
