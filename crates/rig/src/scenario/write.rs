//! Serializes a scenario as TOML.

use toml::{Table, Value};

use super::file::Scenario;
use crate::process::exit::Failure;

const REQUIRED: [&str; 3] = ["title", "about", "steps"];
/// The serialized keys, which JSON output keeps, and their documented spellings.
const DOCUMENTED_KEYS: [(&str, &str); 3] =
    [("settings", "config"), ("settings-of", "system-config"), ("topic-settings", "topic-config")];

impl Scenario {
    /// Returns the scenario file, without the keys that have their default values.
    pub fn to_toml(&self) -> Result<String, Failure> {
        let to_table = |scenario: &Self| {
            Table::try_from(scenario).map_err(|error| {
                Failure::internal(format!("failed to serialize the scenario: {error}"))
            })
        };
        let steps = format!("{}\n", self.steps.trim_end());
        let mut table = to_table(&Self { steps, ..self.clone() })?;
        if self.is_generated() {
            table.remove("steps");
        }
        // Serialize the required keys individually to keep their order, because a TOML table sorts
        // its keys.
        let header = REQUIRED.map(|key| Table::from_iter(table.remove_entry(key)).to_string());
        remove_defaults(&mut table, &to_table(&Self::default())?);
        for key in ["cluster", "topic", "variant"] {
            table.get_mut(key).into_iter().for_each(use_documented_keys);
        }
        let lanes = table.remove("lane").as_ref().map(super::lanes::to_toml).unwrap_or_default();
        Ok(format!("{}\n{table}{lanes}", header.concat()))
    }
}

fn use_documented_keys(value: &mut Value) {
    match value {
        Value::Array(tables) => tables.iter_mut().for_each(use_documented_keys),
        Value::Table(table) => {
            for (serialized, documented) in DOCUMENTED_KEYS {
                let configs = table.remove(serialized);
                table.extend(configs.map(|configs| (documented.to_owned(), configs)));
            }
        }
        _ => {}
    }
}

fn remove_defaults(table: &mut Table, defaults: &Table) {
    table.retain(|key, value| match (value, defaults.get(key)) {
        (Value::Table(table), Some(Value::Table(defaults))) => {
            remove_defaults(table, defaults);
            !table.is_empty()
        }
        (value, default) => Some(&*value) != default,
    });
}

#[cfg(test)]
mod tests {
    use nemesis::{Start, numbered_steps};

    use super::super::file::{ours, source_of, track_record};
    use super::*;

    #[test]
    fn built_in_and_written_scenarios_use_the_documented_keys_and_verbs() {
        let verb = |step: &str| {
            let mut words = step.split(' ').filter(|word| !["then", "try"].contains(word));
            words.next().map(str::to_owned)
        };
        for scenario in ours().unwrap().into_iter().chain(track_record().unwrap()) {
            let name = &scenario.name;
            for (_, line, step) in numbered_steps(&scenario.steps) {
                let step = step.unwrap();
                let written = if step.start == Start::Next {
                    line
                } else {
                    line.split_once(':').unwrap().1.trim()
                };
                assert_eq!(verb(written), verb(&step.command()), "{name}: {line}");
            }
            for text in [source_of(name).unwrap(), &scenario.to_toml().unwrap()] {
                for former in ["settings]", "settings =", "settings-of"] {
                    assert!(!text.contains(former), "{name}: {former}");
                }
            }
        }
    }

    #[test]
    fn scenario_with_arbitrary_text_round_trips_through_toml() {
        for mut scenario in ours().unwrap() {
            scenario.title.push_str("\"\"\" ''' \\ \u{7f}\n[x]");
            scenario.steps.push_str("# \\d \"\"\"\n");
            let text = scenario.to_toml().unwrap();
            assert_eq!(Scenario::parse(&scenario.name, &text), Ok(scenario), "{text}");
        }
    }
}
