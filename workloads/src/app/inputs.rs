//! Derives the input records from their templates and their numbers.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use cluster::Syntax;
use kafka_protocol::records::Record;
use rand::RngExt as _;
use schemas::Schema;
use wire::records::Payload;

use crate::shared::clock::now_ms;
use crate::shared::rng::stream;

/// The placeholders of a record template. The template of the id cannot use the first.
pub const INPUT_PLACEHOLDERS: [&str; 6] = ["id", "number", "uuid", "key", "time", "index"];

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Destination {
    Topic(String),
    /// The template of a URL on an instance or a service, which takes POST requests.
    Url(String),
}

/// An input and the templates of its records.
#[derive(Clone, Debug)]
pub struct Input {
    pub destination: Destination,
    /// For a URL, the number of concurrent requests.
    pub partitions: i32,
    pub rate_per_s: u32,
    /// The number of values of `{{key}}`.
    pub keys: u32,
    pub id: String,
    pub key: String,
    pub value: String,
    pub headers: BTreeMap<String, String>,
    /// The schemas of the key and of the value.
    pub schemas: [Option<Arc<Schema>>; 2],
}

#[derive(Clone)]
pub(super) struct InputRecord {
    pub(super) id: String,
    pub(super) key: String,
    pub(super) partition: i32,
    pub(super) payload: Payload,
}

/// The key, value and header values of an input, which identify it when it is read back.
#[derive(PartialEq, Eq, Hash)]
pub(super) struct Content(Vec<Option<Bytes>>);

impl Content {
    pub(super) fn of_payload(payload: &Payload) -> Self {
        let parts = [&payload.key, &payload.value].into_iter().chain(payload.headers.values());
        Self(parts.cloned().collect())
    }

    pub(super) fn of_record(record: &Record) -> Self {
        let parts = [&record.key, &record.value].into_iter().chain(record.headers.values());
        Self(parts.cloned().collect())
    }

    pub(super) fn bytes(&self) -> usize {
        self.0.iter().flatten().map(Bytes::len).sum()
    }
}

impl Input {
    pub(crate) fn topic(&self) -> Option<&str> {
        match &self.destination {
            Destination::Topic(topic) => Some(topic),
            Destination::Url(_) => None,
        }
    }

    /// Returns the key and the value of the first record, before they are encoded.
    pub fn sample(&self) -> [String; 2] {
        let Payload { key, value, .. } = self.record(0, (1, 1), now_ms()).payload;
        [key, value].map(|text| String::from_utf8_lossy(&text.unwrap_or_default()).into_owned())
    }

    /// Returns the number of partitions that get records.
    pub(super) fn used_partitions(&self) -> u32 {
        self.partitions.unsigned_abs().min(self.keys)
    }

    /// Returns the length of the longest id.
    pub fn max_id_bytes(&self) -> usize {
        self.record(0, (u64::MAX, u64::MAX), i64::MAX).id.len()
    }

    /// Returns a record as text. `number` counts the records of all inputs from 1, and `index` those
    /// of this one. Keys take turns, and each has one partition.
    pub(super) fn record(
        &self,
        seed: u64,
        (number, index): (u64, u64),
        time_ms: i64,
    ) -> InputRecord {
        let key_number = index.saturating_sub(1) % u64::from(self.keys.max(1));
        let value_of = |name: &str| match name {
            "number" => Some(number.to_string()),
            "index" => Some(index.to_string()),
            "key" => Some(key_number.to_string()),
            "time" => Some(time_ms.to_string()),
            "uuid" => {
                let bytes = stream(seed, &format!("application input {number}")).random();
                Some(uuid::Builder::from_random_bytes(bytes).into_uuid().to_string())
            }
            _ => None,
        };
        let id = Syntax::BRACES.expand(&self.id, value_of).trim().to_owned();
        let render = |template: &str| {
            let with_id = |name: &str| if name == "id" { Some(id.clone()) } else { value_of(name) };
            Syntax::BRACES.expand(template, with_id)
        };
        let key = render(&self.key);
        let headers = self.headers.iter();
        let payload = Payload {
            key: Some(key.clone().into()),
            value: Some(render(&self.value).into()),
            time_ms,
            headers: headers
                .map(|(name, it)| (name.clone().into(), Some(render(it).into())))
                .collect(),
        };
        let partition = key_number % u64::from(self.partitions.unsigned_abs().max(1));
        InputRecord { id, key, partition: i32::try_from(partition).unwrap_or(0), payload }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn input(id: &str) -> Input {
        Input {
            destination: Destination::Topic("in".into()),
            schemas: [None, None],
            partitions: 2,
            rate_per_s: 1,
            keys: 3,
            id: id.into(),
            key: "customer-{{key}}".into(),
            value: r#"{"order":{"id":"{{id}}","at":{{time}}}}"#.into(),
            headers: [("trace".into(), "{{ id }}".into())].into(),
        }
    }

    #[test]
    fn templates_are_rendered_and_a_key_keeps_its_partition() {
        let input = input("order-{{number}}");
        let record = input.record(0, (5, 2), 99);
        assert_eq!((record.id.as_str(), record.key.as_str()), ("order-5", "customer-1"));
        assert_eq!(record.payload.value.unwrap(), r#"{"order":{"id":"order-5","at":99}}"#);
        assert_eq!(record.payload.headers[0], Some("order-5".into()));
        assert_eq!(
            [1, 2, 3, 4, 5].map(|it| input.record(0, (9, it), 0).partition),
            [0, 1, 0, 0, 1]
        );
    }

    #[test]
    fn uuid_depends_only_on_seed_and_number() {
        let id = |seed, number, time_ms| input("{{uuid}}").record(seed, (number, 1), time_ms).id;
        assert_eq!(id(1, 1, 0), id(1, 1, 9));
        assert!(id(1, 1, 0) != id(1, 2, 0) && id(1, 1, 0) != id(2, 1, 0));
        assert_eq!(id(1, 1, 0).parse::<uuid::Uuid>().unwrap().get_version_num(), 4);
    }
}
