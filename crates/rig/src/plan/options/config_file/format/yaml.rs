//! Builds trees with line numbers from the events of a YAML parser.
//!
//! Scalars stay text, because that is what Kafka gets. An alias shares the node of its anchor, and a
//! merge key (`<<`) adds the entries that its mapping lacks, from the first source that has them.
//!
//! A few lines of aliases can stand for billions of nodes. Each node therefore knows its size and
//! depth with all aliases expanded, and both are limited while the tree is built.

use std::collections::BTreeMap;
use std::rc::Rc;

use saphyr_parser::{Event, Parser, ScalarStyle, ScanError, StrInput, Tag};

use crate::plan::options::config_file::source::Source;

/// The number of nodes that all aliases of a file may add.
const MAX_ALIASED_NODES: usize = 100_000;
const MAX_DEPTH: usize = 100;
/// A scalar counts as one more node for each such part of its text.
pub(super) const BYTES_PER_NODE: usize = 64;

pub(super) struct Node {
    pub(super) line: usize,
    pub(super) kind: Kind,
    /// The number of nodes in this tree.
    pub(super) size: usize,
    depth: usize,
    /// True if this tree has one of Compose's tags `!override` and `!reset`.
    pub(super) has_merge_tag: bool,
}

pub(super) enum Kind {
    Null,
    Scalar(String),
    Sequence(Vec<Rc<Node>>),
    Mapping(Vec<Entry>),
}

#[derive(Clone)]
pub(super) struct Entry {
    /// The line of the key. The value may be an alias of a node elsewhere.
    pub(super) line: usize,
    pub(super) key: Rc<str>,
    pub(super) value: Rc<Node>,
}

impl Node {
    fn new(line: usize, kind: Kind, tag: Option<&Tag>) -> Self {
        let (children, bytes): (Vec<&Rc<Self>>, usize) = match &kind {
            Kind::Null => (Vec::new(), 0),
            Kind::Scalar(text) => (Vec::new(), text.len()),
            Kind::Sequence(items) => (items.iter().collect(), 0),
            Kind::Mapping(entries) => (
                entries.iter().map(|it| &it.value).collect(),
                entries.iter().map(|it| it.key.len()).sum(),
            ),
        };
        let size = 1 + bytes / BYTES_PER_NODE + children.iter().map(|it| it.size).sum::<usize>();
        let depth = 1 + children.iter().map(|it| it.depth).max().unwrap_or(0);
        let has_merge_tag = tag
            .is_some_and(|it| matches!(it.suffix.as_str(), "override" | "reset"))
            || children.iter().any(|it| it.has_merge_tag);
        Self { line, kind, size, depth, has_merge_tag }
    }

    pub(super) fn text(&self) -> Option<&str> {
        if let Kind::Scalar(text) = &self.kind { Some(text) } else { None }
    }

    /// Returns the entries of a mapping, and none for another node.
    pub(super) fn entries(&self) -> &[Entry] {
        if let Kind::Mapping(entries) = &self.kind { entries } else { &[] }
    }

    /// Returns the items of a sequence. Another value stands for a sequence of itself.
    pub(super) fn items(&self) -> Vec<&Self> {
        match &self.kind {
            Kind::Null => Vec::new(),
            Kind::Sequence(items) => items.iter().map(AsRef::as_ref).collect(),
            _ => vec![self],
        }
    }

    /// Returns the value under keys that `/` separates.
    pub(super) fn get(&self, path: &str) -> Option<&Self> {
        path.split('/').try_fold(self, |node, key| {
            node.entries().iter().find(|it| *it.key == *key).map(|it| it.value.as_ref())
        })
    }

    pub(super) fn text_at(&self, path: &str) -> Option<&str> {
        self.get(path)?.text()
    }
}

/// Returns the documents that are not empty. An error never quotes the text.
pub(super) fn parse(source: Source<'_>, text: &str) -> Result<Vec<Rc<Node>>, String> {
    let text = without_surrogates(text);
    let mut builder =
        Builder { parser: Parser::new_from_str(&text), anchors: BTreeMap::new(), aliased: 0 };
    builder.documents().map_err(|(line, reason)| {
        // The parser notices an open quote or bracket only at the end.
        let line = line.min(text.lines().count());
        let hint = hint(&text, line).map_or_default(|it| format!("; {it}"));
        source.error(line, format!("{reason}{hint}"))
    })
}

/// Replaces the escapes of UTF-16 surrogates, which JSON allows and YAML does not. No applicable
/// value has such a character.
fn without_surrogates(text: &str) -> String {
    let mut parts = text.split(r"\u");
    let mut result = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let unit = part.get(..4).and_then(|digits| u16::from_str_radix(digits, 16).ok());
        result.extend(match unit {
            Some(0xd800..=0xdfff) => [r"\ufffd", &part[4..]],
            _ => [r"\u", part],
        });
    }
    result
}

