//! Reduces an output to the rows that are compared with those of a reference run.
//!
//! The rows depend neither on offsets nor on repetitions, which differ between correct runs.

use std::collections::{BTreeMap, BTreeSet};

use history::head_if_longer;
use history::source::printable;
use serde_json::Value;
use sha2::{Digest as _, Sha256};

use super::row::Row;
use super::spec::{Output, WHOLE_VALUE};

/// A longer text is truncated and gets a hash, which keeps whole payloads out of the history.
const MAX_TEXT_CHARS: usize = 160;

/// Pairs of an id or a key, and a value.
pub(super) type Rows = BTreeSet<(String, String)>;

/// Fails if the output lacks the key or a field, because any two runs would then agree.
pub(super) fn reduce(output: &Output, partitions: &[&[Row]]) -> Result<Rows, String> {
    let Some(reference) = &output.reference else { return Ok(Rows::new()) };
    let (mut results, name) = (Rows::new(), output.name());
    let mut absent: BTreeSet<&str> = reference.fields.iter().map(String::as_str).collect();
    for rows in partitions {
        let mut latest = BTreeMap::new();
        for row in *rows {
            let value = row.value.as_ref().map(|it| select(it, &reference.fields, &mut absent));
            let Some(rule) = &reference.key else {
                let value = value.unwrap_or_default();
                results.extend(row.ids(&output.ids).into_iter().map(|id| (id, value.clone())));
                continue;
            };
            let keys = (rule.extract)(&row.label);
            if keys.is_empty() {
                return Err(format!("`reference.key` finds no key in {name}: `{}`", row.excerpt()));
            }
            latest.insert(shorten(keys.join(",")), value);
        }
        // A tombstone removes its key.
        results.extend(latest.into_iter().filter_map(|(key, value)| Some((key, value?))));
    }
    let first = partitions.iter().copied().flatten().next();
    match (first, absent.first()) {
        (Some(row), Some(field)) => {
            let value = row.problem.as_deref().or(row.value.as_deref()).unwrap_or_default();
            Err(format!(
                "no value in {name} has the field `{field}`; one is `{}`",
                printable(value)
            ))
        }
        (Some(row), None) if results.is_empty() && reference.key.is_none() => {
            Err(format!("{name} has no ids; set its `id` or `reference.key`: `{}`", row.excerpt()))
        }
        _ => Ok(results),
    }
}

/// Formats the `fields` of a value, and removes those that it has from `absent`.
fn select(text: &str, fields: &[String], absent: &mut BTreeSet<&str>) -> String {
    let json: Option<Value> = serde_json::from_str(text).ok();
    let mut parts = Vec::new();
    for field in fields {
        let part = if field == WHOLE_VALUE {
            // Parsing sorts the names of an object.
            let object = json.as_ref().filter(|it| it.is_object() || it.is_array());
            Some(object.map_or_else(|| text.to_owned(), Value::to_string))
        } else {
            json.as_ref().and_then(|json| find(json, field)).map(|it| format!("{field}={it}"))
        };
        if part.is_some() {
            absent.remove(field.as_str());
        }
        parts.push(part.unwrap_or_else(|| format!("no {field}")));
    }
    shorten(parts.join(", "))
}

/// Follows a dotted path, which passes through arrays and through JSON in strings, as for ids.
fn find(json: &Value, path: &str) -> Option<Value> {
    match json {
        Value::Array(items) => {
            let found: Vec<Value> = items.iter().filter_map(|item| find(item, path)).collect();
            (!found.is_empty()).then(|| found.into())
        }
        Value::String(text) => find(&text.parse().ok()?, path),
        _ => json.get(path).cloned().or_else(|| {
            let mut dots = path.match_indices('.');
            dots.find_map(|(dot, _)| find(json.get(&path[..dot])?, &path[dot + 1..]))
        }),
    }
}

fn shorten(text: String) -> String {
    let head = head_if_longer(&text, MAX_TEXT_CHARS);
    head.map(|head| format!("{head}… {:.16}", hex::encode(Sha256::digest(&text)))).unwrap_or(text)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::super::row::lossless_text;
    use super::super::spec::{IdRule, RecordPart, Reference};
    use super::*;

    fn results(is_keyed: bool, field: &str, rows: &[(&str, &str)]) -> Result<Vec<String>, String> {
        let ids = IdRule { part: RecordPart::Key, extract: Arc::new(|it| vec![it.to_owned()]) };
        let key = is_keyed.then(|| ids.clone());
        let reference = Some(Reference { key, fields: vec![field.to_owned()] });
        let output = Output { topic: None, partitions: 1, ids, schema: None, reference };
        let rows = rows.iter().map(|&(label, value)| Row {
            value: (!value.is_empty()).then(|| value.to_owned()),
            ..Row::of_line(0, label)
        });
        let rows = reduce(&output, &[&rows.collect::<Vec<_>>()])?;
        Ok(rows.iter().map(|(name, value)| format!("{name}: {value}")).collect())
    }

    #[test]
    fn key_keeps_its_last_value_and_id_each_distinct_one() {
        let rows = [r#"{"a":{"n":2},"t":1}"#, r#"{"a":{"n":1},"t":2}"#, r#"{"a":{"n":1}}"#];
        let rows = rows.map(|value| ("x", value));
        assert_eq!(results(true, "a.n", &rows).unwrap(), ["x: a.n=1"]);
        assert_eq!(results(false, "a.n", &rows).unwrap(), ["x: a.n=1", "x: a.n=2"]);
        assert_eq!(results(true, "$", &[("x", "1"), ("y", "2"), ("x", "")]).unwrap(), ["y: 2"]);
        assert!(results(true, "a.m", &rows).unwrap_err().contains("the field `a.m`"));
    }

    #[test]
    fn values_are_equal_only_if_they_differ_in_formatting() {
        let count = |a: &str, b: &str| results(false, "$", &[("x", a), ("x", b)]).unwrap().len();
        assert_eq!(count(r#"{"a":1,"b":2}"#, r#"{"b": 2, "a": 1}"#), 1);
        assert_eq!(count(&"é".repeat(500), &"é".repeat(501)), 2);
        assert_eq!(count(&lossless_text(&[200]), &lossless_text(&[201])), 2);
        assert_eq!(lossless_text(&200_i64.to_be_bytes()), "200");
    }
}
