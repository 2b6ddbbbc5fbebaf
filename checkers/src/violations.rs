//! Lists the diagnosed violations of a history, for campaigns and scenarios.

use history::History;

use crate::diagnosis::{DefectId, Violation, violations_of};
use crate::judging::{Detail, judge};
use crate::verdict::{Example, Verdict};

/// Returns the distinct violations in `history`, losses first. Checks the history again, because
/// a second cause could hide among the occurrences that the `stored` verdict has no room for.
///
/// `identify` can supply an id for an occurrence without a diagnosed cause, such as a crash.
pub fn diagnosed_violations(
    history: &History,
    stored: &Verdict,
    identify: impl Fn(&str, &Example) -> Option<DefectId>,
) -> Vec<Violation> {
    violations_of(history, &judge(history, &Detail::Exhaustive.into()), stored, identify)
}