/// Returns the likely fix for an error on `line`, which the parser's message would not suggest.
fn hint(text: &str, line: usize) -> Option<&'static str> {
    let last = text.lines().take(line).last().unwrap_or_default();
    if last.starts_with("```") {
        Some("remove the Markdown fence")
    } else if text.lines().any(is_template) {
        Some("render a template first, as with `helm template`")
    } else if text.trim_start().starts_with(['{', '[']) {
        text.lines().any(|it| it.trim_start().starts_with("//")).then_some("JSON has no comments")
    } else if last.starts_with("apiVersion:") {
        Some("separate resources with a line of `---`")
    } else if last.trim_start_matches(' ').starts_with('\t') {
        Some("indent with spaces, not tabs")
    } else {
        let has_nbsp = text.lines().take(line).any(|it| it.contains('\u{a0}'));
        has_nbsp.then_some("replace the no-break spaces (U+00A0) with spaces")
    }
}

/// Returns true if a key or a value starts with a placeholder of Helm or Jinja.
fn is_template(line: &str) -> bool {
    let line = line.trim_start();
    line.starts_with("{{") || line.starts_with("{%") || line.contains(": {{")
}

/// A line and a description.
type Error = (usize, String);

struct Builder<'a> {
    parser: Parser<'a, StrInput<'a>>,
    anchors: BTreeMap<usize, Rc<Node>>,
    aliased: usize,
}

impl Builder<'_> {
    fn documents(&mut self) -> Result<Vec<Rc<Node>>, Error> {
        let mut documents = self.nodes(0)?;
        documents.retain(|it| !matches!(it.kind, Kind::Null));
        Ok(documents)
    }

    /// Builds the nodes up to the end of the enclosing collection or stream.
    fn nodes(&mut self, depth: usize) -> Result<Vec<Rc<Node>>, Error> {
        let mut nodes = Vec::new();
        while let Some(next) = self.parser.next() {
            let (event, span) = next.map_err(|error| syntax_error(&error))?;
            let line = span.start.line();
            let too_deep =
                || (line, format!("the YAML is nested more than {MAX_DEPTH} levels deep"));
            let (kind, anchor, tag) = match event {
                Event::SequenceEnd | Event::MappingEnd | Event::StreamEnd => break,
                _ if depth > MAX_DEPTH => return Err(too_deep()),
                Event::Alias(anchor) => {
                    nodes.push(self.alias(line, anchor)?);
                    continue;
                }
                Event::Scalar(text, style, anchor, tag) => (scalar(&text, style), anchor, tag),
                Event::SequenceStart(anchor, tag) => {
                    (Kind::Sequence(self.nodes(depth + 1)?), anchor, tag)
                }
                Event::MappingStart(anchor, tag) => {
                    (mapping(&self.nodes(depth + 1)?)?, anchor, tag)
                }
                _ => continue,
            };
            let node = Rc::new(Node::new(line, kind, tag.as_deref()));
            if node.depth > MAX_DEPTH {
                return Err(too_deep());
            }
            if anchor != 0 {
                self.anchors.insert(anchor, Rc::clone(&node));
            }
            nodes.push(node);
        }
        Ok(nodes)
    }

    fn alias(&mut self, line: usize, anchor: usize) -> Result<Rc<Node>, Error> {
        let inside = || (line, "invalid YAML: an alias is inside its own anchor".to_owned());
        let node = self.anchors.get(&anchor).ok_or_else(inside)?;
        self.aliased += node.size;
        if self.aliased > MAX_ALIASED_NODES {
            return Err((line, format!("aliases expand to more than {MAX_ALIASED_NODES} nodes")));
        }
        Ok(Rc::clone(node))
    }
}

fn syntax_error(error: &ScanError) -> Error {
    // One message quotes a character, which may start a password.
    let info = match error.info().split(": `").next().unwrap_or_default() {
        info if info.starts_with("simple key expect") => {
            "this line or the one before it lacks the `: ` of `key: value`"
        }
        info => info,
    };
    (error.marker().line(), format!("invalid YAML: {info}"))
}

fn scalar(text: &str, style: ScalarStyle) -> Kind {
    match text {
        "" | "~" | "null" | "Null" | "NULL" if style == ScalarStyle::Plain => Kind::Null,
        _ => Kind::Scalar(text.to_owned()),
    }
}

/// Builds a mapping from alternating keys and values.
fn mapping(nodes: &[Rc<Node>]) -> Result<Kind, Error> {
    let (mut entries, mut merged, mut lines) = (Vec::new(), Vec::new(), BTreeMap::new());
    for [key, value] in nodes.as_chunks().0 {
        let line = key.line;
        let key = match &key.kind {
            Kind::Scalar(text) => text.as_str(),
            Kind::Null => "null",
            _ => return Err((line, "invalid YAML: a key is not a string".to_owned())),
        };
        if key == "<<" {
            if !value.items().iter().all(|it| matches!(it.kind, Kind::Mapping(_))) {
                return Err((line, "invalid YAML: `<<` can merge only mappings".to_owned()));
            }
            merged.extend(value.items().into_iter().flat_map(Node::entries));
        } else if let Some(first) = lines.insert(key, line) {
            return Err((line, format!("invalid YAML: line {first} already has this key")));
        } else {
            entries.push(Entry { line, key: key.into(), value: Rc::clone(value) });
        }
    }
    entries
        .extend(merged.into_iter().filter(|it| lines.insert(&it.key, it.line).is_none()).cloned());
    Ok(Kind::Mapping(entries))
}
