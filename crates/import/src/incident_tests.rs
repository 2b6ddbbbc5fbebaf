//! Tests of archives, unrelated files and the text logs of clients.

use std::cell::Cell;
use std::io::{Cursor, Write as _};

use history::History;
use history::broker::BrokerChange;

use crate::convert_with_progress;
use crate::{ImportError, Input, Options, Source, convert};

const RECORDS: &[u8] = b"event,topic,partition,offset,value\nack,t,0,0,a\n";
const LOG: &[u8] = b"[2026-12-20 12:00:00,000] INFO [Partition t-0 broker=1] ISR updated to 1\n";

fn tar_gz(files: &[(&str, &[u8])]) -> Vec<u8> {
    let gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    let mut archive = tar::Builder::new(gzip);
    for (name, bytes) in files {
        archive.append(&header(name, bytes.len() as u64), *bytes).unwrap();
    }
    archive.into_inner().unwrap().finish().unwrap()
}

/// Returns a header with any name, even one that `tar` would not write.
fn header(name: &str, size: u64) -> tar::Header {
    let mut header = tar::Header::new_gnu();
    header.as_old_mut().name[..name.len()].copy_from_slice(name.as_bytes());
    header.set_size(size);
    header.set_cksum();
    header
}

fn zip(files: &[(&str, &[u8])]) -> Vec<u8> {
    let mut archive = zip::ZipWriter::new(Cursor::new(Vec::new()));
    for (name, bytes) in files {
        archive.start_file(*name, zip::write::SimpleFileOptions::default()).unwrap();
        archive.write_all(bytes).unwrap();
    }
    archive.finish().unwrap().into_inner()
}

fn import(bytes: impl Into<Vec<u8>>) -> Result<History, ImportError> {
    convert(&[&Input { name: "in".into(), bytes: bytes.into() }], &Options::default())?
        .into_history()
}

fn formats(history: &History) -> Vec<(&str, &str)> {
    history.source.info.files.iter().map(|file| (&*file.name, &*file.format)).collect()
}

#[test]
fn archive_is_read_like_a_directory() {
    for pack in [tar_gz, zip] {
        let inner = pack(&[("../server.log", LOG)]);
        let outer = pack(&[("./n1", &inner), ("acks.csv", RECORDS), ("._acks.csv", b"\0")]);
        let history = import(outer).unwrap();
        assert_eq!(
            formats(&history),
            [("in/acks.csv", "records"), ("in/n1/server.log", "broker log")]
        );
        assert_eq!((history.operations.len(), history.broker_events.len()), (1, 1));
    }
}

#[test]
fn damaged_or_excessive_archive_is_rejected() {
    let nested = |levels| (0..levels).fold(LOG.to_vec(), |inner, _| zip(&[("a", &inner)]));
    assert!(import(nested(4)).is_ok());
    let cut = [header("server.log", 9_000).as_bytes(), LOG].concat();
    for (bytes, cause) in [
        (nested(5), "limit of 4 levels"),
        (header("big", 17 << 30).as_bytes().to_vec(), "limit of 16 GiB"),
        (cut, "truncated"),
        ([header("a", 512).as_bytes().as_slice(), &[b'a'; 512]].concat(), "truncated"),
        (tar_gz(&[(".hidden", LOG)]), "empty"),
        (b"BZh91AY".to_vec(), "unsupported compression"),
    ] {
        let error = import(bytes).unwrap_err().reason;
        assert!(error.contains(cause), "expected `{cause}` in: {error}");
    }
}

#[test]
fn unrelated_file_is_skipped_unless_it_is_named() {
    for bytes in [
        &b"Notes from the call"[..],
        b"",
        b"\x89PNG\0\0",
        b"time,value\n1,2\n",
        br#"{"version":1,"partitions":[{"topic":"t","partition":0,"replicas":[1]}]}"#,
        b"log4j.logger.kafka.log.LogCleaner=INFO\n",
    ] {
        let history = import(zip(&[("other", bytes), ("server.log", LOG)])).unwrap();
        assert_eq!(formats(&history), [("in/server.log", "broker log"), ("in/other", "skipped")]);
        assert!(import(bytes).is_err() && import(zip(&[("other", bytes)])).is_err());
    }
}

