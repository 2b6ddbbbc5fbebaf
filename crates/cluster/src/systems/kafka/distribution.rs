//! Locates a Kafka distribution in the Maven download cache, a local build or a Docker image.

use std::path::{Path, PathBuf};

use super::archive::{self, ArchiveState, Recipe};
use super::build::KafkaBuild;
use super::cache;
use super::cache::Missing;
use super::error::DistributionError;
use super::jars::jars_in;
use super::java::find_java;
use super::unpacked::{mark_used, remove_unused};
use crate::shared::host::programs::is_executable;
use crate::shared::host::sandbox;

/// The directory with the jars in the images of Apache and Strimzi, of Confluent, and of Bitnami.
pub const IMAGE_JAR_DIRS: [&str; 3] =
    ["/opt/kafka/libs", "/usr/share/java/kafka", "/opt/bitnami/kafka/libs"];
const IMAGE_JAVA: &str = "java";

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

    /// Like [`Self::resolve`], for containers that mount the jars and have a `java` of their own.
    pub fn mounted(
        version: &str,
        kafka_home: Option<&Path>,
        progress: &mut dyn FnMut(&str),
    ) -> Result<Self, DistributionError> {
        let (libs, version) = Self::resolve_libs(version, kafka_home, progress)?;
        // A link may lead out of the mounted directory.
        let real = |jar: PathBuf| jar.canonicalize().unwrap_or(jar);
        let mut jars: Vec<_> = jars_in(&libs).into_iter().map(real).collect();
        let names: Vec<_> = jars.iter().map(|jar| jar.display().to_string()).collect();
        jars.retain(|jar| !jar.starts_with(&libs));
        let needs = std::iter::once(libs).chain(jars).collect();
        Ok(Self { classpath: names.join(":"), needs, ..Self::in_image(&version) })
    }

    /// Like [`Self::resolve_libs`], but only checks that Maven is installed if a download is needed.
    pub fn check_available(
        version: &str,
        kafka_home: Option<&Path>,
    ) -> Result<(), DistributionError> {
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
        let build = if let Some(home) = kafka_home {
            let build = KafkaBuild::locate(home).and_then(|it| it.check_complete().map(|()| it));
            build.map_err(|reason| missing(format!("{}: {reason}", home.display())))?
        } else {
            let cache = cache::dir().map_err(missing)?;
            let libs = cache::jars(&cache, version, progress).map_err(|why| match why {
                Missing::Release(reason) => {
                    DistributionError::NoRelease { version: version.to_owned(), reason }
                }
                Missing::Download(reason) => missing(reason),
            })?;
            KafkaBuild::in_dir(&libs)
                .map_err(|reason| missing(format!("{}: {reason}", libs.display())))?
        };
        Ok((build.libs, build.version))
    }

    /// Returns the version of the build at `kafka_home`, if it has a broker jar.
    pub fn version_at(kafka_home: &Path) -> Option<String> {
        KafkaBuild::locate(kafka_home).ok().map(|build| build.version)
    }

    /// Returns true if the JVM and the shared libraries are those of an image.
    pub(super) fn runs_in_container(&self) -> bool {
        self.java == IMAGE_JAVA
    }

    /// The distribution inside an image: jars in `/opt/kafka/libs`, `java` on the PATH.
    pub(crate) fn in_image(version: &str) -> Self {
        Self::in_image_dir(version, IMAGE_JAR_DIRS[0])
    }

    /// Like [`Self::in_image`], with the jars in one of [`IMAGE_JAR_DIRS`].
    pub fn in_image_dir(version: &str, dir: &str) -> Self {
        Self {
            version: version.to_owned(),
            java: IMAGE_JAVA.to_owned(),
            classpath: format!("{dir}/*"),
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
                ArchiveState::Nothing => {
                    remove_unused(&cache, archive::PREFIX);
                    return recipe.make(&cache, progress);
                }
                known => known,
            }
        }
        known => known,
    };
    match found {
        ArchiveState::Archive(archive) => Some(archive).inspect(|it| mark_used(it)),
        ArchiveState::BuildFailed | ArchiveState::Nothing => None,
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn containers_mount_the_targets_of_linked_jars() {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path().canonicalize().unwrap();
        let (libs, target) = (root.join("libs"), root.join("kafka-clients-4.4.0.jar"));
        fs::create_dir(&libs).unwrap();
        for name in ["kafka_2.13", "scala-library", "log4j-core", "log4j-slf4j-impl"] {
            fs::write(libs.join(format!("{name}-4.4.0.jar")), "").unwrap();
        }
        fs::write(&target, "").unwrap();
        std::os::unix::fs::symlink(&target, libs.join("kafka-clients-4.4.0.jar")).unwrap();
        let mounted = Distribution::mounted("4.4.0", Some(&root), &mut |_| {}).unwrap();
        assert!(mounted.classpath.starts_with(&format!("{}:", target.display())), "{mounted:?}");
        assert_eq!(mounted.needs, [libs, target]);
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
