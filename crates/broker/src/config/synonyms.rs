//! Config synonyms: settings of Kafka that have more than one name.

use std::collections::BTreeMap;

const MINUTE_MS: i64 = 60_000;
const HOUR_MS: i64 = 60 * MINUTE_MS;

/// Synonyms as (alias, unit multiplier, canonical name). As in Kafka, the canonical name takes
/// precedence, then the first alias listed.
const SYNONYMS: &[(&str, Option<i64>, &str)] = &[
    ("broker.id", None, "node.id"),
    ("log.dir", None, "log.dirs"),
    ("log.retention.minutes", Some(MINUTE_MS), "log.retention.ms"),
    ("log.retention.hours", Some(HOUR_MS), "log.retention.ms"),
    ("log.roll.hours", Some(HOUR_MS), "log.roll.ms"),
    ("log.roll.jitter.hours", Some(HOUR_MS), "log.roll.jitter.ms"),
];

/// Replaces aliases with canonical names and converts their units.
///
/// # Errors
///
/// Returns one message for each value to convert that is not an integer.
pub(super) fn settle(settings: &mut BTreeMap<String, String>) -> Result<(), Vec<String>> {
    let mut problems = Vec::new();
    for (other, factor, name) in SYNONYMS {
        let Some(value) = settings.remove(*other) else { continue };
        let value = match (factor, value.trim().parse::<i64>()) {
            (None, _) => value,
            // A negative value means unlimited in any unit.
            (Some(_), Ok(negative @ ..0)) => negative.to_string(),
            (Some(factor), Ok(number)) => number.saturating_mul(*factor).to_string(),
            (Some(_), Err(_)) => {
                problems.push(format!("{other} is `{value}`; it must be an integer"));
                continue;
            }
        };
        settings.entry((*name).to_owned()).or_insert(value);
    }
    if problems.is_empty() { Ok(()) } else { Err(problems) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settled(pairs: &[(&str, &str)]) -> Vec<(String, String)> {
        let owned = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
        let mut settings = pairs.iter().map(owned).collect();
        settle(&mut settings).unwrap();
        settings.into_iter().collect()
    }

    #[test]
    fn synonym_with_finer_unit_takes_precedence() {
        let hours = ("log.retention.hours", "2");
        let is = |value: &str| vec![("log.retention.ms".to_owned(), value.to_owned())];
        assert_eq!(settled(&[hours]), is("7200000"));
        assert_eq!(settled(&[hours, ("log.retention.minutes", "3")]), is("180000"));
        assert_eq!(settled(&[hours, ("log.retention.ms", "4")]), is("4"));
        assert_eq!(settled(&[("log.retention.hours", "-1")]), is("-1"));
        let mut wrong = BTreeMap::from([("log.roll.hours".to_owned(), "soon".to_owned())]);
        assert!(settle(&mut wrong).unwrap_err()[0].contains("log.roll.hours"));
    }
}
