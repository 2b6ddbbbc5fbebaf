//! Records with `JaCoCo` which of Kafka's code the nodes execute.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use std::{fs, io};

use super::agent::agent_jar;
use super::bounded;
use super::program::{Compiled, JavaProgram, ProgramError};
use crate::nodes::node::NodeSpec;

const PROGRAM: JavaProgram = JavaProgram {
    name: "jacoco",
    pom: include_str!("../../../coverage/pom.xml"),
    sources: &[
        ("Analysis.java", include_str!("../../../coverage/Analysis.java")),
        ("Recorder.java", include_str!("../../../coverage/Recorder.java")),
    ],
};
/// The version of `JaCoCo` in the POM. One build serves every Kafka release.
const VERSION: &str = "0.8.16";
/// The directory of a node that has its execution data, with one file for each start.
pub const COVERAGE_DIR: &str = "coverage";
const JACOCO_JAR: &str = "jacoco.jar";
const RECORDER_JAR: &str = "recorder.jar";
const ANALYSIS_TIMEOUT: Duration = Duration::from_secs(300);

/// The measured parts of a broker, with the prefixes of their classes. Kafka moves classes from
/// `kafka` to `org.apache.kafka`, so each prefix applies below both. The first match counts.
const AREAS: [(&str, &[&str]); 6] = [
    (
        "producer state",
        &[
            "storage.internals.log.Producer",
            "storage.internals.log.TransactionIndex",
            "storage.internals.log.Txn",
            "storage.internals.log.Verification",
            "log.Producer",
        ],
    ),
    ("log", &["storage.", "log.", "common.record.", "server.log."]),
    (
        "replication",
        &[
            "cluster.",
            "server.AbstractFetcher",
            "server.AlterPartition",
            "server.Delayed",
            "server.Fetch",
            "server.LocalLeaderEndPoint",
            "server.RemoteLeaderEndPoint",
            "server.Replica",
            "server.TierStateMachine",
            "server.partition.",
            "server.purgatory.",
            "server.replica.",
        ],
    ),
    ("coordinators", &["coordinator.", "server.share.", "server.transaction."]),
    (
        "controller",
        &[
            "controller.",
            "image.",
            "metadata.",
            "raft.",
            "server.Controller",
            "snapshot.",
            "timeline.",
        ],
    ),
    ("other server code", &["server."]),
];
const ROOTS: [&str; 2] = ["kafka.", "org.apache.kafka."];
/// Generated serializers have more branches than the code that uses them.
const EXCLUDES: &str = "*.generated.*";

/// Returns the part of the broker that a measured class belongs to.
pub fn area_of(class: &str) -> Option<&'static str> {
    let name = ROOTS.iter().find_map(|root| class.strip_prefix(root))?;
    AREAS.iter().find(|it| it.1.iter().any(|prefix| name.starts_with(prefix))).map(|it| it.0)
}

fn includes() -> String {
    let prefixes = AREAS.iter().flat_map(|it| it.1);
    let patterns = prefixes.flat_map(|prefix| ROOTS.map(|root| format!("{root}{prefix}*")));
    patterns.collect::<Vec<_>>().join(":")
}

/// `JaCoCo` and the programs that use it, in the cache.
#[derive(Clone, Debug)]
pub struct CoverageAgent {
    compiled: Compiled,
    jacoco: PathBuf,
    recorder: PathBuf,
}

impl CoverageAgent {
    /// Finds the agent in the cache, downloading and building it on first use. Blocks.
    pub fn resolve(progress: &mut dyn FnMut(&str)) -> Result<Self, ProgramError> {
        let compiled = PROGRAM.compiled(VERSION, progress)?;
        let jacoco = compiled.jars.iter().find(|it| file_name(it).ends_with("-runtime.jar"));
        let jacoco =
            jacoco.cloned().ok_or_else(|| io::Error::other("JaCoCo's agent is missing"))?;
        let recorder =
            agent_jar(&compiled, "Premain-Class: highwater.coverage.Recorder\n", progress)?;
        Ok(Self { compiled, jacoco, recorder })
    }

    /// Copies the agents to the node's directory, which the node can read on every backend.
    pub(super) fn install(&self, node: &NodeSpec) -> io::Result<()> {
        let dir = node.dir.join(COVERAGE_DIR);
        fs::create_dir_all(&dir)?;
        fs::copy(&self.jacoco, dir.join(JACOCO_JAR))?;
        fs::copy(&self.recorder, dir.join(RECORDER_JAR)).map(drop)
    }

    /// Returns flags with paths relative to the node's directory, in which it runs. They must precede
    /// any other agent, because the analysis needs the checksums of the unchanged classes.
    pub(super) fn jvm_flags() -> [String; 2] {
        let options = format!("output=none,includes={},excludes={EXCLUDES}", includes());
        [
            format!("-javaagent:{COVERAGE_DIR}/{JACOCO_JAR}={options}"),
            format!("-javaagent:{COVERAGE_DIR}/{RECORDER_JAR}={COVERAGE_DIR}"),
        ]
    }

    /// Returns a line for each method in Kafka's own `jars`, with what `executed` says of it. Blocks.
    pub fn analyze(&self, executed: &Path, jars: &[PathBuf]) -> Result<String, String> {
        let mut java = Command::new(&self.compiled.java);
        java.args(["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp"]);
        java.arg(self.compiled.classpath()).arg("highwater.coverage.Analysis").arg(executed);
        java.args([&includes(), EXCLUDES]);
        java.args(jars.iter().filter(|it| file_name(it).starts_with("kafka")));
        let output = bounded::output(&mut java, ANALYSIS_TIMEOUT)?;
        if !output.status.success() {
            let errors = String::from_utf8_lossy(&output.stderr);
            let error = errors.lines().rfind(|it| !it.starts_with('\t')).unwrap_or_default();
            return Err(format!("JaCoCo's analysis failed: {error}"));
        }
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }
}

fn file_name(path: &Path) -> &str {
    path.file_name().and_then(|it| it.to_str()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn class_has_the_same_area_in_either_package() {
        for (class, area) in [
            ("kafka.log.LogManager", Some("log")),
            ("org.apache.kafka.storage.internals.log.UnifiedLog", Some("log")),
            ("org.apache.kafka.storage.internals.log.ProducerStateManager", Some("producer state")),
            ("kafka.server.ReplicaManager", Some("replication")),
            ("org.apache.kafka.server.ReplicaState", Some("replication")),
            ("kafka.server.KafkaApis", Some("other server code")),
            ("org.apache.kafka.clients.NetworkClient", None),
        ] {
            assert_eq!(area_of(class), area, "{class}");
        }
    }
}
