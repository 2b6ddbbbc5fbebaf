//! The workloads of a plan: the value of `--workload`.

use std::fmt;

use cluster::no_such;
use serde::{Deserialize, Serialize};
use workloads::registry::{REGISTRY, with_queue};

/// Names of workloads, which the JSON joins with commas. They are checked before a run and not when
/// they are read, because a stored run must open even if this build lacks one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub struct WorkloadNames(Vec<String>);

impl WorkloadNames {
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(String::as_str)
    }

    pub fn contains(&self, name: &str) -> bool {
        self.names().any(|it| it == name)
    }

    /// Appends those of `names` that are missing.
    pub(crate) fn add(&mut self, names: &[&str]) {
        for name in names {
            if !self.contains(name) {
                self.0.push((*name).to_owned());
            }
        }
    }

    pub fn remove(&mut self, name: &str) {
        self.0.retain(|it| it != name);
    }

    /// Fails if a name is not that of a workload.
    pub(crate) fn check(&self) -> Result<(), String> {
        let known: Vec<&str> = with_queue(REGISTRY).iter().map(|it| it.name()).collect();
        let unknown = self.names().find(|name| !known.contains(name));
        unknown.map_or(Ok(()), |name| Err(no_such("workload", name, known)))
    }
}

impl<S: AsRef<str>> FromIterator<S> for WorkloadNames {
    fn from_iter<I: IntoIterator<Item = S>>(names: I) -> Self {
        Self(names.into_iter().map(|name| name.as_ref().trim().to_owned()).collect())
    }
}

impl From<String> for WorkloadNames {
    fn from(text: String) -> Self {
        text.split(',').collect()
    }
}

impl From<WorkloadNames> for String {
    fn from(names: WorkloadNames) -> Self {
        names.to_string()
    }
}

impl fmt::Display for WorkloadNames {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.pad(&self.0.join(","))
    }
}
