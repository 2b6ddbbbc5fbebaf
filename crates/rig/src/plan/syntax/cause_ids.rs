//! Finds the cause that a user meant by a name that is not valid where it was given.

use checkers::{ANOMALIES, Class};
use cluster::misspelled;
use cluster::nearest;
use diagnosis::causes::{Cause, FAMILIES};

/// Iterates over the IDs of the causes and of their families.
pub(crate) fn cause_ids() -> impl Iterator<Item = &'static str> {
    Cause::ALL.iter().map(|cause| cause.id()).chain(FAMILIES)
}

/// Returns the part of `id` before its dot, and the part after it.
fn parts(id: &str) -> (&str, &str) {
    id.split_once('.').unwrap_or(("", id))
}

/// Returns the cause of which `text` is almost certainly a misspelling, and so neither the ID of a
/// check nor a cause of another release.
pub fn misspelled_cause(text: &str) -> Option<&'static str> {
    if cause_ids().any(|id| id == text) {
        return None;
    }
    // Two causes can differ only in their prefix, such as `isr` and `elr`.
    let (prefix, _) = parts(text);
    let is_known_prefix = !prefix.is_empty() && cause_ids().any(|id| parts(id).0 == prefix);
    let candidates = cause_ids().filter(|id| !is_known_prefix || parts(id).0 == prefix);
    // A single word, such as `stalled`, can be the ID of any check.
    let without_prefix = || cause_ids().find(|id| text.contains('-') && parts(id).1 == text);
    misspelled(text, candidates).or_else(without_prefix)
}

/// Returns the cause that `text` is, or that it resembles more than any anomaly or class.
pub fn meant_cause(text: &str) -> Option<&'static str> {
    let others = || ANOMALIES.iter().copied().chain(Class::ALL.map(Class::name));
    if misspelled(text, others()).is_some() {
        return None;
    }
    let by_last_part = || {
        let name = misspelled(parts(text).1, cause_ids().map(|id| parts(id).1))?;
        cause_ids().find(|id| parts(id).1 == name)
    };
    let most_similar = || {
        let name = nearest(text, &cause_ids().chain(others()).collect::<Vec<_>>())?;
        cause_ids().find(|id| *id == name)
    };
    misspelled(text, cause_ids()).or_else(by_last_part).or_else(most_similar)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_near_miss_is_a_misspelling_but_more_gets_a_suggestion() {
        let passed = Some("leader.hw-passed-member");
        for (text, misspelled, meant) in [
            ("leader.hw-passed-member", None, passed),
            ("leader.hw-pased-membre", passed, passed),
            ("Leader.HW_passed_member", passed, passed),
            ("laeder.hw-passed-member", passed, passed),
            ("hw-passed-member", passed, passed),
            ("hw-pased-member", None, passed),
            ("isr.hw-passed-member", None, passed),
            ("leader.hw-passed", None, passed),
            ("acks1", Some("acks-1"), Some("acks-1")),
            ("elr.member-lost-records", None, Some("isr.member-lost-records")),
            ("lost-writes", None, None),
            ("safty", None, None),
            ("", None, None),
        ] {
            assert_eq!((misspelled_cause(text), meant_cause(text)), (misspelled, meant), "{text}");
        }
    }

    #[test]
    fn every_cause_is_meant_by_its_own_id() {
        for id in cause_ids() {
            assert_eq!((misspelled_cause(id), meant_cause(id)), (None, Some(id)));
        }
    }
}
