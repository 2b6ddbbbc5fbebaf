//! Runs third-party librdkafka clients against the in-repo broker.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::driver::eventually;
use crate::manual_cluster::ManualCluster;

/// kcat can list metadata, produce with acks=all, and consume with and without a group.
pub(crate) fn kcat() {
    // kcat can create topics only through auto-creation.
    let cluster = ManualCluster::up(&["--system-config", "auto.create.topics.enable=true"]);
    let broker = cluster.bootstrap.clone();
    let kcat = |arguments: &[&str], input: &str| {
        cluster.run(&[&["kcat", "-b", &broker], arguments].concat(), input)
    };
    let text = kcat(&["-L", "-J"], "");
    let metadata: Value = serde_json::from_str(&text).expect("JSON");
    assert_eq!(metadata["brokers"].as_array().map(Vec::len), Some(3), "{text}");

    // Debian's kcat is built without zstd.
    for codec in ["none", "gzip", "snappy", "lz4"] {
        let topic = format!("of-{codec}");
        let lines: Vec<String> =
            (0..500).map(|number| format!("k{number}:{codec} {number}")).collect();
        let input = lines.join("\n");
        let all = ["-P", "-t", &topic, "-K", ":", "-z", codec, "-X", "acks=all"];
        kcat(&[all.as_slice(), &["-X", "enable.idempotence=true"]].concat(), &input);
        let read = kcat(&["-C", "-t", &topic, "-o", "beginning", "-e", "-q", "-K", ":"], "");
        let read: Vec<&str> = read.lines().collect();
        assert_eq!(read, lines, "{codec}: consumed records differ from the produced ones");
    }
    let watermarks = kcat(&["-Q", "-t", "of-none:0:-1"], "");
    assert!(watermarks.contains("offset 500"), "{watermarks}");

    // A group reads everything once, commits, and has nothing more to read.
    let group = ["-G", "readers", "-e", "-q"];
    let reset = ["-X", "auto.offset.reset=earliest", "of-none", "of-lz4"];
    let all = kcat(&[group.as_slice(), reset.as_slice()].concat(), "");
    assert_eq!(all.lines().count(), 1000);
    let again = kcat(&[group.as_slice(), reset.as_slice()].concat(), "");
    assert_eq!(again.lines().count(), 0, "{again}");
}

/// Compaction runs on every node and retains each key's last record at its original offset.
pub(crate) fn compaction() {
    const KEYS: usize = 20;
    const SENT: usize = 3000;
    let cluster = ManualCluster::up(&[
        "--system-config",
        "auto.create.topics.enable=true",
        "--system-config",
        "log.cleanup.policy=compact",
        "--system-config",
        "log.segment.bytes=65536",
        "--system-config",
        "log.cleaner.min.cleanable.ratio=0.01",
        "--system-config",
        "log.cleaner.backoff.ms=200",
    ]);
    let key = |number: usize| (number * number + number / 7) % KEYS;
    let lines: Vec<String> =
        (0..SENT).map(|number| format!("k{}:{number:0200}", key(number))).collect();
    let produce = ["kcat", "-b", &cluster.bootstrap, "-P", "-t", "kept", "-K", ":"];
    let send = |lines: &[String], batch_size: &str| {
        let configs = ["-X", "acks=all", "-X", "message.timeout.ms=30000", "-X", batch_size];
        cluster.run(&[produce.as_slice(), &configs].concat(), &lines.join("\n"));
    };
    let (first, last) = lines.split_at(SENT - 500);
    send(first, "batch.size=8192");
    for node in ["n1", "n2", "n3"] {
        let cleaned = cluster.files.join(node).join("data/cleaner-offset-checkpoint");
        eventually("the log to be compacted", || {
            let text = std::fs::read_to_string(&cleaned).unwrap_or_default();
            let to = text.lines().find_map(|line| line.strip_prefix("kept 0 "));
            to.and_then(|to| to.parse::<usize>().ok()).is_some_and(|to| to > SENT / 2)
        });
    }
    // The followers of a compacted log get a large batch with sendfile, beside a tagged field.
    send(last, "batch.size=60000");
    let read =
        ["kcat", "-b", &cluster.bootstrap, "-C", "-t", "kept", "-o", "beginning", "-e", "-q"];
    let read = cluster.run(&[read.as_slice(), &["-f", "%o %k %s\n"]].concat(), "");
    let mut last = BTreeMap::new();
    for line in read.lines() {
        let [offset, key, value] = line.split(' ').collect::<Vec<_>>()[..] else {
            panic!("{line} does not have the requested format");
        };
        let number: usize = value.parse().expect("a number");
        assert_eq!(offset.parse(), Ok(number), "a record's offset changed");
        last.insert(key.to_owned(), number);
    }
    let expected: BTreeMap<String, usize> =
        (0..SENT).map(|number| (format!("k{}", key(number)), number)).collect();
    assert_eq!(last, expected);
    let count = read.lines().count();
    assert!(count < SENT / 2 + KEYS, "{count} of {SENT} records are left");
}
