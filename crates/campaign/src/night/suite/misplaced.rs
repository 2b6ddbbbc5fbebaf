//! Finds the keys that a user has added at the end of a suite, where TOML puts them into the last table.

use rig::process::exit::Failure;
use toml::{Table, Value};

/// The keys of a suite that no selector has.
const OWN_KEYS: [&str; 6] =
    ["accept-baseline", "baseline", "flags", "follow-up", "known-issues", "rounds"];
const SHARED_KEYS: [&str; 3] = ["bugs", "scenarios", "systems"];

/// Returns true if `value` can be an entry of the matrix, whose name is arbitrary.
fn is_flags(value: &Value) -> bool {
    let first = value.as_array().map_or(Some(value), |words| words.first());
    let is_flag = |text: &str| text.is_empty() || text.starts_with(['-', '\'', '"']);
    first.is_none_or(|it| it.as_str().map(str::trim).is_some_and(is_flag))
}

/// Fails if a table of the suite `text` has a key that belongs above the first table.
pub(super) fn reject_misplaced_keys(text: &str) -> Result<(), Failure> {
    for (name, value) in text.parse::<Table>().unwrap_or_default() {
        let is_selector = value.is_array();
        let is_misplaced = |(key, value): &(&String, &Value)| {
            let is_own = OWN_KEYS.contains(&key.as_str());
            if is_selector {
                is_own
            } else {
                (is_own || SHARED_KEYS.contains(&key.as_str())) && !is_flags(value)
            }
        };
        let tables = value.as_array().map_or(std::slice::from_ref(&value), Vec::as_slice);
        if let Some((key, _)) =
            tables.iter().filter_map(Value::as_table).flatten().find(is_misplaced)
        {
            let table = if is_selector { format!("[[{name}]]") } else { format!("[{name}]") };
            return Err(Failure::bad_data(format!(
                "`{key}` is below {table}, and so belongs to that table; move it above the first table"
            )));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_below_a_table_is_rejected_unless_it_can_be_an_entry_of_that() {
        for (text, is_rejected) in [
            ("[faults]\nbaseline = 'kafka:4.4.0'", true),
            ("[faults]\nfollow-up = 0.5", true),
            ("[settings]\nscenarios = ['calm']", true),
            ("[[optional]]\nbaseline = 'kafka'", true),
            ("[[optional]]\nscenarios = ['calm']", false),
            ("[settings]\nbaseline = ''\nrounds = ['--rate', '9']", false),
            ("baseline = 'kafka'\n[faults]\na = ''", false),
        ] {
            assert_eq!(reject_misplaced_keys(text).is_err(), is_rejected, "{text}");
        }
    }
}
