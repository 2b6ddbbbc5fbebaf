//! Checks that the functions and tests that `crates/replication/README.md` lists for each rule
//! exist.

use std::fs;

use super::root;

/// A rule, the functions that enforce it, and its tests.
struct Row {
    rule: String,
    held: Vec<Place>,
    tested: Vec<Place>,
}

/// `path/of/file.rs:function`, relative to `crates/`.
struct Place {
    file: String,
    function: String,
}

fn places(line: &str) -> Vec<Place> {
    line.split('`')
        .filter_map(|code| {
            let (file, function) = code.split_once(".rs:")?;
            Some(Place { file: format!("crates/{file}.rs"), function: function.to_owned() })
        })
        .collect()
}

/// Parses the entries, each of which starts with its rule in bold: `**R1.**`.
fn rows() -> Vec<Row> {
    let page = fs::read_to_string(root().join("crates/replication/README.md")).expect("the rules");
    let entries = page.split("\n**").filter_map(|entry| entry.split_once(".** "));
    entries
        .map(|(rule, text)| {
            let listed = |label| text.lines().find(|line| line.starts_with(label)).map(places);
            Row {
                rule: rule.to_owned(),
                held: listed("- Code:").unwrap_or_default(),
                tested: listed("- Tests:").unwrap_or_default(),
            }
        })
        .collect()
}

/// Returns the file's text if it declares the function. Only the name after the last `::` is
/// matched.
fn declares(place: &Place) -> Result<String, String> {
    let path = root().join(&place.file);
    let text = fs::read_to_string(&path).map_err(|error| format!("{}: {error}", path.display()))?;
    let name = place.function.rsplit("::").next().unwrap_or_default();
    let declared = text.lines().any(|line| {
        line.split("fn ").nth(1).is_some_and(|rest| {
            rest.strip_prefix(name).is_some_and(|rest| rest.starts_with(['(', '<']))
        })
    });
    if declared { Ok(text) } else { Err(format!("{} has no function {name}", place.file)) }
}

#[test]
fn every_rule_lists_code_and_tests() {
    let rows = rows();
    let rules: Vec<&str> = rows.iter().map(|row| row.rule.as_str()).collect();
    let replication = (1..=36).map(|number| format!("R{number}"));
    let transactions = (1..=16).map(|number| format!("T{number}"));
    let groups = (1..=9).map(|number| format!("G{number}"));
    let expected: Vec<String> = replication.chain(transactions).chain(groups).collect();
    assert_eq!(rules, expected, "one entry per rule, in order");
    for row in &rows {
        assert!(!row.held.is_empty(), "{}: no code", row.rule);
        assert!(!row.tested.is_empty(), "{}: no test", row.rule);
    }
}

#[test]
fn functions_and_tests_listed_for_each_rule_exist() {
    let mut problems = Vec::new();
    for row in rows() {
        for place in &row.held {
            match declares(place) {
                Err(problem) => problems.push(format!("{}: {problem}", row.rule)),
                Ok(text) if !text.contains(&row.rule) => {
                    problems.push(format!("{}: {} does not cite it", row.rule, place.file));
                }
                Ok(_) => {}
            }
        }
        for place in &row.tested {
            match declares(place) {
                Err(problem) => problems.push(format!("{}: {problem}", row.rule)),
                Ok(text) if !is_test(&text, &place.function) => {
                    problems.push(format!("{}: {} is not a test", row.rule, place.function));
                }
                Ok(_) => {}
            }
        }
    }
    assert!(problems.is_empty(), "{}", problems.join("\n"));
}

/// Returns true if `function` has a test attribute, including inside `proptest!`.
fn is_test(text: &str, function: &str) -> bool {
    let lines: Vec<&str> = text.lines().map(str::trim).collect();
    lines.iter().enumerate().any(|(number, line)| {
        line.contains(&format!("fn {function}("))
            && lines[..number]
                .iter()
                .rev()
                .take_while(|above| !above.is_empty() && !above.ends_with('}'))
                .any(|above| above.starts_with("#[test]") || above.starts_with("#[tokio::test"))
    })
}
