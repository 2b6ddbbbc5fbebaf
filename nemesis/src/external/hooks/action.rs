//! Runs one command or HTTP request. Errors never contain arguments, URLs, headers or output.

use std::io::{self, Seek as _, Write as _};
use std::net::Ipv6Addr;
use std::path::Path;
use std::process::Stdio;

use cluster::deadline::Deadline;
use nix::sys::memfd::{MFdFlags, memfd_create};
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use reqwest::{Client, RequestBuilder};
use thiserror::Error;
use tokio::io::AsyncReadExt as _;
use tokio::process::{Child, Command};

use super::file::{Action, Call, Hook, HookFile};
use super::injection::{Injection, UnresolvedPlaceholder};
use super::template::Template;

/// Maximum size of the output that is compared with the expected text.
const MAX_OUTPUT_BYTES: usize = 1 << 20;

#[derive(Debug, Error)]
pub(super) enum ActionError {
    #[error(transparent)]
    Placeholder(#[from] UnresolvedPlaceholder),
    #[error("cannot start the program: {0}")]
    Spawn(io::Error),
    #[error("the URL or a header is invalid")]
    InvalidRequest,
    #[error("cannot connect; check the URL and the server's certificate")]
    Connect,
    #[error("the connection failed before the response was complete")]
    Disconnected,
    #[error("cannot read the command's result: {0}")]
    Io(#[from] io::Error),
    #[error("timed out")]
    Timeout,
    #[error("the command was terminated by a signal")]
    Signal,
    #[error("exit code {0}")]
    ExitCode(i32),
    #[error("HTTP status {0}")]
    HttpStatus(u16),
    #[error("the output did not match")]
    Output,
}

impl ActionError {
    /// Returns true if the action definitely had no effect.
    pub(super) const fn is_before_start(&self) -> bool {
        matches!(self, Self::Placeholder(_) | Self::Spawn(_) | Self::InvalidRequest | Self::Connect)
    }

    /// Returns true if a server may still be processing the action.
    pub(super) const fn is_indeterminate(&self) -> bool {
        // A gateway reports with 502 or 504 that it has no response either.
        matches!(self, Self::HttpStatus(502 | 504))
            || !(self.is_before_start() || self.is_mismatch())
    }

    /// Returns true if the action completed, but not with the expected result.
    pub(super) const fn is_mismatch(&self) -> bool {
        matches!(self, Self::ExitCode(_) | Self::HttpStatus(_) | Self::Output)
    }
}

impl From<reqwest::Error> for ActionError {
    fn from(error: reqwest::Error) -> Self {
        if error.is_builder() {
            Self::InvalidRequest
        } else if error.is_connect() {
            Self::Connect
        } else {
            Self::Disconnected
        }
    }
}

/// The context in which the actions of one injection run.
pub(super) struct Invoker<'a> {
    pub(super) file: &'a HookFile,
    pub(super) injection: &'a Injection,
    /// The working directory of commands.
    pub(super) dir: &'a Path,
    /// Copy the output to standard error.
    pub(super) shows_output: bool,
}

impl Invoker<'_> {
    /// Runs `action`. Calls `on_spawn` with the process id of a command.
    pub(super) async fn run(
        &self,
        action: &Action,
        deadline: &Deadline,
        on_spawn: impl FnOnce(u32),
    ) -> Result<(), ActionError> {
        let render = |template: &Option<Template>| template.as_ref().map(|it| self.render(it));
        let input = render(&action.input).transpose()?;
        let output = match &action.call {
            Call::Command { program, arguments } => {
                let mut command = Command::new(self.render(program)?);
                for argument in arguments {
                    command.arg(self.render(argument)?);
                }
                let group = self.spawn(command, action, input).map_err(ActionError::Spawn)?;
                if let Some(pid) = group.0.id() {
                    on_spawn(pid);
                }
                deadline.run(self.wait(group, action)).await
            }
            Call::Http { method, url, headers } => {
                // A redirect could send custom headers with credentials to another host.
                let client = Client::builder().redirect(reqwest::redirect::Policy::none());
                let mut request = client.build()?.request(method.clone(), self.render_url(url)?);
                for (name, value) in headers {
                    request = request.header(name, self.render(value)?);
                }
                deadline.run(self.send(request.body(input.unwrap_or_default()), action)).await
            }
        };
        let output = output.map_err(|_| ActionError::Timeout)??;
        let output = String::from_utf8_lossy(&output);
        let matches = render(&action.output)
            .transpose()?
            .is_none_or(|it| output.trim() == it.trim())
            && render(&action.output_contains).transpose()?.is_none_or(|it| output.contains(&it));
        matches.then_some(()).ok_or(ActionError::Output)
    }

