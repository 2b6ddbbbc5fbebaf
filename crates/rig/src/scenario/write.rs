//! Serializes a scenario as TOML.

use toml::{Table, Value};

use super::file::Scenario;
use crate::process::exit::Failure;

const REQUIRED: [&str; 3] = ["title", "about", "steps"];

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
        let lanes = table.remove("lane").as_ref().map_or_default(super::lanes::to_toml);
        Ok(format!("{}\n{table}{lanes}", header.concat()))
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
    use super::super::file::ours;
    use super::*;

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
