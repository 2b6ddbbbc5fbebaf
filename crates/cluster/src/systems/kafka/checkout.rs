//! Selects the jars of a Gradle checkout, as Kafka's `kafka-run-class.sh` does.
//!
//! Gradle copies the dependencies of each project into `build/dependant-libs[-SCALA]`, and never
//! removes a file or a directory there. Most of the broker's code is among those copies, under names
//! that stay the same throughout a snapshot version. A stale copy would therefore run old code under
//! the new commit, so only the current Scala version counts, and any contradiction is an error.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use super::jars::{has_broker, is_storage_test_jar, jars_in, name_of, two_versions};

/// The Gradle projects whose jars `releaseTarGz` would package. `core` must have been built.
const PROJECTS: [&str; 12] = [
    "core",
    "clients",
    "tools",
    "shell",
    "streams",
    "connect/api",
    "connect/runtime",
    "connect/json",
    "connect/transforms",
    "connect/file",
    "connect/mirror",
    "connect/mirror-client",
];
const DEPENDENCIES: &str = "dependant-libs";
const REMEDY: &str = "run `./gradlew clean jar`";

/// Returns the checkout that `path` is, or whose `core` project it names.
pub(super) fn checkout_of(path: &Path) -> Option<&Path> {
    let is_checkout = |root: &Path| {
        root.join("core/build/libs").is_dir()
            || (root.join("core/src").is_dir() && root.join("gradlew").exists())
    };
    let depth =
        ["", "core", "core/build", "core/build/libs"].iter().rposition(|it| path.ends_with(it));
    // A checkout may also hold a distribution, in which case that is meant.
    path.ancestors().nth(depth?).filter(|root| is_checkout(root) && !has_broker(&root.join("libs")))
}

/// The jars that `./gradlew jar` has left.
#[derive(Debug)]
pub(super) struct Checkout<'a> {
    root: &'a Path,
    /// The jars of each directory on the class path, and the test jars.
    dirs: Vec<Vec<PathBuf>>,
    /// The jars of all projects in the root. Some are on the class path only as copies.
    originals: Vec<PathBuf>,
}

impl<'a> Checkout<'a> {
    /// Lists the jars. `scala` is the value of `SCALA_VERSION`, which overrides `gradle.properties`.
    pub(super) fn read(root: &'a Path, scala: Option<&str>) -> Result<Self, String> {
        if !has_broker(&root.join("core/build/libs")) {
            return Err("the checkout has no Kafka broker jar; run `./gradlew jar`".to_owned());
        }
        let current = dependencies_dir(root, scala)?;
        let dirs = PROJECTS.iter().flat_map(|project| {
            let build = root.join(project).join("build");
            let names = ["libs", DEPENDENCIES].into_iter().chain(current.as_deref());
            names.map(move |name| jars_in(&build.join(name)))
        });
        let mut tests = jars_in(&root.join("storage/build/libs"));
        tests.retain(|jar| is_storage_test_jar(name_of(jar)));
        let originals = children(root).into_iter().flat_map(|it| jars_in(&it.join("build/libs")));
        Ok(Self { root, dirs: dirs.chain([tests]).collect(), originals: originals.collect() })
    }

    /// Returns every file on which the result of [`Self::jars`] depends.
    pub(super) fn files(&self) -> Vec<PathBuf> {
        self.dirs.iter().flatten().chain(&self.originals).cloned().collect()
    }

    /// Returns each jar once. Reads those that several projects have.
    pub(super) fn jars(&self) -> Result<Vec<&Path>, String> {
        let shown = |jar: &Path| jar.strip_prefix(self.root).unwrap_or(jar).display().to_string();
        if let Some([one, other]) = self.dirs.iter().find_map(|jars| two_versions(jars)) {
            let (one, other) = (shown(one), name_of(other));
            return Err(format!("the checkout has both {one} and {other}; {REMEDY}"));
        }
        let mut jars: BTreeMap<&str, &Path> = BTreeMap::new();
        for jar in self.dirs.iter().flatten() {
            jars.entry(name_of(jar)).or_insert(jar);
        }
        let read = |jar: &Path| fs::read(jar).map_err(|error| format!("{}: {error}", shown(jar)));
        for jar in self.files() {
            if let Some(taken) = jars.get(name_of(&jar)).filter(|taken| **taken != jar)
                && read(taken)? != read(&jar)?
            {
                let (taken, jar) = (shown(taken), shown(&jar));
                return Err(format!("{taken} differs from {jar}, so one is stale; {REMEDY}"));
            }
        }
        Ok(jars.into_values().collect())
    }
}

fn children(dir: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    let mut paths: Vec<_> = entries.map(|it| it.path()).collect();
    paths.sort();
    paths
}

/// Returns the name of the directory with the dependencies for the checkout's Scala version, or `None`
/// if `core` has none for any version.
fn dependencies_dir(root: &Path, scala: Option<&str>) -> Result<Option<String>, String> {
    let properties =
        encoding::decode(&fs::read(root.join("gradle.properties")).unwrap_or_default());
    let declared = properties.lines().find_map(|line| {
        let (name, value) = line.split_once('=')?;
        (name.trim() == "scalaVersion").then(|| value.trim())
    });
    let scala = scala.filter(|it| !it.is_empty()).or(declared);
    let dirs = children(&root.join("core/build"));
    let version = |dir| name_of(dir).strip_prefix(DEPENDENCIES)?.strip_prefix('-');
    let built: Vec<&str> = dirs.iter().map(PathBuf::as_path).filter_map(version).collect();
    let is_current = |built: &&str| {
        let rest = scala.map_or(Some(""), |scala| built.strip_prefix(scala));
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
    };
    let (current, all) = (built.iter().copied().filter(is_current), built.join(", "));
    match (current.collect::<Vec<_>>().as_slice(), scala) {
        ([version], _) => Ok(Some(format!("{DEPENDENCIES}-{version}"))),
        _ if built.is_empty() => Ok(None),
        ([], Some(scala)) => Err(format!(
            "the checkout was built for Scala {all}, but is for {scala}; run `./gradlew jar`, or set SCALA_VERSION"
        )),
        _ => Err(format!("the checkout was built for several Scala versions ({all}); {REMEDY}")),
    }
}