    pub(super) fn deadline(&self, hook: &Hook) -> Deadline {
        Deadline::for_attempt(self.file.timeout(hook))
    }

    /// Returns false if `action` is a command whose program cannot be executed.
    pub(super) fn can_start(&self, action: &Action) -> Result<bool, UnresolvedPlaceholder> {
        match &action.call {
            Call::Command { program, .. } => {
                Ok(cluster::is_executable(&self.render(program)?, self.dir))
            }
            Call::Http { .. } => Ok(true),
        }
    }

    fn render(&self, template: &Template) -> Result<String, UnresolvedPlaceholder> {
        template.render(|name| self.injection.value(self.file, name))
    }

    fn render_url(&self, template: &Template) -> Result<String, UnresolvedPlaceholder> {
        template.render(|name| {
            let value = self.injection.value(self.file, name)?;
            Ok(if value.parse::<Ipv6Addr>().is_ok() { format!("[{value}]") } else { value })
        })
    }

    fn spawn(
        &self,
        mut command: Command,
        action: &Action,
        input: Option<String>,
    ) -> io::Result<ProcessGroup> {
        // Unlike a pipe, a memory file gives the command all its input even if the rig is killed.
        let mut stdin = std::fs::File::from(memfd_create(c"hook-input", MFdFlags::MFD_CLOEXEC)?);
        stdin.write_all(input.unwrap_or_default().as_bytes())?;
        stdin.rewind()?;
        let unused = || if self.shows_output { io::stderr().into() } else { Stdio::null() };
        // Avoid a pipe unless it is needed: a daemon that the command starts would keep it open.
        command.stdout(if action.checks_output() { Stdio::piped() } else { unused() });
        // A separate process group keeps Ctrl-C from interrupting a heal.
        command.stdin(stdin).stderr(unused()).current_dir(self.dir).process_group(0);
        command.spawn().map(ProcessGroup)
    }

    async fn wait(&self, mut group: ProcessGroup, action: &Action) -> Result<Vec<u8>, ActionError> {
        let mut output = Vec::new();
        if let Some(mut stdout) = group.0.stdout.take() {
            (&mut stdout).take(MAX_OUTPUT_BYTES as u64).read_to_end(&mut output).await?;
            tokio::io::copy(&mut stdout, &mut tokio::io::sink()).await?;
        }
        self.show(&output);
        match group.0.wait().await?.code().ok_or(ActionError::Signal)? {
            code if code == action.status.unwrap_or(0) => Ok(output),
            code => Err(ActionError::ExitCode(code)),
        }
    }

    async fn send(&self, request: RequestBuilder, action: &Action) -> Result<Vec<u8>, ActionError> {
        let mut response = request.send().await?;
        let (status, mut body) = (response.status(), Vec::new());
        while body.len() < MAX_OUTPUT_BYTES
            && let Some(chunk) = response.chunk().await?
        {
            body.extend_from_slice(&chunk);
        }
        self.show(&body);
        let code = status.as_u16();
        let is_expected = action.status.map_or(status.is_success(), |it| it == i32::from(code));
        is_expected.then_some(body).ok_or(ActionError::HttpStatus(code))
    }

    fn show(&self, output: &[u8]) {
        if self.shows_output && !output.is_empty() {
            let _ = writeln!(io::stderr(), "{}", output.trim_ascii().escape_ascii());
        }
    }
}

/// A command that is killed, with its descendants, if it is dropped before it has exited.
struct ProcessGroup(Child);

impl Drop for ProcessGroup {
    fn drop(&mut self) {
        if let Some(pid) = self.0.id() {
            let _ = killpg(Pid::from_raw(pid.cast_signed()), Signal::SIGKILL);
        }
    }
}
