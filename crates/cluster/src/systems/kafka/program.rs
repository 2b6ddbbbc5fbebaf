//! Compiles a Java program against a release or a build of Kafka, and caches the result.

use std::ffi::OsString;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher, Hash};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use std::{fs, io};

use super::build::KafkaBuild;
use super::cache::{self, Missing, Project};
use super::error::DistributionError;
use super::jars::{artifact, name_of};
use super::java::{MIN_JAVA, find_java};
use super::{DEFAULT_VERSION, bounded};

const COMPILE_TIMEOUT: Duration = Duration::from_secs(300);
/// The oldest Java on which a node may load a program. Images of Kafka 3 often have it.
const NODE_JAVA: u32 = 11;

/// The source code of a Java program.
#[derive(Clone, Copy, Debug)]
pub struct JavaProgram {
    /// The name in messages and in the cache.
    pub name: &'static str,
    /// A POM that lists the dependencies, using the property `kafka.version`.
    pub pom: &'static str,
    /// The name and content of each file.
    pub sources: &'static [(&'static str, &'static str)],
}

/// A failure to build a [`JavaProgram`].
#[derive(Debug, thiserror::Error)]
pub enum ProgramError {
    #[error(transparent)]
    Java(#[from] DistributionError),
    #[error("unknown version: {0}")]
    NoRelease(String),
    #[error("{0}. The first use needs Maven (Debian: apt-get install maven) and its repository")]
    Download(String),
    #[error("this Java has no compiler. Install a JDK, or point JAVA_HOME at one")]
    NoCompiler,
    #[error("compilation failed: {0}")]
    Compile(String),
    #[error("cannot write to the cache: {0}")]
    Cache(#[from] io::Error),
}

/// A program in the cache.
#[derive(Clone, Debug)]
pub(super) struct Compiled {
    pub(super) java: PathBuf,
    pub(super) classes: PathBuf,
    /// Its dependencies.
    pub(super) jars: Vec<PathBuf>,
}

impl Compiled {
    fn command(&self) -> Command {
        let mut command = Command::new(&self.java);
        command.arg("-cp").arg(self.classpath());
        command
    }

    pub(super) fn classpath(&self) -> OsString {
        let mut classpath = OsString::from(&self.classes);
        for jar in &self.jars {
            classpath.push(":");
            classpath.push(jar);
        }
        classpath
    }
}

impl JavaProgram {
    /// Returns a `java` command with the class path set. Blocks to download and compile whatever is
    /// not cached, and reports those steps to `progress`.
    pub fn build(
        &self,
        kafka_version: &str,
        progress: &mut dyn FnMut(&str),
    ) -> Result<Command, ProgramError> {
        self.compiled_from(kafka_version, None, MIN_JAVA, progress).map(|it| it.command())
    }

    /// Like [`Self::build`], with Kafka's jars from `build`.
    pub fn build_with(
        &self,
        build: &KafkaBuild,
        progress: &mut dyn FnMut(&str),
    ) -> Result<Command, ProgramError> {
        self.compiled_from(DEFAULT_VERSION, Some(build), MIN_JAVA, progress).map(|it| it.command())
    }

    /// Compiles a program that the nodes load.
    pub(super) fn compiled(
        &self,
        kafka_version: &str,
        progress: &mut dyn FnMut(&str),
    ) -> Result<Compiled, ProgramError> {
        self.compiled_from(kafka_version, None, NODE_JAVA, progress)
    }

    /// Maven may not have the version of `build`, so the other jars are those of the default release.
    pub(super) fn compiled_with(
        &self,
        build: &KafkaBuild,
        progress: &mut dyn FnMut(&str),
    ) -> Result<Compiled, ProgramError> {
        self.compiled_from(DEFAULT_VERSION, Some(build), NODE_JAVA, progress)
    }

    fn compiled_from(
        &self,
        kafka_version: &str,
        build: Option<&KafkaBuild>,
        release: u32,
        progress: &mut dyn FnMut(&str),
    ) -> Result<Compiled, ProgramError> {
        let (java, java_version) = find_java()?;
        let cache = cache::dir().map_err(io::Error::other)?;
        let prefix = format!("{}-{}", self.name, fingerprint(self.pom));
        let project = Project { name: self.name, prefix: &prefix, pom: self.pom };
        let libs =
            cache::dependencies(&cache, project, kafka_version, progress).map_err(|missing| {
                match missing {
                    Missing::Release(reason) => ProgramError::NoRelease(reason),
                    Missing::Download(reason) => ProgramError::Download(reason),
                }
            })?;
        let mut name = format!("classes-{}", fingerprint((self.sources, java_version, release)));
        let mut jars: Vec<PathBuf> =
            fs::read_dir(&libs)?.map(|jar| Ok(jar?.path())).collect::<io::Result<_>>()?;
        if let Some(build) = build {
            // The builds of one version share the classes, since they have the same public API.
            name = format!("{name}-{}", fingerprint(&build.version));
            let own = |jar: PathBuf| match artifact(name_of(&jar)) {
                Some(id) if id.starts_with("kafka") => build.jar_of(id),
                _ => Some(jar),
            };
            jars = jars.into_iter().filter_map(own).collect();
        }
        let classes = libs.with_file_name(name);
        let compiled = Compiled { java, classes, jars };
        if !compiled.classes.is_dir() {
            let _lock = cache::lock(&cache, progress).map_err(io::Error::other)?;
            if !compiled.classes.is_dir() {
                let version = build.map_or(kafka_version, |it| &it.version);
                progress(&format!("compiling against {} {version}", self.name));
                let scratch = cache::scratch_dir(&cache)?;
                self.compile(&compiled, release, scratch.path())?;
                // Rename atomically, so that an interrupted compilation is never used.
                fs::rename(scratch.path().join("classes"), &compiled.classes)?;
            }
        }
        Ok(compiled)
    }

    fn compile(&self, target: &Compiled, release: u32, dir: &Path) -> Result<(), ProgramError> {
        // Run the compiler module, because Debian's JRE includes it but has no `javac`.
        let mut javac = Command::new(&target.java);
        javac.args(["-XX:TieredStopAtLevel=1", "-m", "jdk.compiler/com.sun.tools.javac.Main"]);
        let release = release.to_string();
        javac.args(["-source", &release, "-target", &release]);
        javac
            .args(["-proc:none", "-cp"])
            .arg(target.classpath())
            .arg("-d")
            .arg(dir.join("classes"));
        for (name, text) in self.sources {
            fs::write(dir.join(name), text)?;
            javac.arg(dir.join(name));
        }
        let output = bounded::output(&mut javac, COMPILE_TIMEOUT).map_err(ProgramError::Compile)?;
        let printed = [output.stdout, output.stderr].concat();
        match String::from_utf8_lossy(&printed) {
            _ if output.status.success() => Ok(()),
            printed if printed.contains("jdk.compiler not found") => Err(ProgramError::NoCompiler),
            printed => Err(ProgramError::Compile(printed.trim().to_owned())),
        }
    }
}

fn fingerprint(value: impl Hash) -> String {
    format!("{:016x}", BuildHasherDefault::<DefaultHasher>::default().hash_one(value))
}
