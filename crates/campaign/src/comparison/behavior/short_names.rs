//! Short names for the compared systems, whose full names may contain a path or an image.

use std::collections::BTreeMap;

use super::report::Tested;

/// The longest name with a location that is shown as the user typed it.
const MAX_CHARS: usize = 32;

/// The short name of each system, by its full name.
pub(super) struct ShortNames(BTreeMap<String, String>);

impl ShortNames {
    /// Drops each name's build and directories. Systems that would then have one name keep what tells
    /// them apart: the version of a release, or the location of a build.
    pub(super) fn new(systems: &[Tested]) -> Self {
        let is_distinct = |own: &Tested, name: fn(&Tested) -> String| {
            systems.iter().all(|other| other.system == own.system || name(other) != name(own))
        };
        let names = systems.iter().map(|own| {
            let name = [base, specific].into_iter().find(|name| is_distinct(own, *name));
            (own.system.clone(), name.map_or(own.system.clone(), |name| name(own)))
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

fn last_part(path: &str) -> &str {
    let is_part = |it: &&str| !matches!(*it, "" | "." | ".." | "system.toml");
    path.rsplit('/').find(is_part).unwrap_or("system")
}

fn is_directory(system: &str) -> bool {
    system.starts_with(['.', '/'])
}

fn base(Tested { system, .. }: &Tested) -> String {
    let parts = system.split_once('@').filter(|_| !is_directory(system));
    last_part(parts.map_or(system, |it| it.0)).to_owned()
}

fn specific(Tested { system, build }: &Tested) -> String {
    match (system.split_once('@'), build) {
        _ if is_directory(system) => system.clone(),
        (None, Some(build)) => build.version.clone(),
        (Some((name, location)), _) if system.chars().count() > MAX_CHARS => {
            format!("{name}@\u{2026}/{}", last_part(location))
        }
        _ => system.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn short<const N: usize>(full: [&str; N]) -> [String; N] {
        let build = serde_json::from_value(serde_json::json!({ "version": "kafka 4.4.0" })).ok();
        let names =
            ShortNames::new(&full.map(|it| Tested { system: it.into(), build: build.clone() }));
        full.map(|it| names.of(it).to_owned())
    }

    #[test]
    fn names_lose_their_paths_but_stay_distinct() {
        let full = ["kafka:4.4.0", "highwater@/a/b", "highwater@./c", "../x/acme/system.toml", "."];
        assert_eq!(
            short(full),
            ["kafka:4.4.0", "highwater@/a/b", "highwater@./c", "acme", "system"]
        );
    }

    #[test]
    fn release_is_named_by_its_version_and_a_fork_by_its_location() {
        let [one, other] = ["a", "b"].map(|it| format!("kafka@/{}/fork", it.repeat(MAX_CHARS)));
        assert_eq!(short(["kafka", "kafka@./kafka"]), ["kafka 4.4.0", "kafka@./kafka"]);
        assert_eq!(short(["kafka", &one]), ["kafka 4.4.0", "kafka@\u{2026}/fork"]);
        assert_eq!(short([&one, &other]), [&*one, &*other]);
    }
}
