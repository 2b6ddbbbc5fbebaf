//! Tiered storage (KIP-405) with `LocalTieredStorage`, the plugin that Kafka's own tests use.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use super::DEFAULT_VERSION;
use super::build::KafkaBuild;
use super::cache::{self, Missing, Project};
use super::kraft::apache_release;
use super::remote_faults::PLUGIN;

const POM: &str = include_str!("../../../docker/kafka/tiered-storage-pom.xml");
/// The classifiers of the `kafka-storage` jar that may have the plugin, newest releases first.
const CLASSIFIERS: [&str; 2] = ["test-fixtures", "test"];

/// Broker configs that upload closed segments and delete their local copies within seconds.
const BROKER_CONFIGS: [(&str, &str); 9] = [
    ("remote.log.storage.system.enable", "true"),
    (
        "remote.log.storage.manager.class.name",
        "org.apache.kafka.server.log.remote.storage.LocalTieredStorage",
    ),
    ("remote.log.storage.manager.impl.prefix", "rsm.config."),
    ("remote.log.metadata.manager.impl.prefix", "rlmm.config."),
    ("remote.log.metadata.manager.listener.name", "BROKER"),
    ("rlmm.config.remote.log.metadata.topic.num.partitions", "2"),
    ("remote.log.manager.task.interval.ms", "500"),
    ("log.retention.check.interval.ms", "500"),
    ("log.initial.task.delay.ms", "500"),
];

/// Topic configs that close a segment every few seconds and keep it only in remote storage.
pub const TIERED_TOPIC_CONFIGS: [(&str, &str); 3] =
    [("remote.storage.enable", "true"), ("segment.ms", "2000"), ("local.retention.ms", "1000")];

/// The plugin for one Kafka release.
#[derive(Clone, Debug)]
pub struct TieredStorage {
    class_path: String,
}

impl TieredStorage {
    /// Finds the plugin in the cache, downloading it with Maven on first use. Blocks.
    pub fn resolve(version: &str, progress: &mut dyn FnMut(&str)) -> Result<Self, String> {
        let dir = cache::dir()?;
        let prefix = |classifier: &str| format!("kafka-storage-{classifier}");
        // The sandbox has no network, so it must not retry a classifier that does not exist.
        let mut classifiers = CLASSIFIERS;
        classifiers.sort_by_key(|it| !dir.join(format!("{}-{version}", prefix(it))).is_dir());
        for classifier in classifiers {
            let (prefix, pom) = (prefix(classifier), POM.replace("CLASSIFIER", classifier));
            let project = Project { name: "LocalTieredStorage", prefix: &prefix, pom: &pom };
            match cache::dependencies(&dir, project, version, progress) {
                Ok(libs) => return Ok(Self { class_path: format!("{}/*", libs.display()) }),
                Err(Missing::Release(_)) => {}
                Err(Missing::Download(reason)) => return Err(reason),
            }
        }
        Err(format!("Maven has no kafka-storage test jar for {version}"))
    }

    /// Takes the plugin from `build`. Without one there, it comes from the release with the same major
    /// and minor version, or from the default one if that is older. Blocks.
    pub fn of_build(build: &KafkaBuild, progress: &mut dyn FnMut(&str)) -> Result<Self, String> {
        let jars: Vec<_> =
            build.storage_test_jars().iter().map(|it| it.display().to_string()).collect();
        if !jars.is_empty() {
            return Ok(Self { class_path: jars.join(":") });
        }
        Self::resolve(&nearest_release(&build.version), progress).map_err(|reason| {
            format!("{reason}. The build can supply kafka-storage's test jar itself: copy it into libs/, or in a checkout run `./gradlew :storage:testFixturesJar` (`testJar` before 4.4)")
        })
    }

    /// Adds the plugin that injects faults, compiling it on first use. Blocks.
    pub fn with_faults(
        self,
        version: &str,
        build: Option<&KafkaBuild>,
        progress: &mut dyn FnMut(&str),
    ) -> Result<Self, String> {
        let compiled = match build {
            Some(build) => PLUGIN.compiled_with(build, progress),
            None => PLUGIN.compiled(version, progress),
        };
        let classes = compiled.map_err(|it| it.to_string())?.classes;
        Ok(Self { class_path: format!("{}:{}", self.class_path, classes.display()) })
    }

    /// Returns the directories and jars that the brokers must be able to read.
    pub fn files(&self) -> impl Iterator<Item = PathBuf> {
        self.class_path.split(':').map(|entry| entry.strip_suffix("/*").unwrap_or(entry).into())
    }

    /// Returns the broker configs for a cluster of `brokers` that share the directory `storage`.
    pub fn broker_configs(&self, storage: &Path, brokers: u32) -> BTreeMap<String, String> {
        let own = [
            ("remote.log.storage.manager.class.path", self.class_path.clone()),
            ("rsm.config.dir", storage.display().to_string()),
            (
                "rlmm.config.remote.log.metadata.topic.replication.factor",
                brokers.min(3).to_string(),
            ),
        ];
        let fixed = BROKER_CONFIGS.map(|(name, value)| (name, value.to_owned()));
        fixed.into_iter().chain(own).map(|(name, value)| (name.to_owned(), value)).collect()
    }
}

/// Returns the release of Apache Kafka whose plugin suits a build of `version`.
fn nearest_release(version: &str) -> String {
    match apache_release(version) {
        Some(own) if Some(own) > apache_release(DEFAULT_VERSION) => DEFAULT_VERSION.to_owned(),
        _ if version.split('.').all(|it| it.parse::<u32>().is_ok()) => version.to_owned(),
        Some((major, minor)) => format!("{major}.{minor}.0"),
        None => DEFAULT_VERSION.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn build_without_a_release_takes_the_plugin_of_its_branch() {
        for (version, expected) in [
            ("3.9.1", "3.9.1"),
            ("4.1.3-SNAPSHOT", "4.1.0"),
            ("7.9.2-ccs", "3.9.0"),
            ("99.0.0-SNAPSHOT", DEFAULT_VERSION),
        ] {
            assert_eq!(nearest_release(version), expected);
        }
    }
}
