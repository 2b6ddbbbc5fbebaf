//! A recorded run is never VALID without a kind of event that its plan calls for.

use std::fmt::Write as _;

use checkers::{CheckStatus, Detail, Validity, Verdict};
use diagnosis::judge;
use history::History;
use libtest_mimic::Failed;

const REQUIRED: [&[&str]; 8] = [
    &["probe"],
    &["fetch"],
    &["follower-fetch"],
    &["session-fetch"],
    &["record-check"],
    &["wait"],
    &["disk", "log"],
    &["lane"],
];

/// Removes the events of these `kinds`, except among the first `kept` lines.
fn judge_without(recording: &str, kinds: &[&str], kept: usize) -> Result<Verdict, Failed> {
    let fields: Vec<_> = kinds.iter().map(|kind| format!(r#""f":"{kind}""#)).collect();
    let lines = recording.lines().enumerate();
    let lines = lines.filter(|(at, line)| *at < kept || !fields.iter().any(|it| line.contains(it)));
    let mut text = String::new();
    for (index, (_, line)) in lines.enumerate() {
        let (_, rest) = line.split_once(',').ok_or("a line has no index")?;
        writeln!(text, r#"{{"index":{index},{rest}"#)?;
    }
    Ok(judge(&History::read(text.as_bytes())?, &Detail::FindingsOnly.into()))
}

fn needs_each_kind(name: &str) -> Result<(), Failed> {
    let recording = super::read(name)?;
    let whole = judge_without(&recording, &[], 0)?;
    assert_eq!(whole.valid, Validity::True);
    for kinds in REQUIRED {
        assert_eq!(judge_without(&recording, kinds, 0)?.valid, Validity::Unknown, "{kinds:?}");
    }
    let half = recording.lines().count() / 2;
    assert_ne!(judge_without(&recording, &["probe"], half)?.valid, Validity::True);

    let blind = judge_without(&recording, &["deposed-leader", "assignment", "record-check"], 0)?;
    assert!(blind.checks.keys().eq(whole.checks.keys()), "{:?}", blind.checks.keys());
    assert_eq!(blind.checks["leaders.resign"].status, CheckStatus::Skipped);

    // A system that the user has configured still owes what its capabilities promise.
    let system = recording.lines().find(|it| it.contains(r#""f":"system""#)).ok_or("no system")?;
    let (head, _) = system.split_once(r#""f":"#).ok_or("no kind")?;
    let discovery = format!(r#"{head}"f":"discovery","value":{{"brokers":{{}}}}}}"#);
    let discovered = recording.replacen(system, &format!("{system}\n{discovery}"), 1);
    for (kinds, id, status) in [
        (&["probe"][..], "obligations.probes", CheckStatus::Inconclusive),
        (&["disk", "log"], "obligations.disks", CheckStatus::Inconclusive),
        (&["node-log"], "obligations.node-logs", CheckStatus::Skipped),
    ] {
        assert_eq!(judge_without(&discovered, kinds, 0)?.checks[id].status, status, "{id}");
    }

    let unmanaged = r#""unobserved":{"node-crash":"not observed"},"capabilities":["#;
    let recording = recording.replacen(r#""capabilities":["#, unmanaged, 1);
    let checks = judge_without(&recording, &["session-fetch", "follower-fetch"], 0)?.checks;
    for id in ["obligations.fetches", "nodes.keep-running"] {
        assert_eq!(checks[id].status, CheckStatus::Skipped, "{id}");
    }
    Ok(())
}

#[test]
fn on_highwater() -> Result<(), Failed> {
    needs_each_kind("highwater")
}

#[test]
fn on_kafka() -> Result<(), Failed> {
    needs_each_kind("kafka")
}
