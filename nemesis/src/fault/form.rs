//! Syntax patterns for fault steps, such as `throttle NODES to RATE`.
//!
//! Lowercase tokens are literals and uppercase tokens are placeholders. `NODES` and `ENDS` (nodes
//! or clients) take comma-separated selectors, and `KEY` takes a partition. The fault parses all
//! other placeholders itself. Brackets mark an optional clause: `fill-disk NODES [but SIZE]`.

use std::fmt;

use history::Key;

use super::args::SharedArgs;
use crate::nodes::selector::{Selector, ends, fault_nodes, key_of};

/// The syntax and parser of one fault step.
pub struct StepForm {
    /// Literals and placeholders, starting with the verb.
    pub pattern: &'static str,
    /// Converts the matched words to the fault's typed arguments.
    pub(crate) read: fn(&Matches) -> Result<SharedArgs, String>,
}

/// The words matched by a pattern's placeholders, in order. They exist only during parsing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Matches {
    /// Matches for `NODES` and `ENDS`.
    pub(crate) who: Vec<Vec<Selector>>,
    /// Argument for `KEY`.
    pub(crate) key: Option<Key>,
    /// Unparsed, fault-specific arguments for all other placeholders.
    pub(crate) words: Vec<String>,
    /// The placeholder of each entry of `words`.
    placeholders: Vec<String>,
}

impl Matches {
    /// Returns the argument for a `KEY` outside an optional clause.
    pub(crate) fn required_key(&self) -> Result<Key, String> {
        self.key.clone().ok_or_else(|| "the step names no partition".to_owned())
    }

    /// Returns the fault-specific argument for `placeholder`, unless its clause was omitted.
    pub(crate) fn named(&self, placeholder: &str) -> Option<&str> {
        self.placeholders.iter().position(|name| name == placeholder).map(|index| self.word(index))
    }

    /// Returns the fault-specific argument at `index`, or an empty string if it is absent.
    pub(crate) fn word(&self, index: usize) -> &str {
        self.words.get(index).map_or("", String::as_str)
    }
}

impl StepForm {
    /// Returns the first token of the pattern.
    pub(crate) fn verb(&self) -> &'static str {
        self.pattern.split(' ').next().unwrap_or_default()
    }

    /// Extracts the arguments from `words`. Returns `None` if they do not match the pattern.
    ///
    /// A placeholder consumes all tokens up to the next literal. If another placeholder follows, it
    /// consumes one token, or a whole selector list in the case of `NODES`.
    pub(crate) fn args(&self, words: &[&str]) -> Option<Result<Matches, String>> {
        args(self.pattern, words)
    }
}

fn args(pattern: &str, words: &[&str]) -> Option<Result<Matches, String>> {
    if let Some((before, rest)) = pattern.split_once(" [") {
        let (optional, after) = rest.split_once(']').unwrap_or((rest, ""));
        // Try the optional clause first, or the preceding placeholder would consume its tokens.
        return args(&format!("{before} {optional}{after}"), words)
            .or_else(|| args(&format!("{before}{after}"), words));
    }
    let mut found = Vec::new();
    let mut rest = words;
    let mut pattern = pattern.split(' ').peekable();
    while let Some(part) = pattern.next() {
        if !is_placeholder(part) {
            let (first, after) = rest.split_first()?;
            rest = (*first == part).then_some(after)?;
            continue;
        }
        let length = match pattern.peek() {
            None => rest.len(),
            Some(next) if is_placeholder(next) => match part {
                "NODES" => names(rest),
                _ => 1,
            },
            Some(next) => rest.iter().position(|word| word == next)?,
        };
        let (here, after) = rest.split_at_checked(length)?;
        found.push((part, here));
        rest = after;
    }
    rest.is_empty().then(|| parse_args(&found))
}

/// Returns the number of leading tokens that form a list of node selectors.
fn names(words: &[&str]) -> usize {
    let are_all =
        |count: &usize| words.get(*count) != Some(&",") && fault_nodes(&words[..*count]).is_ok();
    (1..=words.len()).find(are_all).unwrap_or(1)
}

fn parse_args(found: &[(&str, &[&str])]) -> Result<Matches, String> {
    let mut args = Matches::default();
    for (placeholder, words) in found {
        match *placeholder {
            "NODES" => args.who.push(fault_nodes(words)?),
            "ENDS" => args.who.push(ends(words)?),
            "KEY" => args.key = Some(key_of(&words.join(" "))?),
            _ => {
                args.words.push(words.join(" "));
                args.placeholders.push((*placeholder).to_owned());
            }
        }
    }
    Ok(args)
}

fn is_placeholder(part: &str) -> bool {
    part.chars().all(|letter| letter.is_ascii_uppercase())
}

impl fmt::Debug for StepForm {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.pattern)
    }
}

#[cfg(test)]
mod tests {
    use cluster::NodeName;

    use super::*;

    fn args(pattern: &'static str, text: &str) -> Option<Result<Matches, String>> {
        let form = StepForm { pattern, read: |_| Err(String::new()) };
        form.args(&text.split(' ').collect::<Vec<_>>())
    }

    #[test]
    fn placeholder_ends_at_next_literal() {
        let all = "hold SIDE MESSAGE from NODES to NODES [after N]";
        let found = args(all, "hold requests Fetch from n1 , n2 to all after 3").unwrap().unwrap();
        assert_eq!(found.words, ["requests", "Fetch", "3"]);
        let node = |id| Selector::Node(NodeName::new(id));
        assert_eq!(found.who, [vec![node(1), node(2)], vec![Selector::All]]);
    }

    #[test]
    fn nodes_before_another_placeholder_can_span_several_tokens() {
        for (who, count) in
            [("n1", 1), ("n1 , n2", 2), ("leader of t-0", 1), ("followers of t-0 , n3", 2)]
        {
            let text = format!("crash {who} before rename of *.log");
            let found = args("crash NODES SIDE CALL of FILE", &text).unwrap().unwrap();
            assert_eq!(found.who[0].len(), count, "{text}");
            assert_eq!(found.words, ["before", "rename", "*.log"]);
        }
    }

    #[test]
    fn pattern_requires_all_literals_outside_optional_clause() {
        assert_eq!(args("kill NODES", "stop n1"), None);
        assert_eq!(args("fill-disk NODES but SIZE", "fill-disk n1"), None);
        let optional = "fill-disk NODES [but SIZE]";
        assert_eq!(args(optional, "fill-disk n1").unwrap().unwrap().words, [""; 0]);
        assert_eq!(args(optional, "fill-disk n1 but 1KiB").unwrap().unwrap().words, ["1KiB"]);
        assert!(args("kill NODES", "kill clients").unwrap().is_err());
    }
}
