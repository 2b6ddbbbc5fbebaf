//! Rejects an import in which one id may be written in two encodings.
//!
//! Text that is not UTF-8 is compared as bytes. The same id in UTF-8 has other bytes, so its record
//! would appear to be lost. Only the ASCII characters of the two can be compared: if those agree,
//! the files do not say whether there is one id or two.

use encoding::has_escapes;
use history::source::{Origin, SourceFile, printable};
use history::{NameId, Names};
use rustc_hash::FxHashMap;

use super::row::{ABSENT, Row, Rows};
use crate::error::ImportError;
use crate::text::trim_padding;

/// A name, and a row that has it.
type Use<'a> = (&'a str, Origin);

pub(super) fn reject(rows: &Rows, files: &[SourceFile]) -> Result<(), ImportError> {
    let check = |field: &str, names: &Names, of: fn(&Row) -> NameId| {
        if !names.iter().any(has_escapes) {
            return Ok(());
        }
        let all = rows.records.iter().chain(&rows.transaction_ends).filter(|row| of(row) != ABSENT);
        let uses: Vec<Use<'_>> = all.map(|row| (names.get(of(row)), row.origin)).collect();
        let Some([(name, at), (other, other_at)]) = ambiguous_pair(&uses) else { return Ok(()) };
        let file = |origin: Origin| &files[usize::from(origin.file)].name;
        let reason = format!(
            "the {field} `{}` is not UTF-8, so it may or may not be `{}` of {}:{}; save the file as \
             UTF-8",
            printable(name),
            printable(other),
            printable(file(other_at)),
            other_at.line
        );
        Err(ImportError::new(file(at), u64::from(at.line), reason))
    };
    check("topic", &rows.topics, |row| row.topic)?;
    check("value", &rows.ids, |row| row.id)?;
    check("key", &rows.labels, |row| row.key)?;
    check("transaction", &rows.labels, |row| row.transaction)
}

/// Returns the first name with escapes that may be the same text as a name without any.
fn ambiguous_pair<'a>(uses: &[Use<'a>]) -> Option<[Use<'a>; 2]> {
    // A name with control characters is binary data, such as a serialized integer.
    let texts = uses.iter().copied().filter(|(name, _)| !name.contains(char::is_control));
    let (unknown, known): (Vec<_>, Vec<_>) = texts.partition(|(name, _)| has_escapes(name));
    let known: FxHashMap<_, _> = known.into_iter().rev().map(|it| (outline(it.0), it)).collect();
    unknown.into_iter().find_map(|it| {
        let mut forms = [it.0, trim_padding(it.0)].into_iter();
        Some([it, *forms.find_map(|form| known.get(&outline(form)))?])
    })
}

/// Returns what a name has in common in all encodings that extend ASCII. One U+FFFD stands for each
/// run that starts with another character. The run includes the following letters, because Shift JIS
/// and GBK use the bytes from `@` on as the second half of a character.
fn outline(name: &str) -> String {
    let mut outline = String::new();
    for letter in name.chars() {
        if letter < '@' || !outline.ends_with(char::REPLACEMENT_CHARACTER) {
            outline.push(if letter.is_ascii() { letter } else { char::REPLACEMENT_CHARACTER });
        }
    }
    outline
}
