//! The sources of tokens for SASL OAUTHBEARER: a token endpoint, a file or a command.

use std::path::PathBuf;
use std::process::Stdio;
use std::time::{Duration, SystemTime};

use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use reqwest::Url;
use tokio::io::AsyncReadExt as _;
use tokio::process::Command;
use tokio::runtime;

use super::oidc::{ENDPOINT, TokenEndpoint};
use super::properties::{ClientProperties, PropertyError};
use super::secrets::Secret;
use super::text;
use super::token::Token;

const COMMAND: &str = "sasl.oauthbearer.token.command";
const EXTENSIONS: &str = "sasl.oauthbearer.extensions";
const TIMEOUT: Duration = Duration::from_secs(30);

pub(super) enum TokenSource {
    Endpoint(Box<TokenEndpoint>),
    File(PathBuf),
    /// A shell command, which may contain credentials.
    Command(Secret),
}

impl TokenSource {
    /// Takes the source out of `properties` and the `options` of the login module.
    pub(super) fn from_properties(
        properties: &mut ClientProperties,
        options: &mut ClientProperties,
    ) -> Result<Self, PropertyError> {
        // The Rust bindings of librdkafka cannot pass extensions with a token.
        if properties.take(EXTENSIONS).is_some()
            || options.unused().any(|name| name.starts_with("extension_"))
        {
            let reason = "SASL extensions, also as the JAAS options extension_*, are not supported";
            return Err(PropertyError::new(EXTENSIONS, reason));
        }
        if let Some(command) = properties.take(COMMAND) {
            return Ok(Self::Command(Secret::new(command)));
        }
        let url = properties.take(ENDPOINT).ok_or_else(|| {
            let reason = format!("OAUTHBEARER needs this or {COMMAND}; Java's handlers do not run");
            PropertyError::new(ENDPOINT, reason)
        })?;
        let invalid = || PropertyError::new(ENDPOINT, "expected an https:, http: or file: URL");
        let url = Url::parse(&url).map_err(|_| invalid())?;
        match url.scheme() {
            "file" => url.to_file_path().map(Self::File).map_err(|()| invalid()),
            "http" | "https" => {
                Ok(Self::Endpoint(Box::new(TokenEndpoint::new(url, properties, options)?)))
            }
            _ => Err(invalid()),
        }
    }

    /// Gets a new token. Blocks the thread.
    pub(super) fn fetch(&self) -> Result<Token, String> {
        let requested_at = SystemTime::now();
        let (name, text) = match self {
            Self::Endpoint(endpoint) => (ENDPOINT, block_on(endpoint.request(TIMEOUT))),
            Self::File(path) => (ENDPOINT, text::read(path)),
            Self::Command(command) => (COMMAND, block_on(run(command.expose(), TIMEOUT))),
        };
        let token = text.and_then(|text| Token::parse(&text, requested_at));
        token.map_err(|reason| format!("{name}: {reason}"))
    }
}

fn block_on(future: impl Future<Output = Result<String, String>>) -> Result<String, String> {
    let runtime = runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| error.to_string())?;
    let result = runtime.block_on(future);
    // Do not wait for a DNS lookup that has timed out.
    runtime.shutdown_background();
    result
}

/// Returns the command's stdout. Its stderr is inherited, so that no log stores it.
async fn run(command: &str, timeout: Duration) -> Result<String, String> {
    let mut child = Command::new("/bin/sh")
        .args(["-c", command])
        // Ctrl-C must not fail a refresh, because the final reads and the cleanup follow it.
        .process_group(0)
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .spawn()
        .map_err(|error| format!("cannot run /bin/sh: {error}"))?;
    let output = async {
        let mut bytes = Vec::new();
        if let Some(stdout) = child.stdout.take() {
            let mut stdout = stdout.take(text::MAX_BYTES as u64 + 1);
            stdout.read_to_end(&mut bytes).await.map_err(|error| error.to_string())?;
        }
        let text = text::decode(&bytes).map_err(|why| format!("cannot read the output: {why}"))?;
        let status = child.wait().await.map_err(|error| error.to_string())?;
        if status.success() { Ok(text) } else { Err(format!("the command failed ({status})")) }
    };
    let result = tokio::time::timeout(timeout, output).await;
    // The child has an ID until it is reaped, so the group cannot be another's.
    if let Some(id) = child.id() {
        let _ = killpg(Pid::from_raw(id.cast_signed()), Signal::SIGKILL);
        drop(child.wait().await);
    }
    result.unwrap_or_else(|_| Err(format!("the command did not finish within {timeout:?}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn command_must_succeed_in_time_with_bounded_output() {
        assert_eq!(run("echo a", TIMEOUT).await.unwrap(), "a\n");
        for (command, timeout, expected) in [
            ("echo hunter2; exit 3", TIMEOUT, "exit status: 3"),
            ("while :; do printf %01000d 0; done", TIMEOUT, "larger than 1 MiB"),
            ("kill -STOP $$", Duration::from_millis(1), "did not finish"),
        ] {
            let error = run(command, timeout).await.unwrap_err();
            assert!(error.contains(expected) && !error.contains("hunter2"), "{error}");
        }
    }
}
