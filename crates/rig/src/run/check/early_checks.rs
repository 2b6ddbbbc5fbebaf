//! Checks the history while it grows, so that a run reports a violation of safety before its end.
//!
//! Later events can still explain such an anomaly, so the verdict ignores these checks. The exception is
//! `inconsistent-offsets`. On a black-box system it ends the faults, which would only obscure it: a
//! broker that loses writes may need minutes to exhaust the timeouts of recovery.
//!
//! The checks run in another process of this program, so that the rig's memory does not grow with the
//! history. Each line of its input requests a check, and it responds with a line of JSON. Every check
//! reads the whole history, so the interval grows as well, and bounds their share of the CPU. It
//! depends on a check's CPU time, because one that a busy host has delayed took nothing from the run.

use std::collections::BTreeSet;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use checkers::{Class, Detail};
use cluster::cpu_time;
use history::History;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::process::Command;
use tokio::time::{Instant, sleep, sleep_until};
use tracing::warn;

use super::judge::read_history;

/// The first argument of the checking process. The second is the history.
pub const ARGUMENT: &str = "--check-while-running";
const REUSED_OFFSET: &str = "inconsistent-offsets";
/// The time from the start of one check to that of the next.
const INTERVAL: Duration = Duration::from_secs(45);
const FIRST_BLACK_BOX_INTERVAL: Duration = Duration::from_millis(500);
/// The interval is at least this multiple of the CPU time of its check.
const MIN_INTERVAL_FACTOR: u32 = 5;

/// Reports each violation of safety in the growing `history` once. Resolves only if one ends the faults.
pub(crate) async fn report(history: PathBuf, is_black_box: bool) {
    if let Err(error) = follow(&history, is_black_box).await {
        warn!("the history is checked only at the end, because its checker has failed: {error}");
        std::future::pending::<()>().await;
    }
}

async fn follow(history: &Path, is_black_box: bool) -> io::Result<()> {
    let mut interval = if is_black_box { FIRST_BLACK_BOX_INTERVAL } else { INTERVAL };
    sleep(interval).await;
    let mut command = Command::new(std::env::current_exe()?);
    command.arg(ARGUMENT).arg(history).env("RAYON_NUM_THREADS", "1").process_group(0);
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
    let mut checker = command.kill_on_drop(true).spawn()?;
    let pipes = checker.stdin.take().zip(checker.stdout.take());
    let (mut requests, responses) = pipes.ok_or(io::ErrorKind::BrokenPipe)?;
    let (mut responses, mut reported) = (BufReader::new(responses).lines(), BTreeSet::new());
    let pid = checker.id().map(u32::cast_signed);
    let spent = || pid.and_then(cpu_time).unwrap_or_default();
    loop {
        let (started, spent_before) = (Instant::now(), spent());
        requests.write_all(b"\n").await?;
        let response = responses.next_line().await?.ok_or(io::ErrorKind::UnexpectedEof)?;
        let mut found: Vec<String> = serde_json::from_str(&response)?;
        if is_black_box && found.iter().any(|name| name == REUSED_OFFSET) {
            warn!("the history proves {REUSED_OFFSET}; ending the faults");
            return Ok(());
        }
        found.retain(|name| reported.insert(name.clone()));
        if !found.is_empty() {
            let found = found.join(", ");
            warn!("the history so far violates safety ({found}); Ctrl-C gives the verdict now");
        }
        let cost = spent().saturating_sub(spent_before);
        interval = INTERVAL.min(interval + interval / 2).max(cost * MIN_INTERVAL_FACTOR);
        sleep_until(started + interval).await;
    }
}

/// Acts as the checking process, until the rig closes its input.
pub fn serve(history: &Path) -> io::Result<()> {
    io::stdin().lines().try_for_each(|_| {
        // The final check reports a history that cannot be read, and a checker that panics.
        let check = || read_history(history).map_or_default(|history| violations(&history));
        let found = std::panic::catch_unwind(check).unwrap_or_default();
        writeln!(io::stdout(), "{}", serde_json::json!(found))
    })
}

/// An unfinished history lacks the recovery, so only safety counts.
fn violations(history: &History) -> Vec<String> {
    let verdict = diagnosis::judge(history, &Detail::FindingsOnly.into());
    let is_safety = |name: &&str| verdict.anomalies[*name].class == Class::Safety;
    verdict.broken().filter(is_safety).map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unfinished_history_violates_safety_only_if_two_records_share_an_offset() {
        for (second_offset, expected) in [(0, &[REUSED_OFFSET, "nonmonotonic-send"][..]), (1, &[])]
        {
            let ops = [("invoke", "1".to_owned()), ("ok", "[0,1]".to_owned())];
            let more = [("invoke", "2".to_owned()), ("ok", format!("[{second_offset},2]"))];
            let lines = ops.iter().chain(&more).enumerate().map(|(index, (kind, value))| {
                let fields =
                    format!(r#""index":{index},"time":{index},"process":0,"type":"{kind}""#);
                format!(r#"{{{fields},"f":"send","value":[["send","t-0",{value}]]}}"#) + "\n"
            });
            let file = tempfile::NamedTempFile::new().unwrap();
            std::fs::write(file.path(), lines.collect::<String>() + r#"{"index":4,"ti"#).unwrap();
            assert_eq!(violations(&read_history(file.path()).unwrap()), expected);
        }
    }
}
