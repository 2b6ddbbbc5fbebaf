//! The process between the clients and one broker.
//!
//! It finds a request's lane by the name or the topic ID in its bytes. A response to a request that
//! names several lanes or none is shared, and each lane's lie changes only that lane's part of it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::Write as _;
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::sync::Mutex;
use std::{env, thread};

use anyhow::{Context as _, Result};
use bytes::{Buf as _, Bytes};
use kafka_protocol::messages::{
    ApiKey, EndTxnRequest, FetchRequest, InitProducerIdRequest, ListOffsetsRequest, ProduceRequest,
    ResponseHeader,
};
use kafka_protocol::protocol::{Decodable as _, decode_request_header_from_buffer};
use nix::sys::signal::Signal;
use serde::{Deserialize, Serialize};
use wire::frame;
use wire::records::decode_batches;
use wire::requests::{EARLIEST, LATEST, MAX_TIMESTAMP};

use super::lie::{Edit, Lie, Memory};
use super::tree::{Codec, Node, codec};
use crate::driver::wrapped_broker;
use crate::gateway::read_frame;

const ARGUMENT: &str = "--lying-relay";
const CLIENT_PORT: u16 = 9092;
/// The port to which the broker's client listener moves.
const BROKER_PORT: u16 = 9192;
/// The audience of a lie that is told in every response.
pub(super) const EVERYONE: &str = "everyone";

/// Returns the name of a lane in its scenario. Flipping its last bit gives no other lane's.
pub(super) fn lane_name(number: usize) -> String {
    format!("{number:03}x")
}

/// Returns the topic, group, transactional ID and user of a lane.
pub(super) fn resource_name(number: usize) -> String {
    format!("lane-{}", lane_name(number))
}

/// What the relays of one run do for one lane, or for [`EVERYONE`].
#[derive(Clone, Serialize, Deserialize)]
pub(super) enum Order {
    /// Tell the truth, and note the possible lies and the responses to writes.
    Derive,
    /// `responses` are those for [`Edit::Dropped`], in order. The last one repeats.
    Tell { lie: Lie, responses: Vec<Vec<u8>> },
}

/// What a relay reports on one audience.
#[derive(Serialize, Deserialize)]
pub(super) enum Note {
    Possible(Lie),
    Response {
        request: String,
        body: Vec<u8>,
    },
    Told,
    /// The relay itself has failed.
    Error(String),
}

/// Writes a broker with a relay to `dir`, and returns the system's name.
pub(super) fn install(dir: &Path, orders: &BTreeMap<String, Order>) -> String {
    fs::write(dir.join("orders.json"), serde_json::to_vec(orders).unwrap()).unwrap();
    let (program, shown) = (env::current_exe().unwrap(), dir.display());
    let command = format!(
        "if [ \"$2\" = --config ] && grep -q '^listeners=.*:{CLIENT_PORT}' \"$3\"; then\n\
         sed -i '/^listeners=/s/:{CLIENT_PORT}/:{BROKER_PORT}/' \"$3\"\n\
         '{}' {ARGUMENT} '{shown}' \"$3\" &\nfi",
        program.display()
    );
    wrapped_broker(dir, &command)
}

