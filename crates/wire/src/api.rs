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

use crate::error::WireError;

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
    pub(crate) address: Arc<str>,
    pub(crate) version: i16,
    pub(crate) payload: Bytes,
}

impl RawResponse {
    pub(crate) fn decode<T: Decodable + HeaderVersion>(mut self) -> Result<T, WireError> {
        let mut decode = || {
            ResponseHeader::decode(&mut self.payload, T::header_version(self.version))?;
            let response = T::decode(&mut self.payload, self.version)?;
            anyhow::ensure!(self.payload.is_empty(), "{} trailing bytes", self.payload.len());
            Ok(response)
        };
        decode().map_err(|error| WireError::malformed(&self.address, &error))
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
    (read_only: $read_only:literal; $($request:ident),+ $(,)?) => {$(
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
                response.decode()
            }
        }
    )+};
}

apis! {
    read_only: true;
    ApiVersionsRequest, DescribeClusterRequest, DescribeConfigsRequest, DescribeGroupsRequest,
    DescribeLogDirsRequest, DescribeProducersRequest, DescribeQuorumRequest,
    DescribeTopicPartitionsRequest, DescribeUserScramCredentialsRequest, FetchRequest,
    FindCoordinatorRequest, ListConfigResourcesRequest, ListGroupsRequest, ListOffsetsRequest,
    ListPartitionReassignmentsRequest, MetadataRequest, OffsetFetchRequest,
    OffsetForLeaderEpochRequest,
}

apis! {
    read_only: false;
    AlterConfigsRequest, AlterPartitionReassignmentsRequest, AlterUserScramCredentialsRequest,
    CreatePartitionsRequest, CreateTopicsRequest, DeleteGroupsRequest, DeleteRecordsRequest,
    DeleteTopicsRequest, ElectLeadersRequest, HeartbeatRequest, IncrementalAlterConfigsRequest,
    InitProducerIdRequest, JoinGroupRequest, LeaveGroupRequest, OffsetCommitRequest,
    OffsetDeleteRequest, ProduceRequest, SyncGroupRequest, UnregisterBrokerRequest,
}
