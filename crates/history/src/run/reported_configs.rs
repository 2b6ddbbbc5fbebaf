//! The `reported-configs` event: the durability configs that the brokers report before the faults.

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};

/// One value of a topic config, which each of `nodes` reported for each of `topics`. Without
/// topics, it is a broker config of an existing cluster, which only a replay uses.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportedConfig {
    pub name: String,
    pub value: String,
    /// The value that the plan sets or assumes, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub planned: Option<String>,
    pub nodes: BTreeSet<String>,
    pub topics: BTreeSet<String>,
}

impl ReportedConfig {
    /// Returns true if the plan has another value. Brokers may respell a value, or reorder a list.
    pub fn differs(&self) -> bool {
        let items = |list: &str| -> BTreeSet<String> {
            list.split(',').map(|it| it.trim().to_ascii_lowercase()).collect()
        };
        self.planned.as_ref().is_some_and(|planned| items(planned) != items(&self.value))
    }

    pub(crate) fn warning(&self) -> Option<String> {
        self.differs().then(|| format!("{self}; the verdict follows the plan"))
    }
}

impl fmt::Display for ReportedConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let list = |names: &BTreeSet<String>| Vec::from_iter(names.clone()).join(", ");
        let Self { name, value, nodes, topics, .. } = self;
        write!(f, "{} reported {name}={value} for {}", list(nodes), list(topics))?;
        match self.planned.as_ref().filter(|_| self.differs()) {
            Some(planned) => write!(f, ", but the plan has {planned}"),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::History;

    fn warnings(value: &str, planned: &str) -> Vec<String> {
        let line = format!(
            r#"{{"index":0,"time":1,"process":"observer","type":"info","f":"reported-configs","value":[{{"name":"a","value":"{value}","planned":{planned},"nodes":["n1","n2"],"topics":["t"]}}]}}"#
        );
        History::read((line + "\n").as_bytes()).unwrap().warnings
    }

    #[test]
    fn only_a_value_that_the_plan_contradicts_is_a_warning() {
        let warning = "n1, n2 reported a=1 for t, but the plan has 2; the verdict follows the plan";
        assert_eq!(warnings("1", r#""2""#), [warning]);
        assert!(warnings("1", "null").is_empty());
        assert!(warnings("compact,delete", r#""Delete, compact""#).is_empty());
    }
}
