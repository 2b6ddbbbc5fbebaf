//! Environment variables, and the env files that set them.

use std::collections::BTreeMap;

use super::interpolation::{Lookup, Resolved, interpolate};
use crate::plan::options::config_file::source::{Host, Location, Source};
use crate::plan::syntax::env_file::{Assignment, Value, assignments};

#[derive(Clone)]
pub(super) struct Variable {
    pub(super) at: Location,
    pub(super) name: String,
    pub(super) value: Resolved,
}

impl Variable {
    /// Returns the value for a reference to this variable.
    pub(super) fn substitute(&self) -> Resolved {
        let own = || format!("from ${} ({})", self.name, self.at);
        Resolved { origin: self.value.origin.clone().or_else(|| Some(own())), ..self.value.clone() }
    }
}

pub(super) fn from_environment(host: &dyn Host, name: &str) -> Option<Resolved> {
    let origin = Some(format!("from ${name} in the environment"));
    Some(Resolved { text: host.variable(name)?, is_incomplete: false, origin })
}

/// Returns the variables of an env file in order. A reference is to `first`, an earlier line, or else
/// `last`.
pub(super) fn read_env_file(
    source: Source<'_>,
    text: &str,
    (first, last): (Lookup<'_>, Lookup<'_>),
) -> Result<Vec<Variable>, String> {
    let assignments =
        assignments(text, &['=', ':']).map_err(|(line, reason)| source.error(line, reason))?;
    let mut variables: Vec<Variable> = Vec::new();
    let mut positions: BTreeMap<&str, usize> = BTreeMap::new();
    for Assignment { line, name, value } in assignments {
        let lookup = |name: &str| {
            let earlier = || positions.get(name).map(|it| variables[*it].substitute());
            first(name).or_else(earlier).or_else(|| last(name))
        };
        let value = match value {
            Value::Literal(text) => Resolved::literal(&text),
            Value::Template(text) => interpolate(&text, &lookup),
            // `export NAME` after an assignment does not change it.
            Value::Inherited if positions.contains_key(name) => continue,
            Value::Inherited => lookup(name).unwrap_or_else(Resolved::unset),
        };
        positions.insert(name, variables.len());
        variables.push(Variable { at: source.at(line), name: name.to_owned(), value });
    }
    Ok(variables)
}
