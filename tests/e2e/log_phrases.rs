//! Compares the phrases by which `explain` knows Java's log messages with the released jars.

use std::fs;
use std::process::{Command, Stdio};

use import::java_phrases;
use libtest_mimic::Trial;

use crate::driver::output_text;
use crate::needs::machine::distribution;
use crate::needs::{Need, trial};

const PROGRAM: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/e2e/LogPhrases.java");
/// It pins the version of Maven's dependency plugin, and that of Kafka.
const POM: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/drivers/java/pom.xml");
/// These prove that the program finds both kinds of mistake.
const CONTROLS: [(&str, &str); 2] =
    [("missing", "Polished the knobs"), ("only at DEBUG or TRACE", "Kafka producer started")];

pub(crate) fn trials() -> [Trial; 1] {
    [trial("log_phrases::are_in_the_released_jars", &[Need::Kafka, Need::Maven], compare)]
}

fn compare() {
    let directory = tempfile::tempdir().unwrap();
    for name in ["kafka-clients", "kafka-streams", "connect-runtime"] {
        let output = Command::new("mvn")
            .args(["-q", "-B", "-f", POM, "dependency:copy"])
            .arg(format!("-Dartifact=org.apache.kafka:{name}:${{kafka.version}}"))
            .arg(format!("-DoutputDirectory={}", directory.path().display()))
            .stdin(Stdio::null())
            .output()
            .unwrap();
        assert!(output.status.success(), "cannot fetch {name}: {}", output_text(&output));
    }
    let jars: Vec<_> = fs::read_dir(&directory).unwrap().map(|it| it.unwrap().path()).collect();
    let list = directory.path().join("phrases.txt");
    let phrases: Vec<_> = CONTROLS.iter().map(|it| it.1).chain(java_phrases()).collect();
    fs::write(&list, phrases.join("\n")).unwrap();
    let java = &distribution().as_ref().unwrap().java;
    let output = Command::new(java).arg(PROGRAM).arg(list).args(jars).output().unwrap();
    assert!(output.status.success(), "{}", output_text(&output));
    let text = String::from_utf8_lossy(&output.stdout);
    let found: Vec<_> = text.lines().filter_map(|line| line.split_once(": ")).collect();
    assert_eq!(found, CONTROLS);
}
