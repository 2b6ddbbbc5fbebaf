//! Describes risky states and known issues for the details of a report.

use checkers::{Pairs, counted};

use super::content::{Item, Section};
use crate::known::{Issue, IssueStatus};
use crate::result::RiskyStateCounts;

impl RiskyStateCounts {
    /// Describes the risky states of `subject`, unless no run had probes.
    pub(crate) fn item(&self, subject: &str) -> Option<Item> {
        let (reached, missed) = (self.reached().0, self.missed());
        let mut item =
            Item::new(format!("{subject}: {} of {} reached", reached.len(), self.total()));
        let reached: Vec<_> =
            reached.iter().map(|(name, runs)| format!("{name} ({runs})")).collect();
        for (label, names) in [("not reached", missed), ("reached (runs)", reached)] {
            if !names.is_empty() {
                item = item.detail(format!("{label}: {}", names.join(", ")));
            }
        }
        (!self.is_empty()).then_some(item)
    }
}

/// Gives the share of pairs, and lists the operations that each risky state lacks.
pub(crate) fn pair_items(pairs: &Pairs) -> impl Iterator<Item = Item> {
    let share = (!pairs.is_empty()).then(|| Item::new(pairs.to_string()));
    share.into_iter().chain(pairs.describe_missing().into_iter().map(|it| Item::new(it.join(", "))))
}

/// Lists `statuses` in the details of a report.
pub(crate) fn section_of(statuses: &[IssueStatus]) -> Section {
    let item = |status: &IssueStatus| {
        let Issue { system, signature, title, link, fixed, .. } = &status.issue;
        let fixed = fixed.as_ref().map_or_default(|it| format!("; fixed in {it}"));
        let source = if link.starts_with("docs/") { " in Highwater's repository" } else { "" };
        let title = title.as_ref().map_or_default(|it| format!("{it}: "));
        Item::new(format!("{system} {signature}: {}{fixed}", status.describe()))
            .detail(format!("{title}{link}{source}"))
    };
    let (untested, tested): (Vec<_>, Vec<_>) = statuses.iter().partition(|it| it.is_untested());
    let rest = (!untested.is_empty()).then(|| {
        let count = counted(untested.len() as u64, "known issue");
        Item::new(format!("{count} without a result, for lack of a run of the scenario"))
    });
    Section::new("known issues", tested.into_iter().map(item).chain(rest))
}
