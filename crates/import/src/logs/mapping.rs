//! Decides which columns supply each field.
//!
//! Log platforms surround the application's fields with their own `id`, `offset` and `type`. The
//! object that contains the topic is taken to be the application's, and other columns are
//! interpreted relative to it.

use history::source::printable;

use crate::error::{ParseError, Parsed};
use crate::options::FieldRule;
use crate::text::{normalize, spelled};
use crate::vocabulary::field::Field;

/// Objects in which log platforms wrap an entry. Outside them, only time and client are used.
const ENVELOPES: &str = "result source attributes log message content raw line jsonpayload";
/// Objects in which applications group fields.
const GROUPS: &str = "kafka metadata recordmetadata mdc context extra fields data";

/// The columns of each field, for rows with one list of column names.
#[derive(Debug)]
pub(crate) struct Mapping {
    pub(crate) names: Vec<String>,
    /// The best candidates, indexed by field.
    columns: [Vec<usize>; Field::ALL.len()],
    /// Columns called `name`, in which the verifiable clients put the event.
    pub(crate) name_columns: Vec<usize>,
    /// True if the columns are those of `kcat -J`.
    pub(crate) is_kcat: bool,
    pub(crate) has_unused_columns: bool,
}

impl Mapping {
    pub(crate) fn new<'a>(names: impl Iterator<Item = &'a str>, rules: &[&FieldRule]) -> Self {
        let names: Vec<String> = names.map(str::to_owned).collect();
        let paths: Vec<Vec<String>> =
            names.iter().map(|name| name.split('.').map(normalize).collect()).collect();
        let all = || 0..names.len();
        let leaf = |column: usize| paths[column].last().map_or("", String::as_str);
        let stated = Field::ALL.map(|field| stated_columns(&names, field, rules));
        let anchor = [Field::Topic, Field::TopicPartition, Field::Event].iter().find_map(|field| {
            let by_name = all().filter(|column| field.precedence(leaf(*column)).is_some());
            let outermost = by_name.min_by_key(|column| paths[*column].len());
            stated[*field as usize].first().copied().or(outermost)
        });
        let scope = anchor.map_or(&[][..], |column| &paths[column][..paths[column].len() - 1]);
        let is_object = |column: usize| {
            let next = names.get(column + 1).and_then(|next| next.strip_prefix(&names[column]));
            next.is_some_and(|rest| rest.starts_with('.') && rest != ".keyword")
        };
        let columns = Field::ALL.map(|field| {
            if !stated[field as usize].is_empty() {
                return stated[field as usize].clone();
            }
            let may_be_object = matches!(field, Field::Value | Field::Key | Field::Error);
            let ranked: Vec<_> = all()
                .filter(|column| may_be_object || !is_object(*column))
                .filter(|column| field == Field::Key || !stated.iter().any(|s| s.contains(column)))
                .filter_map(|column| Some((rank(field, &paths[column], scope)?, column)))
                .collect();
            let top = ranked.iter().map(|(rank, _)| *rank).min();
            let best = ranked.iter().filter(|(rank, _)| Some(*rank) == top);
            let mut best: Vec<usize> = best.map(|(_, column)| *column).collect();
            // `message` may be log text and `id` may be a row number, so treat columns such as
            // `order_id` as equally likely sources of the record id.
            if let (Field::Value, &[only]) = (field, best.as_slice())
                && matches!(leaf(only), "message" | "id")
            {
                best.extend(all().filter(|column| *column != only && is_other_id(leaf(*column))));
            }
            best
        });
        let has = |name: &str| names.iter().any(|known| known == name);
        Self {
            name_columns: all().filter(|column| leaf(*column) == "name").collect(),
            is_kcat: columns[Field::Event as usize].is_empty()
                && ["topic", "offset", "key", "payload"].into_iter().all(has),
            has_unused_columns: all().any(|column| !columns.iter().any(|c| c.contains(&column))),
            columns,
            names,
        }
    }

    pub(crate) fn columns(&self, field: Field) -> &[usize] {
        &self.columns[field as usize]
    }

    /// Fails if a row lacks `field`, naming the columns that could supply it.
    pub(crate) fn require<T>(&self, field: Field, value: Option<T>) -> Parsed<T> {
        value.ok_or_else(|| self.missing(field))
    }

    pub(crate) fn missing(&self, field: Field) -> ParseError {
        let name = field.name();
        if !self.columns(field).is_empty() {
            return ParseError(format!("the {name} is missing"));
        }
        let fill =
            if field == Field::Value { String::new() } else { format!(" or --fill {name}=TEXT") };
        let found = quoted(self.names.iter());
        ParseError(format!("no column for the {name} among {found}; use --map {name}=COLUMN{fill}"))
    }
}

pub(crate) fn ambiguous<'a>(field: Field, names: impl Iterator<Item = &'a String>) -> ParseError {
    let field = field.name();
    ParseError(format!(
        "the {field} could be in any of the columns {}; choose with --map {field}=COLUMN",
        quoted(names)
    ))
}

fn quoted<'a>(names: impl Iterator<Item = &'a String>) -> String {
    const MAX_NAMES: usize = 50;
    let names = names.take(MAX_NAMES).map(|name| format!("`{}`", printable(name)));
    names.collect::<Vec<_>>().join(", ")
}

/// Returns true if `column` is called `name`, at any depth.
pub(crate) fn is_named(column: &str, name: &str) -> bool {
    let (column, name) = (spelled(column).to_lowercase(), name.to_lowercase());
    column.strip_suffix(&name).is_some_and(|parent| parent.is_empty() || parent.ends_with('.'))
}

fn stated_columns(names: &[String], field: Field, rules: &[&FieldRule]) -> Vec<usize> {
    let columns = |rule: &&FieldRule| match names.iter().position(|name| *name == rule.text) {
        Some(exact) => vec![exact],
        None => (0..names.len()).filter(|column| is_named(&names[*column], &rule.text)).collect(),
    };
    rules.iter().filter(|rule| rule.field == field).flat_map(columns).collect()
}

fn is_other_id(name: &str) -> bool {
    name.strip_suffix("id")
        .is_some_and(|of| !is_listed(" p t trace span thread group broker event", of))
        && Field::ALL.iter().all(|field| field.precedence(name).is_none())
}

fn is_listed(list: &str, name: &str) -> bool {
    list.split(' ').any(|known| known == name)
}

/// Ranks the column at `path` as a source of `field`. The lowest rank wins.
fn rank(field: Field, path: &[String], scope: &[String]) -> Option<(usize, usize)> {
    let shared = path.iter().zip(scope).take_while(|(a, b)| a == b).count();
    let name: String = path[shared..]
        .iter()
        .map(String::as_str)
        .skip_while(|segment| is_listed(GROUPS, segment))
        .collect();
    let precedence = field.precedence(&name)?;
    let exited = &scope[shared..];
    match field {
        // Rank all client columns equally, because host, pod and client id together identify a
        // client.
        Field::Client => Some((0, 0)),
        Field::Time | Field::Date => Some((exited.len(), precedence)),
        _ if exited.iter().any(|segment| is_listed(ENVELOPES, segment)) => None,
        _ => Some((precedence, exited.len())),
    }
}
