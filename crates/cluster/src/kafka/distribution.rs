//! Locates a Kafka distribution in the Maven download cache, a local directory or a Docker image.

use std::fs;
use std::path::{Path, PathBuf};

use super::archive::{ArchiveState, Recipe};
use super::cache;
use super::cache::Missing;
use super::error::DistributionError;
use super::java::find_java;
use crate::host::programs::is_executable;
use crate::namespaces::sandbox;

/// Classifiers of the jars that Kafka's build produces beside the broker's.
const CLASSIFIERS: [&str; 6] = ["test", "tests", "fixtures", "sources", "javadoc", "scaladoc"];

/// Kafka's jars and a JVM, with paths as the nodes see them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Distribution {
    /// Kafka's version.
    pub version: String,
    /// The `java` to run.
    pub java: String,
    /// The `-cp` argument.
    pub classpath: String,
    /// JVM flags specific to this distribution.
    pub jvm_flags: Vec<String>,
    /// Host paths that the nodes must be able to read.
    pub needs: Vec<PathBuf>,
}

impl Distribution {
    /// Resolves the distribution from `kafka_home` if given, and otherwise from the cache,
    /// downloading it with Maven on first use. Blocks, and reports slow steps to `progress`.
    ///
    /// The first call inside the sandbox for a distribution and JVM also builds a class data
    /// sharing archive, which takes about 10 s. If that fails, brokers only start more slowly.
    ///
    /// # Errors
    /// Returns a [`DistributionError`] that lists the ways to obtain Kafka.
    pub fn resolve(
        version: &str,
        kafka_home: Option<&Path>,
        progress: &mut dyn FnMut(&str),
    ) -> Result<Self, DistributionError> {
        let (java, java_version) = find_java()?;
        let (libs, version) = Self::resolve_libs(version, kafka_home, progress)?;
        let jars = jars_in(&libs);
        // List the jars explicitly. The expansion order of `libs/*` depends on the file system, and
        // a class data sharing archive is valid for only one order.
        let names: Vec<_> = jars.iter().map(|jar| jar.display().to_string()).collect();
        let classpath = names.join(":");
        let recipe =
            Recipe { java: &java, java_version: &java_version, jars: &jars, classpath: &classpath };
        let archive = archive_of(&recipe, progress);
        let jvm_flags = archive.iter().flat_map(|archive| {
            [format!("-XX:SharedArchiveFile={}", archive.display()), "-Xshare:auto".to_owned()]
        });
        Ok(Self {
            version,
            java: java.display().to_string(),
            jvm_flags: jvm_flags.collect(),
            classpath,
            needs: std::iter::once(libs).chain(archive.clone()).collect(),
        })
    }

    /// Like [`Self::resolve`], but only checks that Maven is installed if a download is needed.
    #[doc(hidden)]
    pub fn check_available(
        version: &str,
        kafka_home: Option<&Path>,
    ) -> Result<(), DistributionError> {
        find_java()?;
        if kafka_home.is_some() || !cache::would_download(version) {
            return Self::resolve_libs(version, kafka_home, &mut |_| {}).map(drop);
        }
        is_executable("mvn", Path::new(".")).then_some(()).ok_or_else(|| DistributionError::Kafka {
            version: version.to_owned(),
            reason: "it is not cached, and `mvn` is not on the PATH".to_owned(),
        })
    }

    /// Resolves only the jar directory and its Kafka version, as needed for building an image.
    ///
    /// # Errors
    /// [`DistributionError::Kafka`].
    pub fn resolve_libs(
        version: &str,
        kafka_home: Option<&Path>,
        progress: &mut dyn FnMut(&str),
    ) -> Result<(PathBuf, String), DistributionError> {
        let missing =
            |reason: String| DistributionError::Kafka { version: version.to_owned(), reason };
        let libs = if let Some(home) = kafka_home {
            home.join("libs")
        } else {
            let cache = cache::dir().map_err(missing)?;
            cache::jars(&cache, version, progress).map_err(|why| match why {
                Missing::Release(reason) => {
                    DistributionError::NoRelease { version: version.to_owned(), reason }
                }
                Missing::Download(reason) => missing(reason),
            })?
        };
        let libs =
            libs.canonicalize().map_err(|error| missing(format!("{}: {error}", libs.display())))?;
        let found = match versions_in(&libs).as_slice() {
            [found] => return Ok((libs, found.clone())),
            [] => "no kafka_2.13-*.jar or kafka_2.12-*.jar".to_owned(),
            several => format!("several broker jars ({})", several.join(", ")),
        };
        Err(missing(format!("{found} found in {}", libs.display())))
    }

