//! The process between the clients and the broker, which removes one thing from what the broker offers.

use std::io::Write as _;
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::{env, fmt, thread};

use anyhow::{Context as _, Result, ensure};
use broker::server::api_versions::SERVED_APIS;
use bytes::{Buf as _, Bytes};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::fetch_response::{LeaderIdAndEpoch, NodeEndpoint, PartitionData};
use kafka_protocol::messages::{
    ApiKey, ApiVersionsResponse, DescribeConfigsResponse, FetchRequest, FetchResponse,
    ProduceRequest, ProduceResponse, ResponseHeader,
};
use kafka_protocol::protocol::{Decodable, Encodable, decode_request_header_from_buffer};
use nix::sys::signal::Signal;
use wire::frame;

use crate::gateway::read_frame;

pub(super) const ARGUMENT: &str = "--removing-relay";
pub(super) const BROKER_PORT: u16 = 9292;
const CLIENT_PORT: u16 = 9092;
/// The first version of Fetch whose response has the addresses of new leaders.
const HINTS_VERSION: i16 = 16;
/// The line in the node's output for each response of [`Removal::Leaders`].
pub(super) const HINTED: &str = "the relay has hinted at a partition without a leader";

/// The configs that the rig writes or reads back.
const CONFIGS: [&str; 7] = [
    "flush.messages",
    "min.insync.replicas",
    "unclean.leader.election.enable",
    "cleanup.policy",
    "retention.ms",
    "retention.bytes",
    "message.timestamp.type",
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Removal {
    Api(ApiKey),
    /// The versions after this one.
    VersionsAfter(ApiKey, i16),
    /// A config in the responses to `DescribeConfigs`.
    Config(&'static str),
    AllConfigs,
    /// The partitions in the response to a Fetch request with a `max_wait_ms` of 0.
    FetchWithoutWait,
    /// A defect: each batch without a producer ID is acknowledged at offset 0, but not appended.
    PlainBatches,
    /// A defect: each transactional batch is rejected as corrupt.
    TransactionalBatches,
    /// The records of every other Fetch response, which instead hints that only its first
    /// partition has a leader.
    Leaders,
}

impl fmt::Display for Removal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Api(api) => write!(f, "api-{api:?}"),
            Self::VersionsAfter(api, version) => write!(f, "versions-{api:?}-after-{version}"),
            Self::Config(name) => write!(f, "config-{name}"),
            Self::AllConfigs => f.write_str("config-all"),
            Self::FetchWithoutWait => f.write_str("fetch-without-wait"),
            Self::PlainBatches => f.write_str("plain-batches"),
            Self::TransactionalBatches => f.write_str("transactional-batches"),
            Self::Leaders => f.write_str("leaders"),
        }
    }
}

impl Removal {
    /// What no broker may lack without saying so. [`Self::all`] omits these.
    const DEFECTS: [Self; 2] = [Self::PlainBatches, Self::TransactionalBatches];

    /// Returns each API, all but its oldest version, the newer half of its versions, and the others.
    pub(super) fn all() -> Vec<Self> {
        let mut all = vec![Self::FetchWithoutWait, Self::AllConfigs];
        all.extend(CONFIGS.map(Self::Config));
        for served in SERVED_APIS {
            let (api, (oldest, newest)) = (served.request.key.try_into().unwrap(), served.versions);
            if api != ApiKey::ApiVersions {
                all.push(Self::Api(api));
                let kept = [oldest, i16::midpoint(oldest, newest)].into_iter();
                all.extend(kept.filter(|it| *it < newest).map(|it| Self::VersionsAfter(api, it)));
            }
        }
        all.dedup();
        all
    }

    pub(super) const fn api(self) -> Option<ApiKey> {
        match self {
            Self::Api(api) | Self::VersionsAfter(api, _) => Some(api),
            _ => None,
        }
    }

    fn removes(self, api: i16, version: i16) -> bool {
        match self {
            Self::Api(removed) => removed as i16 == api,
            Self::VersionsAfter(removed, kept) => removed as i16 == api && version > kept,
            _ => false,
        }
    }
}

/// Does not return if this process was started as a relay.
pub(crate) fn run_relay_if_requested() {
    let arguments: Vec<String> = env::args().skip(1).collect();
    let [ARGUMENT, name, host] = arguments.iter().map(String::as_str).collect::<Vec<_>>()[..]
    else {
        return;
    };
    // The parent has become the broker.
    nix::sys::prctl::set_pdeathsig(Signal::SIGKILL).unwrap();
    let removal = Removal::all()
        .into_iter()
        .chain(Removal::DEFECTS)
        .chain([Removal::Leaders])
        .find(|it| it.to_string() == name)
        .unwrap();
    let listener = TcpListener::bind((host, CLIENT_PORT)).unwrap();
    thread::scope(|scope| {
        for client in listener.incoming().flatten() {
            scope.spawn(move || serve(&client, &TcpStream::connect((host, BROKER_PORT))?, removal));
        }
    });
}

/// A request whose response may have to change.
struct Pending {
    correlation_id: i32,
    api: ApiKey,
    version: i16,
    has_no_wait: bool,
}

/// Each direction has a thread, because clients pipeline requests, and `acks=0` gets no response.
fn serve(client: &TcpStream, broker: &TcpStream, removal: Removal) -> Result<()> {
    client.set_nodelay(true)?;
    broker.set_nodelay(true)?;
    let (sender, receiver) = channel();
    let close = |_: Result<()>| [client, broker].map(|it| it.shutdown(Shutdown::Both).is_ok());
    thread::scope(|scope| {
        scope.spawn(move || close(forward_requests(client, broker, removal, &sender)));
        close(forward_responses(broker, client, removal, &receiver));
    });
    Ok(())
}

