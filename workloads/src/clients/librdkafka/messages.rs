//! The messages between the rig and the host of librdkafka. Both are the same executable, so the
//! format has no version. Each message is its length and its postcard encoding.

use std::collections::BTreeMap;
use std::io::{self, BufReader, BufWriter, Read as _, Write as _};
use std::os::unix::net::UnixStream;
use std::sync::mpsc::{self, Receiver};
use std::time::Duration;
use std::{iter, thread};

use history::record_check::TimestampType;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_bytes::ByteBuf;
use wire::TopicPartition;

use super::logs::Level;
use crate::clients::api::{Aftermath, DriverError, Position};
use crate::shared::records::codec::Encoded;

const BUFFER_BYTES: usize = 64 << 10;

/// Identifies a client, a group member, a call or a send. Unique in the rig's process.
pub(super) type Id = u64;
pub(super) type Config = BTreeMap<String, String>;
/// The next offset to read from each partition.
pub(super) type Offsets = Vec<(TopicPartition, i64)>;
/// A group's committed offsets, with `None` for a partition without a commit.
pub(super) type Committed = Vec<(TopicPartition, Option<i64>)>;

/// Does not implement `Debug`, because configs and tokens are credentials.
#[derive(Serialize, Deserialize)]
pub(super) enum Request {
    /// Gets exactly one [`Event::Returned`].
    Call { id: Id, client: Id, call: Call },
    /// Gets an [`Event::Delivered`], unless its producer is closed first.
    Send { id: Id, producer: Id, topic: String, partition: i32, content: Encoded },
    /// The response to [`Event::TokenWanted`].
    Token(Result<Token, String>),
}

#[derive(Serialize, Deserialize)]
pub(super) enum Call {
    OpenProducer(Config),
    OpenConsumer {
        config: Config,
        start: GroupStart,
    },
    Producer(ProducerCall),
    Consumer(ConsumerCall),
    /// Keeps the present group metadata of `consumer` as the called client, until that is closed.
    OpenMember {
        consumer: Id,
    },
    Close,
}

/// Where a consumer starts to read the partitions that its group assigns.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct GroupStart {
    /// The group commits offsets and resumes from them.
    pub(super) commits: bool,
    /// Read the first assignment from the log start, ignoring committed offsets.
    pub(super) from_beginning: bool,
}

#[derive(Serialize, Deserialize)]
pub(super) enum ProducerCall {
    Init,
    Begin,
    SendOffsets { offsets: Offsets, member: Id },
    Commit,
    Abort,
}

#[derive(Serialize, Deserialize)]
pub(super) enum ConsumerCall {
    Subscribe(Vec<String>),
    Assign(Vec<(TopicPartition, Position)>),
    Poll {
        wait: Duration,
        max_records: usize,
    },
    /// Does not delay the later calls.
    Commit(Offsets),
    Committed(Vec<TopicPartition>),
}

#[derive(Serialize, Deserialize)]
pub(super) struct Token {
    pub(super) value: String,
    /// Milliseconds since the Unix epoch.
    pub(super) expires_ms: i64,
}

#[derive(Serialize, Deserialize)]
pub(super) enum Event {
    Returned { id: Id, result: Result<Returned, DriverError> },
    Delivered { id: Id, producer: Id, delivery: Delivery },
    AllBrokersDown { producer: Id },
    TokenWanted,
    Log { level: Level, facility: String, text: String },
}

#[derive(Serialize, Deserialize)]
pub(super) enum Returned {
    Nothing,
    Polled(Polled),
    Committed(Committed),
}

#[derive(Serialize, Deserialize)]
pub(super) enum Delivery {
    /// `None` if the broker returned no offset.
    Acknowledged(Option<i64>),
    /// The record was definitely not appended. After a fatal error, the producer must be replaced.
    Failed {
        error: String,
        is_fatal: bool,
    },
    Indeterminate {
        error: String,
    },
}

#[derive(Default, Serialize, Deserialize)]
pub(super) struct Polled {
    pub(super) fetched: Vec<Fetched>,
    /// The error that lost the position, or else the first one.
    pub(super) error: Option<(Aftermath, String)>,
    pub(super) changes: Vec<GroupChange>,
}

#[derive(Serialize, Deserialize)]
pub(super) enum Fetched {
    Record(Record),
    /// The consumer has reached the end of a partition with this number.
    End(i32),
}

#[derive(Serialize, Deserialize)]
pub(super) struct Record {
    pub(super) partition: TopicPartition,
    pub(super) offset: i64,
    pub(super) key: Option<ByteBuf>,
    pub(super) value: Option<ByteBuf>,
    pub(super) headers: Vec<(ByteBuf, Option<ByteBuf>)>,
    pub(super) time_ms: i64,
    pub(super) timestamp_type: TimestampType,
}

#[derive(Serialize, Deserialize)]
pub(super) enum GroupChange {
    Assigned(Vec<TopicPartition>),
    Revoked(Vec<TopicPartition>),
    /// The consumer resumed from `offsets`, which it requested this long after its poll began.
    Resumed {
        asked_after: Duration,
        offsets: Committed,
    },
}

/// Sends messages in order, without blocking. Neither process can therefore block the other.
pub(super) struct Outbox<T>(mpsc::Sender<T>);

impl<T: Serialize + Send + 'static> Outbox<T> {
    pub(super) fn new(stream: UnixStream) -> io::Result<Self> {
        let (sender, queue) = mpsc::channel();
        // A write error needs no handling, because the reader of the stream then sees its end.
        thread::Builder::new().name("client-outbox".into()).spawn(move || write(&queue, stream))?;
        Ok(Self(sender))
    }

    pub(super) fn send(&self, message: T) {
        // An error means that the stream has ended.
        let _ = self.0.send(message);
    }
}

fn write(queue: &Receiver<impl Serialize>, stream: UnixStream) -> anyhow::Result<()> {
    let (mut stream, mut bytes) = (BufWriter::with_capacity(BUFFER_BYTES, stream), Vec::new());
    while let Ok(first) = queue.recv() {
        for message in iter::once(first).chain(queue.try_iter()) {
            bytes.clear();
            postcard::to_io(&message, &mut bytes)?;
            stream.write_all(&bytes.len().to_ne_bytes())?;
            stream.write_all(&bytes)?;
        }
        stream.flush()?;
    }
    Ok(())
}

/// Iterates over the messages of `stream`, until it ends or has one that cannot be decoded.
pub(super) fn receive<T: DeserializeOwned>(stream: &UnixStream) -> impl Iterator<Item = T> {
    let (mut stream, mut bytes) = (BufReader::with_capacity(BUFFER_BYTES, stream), Vec::new());
    iter::from_fn(move || {
        let mut length = [0; size_of::<usize>()];
        stream.read_exact(&mut length).ok()?;
        bytes.clear();
        let length = usize::from_ne_bytes(length) as u64;
        stream.by_ref().take(length).read_to_end(&mut bytes).ok()?;
        postcard::from_bytes(&bytes).ok()
    })
}
