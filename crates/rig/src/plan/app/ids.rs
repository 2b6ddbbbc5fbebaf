//! The `id` key of an application's file, which says where a record or a line has its ids.

use std::fmt;
use std::sync::Arc;

use import::json_ids;
use regex_lite::Regex;
use serde::de::value::MapAccessDeserializer;
use serde::de::{self, MapAccess, Visitor};
use serde::{Deserialize, Deserializer};
use workloads::{Extract, IdRule, RecordPart};

const FORMS: &str =
    r#""key", "value", { json = "PATH" }, { regex = 'PATTERN' } or { header = "NAME" }"#;

/// A parsed `id` key.
#[derive(Clone)]
pub(super) struct IdKey(pub(super) IdRule);

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct Table {
    header: Option<String>,
    json: Option<String>,
    regex: Option<String>,
}

impl IdKey {
    /// Returns the rule for which all of `part` is the id.
    pub(super) fn whole(part: RecordPart) -> Self {
        Self(IdRule { part, extract: Arc::new(|text| vec![text.to_owned()]) })
    }

    pub(super) fn json(path: &str) -> Self {
        let path = path.to_owned();
        let extract = Arc::new(move |text: &str| json_ids(text, &path));
        Self(IdRule { part: RecordPart::Value, extract })
    }

    fn from_table(Table { header, json, regex }: Table) -> Result<Self, String> {
        let extract = match (json, regex) {
            (Some(path), None) => Self::json(&dotted(&path)?).0.extract,
            (None, Some(pattern)) => matches_of(&pattern)?,
            (None, None) if header.is_some() => Self::whole(RecordPart::Value).0.extract,
            _ => return Err(format!("expected {FORMS}")),
        };
        Ok(Self(IdRule { part: header.map_or(RecordPart::Value, RecordPart::Header), extract }))
    }
}

/// Removes the parts of a `JSONPath` expression that a dotted path implies.
pub(super) fn dotted(path: &str) -> Result<String, String> {
    let names = path.replace("[*]", "").replace("[]", "");
    let names = names.strip_prefix("$.").or_else(|| names.strip_prefix('.')).unwrap_or(&names);
    if names.contains(['[', '*']) || names.split('.').any(str::is_empty) {
        return Err(format!("`{path}` is not a path of names, such as `order.id`"));
    }
    Ok(names.to_owned())
}

/// Returns the function that finds the pattern's group, or the whole match if it has none.
fn matches_of(pattern: &str) -> Result<Extract, String> {
    let regex = Regex::new(pattern).map_err(|error| format!("invalid `regex`: {error}"))?;
    let group = regex.captures_len() - 1;
    if group > 1 {
        return Err("`regex` may capture only the id; write other groups as (?:...)".to_owned());
    }
    Ok(Arc::new(move |text: &str| {
        regex
            .captures_iter(text)
            .filter_map(|it| Some(it.get(group)?.as_str().to_owned()))
            .collect()
    }))
}

impl<'de> Deserialize<'de> for IdKey {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
        input.deserialize_any(IdVisitor)
    }
}

struct IdVisitor;

impl<'de> Visitor<'de> for IdVisitor {
    type Value = IdKey;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(FORMS)
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<IdKey, E> {
        match text {
            "key" => Ok(IdKey::whole(RecordPart::Key)),
            "value" => Ok(IdKey::whole(RecordPart::Value)),
            _ => Err(E::custom(format!("expected {FORMS}"))),
        }
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<IdKey, A::Error> {
        let table = Table::deserialize(MapAccessDeserializer::new(map))?;
        IdKey::from_table(table).map_err(de::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    fn rule(value: &str) -> IdRule {
        let mut keys: BTreeMap<String, IdKey> = toml::from_str(&format!("id = {value}")).unwrap();
        keys.remove("id").unwrap().0
    }

    #[test]
    fn each_form_finds_its_ids() {
        let long = "x".repeat(300);
        for (value, text, expected) in [
            ("'value'", " 7\r", &["7"][..]),
            ("'value'", "", &[]),
            ("'value'", &long, &[]),
            ("{ json = '$.items[*].id' }", r#"{"items":[{"id":1},{"id":"a"}]}"#, &["1", "a"]),
            (r"{ regex = 'id=(\d+)' }", "id=1 key=2 id=3", &["1", "3"]),
            (r"{ regex = '\d+' }", "order 12", &["12"]),
            (r"{ header = 'trace', regex = '-(.*)' }", "00-ab", &["ab"]),
        ] {
            assert_eq!(rule(value).ids_in(text), expected, "{value}");
        }
        assert_eq!(rule("'key'").part, RecordPart::Key);
        assert_eq!(rule("{ header = 'trace' }").part, RecordPart::Header("trace".into()));
    }
}
