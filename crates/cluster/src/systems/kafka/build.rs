//! Finds the jars of a build of Kafka, in any layout in which people have one.
//!
//! Every layout resolves to one directory with the broker's class path. An unpacked distribution has
//! such a directory. The jars of an archive or a Gradle checkout are copied into the cache, and again
//! whenever one of their files has changed. Test jars go to [`TEST_LIBS`] beside that directory.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{self, BufRead as _, BufReader, Read};
use std::path::{Path, PathBuf};

use flate2::bufread::MultiGzDecoder;

use super::checkout::{Checkout, checkout_of};
use super::jars::{
    artifact, broker_version, classifier, commit_of, has_broker, is_storage_test_jar, jars_in,
    name_of, two_versions,
};
use super::unpacked::{stamp_of, unpacked};

/// The directory with the jars in Apache's layout, and in Confluent's.
const JAR_DIRS: [&str; 2] = ["libs", "share/java/kafka"];
/// The name of the directory with the jars that must stay off the class path.
const TEST_LIBS: &str = "test-libs";
/// What a broker needs besides its own jar, each with the artifacts that provide it. Without Log4j it
/// does not start or writes no log, which the checkers read.
const REQUIRED_JARS: [(&str, &[&str]); 4] = [
    (CLIENTS, &[CLIENTS]),
    (SCALA, &[SCALA]),
    ("Log4j", &["log4j-core", "reload4j", "log4j", "confluent-log4j"]),
    (
        "SLF4J binding",
        &["log4j-slf4j-impl", "log4j-slf4j2-impl", "slf4j-reload4j", "slf4j-log4j12"],
    ),
];
const CLIENTS: &str = "kafka-clients";
const SCALA: &str = "scala-library";
/// The limit for the jars of an archive. Kafka's take about 130 MB.
const MAX_UNPACKED_BYTES: u64 = 4 << 30;
const GZIP_MAGIC: [u8; 2] = [0x1f, 0x8b];
const EXPECTED: &str = "no Kafka broker jar (kafka_2.13-*.jar) in libs/, share/java/kafka/ or \
                        core/build/libs/; expected a distribution, its .tgz, or a built checkout";

/// A build whose jars are on this host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KafkaBuild {
    /// The directory with the broker's class path.
    pub libs: PathBuf,
    /// The version in the name of the broker's jar.
    pub version: String,
}

impl KafkaBuild {
    /// Resolves a distribution, its archive, or a Gradle checkout. Blocks the thread.
    pub fn locate(path: &Path) -> Result<Self, String> {
        let path = path.canonicalize().map_err(|error| error.to_string())?;
        if path.is_file() {
            return Self::copied(&path, std::slice::from_ref(&path), |home| unpack(&path, home));
        }
        if let Some(root) = checkout_of(&path) {
            let checkout = Checkout::read(root, std::env::var("SCALA_VERSION").ok().as_deref())?;
            return Self::copied(root, &checkout.files(), |home| {
                let copy = |jar: &Path| add_jar(home, name_of(jar), &mut File::open(jar)?);
                checkout.jars()?.into_iter().try_for_each(copy).map_err(|error| error.to_string())
            });
        }
        if let Some(libs) = jar_dir(&path).or_else(|| has_broker(&path).then(|| path.clone())) {
            return Self::in_dir(&libs);
        }
        // An archive unpacks into a directory of its own.
        let children = fs::read_dir(&path).into_iter().flatten().flatten();
        match children.filter_map(|it| jar_dir(&it.path())).collect::<Vec<_>>().as_slice() {
            [] => Err(EXPECTED.to_owned()),
            [libs] => Self::in_dir(libs),
            several => Err(format!("it has {} distributions; name one of them", several.len())),
        }
    }

    /// Returns the build whose class path is the directory `libs`.
    pub(crate) fn in_dir(libs: &Path) -> Result<Self, String> {
        let libs = libs.canonicalize().map_err(|error| format!("{}: {error}", libs.display()))?;
        match versions_in(&libs).as_slice() {
            [] => Err(EXPECTED.to_owned()),
            [version] => Ok(Self { libs, version: version.clone() }),
            several => Err(format!(
                "several broker jars ({}); remove all but one, in a checkout with `./gradlew clean jar`",
                several.join(", ")
            )),
        }
    }

    /// Returns the copy of `source` in the cache. `fill` makes it, if any of `files` has changed.
    fn copied(
        source: &Path,
        files: &[PathBuf],
        fill: impl FnOnce(&Path) -> Result<(), String>,
    ) -> Result<Self, String> {
        Self::cached(&source.to_string_lossy(), &stamp_of(files), fill)
    }

    /// Returns the cached build `name`. If that has another `stamp`, `fill` first adds its jars to an
    /// empty directory with [`add_jar`].
    pub fn cached(
        name: &str,
        stamp: &str,
        fill: impl FnOnce(&Path) -> Result<(), String>,
    ) -> Result<Self, String> {
        let home = unpacked(name, stamp, |home| {
            fs::create_dir(home.join(JAR_DIRS[0])).map_err(|error| error.to_string())?;
            fill(home)
        })?;
        Self::in_dir(&home.join(JAR_DIRS[0]))
    }

    /// Returns the class path, sorted by name.
    pub(crate) fn jars(&self) -> Vec<PathBuf> {
        jars_in(&self.libs)
    }

    /// Returns the test jars of `kafka-storage`, which have the plugin for tiered storage.
    pub(crate) fn storage_test_jars(&self) -> Vec<PathBuf> {
        let mut jars = [self.jars(), jars_in(&self.libs.with_file_name(TEST_LIBS))].concat();
        jars.retain(|jar| is_storage_test_jar(name_of(jar)));
        jars
    }

