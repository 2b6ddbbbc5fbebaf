//! Finds the JVM that runs Kafka brokers.

use std::env;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use super::bounded;
use super::error::DistributionError;

/// The oldest Java that Kafka 4 runs on.
pub(super) const MIN_JAVA: u32 = 17;
const VERSION_TIMEOUT: Duration = Duration::from_secs(30);

/// Finds `java` in `JAVA_HOME` or on the PATH. Returns its path and version line.
///
/// # Errors
/// [`DistributionError::Java`].
pub fn find_java() -> Result<(PathBuf, String), DistributionError> {
    let home = env::var_os("JAVA_HOME").map(|home| PathBuf::from(home).join("bin"));
    let path = env::var_os("PATH").unwrap_or_default();
    find(home.into_iter().chain(env::split_paths(&path)))
}

fn find(
    search_dirs: impl Iterator<Item = PathBuf>,
) -> Result<(PathBuf, String), DistributionError> {
    let java = which::which_in("java", env::join_paths(search_dirs).ok(), ".")
        .map_err(|_| DistributionError::Java("`java` was not found on the PATH".into()))?;
    let version = version_of(&java)?;
    let major = major_of(&version).ok_or_else(|| {
        DistributionError::Java(format!(
            "cannot parse the version of {}: {version}",
            java.display()
        ))
    })?;
    if major < MIN_JAVA {
        return Err(DistributionError::Java(format!("{} is Java {major}", java.display())));
    }
    Ok((java, version))
}

fn version_of(java: &Path) -> Result<String, DistributionError> {
    let output = bounded::output(Command::new(java).arg("-version"), VERSION_TIMEOUT)
        .map_err(DistributionError::Java)?;
    let printed = String::from_utf8_lossy(&output.stderr);
    // The JVM prints options picked up from the environment before the version line.
    let line = printed.lines().find(|line| line.contains(" version \""));
    Ok(line.or_else(|| printed.lines().next()).unwrap_or_default().to_owned())
}

/// Parses the major version: 17 from `openjdk version "17.0.15" 2025-04-15`, or 8 from `java
/// version "1.8.0_292"`.
fn major_of(version_line: &str) -> Option<u32> {
    let quoted = version_line.split('"').nth(1)?;
    let mut parts = quoted.split(['.', '_', '-', '+']);
    match parts.next()?.parse().ok()? {
        1 => parts.next()?.parse().ok(),
        major => Some(major),
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    /// Creates a directory with a fake `java` that prints `line`.
    fn fake_java(line: &str) -> tempfile::TempDir {
        let dir = tempfile::tempdir().unwrap();
        let java = dir.path().join("java");
        fs::write(&java, format!("#!/bin/sh\necho 'Picked up X' >&2\necho '{line}' >&2\n"))
            .unwrap();
        fs::set_permissions(&java, fs::Permissions::from_mode(0o755)).unwrap();
        dir
    }

    #[test]
    fn legacy_and_modern_version_formats_are_parsed() {
        assert_eq!(major_of(r#"openjdk version "17.0.15" 2025-04-15"#), Some(17));
        assert_eq!(major_of(r#"openjdk version "21" 2023-09-19"#), Some(21));
        assert_eq!(major_of(r#"java version "1.8.0_292""#), Some(8));
        assert_eq!(major_of(r#"openjdk version "25-ea" 2025"#), Some(25));
        assert_eq!(major_of("no such thing"), None);
    }

    #[test]
    fn first_java_on_path_is_used_and_must_meet_minimum_version() {
        let (old, new) = (
            fake_java(r#"openjdk version "11.0.2" 2019-01-15"#),
            fake_java(r#"openjdk version "21.0.1" 2023-10-17"#),
        );
        let search_dirs = |dirs: [&tempfile::TempDir; 2]| dirs.map(|dir| dir.path().to_owned());
        let (java, version) = find(search_dirs([&new, &old]).into_iter()).unwrap();
        assert_eq!(java, new.path().join("java"));
        assert!(version.contains("21.0.1"));
        let error = find(search_dirs([&old, &new]).into_iter()).unwrap_err().to_string();
        assert!(error.contains("is Java 11. Install Java 17 or newer"), "{error}");
        fs::set_permissions(old.path().join("java"), fs::Permissions::from_mode(0o644)).unwrap();
        assert_eq!(find(search_dirs([&old, &new]).into_iter()).unwrap().0, java);
    }

    #[test]
    fn missing_java_and_unparsable_version_are_reported() {
        let none = find(std::iter::empty()).unwrap_err().to_string();
        assert!(none.contains("`java` was not found on the PATH. Install Java 17"), "{none}");
        let odd = fake_java("hello");
        let error = find(std::iter::once(odd.path().to_owned())).unwrap_err().to_string();
        assert!(error.contains("cannot parse the version"), "{error}");
    }
}
