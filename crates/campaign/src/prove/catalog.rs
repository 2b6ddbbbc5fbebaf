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

    use super::*;

    #[test]
    fn every_scenario_exists() {
        let scenarios = rig::internal::scenario::ours().unwrap();
        let names: BTreeSet<&str> = scenarios.iter().map(|one| one.name.as_str()).collect();
        for case in catalog() {
            for name in case.scenarios {
                let stem = name.split('/').next().unwrap();
                assert!(names.contains(stem), "{}: unknown scenario {name}", case.bug);
            }
        }
    }
}