    /// Returns the version of the unpacked distribution at `kafka_home`, if it has a broker jar.
    pub fn version_at(kafka_home: &Path) -> Option<String> {
        versions_in(&kafka_home.join("libs")).pop()
    }

    pub(super) fn is_in_image(&self) -> bool {
        self.classpath == Self::in_image(&self.version).classpath
    }

    /// The distribution inside an image: jars in `/opt/kafka/libs`, `java` on the PATH.
    pub fn in_image(version: &str) -> Self {
        Self {
            version: version.to_owned(),
            java: "java".to_owned(),
            classpath: "/opt/kafka/libs/*".to_owned(),
            jvm_flags: Vec::new(),
            needs: Vec::new(),
        }
    }
}

fn archive_of(recipe: &Recipe<'_>, progress: &mut dyn FnMut(&str)) -> Option<PathBuf> {
    let cache = cache::dir().ok()?;
    let found = match recipe.known(&cache) {
        ArchiveState::Nothing if sandbox::is_inside() => {
            let _lock = cache::lock(&cache, progress).ok()?;
            // Another run may have built the archive while this one waited for the lock.
            match recipe.known(&cache) {
                ArchiveState::Nothing => return recipe.make(&cache, progress),
                known => known,
            }
        }
        known => known,
    };
    match found {
        ArchiveState::Archive(archive) => Some(archive),
        ArchiveState::BuildFailed | ArchiveState::Nothing => None,
    }
}

/// Every jar of `libs`, sorted by name.
fn jars_in(libs: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(libs).into_iter().flatten().flatten();
    let mut jars: Vec<PathBuf> = entries
        .map(|entry| entry.path())
        .filter(|path| path.extension().is_some_and(|extension| extension == "jar"))
        .collect();
    jars.sort();
    jars
}

fn versions_in(libs: &Path) -> Vec<String> {
    let version = |jar: &PathBuf| Some(broker_version(jar.file_name()?.to_str()?)?.to_owned());
    jars_in(libs).iter().filter_map(version).collect()
}

/// Extracts the version from the name of the broker's jar, `kafka_SCALA-VERSION.jar`.
fn broker_version(jar: &str) -> Option<&str> {
    let (scala, version) = jar.strip_prefix("kafka_")?.strip_suffix(".jar")?.split_once('-')?;
    let is_number = |text: &str| text.starts_with(|c: char| c.is_ascii_digit());
    let has_classifier = CLASSIFIERS.contains(&version.rsplit('-').next()?);
    (is_number(scala) && is_number(version) && !has_classifier).then_some(version)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn version_is_taken_from_broker_jar() {
        let dir = tempfile::tempdir().unwrap();
        for name in ["kafka-clients-9.9.jar", "kafka_2.13-4.1.1-test.jar", "kafka_2.13-4.1.1.jar"] {
            fs::write(dir.path().join(name), "").unwrap();
        }
        assert_eq!(versions_in(dir.path()), ["4.1.1"]);
    }

    #[test]
    fn snapshot_and_vendor_versions_are_accepted_without_classifier() {
        for version in ["3.7.2", "4.5.0-SNAPSHOT", "7.6.1-ccs", "3.7.0.redhat-00007"] {
            assert_eq!(broker_version(&format!("kafka_2.12-{version}.jar")), Some(version));
            assert_eq!(broker_version(&format!("kafka_2.13-{version}-test-sources.jar")), None);
        }
    }

    #[test]
    fn jars_are_sorted_and_other_files_are_skipped() {
        let dir = tempfile::tempdir().unwrap();
        for name in ["b.jar", "a.jar", "a.jar.asc", "README"] {
            fs::write(dir.path().join(name), "").unwrap();
        }
        assert_eq!(jars_in(dir.path()), [dir.path().join("a.jar"), dir.path().join("b.jar")]);
    }

    #[test]
    fn empty_kafka_home_error_lists_all_ways_to_get_kafka() {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join("libs")).unwrap();
        let error = Distribution::resolve_libs("4.1.1", Some(dir.path()), &mut |_| {})
            .unwrap_err()
            .to_string();
        for part in ["Maven", "--kafka-home", "KAFKA_HOME", "--kafka-image", "kafka_2.13-*.jar"] {
            assert!(error.contains(part), "{error}");
        }
    }
}
