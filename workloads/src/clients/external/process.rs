//! The process of a client driver.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Read, Write as _};
use std::os::unix::process::CommandExt as _;
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::sync::{Mutex, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use cluster::deadline::Deadline;
use wire::security::{Secret, is_secret, redact};

use super::protocol::Config;

/// Time for a driver to exit after its stdin or stdout was closed.
const EXIT_TIMEOUT: Duration = Duration::from_secs(2);
const EXIT_POLL_INTERVAL: Duration = Duration::from_millis(10);
/// Bounds the memory used for a driver that never prints a newline.
const MAX_LINE_BYTES: u64 = 64 << 20;
/// Keeps a driver that logs in a loop from filling the disk that holds the history.
const MAX_LOG_BYTES: usize = 64 << 20;
const MAX_EXCERPT_CHARS: usize = 300;

/// Keeps the secrets from config overrides registered with [`redact`].
static SECRETS: Mutex<Vec<Secret>> = Mutex::new(Vec::new());

/// A running driver. Dropping it kills the driver and its descendants.
pub(super) struct Process {
    child: Child,
    _group: Group,
    /// Copies stderr to the log, and returns its last unindented line.
    logger: Option<JoinHandle<String>>,
}

pub(super) struct Pipes {
    pub(super) stdin: ChildStdin,
    pub(super) stdout: ChildStdout,
}

impl Process {
    pub(super) fn spawn(mut command: Command, log: File) -> io::Result<(Self, Pipes)> {
        let group = Group::new()?;
        let mut child = command
            .process_group(group.leader.id().cast_signed())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()?;
        let (Some(stdin), Some(stdout), Some(stderr)) =
            (child.stdin.take(), child.stdout.take(), child.stderr.take())
        else {
            return Err(io::ErrorKind::BrokenPipe.into());
        };
        let logger =
            thread::Builder::new().name("client-log".into()).spawn(|| copy_log(stderr, log))?;
        Ok((Self { child, _group: group, logger: Some(logger) }, Pipes { stdin, stdout }))
    }

    /// Waits briefly for the driver to exit, kills it if it does not, and describes how it ended.
    pub(super) fn wait(mut self) -> String {
        let deadline = Deadline::after(EXIT_TIMEOUT);
        let mut status = None;
        while !(status.is_some() && self.logger.iter().all(JoinHandle::is_finished))
            && deadline.expiry().is_none()
        {
            thread::sleep(EXIT_POLL_INTERVAL);
            status = self.child.try_wait().ok().flatten();
        }
        let end = status.map_or("closed its stdout".into(), |status| format!("exited ({status})"));
        match self.logger.take().filter(JoinHandle::is_finished).map(JoinHandle::join) {
            Some(Ok(line)) if !line.is_empty() => format!("{end} after logging `{line}`"),
            _ => end,
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // Ignore errors: they mean that the child has already been reaped.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// A process group that does not outlive the rig, and does not receive the terminal's Ctrl-C.
///
/// Its leader kills the group when a pipe from the rig closes, which also happens on SIGKILL.
/// `PR_SET_PDEATHSIG` would miss the children of a launcher such as `go run`.
struct Group {
    leader: Child,
}

impl Group {
    fn new() -> io::Result<Self> {
        let leader = Command::new("/bin/sh")
            .args(["-c", "read -r _; kill -s KILL -- -$$"])
            .process_group(0)
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()?;
        Ok(Self { leader })
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        // `wait` closes the pipe first. An error means that the leader has already been reaped.
        let _ = self.leader.wait();
    }
}

/// Iterates over lines, with their terminators, until EOF or an error. Splits overlong lines.
pub(super) fn lines(pipe: impl Read) -> impl Iterator<Item = Vec<u8>> {
    let mut reader = BufReader::new(pipe);
    std::iter::from_fn(move || {
        let mut line = Vec::new();
        let length = reader.by_ref().take(MAX_LINE_BYTES).read_until(b'\n', &mut line).ok()?;
        (length > 0).then_some(line)
    })
}

fn copy_log(stderr: impl Read, mut log: File) -> String {
    let (mut last, mut written) = (String::new(), 0);
    for line in lines(stderr) {
        let mut line = redact(&String::from_utf8_lossy(&line));
        if written <= MAX_LOG_BYTES {
            written += line.len();
            if written > MAX_LOG_BYTES {
                line.push_str("[size limit reached; later lines are omitted]\n");
            }
            // Ignore an error and keep reading, because a full pipe would block the driver.
            let _ = log.write_all(line.as_bytes());
        }
        // Stack frames are indented.
        if !line.starts_with(char::is_whitespace) {
            last = line;
        }
    }
    excerpt(&last)
}

/// Masks the secret values of `overrides` in all later output of drivers.
pub(super) fn hide_secrets(overrides: &Config) {
    let values = overrides.iter().filter(|(name, _)| is_secret(name));
    let mut secrets = SECRETS.lock().unwrap_or_else(PoisonError::into_inner);
    for secret in values.map(|(_, value)| Secret::new(value)) {
        if !secrets.contains(&secret) {
            secrets.push(secret);
        }
    }
}

/// Reduces a driver's text to one short line without secrets or control characters.
pub(super) fn excerpt(text: &str) -> String {
    let printable = |c: char| if c.is_control() { ' ' } else { c };
    redact(text).trim().chars().take(MAX_EXCERPT_CHARS).map(printable).collect()
}
