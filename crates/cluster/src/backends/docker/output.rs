//! Copies the output of a container that the rig has not created into a node's log, as it is written.
//!
//! The engine ends its stream when the container exits. After the next start, a new request continues
//! after the time of the last line, so each line is written once, whoever has restarted the container.

use std::fs::{self, File};
use std::io::Write as _;
use std::path::Path;
use std::time::Duration;

use chrono::{DateTime, TimeDelta, Utc};
use serde_json::Value;
use tokio::time::sleep;

use super::engine::Engine;
use super::stream::{Frames, Lines, timestamp};

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Appends the lines that container `id` prints from `since` on to `log`, each through `mask`. Returns
/// once the container has been removed.
pub(super) async fn follow(
    engine: &Engine,
    id: &str,
    mut since: DateTime<Utc>,
    log: &Path,
    mask: fn(&str) -> String,
) -> anyhow::Result<()> {
    fs::create_dir_all(log.with_file_name(""))?;
    let mut file = File::options().create(true).append(true).open(log)?;
    let (path, mut followed_start) = (format!("/containers/{id}"), Value::Null);
    while let Some(found) = engine.find::<Value>(&format!("{path}/json")).await? {
        let start = &found["State"]["StartedAt"];
        if *start == followed_start {
            sleep(POLL_INTERVAL).await;
            continue;
        }
        followed_start = start.clone();
        let from = timestamp(since);
        let flags = ["stdout", "stderr", "timestamps", "follow"].map(|flag| (flag, "1"));
        let query = [&flags[..], &[("since", &from)]].concat();
        let mut response = engine.stream(&format!("{path}/logs"), &query).await?;
        let mut frames = (found["Config"]["Tty"] != true).then(Frames::default);
        let mut lines = Lines::default();
        while let Some(chunk) = response.chunk().await? {
            let bytes = frames.as_mut().map_or_else(|| chunk.to_vec(), |it| it.push(&chunk));
            let mut text = String::new();
            for line in lines.push(&bytes) {
                let (time, line) = line.split_once(' ').unwrap_or((&line, ""));
                if let Ok(time) = time.parse::<DateTime<Utc>>() {
                    since = since.max(time + TimeDelta::nanoseconds(1));
                }
                text += &mask(&format!("{line}\n"));
            }
            file.write_all(text.as_bytes())?;
        }
    }
    Ok(())
}
