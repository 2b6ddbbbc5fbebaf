//! Reads the output of `kafka-console-consumer` with `print.partition` and `print.offset`.

use super::parser::{CONSOLE, RowParser};
use crate::container::cells::Cells;
use crate::error::{ImportError, Parsed};
use crate::source::Lines;

/// Returns true if `line` is a record with its partition or offset.
pub(crate) fn is_record(line: &str) -> bool {
    let is_position = |part: &str| {
        let number = part.strip_prefix("Partition:").or_else(|| part.strip_prefix("Offset:"));
        number.is_some_and(|number| number.parse::<i64>().is_ok())
    };
    line.split('\t').take(2).any(is_position)
}

pub(crate) fn read(mut lines: Lines<'_>, parser: &mut RowParser<'_>) -> Result<(), ImportError> {
    parser.format = CONSOLE;
    let mut cells = Cells::default();
    while lines.advance()? {
        if is_record(&lines.text) {
            let added =
                split(&lines.text, &mut cells).and_then(|()| parser.add(lines.number, &cells));
            added.map_err(|error| lines.error(error))?;
        } else {
            parser.add_text(lines.number, &lines.text);
        }
    }
    Ok(())
}

/// Splits a line into its labelled parts, which are followed by headers, key and value. Only the
/// value is used, because the output does not say whether headers or the key were printed.
fn split(line: &str, cells: &mut Cells) -> Parsed<()> {
    cells.clear();
    cells.push("event", "read")?;
    // Add an empty top-level topic, so that the column mapping does not use a `topic` field inside
    // a JSON record value.
    cells.push("topic", "")?;
    let (labels, value) = line.rsplit_once('\t').unwrap_or((line, ""));
    for label in labels.split('\t').take(3) {
        if let Some((name @ ("Partition" | "Offset"), number)) = label.split_once(':') {
            cells.push(name, number)?;
        }
    }
    if is_record(value) { Ok(()) } else { cells.push("value", value) }
}
