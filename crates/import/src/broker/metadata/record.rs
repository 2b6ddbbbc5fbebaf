//! The metadata records that concern replication, in their binary and JSON forms.
//!
//! The layouts are the schemas in Kafka's `metadata` module. Every version is flexible (KIP-482).
//! Other record types are skipped without being decoded, and so are their credentials.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::Deserialize;
use serde_json::value::RawValue;

pub(super) const NO_LEADER: i32 = -1;
pub(super) const RECOVERING: i8 = 1;
pub(super) const TOPIC_RESOURCE: i8 = 2;
pub(super) const BROKER_RESOURCE: i8 = 4;

/// The version of the frame around each record.
const FRAME_VERSION: u64 = 1;
/// The newest known layout of `PartitionRecord` and `PartitionChangeRecord`.
const MAX_PARTITION_VERSION: u64 = 2;

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Record {
    RegisterBroker(Broker),
    BrokerChange(BrokerChange),
    UnregisterBroker(Broker),
    Feature(Feature),
    Topic(Topic),
    RemoveTopic(Topic),
    /// Empties the ELRs of a topic, or of all topics if the name is empty.
    ClearElr(Topic),
    Partition(Box<Partition>),
    PartitionChange(Box<Partition>),
    Config(Config),
    BeginTransaction,
    EndTransaction,
    AbortTransaction,
    Other,
}

#[derive(Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Broker {
    #[serde(alias = "brokerId")]
    pub(super) id: i32,
    #[serde(rename = "brokerEpoch")]
    pub(super) epoch: i64,
    pub(super) fenced: bool,
    pub(super) in_controlled_shutdown: bool,
    pub(super) log_dirs: Vec<String>,
}

#[derive(Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct BrokerChange {
    #[serde(alias = "id")]
    pub(super) broker_id: i32,
    /// 1 fences the broker, and -1 unfences it.
    pub(super) fenced: i8,
    pub(super) in_controlled_shutdown: i8,
    /// The directories that remain online. Empty if they are unchanged.
    pub(super) log_dirs: Vec<String>,
}

#[derive(Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub(super) struct Topic {
    #[serde(alias = "topicName")]
    pub(super) name: String,
    #[serde(rename = "topicId")]
    pub(super) id: String,
}

/// The state of a partition, or the fields that change.
#[derive(Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Partition {
    #[serde(rename = "partitionId")]
    pub(super) index: i32,
    pub(super) topic_id: String,
    pub(super) replicas: Option<Vec<i32>>,
    pub(super) adding_replicas: Option<Vec<i32>>,
    pub(super) removing_replicas: Option<Vec<i32>>,
    pub(super) isr: Option<Vec<i32>>,
    /// -1 if there is none, and -2 if it is unchanged.
    pub(super) leader: Option<i32>,
    pub(super) leader_epoch: Option<i32>,
    #[serde(rename = "partitionEpoch")]
    pub(super) epoch: Option<i32>,
    /// 1 after an unclean election.
    pub(super) leader_recovery_state: Option<i8>,
    pub(super) eligible_leader_replicas: Option<Vec<i32>>,
    #[serde(alias = "lastKnownELR")]
    pub(super) last_known_elr: Option<Vec<i32>>,
}

#[derive(Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Config {
    pub(super) resource_type: i8,
    pub(super) resource_name: String,
    pub(super) name: String,
    pub(super) value: Option<String>,
}

#[derive(Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub(super) struct Feature {
    pub(super) name: String,
    #[serde(alias = "featureLevel")]
    pub(super) level: i16,
}

