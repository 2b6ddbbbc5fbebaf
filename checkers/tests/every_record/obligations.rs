//! A recorded run is never VALID without a kind of event that its plan calls for.

use std::fmt::Write as _;

use checkers::{Detail, Validity, judge};
use history::History;
use libtest_mimic::Failed;

/// Removes the events of these `kinds`, except among the first `kept` lines.
fn validity_without(recording: &str, kinds: &[&str], kept: usize) -> Result<Validity, Failed> {
    let fields: Vec<_> = kinds.iter().map(|kind| format!(r#""f":"{kind}""#)).collect();
    let lines = recording.lines().enumerate();
    let lines = lines.filter(|(at, line)| *at < kept || !fields.iter().any(|it| line.contains(it)));
    let mut text = String::new();
    for (index, (_, line)) in lines.enumerate() {
        let (_, rest) = line.split_once(',').ok_or("a line has no index")?;
        writeln!(text, r#"{{"index":{index},{rest}"#)?;
    }
    Ok(judge(&History::read(text.as_bytes())?, &Detail::FindingsOnly.into()).valid)
}

fn needs_each_kind(name: &str) -> Result<(), Failed> {
    let recording = super::read(name)?;
    assert_eq!(validity_without(&recording, &[], 0)?, Validity::True);
    for kinds in [&["probe"][..], &["fetch"], &["recovery", "wait"], &["disk", "log"], &["lane"]] {
        assert_ne!(validity_without(&recording, kinds, 0)?, Validity::True, "{kinds:?}");
    }
    let half = recording.lines().count() / 2;
    assert_ne!(validity_without(&recording, &["probe"], half)?, Validity::True);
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
