//! The syntax of env files, as Docker Compose reads them.
//!
//! The dotenv crates have no line numbers, and quote the line in their errors. Here an error never
//! shows a value.

pub(crate) const EXPECTED_FORM: &str = "expected NAME=VALUE";
const BLANKS: [char; 2] = [' ', '\t'];

pub(crate) struct Assignment<'a> {
    /// The line on which it starts, counting from 1.
    pub(crate) line: usize,
    pub(crate) name: &'a str,
    pub(crate) value: Value,
}

/// A value without its quotes and its comment.
pub(crate) enum Value {
    /// It had single quotes.
    Literal(String),
    /// It may refer to variables.
    Template(String),
    /// The line has only a name, which takes its value from the environment.
    Inherited,
}

/// Returns the assignments in order, or the line and description of the first error.
pub(crate) fn assignments<'a>(
    text: &'a str,
    separators: &[char],
) -> Result<Vec<Assignment<'a>>, (usize, String)> {
    let (mut assignments, mut line, mut counted) = (Vec::new(), 1, 0);
    let mut rest = text.trim_start();
    while !rest.is_empty() {
        let start = text.len() - rest.len();
        line += text[counted..start].matches('\n').count();
        counted = start;
        if rest.starts_with('#') {
            rest = split_line(rest).1;
        } else {
            let (name, value, after) = assignment(rest, separators).map_err(|it| (line, it))?;
            assignments.push(Assignment { line, name, value });
            rest = after;
        }
        rest = rest.trim_start();
    }
    Ok(assignments)
}

/// Removes the shell's `export` from the start of a line.
pub(crate) fn without_export(line: &str) -> &str {
    let rest = line.strip_prefix("export").filter(|rest| rest.starts_with(BLANKS));
    rest.unwrap_or(line).trim_start_matches(BLANKS)
}

fn split_line(text: &str) -> (&str, &str) {
    text.split_once(['\n', '\r']).unwrap_or((text, ""))
}

fn is_at_line_end(text: &str) -> bool {
    matches!(split_line(text).0.trim().chars().next(), None | Some('#'))
}

/// Parses one variable, and returns its name, its value and the text after it.
fn assignment<'a>(text: &'a str, separators: &[char]) -> Result<(&'a str, Value, &'a str), String> {
    let text = without_export(text);
    let rest = text.trim_start_matches(|c: char| c.is_alphanumeric() || "_.-".contains(c));
    let name = &text[..text.len() - rest.len()];
    let rest = match rest.trim_start_matches(BLANKS).strip_prefix(separators) {
        Some(rest) if !name.is_empty() => rest,
        None if !name.is_empty() && is_at_line_end(rest) => {
            return Ok((name, Value::Inherited, rest));
        }
        _ => return Err(EXPECTED_FORM.to_owned()),
    };
    let unclosed = || format!("the value of {name} has an unclosed quote");
    let (value, rest) = match rest.trim_start_matches(BLANKS).split_at_checked(1) {
        Some(("'", rest)) => {
            let (value, rest) = rest.split_once('\'').ok_or_else(unclosed)?;
            (Value::Literal(value.to_owned()), rest)
        }
        Some(("\"", rest)) => {
            let (value, rest) = unescape(rest).ok_or_else(unclosed)?;
            (Value::Template(value), rest)
        }
        _ => {
            let line = split_line(rest).0;
            let comment = [" #", "\t#"].iter().filter_map(|start| line.find(start)).min();
            let (value, rest) = rest.split_at(comment.unwrap_or(line.len()));
            (Value::Template(value.trim().to_owned()), rest)
        }
    };
    if !is_at_line_end(rest) {
        return Err(format!("the value of {name} continues after its closing quote"));
    }
    Ok((name, value, rest))
}

/// Returns the text up to the closing double quote, and the text after it.
fn unescape(text: &str) -> Option<(String, &str)> {
    let (mut value, mut chars) = (String::new(), text.chars());
    loop {
        match chars.next()? {
            '"' => return Some((value, chars.as_str())),
            '\\' => match chars.next()? {
                'n' => value.push('\n'),
                'r' => value.push('\r'),
                't' => value.push('\t'),
                escaped @ ('"' | '\\') => value.push(escaped),
                other => value.extend(['\\', other]),
            },
            other => value.push(other),
        }
    }
}
