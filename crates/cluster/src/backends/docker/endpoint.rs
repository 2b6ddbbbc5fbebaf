//! Selects the Docker engine's socket as the `docker` command does.

use std::path::{Path, PathBuf};
use std::{env, fs, io};

use serde_json::Value;
use sha2::{Digest as _, Sha256};

use super::engine_error::EngineError;

const DEFAULT_SOCKET: &str = "/var/run/docker.sock";

/// The environment variables that select an engine.
#[derive(Debug, Default)]
pub(super) struct DockerEnv {
    host: Option<String>,
    context: Option<String>,
    config_dir: PathBuf,
}

impl DockerEnv {
    pub(super) fn current() -> Self {
        let variable = |name| env::var(name).ok().filter(|value| !value.is_empty());
        let in_home = || env::home_dir().unwrap_or_else(|| "/".into()).join(".docker");
        Self {
            host: variable("DOCKER_HOST"),
            context: variable("DOCKER_CONTEXT"),
            config_dir: variable("DOCKER_CONFIG").map_or_else(in_home, PathBuf::from),
        }
    }

    /// Returns the socket of `DOCKER_HOST`, of `DOCKER_CONTEXT` or of the current context.
    pub(super) fn socket(&self) -> Result<PathBuf, EngineError> {
        if let Some(host) = &self.host {
            return local_socket("DOCKER_HOST", host);
        }
        let context = match &self.context {
            None => read_string(&self.config_dir.join("config.json"), "/currentContext")?,
            named => named.clone(),
        };
        let Some(name) = context.filter(|name| !matches!(name.as_str(), "" | "default")) else {
            return Ok(DEFAULT_SOCKET.into());
        };
        let meta = format!("contexts/meta/{}/meta.json", hex::encode(Sha256::digest(&name)));
        match read_string(&self.config_dir.join(meta), "/Endpoints/docker/Host")? {
            Some(host) => local_socket(&format!("the endpoint of Docker context `{name}`"), &host),
            None => Err(EngineError::Unsuitable {
                reason: format!("{} has no Docker context `{name}`", self.config_dir.display()),
                remedy: "Select one that `docker context ls` lists.".into(),
            }),
        }
    }
}

/// Reads the string at `pointer` in a JSON file. Returns `None` if the file or string is missing.
fn read_string(path: &Path, pointer: &str) -> Result<Option<String>, EngineError> {
    let json = fs::read(path).and_then(|bytes| match encoding::decode(&bytes).trim() {
        "" => Ok(Value::Null),
        text => Ok(serde_json::from_str(text)?),
    });
    match json {
        Ok(json) => Ok(json.pointer(pointer).and_then(Value::as_str).map(str::to_owned)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(EngineError::Unsuitable {
            reason: format!("cannot read {}: {error}", path.display()),
            remedy: "Correct the file, or set DOCKER_HOST=unix:///path.".into(),
        }),
    }
}

fn local_socket(source: &str, host: &str) -> Result<PathBuf, EngineError> {
    let path = host.strip_prefix("unix://").filter(|path| path.starts_with('/'));
    path.map(PathBuf::from).ok_or_else(|| EngineError::Unsuitable {
        reason: format!("{source} is `{host}`"),
        remedy: "Only a local Docker engine is supported: set DOCKER_HOST=unix:///path.".into(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn docker_host_precedes_docker_context_and_current_context() {
        let dir = tempfile::tempdir().unwrap();
        let socket = |host: Option<&str>, context: Option<&str>| {
            let (host, context) = (host.map(str::to_owned), context.map(str::to_owned));
            match (DockerEnv { host, context, config_dir: dir.path().into() }).socket() {
                Ok(path) => path.display().to_string(),
                Err(error) => error.to_string(),
            }
        };
        assert_eq!(socket(None, None), DEFAULT_SOCKET);
        for (name, host) in [("local", "unix:///run/local.sock"), ("remote", "ssh://builder")] {
            let meta =
                dir.path().join(format!("contexts/meta/{}", hex::encode(Sha256::digest(name))));
            let json = serde_json::json!({ "Endpoints": { "docker": { "Host": host } } });
            fs::create_dir_all(&meta).unwrap();
            fs::write(meta.join("meta.json"), json.to_string()).unwrap();
        }
        fs::write(dir.path().join("config.json"), r#"{"currentContext":"local"}"#).unwrap();
        assert_eq!(socket(None, None), "/run/local.sock");
        assert_eq!(socket(None, Some("default")), DEFAULT_SOCKET);
        assert_eq!(socket(Some("unix:///run/d.sock"), Some("remote")), "/run/d.sock");
        assert!(socket(Some("tcp://builder:2375"), None).contains("Only a local"));
        assert!(socket(None, Some("remote")).contains("context `remote` is `ssh://builder`"));
        assert!(socket(None, Some("other")).contains("has no Docker context `other`"));
        fs::write(dir.path().join("config.json"), "{").unwrap();
        assert!(socket(None, None).contains("config.json: EOF"));
    }
}
