//! Tests the rules for decisions against the classes of Kafka's released controllers.
//!
//! `RandomController.java` drives them with seeded requests. Their records pass through the decoder of
//! a run, and must break no rule, except for a known defect of that release.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::process::Command;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use checkers::{CheckStatus, Detail, Verdict};
use cluster::kafka::Distribution;
use diagnosis::judge;
use history::History;
use history::decision::DecisionValue;
use import::{MetadataBatch, MetadataStates};
use kafka_protocol::records::Compression;
use libtest_mimic::Trial;
use serde_json::json;
use wire::records::{NO_SEQUENCE, Payload, ProducerId, encode_batch};

use crate::needs::machine::distribution;
use crate::needs::{Need, trial};

const PROGRAM: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/e2e/RandomController.java");
const SEQUENCES: usize = 1_000;

/// The assignment of a replica to a log directory erases the ELR.
const ERASED_ELR: &str = "decisions.elr-retained";
/// KAFKA-19522.
const FENCED_LEADER: &str = "decisions.active-broker";

/// The last release of each series, whether it can have the ELR, and the checks that it must fail.
const RELEASES: [(&str, bool, &[&str]); 6] = [
    ("3.9.2", false, &[]),
    ("4.0.2", true, &[ERASED_ELR, FENCED_LEADER]),
    ("4.1.2", true, &[ERASED_ELR]),
    ("4.2.1", true, &[ERASED_ELR]),
    ("4.3.2", true, &[]),
    ("4.4.0", true, &[]),
];

pub(crate) fn trials() -> [Trial; RELEASES.len()] {
    RELEASES.map(|(version, has_elr, defects)| {
        let name = format!("controller_model::agrees_with_{version}");
        trial(&name, &[Need::Kafka, Need::Maven], move || compare(version, has_elr, defects))
    })
}

fn compare(version: &str, has_elr: bool, defects: &[&str]) {
    let output = metadata_logs(version, has_elr);
    let logs: Vec<&str> = output.split_terminator("\n\n").collect();
    assert_eq!(logs.len(), SEQUENCES);
    assert!(output.lines().count() > 50 * SEQUENCES, "the controller has refused most requests");
    let (mut shown, mut accusations) = (BTreeSet::new(), String::new());
    for (seed, log) in logs.into_iter().enumerate() {
        let verdict = verdict(log);
        assert_eq!(verdict.checks["decisions.complete"].status, CheckStatus::Passed, "seed {seed}");
        let mut examples: Vec<_> = verdict.anomalies.values().flat_map(|it| &it.examples).collect();
        // A defect leaves states behind that break other rules.
        let first = examples.iter().map(|it| it.ops.first()).min();
        examples.retain(|it| Some(it.ops.first()) == first);
        match defects.iter().find(|id| examples.iter().any(|it| it.check.as_deref() == Some(id))) {
            Some(defect) => _ = shown.insert(*defect),
            None => examples
                .iter()
                .for_each(|it| writeln!(accusations, "seed {seed}: {}", it.text).unwrap()),
        }
    }
    assert!(accusations.is_empty(), "{accusations}");
    assert_eq!(shown, defects.iter().copied().collect());
}

/// Returns the output of the program, which must compile without a warning.
fn metadata_logs(version: &str, has_elr: bool) -> String {
    let kafka = Distribution::mounted(version, None, &mut |text| eprintln!("{text}")).unwrap();
    let (classes, jars) = (tempfile::tempdir().unwrap(), kafka.classpath);
    let classes = classes.path().to_str().unwrap();
    let java = |arguments: &[&str]| {
        let output =
            Command::new(&distribution().as_ref().unwrap().java).args(arguments).output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap()
    };
    // Kafka's jars refer to annotations and to other jars that it does not ship.
    let javac =
        ["-m", "jdk.compiler/com.sun.tools.javac.Main", "-Xlint:all,-path,-classfile", "-Werror"];
    java(&[&javac[..], &["-proc:none", "-d", classes, "-cp", &jars, PROGRAM]].concat());
    java(&[
        "-Dlog4j2.level=OFF",
        "-XX:TieredStopAtLevel=1",
        "-cp",
        &format!("{classes}:{jars}"),
        "org.apache.kafka.controller.RandomController",
        "0",
        &SEQUENCES.to_string(),
        &has_elr.to_string(),
    ])
}

fn verdict(log: &str) -> Verdict {
    let mut states = MetadataStates::default();
    let mut decisions = vec![DecisionValue::Start { controllers: vec![0], changes: Vec::new() }];
    let mut number = 0;
    for line in log.lines() {
        let values = line.split(' ').map(|it| Some(STANDARD.decode(it).unwrap().into()));
        let records = values.map(|value| Payload { value, ..Payload::default() }).collect();
        let bytes =
            encode_batch(ProducerId::NONE, NO_SEQUENCE, records, Compression::None).unwrap();
        let batch = MetadataBatch::decode_committed(&bytes, i64::MAX).unwrap().remove(0);
        let changes = states.apply(batch).unwrap();
        decisions.push(DecisionValue::Batch {
            number,
            offset: 0,
            epoch: 1,
            asked_ns: number,
            changes,
        });
        number += 1;
    }
    decisions.push(DecisionValue::End { batches: number, asked_ns: number });
    let mut text = String::new();
    for (index, value) in decisions.iter().enumerate() {
        let event = json!({
            "index": index, "time": index, "process": "observer", "type": "info", "f": "decision", "value": value,
        });
        writeln!(text, "{event}").unwrap();
    }
    judge(&History::read(text.as_bytes()).unwrap(), &Detail::FindingsOnly.into())
}
