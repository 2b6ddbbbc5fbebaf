//! Selects the system under test and the backend that runs its nodes.

use std::path::{Path, PathBuf};

use cluster::kafka::Distribution;
use cluster::no_such;

use crate::process::exit::Failure;
pub use crate::systems::{BackendKind, SystemKind};
use crate::systems::{SystemDir, SystemFlag};

/// Parses `highwater`, `kafka`, `kafka:4.1.1` or `./DIR` into a system and its version.
pub fn parse_system(text: &str) -> Result<(SystemKind, String), Failure> {
    if text.contains('/') || matches!(text, "." | ".." | "system.toml") {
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
            && let version = rest.trim_start_matches(['-', '_', '@', '=', ' '])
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

/// An unpacked Kafka distribution that a command may use instead of the Maven cache.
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

/// The system and version that a command will run.
#[derive(Debug)]
pub struct SystemChoice {
    pub system: SystemKind,
    pub version: String,
    /// The unpacked distribution to run, or `None` for the Maven cache.
    pub kafka_home: Option<PathBuf>,
}

impl SystemChoice {
    /// Parses a `--system` value and decides whether `home` provides it.
    ///
    /// # Errors
    /// A usage failure if `text` is invalid or conflicts with `--kafka-home`.
    pub fn resolve(text: &str, home: Option<KafkaHome>) -> Result<Self, Failure> {
        let (system, version) = parse_system(text)?;
        let Some(home) = home.filter(|_| system.accepts(SystemFlag::KafkaHome)) else {
            return Ok(Self { system, version, kafka_home: None });
        };
        let (KafkaHome::Explicit(path) | KafkaHome::Inherited(path)) = &home;
        let installed = Distribution::version_at(path);
        let conflicts = text.contains(':') && installed.as_ref() != Some(&version);
        match (home, installed) {
            (KafkaHome::Inherited(_), _) if conflicts => {
                Ok(Self { system, version, kafka_home: None })
            }
            (KafkaHome::Explicit(path), Some(installed)) if conflicts => {
                Err(Failure::usage(format!(
                    "{text} conflicts with --kafka-home {}, which contains Kafka {installed}",
                    path.display()
                )))
            }
            // A directory without Kafka is reported when the distribution is loaded.
            (KafkaHome::Explicit(path) | KafkaHome::Inherited(path), installed) => {
                Ok(Self { system, version: installed.unwrap_or(version), kafka_home: Some(path) })
            }
        }
    }

    /// Like [`Self::resolve`], but ignores `home` for containers, which run the jars of an image.
    pub fn for_backend(
        text: &str,
        home: Option<KafkaHome>,
        backend: BackendKind,
    ) -> Result<Self, Failure> {
        Self::resolve(text, home.filter(|_| backend != BackendKind::Docker))
    }
}

/// Formats a `--system` value. This is the inverse of [`parse_system`].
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
}
