//! The syntax of `sasl.jaas.config`: `LoginModule required name="value" ...;`.

use std::collections::BTreeMap;
use std::iter::{Peekable, from_fn};
use std::str::Chars;

/// Returns the options of the only login module, or `None` on a syntax error.
pub(super) fn options(config: &str) -> Option<BTreeMap<String, String>> {
    let rest = &mut config.trim_end().trim_end_matches(';').trim_end().chars().peekable();
    let (_module, _control_flag) = (token(rest)?, token(rest)?);
    let mut options = BTreeMap::new();
    while rest.peek().is_some() {
        let name = token(rest)?;
        rest.find(|c| !c.is_whitespace()).filter(|c| *c == '=')?;
        options.insert(name, token(rest)?);
    }
    Some(options)
}

fn token(rest: &mut Peekable<Chars<'_>>) -> Option<String> {
    while rest.next_if(|c| c.is_whitespace()).is_some() {}
    let Some(quote) = rest.next_if(|c| matches!(c, '"' | '\'')) else {
        let in_word = |c: &char| !c.is_whitespace() && !matches!(c, '=' | ';');
        return Some(from_fn(|| rest.next_if(in_word)).collect::<String>())
            .filter(|word| !word.is_empty());
    };
    let mut text = String::new();
    loop {
        text.push(match rest.next()? {
            c if c == quote => return Some(text),
            '\\' => match rest.next()? {
                'n' => '\n',
                'r' => '\r',
                't' => '\t',
                c => c,
            },
            c => c,
        });
    }
}

/// Escapes a value for use between double quotes.
pub(super) fn escape(value: &str) -> String {
    value.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n").replace('\r', "\\r")
}
