//! The formats of the JSON files that campaigns store, and their upgrades.
//!
//! A file without `format` has format 1, which covers everything that was stored up to `86e889a5`.
//! Its fields were added over time, so only an upgrade may conclude anything from an absent one.
//! Plans inside these files upgrade themselves.
//!
//! Invariant: an upgrade from format 1 changes nothing in a file of format 2. An earlier release
//! that shares the results directory drops `format` when it writes such a file back.
//!
//! | file | upgrades |
//! |---|---|
//! | `night.rs` | `night.json` and `entry.json` |
//! | `findings.rs` | `findings.json` |
//! | `rounds.rs` | sessions of rounds, their reports and their store |

mod findings;
mod night;
mod rounds;
#[cfg(test)]
mod tests;

use history::format::Format;
use serde_json::{Map, Value};

type Object = Map<String, Value>;

pub const NIGHT: Format = Format { name: "night.json", version: 2, upgrade: night::manifest };
pub const ENTRY: Format = Format { name: "entry.json", version: 2, upgrade: night::entry };
pub const SUMMARY: Format = Format { name: "summary.json", version: 2, upgrade: unchanged };
pub const REPORT: Format = Format { name: "report.json", version: 2, upgrade: unchanged };
pub const FINDINGS: Format =
    Format { name: "findings.json", version: 2, upgrade: findings::register };
pub const KEPT_BUILDS: Format = Format { name: "builds.json", version: 2, upgrade: unchanged };

pub const HUNT: Format = Format { name: "hunt.json", version: 2, upgrade: unchanged };
pub const SESSION: Format = Format { name: "the session", version: 2, upgrade: rounds::session };
pub const SESSION_REPORT: Format =
    Format { name: "rounds.json", version: 2, upgrade: rounds::report };
pub const ROUNDS_STORE: Format =
    Format { name: "the store of rounds", version: 2, upgrade: rounds::store };

pub const BISECTION: Format = Format { name: "bisect.json", version: 2, upgrade: unchanged };
/// It has the `follow_up` of a finding in `findings.json`.
pub const FOLLOW_UP: Format = Format { name: "follow-up.json", version: 1, upgrade: unchanged };
/// Some files of format 1 have the smallest scenario as `best`, and no `build`.
pub const SHRINK: Format = Format { name: "shrink.json", version: 2, upgrade: shrink };
pub const PROOF: Format = Format { name: "proof.json", version: 2, upgrade: unchanged };
/// The file is an array, so each of its rows has the number.
pub const TRACK_RECORD_ROW: Format =
    Format { name: "track-record.json", version: 2, upgrade: unchanged };

pub const COMPARISON: Format = Format { name: "comparison.json", version: 2, upgrade: unchanged };
pub const COMPARED_SCENARIOS: Format =
    Format { name: "scenarios.json", version: 2, upgrade: unchanged };
pub const COMPARED_BUILD: Format = Format { name: "build.json", version: 2, upgrade: unchanged };

pub const AVAILABILITY: Format =
    Format { name: "availability.json", version: 2, upgrade: unchanged };
pub const CLUSTER_STATE: Format = Format { name: "cluster.json", version: 2, upgrade: unchanged };

/// The upgrade of a format whose readers need nothing that format 1 lacks.
#[expect(clippy::unnecessary_wraps, reason = "the signature of an upgrade")]
const fn unchanged(_: &mut Object, _from: u64) -> Result<(), String> {
    Ok(())
}

#[expect(clippy::unnecessary_wraps, reason = "the signature of an upgrade")]
fn shrink(state: &mut Object, _from: u64) -> Result<(), String> {
    supply(state, [("trials", Object::new().into())]);
    Ok(())
}

/// Adds those of `fields` that `object` lacks.
fn supply<const N: usize>(object: &mut Object, fields: [(&str, Value); N]) {
    for (name, value) in fields {
        object.entry(name).or_insert(value);
    }
}
