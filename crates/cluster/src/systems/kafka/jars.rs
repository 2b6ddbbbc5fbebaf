//! Lists jars, reads what they record, and parses their names: `ARTIFACT-VERSION[-CLASSIFIER].jar`.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, BufReader, Read as _};
use std::path::{Path, PathBuf};

use zip::ZipArchive;

const MAX_PROPERTIES_BYTES: u64 = 1 << 16;
const CLASS: &str = ".class";
/// The last words of the classifiers that Kafka's build uses.
const CLASSIFIERS: [&str; 6] = ["test", "tests", "fixtures", "sources", "javadoc", "scaladoc"];

/// Returns every jar of `dir`, sorted by name. A link to another one of them is omitted.
pub(super) fn jars_in(dir: &Path) -> Vec<PathBuf> {
    let is_alias = |jar: &Path| jar.read_link().is_ok_and(|it| it.components().count() == 1);
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    let mut jars: Vec<PathBuf> = entries
        .map(|entry| entry.path())
        .filter(|path| path.extension().is_some_and(|it| it == "jar") && !is_alias(path))
        .collect();
    jars.sort();
    jars
}

/// Returns the last component of `path`, or nothing if that is not UTF-8.
pub(super) fn name_of(path: &Path) -> &str {
    path.file_name().and_then(|name| name.to_str()).unwrap_or_default()
}

/// Splits a name before the first word that starts with a digit.
fn split(jar: &str) -> Option<(&str, &str)> {
    let stem = jar.strip_suffix(".jar")?;
    let starts_version = |at: &usize| stem[at + 1..].starts_with(|c: char| c.is_ascii_digit());
    let at = stem.match_indices('-').map(|(at, _)| at).find(starts_version)?;
    Some((&stem[..at], &stem[at + 1..]))
}

pub(super) fn artifact(jar: &str) -> Option<&str> {
    split(jar).map(|(artifact, _)| artifact)
}

/// Returns the last word of the classifier, if the jar has one.
pub(super) fn classifier(jar: &str) -> Option<&str> {
    split(jar)?.1.rsplit('-').next().filter(|word| CLASSIFIERS.contains(word))
}

/// Extracts the version from the name of the broker's jar, `kafka_SCALA-VERSION.jar`.
pub(super) fn broker_version(jar: &str) -> Option<&str> {
    let (artifact, version) = split(jar)?;
    let has_scala = artifact.strip_prefix("kafka_")?.starts_with(|c: char| c.is_ascii_digit());
    (has_scala && classifier(jar).is_none()).then_some(version)
}

pub(super) fn has_broker(dir: &Path) -> bool {
    jars_in(dir).iter().any(|jar| broker_version(name_of(jar)).is_some())
}

pub(super) fn is_storage_test_jar(name: &str) -> bool {
    artifact(name) == Some("kafka-storage")
        && matches!(classifier(name), Some("test" | "tests" | "fixtures"))
}

fn open(jar: &Path) -> Option<ZipArchive<BufReader<File>>> {
    ZipArchive::new(BufReader::new(File::open(jar).ok()?)).ok()
}

/// Returns the commit that Gradle has written into `jar`, if it knew one.
pub(super) fn commit_of(jar: &Path) -> Option<String> {
    let mut jar = open(jar)?;
    let file = jar.by_name("kafka/kafka-version.properties").ok()?;
    let text = io::read_to_string(file.take(MAX_PROPERTIES_BYTES)).ok()?;
    let id = text.lines().find_map(|line| line.strip_prefix("commitId="))?.trim();
    (id.len() >= 7 && id.bytes().all(|it| it.is_ascii_hexdigit())).then(|| id.to_owned())
}

/// Returns two of `jars` that are versions of one artifact. Jars without a common class are not: two
/// groups have a `metrics-core`, and Netty has a jar for each platform.
pub(super) fn two_versions(jars: &[PathBuf]) -> Option<[&Path; 2]> {
    let classes = |jar: &Path| {
        let is_class = |name: &&[u8]| {
            name.ends_with(CLASS.as_bytes()) && !name.ends_with(b"module-info.class")
        };
        Some(
            open(jar)?
                .file_names_raw()
                .filter(is_class)
                .map(<[u8]>::to_vec)
                .collect::<BTreeSet<_>>(),
        )
    };
    let mut by_artifact: BTreeMap<&str, Vec<&Path>> = BTreeMap::new();
    for jar in jars.iter().filter(|jar| classifier(name_of(jar)).is_none()) {
        let Some(id) = artifact(name_of(jar)) else { continue };
        let earlier = by_artifact.entry(id).or_default();
        let overlaps = |other: &&Path| {
            classes(jar).zip(classes(other)).is_none_or(|(own, other)| !own.is_disjoint(&other))
        };
        if let Some(other) = earlier.iter().copied().find(overlaps) {
            return Some([other, jar]);
        }
        earlier.push(jar);
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn snapshot_and_vendor_versions_are_accepted_without_classifier() {
        for version in ["3.7.2", "4.5.0-SNAPSHOT", "7.6.1-ccs", "3.7.0.redhat-00007"] {
            assert_eq!(broker_version(&format!("kafka_2.12-{version}.jar")), Some(version));
            assert_eq!(broker_version(&format!("kafka_2.13-{version}-test-sources.jar")), None);
            assert_eq!(broker_version(&format!("kafka-clients-{version}.jar")), None);
        }
    }

    #[test]
    fn jars_are_sorted_and_other_files_and_aliases_are_skipped() {
        let dir = tempfile::tempdir().unwrap();
        for name in ["b.jar", "a.jar", "a.jar.asc", "README"] {
            fs::write(dir.path().join(name), "").unwrap();
        }
        std::os::unix::fs::symlink("a.jar", dir.path().join("alias.jar")).unwrap();
        assert_eq!(jars_in(dir.path()), [dir.path().join("a.jar"), dir.path().join("b.jar")]);
    }
}
