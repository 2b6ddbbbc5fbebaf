//! Selects the system under test, its build, and the backend that runs its nodes.
//!
//! A system is named `NAME[:VERSION][@BUILD]`, `./DIR` or `FILE.yml`. BUILD is the path of an
//! executable or of a build of Kafka, whichever the system runs, or `docker://IMAGE`.

use std::path::{Path, PathBuf};

use cluster::compose::is_compose_file;
use cluster::kafka::KafkaBuild;
use cluster::kafka::{Distribution, apache_release};
use cluster::no_such;

use crate::process::exit::Failure;
use crate::systems::kafka_image::KafkaImage;
pub use crate::systems::{BackendKind, BuildSource, SystemKind};
use crate::systems::{SystemDir, SystemFlag};

/// The prefix of a build that is a container image.
pub(crate) const IMAGE_SCHEME: &str = "docker://";

/// Parses a `--system` value into a system and its version.
pub fn parse_system(text: &str) -> Result<(SystemKind, String), Failure> {
    SystemChoice::resolve(text, None).map(|choice| (choice.system, choice.version))
}

/// Splits `NAME[:VERSION]@BUILD` at its `@`. The path of a system's directory may contain one too.
pub(crate) fn split_build(text: &str) -> Option<(&str, &str)> {
    let (release, build) = text.split_once('@')?;
    let is_named = SystemKind::ALL.iter().any(|it| release.split(':').next() == Some(it.name()));
    (is_named && !SystemDir::exists(text)).then_some((release, build))
}

/// Returns the absolute path of an executable file.
pub(crate) fn executable(path: &Path) -> Result<PathBuf, &'static str> {
    let can_run = |path: &PathBuf| cluster::is_executable(&path.to_string_lossy(), Path::new("/"));
    path.canonicalize().ok().filter(can_run).ok_or("not an executable file")
}

/// Returns the tag of `image` if it can be the version of a Kafka release with KRaft.
fn tagged_version(image: &str) -> Option<&str> {
    let (_, tag) = image.rsplit_once(':')?;
    let is_release = apache_release(tag).is_some_and(|(major, _)| (3..7).contains(&major));
    (is_release && semver::Version::parse(tag).is_ok()).then_some(tag)
}

/// Returns the version of Kafka in `image`, which must be of the release that the user has `named`.
///
/// While the image is not available, its tag may serve as a guess, which the installation checks.
pub(crate) fn image_version(image: &str, named: Option<&String>) -> Result<Option<String>, String> {
    match KafkaImage::version(image).map_err(|failure| failure.message)? {
        Some(found) if named.is_some_and(|it| apache_release(it) != apache_release(&found)) => {
            Err(format!("the image contains Kafka {found}"))
        }
        None => Ok(tagged_version(image).filter(|_| named.is_none()).map(str::to_owned)),
        found => Ok(found),
    }
}

/// Expands a leading `~`, which a shell leaves alone after the `@`.
fn expand_home(path: &str) -> PathBuf {
    let expanded = Path::new(path).strip_prefix("~").ok().zip(std::env::home_dir());
    expanded.map_or_else(|| path.into(), |(rest, home)| home.join(rest))
}

