//! A group of occurrences, as campaigns and scenarios see it.

use std::collections::BTreeSet;

use checkers::Class;
use history::PartitionName;

use super::excuse::Attributed;
use super::identity::{DefectId, Identified};

/// The occurrences of an anomaly that have the same check, signature and attribution.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Violation {
    pub anomaly: String,
    pub class: Class,
    pub check: Option<DefectId>,
    /// The partition, node or lane of each occurrence. Empty for those beyond
    /// [`MAX_OCCURRENCES`](checkers::MAX_OCCURRENCES).
    pub keys: BTreeSet<Option<String>>,
    pub cause: Option<DefectId>,
    /// The diagnosed cause, or else the caller's id, or else the check id.
    pub signature: Option<DefectId>,
    /// A description of the first occurrence.
    pub example: String,
    /// The index of the event that completed the first occurrence.
    pub index: Option<u64>,
    /// The defect under which it is listed, unless it leads that itself.
    pub symptom_of: Option<String>,
    /// The defect whose event has reached each occurrence, and whose acceptance thus covers them.
    pub reached_by: Option<String>,
}

impl Violation {
    /// Returns the partitions to which it is confined. That is none if it involves a node or an
    /// internal topic, on which all others may depend.
    pub fn partitions(&self) -> BTreeSet<String> {
        let is_client =
            |key: &String| PartitionName::parse(key).is_some_and(|it| !it.topic.starts_with("__"));
        let keys = self.keys.iter().map(|key| key.clone().filter(is_client));
        keys.collect::<Option<_>>().unwrap_or_default()
    }

    pub(crate) fn merge_into(self, found: &mut Vec<Self>) {
        let same = found.iter_mut().find(|it| {
            (&it.anomaly, &it.check, &it.signature) == (&self.anomaly, &self.check, &self.signature)
                && (&it.symptom_of, &it.reached_by) == (&self.symptom_of, &self.reached_by)
        });
        match same {
            Some(same) => {
                same.keys.extend(self.keys);
                same.index = same.index.into_iter().chain(self.index).min();
            }
            None => found.push(self),
        }
    }
}

impl Identified for Violation {
    fn anomaly(&self) -> &str {
        &self.anomaly
    }

    fn check_id(&self) -> Option<&DefectId> {
        self.check.as_ref()
    }

    fn signature_id(&self) -> Option<&DefectId> {
        self.signature.as_ref()
    }
}

impl Attributed for Violation {
    fn class(&self) -> Class {
        self.class
    }

    fn symptom_of(&self) -> Option<&str> {
        self.symptom_of.as_deref()
    }

    fn reached_by(&self) -> Option<&str> {
        self.reached_by.as_deref()
    }
}
