//! The formats of a run's files, and their upgrades from what earlier releases stored.
//!
//! An upgrade works on JSON or text, and spells out its own keys and defaults. It thus keeps its
//! meaning when the current types change.

mod plan;
mod scenario;
mod steps;

use history::format::Format;
use serde_json::{Map, Value, json};

pub use self::scenario::{upgrade_scenario, with_digested_keys};
pub use self::steps::upgrade_steps;

/// A plan, which has a format of its own because many files and events embed one.
pub(crate) const PLAN: Format = Format { name: "the plan", version: 2, upgrade: plan::upgrade };

/// `test.json`, without its plan.
pub const TEST_FILE: Format = Format {
    name: "test.json",
    version: 2,
    upgrade: |test, _| {
        fill(test, [("versions", json!({}))]);
        fill(test, [("settings", Value::Null), ("effective_settings", Value::Null)]);
        Ok(())
    },
};

/// Returns the format of a file that has never changed.
pub(crate) const fn first_format(name: &'static str) -> Format {
    Format { name, version: 1, upgrade: |_, _| Ok(()) }
}

/// Adds those of `defaults` that `object` lacks.
fn fill<const N: usize>(object: &mut Map<String, Value>, defaults: [(&str, Value); N]) {
    for (key, value) in defaults {
        object.entry(key).or_insert(value);
    }
}
