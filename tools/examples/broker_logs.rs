//! Writes the merged logs of three brokers to standard output, to measure `highwater explain`.
//!
//! ```text
//! cargo run --release -p highwater-tools --example broker_logs -- MEGABYTES [LINES_PER_EVENT [errors]] > brokers.log
//! ```
//!
//! The lines have `kubectl` prefixes. By default, one in 100 is an election, an ISR change or a
//! deletion in one of 1,000 partitions. Halfway through, an unclean election removes the offsets
//! 300 to 339 of `ledger-0`. With `errors`, each remaining entry is an error whose message and
//! exception are unique, with a stack trace.

use std::io::{self, BufWriter, Write};

const NOISE: [&str; 5] = [
    "[GroupCoordinator 1]: Preparing to rebalance group billing in state PreparingRebalance with \
     old generation 41 (__consumer_offsets-17) (reason: Adding new member consumer-billing-1) \
     (kafka.coordinator.group.GroupCoordinator)",
    "[SocketServer listenerType=BROKER, nodeId=1] Failed authentication with /10.2.0.17 \
     (channelId=10.2.0.4:9093-10.2.0.17:51544-8) (org.apache.kafka.common.network.Selector)",
    "[ProducerStateManager partition=orders-7] Wrote producer snapshot at offset 9874612 with 3 \
     producer ids in 5 ms. (kafka.log.ProducerStateManager)",
    "[ReplicaFetcher replicaId=1, leaderId=2, fetcherId=0] Error sending fetch request \
     (sessionId=1734, epoch=88) to node 2: (org.apache.kafka.clients.FetchSessionHandler)",
    "[GroupMetadataManager brokerId=1] Removed 0 expired offsets in 0 milliseconds. \
     (kafka.coordinator.group.GroupMetadataManager)",
];

#[rustfmt::skip]
const INCIDENT: [(u64, &str); 6] = [
    (1, "[Broker id=1] Leader ledger-0 starts at leader epoch 2 from offset 300 with high watermark 300 ISR [1,2]"),
    (1, "[Partition ledger-0 broker=1] ISR updated to 1 and version updated to 5"),
    (2, "[Broker id=2] Leader ledger-0 starts at leader epoch 3 from offset 300 with high watermark 300 ISR [2]"),
    (1, "[Broker id=1] Follower ledger-0 starts at leader epoch 3 from offset 340 with high watermark 340."),
    (1, "[ReplicaFetcher replicaId=1, leaderId=2, fetcherId=0] Truncating ledger-0 to offset 300 below high watermark 340"),
    (1, "[UnifiedLog partition=ledger-0, dir=/data] Truncating to offset 300"),
];

/// Returns the node and message of the event with this number.
fn event(number: u64) -> (u64, String) {
    let (round, partition) = (number / 4000, number / 4 % 1000);
    let (node, offset) = ((partition + round) % 3 + 1, 1000 * round);
    let text = match number % 4 {
        0 => format!(
            "[Broker id={node}] Leader orders-{partition} with topic id Some(q3Zr1m0bTQKx7c2uVw9LhA) \
             starts at leader epoch {round} from offset {offset} with partition epoch 8, high \
             watermark {offset}, ISR [1,2,3], adding replicas [] and removing replicas []"
        ),
        1 => format!("[Partition orders-{partition} broker={node}] ISR updated to {node}"),
        2 => format!("[Partition orders-{partition} broker={node}] ISR updated to 1,2,3"),
        _ => format!(
            "[UnifiedLog partition=orders-{partition}, dir=/data] Incremented log start offset to \
             {} due to segment deletion (kafka.log.UnifiedLog)",
            offset / 2
        ),
    };
    (node, text)
}

/// Returns an error that differs from all others in words, which no template masks.
fn error(number: usize) -> String {
    let word: String = number.to_string().bytes().map(|it| char::from(it - b'0' + b'a')).collect();
    format!(
        "[KafkaApi-1] Plugin {word} failed to handle a request (kafka.server.KafkaApis)\n\
         [pod/kafka-1/kafka] com.example.Plugin{word}Exception: state {word} is invalid\n\
         [pod/kafka-1/kafka] \tat com.example.Plugin.handle(Plugin.java:41)"
    )
}

/// Writes a line 10 ms after the previous one. Returns its length.
fn write(
    output: &mut impl Write,
    ms: &mut u64,
    node: u64,
    level: &str,
    text: &str,
) -> io::Result<usize> {
    *ms += 10;
    let (s, days) = (*ms / 1000, *ms / 86_400_000);
    let line = format!(
        "[pod/kafka-{node}/kafka] [2026-{:02}-{:02} {:02}:{:02}:{:02},{:03}] {level} {text}\n",
        days / 28 + 1,
        days % 28 + 1,
        s / 3600 % 24,
        s / 60 % 60,
        s % 60,
        *ms % 1000
    );
    output.write_all(line.as_bytes()).map(|()| line.len())
}

fn main() -> io::Result<()> {
    let argument = |index| std::env::args().nth(index).map(|text| text.parse::<usize>());
    let (Some(Ok(megabytes)), Ok(period @ 1..)) = (argument(1), argument(2).unwrap_or(Ok(100)))
    else {
        return Err(io::Error::other("usage: broker_logs MEGABYTES [LINES_PER_EVENT [errors]]"));
    };
    let has_errors = std::env::args().nth(3).is_some_and(|word| word == "errors");
    let mut output = BufWriter::with_capacity(1 << 20, io::stdout().lock());
    let (mut bytes, mut ms, mut lines) = (0, 0, 0_usize);
    for (half, incident) in [(1, &INCIDENT[..]), (2, &[])] {
        while bytes < half * megabytes * 500_000 {
            bytes += if lines.is_multiple_of(period) {
                let (node, text) = event((lines / period) as u64);
                write(&mut output, &mut ms, node, "INFO", &text)?
            } else if has_errors {
                write(&mut output, &mut ms, 1, "ERROR", &error(lines))?
            } else {
                write(&mut output, &mut ms, 1, "INFO", NOISE[lines % NOISE.len()])?
            };
            lines += 1;
        }
        for (node, text) in incident {
            write(&mut output, &mut ms, *node, "INFO", text)?;
        }
    }
    output.flush()
}
