//! The lies that a response allows, and how each changes it.
//!
//! A lie is one edit of one field, in all elements of the lists around that field, and in every
//! response to one kind of request. The edits depend only on the field's type and value.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use kafka_protocol::ResponseError;
use serde::{Deserialize, Serialize};

use super::tree::Node;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Lie {
    /// The API, and its use if it has several, such as `Fetch/committed`.
    pub(super) request: String,
    /// The field, such as `.responses.partitions.high_watermark`. The whole response is `.`.
    pub(super) path: String,
    pub(super) edit: Edit,
}

impl Lie {
    pub(super) fn api(&self) -> &str {
        self.request.split('/').next().unwrap_or_default()
    }
}

impl fmt::Display for Lie {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} {:?}", self.request, self.path, self.edit)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum Edit {
    PlusOne,
    /// Spares negative numbers, which stand for none.
    MinusOne,
    /// A number has the value that it had before its last change.
    Stale,
    Set,
    Cleared,
    /// The last bit of a string, a UUID or bytes is flipped.
    Altered,
    LosesFirst,
    /// Spares a list with one element.
    LosesLast,
    RepeatsFirst,
    /// A success becomes an error that leaves the outcome of a write open.
    Fails,
    /// A successful write gets an error that says it had no effect.
    Rejected,
    /// An error that no retry would cure becomes a success.
    Succeeds,
    /// A write is not forwarded, and gets the response that it had in an honest run.
    Dropped,
}

/// The edits of single fields.
const FIELD_EDITS: [Edit; 12] = [
    Edit::PlusOne,
    Edit::MinusOne,
    Edit::Stale,
    Edit::Set,
    Edit::Cleared,
    Edit::Altered,
    Edit::LosesFirst,
    Edit::LosesLast,
    Edit::RepeatsFirst,
    Edit::Fails,
    Edit::Rejected,
    Edit::Succeeds,
];

/// The last value of each number in earlier responses, and the one before its last change.
#[derive(Clone, Default)]
pub(super) struct Memory(BTreeMap<(String, Vec<usize>), (i64, Option<i64>)>);

/// Where a field is in a response.
#[derive(Default)]
struct Position<'a> {
    path: String,
    indexes: Vec<usize>,
    /// The name of a lane, until the walk has entered the part of the response that belongs to it.
    awaited: Option<&'a str>,
}

impl Position<'_> {
    fn visit(&mut self, node: &mut Node, visitor: &mut dyn FnMut(&Self, &mut Node)) {
        let awaited = self.awaited;
        self.awaited.take_if(|name| node.names(name));
        match node {
            Node::Struct(fields) => {
                for (name, field) in fields {
                    let length = self.path.len();
                    self.path.extend([".", name]);
                    if self.awaited.is_none() || matches!(field, Node::List(_)) {
                        visitor(self, field);
                        self.visit(field, visitor);
                    }
                    self.path.truncate(length);
                }
            }
            Node::List(elements) => {
                let own =
                    elements.iter_mut().filter(|it| awaited.is_none_or(|name| it.names(name)));
                for (index, element) in own.enumerate() {
                    self.indexes.push(index);
                    if !matches!(element, Node::Struct(_)) {
                        self.path.push_str(".element");
                        visitor(self, element);
                        self.path.truncate(self.path.len() - ".element".len());
                    }
                    self.visit(element, visitor);
                    self.indexes.pop();
                }
            }
            _ => {}
        }
        self.awaited = awaited;
    }

    /// Returns `field` after `edit`, or `None` if that does not apply to it.
    fn edited(&self, field: &Node, edit: Edit, memory: &Memory) -> Option<Node> {
        let error = |it: ResponseError| Node::Number(it.code().into());
        let is_error = self.path.ends_with("error_code");
        Some(match (field, edit) {
            (Node::Number(0), Edit::Fails) if is_error => error(ResponseError::UnknownServerError),
            (Node::Number(0), Edit::Rejected) if is_error => error(ResponseError::PolicyViolation),
            (Node::Number(code), Edit::Succeeds) if is_error => {
                let error = ResponseError::try_from_code((*code).try_into().ok()?)?;
                let is_transient =
                    error.is_retriable() || error == ResponseError::ConcurrentTransactions;
                (!is_transient).then_some(Node::Number(0))?
            }
            _ if is_error => return None,
            (Node::Number(it), Edit::PlusOne) => Node::Number(it + 1),
            (Node::Number(it @ 0..), Edit::MinusOne) => Node::Number(it - 1),
            (Node::Number(_), Edit::Stale) => {
                Node::Number(memory.0.get(&(self.path.clone(), self.indexes.clone()))?.1?)
            }
            (Node::Flag(false), Edit::Set) => Node::Flag(true),
            (Node::Flag(true), Edit::Cleared) => Node::Flag(false),
            (Node::Text(text), Edit::Altered) => {
                let mut text = text.to_vec();
                *text.last_mut()? ^= 1;
                Node::Text(text.into())
            }
            (Node::List(all), Edit::LosesFirst | Edit::LosesLast | Edit::RepeatsFirst) => {
                let is_own = |index: &usize| self.awaited.is_none_or(|it| all[*index].names(it));
                let mut own = (0..all.len()).filter(is_own);
                let (first, mut all) = (own.next()?, all.clone());
                match edit {
                    Edit::LosesFirst => drop(all.remove(first)),
                    Edit::LosesLast => drop(all.remove(own.next_back()?)),
                    _ => all.insert(first, all[first].clone()),
                }
                Node::List(all)
            }
            _ => return None,
        })
    }
}

/// Visits each field. If the response is `shared` by several lanes, it visits only the list
/// elements that name this one, and those lists.
fn walk(response: &mut Node, shared: Option<&str>, mut visitor: impl FnMut(&Position, &mut Node)) {
    Position { awaited: shared, ..Position::default() }.visit(response, &mut visitor);
}

impl Memory {
    /// Notes the numbers in an honest response.
    pub(super) fn update(&mut self, response: &mut Node, shared: Option<&str>) {
        walk(response, shared, |position, field| {
            let Node::Number(value) = *field else { return };
            let key = (position.path.clone(), position.indexes.clone());
            let (last, stale) = self.0.entry(key).or_insert((value, None));
            if *last != value {
                *stale = Some(std::mem::replace(last, value));
            }
        });
    }

    /// Returns the path and edit of each lie that would change `response`.
    pub(super) fn possible(
        &self,
        response: &mut Node,
        shared: Option<&str>,
    ) -> BTreeSet<(String, Edit)> {
        let mut all = BTreeSet::new();
        walk(response, shared, |position, field| {
            let edits = FIELD_EDITS.into_iter();
            let edits = edits.filter(|edit| position.edited(field, *edit, self).is_some());
            all.extend(edits.map(|edit| (position.path.clone(), edit)));
        });
        all
    }

    /// Returns true if `lie` has changed `response`.
    pub(super) fn tell(&self, lie: &Lie, response: &mut Node, shared: Option<&str>) -> bool {
        let mut is_told = false;
        walk(response, shared, |position, field| {
            if position.path == lie.path
                && let Some(edited) = position.edited(field, lie.edit, self)
            {
                (*field, is_told) = (edited, true);
            }
        });
        is_told
    }
}
