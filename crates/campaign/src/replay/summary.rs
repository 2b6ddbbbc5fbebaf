//! States the result of a replay: whether the incident recurred, and whether its cause is the same.

use std::collections::BTreeMap;
use std::fmt::{Display, Write as _};

use diagnosis::DefectId;

use super::attempts::{Reproduction, Results, Tally};
use crate::result::Target;

/// Returns the line that starts with `REPRODUCED`, `NOT REPRODUCED` or `INCONCLUSIVE`.
pub fn headline(subject: &impl Display, tally: Tally) -> String {
    let Tally { reproduced, conclusive, inconclusive } = tally;
    if conclusive == 0 {
        return format!("INCONCLUSIVE: no attempt had a verdict on {subject}.");
    }
    let (low, high) = tally.interval();
    let mut text = format!(
        "{}REPRODUCED: {subject} in {reproduced} of {conclusive} attempts (95% CI {:.0}% to {:.0}%).",
        if reproduced == 0 { "NOT " } else { "" },
        low * 100.0,
        high * 100.0
    );
    if inconclusive > 0 {
        let _ = write!(text, " Inconclusive attempts, not counted: {inconclusive}.");
    }
    text
}

/// The attempts of a replay, compared with the incident.
pub struct Summary<'a> {
    /// The incident's main anomaly and its cause.
    pub main: &'a Target,
    /// All known causes of the incident.
    pub causes: &'a [DefectId],
    pub results: &'a Results,
}

impl Summary<'_> {
    /// Returns the number of reproductions that have one of the incident's causes.
    pub fn with_same_cause(&self) -> usize {
        self.results.reproductions.iter().filter(|it| self.same_cause(it).is_some()).count()
    }

    fn same_cause<'a>(&self, found: &'a Reproduction) -> Option<&'a DefectId> {
        found.causes.iter().find(|cause| self.causes.iter().any(|it| it.reproduces(cause)))
    }

    /// Returns the headline, and the lines that qualify it.
    pub fn lines(&self) -> Vec<String> {
        let mut lines = self.headlines();
        let mut counts: BTreeMap<(bool, String), u32> = BTreeMap::new();
        for found in &self.results.reproductions {
            let same = self.same_cause(found);
            let text = match (same, found.causes.first()) {
                (Some(cause), _) if self.causes.contains(cause) => {
                    format!("the same cause: {cause}")
                }
                (Some(cause), _) => format!("a cause of the same kind: {cause}"),
                (None, None) => "an unknown cause".to_owned(),
                (None, Some(cause)) if self.causes.is_empty() => {
                    format!("the cause {cause}; that of the incident is unknown")
                }
                (None, Some(cause)) => {
                    format!("ANOTHER cause: {cause}, instead of {}", self.causes.join(" or "))
                }
            };
            *counts.entry((same.is_none(), text)).or_default() += 1;
        }
        lines.extend(counts.iter().map(|((_, text), count)| format!("  {count} with {text}")));
        let others = self.results.other_findings.iter();
        lines.extend(
            others.map(|(found, count)| format!("  {count} with other violations: {found}")),
        );
        lines
    }

    /// Counts the main anomaly or, if only others of the incident occurred, the most frequent one.
    fn headlines(&self) -> Vec<String> {
        let Results { tally, reproductions, .. } = self.results;
        let count =
            |name: &String| reproductions.iter().filter(|it| it.anomalies.contains(name)).count();
        let main = self.main.anomalies.first();
        let frequent = reproductions.iter().flat_map(|it| &it.anomalies).max_by_key(|it| count(it));
        let Some(anomaly) = main.filter(|it| count(it) > 0).or(frequent) else {
            return vec![headline(self.main, *tally)];
        };
        let reproduced = u32::try_from(count(anomaly)).unwrap_or(tally.reproduced);
        let mut lines = vec![headline(anomaly, Tally { reproduced, ..*tally })];
        if let Some(main) = main.filter(|main| *main != anomaly) {
            lines.push(format!("  The incident's main anomaly, {main}, did not occur."));
        }
        if let more @ 1.. = tally.reproduced - reproduced {
            lines.push(format!("  {more} more with other anomalies of the incident"));
        }
        lines
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Summarizes four attempts, of which `found` had one anomaly with some causes.
    fn lines(found: &[(&str, &[&str])]) -> Vec<String> {
        let names = |names: &[&str]| names.iter().map(|it| (*it).to_owned()).collect::<Vec<_>>();
        let ids = |ids: &[&str]| ids.iter().map(|it| DefectId::parse(it)).collect::<Vec<_>>();
        let reproductions = found.iter().map(|(anomaly, causes)| Reproduction {
            anomalies: names(&[anomaly]),
            causes: ids(causes),
        });
        let reproduced = found.len().try_into().unwrap();
        let results = Results {
            tally: Tally { reproduced, conclusive: 4, inconclusive: 0 },
            reproductions: reproductions.collect(),
            ..Results::default()
        };
        let main = &Target { anomalies: names(&["lost-write"]), defects: ids(&["a"]) };
        Summary { main, causes: &ids(&["a", "b"]), results: &results }.lines()
    }

    #[test]
    fn first_word_is_the_result() {
        let expected = "NOT REPRODUCED: lost-write (a) in 0 of 4 attempts (95% CI 0% to 49%).";
        assert_eq!(lines(&[]), [expected]);
        let unknown = Tally { inconclusive: 2, ..Tally::default() };
        assert!(headline(&"lost-write", unknown).starts_with("INCONCLUSIVE"));
    }

    #[test]
    fn any_cause_of_the_incident_is_the_same_cause() {
        let found =
            lines(&[("lost-write", &["c", "b"]), ("lost-write", &["c"]), ("lost-write", &[])]);
        assert!(found[0].starts_with("REPRODUCED: lost-write in 3 of 4"), "{found:?}");
        let expected = [
            "  1 with the same cause: b",
            "  1 with ANOTHER cause: c, instead of a or b",
            "  1 with an unknown cause",
        ];
        assert_eq!(found[1..], expected);
    }

    #[test]
    fn main_anomaly_is_counted_only_where_it_occurred() {
        let found = lines(&[("lost-write", &[]), ("hw-regression", &[])]);
        assert!(found[0].starts_with("REPRODUCED: lost-write in 1 of 4"), "{found:?}");
        assert_eq!(found[1], "  1 more with other anomalies of the incident");
        let found = lines(&[("hw-regression", &[])]);
        assert!(found[0].starts_with("REPRODUCED: hw-regression in 1 of 4"), "{found:?}");
        assert!(found[1].contains("lost-write, did not occur"), "{found:?}");
    }
}
