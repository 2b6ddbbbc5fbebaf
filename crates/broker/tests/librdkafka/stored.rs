//! Compatibility with data directories from earlier releases (CONTRIBUTING.md, "Promises").

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use rdkafka::Offset;
use rdkafka::admin::{AdminOptions, ResourceSpecifier};
use rdkafka::consumer::Consumer as _;
use rdkafka::error::RDKafkaErrorCode;

use crate::client::Client;
use crate::node::{Cluster, eventually};
use crate::topics::committed;

/// Loads data directories left by a clean shutdown and by a crash. They have the same contents, but
/// in that of `c959a88d` the group `dynamic` uses the consumer protocol.
pub(crate) fn data_written_by_earlier_releases_is_readable() {
    for (name, was_killed) in
        [("b35f487/stopped", false), ("b35f487/killed", true), ("c959a88d/killed", true)]
    {
        let archive = format!("tests/stored/{name}.tar.gz");
        let mut cluster = Cluster::start_on(&Path::new(env!("CARGO_MANIFEST_DIR")).join(archive));
        cluster.await_serving(1, 1);
        let client = Client::of(&cluster);
        is_there(&client, was_killed, 20);
        client.write("zstd", "k", Some("now"), 0).unwrap();
        cluster.stop(1);
        cluster.begin(1);
        cluster.await_serving(1, 2);
        is_there(&client, was_killed, 21);
    }
}

fn is_there(client: &Client, was_killed: bool, end: i64) {
    assert_eq!(client.ends("plain"), (7, 80));
    // Check only the offsets, because this librdkafka build cannot decompress zstd.
    assert_eq!(client.ends("zstd"), (0, end));
    let plain = client.contents("plain");
    let compressed = ["none", "gzip", "snappy", "lz4"];
    let written =
        compressed.iter().flat_map(|codec| (0..20).map(move |n| (n, format!("{codec}-{n}"))));
    let written = written.map(|(n, value)| (format!("k{n}"), Some(value))).skip(7);
    assert!(written.eq(plain));
    let mut last: BTreeMap<_, _> = client.contents("compacted").into_iter().collect();
    assert_eq!(last.remove("k0").flatten(), None);
    let after = last.remove("k1").unwrap().unwrap();
    assert_eq!(after == "after", was_killed, "{after}");
    assert_eq!(last.len(), 8);
    assert!(last.into_values().all(|value| value == Some("29".repeat(10))));
    for group in ["dynamic", "static"] {
        let group = client.consumer(group, &[]);
        let found = eventually("an offset", || {
            group.committed_offsets(committed("plain", 0), Duration::from_secs(5)).ok()
        });
        assert_eq!(found.elements()[0].offset(), Offset::Offset(50));
    }
    let topic = ResourceSpecifier::Topic("plain");
    let result =
        client.wait(client.admin.describe_configs([&topic], &AdminOptions::new())).unwrap();
    let result = result[0].as_ref().unwrap();
    assert_eq!(result.get("segment.ms").unwrap().value.as_deref(), Some("1010299"));
    assert_eq!(client.delete("gone"), Err(RDKafkaErrorCode::UnknownTopicOrPartition));
}
