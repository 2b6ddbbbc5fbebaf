use history::BatchMark;
use history::broker::Election;

use super::*;

const LEADER: &str = "INFO [Broker id=2] Leader t-0 with topic id Some(x) starts at leader epoch 1 \
    from offset 20 with partition epoch 1, high watermark 19, ISR [2,3], adding replicas []";
const TRUNCATION: &str = "INFO [UnifiedLog partition=t-0, dir=/d] Truncating to offset 20";
/// 2026-12-20T12:00:00Z.
const NOON_MS: i64 = 1_797_768_000_000;

fn input(name: &str, bytes: impl Into<Vec<u8>>) -> Input {
    Input { name: name.to_owned(), bytes: bytes.into() }
}

fn times_ms(evidence: &Evidence) -> Vec<(&str, i64)> {
    let events = evidence.events.iter();
    events.map(|event| (&*event.node, event.wall_ns.unwrap() / 1_000_000 - NOON_MS)).collect()
}

fn batch(first: i64, epoch: i32) -> Vec<u8> {
    let mut bytes = vec![0; 61];
    bytes[..8].copy_from_slice(&first.to_be_bytes());
    bytes[12..16].copy_from_slice(&epoch.to_be_bytes());
    (bytes[11], bytes[16], bytes[26]) = (49, 2, 1);
    let crc = crc32c::crc32c(&bytes[21..]);
    bytes[17..21].copy_from_slice(&crc.to_be_bytes());
    bytes
}

const DUMP: &str = "Dumping /var/kafka/t-0/00000000000000000003.log\nLog starting offset: 3\n\
    baseOffset: 3 lastOffset: 4 count: 2 partitionLeaderEpoch: 1 magic: 2 crc: 77 isvalid: true\n\
    | offset: 3 keySize: -1 payload: baseOffset: 9\n";

#[test]
fn partition_messages_are_recognized() {
    for (message, expected) in [
        (
            LEADER,
            BrokerChange::Leader {
                epoch: 1,
                log_end: 20,
                high_watermark: Some(19),
                isr: Some(vec![2, 3]),
            },
        ),
        (
            "INFO [Partition t-0 broker=0] t-0 starts at Leader Epoch 4 from offset 7. Previous",
            BrokerChange::Leader { epoch: 4, log_end: 7, high_watermark: None, isr: None },
        ),
        (
            "INFO [Broker id=1] Follower t-0 starts at leader epoch 2 from offset 9 with partition \
             epoch 2 and high watermark 5. Current leader is -1.",
            BrokerChange::Follower { epoch: 2, log_end: 9, high_watermark: Some(5), leader: None },
        ),
        (
            "INFO [Partition t-0 broker=1] ISR updated to 3,1  and version updated to 1",
            BrokerChange::Isr { isr: vec![3, 1] },
        ),
        (
            "WARN [UnifiedLog partition=t-0, dir=/d] Truncating t-0 to offset 0 below high watermark 10",
            BrokerChange::Truncated { offset: 0, high_watermark: Some(10) },
        ),
        (
            "INFO Completed load of Log(dir=/d/t-0, topic=t, partition=0, logEndOffset=2) with 1",
            BrokerChange::Loaded { log_end: 2 },
        ),
        (
            "WARN [ReplicaFetcher replicaId=1, leaderId=2] Partition t-0 marked as failed",
            BrokerChange::FetcherFailed,
        ),
    ] {
        assert_eq!(messages::parse(message), [(Some("t-0".to_owned()), expected)], "{message}");
    }
}

#[test]
fn routine_messages_and_other_configs_yield_no_event() {
    for message in [
        "INFO [UnifiedLog partition=t-0, dir=/d] Truncating to 0 has no effect as the largest",
        "INFO [UnifiedLog partition=__cluster_metadata-0, dir=/d] Truncating to offset 219",
        "INFO [ReplicaAlterLogDirsManager on broker 1] shutting down",
        "INFO Replayed ConfigRecord for ConfigResource(type=BROKER, name='') which set \
         configuration ssl.key.password to x",
    ] {
        assert_eq!(messages::parse(message), [], "{message}");
    }
}

#[test]
fn elections_from_the_elr_or_of_the_last_leader_are_not_unclean() {
    for (fields, expected) in [
        ("lastKnownElr: [1] -> []", Election::Unclean),
        ("lastKnownElr: [2] -> []", Election::LastKnownLeader),
        ("elr: [2, 3] -> [3]", Election::Elr),
    ] {
        let parsed = messages::parse(&format!(
            "INFO [QuorumController id=4] UNCLEAN partition change for t-0 with topic ID x: \
             isr: [] -> [2], leader: -1 -> 2, leaderEpoch: 3 -> 4, {fields}"
        ));
        let previous_isr = Some(Vec::new());
        let elected =
            BrokerChange::Elected { leader: 2, epoch: 4, previous_isr, election: expected };
        assert_eq!(parsed[0].1, elected);
    }
}

