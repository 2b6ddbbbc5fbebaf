//! Applies edits to source text.
//!
//! All edits are located in the unmodified source and then nested, so that several bugs can edit
//! the same expression or parts of it.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::Range;

use crate::catalog::{Action, Definition};
use crate::error::{Error, Mismatch};
use crate::locate::{function_body, locate};
use crate::tokens::tokenize;

/// File contents by path relative to `crates/`.
pub(crate) type Sources = BTreeMap<String, String>;

/// Replaces `range` by `template`, in which `$0` is the replaced code with its nested splices.
struct Splice<'a> {
    bug: &'a str,
    range: Range<usize>,
    template: String,
}

/// Applies all edits whose path starts with `prefix`, or reports every one that does not apply.
pub(crate) fn patch(
    sources: &Sources,
    prefix: &str,
    bugs: &[Definition],
) -> Result<Sources, Error> {
    let tokens: BTreeMap<_, _> = sources.iter().map(|(path, it)| (path, tokenize(it))).collect();
    let tokens_of = |path| tokens.get(path).ok_or(Mismatch::NoFile);
    let mut splices: BTreeMap<&String, Vec<Splice<'_>>> = BTreeMap::new();
    let mut stale = Vec::new();
    for bug in bugs {
        let edits = bug.edits.iter().map(|edit| {
            let range = tokens_of(&edit.file).and_then(|file| locate(file, edit));
            (&edit.file, range, edit_template(bug, &edit.action))
        });
        let test = bug.test.iter().map(|test| {
            let body = tokens_of(&test.file).and_then(|file| function_body(file, &test.function));
            (&test.file, body.map(|body| body.end..body.end), test_template(bug, &test.function))
        });
        for (path, range, template) in edits.chain(test).filter(|it| it.0.starts_with(prefix)) {
            let others = splices.entry(path).or_default();
            match range.and_then(|range| check_nesting(range, others)) {
                Ok(range) => others.push(Splice { bug: &bug.name, range, template }),
                Err(mismatch) => stale.push(format!("{}: {path}: {mismatch}", bug.name)),
            }
        }
    }
    if !stale.is_empty() {
        return Err(Error::Stale(stale));
    }
    let patched = sources.iter().map(|(path, source)| {
        let mut splices = splices.remove(path).unwrap_or_default();
        // At one position, insertions come first, then outer ranges before inner ones.
        splices.sort_by_key(|it| (it.range.start, !it.range.is_empty(), Reverse(it.range.end)));
        (path.clone(), render(source, 0..source.len(), &splices))
    });
    Ok(patched.collect())
}

fn edit_template(bug: &Definition, action: &Action) -> String {
    let template = match action {
        Action::Replace { with, .. } => {
            format!("(if $on {{ {} }} else {{ $0 }})", with.replace("$0", "($0)"))
        }
        Action::Skip { .. } => "if !$on { $0 }".to_owned(),
        Action::Insert { insert, .. } => format!(" if $on {{ {insert} }} "),
        Action::Declare { declare, .. } => format!(" {declare} "),
    };
    template.replace("$on", &format!("crate::seeded::Bug::{}.is_on()", bug.variant()))
}

/// Returns a test that runs the test `function` with `bug` on and expects it to fail.
fn test_template(bug: &Definition, function: &str) -> String {
    format!(
        " #[test] #[should_panic] fn detects_{}() {{ \
         let _on = crate::seeded::Bug::{}.on_here(); {function}(); }}",
        bug.name.replace('-', "_"),
        bug.variant(),
    )
}

fn check_nesting(range: Range<usize>, others: &[Splice<'_>]) -> Result<Range<usize>, Mismatch> {
    let crosses =
        |a: &Range<usize>, b: &Range<usize>| a.start < b.start && b.start < a.end && a.end < b.end;
    match others.iter().find(|it| crosses(&range, &it.range) || crosses(&it.range, &range)) {
        Some(other) => Err(Mismatch::Overlap(other.bug.to_owned())),
        None => Ok(range),
    }
}

/// Returns `source[range]` with the sorted `splices` applied.
fn render(source: &str, range: Range<usize>, mut splices: &[Splice<'_>]) -> String {
    let mut output = String::new();
    let mut position = range.start;
    while let [outer, rest @ ..] = splices {
        let (nested, later) =
            rest.split_at(rest.partition_point(|it| it.range.start < outer.range.end));
        output += &source[position..outer.range.start];
        output += &outer.template.replace("$0", &render(source, outer.range.clone(), nested));
        (position, splices) = (outer.range.end, later);
    }
    output + &source[position..range.end]
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Applies one edit each for the bugs `a`, `b`, ... and abbreviates their switches.
    fn apply(source: &str, edits: &[&str]) -> Result<String, Error> {
        let bug = |(name, edit)| {
            let edit = format!("edit = [{{ file = 'x.rs', {edit} }}]");
            toml::from_str(&format!("name = '{name}'\ndescription = ''\n{edit}")).unwrap()
        };
        let bugs: Vec<Definition> = ('a'..).zip(edits).map(bug).collect();
        let patched = patch(&Sources::from([("x.rs".into(), source.into())]), "", &bugs)?;
        let short = patched["x.rs"].replace("crate::seeded::Bug::", "").replace(".is_on()", "");
        Ok(short.split_whitespace().collect::<Vec<_>>().join(" "))
    }

    #[test]
    fn edits_of_the_same_expression_compose() {
        let patched = apply("x", &["replace = 'x', with = '-$0'", "replace = 'x', with = 'y'"]);
        let inner = "(if B { y } else { x })";
        assert_eq!(patched.unwrap(), format!("(if A {{ -({inner}) }} else {{ {inner} }})"));
    }

    #[test]
    fn insertions_next_to_a_skipped_statement_stay_outside_it() {
        let edits = [
            "replace = 'x', with = 'y'",
            "skip = 'x.f();'",
            "before = 'x', insert = 'c();'",
            "after = 'f();', declare = 'let d;'",
        ];
        assert_eq!(
            apply("x.f();", &edits).unwrap(),
            "if C { c(); } if !B { (if A { y } else { x }).f(); } let d;"
        );
    }

    #[test]
    fn function_and_context_restrict_the_search() {
        let edits = [
            "function = 'f', within = '+ x', replace = 'x', with = '0'",
            "function = 'f', insert = 'b();'",
        ];
        assert_eq!(
            apply("fn f(); fn g() { 1 + x } fn f(x: [u8; 1]) { x + x }", &edits).unwrap(),
            "fn f(); fn g() { 1 + x } fn f(x: [u8; 1]) { if B { b(); } x + (if A { 0 } else { x }) }"
        );
    }

    #[test]
    fn every_stale_edit_is_reported() {
        let edits = [
            "skip = 'x; y;'",
            "skip = 'y; x;'",
            "skip = 'x;'",
            "skip = 'z;'",
            "function = 'f', skip = 'y;'",
        ];
        let Err(Error::Stale(stale)) = apply("x; y; x; // z;", &edits) else {
            panic!("expected stale edits")
        };
        let expected = [
            "b: x.rs: partially overlaps an edit of a",
            "c: x.rs: expected one match of `x;`, found 2",
            "d: x.rs: expected one match of `z;`, found 0",
            "e: x.rs: function `f` not found",
        ];
        assert_eq!(stale, expected);
    }
}
