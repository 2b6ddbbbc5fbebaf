//! Copies the logs of an existing cluster's pods to the run directory, where `explain` finds them.
//!
//! The log of a pod is deleted with it, so each is followed as it is written. A stream ends with its
//! container. The next one starts at the kubelet's timestamp of the last stored line, first in the
//! previous container's log and then in the current one's. Checkers do not read these logs, because
//! a line can arrive late or be rotated away.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::Path;
use std::time::Duration;

use chrono::{DateTime, SecondsFormat, Utc};
use cluster::deadline::timeout;
use cluster::kubernetes::{PodMap, Scope, error_line};
use cluster::security;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tracing::{debug, warn};

const RECONNECT_BACKOFF: Duration = Duration::from_secs(2);
const LAST_READ_TIMEOUT: Duration = Duration::from_secs(15);
/// The most by which a node's clock is assumed to be behind the rig's.
const MAX_CLOCK_SKEW: Duration = Duration::from_secs(10);
const MAX_BYTES_PER_POD: usize = 1 << 30;

/// The tasks that follow the logs. Dropping this stops them.
pub struct PodLogs {
    tasks: JoinSet<()>,
    stop: watch::Sender<()>,
}

impl PodLogs {
    pub fn follow(map: &PodMap, run_dir: &Path) -> io::Result<Self> {
        let brokers =
            map.brokers.iter().map(|(node, it)| (node.to_string(), &it.pod, &it.container));
        let others =
            map.others.iter().map(|(pod, container)| (format!("pod-{pod}"), pod, container));
        let mut logs = Self { tasks: JoinSet::new(), stop: watch::Sender::new(()) };
        for (name, pod, container) in brokers.chain(others) {
            let dir = run_dir.join(name).join("logs");
            fs::create_dir_all(&dir)?;
            let follower = Follower {
                scope: map.scope.clone(),
                pod: format!("pod/{pod}"),
                container: format!("--container={container}"),
                file: File::create(dir.join("stdout.log"))?,
                bytes: 0,
                cursor: Cursor::at(Utc::now() - MAX_CLOCK_SKEW),
            };
            logs.tasks.spawn(follower.run(logs.stop.subscribe()));
        }
        Ok(logs)
    }

    /// Reads the remaining lines.
    pub async fn finish(self) {
        self.stop.send_replace(());
        if timeout(LAST_READ_TIMEOUT, self.tasks.join_all()).await.is_err() {
            warn!("the pods' logs may be incomplete: kubectl logs timed out");
        }
    }
}

/// The position of the last stored line.
struct Cursor {
    time: DateTime<Utc>,
    /// The number of stored lines with that time.
    count: usize,
    /// The number of those that the current stream has yet to repeat. `None` once it is past them.
    repeats: Option<usize>,
}

impl Cursor {
    const fn at(time: DateTime<Utc>) -> Self {
        Self { time, count: 0, repeats: None }
    }

    const fn start_stream(&mut self) {
        self.repeats = Some(self.count);
    }

    /// Returns the text of `line` if it is new. A line without a timestamp is the kubelet's own.
    fn advance<'a>(&mut self, line: &'a str) -> Option<&'a str> {
        let (time, text) = line.split_once(' ')?;
        let time = DateTime::parse_from_rfc3339(time).ok()?.to_utc();
        match &mut self.repeats {
            Some(_) if time < self.time => return None,
            Some(repeats @ 1..) if time == self.time => {
                *repeats -= 1;
                return None;
            }
            repeats => *repeats = None,
        }
        if time > self.time {
            *self = Self::at(time);
        }
        self.count += usize::from(time == self.time);
        Some(text)
    }
}

struct Follower {
    scope: Scope,
    pod: String,
    container: String,
    file: File,
    bytes: usize,
    cursor: Cursor,
}

impl Follower {
    async fn run(mut self, mut stop: watch::Receiver<()>) {
        let result = tokio::select! {
            result = self.follow() => result,
            _ = stop.changed() => self.catch_up("--follow=false").await,
        };
        if let Some(reason) = result.unwrap_or_else(|error| Some(error.to_string())) {
            warn!("the log of {} is incomplete: {reason}", self.pod);
        }
    }

    async fn follow(&mut self) -> io::Result<Option<String>> {
        loop {
            if let Some(reason) = self.catch_up("--follow").await? {
                debug!("cannot read the log of {}: {reason}", self.pod);
            }
            tokio::time::sleep(RECONNECT_BACKOFF).await;
        }
    }

    async fn catch_up(&mut self, flag: &str) -> io::Result<Option<String>> {
        // `kubectl` fails if there is no previous container.
        self.copy("--previous").await?;
        self.copy(flag).await
    }

    /// Stores the new lines of one stream. Returns the error of `kubectl`, if any.
    async fn copy(&mut self, flag: &str) -> io::Result<Option<String>> {
        let since = self.cursor.time.to_rfc3339_opts(SecondsFormat::Secs, true);
        let since = format!("--since-time={since}");
        let arguments = ["logs", &self.pod, &self.container, "--timestamps", &since, flag];
        let mut kubectl = self.scope.command(&arguments).spawn()?;
        let stdout = kubectl.stdout.take().ok_or(io::ErrorKind::BrokenPipe)?;
        let mut lines = BufReader::new(stdout).split(b'\n');
        self.cursor.start_stream();
        while let Some(line) = lines.next_segment().await? {
            let line = String::from_utf8_lossy(&line);
            let Some(text) = self.cursor.advance(&line) else { continue };
            let text = cluster::hide_named_secrets(&security::current().redact(text)) + "\n";
            self.bytes += text.len();
            if self.bytes > MAX_BYTES_PER_POD {
                return Err(io::Error::other("it exceeds 1 GiB"));
            }
            self.file.write_all(text.as_bytes())?;
        }
        let output = kubectl.wait_with_output().await?;
        Ok((!output.status.success()).then(|| error_line(&output.stderr)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overlapping_streams_give_each_line_once() {
        let (mut cursor, mut stored) = (Cursor::at(DateTime::UNIX_EPOCH), String::new());
        for stream in ["1Z a,2Z b", "1Z a", "1Z a,2+00:00 b,2Z c,4Z d,3Z e", "4Z d,3Z e,5Z f,? g"] {
            cursor.start_stream();
            for line in stream.split(',') {
                stored.extend(cursor.advance(&format!("2026-01-01T00:00:00.{line}")));
            }
        }
        assert_eq!(stored, "abcdef");
    }
}
