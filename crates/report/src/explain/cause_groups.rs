//! Groups the diagnoses that a report lists under one cause.

use std::collections::{BTreeMap, BTreeSet};
use std::iter;

use checkers::counted;
use diagnosis::Diagnosis;

/// The diagnoses of one cause, and those of its ancestors that the same elections explain.
pub(crate) struct CauseGroup<'a> {
    pub(crate) lead: &'a Diagnosis,
    pub(super) others: Vec<&'a Diagnosis>,
}

/// Groups `diagnoses`, in which those of one cause are consecutive.
pub(crate) fn cause_groups(diagnoses: &[Diagnosis]) -> Vec<CauseGroup<'_>> {
    let mut groups: Vec<CauseGroup<'_>> = Vec::new();
    for it in diagnoses {
        let specific = groups.iter().position(|group| {
            is_more_specific(group.lead, it) && group.members().any(|own| refines(own, it))
        });
        let same = groups.len().checked_sub(1).filter(|last| groups[*last].lead.cause == it.cause);
        match specific.or(same) {
            Some(position) => groups[position].others.push(it),
            None => groups.push(CauseGroup { lead: it, others: Vec::new() }),
        }
    }
    groups
}

fn is_more_specific(one: &Diagnosis, other: &Diagnosis) -> bool {
    one.cause != other.cause && other.known_cause().is_some_and(|general| one.is_within(general))
}

/// Returns true if one election dropped the records of both, and the evidence for those of
/// `general` shows only an ancestor of the cause of `specific`.
pub(super) fn refines(specific: &Diagnosis, general: &Diagnosis) -> bool {
    specific.new_leader.is_some()
        && (&specific.partition, &specific.new_leader) == (&general.partition, &general.new_leader)
        && specific.decisive_event() == general.decisive_event()
        && is_more_specific(specific, general)
}

impl<'a> CauseGroup<'a> {
    pub(super) fn members(&self) -> impl Iterator<Item = &'a Diagnosis> {
        iter::once(self.lead).chain(self.others.iter().copied())
    }

    /// Returns true if `other` is only another anomaly of the lead's records.
    fn repeats_lead(&self, other: &Diagnosis) -> bool {
        other.anomaly != self.lead.anomaly
            && other.lost_writes == 0
            && other.partition == self.lead.partition
            && (other.offsets.is_none() || other.offsets == self.lead.offsets)
    }

    /// Returns the line that lists `other` under the lead.
    pub(super) fn line_of(&self, other: &Diagnosis) -> String {
        let line = format!("also {}", other.extent());
        if other.cause == self.lead.cause {
            return line;
        }
        format!("{line}, where the evidence shows only {}", other.cause)
    }

    /// Counts the members that concern other records than the lead, if there are any.
    pub(super) fn further_ranges(&self) -> Option<String> {
        let count = self.others.iter().filter(|it| !self.repeats_lead(it)).count();
        (count > 0).then(|| format!("and {}", counted(count as u64, "more range")))
    }

    /// Returns the lead without its consequences, and the lines that stand for the other members.
    pub(super) fn abridged(&self) -> (Diagnosis, Vec<String>) {
        let repeated = self.others.iter().filter(|it| self.repeats_lead(it));
        let lines: BTreeSet<_> = repeated.map(|it| self.line_of(it)).collect();
        let lead = Diagnosis { consequences: BTreeMap::new(), ..self.lead.clone() };
        (lead, lines.into_iter().chain(self.further_ranges()).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ancestor_joins_a_cause_only_if_the_same_election_dropped_its_records() {
        let loss = |(cause, partition, election): (&str, &str, u64)| Diagnosis {
            cause: cause.to_owned(),
            partition: Some(partition.to_owned()),
            new_leader: Some("n2".to_owned()),
            events: vec![election],
            ..Diagnosis::default()
        };
        let (child, parent) = ("leader.hw-passed-member", "leader.did-not-wait");
        for (other, expected) in [
            ((parent, "t-0", 5), 1),
            ((parent, "t-0", 9), 2),
            ((parent, "t-1", 5), 2),
            (("ack.not-committed", "t-0", 5), 2),
            ((child, "t-1", 9), 1),
        ] {
            let diagnoses = [(child, "t-0", 5), other].map(loss);
            assert_eq!(cause_groups(&diagnoses).len(), expected, "{other:?}");
        }
    }
}