fn forward_requests(
    mut client: &TcpStream,
    mut broker: &TcpStream,
    removal: Removal,
    pending: &Sender<Pending>,
) -> Result<()> {
    loop {
        let mut request = read_frame(&mut client)?;
        let mut body = request.clone();
        let header = decode_request_header_from_buffer(&mut body)?;
        let (key, version) = (header.request_api_key, header.request_api_version);
        // Kafka also closes the connection after a request that it does not serve.
        ensure!(!removal.removes(key, version));
        let api = ApiKey::try_from(key).ok().context("unknown API")?;
        let has_no_wait =
            api == ApiKey::Fetch && FetchRequest::decode(&mut body, version)?.max_wait_ms == 0;
        if api == ApiKey::Produce && Removal::DEFECTS.contains(&removal) {
            let mut edited = request[..request.len() - body.len()].to_vec();
            corrupt(ProduceRequest::decode(&mut body, version)?, removal)
                .encode(&mut edited, version)?;
            request = edited.into();
        }
        pending.send(Pending {
            correlation_id: header.correlation_id,
            api,
            version,
            has_no_wait,
        })?;
        broker.write_all(&frame::encode(&request)?)?;
    }
}

/// Breaks the checksum of each batch that `defect` removes, so that the broker rejects it.
fn corrupt(mut request: ProduceRequest, defect: Removal) -> ProduceRequest {
    const CRC: usize = 17;
    const PRODUCER_ID: usize = 43;
    let is_transactional = request.transactional_id.is_some();
    let partitions = request.topic_data.iter_mut().flat_map(|it| &mut it.partition_data);
    for batch in partitions.filter_map(|it| it.records.as_mut()) {
        let is_plain = batch.slice(PRODUCER_ID..).get_i64() < 0;
        let is_removed = if defect == Removal::PlainBatches { is_plain } else { is_transactional };
        let mut bytes = batch.to_vec();
        bytes[CRC] ^= u8::from(is_removed);
        *batch = bytes.into();
    }
    request
}

fn forward_responses(
    mut broker: &TcpStream,
    mut client: &TcpStream,
    removal: Removal,
    pending: &Receiver<Pending>,
) -> Result<()> {
    loop {
        let response = read_frame(&mut broker)?;
        let id = response.clone().get_i32();
        let request = pending.iter().find(|it| it.correlation_id == id).context("no request")?;
        client.write_all(&frame::encode(&remove(removal, &request, &response)?)?)?;
    }
}

fn remove(removal: Removal, request: &Pending, response: &Bytes) -> Result<Vec<u8>> {
    match (request.api, removal) {
        // The response to a version that the broker lacks has another layout.
        (ApiKey::ApiVersions, _) if response[4..6] == [0, 0] => {
            edit(request, response, |body: &mut ApiVersionsResponse| {
                body.api_keys.retain(|it| !removal.removes(it.api_key, it.min_version));
                for api in &mut body.api_keys {
                    while removal.removes(api.api_key, api.max_version) {
                        api.max_version -= 1;
                    }
                }
            })
        }
        (ApiKey::DescribeConfigs, Removal::Config(_) | Removal::AllConfigs) => {
            edit(request, response, |body: &mut DescribeConfigsResponse| {
                for result in &mut body.results {
                    let is_kept = |name: &str| matches!(removal, Removal::Config(it) if it != name);
                    result.configs.retain(|it| is_kept(&it.name));
                }
            })
        }
        (ApiKey::Fetch, Removal::FetchWithoutWait) if request.has_no_wait => {
            edit(request, response, |body: &mut FetchResponse| body.responses.clear())
        }
        (ApiKey::Produce, Removal::PlainBatches) => {
            edit(request, response, |body: &mut ProduceResponse| {
                let results = body.responses.iter_mut().flat_map(|it| &mut it.partition_responses);
                for it in results.filter(|it| it.error_code == ResponseError::CorruptMessage.code())
                {
                    (it.error_code, it.base_offset) = (0, 0);
                }
            })
        }
        (ApiKey::Fetch, Removal::Leaders) if request.version >= HINTS_VERSION => {
            edit(request, response, |body: &mut FetchResponse| {
                if request.correlation_id % 2 == 0 {
                    hint_at_no_leader(body);
                }
            })
        }
        _ => Ok(response.to_vec()),
    }
}

fn hint_at_no_leader(response: &mut FetchResponse) {
    let partitions = response.responses.iter_mut().flat_map(|it| &mut it.partitions);
    let mut hinted = 0;
    for partition in partitions {
        let leader = LeaderIdAndEpoch::default().with_leader_epoch(0);
        *partition = PartitionData::default()
            .with_partition_index(partition.partition_index)
            .with_error_code(ResponseError::NotLeaderOrFollower.code())
            .with_current_leader(leader.with_leader_id(if hinted == 0 { 1 } else { -1 }.into()));
        hinted += 1;
    }
    if hinted > 1 {
        let host = env::args().next_back().unwrap();
        let endpoint = NodeEndpoint::default().with_node_id(1.into()).with_host(host.into());
        response.node_endpoints = vec![endpoint.with_port(CLIENT_PORT.into())];
        println!("{HINTED}");
    }
}

fn edit<T: Decodable + Encodable>(
    &Pending { api, version, .. }: &Pending,
    response: &Bytes,
    change: impl FnOnce(&mut T),
) -> Result<Vec<u8>> {
    let mut rest = response.clone();
    ResponseHeader::decode(&mut rest, api.response_header_version(version))?;
    let mut edited = response[..response.len() - rest.len()].to_vec();
    let mut body = T::decode(&mut rest, version)?;
    change(&mut body);
    body.encode(&mut edited, version)?;
    Ok(edited)
}