impl Record {
    /// Parses a payload of `kafka-dump-log --cluster-metadata-decoder`.
    pub(super) fn from_json(json: &str) -> serde_json::Result<Self> {
        use serde_json::from_str;
        #[derive(Deserialize)]
        struct Envelope<'a> {
            r#type: &'a str,
            data: &'a RawValue,
        }
        let envelope: Envelope = from_str(json)?;
        let data = envelope.data.get();
        Ok(match envelope.r#type {
            "REGISTER_BROKER_RECORD" => Self::RegisterBroker(from_str(data)?),
            "UNREGISTER_BROKER_RECORD" => Self::UnregisterBroker(from_str(data)?),
            "FEATURE_LEVEL_RECORD" => Self::Feature(from_str(data)?),
            "TOPIC_RECORD" => Self::Topic(from_str(data)?),
            "PARTITION_RECORD" => Self::Partition(from_str(data)?),
            "CONFIG_RECORD" => Self::Config(from_str(data)?),
            "PARTITION_CHANGE_RECORD" => Self::PartitionChange(from_str(data)?),
            "FENCE_BROKER_RECORD" => {
                Self::BrokerChange(BrokerChange { fenced: 1, ..from_str(data)? })
            }
            "UNFENCE_BROKER_RECORD" => {
                Self::BrokerChange(BrokerChange { fenced: -1, ..from_str(data)? })
            }
            "REMOVE_TOPIC_RECORD" => Self::RemoveTopic(from_str(data)?),
            "BROKER_REGISTRATION_CHANGE_RECORD" => Self::BrokerChange(from_str(data)?),
            "BEGIN_TRANSACTION_RECORD" => Self::BeginTransaction,
            "END_TRANSACTION_RECORD" => Self::EndTransaction,
            "ABORT_TRANSACTION_RECORD" => Self::AbortTransaction,
            "CLEAR_ELR_RECORD" => Self::ClearElr(from_str(data)?),
            _ => Self::Other,
        })
    }

    /// Decodes the value of a record. Returns `None` if it is malformed or its layout is unknown.
    pub(super) fn from_bytes(value: &[u8]) -> Option<Self> {
        let mut input = Decoder(value);
        input.unsigned().filter(|it| *it == FRAME_VERSION)?;
        let (api_key, version) = (input.unsigned()?, input.unsigned()?);
        Some(match api_key {
            0 => Self::RegisterBroker(input.broker(version)?),
            1 => Self::UnregisterBroker(Broker {
                id: input.int32()?,
                epoch: input.int64()?,
                ..Broker::default()
            }),
            2 => Self::Topic(Topic { name: input.string()?, id: input.uuid()? }),
            3 | 5 if version > MAX_PARTITION_VERSION => return None,
            3 => Self::Partition(Box::new(input.partition(version)?)),
            4 => Self::Config(Config {
                resource_type: input.int8()?,
                resource_name: input.string()?,
                name: input.string()?,
                value: Some(input.string()?),
            }),
            5 => Self::PartitionChange(Box::new(input.partition_change()?)),
            7 => Self::BrokerChange(BrokerChange { fenced: 1, ..input.broker_change()? }),
            8 => Self::BrokerChange(BrokerChange { fenced: -1, ..input.broker_change()? }),
            9 => Self::RemoveTopic(Topic { id: input.uuid()?, ..Topic::default() }),
            12 => Self::Feature(Feature { name: input.string()?, level: input.int16()? }),
            17 => Self::BrokerChange(input.broker_change()?),
            23 => Self::BeginTransaction,
            24 => Self::EndTransaction,
            25 => Self::AbortTransaction,
            28 => Self::ClearElr(Topic { name: input.string()?, ..Topic::default() }),
            _ => Self::Other,
        })
    }
}

/// Returns the keys and values of the uncompressed records after a batch header.
pub(super) fn split(records: &[u8]) -> Option<Vec<(&[u8], &[u8])>> {
    let (mut input, mut all) = (Decoder(records), Vec::new());
    while !input.0.is_empty() {
        let mut record = Decoder(input.sized()?);
        // The attributes, and the deltas of the timestamp and the offset.
        record.int8().and(record.unsigned()).and(record.unsigned())?;
        all.push((record.sized()?, record.sized()?));
    }
    Some(all)
}

/// The bytes that remain to be decoded. A null string or array decodes as an empty one.
struct Decoder<'a>(&'a [u8]);

