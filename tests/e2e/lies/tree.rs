//! Converts responses to trees of named fields and back, so that lies need not know any API.

use anyhow::{Result, bail};
use bytes::Bytes;
use kafka_protocol::messages::{
    self, ApiKey, BrokerId, GroupId, ProducerId, TopicName, TransactionalId,
};
use kafka_protocol::protocol::{Decodable, Encodable, Request, StrBytes};
use uuid::Uuid;
use wire::Message as _;

use super::batches::Batches;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Node {
    Null,
    Flag(bool),
    Number(i64),
    /// A string, a UUID or bytes.
    Text(Bytes),
    List(Vec<Node>),
    Struct(Vec<(&'static str, Node)>),
}

impl Node {
    pub(super) fn field(&self, name: &str) -> &Self {
        let Self::Struct(fields) = self else { return &Self::Null };
        fields.iter().find(|it| it.0 == name).map_or(&Self::Null, |it| &it.1)
    }

    pub(super) fn elements(&self) -> &[Self] {
        if let Self::List(elements) = self { elements } else { &[] }
    }

    /// Returns true if this is a struct with `name` in one of its own fields.
    pub(super) fn names(&self, name: &str) -> bool {
        let Self::Struct(fields) = self else { return false };
        fields.iter().any(|it| matches!(&it.1, Self::Text(text) if text == name))
    }

    pub(super) fn get<T: Tree>(&self, name: &str) -> T {
        T::from_node(self.field(name))
    }
}

pub(super) trait Tree {
    fn to_node(&self) -> Node;
    fn from_node(node: &Node) -> Self;
}

impl<T: Tree> Tree for Option<T> {
    fn to_node(&self) -> Node {
        self.as_ref().map_or(Node::Null, T::to_node)
    }

    fn from_node(node: &Node) -> Self {
        (*node != Node::Null).then(|| T::from_node(node))
    }
}

impl<T: Tree> Tree for Vec<T> {
    fn to_node(&self) -> Node {
        Node::List(self.iter().map(T::to_node).collect())
    }

    fn from_node(node: &Node) -> Self {
        node.elements().iter().map(T::from_node).collect()
    }
}

macro_rules! values {
    ($($($type:ty),+: $variant:ident, |$it:ident| $to:expr, $from:expr;)+) => {$($(
        impl Tree for $type {
            fn to_node(&self) -> Node {
                let $it = self;
                Node::$variant($to)
            }

            fn from_node(node: &Node) -> Self {
                let Node::$variant($it) = node else { panic!("{node:?} has changed its type") };
                $from
            }
        }
    )+)+};
}

values! {
    bool: Flag, |it| *it, *it;
    i8, i16, i32: Number, |it| (*it).into(), (*it).try_into().unwrap_or(Self::MIN);
    i64: Number, |it| *it, *it;
    BrokerId: Number, |it| it.0.into(), Self((*it).try_into().unwrap());
    ProducerId: Number, |it| it.0, Self(*it);
    StrBytes, GroupId, TopicName, TransactionalId: Text,
        |it| Bytes::copy_from_slice(it.as_bytes()), text(it);
    Uuid: Text, |it| Bytes::copy_from_slice(it.as_bytes()), Self::from_slice(it).unwrap();
    Bytes: Text, |it| it.clone(), it.clone();
}

fn text<T: From<StrBytes>>(bytes: &Bytes) -> T {
    StrBytes::from_utf8(bytes.clone()).unwrap().into()
}

/// Implements [`Tree`] for the structs in modules of [`messages`].
macro_rules! structs {
    (@call $function:ident($value:expr)) => { super::Tree::$function($value) };
    (@call $function:ident($value:expr), $wrapper:ident) => { super::$wrapper::$function($value) };
    ($($module:ident { $($type:ident: $($field:ident $(= $wrapper:ident)?)+;)+ })+) => {
        $($(impl super::Tree for kafka_protocol::messages::$module::$type {
            fn to_node(&self) -> super::Node {
                super::Node::Struct(vec![
                    $((stringify!($field), structs!(@call to_node(&self.$field) $(, $wrapper)?))),+
                ])
            }

            fn from_node(node: &super::Node) -> Self {
                let mut it = Self::default();
                $(it.$field = structs!(@call from_node(node.field(stringify!($field))) $(, $wrapper)?);)+
                it
            }
        })+)+
    };
}

#[path = "../../../workloads/src/lanes/fields/responses.rs"]
mod responses;

/// The codec of one API's responses.
#[derive(Clone, Copy)]
pub(super) struct Codec {
    pub(super) decode: fn(Bytes, i16) -> Result<Node>,
    pub(super) encode: fn(&Node, i16) -> Result<Vec<u8>>,
    pub(super) is_write: bool,
}

fn decode<T: Tree + Decodable>(mut body: Bytes, version: i16) -> Result<Node> {
    Ok(T::decode(&mut body, version)?.to_node())
}

fn encode<T: Tree + Encodable>(node: &Node, version: i16) -> Result<Vec<u8>> {
    let mut body = bytes::BytesMut::new();
    T::from_node(node).encode(&mut body, version)?;
    Ok(body.into())
}

macro_rules! codecs {
    ($($request:ident)+) => {
        /// Fails for an API whose fields are not listed.
        pub(super) fn codec(api: ApiKey) -> Result<Codec> {
            $(if api as i16 == messages::$request::KEY {
                type Response = <messages::$request as Request>::Response;
                let is_write = !messages::$request::default().is_read_only();
                return Ok(Codec { decode: decode::<Response>, encode: encode::<Response>, is_write });
            })+
            bail!("the relay cannot decode {api:?}")
        }
    };
}

codecs! {
    AddOffsetsToTxnRequest AddPartitionsToTxnRequest AlterConfigsRequest
    AlterPartitionReassignmentsRequest AlterUserScramCredentialsRequest CreatePartitionsRequest
    CreateTopicsRequest DeleteGroupsRequest DeleteRecordsRequest DeleteTopicsRequest
    DescribeConfigsRequest DescribeGroupsRequest DescribeProducersRequest
    DescribeTransactionsRequest DescribeUserScramCredentialsRequest ElectLeadersRequest
    EndTxnRequest FetchRequest FindCoordinatorRequest HeartbeatRequest
    IncrementalAlterConfigsRequest InitProducerIdRequest JoinGroupRequest LeaveGroupRequest
    ListOffsetsRequest ListPartitionReassignmentsRequest MetadataRequest OffsetCommitRequest
    OffsetDeleteRequest OffsetFetchRequest OffsetForLeaderEpochRequest ProduceRequest
    SyncGroupRequest TxnOffsetCommitRequest
}
