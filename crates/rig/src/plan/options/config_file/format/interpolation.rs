//! Replaces the references to variables in a value, as Docker Compose does.
//!
//! | reference | result |
//! |---|---|
//! | `$$` | `$` |
//! | `$A`, `${A}`, `${A:?error}` | the value of `A` |
//! | `${A:-text}`, `${A:=text}` | `text` if `A` is unset or empty |
//! | `${A:+text}` | `text` unless `A` is unset or empty |
//!
//! Without the colon, an empty variable counts as set. `text` may have further references. Compose
//! replaces an unset variable with nothing. Here the result is also marked as incomplete, because the
//! variable is probably set where the file is deployed.

use crate::plan::options::config_file::contents::Value;

const MAX_NESTING: usize = 16;
/// Bounds the growth of variables that repeat each other. No applicable value is this long.
const MAX_SUBSTITUTED_BYTES: usize = 1024;

/// A value whose references have been replaced.
#[derive(Clone, Debug, Default)]
pub(super) struct Resolved {
    pub(super) text: String,
    pub(super) is_incomplete: bool,
    /// Where the first substitute is from, in words that follow "is".
    pub(super) origin: Option<String>,
}

pub(super) type Lookup<'a> = &'a dyn Fn(&str) -> Option<Resolved>;

impl Resolved {
    pub(super) fn literal(text: &str) -> Self {
        Self { text: text.to_owned(), ..Self::default() }
    }

    pub(super) fn unset() -> Self {
        Self { is_incomplete: true, ..Self::default() }
    }

    pub(super) fn value(&self) -> Value {
        if self.is_incomplete {
            Value::Unknown("its variable is not set; export it, or pass KEY=VALUE")
        } else if self.text.trim().is_empty() {
            Value::EMPTY
        } else {
            Value::Text(self.text.clone())
        }
    }
}

pub(super) fn interpolate(template: &str, lookup: Lookup<'_>) -> Resolved {
    interpolate_nested(template, lookup, 0)
}

fn interpolate_nested(template: &str, lookup: Lookup<'_>, depth: usize) -> Resolved {
    let (mut result, mut rest, mut substituted) = (Resolved::default(), template, 0);
    while let Some((literal, after)) = rest.split_once('$') {
        result.text.push_str(literal);
        let reference = match after.strip_prefix('{') {
            Some(inner) => split_at_closing_brace(inner),
            None => Some(split_name(after)),
        };
        let Some((reference, after)) = reference.filter(|_| depth < MAX_NESTING) else {
            return Resolved::unset();
        };
        if reference.is_empty() {
            result.text.push('$');
            rest = after.strip_prefix('$').unwrap_or(after);
            continue;
        }
        let part = substitute(reference, lookup, depth);
        substituted += part.text.len();
        if substituted > MAX_SUBSTITUTED_BYTES {
            return Resolved::unset();
        }
        result.text.push_str(&part.text);
        result.is_incomplete |= part.is_incomplete;
        result.origin = result.origin.or(part.origin);
        rest = after;
    }
    result.text.push_str(rest);
    result
}

/// Resolves the text between `${` and `}`.
fn substitute(reference: &str, lookup: Lookup<'_>, depth: usize) -> Resolved {
    let (name, modifier) = split_name(reference);
    let (rejects_empty, modifier) =
        modifier.strip_prefix(':').map_or((false, modifier), |rest| (true, rest));
    let value = lookup(name).filter(|it| it.is_incomplete || !rejects_empty || !it.text.is_empty());
    let nested = |text, origin: String| {
        let nested = interpolate_nested(text, lookup, depth + 1);
        Resolved { origin: nested.origin.or(Some(origin)), ..nested }
    };
    match (modifier.split_at_checked(1), value) {
        (Some(("-" | "=", text)), None) => nested(text, format!("the default for ${name}")),
        (Some(("+", text)), Some(_)) => nested(text, format!("the replacement for ${name}")),
        (Some(("+", _)), None) => Resolved::default(),
        (None | Some(("-" | "=" | "?", _)), Some(value)) => value,
        _ => Resolved::unset(),
    }
}

fn split_name(text: &str) -> (&str, &str) {
    text.split_at(text.find(|c: char| !c.is_ascii_alphanumeric() && c != '_').unwrap_or(text.len()))
}

fn split_at_closing_brace(text: &str) -> Option<(&str, &str)> {
    let mut open = 1_usize;
    let (end, _) = text.match_indices(['{', '}']).find(|(_, brace)| {
        open = if *brace == "{" { open + 1 } else { open - 1 };
        open == 0
    })?;
    Some((&text[..end], &text[end + 1..]))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn resolved(template: &str) -> Option<String> {
        let lookup = |name: &str| match name {
            "A" => Some(Resolved::literal("a")),
            "EMPTY" => Some(Resolved::literal("")),
            _ => None,
        };
        Some(interpolate(template, &lookup)).filter(|it| !it.is_incomplete).map(|it| it.text)
    }

    #[test]
    fn references_follow_compose() {
        for (template, expected) in [
            ("$A-${A}$", "a-a$"),
            ("$$A $${A}", "$A ${A}"),
            ("${A:-1}${B:-2}${EMPTY:-3}${EMPTY-4}${B-5}", "a235"),
            ("${B:-${C:-${A}}}!", "a!"),
            ("${A:+1}${EMPTY:+2}${EMPTY+3}${B+4}", "13"),
            ("${A:?missing}", "a"),
        ] {
            assert_eq!(resolved(template).as_deref(), Some(expected), "{template}");
        }
    }

    #[test]
    fn unset_malformed_and_excessive_references_are_incomplete() {
        let (deep, long) = ("${B:-".repeat(99) + &"}".repeat(99), "$A".repeat(2_000));
        for template in
            ["1$B", "${B}", "${EMPTY:?x}", "${A", "${A:1}", "${file:/a:b}", &deep, &long]
        {
            assert_eq!(resolved(template), None, "{template}");
        }
    }
}
