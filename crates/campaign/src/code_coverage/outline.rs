//! Describes what a campaign has executed.

use std::fmt;

use checkers::{counted, first_of};

use super::methods::{Branches, Changes, Executed};
use crate::findings::minute;
use crate::reporting::{Item, Section};

/// The most methods that the first part of a report names. Its details have all.
const MAX_NAMED: usize = 10;

impl Branches {
    /// Rounds down, so that 100% means all.
    fn percent(self) -> u64 {
        (100 * self.executed).checked_div(self.total).unwrap_or(0)
    }
}

impl fmt::Display for Executed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Branches { executed, total } = self.branches;
        write!(f, "{executed} of {total} branches executed ({}%)", self.branches.percent())?;
        let Some(Changes { methods, not_executed, .. }) =
            self.changes.as_ref().filter(|it| it.methods > 0)
        else {
            return Ok(());
        };
        let executed = methods - not_executed.len() as u64;
        write!(f, ", and {executed} of {}", counted(*methods, "changed method"))
    }
}

impl Executed {
    /// Names the changed methods that runs have executed, where a new defect is most likely to be.
    pub(crate) fn suspects(&self) -> Option<String> {
        let names = &self.changes.as_ref().filter(|it| !it.executed.is_empty())?.executed;
        Some(format!("the runs executed {}", first_of(names, MAX_NAMED).join("; ")))
    }

    /// Lists the changes of `build` that no run is known to have executed.
    pub(crate) fn untested(&self, build: &str) -> Vec<Item> {
        let Some(changes) = &self.changes else { return Vec::new() };
        let item = |(title, names): (String, &[String])| Item {
            details: first_of(names, MAX_NAMED),
            ..Item::new(title)
        };
        changes.lists(build).map(item).collect()
    }

    /// Returns the branches by area, and the lists that [`Self::untested`] shortens.
    pub(crate) fn sections(&self, build: &str) -> Vec<Section> {
        let mut rows = vec![["area", "branches", "executed", "%"].map(str::to_owned).to_vec()];
        for (area, branches) in &self.areas {
            let counts = [branches.total, branches.executed, branches.percent()];
            rows.push(
                [(*area).to_owned()].into_iter().chain(counts.map(|it| it.to_string())).collect(),
            );
        }
        let lists = self.changes.iter().flat_map(|it| it.lists(build));
        let long = lists.filter(|it| it.1.len() > MAX_NAMED);
        let long = long.map(|(title, names)| Section::new(title, names.iter().map(Item::new)));
        [Section { rows, ..Section::new(format!("coverage of {build}"), []) }]
            .into_iter()
            .chain(long)
            .collect()
    }
}

impl Changes {
    fn lists(&self, build: &str) -> impl Iterator<Item = (String, &[String])> {
        let since = format!("of {build} since the night of {}", minute(&self.since));
        let methods = counted(self.not_executed.len() as u64, "changed method");
        let classes = match self.other_classes.len() {
            1 => "1 changed class".to_owned(),
            count => format!("{count} changed classes"),
        };
        let lists = [
            (format!("{methods} {since}, which no run executed"), &self.not_executed[..]),
            (format!("{classes} {since}, whose coverage is not measured"), &self.other_classes[..]),
        ];
        lists.into_iter().filter(|it| !it.1.is_empty())
    }
}
