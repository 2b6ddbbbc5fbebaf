//! The releases that have a defect.
//!
//! Kafka fixes each branch separately. A release has a fix if its own branch got it earlier, or if the
//! branch started after the fix, which holds from the first fixed release `X.Y.0` on. If no such release
//! is listed, it holds for the branches after the last listed one.

use std::fmt;

use semver::{Version, VersionReq};
use serde::{Deserialize, Serialize};

/// The first release with a defect. A stored night may have any text here, which rules out nothing.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub(crate) struct Introduction {
    text: String,
    release: Option<Version>,
}

impl Introduction {
    pub(super) fn follows(&self, version: &Version) -> bool {
        self.release.as_ref().is_some_and(|release| version < release)
    }

    pub(super) fn problem(&self) -> Option<String> {
        let text = self.release.is_none().then_some(&self.text)?;
        Some(format!("`introduced` must be one version, such as \"3.7.0\", got `{text}`"))
    }
}

impl From<String> for Introduction {
    fn from(text: String) -> Self {
        Self { release: numeric_version(&text), text }
    }
}

impl From<Introduction> for String {
    fn from(introduction: Introduction) -> Self {
        introduction.text
    }
}

/// The first release with a fix on each branch. A file separates them by commas.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub(crate) struct Fixes {
    text: String,
    /// Empty if the text is no such list.
    releases: Vec<Version>,
}

impl Fixes {
    pub(super) fn are_in(&self, version: &Version) -> bool {
        let branch = |it: &Version| (it.major, it.minor);
        let is_inherited = |fix: &Version| fix.patch == 0 || branch(fix) == branch(version);
        self.releases.iter().any(|fix| fix <= version && is_inherited(fix))
            || self.releases.iter().max().is_some_and(|last| last <= version)
    }

    pub(super) fn problem(&self) -> Option<String> {
        self.releases.is_empty().then(|| {
            format!(
                "`fixed` must be one version per branch, such as \"3.9.2, 4.0.1\", got `{self}`"
            )
        })
    }
}

impl From<String> for Fixes {
    fn from(text: String) -> Self {
        let releases: Option<_> = text.split(',').map(|it| numeric_version(it.trim())).collect();
        Self { text, releases: releases.unwrap_or_default() }
    }
}

impl From<Fixes> for String {
    fn from(fixes: Fixes) -> Self {
        fixes.text
    }
}

impl fmt::Display for Fixes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

/// A range of versions, such as `4.4`, `>=3.9, <4.5` or `*`.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Versions(VersionReq);

#[derive(Debug, thiserror::Error)]
#[error("`{0}` is not a version range; write for example \"4.4.0\", \">=3.9, <4.5\" or \"*\"")]
pub struct InvalidVersions(String);

impl Versions {
    pub(super) const ANY: Self = Self(VersionReq::STAR);

    pub(super) fn contains(&self, version: &str) -> bool {
        self.0 == VersionReq::STAR || numeric_version(version).is_some_and(|it| self.0.matches(&it))
    }
}

/// Parses the leading numbers of a version. A suffix such as `-SNAPSHOT` is ignored.
pub(crate) fn numeric_version(text: &str) -> Option<Version> {
    let numbers = text.trim_start_matches('v').split(['-', '+']).next()?;
    let mut parts = numbers.split('.').map(|part| part.parse().ok());
    let mut next = || parts.next().unwrap_or(Some(0));
    Some(Version::new(next()?, next()?, next()?))
}

impl TryFrom<String> for Versions {
    type Error = InvalidVersions;

    fn try_from(text: String) -> Result<Self, InvalidVersions> {
        // Cargo reads a bare version as "this or any later compatible one", which would accept
        // the finding in releases that the entry's author has never seen.
        let is_bare = |part: &str| part.trim().starts_with(|c: char| c.is_ascii_digit());
        let range = if is_bare(&text) { format!("={}", text.trim()) } else { text.clone() };
        // `3.9.1-4.4.0` would parse as a pre-release, and `3.9, 4.4` as an empty intersection.
        let is_ambiguous = text.contains('-') || text.split(',').skip(1).any(is_bare);
        range.parse().ok().filter(|_| !is_ambiguous).map(Self).ok_or(InvalidVersions(text))
    }
}

impl From<Versions> for String {
    fn from(versions: Versions) -> Self {
        versions.0.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn release_lacks_a_defect_only_before_it_or_with_the_fix_of_its_branch() {
        let introduction = Introduction::from("3.7.0".to_owned());
        let fixes = Fixes::from("3.9.1, 4.0.1".to_owned());
        let lacks = |version| {
            numeric_version(version)
                .is_some_and(|it| introduction.follows(&it) || fixes.are_in(&it))
        };
        assert_eq!(["3.6.2", "3.9.1", "3.9.2", "4.0.1", "4.1.0"].map(lacks), [true; 5]);
        assert_eq!(["3.7.0", "3.8.1", "3.9.0", "4.0.0", "trunk"].map(lacks), [false; 5]);
    }
}
