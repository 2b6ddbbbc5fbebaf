//! Parses numbers as spreadsheets and log viewers format them.

use history::source::printable;

use crate::error::{ParseError, Parsed};
use crate::text::spelled;
use crate::vocabulary::field::Field;

/// Parses an offset or partition. Returns -1 if it is missing, or is a value that clients print for
/// "none": -1 in Java, -1001 or `unset` in librdkafka.
pub(crate) fn position<T: TryFrom<i64>>(field: Field, text: Option<&str>) -> Parsed<T> {
    let text = text.filter(|text| !text.eq_ignore_ascii_case("unset")).unwrap_or("-1");
    let number = integer(text).map(|number| if number == -1001 { -1 } else { number });
    number.filter(|number| *number >= -1).and_then(|number| number.try_into().ok()).ok_or_else(
        || {
            let (field, text) = (field.name(), printable(text));
            ParseError(format!("invalid {field} `{text}`: expected a non-negative integer"))
        },
    )
}

/// Parses an integer such as `1234`, `1,234`, `1 234` or `1234.0`.
fn integer(text: &str) -> Option<i64> {
    if let Ok(number) = text.parse() {
        return Some(number);
    }
    let text = &*spelled(text);
    let fractions = [".0", ",0", ".00", ",00"];
    let text = fractions.iter().find_map(|zero| text.strip_suffix(zero)).unwrap_or(text);
    let groups: Vec<&str> = text.split([',', '.', ' ', '\'', '\u{a0}', '\u{202f}']).collect();
    let (first, rest) = groups.split_first()?;
    let is_grouped = (1..=3).contains(&first.len()) && rest.iter().all(|group| group.len() == 3);
    (rest.is_empty() || is_grouped).then(|| groups.concat().parse().ok())?
}

/// Rejects an id in scientific notation that has lost digits, such as `1.23457E+14`. Distinct ids
/// would compare equal in that form.
pub(crate) fn reject_rounded(id: &str) -> Parsed<()> {
    let Some((mantissa, exponent)) = id.split_once('+') else { return Ok(()) };
    let Some(digits) = mantissa.strip_suffix('E') else { return Ok(()) };
    let (whole, fraction) = digits.split_once(['.', ',']).unwrap_or((digits, ""));
    if whole.len() == 1
        && whole.chars().chain(fraction.chars()).all(|c| c.is_ascii_digit())
        && exponent.parse().is_ok_and(|exponent: usize| exponent > fraction.len())
    {
        return Err(ParseError(format!(
            "the value `{}` was rounded by a spreadsheet; format the column as text and export it \
             again",
            printable(id)
        )));
    }
    Ok(())
}
