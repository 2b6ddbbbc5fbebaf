//! Tests that the signatures of lanes keep working beside the causes that they stand for.

use super::built_in;
use super::tests::{ENTRY, triaged};
use crate::result::Outcome;

const ALIAS: &str = "lane.share-stuck.compacted";

#[test]
fn failure_with_an_alias_matches_that_alias_and_its_cause() {
    let named = |signature| ENTRY.replace("a.b", signature);
    for (issues, expected) in [
        (named(ALIAS), true),
        (named("share.start-offset-compacted"), true),
        (built_in().unwrap(), true),
        (named("share.fenced-by-deleted-state"), false),
    ] {
        let run = triaged(&[(&format!("stuck-group/{ALIAS}"), Some(ALIAS))], &issues);
        assert_eq!(run.outcome == Outcome::Known, expected, "{issues}");
    }
}
