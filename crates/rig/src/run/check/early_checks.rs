//! Checks the history while it grows, so that a run reports a violation of safety before its end.
//!
//! Later events can still explain such an anomaly, so the verdict ignores these checks. The exception is
//! `inconsistent-offsets`. On a black-box system it ends the faults, which would only obscure it: a
//! broker that loses writes may need minutes to exhaust the timeouts of recovery.
//!
//! The checks run in another process of this program, so that the rig's memory does not grow with the
//! history. Each line of its input requests a check, and it responds with a line of JSON. Every check
//! reads the whole history, so the pauses grow as well, and bound their share of the CPU.

use std::collections::BTreeSet;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::{Duration, Instant};

use checkers::{Class, Verdict};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::process::Command;
use tokio::time::sleep;
use tracing::warn;

use super::judge::judge;

/// The first argument of the checking process. The second is the history.
pub const ARGUMENT: &str = "--check-while-running";
const REUSED_OFFSET: &str = "inconsistent-offsets";
const FIRST_BLACK_BOX_PAUSE: Duration = Duration::from_millis(500);
const PAUSE: Duration = Duration::from_secs(45);
/// A pause lasts at least this many times as long as the check before it.
const MIN_PAUSE_FACTOR: u32 = 5;

/// Reports each violation of safety in the growing `history` once. Resolves only if one ends the faults.
pub(crate) async fn report(history: PathBuf, is_black_box: bool) {
    if let Err(error) = follow(&history, is_black_box).await {
        warn!("the history is checked only at the end, because its checker has failed: {error}");
        std::future::pending::<()>().await;
    }
}

async fn follow(history: &Path, is_black_box: bool) -> io::Result<()> {
    let mut pause = if is_black_box { FIRST_BLACK_BOX_PAUSE } else { PAUSE };
    sleep(pause).await;
    let mut command = Command::new(std::env::current_exe()?);
    command.arg(ARGUMENT).arg(history).env("RAYON_NUM_THREADS", "1").process_group(0);
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
    let mut checker = command.kill_on_drop(true).spawn()?;
    let pipes = checker.stdin.take().zip(checker.stdout.take());
    let (mut requests, responses) = pipes.ok_or(io::ErrorKind::BrokenPipe)?;
    let (mut responses, mut reported) = (BufReader::new(responses).lines(), BTreeSet::new());
    loop {
        let started = Instant::now();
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
        pause = PAUSE.min(pause + pause / 2).max(started.elapsed() * MIN_PAUSE_FACTOR);
        sleep(pause).await;
    }
}

/// Acts as the checking process, until the rig closes its input.
pub fn serve(history: &Path) -> io::Result<()> {
    io::stdin().lines().try_for_each(|_| {
        // The final check reports a history that cannot be read.
        let found = judge(history, &[]).map_or_default(|verdict| violations(&verdict));
        writeln!(io::stdout(), "{}", serde_json::json!(found))
    })
}

/// An unfinished history lacks the recovery, so only safety counts.
fn violations(verdict: &Verdict) -> Vec<String> {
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
            assert_eq!(violations(&judge(file.path(), &[]).unwrap()), expected);
        }
    }
}