/// Parses `highwater`, `kafka`, `kafka:4.1.1` or `./DIR`.
fn parse_release(text: &str) -> Result<(SystemKind, String), Failure> {
    // A misspelled name before a build is no directory.
    if let Some((release, _)) = text.split_once('@')
        && !release.contains('/')
        && !SystemDir::exists(text)
        && !is_compose_file(text.as_ref())
    {
        parse_release(release)?;
    }
    if let Some((name, build)) = text.split_once(':')
        && SystemKind::ALL.iter().any(|it| it.name() == name)
        && (build.contains('/') || build == ".")
        && !build.contains('@')
        && !SystemDir::exists(text)
    {
        return Err(Failure::usage(format!(
            "`{name}:` takes a version, and `{name}@` a build; did you mean `{name}@{build}`?"
        )));
    }
    let path = Path::new(text);
    let is_kafka = || {
        path.extension().is_some_and(|it| it == "tgz")
            || (path.is_dir() && KafkaBuild::locate(path).is_ok())
    };
    if path.exists()
        && !SystemDir::exists(text)
        && SystemKind::ALL.iter().all(|it| it.name() != text)
        && is_kafka()
    {
        return Err(Failure::usage(format!(
            "`{text}` is a build of Kafka; did you mean `kafka@{text}`?"
        )));
    }
    if text.contains('/') || matches!(text, "." | ".." | "system.toml") || is_compose_file(path) {
        let system = SystemKind::from_directory(text)?;
        return Ok((system, system.definition().default_version().to_owned()));
    }
    let (name, version) = match text.split_once(':') {
        Some((name, version)) => (name, Some(version)),
        None => (text, None),
    };
    let Some(system) = SystemKind::ALL.into_iter().find(|system| system.name() == name) else {
        if SystemDir::exists(text) {
            return Err(Failure::usage(format!(
                "unknown system `{text}`; did you mean `./{text}`?"
            )));
        }
        if let Some(system) = SystemKind::ALL.into_iter().find(|it| it.accepts(SystemFlag::Version))
            && let Some(rest) = text.strip_prefix(system.name())
            && let version = rest.trim_start_matches(['-', '_', '=', ' '])
            && version.starts_with(|c: char| c.is_ascii_digit())
        {
            return Err(Failure::usage(format!(
                "unknown system `{text}`; did you mean `{system}:{version}`?"
            )));
        }
        return Err(Failure::usage(no_such("system", name, SystemKind::ALL.map(SystemKind::name))));
    };
    let default_version = system.definition().default_version();
    if version.is_some() && !system.accepts(SystemFlag::Version) {
        return Err(Failure::usage(format!(
            "--system {text}: {system} has no other version than {default_version}; use --system {system}"
        )));
    }
    let version = version.unwrap_or(default_version);
    let legal = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_' | '+');
    if version.is_empty() || !version.chars().all(legal) {
        return Err(Failure::usage(format!(
            "--system {text}: `{version}` is not a version; use for example {system}:{default_version}"
        )));
    }
    Ok((system, version.to_owned()))
}

/// A build of Kafka that a command may use instead of the Maven cache.
#[derive(Clone, Debug)]
pub enum KafkaHome {
    /// From `--kafka-home`. A conflict with `kafka:VERSION` is an error.
    Explicit(PathBuf),
    /// From `KAFKA_HOME` or a stored run. `kafka:VERSION` takes precedence.
    Inherited(PathBuf),
}

impl KafkaHome {
    /// Returns `--kafka-home` if it was given, and `KAFKA_HOME` otherwise.
    pub fn from_flag_or_env(flag: Option<&Path>) -> Option<Self> {
        flag.map(|home| Self::Explicit(home.to_owned())).or_else(|| {
            let home = std::env::var_os("KAFKA_HOME").filter(|home| !home.is_empty())?;
            Some(Self::Inherited(home.into()))
        })
    }
}

/// The system, version and build that a command will run.
#[derive(Debug, PartialEq, Eq)]
pub struct SystemChoice {
    pub system: SystemKind,
    pub version: String,
    pub build: BuildSource,
}

impl SystemChoice {
    /// Parses a `--system` value and decides whether `home` provides it.
    ///
    /// # Errors
    /// A usage failure if `text` is invalid or conflicts with `--kafka-home`.
    pub fn resolve(text: &str, home: Option<KafkaHome>) -> Result<Self, Failure> {
        let (release, build) = split_build(text).unzip();
        let release = release.unwrap_or(text);
        let (system, version) = parse_release(release)?;
        let choice = Self { system, version, build: BuildSource::Release };
        let names_version = release.contains(':');
        match (build, home.filter(|_| system.accepts(SystemFlag::KafkaHome))) {
            (Some(_), Some(KafkaHome::Explicit(_))) => Err(conflict(text, SystemFlag::KafkaHome)),
            (Some(build), _) => choice
                .with_build(build, names_version)
                .map_err(|reason| Failure::usage(format!("{text}: {reason}"))),
            (None, Some(home)) => choice.with_home(home, names_version),
            (None, None) => Ok(choice),
        }
    }