impl<'a> Decoder<'a> {
    fn take(&mut self, count: u64) -> Option<&'a [u8]> {
        self.0.split_off(..usize::try_from(count).ok()?)
    }

    fn unsigned(&mut self) -> Option<u64> {
        let last = self.0.iter().take(10).position(|byte| *byte < 0x80)?;
        let bytes = self.0.split_off(..=last)?;
        Some(bytes.iter().rfold(0, |value, byte| (value << 7) | u64::from(byte & 0x7f)))
    }

    /// Reads bytes after their zigzag-encoded length, which is -1 for null.
    fn sized(&mut self) -> Option<&'a [u8]> {
        let length = self.unsigned()? / 2;
        self.take(length)
    }

    fn int8(&mut self) -> Option<i8> {
        Some(self.take(1)?[0].cast_signed())
    }

    fn int16(&mut self) -> Option<i16> {
        Some(i16::from_be_bytes(*self.take(2)?.first_chunk()?))
    }

    fn int32(&mut self) -> Option<i32> {
        Some(i32::from_be_bytes(*self.take(4)?.first_chunk()?))
    }

    fn int64(&mut self) -> Option<i64> {
        Some(i64::from_be_bytes(*self.take(8)?.first_chunk()?))
    }

    fn uuid(&mut self) -> Option<String> {
        Some(URL_SAFE_NO_PAD.encode(self.take(16)?))
    }

    fn string(&mut self) -> Option<String> {
        let length = self.unsigned()?.saturating_sub(1);
        Some(String::from_utf8_lossy(self.take(length)?).into_owned())
    }

    fn array<T>(&mut self, element: impl Fn(&mut Self) -> Option<T>) -> Option<Vec<T>> {
        (1..self.unsigned()?).map(|_| element(self)).collect()
    }

    fn ids(&mut self) -> Option<Vec<i32>> {
        self.array(Self::int32)
    }

    fn tagged_fields(&mut self) -> Option<Vec<(u64, Self)>> {
        let fields = (0..self.unsigned()?).map(|_| {
            let (tag, size) = (self.unsigned()?, self.unsigned()?);
            Some((tag, Self(self.take(size)?)))
        });
        fields.collect()
    }

    fn broker(&mut self, version: u64) -> Option<Broker> {
        let id = self.int32()?;
        // IsMigratingZkBroker.
        self.take((version >= 2).into())?;
        // IncarnationId.
        self.take(16)?;
        let epoch = self.int64()?;
        // EndPoints, Features and Rack.
        self.array(|it| it.string().and(it.string()).and(it.take(4)).and(it.tagged_fields()))?;
        self.array(|it| it.string().and(it.take(4)).and(it.tagged_fields()))?;
        self.string()?;
        let fenced = self.int8()? != 0;
        let in_controlled_shutdown = version >= 1 && self.int8()? != 0;
        let log_dirs = match self.tagged_fields()?.first_mut() {
            Some((0, field)) => field.array(Self::uuid)?,
            _ => Vec::new(),
        };
        Some(Broker { id, epoch, fenced, in_controlled_shutdown, log_dirs })
    }

    fn broker_change(&mut self) -> Option<BrokerChange> {
        let mut change = BrokerChange { broker_id: self.int32()?, ..BrokerChange::default() };
        // BrokerEpoch.
        self.take(8)?;
        for (tag, mut field) in self.tagged_fields()? {
            match tag {
                0 => change.fenced = field.int8()?,
                1 => change.in_controlled_shutdown = field.int8()?,
                2 => change.log_dirs = field.array(Self::uuid)?,
                _ => {}
            }
        }
        Some(change)
    }

    fn partition(&mut self, version: u64) -> Option<Partition> {
        let mut state = Partition {
            index: self.int32()?,
            topic_id: self.uuid()?,
            replicas: Some(self.ids()?),
            isr: Some(self.ids()?),
            removing_replicas: Some(self.ids()?),
            adding_replicas: Some(self.ids()?),
            leader: Some(self.int32()?),
            leader_epoch: Some(self.int32()?),
            epoch: Some(self.int32()?),
            ..Partition::default()
        };
        // Directories.
        if version >= 1 {
            self.array(|it| it.take(16))?;
        }
        for (tag, mut field) in self.tagged_fields()? {
            match tag {
                0 => state.leader_recovery_state = Some(field.int8()?),
                1 => state.eligible_leader_replicas = Some(field.ids()?),
                2 => state.last_known_elr = Some(field.ids()?),
                _ => {}
            }
        }
        Some(state)
    }

    fn partition_change(&mut self) -> Option<Partition> {
        let mut change =
            Partition { index: self.int32()?, topic_id: self.uuid()?, ..Partition::default() };
        for (tag, mut field) in self.tagged_fields()? {
            match tag {
                0 => change.isr = Some(field.ids()?),
                1 => change.leader = Some(field.int32()?),
                2 => change.replicas = Some(field.ids()?),
                3 => change.removing_replicas = Some(field.ids()?),
                4 => change.adding_replicas = Some(field.ids()?),
                5 => change.leader_recovery_state = Some(field.int8()?),
                6 => change.eligible_leader_replicas = Some(field.ids()?),
                7 => change.last_known_elr = Some(field.ids()?),
                _ => {}
            }
        }
        Some(change)
    }
}
