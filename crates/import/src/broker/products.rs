//! Names the servers other than Kafka whose logs are found beside it or in its place.
//!
//! A product is known by its layout or its loggers, and not by its name, which a client's log may
//! have in an address.

use super::client_log::has_context;
use super::{excerpt, has_times, head_text};
use crate::ImportError;
use crate::source::{Lines, Source};

/// A product, and two phrases that one of its lines has.
const MARKS: &[(&str, [&str; 2])] = &[
    ("Redpanda", ["[shard ", ".cc:"]),
    ("Redpanda", ["[shard ", ".h:"]),
    ("ZooKeeper", ["[myid:", ""]),
    ("ZooKeeper", ["org.apache.zookeeper.server.", ""]),
    ("ZooKeeper", ["o.a.z.s.", ""]),
    ("Apache Pulsar", ["org.apache.pulsar.broker.", ""]),
    ("Apache Pulsar", ["org.apache.bookkeeper.", ""]),
    ("Apache ActiveMQ", ["org.apache.activemq.broker.", ""]),
    ("Apache ActiveMQ", ["org.apache.activemq.artemis.core.", ""]),
    ("RabbitMQ", ["] <0.", ".0> "]),
];

/// Returns the product whose log `file` is, unless any line is Kafka's. The file starts with `bytes`.
pub(crate) fn other_product(
    file: &dyn Source,
    bytes: &[u8],
) -> Result<Option<&'static str>, ImportError> {
    let Some(product) = main_author(bytes) else { return Ok(None) };
    // Kafka's scripts let ZooKeeper write to `server.log`, long before the broker may.
    let mut lines = Lines::open(file)?;
    while lines.advance()? {
        if excerpt::is_from_broker(&lines.text) || has_context(&lines.text) {
            return Ok(None);
        }
    }
    Ok(Some(product))
}

/// Returns the product that wrote at least a quarter of the entries in `bytes`.
fn main_author(bytes: &[u8]) -> Option<&'static str> {
    let head = head_text(bytes);
    let entries = || head.lines().filter(|line| has_times(line));
    let product_of = |line: &str| {
        let mark = MARKS.iter().find(|(_, phrases)| phrases.iter().all(|it| line.contains(it)));
        mark.map(|(product, _)| *product)
    };
    let product = entries().find_map(product_of)?;
    let own = entries().filter(|line| product_of(line) == Some(product)).count();
    (4 * own >= entries().count()).then_some(product)
}
