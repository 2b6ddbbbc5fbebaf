//! Reads JSON Lines, which may be mixed with other output.

use super::parser::{RowParser, skip};
use crate::container::cells::{Cells, Object, find_object};
use crate::container::document::malformed;
use crate::error::{ImportError, Parsed};
use crate::source::Lines;

pub(crate) fn read_lines(
    mut lines: Lines<'_>,
    parser: &mut RowParser<'_>,
) -> Result<(), ImportError> {
    let mut cells = Cells::default();
    while lines.advance()? {
        let (line, is_last) = (lines.number, lines.is_last());
        let mut next = find_object(&lines.text);
        if next.is_none() {
            parser.add_text(line, &lines.text);
        }
        while let Some(json) = next.take() {
            let prefix = lines.text[..lines.text.len() - json.len()].trim();
            match Object::parse(json) {
                Ok((object, rest)) => {
                    cells.clear();
                    push_entry(&mut cells, &object, prefix, lines.docker_time.as_deref())
                        .and_then(|()| parser.add(line, &cells))
                        .map_err(|error| lines.error(error))?;
                    next = find_object(rest);
                }
                Err(error) if error.is_eof() && is_last => {
                    skip(&mut parser.file, line, "truncated last line");
                }
                Err(error)
                    if prefix.is_empty()
                        || json.contains("\"topic")
                        || json.contains("\"name\"") =>
                {
                    return Err(lines.error(malformed(&error)));
                }
                Err(_) => parser.add_text(line, &lines.text),
            }
        }
    }
    Ok(())
}

fn push_entry(
    cells: &mut Cells,
    object: &Object<'_>,
    prefix: &str,
    docker_time: Option<&str>,
) -> Parsed<()> {
    cells.push_object(object)?;
    // `docker compose logs` prefixes each line with its container.
    if let Some(container) = prefix.strip_suffix('|').filter(|name| !name.trim().contains(' ')) {
        cells.push("container", container)?;
    } else if !prefix.is_empty() {
        // The prefix may name a host, so it counts as an unused column.
        cells.push("(prefix)", "")?;
    }
    // Add Docker's timestamp as `date`, which is used only if the entry has no timestamp of its
    // own.
    docker_time
        .filter(|_| object.get("date").is_none())
        .map_or(Ok(()), |time| cells.push("date", time))
}
