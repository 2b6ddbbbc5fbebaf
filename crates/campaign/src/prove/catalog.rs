//! The catalog of seeded bugs, loaded from `crates/seeded-bugs`.

use std::sync::LazyLock;

use seeded_bugs::Definition;

use super::case::Case;

#[expect(clippy::expect_used, reason = "a malformed catalog fails the build of `replication`")]
static DEFINITIONS: LazyLock<Vec<Definition>> =
    LazyLock::new(|| seeded_bugs::catalog().expect("the embedded catalog is valid"));

/// Returns one case per seeded bug.
pub fn catalog() -> impl Iterator<Item = Case> {
    DEFINITIONS.iter().map(Case::from)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use rig::plan::nodes::system::SystemKind;
    use rig::plan::options::patch::PlanPatch;
    use rig::scenario::{Scenario, ours};

    use super::super::attempt::TestKind;
    use super::super::case::HUNT_FLAGS;
    use super::*;
    use crate::runner::{JobTemplate, run_flags};

    #[test]
    fn every_scenario_exists_and_all_flags_are_valid() {
        let scenarios = ours().unwrap();
        let variants: Vec<_> = scenarios.iter().flat_map(Scenario::variants).collect();
        let names: BTreeSet<_> = scenarios.iter().chain(&variants).map(|it| &it.name).collect();
        for name in catalog().flat_map(|case| case.scenarios) {
            assert!(names.contains(name), "unknown scenario {name}");
        }
        for flags in catalog().map(|case| case.random).collect::<BTreeSet<_>>() {
            TestKind::Random(flags.to_owned()).template().unwrap();
        }
    }

    #[test]
    fn random_mode_has_the_defaults_of_a_hunt() {
        let mut hunt = PlanPatch::from_flags(&run_flags(SystemKind::Highwater)).unwrap();
        hunt.run.swarm = Some(true);
        let words: Vec<&str> = HUNT_FLAGS.split(' ').collect();
        assert_eq!(JobTemplate::read(&words).unwrap().patch, hunt);
    }
}