/// Returns the notes of the relays in `dir`, each with its audience.
pub(super) fn notes(dir: &Path) -> Vec<(String, Note)> {
    let text = fs::read_to_string(dir.join("notes.jsonl")).unwrap_or_default();
    text.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

/// Does not return if this process was started as a relay.
pub(crate) fn run_relay_if_requested() {
    let arguments: Vec<String> = env::args().skip(1).collect();
    let [ARGUMENT, dir, config] = arguments.iter().map(String::as_str).collect::<Vec<_>>()[..]
    else {
        return;
    };
    // The parent has become the broker.
    nix::sys::prctl::set_pdeathsig(Signal::SIGKILL).unwrap();
    let (dir, config) = (Path::new(dir), fs::read_to_string(config).unwrap());
    let value = |prefix| config.lines().find_map(|it| it.strip_prefix(prefix)).unwrap();
    let host = value("listeners=CLIENT://").split(':').next().unwrap();
    let orders: BTreeMap<String, Order> =
        serde_json::from_slice(&fs::read(dir.join("orders.json")).unwrap()).unwrap();
    let relay = &Mutex::new(Relay {
        node_id: value("node.id=").parse().unwrap(),
        audiences: orders.into_iter().map(|(name, order)| (name, Audience::new(order))).collect(),
        topics: BTreeMap::new(),
        notes: File::options().create(true).append(true).open(dir.join("notes.jsonl")).unwrap(),
    });
    let listener = TcpListener::bind((host, CLIENT_PORT)).unwrap();
    thread::scope(|scope| {
        for client in listener.incoming().flatten() {
            scope.spawn(move || serve(client, TcpStream::connect((host, BROKER_PORT))?, relay));
        }
    });
}

fn serve(mut client: TcpStream, mut broker: TcpStream, relay: &Mutex<Relay>) -> Result<()> {
    client.set_nodelay(true)?;
    broker.set_nodelay(true)?;
    loop {
        let payload = read_frame(&mut client)?;
        let request = relay.lock().unwrap().noting_errors(|it| it.classify(payload.clone()))?;
        let dropped = request.as_ref().and_then(|it| relay.lock().unwrap().drop_request(it));
        let response = if let Some(response) = dropped {
            response
        } else {
            broker.write_all(&frame::encode(&payload)?)?;
            let honest = read_frame(&mut broker)?;
            match request {
                Some(request) => {
                    relay.lock().unwrap().noting_errors(|it| it.respond(&request, &honest))?
                }
                None => honest.into(),
            }
        };
        client.write_all(&frame::encode(&response)?)?;
    }
}

struct Request {
    api: ApiKey,
    version: i16,
    correlation_id: i32,
    codec: Codec,
    /// As in [`Lie::request`].
    kind: String,
    /// `None` if the response is shared.
    lane: Option<String>,
}

struct Audience {
    order: Order,
    /// By kind of request.
    memories: BTreeMap<String, Memory>,
    /// The lies that were tested for an effect on the bytes of a version.
    derived: BTreeSet<(Lie, i16)>,
    told: usize,
}

impl Audience {
    const fn new(order: Order) -> Self {
        Self { order, memories: BTreeMap::new(), derived: BTreeSet::new(), told: 0 }
    }

    fn is_concerned(&self, name: &str, request: &Request) -> bool {
        (name == EVERYONE || request.lane.as_ref().is_none_or(|it| it == name))
            && !matches!(&self.order, Order::Tell { lie, .. } if lie.request != request.kind)
    }
}

struct Relay {
    node_id: i32,
    audiences: BTreeMap<String, Audience>,
    /// The name and the leader of the first partition, by topic ID.
    topics: BTreeMap<Bytes, (String, i32)>,
    notes: File,
}

fn note(mut notes: &File, audience: &str, note: &Note) {
    // One write, because the relays of all brokers append to the file.
    let line = serde_json::to_string(&(audience, note)).unwrap() + "\n";
    notes.write_all(line.as_bytes()).unwrap();
}

impl Relay {
    fn noting_errors<T>(&mut self, action: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        action(self).inspect_err(|it| note(&self.notes, EVERYONE, &Note::Error(format!("{it:#}"))))
    }

    /// Returns `None` for the negotiation of versions, about which the relay does not lie.
    fn classify(&self, mut payload: Bytes) -> Result<Option<Request>> {
        if payload.clone().get_i16() == ApiKey::ApiVersions as i16 {
            return Ok(None);
        }
        let header = decode_request_header_from_buffer(&mut payload)?;
        let api = ApiKey::try_from(header.request_api_key).ok().context("unknown API")?;
        let (version, correlation_id) = (header.request_api_version, header.correlation_id);
        let has_ids = matches!(api, ApiKey::Fetch | ApiKey::DeleteTopics);
        let topic = payload.windows(16).take_while(|_| has_ids).find_map(|it| self.topics.get(it));
        let names = payload.windows(resource_name(0).len());
        let names = names.filter(|it| it.starts_with(b"lane-") && it[5].is_ascii_digit());
        let mut names: BTreeSet<_> = names.map(|it| String::from_utf8_lossy(it).into()).collect();
        names.extend(topic.map(|it| it.0.clone()));
        let is_follower = topic.is_some_and(|it| it.1 != self.node_id);
        let usage = usage(api, version, &mut payload, is_follower)?;
        let kind = usage.map_or(format!("{api:?}"), |usage| format!("{api:?}/{usage}"));
        let lane = names.pop_first().filter(|_| names.is_empty());
        Ok(Some(Request { api, version, correlation_id, codec: codec(api)?, kind, lane }))
    }

    /// Returns the response to a request that must not be forwarded.
    fn drop_request(&mut self, request: &Request) -> Option<Vec<u8>> {
        let names = [request.lane.as_deref(), Some(EVERYONE)];
        let name = names.into_iter().flatten().find(|it| self.audiences.contains_key(*it))?;
        let Audience { order: Order::Tell { lie, responses }, told, .. } =
            self.audiences.get_mut(name)?
        else {
            return None;
        };
        (lie.edit == Edit::Dropped && lie.request == request.kind).then_some(())?;
        let body = responses.get(*told).or(responses.last())?;
        *told += 1;
        note(&self.notes, name, &Note::Told);
        Some([&request.correlation_id.to_be_bytes(), &body[..]].concat())
    }

    fn respond(&mut self, request: &Request, honest: &Bytes) -> Result<Vec<u8>> {
        let &Request { api, version, codec, .. } = request;
        let is_concerned = self.audiences.iter().any(|(name, it)| it.is_concerned(name, request));
        if !is_concerned && api != ApiKey::Metadata {
            return Ok(honest.to_vec());
        }
        let mut body = honest.clone();
        ResponseHeader::decode(&mut body, api.response_header_version(version))?;
        let header = &honest[..honest.len() - body.len()];
        let mut tree = (codec.decode)(body, version)?;
        if api == ApiKey::Metadata {
            self.learn_topics(&tree);
        }
        let (truth, mut deceived) = (tree.clone(), Vec::new());
        for (name, audience) in &mut self.audiences {
            if !audience.is_concerned(name, request) {
                continue;
            }
            let shared = (request.lane.is_none() && name != EVERYONE).then_some(name.as_str());
            let memory = audience.memories.entry(request.kind.clone()).or_default();
            memory.update(&mut tree, shared);
            if let Order::Tell { lie, .. } = &audience.order {
                if memory.tell(lie, &mut tree, shared) {
                    deceived.push((name, &mut audience.told));
                }
                continue;
            }
            let mut possible = memory.possible(&mut tree, shared);
            if codec.is_write && shared.is_none() {
                possible.insert((".".to_owned(), Edit::Dropped));
                let (request, body) = (request.kind.clone(), honest[size_of::<i32>()..].to_vec());
                note(&self.notes, name, &Note::Response { request, body });
            }
            for (path, edit) in possible {
                let lie = Lie { request: request.kind.clone(), path, edit };
                if (codec.is_write || edit != Edit::Rejected)
                    && audience.derived.insert((lie.clone(), version))
                {
                    let mut edited = tree.clone();
                    memory.tell(&lie, &mut edited, shared);
                    if edit == Edit::Dropped
                        || encode_if_different(request, &edited, &truth).is_some()
                    {
                        note(&self.notes, name, &Note::Possible(lie));
                    }
                }
            }
        }
        let body = (!deceived.is_empty()).then(|| encode_if_different(request, &tree, &truth));
        let Some(body) = body.flatten() else { return Ok(honest.to_vec()) };
        for (name, told) in deceived {
            if std::mem::replace(told, 1) == 0 {
                note(&self.notes, name, &Note::Told);
            }
        }
        Ok([header, &body].concat())
    }

    fn learn_topics(&mut self, metadata: &Node) {
        for topic in metadata.field("topics").elements() {
            if let Some(partition) = topic.field("partitions").elements().first() {
                let name = String::from_utf8_lossy(&topic.get::<Bytes>("name")).into_owned();
                self.topics.insert(topic.get("topic_id"), (name, partition.get("leader_id")));
            }
        }
        self.topics.remove(uuid::Uuid::nil().as_bytes().as_slice());
    }
}

/// Returns `None` if the version of the request lacks the edited field.
fn encode_if_different(request: &Request, edited: &Node, truth: &Node) -> Option<Vec<u8>> {
    let encode = |tree| (request.codec.encode)(tree, request.version).ok();
    encode(edited).filter(|it| Some(it) != encode(truth).as_ref())
}

/// Distinguishes the uses of an API whose responses different rules check.
fn usage(
    api: ApiKey,
    version: i16,
    body: &mut Bytes,
    is_follower: bool,
) -> Result<Option<&'static str>> {
    Ok(Some(match api {
        ApiKey::Produce => {
            let request = ProduceRequest::decode(body, version)?;
            let batch = request.topic_data[0].partition_data[0].records.clone();
            match &decode_batches(batch.unwrap_or_default(), 0)?.0[0] {
                it if it.transactional => "transactional",
                it if it.producer_id >= 0 => "idempotent",
                _ if request.acks == 1 => "acks-1",
                _ => "plain",
            }
        }
        ApiKey::Fetch if is_follower => "follower",
        ApiKey::Fetch => match FetchRequest::decode(body, version)?.isolation_level {
            0 => "uncommitted",
            _ => "committed",
        },
        ApiKey::ListOffsets => {
            match ListOffsetsRequest::decode(body, version)?.topics[0].partitions[0].timestamp {
                EARLIEST => "earliest",
                LATEST => "latest",
                MAX_TIMESTAMP => "max-timestamp",
                _ => "timestamp",
            }
        }
        ApiKey::InitProducerId => {
            match InitProducerIdRequest::decode(body, version)?.transactional_id {
                Some(_) => "transactional",
                None => "idempotent",
            }
        }
        ApiKey::EndTxn => match (EndTxnRequest::decode(body, version)?.committed, version >= 5) {
            (true, false) => "commit-v1",
            (true, true) => "commit-v2",
            (false, false) => "abort-v1",
            (false, true) => "abort-v2",
        },
        _ => return Ok(None),
    }))
}
