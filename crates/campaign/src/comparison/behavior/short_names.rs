//! Short names for the compared systems, whose full names may contain a path or an image.

use std::collections::BTreeMap;

/// The short name of each system, by its full name.
pub(super) struct ShortNames(BTreeMap<String, String>);

impl ShortNames {
    /// Drops each name's build and directories. Systems that then have one name get a letter.
    pub(super) fn new(systems: &[&str]) -> Self {
        let base = |name: &str| {
            let is_part = |it: &&str| !matches!(*it, "" | "." | ".." | "system.toml");
            let is_path = name.starts_with(['.', '/']);
            let system = if is_path { name } else { name.split('@').next().unwrap_or(name) };
            system.rsplit('/').find(is_part).unwrap_or("system").to_owned()
        };
        let names = systems.iter().zip('A'..).map(|(name, letter)| {
            let is_shared = systems.iter().any(|other| other != name && base(other) == base(name));
            let short = if is_shared { format!("{} {letter}", base(name)) } else { base(name) };
            ((*name).to_owned(), short)
        });
        Self(names.collect())
    }

    pub(super) fn of<'a>(&'a self, system: &'a str) -> &'a str {
        self.0.get(system).map_or(system, String::as_str)
    }

    pub(super) fn of_pair(&self, systems: &[String; 2]) -> [String; 2] {
        systems.each_ref().map(|system| self.of(system).to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_lose_their_paths_but_stay_distinct() {
        let full = ["kafka:4.4.0", "highwater@/a/b", "highwater@./c", "../x/acme/system.toml", "."];
        let names = ShortNames::new(&full);
        let expected = ["kafka:4.4.0", "highwater B", "highwater C", "acme", "system"];
        assert_eq!(full.map(|it| names.of(it)), expected);
    }
}
