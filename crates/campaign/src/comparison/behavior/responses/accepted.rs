//! Matches the differences of lanes against the accepted ones.

use std::cell::LazyCell;

use super::super::deliberate::{Deliberate, ResponseCase, values_of};
use super::super::side::Names;
use super::lane::Found;

impl Deliberate {
    /// Returns the reason for a difference in a lane's responses, if it is accepted.
    pub(super) fn response_reason(&self, systems: Names<'_>, found: &Found) -> Option<&str> {
        let conditions = LazyCell::new(|| found.conditions());
        let is_met = |case: &ResponseCase| case.when.iter().all(|it| conditions.contains(it));
        self.first_reason(|_| false, |case| case.matches(systems, found) && is_met(case))
    }
}

impl ResponseCase {
    /// Ignores `when`.
    fn matches(&self, systems: Names<'_>, found: &Found) -> bool {
        let key = &found.key;
        let mut values = values_of(&self.values, systems).into_iter().zip(&key.values);
        self.api == key.api
            && matches_pattern(&self.field, &key.field)
            && !key.is_undecided()
            && values.all(|(pattern, value)| pattern.is_some_and(|it| matches_pattern(it, value)))
    }
}

fn matches_pattern(pattern: &str, text: &str) -> bool {
    pattern.split_once('*').map_or(pattern == text, |(start, end)| {
        text.strip_prefix(start).is_some_and(|rest| rest.ends_with(end))
    })
}
