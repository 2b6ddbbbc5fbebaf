//! Notices during a run that the system has reused an offset.
//!
//! Further faults would only obscure that result, and a broker that loses writes may then need minutes
//! to exhaust the timeouts of recovery. Only `inconsistent-offsets` counts, because no later event can
//! explain it. The interval between checks grows by half, so their total time is linear in the history.

use std::path::PathBuf;
use std::time::Duration;

use checkers::Validity;
use checkers::Verdict;
use tokio::task::spawn_blocking;
use tokio::time::sleep;
use tracing::warn;

use super::judge::judge;

const ANOMALY: &str = "inconsistent-offsets";
const FIRST_INTERVAL: Duration = Duration::from_millis(500);

/// Resolves once the checkers find different records at one offset in the growing `history`.
pub(super) async fn proven(history: PathBuf) {
    let mut interval = FIRST_INTERVAL;
    loop {
        sleep(interval).await;
        let history = history.clone();
        // The final check reports a history that cannot be read.
        let check = move || judge(&history, &[]).is_ok_and(|verdict| proves_reuse(&verdict));
        if spawn_blocking(check).await.unwrap_or(false) {
            return warn!("the history proves {ANOMALY}; ending the faults");
        }
        interval = interval.saturating_add(interval / 2);
    }
}

fn proves_reuse(verdict: &Verdict) -> bool {
    verdict.anomalies.get(ANOMALY).is_some_and(|it| it.valid == Validity::False)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unfinished_history_proves_only_an_offset_that_two_records_share() {
        for (second_offset, expected) in [(0, true), (1, false)] {
            let ops = [("invoke", "1".to_owned()), ("ok", "[0,1]".to_owned())];
            let more = [("invoke", "2".to_owned()), ("ok", format!("[{second_offset},2]"))];
            let lines = ops.iter().chain(&more).enumerate().map(|(index, (kind, value))| {
                let fields =
                    format!(r#""index":{index},"time":{index},"process":0,"type":"{kind}""#);
                format!(r#"{{{fields},"f":"send","value":[["send","t-0",{value}]]}}"#) + "\n"
            });
            let file = tempfile::NamedTempFile::new().unwrap();
            std::fs::write(file.path(), lines.collect::<String>() + r#"{"index":4,"ti"#).unwrap();
            assert_eq!(proves_reuse(&judge(file.path(), &[]).unwrap()), expected);
        }
    }
}
