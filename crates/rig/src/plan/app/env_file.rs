//! Resolves the variables of an application's env file.
//!
//! The dotenv crates replace an unknown `$NAME` with nothing, which corrupts passwords. Here only
//! `${NAME}` is a reference.

use std::collections::BTreeMap;

use cluster::{Part, Syntax};

use crate::plan::syntax::env_file::{Assignment, EXPECTED_FORM, Value, assignments};
use crate::plan::syntax::secrets;

type Variables = BTreeMap<String, String>;

/// Adds the file's variables. An error has the line on which its variable starts.
pub(super) fn parse(text: &str, variables: &mut Variables) -> Result<(), (usize, String)> {
    for Assignment { line, name, value } in assignments(text, &['='])? {
        let value = match value {
            Value::Literal(text) => Ok(text),
            Value::Template(text) => interpolate(&text, variables),
            Value::Inherited => Err(EXPECTED_FORM.to_owned()),
        };
        variables.insert(name.to_owned(), value.map_err(|reason| (line, reason))?);
    }
    Ok(())
}

/// Replaces `${NAME}` and `${NAME:-DEFAULT}` with earlier variables, and resolves a secret.
fn interpolate(value: &str, variables: &Variables) -> Result<String, String> {
    if let Some(variable) = secrets::variable(value) {
        let secret = secrets::resolve(value).map(|secret| secret.expose().to_owned());
        return secret.ok_or_else(|| format!("the variable {variable} is not set"));
    }
    let parts = Syntax::DOLLAR.split(value).into_iter().map(|part| match part {
        Part::Literal(text) => Some(text),
        Part::Unclosed(_) => None,
        Part::Placeholder(name) => match name.split_once(":-") {
            Some((name, default)) => {
                Some(variables.get(name).filter(|it| !it.is_empty()).map_or(default, |it| it))
            }
            None => variables.get(name).map(String::as_str),
        },
    });
    let unknown = "`${NAME}` must name an earlier variable; a value in single quotes is literal";
    parts.collect::<Option<String>>().ok_or_else(|| unknown.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn value(text: &str) -> Result<String, (usize, String)> {
        let mut variables = Variables::new();
        parse(&format!("# it's a comment\nB=b\n\n{text}\nC=c"), &mut variables)?;
        assert_eq!(variables["C"], "c");
        Ok(variables["A"].clone())
    }

    #[test]
    fn values_are_unquoted_and_interpolated() {
        for (text, expected) in [
            ("A=", ""),
            ("A= # none", ""),
            ("export A = -Xmx1g -Da=b # flags", "-Xmx1g -Da=b"),
            ("A=épa$$#word$B", "épa$$#word$B"),
            ("A='${B} \\n\n2' # c", "${B} \\n\n2"),
            (r#"A="${B}\n\"${D:-d}\" #""#, "b\n\"d\" #"),
        ] {
            assert_eq!(value(text).unwrap(), expected);
        }
    }

    #[test]
    fn error_has_the_line_and_not_the_value() {
        for text in ["A: hunter2", "hunter2", "A='hunter2", "A=\"a\"hunter2", "A=${hunter2}"] {
            let (line, reason) = value(text).unwrap_err();
            assert!(line == 4 && !reason.contains("hunter2"), "{text}: {line}: {reason}");
        }
    }
}
