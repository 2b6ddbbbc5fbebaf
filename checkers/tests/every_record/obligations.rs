//! A recorded run is never VALID without a kind of event that its plan calls for.

use std::fmt::Write as _;

use checkers::{Detail, Validity, judge};
use history::History;
use libtest_mimic::Failed;

fn validity_without(recording: &str, kinds: &[&str]) -> Result<Validity, Failed> {
    let fields: Vec<_> = kinds.iter().map(|kind| format!(r#""f":"{kind}""#)).collect();
    let lines = recording.lines().filter(|line| !fields.iter().any(|it| line.contains(it)));
    let mut text = String::new();
    for (index, line) in lines.enumerate() {
        let (_, rest) = line.split_once(',').ok_or("a line has no index")?;
        writeln!(text, r#"{{"index":{index},{rest}"#)?;
    }
    Ok(judge(&History::read(text.as_bytes())?, &Detail::FindingsOnly.into()).valid)
}

fn needs_each_kind(name: &str) -> Result<(), Failed> {
    let recording = super::read(name)?;
    assert_eq!(validity_without(&recording, &[])?, Validity::True);
    for kinds in [&["probe"][..], &["fetch"], &["recovery", "wait"], &["disk", "log"], &["lane"]] {
        assert_ne!(validity_without(&recording, kinds)?, Validity::True, "{kinds:?}");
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
