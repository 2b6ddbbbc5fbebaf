//! Typed requests over an untyped transport.
//!
//! To keep builds short, I/O and routing work on `&dyn Message` and [`RawResponse`], and each API's
//! codec is compiled once, in this crate. Callers instantiate only [`Call`].

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::{Bytes, BytesMut};
use futures_util::future::BoxFuture;
use kafka_protocol::messages::{self, RequestHeader, ResponseHeader};
use kafka_protocol::protocol::{Decodable, Encodable as _, HeaderVersion, Request};

use crate::backoff::Backoff;
use crate::denials;
use crate::error::WireError;
use crate::pacing::{self, Peer};
use crate::trailing::{self, api_name};

/// A request of any type.
pub trait Message: Sync {
    fn api_key(&self) -> i16;

    /// Returns true if the request changes no state, so that it is safe to resend.
    fn is_read_only(&self) -> bool;

    /// Encodes `header`, followed by the request in the header's API version.
    fn encode_with(&self, header: &RequestHeader) -> anyhow::Result<BytesMut>;
}

/// A request with a typed response.
pub trait Api: Message {
    type Response;

    fn decode_response(response: RawResponse) -> Result<Self::Response, WireError>;
}

/// A response that has not been decoded yet.
#[derive(Debug)]
pub struct RawResponse {
    pub(crate) peer: Arc<Peer>,
    pub(crate) api_key: i16,
    pub(crate) version: i16,
    pub(crate) payload: Bytes,
    /// The request's frame, or `None` if it was not sent because it had just been denied.
    pub(crate) request: Option<Vec<u8>>,
}

impl RawResponse {
    pub(crate) fn decode<T: Decodable + HeaderVersion>(self) -> Result<T, WireError> {
        let Self { peer, api_key, version, mut payload, .. } = self;
        let mut decode = || -> anyhow::Result<T> {
            ResponseHeader::decode(&mut payload, T::header_version(version))?;
            let (response, excess) = trailing::decode(&payload, api_key, version)?;
            trailing::check(&peer.address, api_key, version, excess)?;
            Ok(response)
        };
        decode().map_err(|error| {
            let error = error.context(format!("{} v{version} response", api_name(api_key)));
            WireError::malformed(&peer.address, &error)
        })
    }

    /// Like [`Self::decode`], and paces later requests as the response requires.
    fn decode_and_pace<T: Decodable + HeaderVersion>(
        mut self,
        throttle_ms: fn(&T) -> i32,
        denial: fn(&T) -> Option<Backoff>,
    ) -> Result<T, WireError> {
        let Some(request) = self.request.take() else { return self.decode() };
        let (peer, api_key, payload) = (Arc::clone(&self.peer), self.api_key, self.payload.clone());
        let response = self.decode()?;
        pacing::note_throttle(&peer, api_key, throttle_ms(&response));
        if let Some(backoff) = denial(&response) {
            pacing::note_denial(&peer, &request, payload, backoff);
        }
        Ok(response)
    }
}

pub(crate) fn encode<R: Request>(request: &R, header: &RequestHeader) -> anyhow::Result<BytesMut> {
    let mut payload = BytesMut::new();
    header.encode(&mut payload, R::header_version(header.request_api_version))?;
    request.encode(&mut payload, header.request_api_version)?;
    Ok(payload)
}

pub(crate) type Exchange<'a> = BoxFuture<'a, Result<RawResponse, WireError>>;

/// A future that sends a request and yields its response of type `T`.
#[must_use = "the request is not sent until the call is awaited"]
pub struct Call<'a, T> {
    pub(crate) exchange: Exchange<'a>,
    pub(crate) decode: fn(RawResponse) -> Result<T, WireError>,
}

impl<T> Future for Call<'_, T> {
    type Output = Result<T, WireError>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        Poll::Ready(ready!(self.exchange.as_mut().poll(context)).and_then(self.decode))
    }
}

macro_rules! apis {
    (@denial) => { |_| None };
    (@denial $denial:path) => { $denial };
    (
        read_only: $read_only:literal, throttle_ms: $throttle_ms:expr;
        $($request:ident $(=> $denial:path)?),+ $(,)?
    ) => {$(
        impl Message for messages::$request {
            fn api_key(&self) -> i16 {
                Self::KEY
            }

            fn is_read_only(&self) -> bool {
                $read_only
            }

            fn encode_with(&self, header: &RequestHeader) -> anyhow::Result<BytesMut> {
                encode(self, header)
            }
        }

        impl Api for messages::$request {
            type Response = <Self as Request>::Response;

            fn decode_response(response: RawResponse) -> Result<<Self as Api>::Response, WireError> {
                response.decode_and_pace::<<Self as Api>::Response>(
                    $throttle_ms,
                    apis!(@denial $($denial)?),
                )
            }
        }
    )+};
}

apis! {
    read_only: true, throttle_ms: |response| response.throttle_time_ms;
    ApiVersionsRequest, ConsumerGroupDescribeRequest, DescribeClusterRequest, DescribeGroupsRequest,
    DescribeLogDirsRequest, DescribeProducersRequest, DescribeUserScramCredentialsRequest,
    FindCoordinatorRequest, ListConfigResourcesRequest, ListGroupsRequest,
    ListPartitionReassignmentsRequest, OffsetFetchRequest, OffsetForLeaderEpochRequest,
    DescribeTransactionsRequest,
    DescribeShareGroupOffsetsRequest,
    DescribeConfigsRequest => denials::describe_configs,
    DescribeTopicPartitionsRequest => denials::describe_topic_partitions,
    FetchRequest => denials::fetch,
    ListOffsetsRequest => denials::list_offsets,
    MetadataRequest => denials::metadata,
}

apis! {
    read_only: true, throttle_ms: |_| 0;
    DescribeQuorumRequest => denials::describe_quorum,
}

apis! {
    read_only: false, throttle_ms: |response| response.throttle_time_ms;
    AlterShareGroupOffsetsRequest, DeleteShareGroupOffsetsRequest, ShareAcknowledgeRequest,
    ShareFetchRequest, ShareGroupHeartbeatRequest,
    AlterReplicaLogDirsRequest,
    AlterConfigsRequest, AlterPartitionReassignmentsRequest, AlterUserScramCredentialsRequest,
    CreatePartitionsRequest, CreateTopicsRequest, DeleteGroupsRequest, DeleteRecordsRequest,
    DeleteTopicsRequest, ElectLeadersRequest, HeartbeatRequest, IncrementalAlterConfigsRequest,
    InitProducerIdRequest, JoinGroupRequest, LeaveGroupRequest, OffsetCommitRequest,
    OffsetDeleteRequest, ProduceRequest, SyncGroupRequest, UnregisterBrokerRequest,
    AddOffsetsToTxnRequest, AddPartitionsToTxnRequest, EndTxnRequest, TxnOffsetCommitRequest,
    ConsumerGroupHeartbeatRequest,
}
