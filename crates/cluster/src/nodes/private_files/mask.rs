//! Replaces the values of credentials in text.

use std::cmp::Reverse;

use wire::security::{HIDDEN, is_secret};

/// A shorter value, such as `1` or `kafka`, also occurs in unrelated text.
const MIN_DISTINCT_CHARS: usize = 8;
/// The same limit for a value that has both letters and other characters.
const MIN_MIXED_CHARS: usize = 6;

/// The values of a cluster's credentials, longest first, so that one is replaced before any that it
/// contains.
pub(crate) struct Mask(Vec<String>);

impl Mask {
    pub(crate) fn new(values: impl IntoIterator<Item = String>) -> Self {
        let mut values: Vec<_> = values.into_iter().filter(|it| !it.trim().is_empty()).collect();
        values.sort_by_key(|it| (Reverse(it.len()), it.clone()));
        values.dedup();
        Self(values)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Masks every value. A short one must be a whole word.
    pub(crate) fn in_config(&self, text: &str) -> String {
        self.apply(text, |_| true)
    }

    /// Like [`Self::in_config`], but masks a short value only in a line that names a credential.
    pub(crate) fn in_log(&self, text: &str) -> String {
        self.apply(text, |line| line.split(['=', ':', ' ', '"', '\'']).any(is_secret))
    }

    fn apply(&self, text: &str, may_have_short: fn(&str) -> bool) -> String {
        let mask_line = |line: &str| {
            let found = self.0.iter().filter(|value| line.contains(*value));
            found.fold(line.to_owned(), |masked, value| {
                if is_distinct(value) {
                    masked.replace(value, HIDDEN)
                } else if may_have_short(line) {
                    replace_words(&masked, value)
                } else {
                    masked
                }
            })
        };
        text.split_inclusive('\n').map(mask_line).collect()
    }
}

fn is_distinct(value: &str) -> bool {
    let is_mixed = value.contains(char::is_alphabetic) && !value.chars().all(char::is_alphabetic);
    value.len() >= if is_mixed { MIN_MIXED_CHARS } else { MIN_DISTINCT_CHARS }
}

fn replace_words(text: &str, word: &str) -> String {
    let (mut result, mut end) = (String::new(), 0);
    for (start, _) in text.match_indices(word) {
        let (before, after) = (&text[..start], &text[start + word.len()..]);
        if !before.ends_with(char::is_alphanumeric) && !after.starts_with(char::is_alphanumeric) {
            result.extend([&text[end..start], HIDDEN]);
            end = start + word.len();
        }
    }
    result + &text[end..]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_value_is_masked_in_a_log_only_beside_the_name_of_a_credential() {
        let mask = Mask::new(["kafka", "hunter2"].map(str::to_owned));
        assert_eq!(
            mask.in_log("kafka.Kafka got hunter2\nssl.key.password = kafka, kafkaesque\n"),
            "kafka.Kafka got [hidden]\nssl.key.password = [hidden], kafkaesque\n"
        );
        assert_eq!(mask.in_config("<pw>kafka</pw>"), "<pw>[hidden]</pw>");
    }
}
