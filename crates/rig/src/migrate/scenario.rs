//! The former keys of scenarios.

use serde_json::Value as Json;
use toml::{Table, Value};

use super::steps::upgrade_steps;

/// The tables with renamed keys. `variant` is an array of them.
const TABLES: [&str; 3] = ["cluster", "topic", "variant"];
/// Pairs of a former key and today's.
const KEYS: [(&str, &str); 3] =
    [("settings", "config"), ("settings-of", "system-config"), ("topic-settings", "topic-config")];

/// Returns the TOML of a stored scenario with today's keys and steps. Leaves invalid TOML as it is,
/// for the parser of scenarios to report.
pub fn upgrade_scenario(text: &str) -> String {
    fn rename(value: &mut Value) {
        match value {
            Value::Array(tables) => tables.iter_mut().for_each(rename),
            Value::Table(table) => {
                for (former, current) in KEYS {
                    let configs = table.remove(former);
                    table.extend(configs.map(|configs| (current.to_owned(), configs)));
                }
            }
            _ => {}
        }
    }
    let Ok(mut scenario) = text.parse::<Table>() else { return text.to_owned() };
    for name in TABLES {
        scenario.get_mut(name).into_iter().for_each(rename);
    }
    if let Some(Value::String(steps)) = scenario.get_mut("steps") {
        *steps = upgrade_steps(steps);
    }
    scenario.to_string()
}

/// Returns the JSON of a scenario with its former keys. Stored nights have digests of that, and
/// another digest would count as a change of the test case, which can mark a finding as fixed.
pub fn with_digested_keys(mut scenario: Json) -> Json {
    fn rename(value: &mut Json) {
        match value {
            Json::Array(tables) => tables.iter_mut().for_each(rename),
            Json::Object(table) => {
                for (former, current) in KEYS {
                    let configs = table.remove(current);
                    table.extend(configs.map(|configs| (former.to_owned(), configs)));
                }
            }
            _ => {}
        }
    }
    for name in TABLES {
        scenario.get_mut(name).into_iter().for_each(rename);
    }
    scenario
}
