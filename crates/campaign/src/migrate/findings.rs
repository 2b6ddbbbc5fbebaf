//! Upgrades `findings.json`.
//!
//! The names of findings stay as they are, because IDs derive from them and users' files have them.
//! Some are the label of a lane's mechanism or a whole check ID, under which a night still finds them.

use serde::Deserialize as _;
use serde_json::{Value, json};

use super::Object;
use crate::result::bisection::Trial;

/// The parts of a finding that have `fingerprints`.
const WITH_FINGERPRINTS: [&str; 7] = [
    "",
    "/example",
    "/follow_up",
    "/acceptance",
    "/acceptance/baseline",
    "/filed",
    "/filed/baseline",
];

pub(super) fn register(register: &mut Object, _from: u64) -> Result<(), String> {
    for finding in register.get_mut("findings").and_then(Value::as_array_mut).into_iter().flatten()
    {
        for part in WITH_FINGERPRINTS {
            if let Some(Value::Array(all)) = finding.pointer_mut(&format!("{part}/fingerprints")) {
                // These accepted an anomaly by its name alone, which also hid other defects.
                all.retain(|it| it["is_precursor"] != true);
            }
        }
        if let Some(Value::Object(fields)) = finding.get_mut("follow_up") {
            follow_up(fields)?;
        }
    }
    Ok(())
}

/// Before `e19a856c`, a baseline's violations were not compared with those of the run, and attempts
/// could run the regression test (`runs_test`).
fn follow_up(follow_up: &mut Object) -> Result<(), String> {
    let baseline = follow_up.get("baseline").unwrap_or(&Value::Null);
    let baseline = Option::<Trial>::deserialize(baseline).map_err(|error| error.to_string())?;
    if baseline.is_some_and(|it| it.is_bad()) && !follow_up.contains_key("lacking") {
        follow_up.insert("is_compared_by_name".to_owned(), json!(true));
    }
    Ok(())
}