    /// Returns each file of the build, with its path in a copy that has Apache's layout.
    pub fn files_to_copy(&self) -> Vec<(PathBuf, PathBuf)> {
        let tests = jars_in(&self.libs.with_file_name(TEST_LIBS));
        let placed = |dir: &'static str| {
            move |jar: PathBuf| (jar.clone(), Path::new(dir).join(name_of(&jar)))
        };
        let jars = self.jars().into_iter().map(placed(JAR_DIRS[0]));
        jars.chain(tests.into_iter().map(placed(TEST_LIBS))).collect()
    }

    /// Fails if the broker could not start, or would run a mixture of two builds.
    pub fn check_complete(&self) -> Result<(), String> {
        let is_missing = |ids: &[&str]| ids.iter().all(|id| self.jar_of(id).is_none());
        if let Some((missing, _)) = REQUIRED_JARS.into_iter().find(|(_, ids)| is_missing(ids)) {
            return Err(format!(
                "the build has no {missing} jar beside the broker's; in a checkout, run `./gradlew jar`"
            ));
        }
        // A distribution merges the dependencies of several projects, whose versions may differ.
        let mut own = self.jars();
        own.retain(|jar| {
            name_of(jar).starts_with("kafka") || artifact(name_of(jar)) == Some(SCALA)
        });
        let mixture = |what: String| {
            format!("{what}; use the jars of one build, in a checkout with `./gradlew clean jar`")
        };
        if let Some([one, other]) = two_versions(&own) {
            return Err(mixture(format!("it has both {} and {}", name_of(one), name_of(other))));
        }
        let mut commits = own.iter().filter_map(|jar| Some((name_of(jar), commit_of(jar)?)));
        let first = commits.next();
        match first.and_then(|first| Some((commits.find(|it| it.1 != first.1)?, first))) {
            Some(((jar, commit), (other_jar, other))) => Err(mixture(format!(
                "{jar} is of commit {commit:.12}, but {other_jar} of {other:.12}"
            ))),
            None => Ok(()),
        }
    }

    /// Returns the jar of the Maven artifact with this ID.
    pub(super) fn jar_of(&self, id: &str) -> Option<PathBuf> {
        let is_own = |jar: &PathBuf| artifact(name_of(jar)) == Some(id);
        self.jars().into_iter().find(|jar| is_own(jar) && classifier(name_of(jar)).is_none())
    }

    /// Returns the commit that Gradle has written into the client's jar, if it knew one.
    pub fn commit(&self) -> Option<String> {
        commit_of(&self.jar_of(CLIENTS)?)
    }
}

/// Writes the jar `name` into the build that is being assembled in `home`. Skips the jars that no run
/// needs, such as those with sources.
pub fn add_jar(home: &Path, name: &str, content: &mut dyn Read) -> io::Result<()> {
    let dir = match classifier(name) {
        _ if is_storage_test_jar(name) => home.join(TEST_LIBS),
        Some(_) if name.starts_with("kafka") => return Ok(()),
        _ => home.join(JAR_DIRS[0]),
    };
    fs::create_dir_all(&dir)?;
    io::copy(content, &mut File::create(dir.join(name))?).map(drop)
}

fn versions_in(libs: &Path) -> Vec<String> {
    jars_in(libs).iter().filter_map(|jar| Some(broker_version(name_of(jar))?.to_owned())).collect()
}

fn jar_dir(home: &Path) -> Option<PathBuf> {
    JAR_DIRS.into_iter().map(|dir| home.join(dir)).find(|dir| has_broker(dir))
}

/// Extracts the jars of the distribution in the tar file `archive`.
fn unpack(archive: &Path, home: &Path) -> Result<(), String> {
    let extract = || {
        let mut file = BufReader::new(File::open(archive)?);
        let reader: Box<dyn Read> = if file.fill_buf()?.starts_with(&GZIP_MAGIC) {
            Box::new(MultiGzDecoder::new(file))
        } else {
            Box::new(file)
        };
        let mut left = MAX_UNPACKED_BYTES;
        for entry in tar::Archive::new(reader).entries()? {
            let mut entry = entry?;
            let path = entry.path()?.into_owned();
            let is_in_jar_dir = |dir: &Path| JAR_DIRS.iter().any(|it| dir.ends_with(it));
            // The tar of macOS adds a file of attributes for each file.
            let is_jar =
                path.extension() == Some(OsStr::new("jar")) && !name_of(&path).starts_with("._");
            if !is_jar || !path.parent().is_some_and(is_in_jar_dir) {
                continue;
            }
            match entry.link_name()? {
                Some(target) if target.components().count() == 1 => {}
                Some(_) => return Err(io::Error::other(format!("{} is a link", path.display()))),
                None => {
                    left = left
                        .checked_sub(entry.size())
                        .ok_or_else(|| io::Error::other("its jars exceed 4 GiB"))?;
                    add_jar(home, name_of(&path), &mut entry)?;
                }
            }
        }
        Ok(())
    };
    extract().map_err(|error: io::Error| {
        // The message of a wrong header quotes the file's bytes.
        let reason: String =
            error.to_string().chars().take_while(char::is_ascii).take(80).collect();
        let reason = reason.replace(char::is_control, " ");
        format!("cannot read it as a .tgz ({}); unpack it, and name the directory", reason.trim())
    })
}

#[cfg(test)]
mod tests;