    fn with_home(self, home: KafkaHome, names_version: bool) -> Result<Self, Failure> {
        let (KafkaHome::Explicit(path) | KafkaHome::Inherited(path)) = &home;
        let installed = Distribution::version_at(path);
        let conflicts = names_version && installed.as_ref() != Some(&self.version);
        match (home, installed) {
            (KafkaHome::Inherited(_), _) if conflicts => Ok(self),
            (KafkaHome::Explicit(path), Some(installed)) if conflicts => {
                Err(Failure::usage(format!(
                    "{} conflicts with --kafka-home {}, which contains Kafka {installed}",
                    system_text(self.system, &self.version),
                    path.display()
                )))
            }
            // A directory without Kafka is reported when the distribution is loaded.
            (KafkaHome::Explicit(path) | KafkaHome::Inherited(path), installed) => {
                let version = installed.unwrap_or(self.version);
                Ok(Self { version, build: BuildSource::Directory(path), ..self })
            }
        }
    }

    fn with_build(mut self, build: &str, names_version: bool) -> Result<Self, String> {
        let system = self.system;
        match build.strip_prefix(IMAGE_SCHEME) {
            Some(_) if !system.accepts(SystemFlag::KafkaImage) => {
                return Err(format!(
                    "{system} takes no image; name its executable, and add --backend docker"
                ));
            }
            Some("") => return Err(format!("expected an image after {IMAGE_SCHEME}")),
            Some(image) => {
                if let Some(version) = image_version(image, names_version.then_some(&self.version))?
                {
                    self.version = version;
                }
                self.build = BuildSource::Image(image.to_owned());
            }
            None if is_compose_file(build.as_ref()) => {
                return Err(format!("a Compose file is a system; did you mean `{build}`?"));
            }
            None if system.accepts(SystemFlag::Program) => {
                self.build = BuildSource::Executable(executable(&expand_home(build))?);
            }
            None => {
                let Ok(home) = expand_home(build).canonicalize() else {
                    return Err(if build.starts_with(|c: char| c.is_ascii_digit()) {
                        format!("no such directory; did you mean `{system}:{build}`?")
                    } else {
                        format!("no such directory; for an image, use {system}@{IMAGE_SCHEME}IMAGE")
                    });
                };
                let installed = KafkaBuild::locate(&home)?.version;
                if names_version && installed != self.version {
                    return Err(format!("the build contains Kafka {installed}"));
                }
                (self.version, self.build) = (installed, BuildSource::Directory(home));
            }
        }
        Ok(self)
    }
}

/// Returns the error for a system that names its build, together with a flag that names one.
pub(crate) fn conflict(system: &str, flag: SystemFlag) -> Failure {
    Failure::usage(format!("{system} names its build, and cannot be combined with {}", flag.name()))
}

/// Formats a `--system` value without a build. This is the inverse of [`parse_system`].
pub fn system_text(system: SystemKind, version: &str) -> String {
    if let SystemKind::Directory(dir) = system
        && let Some(path) = dir.absolute_path()
    {
        path.to_owned()
    } else if system.accepts(SystemFlag::Version) {
        format!("{system}:{version}")
    } else {
        system.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn command_line_names_match_serialized_names() {
        for system in SystemKind::ALL {
            assert_eq!(serde_json::to_string(&system).unwrap(), format!("\"{system}\""));
            assert_eq!(parse_system(system.name()).unwrap().0, system);
        }
    }

    #[test]
    fn image_tag_is_the_version_only_if_it_can_be_a_kafka_release() {
        let default = SystemKind::Kafka.definition().default_version();
        for (text, version) in [
            ("kafka@docker://apache/kafka:4.1.1", "4.1.1"),
            ("kafka:3.9.1@docker://apache/kafka:4.1.1", "3.9.1"),
            ("kafka@docker://registry:5000/kafka", default),
            ("kafka@docker://ours:1.0.0", default),
        ] {
            assert_eq!(parse_system(text).unwrap().1, version, "{text}");
        }
    }
}
