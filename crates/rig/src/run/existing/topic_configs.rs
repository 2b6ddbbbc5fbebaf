//! Determines the topic configs that the checkers assume on an existing cluster.

use std::collections::BTreeMap;

use crate::process::exit::Failure;

type Configs = BTreeMap<String, String>;

/// The configs that permit a broker to remove records, with Kafka's defaults. They are set on new
/// topics, because the cluster's own defaults could remove records before they are read back.
pub(super) const RETENTION: [(&str, &str); 3] =
    [("cleanup.policy", "delete"), ("retention.ms", "604800000"), ("retention.bytes", "-1")];
/// The other configs that affect the verdict.
const DURABILITY: [&str; 3] =
    ["delete.retention.ms", "min.insync.replicas", "unclean.leader.election.enable"];

/// Adds the configs that the cluster `reported` for `topic` to those `assumed` for all topics.
pub(super) fn merge(assumed: &mut Configs, topic: &str, reported: &Configs) -> Result<(), Failure> {
    let retention = RETENTION.map(|(name, _)| name);
    for (name, value) in reported {
        if retention.contains(&name.as_str()) || DURABILITY.contains(&name.as_str()) {
            assumed.entry(name.clone()).or_insert_with(|| value.clone());
        }
        if let Some(expected) = assumed.get(name).filter(|expected| *expected != value) {
            return Err(Failure::usage(format!(
                "topic {topic} has {name}={value}, but --topic-config or another topic of this run \
                 has {expected}. Existing topics are not altered, and must be configured alike"
            )));
        }
    }
    let unknown: Vec<_> =
        retention.into_iter().filter(|name| !assumed.contains_key(*name)).collect();
    if !unknown.is_empty() {
        return Err(Failure::usage(format!(
            "cannot read the configs of topic {topic}, so retention could be mistaken for data \
             loss. Grant DescribeConfigs on it, or state its {} with --topic-config",
            unknown.join(", ")
        )));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retention_must_be_known_and_equal_for_all_topics() {
        let configs = |name, value| -> Configs {
            let all = RETENTION.into_iter().chain([(name, value)]);
            all.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
        };
        let mut assumed = Configs::new();
        let error = merge(&mut assumed, "a", &Configs::new()).unwrap_err();
        assert!(error.message.contains("DescribeConfigs"), "{error}");
        merge(&mut assumed, "a", &configs("min.insync.replicas", "2")).unwrap();
        merge(&mut assumed, "b", &configs("segment.ms", "5")).unwrap();
        assert_eq!(assumed, configs("min.insync.replicas", "2"));
        let error = merge(&mut assumed, "c", &configs("retention.ms", "5")).unwrap_err();
        assert!(error.message.contains("c has retention.ms=5"), "{error}");
    }
}