#[test]
fn common_log_layouts_parse_to_same_timestamp() {
    for line in [
        format!("[2026-12-20 12:00:00,250] {LEADER}\r\n"),
        format!("2026-12-20T14:00:00.25+02:00 {LEADER}"),
        format!("[2026-12-20 06:30:00,250 -0530] {LEADER}"),
        format!("\x1b[36mkafka-2 |\x1b[0m [2026-12-20\u{a0}12:00:00,250] {LEADER}"),
        format!("[2026-12-20 11:00:00,000] INFO idle\r[2026-12-20 12:00:00,250] {LEADER}"),
        format!("kafka-2  | [2026-12-20T12:00:00,250] {LEADER}"),
        format!(r#"{{"log":"[2026-12-20 12:00:00,250] {LEADER}\n","stream":"stdout"}}"#),
        format!(r#"{{"message":"{LEADER}","@timestamp":"2026-12-20T12:00:00.250Z"}}"#),
    ] {
        let evidence = read(&[input("out.txt", line.as_str())], None).unwrap();
        assert_eq!(times_ms(&evidence), [("n2", 250)], "{line}");
    }
}

#[test]
fn rotated_files_share_their_nodes_id_and_time_zone() {
    let start = |hour, id| {
        format!(
            "[2026-12-20 {hour}:00:00,003] INFO [BrokerServer id={id}] Kafka startTimeMs: {NOON_MS}\n"
        )
    };
    let files = [
        input("a/server.log", format!("[2026-12-20 07:00:02,000] {TRUNCATION}")),
        input("a/server.log.2026-12-20-06", start("07", 1)),
        input("b/server.log", format!("{}[2026-12-20 13:00:01,000] {LEADER}", start("13", 2))),
        input("b/state-change.log", format!("[2026-12-20 13:00:01,000] {LEADER}")),
    ];
    let evidence = read(&files, None).unwrap();
    assert_eq!(times_ms(&evidence), [("n2", 1_000), ("n1", 2_000)]);
    assert!(evidence.notes[0].contains("n1 state no time zone; UTC-05:00 was derived"));
    assert!(read(&files[3..], None).unwrap().notes[0].contains("UTC+00:00 was assumed"));
    let stated = read(&files[3..], parse_utc_offset("+01").ok()).unwrap();
    assert_eq!((times_ms(&stated), stated.notes.len()), (vec![("n2", 1_000)], 0));
}

#[test]
fn interleaved_containers_are_attributed_by_prefix() {
    let text = format!(
        "k1 | [2026-12-20 12:00:00,000] INFO [Broker id=1] KafkaConfig values:\n\
         k2 | [2026-12-20 12:00:01,000] {LEADER}\n\
         k1 | \tmin.insync.replicas = 2\n\
         k1 | [2026-12-20 12:00:02,000] {TRUNCATION}\n"
    );
    let evidence = read(&[input("compose.txt", text)], None).unwrap();
    assert_eq!(times_ms(&evidence), [("n1", 0), ("n2", 1_000), ("n1", 2_000)]);
    assert_eq!((evidence.files[0].used, evidence.files[0].skipped), (3, 1));
}

#[test]
fn client_logs_are_not_detected_and_logs_without_events_are_rejected() {
    let client = "[2026-12-20 12:00:00,000] INFO Kafka version: 4.4.0 (AppInfoParser)";
    assert_eq!(detect("producer.log", client.as_bytes()), None);
    assert_eq!(detect("server.log", b"time,event\n2026-12-20 12:00:00,send\n"), None);
    let error = read(&[input("server.log", "[2026-12-20 12:00:00,000] INFO idle")], None);
    assert!(error.unwrap_err().reason.contains("found no election"));
}

#[test]
fn segment_reports_damaged_and_incomplete_batches() {
    let mut bytes = [batch(0, 0), batch(2, 1), batch(4, 1)[..30].to_vec()].concat();
    bytes[121] ^= 1;
    let evidence = read(&[input("b1/t-0/00000000000000000000.log", bytes)], None).unwrap();
    let event = &evidence.events[0];
    assert_eq!((&*event.node, event.partition.as_deref()), ("b1", Some("t-0")));
    let BrokerChange::Contents { batches, damaged } = &event.change else { panic!("{event:?}") };
    assert_eq!((batches[1].last, batches[1].epoch, damaged), (3, 1, &vec![2]));
    assert!(evidence.notes[0].contains("last 30 bytes"));
    for name in ["t-0/00000000000000000000.index", "t-0.ab-delete/00000000000000000000.log"] {
        assert_eq!(detect(name, b""), Some(FileKind::Auxiliary));
    }
}

#[test]
fn dump_yields_batches_and_rejects_a_malformed_one() {
    let evidence = read(&[input("b1.txt", DUMP)], None).unwrap();
    let batches = vec![BatchMark { first: 3, last: 4, epoch: 1, crc: 77 }];
    assert_eq!(evidence.events[0].change, BrokerChange::Contents { batches, damaged: Vec::new() });
    let error = read(&[input("b1.txt", DUMP.replace("crc: 77", "crc: x"))], None).unwrap_err();
    assert_eq!(error.line, Some(3));
}

#[test]
fn damaged_input_is_read_or_error_names_the_file() {
    for file in [
        input("server.log", format!("[2026-12-20 12:00:00,250+01:00] {LEADER}")),
        input("dump.txt", DUMP),
        input("t-0/00000000000000000000.log", batch(0, 0)),
    ] {
        for at in 0..file.bytes.len() {
            let (head, tail) = (&file.bytes[..at], &file.bytes[at + 1..]);
            let insertions = ["", "\u{20ac}", "-", "99999999999999999999"];
            let edits = insertions.map(|text| [head, text.as_bytes(), tail].concat());
            for bytes in edits.into_iter().chain([head.to_vec()]) {
                match read(&[input(&file.name, bytes)], None) {
                    Ok(evidence) => assert_eq!(evidence.events[0].file, file.name),
                    Err(error) => assert_eq!(error.file, file.name),
                }
            }
        }
    }
}
