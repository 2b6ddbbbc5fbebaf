//! The one rule by which a run with violations can pass.
//!
//! A scenario's expectation, a known issue, an acceptance and a baseline each select the events that
//! they excuse, and differ in nothing else. Any other violation is excused only if one of those
//! events [has reached it](super::symptoms) in the same run, or if it is the failure to recover from
//! an excused crash or blocked thread.

use std::collections::BTreeMap;

use checkers::Class;

use super::identity::Identified;

/// A violation, with what its run shows about its origin.
pub trait Attributed: Identified {
    fn class(&self) -> Class;

    /// Returns the defect under which it is listed, unless it leads that itself.
    fn symptom_of(&self) -> Option<&str>;

    /// Returns the defect whose event has reached it.
    fn reached_by(&self) -> Option<&str>;
}

/// Returns whether each violation of `run` is excused, if the events that `is_excused` selects are.
pub fn excused<T: Attributed>(run: &[T], is_excused: impl Fn(&T) -> bool) -> Vec<bool> {
    let selected: Vec<bool> = run.iter().map(is_excused).collect();
    // Each excused defect, and whether it has broken the cluster.
    let mut events = BTreeMap::new();
    for (event, _) in run.iter().zip(&selected).filter(|it| *it.1 && it.0.reached_by().is_none()) {
        *events.entry(event.name()).or_default() |= event.breaks_cluster();
    }
    let follows = |it: &T| {
        let has_broken = |defect: &str| events.get(defect) == Some(&true);
        it.reached_by().is_some_and(|defect| events.contains_key(defect))
            || (it.class() == Class::Liveness && it.symptom_of().is_some_and(has_broken))
    };
    run.iter().zip(&selected).map(|(it, is_selected)| *is_selected || follows(it)).collect()
}

#[cfg(test)]
mod tests {
    use super::super::violation::Violation;
    use super::*;

    #[test]
    fn violation_is_excused_only_by_an_excused_event_that_has_reached_it() {
        let violation = |anomaly: &str, symptom_of: Option<&str>, is_reached: bool| Violation {
            anomaly: anomaly.to_owned(),
            class: Class::of(anomaly),
            symptom_of: symptom_of.map(str::to_owned),
            reached_by: symptom_of.filter(|_| is_reached).map(str::to_owned),
            ..Violation::default()
        };
        for (event, anomaly, symptom_of, is_reached, expected) in [
            ("lost-write", "duplicate", "lost-write", true, true),
            ("lost-write", "duplicate", "lost-write", false, false),
            ("lost-write", "duplicate", "hw-violation", true, false),
            ("lost-write", "stuck-hw", "lost-write", false, false),
            ("node-crash", "stuck-hw", "node-crash", false, true),
            ("node-crash", "duplicate", "node-crash", false, false),
        ] {
            let run =
                [violation(event, None, false), violation(anomaly, Some(symptom_of), is_reached)];
            assert_eq!(excused(&run, |it| it.anomaly == event), [true, expected], "{run:?}");
            assert_eq!(excused(&run, |_| false), [false; 2]);
        }
    }
}
