//! The identity of the software that a cluster runs.

use std::fmt;
use std::path::PathBuf;

use history::History;
use serde::{Deserialize, Serialize};

use super::build_hashes::{BuildHashes, hash};
use crate::plan::{BUILD_KEY, ClusterPlan};
use crate::process::quoting::sanitized;

const IMAGE: &str = ", image ";

/// The version and the hash of the software under test.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Build {
    /// The system and its version, or both versions of an upgrade.
    pub version: String,
    /// The SHA-256 of the concatenated executables or jars. `None` if they are all in the image.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sha256: Option<String>,
    /// The ID of the container image.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image: Option<String>,
    /// The commit that the software records.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub commit: Option<String>,
    /// The value of `--build-label`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub label: Option<String>,
    #[serde(skip)]
    pub(crate) files: Vec<PathBuf>,
    #[serde(skip)]
    pub(crate) files_to_copy: Vec<(PathBuf, PathBuf)>,
}

impl Build {
    /// Returns the build that `history` ran, if it records one. Imports and existing clusters have none.
    pub fn recorded(history: &History) -> Option<Self> {
        Self::deserialize(history.plan.as_ref()?.get(BUILD_KEY)?).ok()
    }

    /// Returns true if both are known to be the same software. Image IDs count only if both have
    /// one, because the same executable runs with or without a container.
    pub fn is_same(&self, other: &Self) -> bool {
        self.sha256 == other.sha256
            && match (&self.image, &other.image) {
                (Some(own), Some(other)) => own == other,
                _ => self.sha256.is_some(),
            }
    }

    /// Returns the version and the hashes, which campaigns store to recognize the build. Unlike the
    /// displayed form, it does not change with a label.
    pub fn identity(&self) -> String {
        Self { commit: None, label: None, ..self.clone() }.to_string()
    }

    /// Returns the name by which Git may know the build's source.
    pub fn revision(&self) -> Option<&str> {
        self.commit.as_deref().or(self.label.as_deref())
    }

    /// Returns each file that a copy of the build needs, and its path below the copy's. Empty for a
    /// release, an image or a `system.toml`.
    pub fn files_to_copy(&self) -> &[(PathBuf, PathBuf)] {
        &self.files_to_copy
    }

    /// Like [`Self::is_same`] for a build of which only the [identity](Self::identity) was stored.
    pub fn is_shown_as(&self, shown: &str) -> bool {
        let files = Self { image: None, ..self.clone() }.identity();
        let has_same_files = shown.strip_prefix(&files).is_some_and(|image| {
            image.is_empty() || (self.image.is_none() && image.starts_with(IMAGE))
        });
        shown == self.identity() || (self.sha256.is_some() && has_same_files)
    }

    /// Returns the `--system` value of this build, if this host has run it and still has its files.
    pub fn locate(&self) -> Option<String> {
        BuildHashes::of_user()?.system_of(self.sha256.as_ref()?)
    }

    /// Returns the executables or jars, unless the build was read from a file or is an image.
    pub fn files(&self) -> &[PathBuf] {
        &self.files
    }

    /// Returns true if the files have been replaced since [`Build::of`]. Blocks the thread.
    pub fn has_changed(&self) -> bool {
        !hash(&self.files).is_ok_and(|now| now == self.sha256)
    }
}

/// Names the software of `cluster`. A fork usually has the version of a release, so its name begins with
/// its source.
pub fn software_name(cluster: &ClusterPlan, build: Option<&Build>) -> String {
    let path = cluster.build.path();
    let file = path.map(|it| it.file_name().unwrap_or(it.as_os_str()).display().to_string());
    let Some(source) = cluster.build.image().map(str::to_owned).or(file) else {
        return cluster.label();
    };
    let build = build.map_or_else(|| cluster.label(), Build::to_string);
    sanitized(&format!("{source} (own build of {build})"))
}

impl fmt::Display for Build {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let hash = self.sha256.iter().map(|hash| format!(", sha256:{hash:.12}"));
        let image = self.image.iter().map(|id| format!("{IMAGE}{id:.19}"));
        let label = self
            .label
            .iter()
            .filter(|it| self.commit.as_ref().is_none_or(|commit| !it.starts_with(commit)));
        let label = label.map(|label| format!(", {label}"));
        let commit = self.commit.iter().map(|commit| format!(", commit {commit:.12}"));
        let text: String = [self.version.clone()]
            .into_iter()
            .chain(label)
            .chain(commit)
            .chain(hash)
            .chain(image)
            .collect();
        // A history may come from anyone.
        f.write_str(&sanitized(&text))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn own_build_is_never_named_as_its_release() {
        let mut cluster = crate::plan::Plan::default().cluster;
        let release = cluster.label();
        let build =
            Build { version: release.clone(), sha256: Some("ab".repeat(32)), ..Build::default() };
        assert_eq!(software_name(&cluster, Some(&build)), release);
        cluster.build = crate::systems::BuildSource::Directory("/builds/fork/.".into());
        let expected = format!("fork (own build of {release}, sha256:abababababab)");
        assert_eq!(software_name(&cluster, Some(&build)), expected);
    }

    #[test]
    fn build_shows_the_hash_of_its_file_and_detects_a_rebuild() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "abc").unwrap();
        let files = vec![file.path().to_owned()];
        let (sha256, commit) = (hash(&files).unwrap(), Some("0123456789abcdef".into()));
        let build = Build { version: "x 1".into(), sha256, commit, files, ..Build::default() };
        assert_eq!(build.to_string(), "x 1, commit 0123456789ab, sha256:ba7816bf8f01");
        assert_eq!(build.identity(), "x 1, sha256:ba7816bf8f01");
        assert!(!build.has_changed());
        std::fs::write(&file, "abd").unwrap();
        assert!(build.has_changed());
    }

    #[test]
    fn builds_are_the_same_only_if_a_hash_shows_it() {
        let build = |[sha256, image]: [&str; 2]| {
            let known = |text: &str| (!text.is_empty()).then(|| text.to_owned());
            Build { sha256: known(sha256), image: known(image), ..Build::default() }
        };
        for (one, other, is_same) in [
            (["a", ""], ["a", "i"], true),
            (["", "i"], ["", "i"], true),
            (["a", ""], ["b", ""], false),
            (["a", "i"], ["a", "j"], false),
            (["", "i"], ["", ""], false),
            (["", ""], ["", ""], false),
        ] {
            assert_eq!(build(one).is_same(&build(other)), is_same, "{one:?} {other:?}");
            for [own, shown] in [[one, other], [other, one]].into_iter().filter(|_| one != ["", ""])
            {
                assert_eq!(build(own).is_shown_as(&build(shown).to_string()), is_same, "{own:?}");
            }
        }
    }
}