#[test]
fn skipped_file_has_a_first_line_only_if_it_is_text() {
    for (bytes, line) in [(&b"Notes from the call"[..], Some(1)), (b"\x89PNG\0\0", None)] {
        let history = import(zip(&[("other", bytes), ("server.log", LOG)])).unwrap();
        let rows = history.source.info.files[1].skipped.values().next().unwrap();
        assert_eq!(rows.first_line, line);
    }
}

#[test]
fn log_of_an_unknown_program_is_read_from_a_directory() {
    let log = b"2026/03/04 10:00:07 started\n";
    let history = import(zip(&[("app.log", log), ("server.log", LOG)])).unwrap();
    assert_eq!(formats(&history)[0], ("in/app.log", "client log"));
}

#[test]
fn unreadable_records_are_never_skipped() {
    for bytes in [
        &b"event,topic,partition,offset,value\nglimpsed,t,0,0,a\n"[..],
        b"topic,partition,offset,value\nt,0,0,a\n",
        b"{\"topic\":\"t\",\"offset\":0,\"val\n{}",
    ] {
        assert_eq!(
            import(zip(&[("reads", bytes), ("server.log", LOG)])).unwrap_err().file,
            "in/reads"
        );
    }
}

#[test]
fn quiet_broker_log_is_accepted_with_auxiliary_files() {
    let quiet = b"[2026-12-20 12:00:00,000] INFO [GroupMetadataManager brokerId=1] idle\n";
    let history = import(zip(&[("server.log", quiet), ("zookeeper-gc.log", b"GC(0)")])).unwrap();
    assert_eq!(formats(&history)[1], ("in/zookeeper-gc.log", "auxiliary broker file"));
    let [event] = &history.broker_events[..] else { panic!("{:?}", history.broker_events) };
    assert!(matches!(&event.value.change, BrokerChange::OtherLines(it) if it.count == 1));
}

#[test]
fn offset_reset_is_read_from_a_client_log_with_or_without_records() {
    let java = "[2026-12-20 12:00:00,000] INFO Kafka version: 4.4.0 (AppInfoParser)\n\
        [2026-12-20 12:00:00,000] INFO [Consumer clientId=app, groupId=g] Resetting offset for \
        partition t-0 to offset 4.\n";
    let record = r#"{"name":"record_data","topic":"t","partition":0,"offset":4,"value":"a"}"#;
    for text in [
        java.to_owned(),
        format!("{java}{record}"),
        format!("{java}response {{\"status\":1}}"),
        "%4|1797768000.000|OFFSET|app| [thrd:main]: t [0]: offset reset (at offset 9) to END: x"
            .into(),
    ] {
        let mut history = import(text.as_str()).unwrap();
        history.broker_events.retain(|it| {
            !matches!(
                it.value.change,
                BrokerChange::ClientMessages(_) | BrokerChange::OtherLines(_)
            )
        });
        let [event] = &history.broker_events[..] else { panic!("{text}") };
        assert_eq!(
            (&*event.value.node, event.value.wall_ns),
            ("app", Some(1_797_768_000_000_000_000))
        );
        assert!(event.value.change.is_from_client());
    }
}

#[test]
fn progress_counts_each_byte_of_an_archive_and_its_members_once() {
    let file = Input { name: "in".into(), bytes: zip(&[("server.log", LOG)]) };
    let last = Cell::new((0, 0));
    let report = |read, total| last.set((read, total));
    convert_with_progress(&[&file], &Options::default(), &report).unwrap();
    let total = file.size() + LOG.len() as u64;
    assert_eq!(last.get(), (total, total));
}
