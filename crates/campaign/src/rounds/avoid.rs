//! Omits the triggers of known issues that break a cluster, because each such failure ends a session
//! and voids its lanes. One cluster in ten keeps them, so that other defects behind the same
//! triggers can still be found.

use std::collections::BTreeSet;

use history::lane::{LanePlan, Step};
use rand::RngExt as _;
use workloads::rng::stream;

/// Returns true if the cluster that `seed` draws omits the triggers.
pub(super) fn avoids_triggers(seed: u64) -> bool {
    stream(seed, "avoid").random_ratio(9, 10)
}

pub(super) fn describe_avoided(configs: &BTreeSet<&str>) -> Option<String> {
    let names = configs.iter().copied().collect::<Vec<_>>().join(", ");
    (!configs.is_empty()).then(|| format!("{names} in nine clusters of ten, to avoid known issues"))
}

/// Keeps `lanes` from setting the topic configs in `names`.
pub(super) fn omit_configs(lanes: &mut [LanePlan], names: &BTreeSet<&str>) {
    for phase in lanes.iter_mut().flat_map(|lane| &mut lane.phases) {
        phase.retain_mut(|step| match step {
            Step::Configure { name, .. } => !names.contains(name.as_str()),
            Step::Create { configs, .. } | Step::ReplaceConfigs { configs } => {
                configs.retain(|name, _| !names.contains(name.as_str()));
                true
            }
            _ => true,
        });
    }
}

#[cfg(test)]
mod tests {
    use workloads::generate_lanes;

    use super::*;
    use crate::known::built_in;
    use crate::known::tests::known;
    use crate::result::fixtures::kafka;

    #[test]
    fn lanes_on_kafka_omit_only_the_trigger_and_in_most_clusters() {
        let issues = known(&built_in().unwrap());
        let mut lanes = generate_lanes(1, 200, 3);
        let count = |lanes: &[LanePlan], name| format!("{lanes:?}").matches(name).count();
        let others = count(&lanes, "segment.bytes");
        assert!(count(&lanes, "segment.index.bytes") > 0 && others > 0);
        omit_configs(&mut lanes, &issues.avoided_configs(&kafka("4.5.0-SNAPSHOT")));
        assert_eq!(count(&lanes, "segment.index.bytes"), 0);
        assert_eq!(count(&lanes, "segment.bytes"), others);
        let avoiding = (0..1_000).filter(|seed| avoids_triggers(*seed)).count();
        assert!((860..940).contains(&avoiding), "{avoiding}");
    }
}
