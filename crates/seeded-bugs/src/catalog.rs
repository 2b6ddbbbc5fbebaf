//! The bug definitions in `bugs/`.

use serde::Deserialize;

use crate::error::Error;

macro_rules! embed {
    ($($name:literal),*) => {
        &[$(($name, include_str!(concat!("../bugs/", $name, ".toml")))),*]
    };
}

/// The name and contents of each subsystem's file.
const FILES: &[(&str, &str)] = embed![
    "compaction",
    "controller",
    "coordinator",
    "log",
    "metadata",
    "partition",
    "producers",
    "quorum",
    "replica",
    "server",
    "transactions"
];

/// One seeded bug.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Definition {
    /// The name used in `seeded.bugs` and `prove --bugs`.
    pub name: String,
    /// The incorrect behavior, as a lowercase clause.
    pub description: String,
    /// The rule that the bug violates, such as `R7` or `T12`.
    pub rule: Option<String>,
    /// Scenarios written to expose the bug, most effective first.
    #[serde(default)]
    pub scenarios: Vec<String>,
    /// `highwater test` flags for random schedules, if the defaults of `prove` do not fit.
    pub flags: Option<String>,
    /// The reason why the bug has no externally visible effect, if it has none.
    pub unobservable: Option<String>,
    variant: Option<String>,
    pub(crate) test: Option<UnitTest>,
    #[serde(rename = "edit")]
    pub(crate) edits: Vec<Edit>,
}

impl Definition {
    /// Returns the bug's variant of `replication::seeded::Bug`: by default, its name in camel case.
    pub(crate) fn variant(&self) -> String {
        let capitalize = |word: &str| {
            let (first, rest) = word.split_at_checked(1).unwrap_or(("", word));
            first.to_uppercase() + rest
        };
        self.variant.clone().unwrap_or_else(|| self.name.split('-').map(capitalize).collect())
    }
}

/// A unit test that must fail while the bug is on.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct UnitTest {
    pub(crate) file: String,
    pub(crate) function: String,
}

/// A change to one source file.
#[derive(Debug, Deserialize)]
pub(crate) struct Edit {
    /// Path relative to `crates/`.
    pub(crate) file: String,
    /// Restricts the search to the bodies of functions with this name.
    pub(crate) function: Option<String>,
    /// Restricts the search further, to this surrounding code.
    pub(crate) within: Option<String>,
    #[serde(flatten)]
    pub(crate) action: Action,
}

#[derive(Debug, Deserialize)]
#[serde(untagged, deny_unknown_fields)]
pub(crate) enum Action {
    /// Evaluates `with` instead of the expression `replace`.
    Replace { replace: String, with: String },
    /// Skips statements.
    Skip { skip: String },
    /// Runs extra statements, by default at the start of the function.
    Insert { insert: String, before: Option<String>, after: Option<String> },
    /// Adds supporting code, such as a field, that is present whether or not the bug is on.
    Declare { declare: String, before: Option<String>, after: Option<String> },
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    bug: Vec<Definition>,
}

/// Returns all bugs: rule violations in rule order, then others with a scenario, then the rest.
pub fn catalog() -> Result<Vec<Definition>, Error> {
    let mut bugs = Vec::new();
    for (name, text) in FILES {
        let file: File = toml::from_str(text).map_err(|error| Error::Parse(name, error.into()))?;
        bugs.extend(file.bug);
    }
    bugs.sort_by_key(|bug| {
        let rule = bug.rule.as_ref().and_then(|rule| rule.strip_prefix('R')?.parse().ok());
        (rule.unwrap_or(u32::MAX), bug.scenarios.is_empty())
    });
    Ok(bugs)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_catalog_file_is_embedded() {
        for entry in std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/bugs")).unwrap() {
            let path = entry.unwrap().path();
            let stem = path.file_stem().unwrap();
            assert!(FILES.iter().any(|(name, _)| stem == *name), "add {stem:?} to FILES");
        }
    }

    #[test]
    fn misspelled_edit_key_is_rejected() {
        let parse = |key| toml::from_str::<Edit>(&format!("file = 'f'\ninsert = 'a'\n{key} = 'b'"));
        assert!(parse("before").is_ok());
        assert!(parse("befor").is_err());
    }
}
