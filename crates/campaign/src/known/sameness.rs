//! Decides whether two runs have failed in the same way, for `compare` and for a suite's baseline.
//!
//! A violation with a cause equals one with the same cause, or with one that differs only in the amount
//! of evidence. A violation without a cause equals only another without one. If no load makes the
//! records depend on timing, the other run must also have harmed as many, in the same places.

use diagnosis::{Cause, Identified, excused};

use super::file::names_mechanism;
use crate::result::Finding;

/// Returns true if two names can be diagnoses of one defect. A cause that names a mechanism needs its own
/// evidence, and so equals only itself.
pub(crate) fn is_same_defect(one: &str, other: &str) -> bool {
    let general = |name| Cause::from_id(name).filter(|_| !names_mechanism(name));
    one == other || general(one).zip(general(other)).is_some_and(|(a, b)| a.is_related_to(b))
}

/// Iterates over the findings of `other` that have the defect of `own`.
pub(crate) fn counterparts<'a>(
    own: &Finding,
    other: &'a [Finding],
) -> impl Iterator<Item = &'a Finding> + use<'a> {
    let name = own.name();
    other.iter().filter(move |it| is_same_defect(&name, &it.name()))
}

/// Iterates over the findings of `own` that the failure of the run `other` does not excuse.
pub(crate) fn lacking<'a>(
    own: &'a [Finding],
    other: &[Finding],
) -> impl Iterator<Item = &'a Finding> + use<'a> {
    let is_shared = |finding: &Finding| {
        let harms = counterparts(finding, other).filter_map(|it| it.harm.clone());
        let sum = harms.reduce(|one, other| one.with(&other));
        counterparts(finding, other).next().is_some()
            && finding.required_harm().zip(sum).is_none_or(|(own, sum)| sum.includes(&own))
    };
    let is_excused = excused(own, is_shared);
    own.iter().zip(is_excused).filter(|it| !it.1).map(|it| it.0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::result::Harm;
    use crate::result::fixtures::signed;

    /// Parses `ANOMALY CAUSE [PLACES RECORDS]`, in which `-` is no cause.
    fn finding(text: &str) -> Finding {
        let words: Vec<&str> = text.split(' ').collect();
        let harm = words.get(2).map(|places| Harm {
            places: places.split(',').map(str::to_owned).collect(),
            records: words[3].parse().unwrap(),
        });
        Finding { harm, ..signed(words[0], Some(words[1]).filter(|it| *it != "-")) }
    }

    #[test]
    fn failure_is_shared_only_with_the_same_cause_and_at_least_the_same_records() {
        for (own, other, is_shared) in [
            ("lost-write -", "lost-write -", true),
            ("lost-write -", "lost-write acks-1.isolated-leader", false),
            ("lost-write acks-1.isolated-leader", "lost-write -", false),
            ("lost-write ack.not-committed", "lost-write leader.did-not-wait", true),
            ("lost-write ack.not-committed", "lost-write isr.member-lost-records", false),
            ("lost-write - a 2", "lost-write - a 2", true),
            ("lost-write - a 2", "lost-write - a,b 8", true),
            ("lost-write - a,b 8", "lost-write - a 8", false),
            ("lost-write - a 3", "lost-write - a 2", false),
            ("lost-write a.b t-0 20", "lost-write a.b t-0 10", false),
            ("hw-violation a.b t-0,t-1 0", "hw-violation a.b t-0 0", true),
            ("hw-violation - t-0,t-1 0", "hw-violation - t-0 0", false),
        ] {
            let count = lacking(&[finding(own)], &[finding(other)]).count();
            assert_eq!(count == 0, is_shared, "{own}, {other}");
        }
    }
}
