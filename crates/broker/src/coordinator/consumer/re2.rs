//! Translates RE2 syntax, which Kafka uses for subscriptions, to that of `regex-lite`.
//!
//! RE2 quotes literal text with `\Q…\E`. Its character classes have no nesting or set operations,
//! and a `-` that cannot form a range is literal. Everything else is copied, even if it is invalid.

pub(super) fn translate(mut rest: &str) -> String {
    let mut out = String::with_capacity(rest.len());
    while let Some(token) = next_token(&mut rest) {
        match token {
            r"\Q" => {
                let literal;
                (literal, rest) = rest.split_once(r"\E").unwrap_or((rest, ""));
                out.push_str(&regex_lite::escape(literal));
            }
            "[" => translate_class(&mut rest, &mut out),
            _ => out.push_str(token),
        }
    }
    out
}

/// Consumes a character, or a backslash and the character after it.
fn next_token<'a>(rest: &mut &'a str) -> Option<&'a str> {
    let count = if rest.starts_with('\\') { 2 } else { 1 };
    let token;
    (token, *rest) = rest.split_at(rest.chars().take(count).map(char::len_utf8).sum());
    (!token.is_empty()).then_some(token)
}

/// Consumes a class such as `[:alpha:]`.
fn next_named_class<'a>(rest: &mut &'a str) -> Option<&'a str> {
    let name = rest.strip_prefix("[:")?;
    let after = name.trim_start_matches(|it: char| it.is_ascii_lowercase() || it == '^');
    let class;
    (class, *rest) = rest.split_at(rest.len() - after.strip_prefix(":]")?.len());
    Some(class)
}

/// Translates a character class whose `[` has been consumed.
fn translate_class(rest: &mut &str, out: &mut String) {
    out.push('[');
    if rest.starts_with('^') {
        out.extend(next_token(rest));
    }
    let start = out.len();
    while let Some(item) = next_named_class(rest).or_else(|| next_token(rest)) {
        if item == "]" && out.len() > start {
            out.push(']');
            return;
        }
        push_class_item(item, out);
        let is_set =
            item.starts_with("[:") || matches!(item, r"\d" | r"\D" | r"\s" | r"\S" | r"\w" | r"\W");
        if !is_set && rest.starts_with('-') && !rest.starts_with("-]") {
            out.extend(next_token(rest));
            push_class_item(next_token(rest).unwrap_or_default(), out);
        }
    }
}

fn push_class_item(item: &str, out: &mut String) {
    if matches!(item, "[" | "]" | "-" | "&" | "~") {
        out.push('\\');
    }
    out.push_str(item);
}

#[cfg(test)]
mod tests {
    use crate::coordinator::consumer::member::Pattern;

    #[test]
    fn quotes_and_character_classes_have_the_meaning_of_re2() {
        for (source, matching, other) in [
            (r"\Qt.a\E", "t.a", "txa"),
            (r"\Qt.\E.+|\Q[a", "t.ab", "txab"),
            (r"\\Q|a.", "ab", "Q"),
            (r"[\w-.]+a", "t-1.a", "t-1.b"),
            (r"[\d-z]", "-", "y"),
            (r"[a-c-e]+", "b-e", "d"),
            (r"[^]a-]", "b", "-"),
            (r"[[:digit:]-_]+", "1-_", "A"),
            (r"[a&&b[]+", "ab", "c"),
            (r"[--9]", ".", "a"),
        ] {
            let pattern = Pattern::new(source).expect(source);
            assert!(pattern.matches(matching) && !pattern.matches(other), "{source}");
        }
        for invalid in [r"a\E", "[a", "[a-", "[]", "[z-a]", r"[a-\w]", "é\\"] {
            assert!(Pattern::new(invalid).is_none(), "{invalid}");
        }
    }
}
