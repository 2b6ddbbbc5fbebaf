//! Detects the host prerequisites of tests.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::OnceLock;

use cluster::docker::{BaseSource, Engine, ImageChoice, ensure_base, inspect_image, preflight};
use cluster::kafka::{DEFAULT_VERSION, Distribution, check_clock_support};
use cluster::namespaces::sandbox;
use cluster::{BackendError, check_disk_support};
use nix::unistd::geteuid;

use super::queue::Load;

/// Environment variable that lists mandatory prerequisites. If one is missing, its tests fail
/// instead of being skipped.
const REQUIRE: &str = "HIGHWATER_REQUIRE";
/// Environment variable that lists the prerequisites covered by an earlier test run. Tests that
/// need only these are omitted.
const EXCEPT: &str = "HIGHWATER_EXCEPT";

/// A prerequisite of a test.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Need {
    /// Namespaces for nodes: root, or user namespaces.
    Namespaces,
    Root,
    /// Dedicated per-node file systems.
    Disks,
    /// Dedicated disks with latency injection.
    SlowDisks,
    /// A reachable Docker engine with the base image.
    Docker,
    /// The Docker image of Apache Kafka.
    KafkaImage,
    /// Docker's command line with Compose 2 or later.
    Compose,
    /// Java and Kafka's jars.
    Kafka,
    /// libfaketime, for clock skew on Kafka nodes.
    Faketime,
    /// Maven and a reachable repository.
    Maven,
    /// kcat, a librdkafka-based client.
    Kcat,
    Chromium,
    Git,
    /// Python with confluent-kafka and psycopg.
    Python,
    /// The programs `initdb`, `postgres` and `psql`.
    Postgres,
    /// The programs that `tests/kubernetes/cluster` needs to install and run Kubernetes.
    Kubernetes,
    /// Python, and the program `weed` or micromamba to install it.
    Seaweedfs,
    /// More than a minute, so that the test takes turns with the other long ones.
    Time,
    /// One core, for a test that runs a few clusters at a time, or one with a heavy load.
    OneCore,
    /// Two cores, for a test that runs many clusters at a time or is sensitive to load.
    TwoCores,
    /// No overlap with another such test. A user has one cluster of `cluster up`, and `cluster
    /// down` and the check for leaks cover the containers of all runs.
    Serial,
}

impl Need {
    const ALL: [Self; 21] = [
        Self::Namespaces,
        Self::Root,
        Self::Disks,
        Self::SlowDisks,
        Self::Docker,
        Self::KafkaImage,
        Self::Compose,
        Self::Kafka,
        Self::Faketime,
        Self::Maven,
        Self::Kcat,
        Self::Chromium,
        Self::Git,
        Self::Python,
        Self::Postgres,
        Self::Kubernetes,
        Self::Seaweedfs,
        Self::Time,
        Self::OneCore,
        Self::TwoCores,
        Self::Serial,
    ];

    /// Returns the name used in `HIGHWATER_REQUIRE`.
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Namespaces | Self::OneCore | Self::TwoCores | Self::Serial => "namespaces",
            Self::Root => "root",
            Self::Disks | Self::SlowDisks => "disks",
            Self::Docker | Self::KafkaImage => "docker",
            Self::Compose => "compose",
            Self::Kafka | Self::Maven => "kafka",
            Self::Faketime => "faketime",
            Self::Kcat => "kcat",
            Self::Chromium => "chromium",
            Self::Git => "git",
            Self::Python => "python",
            Self::Postgres => "postgres",
            Self::Kubernetes => "kubernetes",
            Self::Seaweedfs => "seaweedfs",
            Self::Time => "time",
        }
    }

    /// Returns true for the prerequisites whose tests take minutes and do not run by default.
    pub(super) const fn takes_long(self) -> bool {
        matches!(
            self,
            Self::Docker
                | Self::KafkaImage
                | Self::Kafka
                | Self::Maven
                | Self::Kubernetes
                | Self::Seaweedfs
                | Self::Time
        )
    }

    /// Returns the load of a test with these needs.
    pub(super) fn load(needs: &[Self]) -> Load {
        /// One cluster of the in-repo broker in a debug build, with the rig and its clients.
        const CLUSTER_PERCENT: usize = 50;
        let percent = |need: &Self| match need {
            // Cold JVMs that share the host time out more writes than a short run can make up for.
            Self::TwoCores | Self::Kafka | Self::KafkaImage | Self::Kubernetes => 200,
            Self::Maven => 160,
            Self::OneCore | Self::Chromium | Self::Python | Self::Seaweedfs => 100,
            Self::Docker => 66,
            _ => CLUSTER_PERCENT,
        };
        Load {
            cpu_percent: needs.iter().map(percent).max().unwrap_or(CLUSTER_PERCENT),
            is_serial: needs.contains(&Self::Serial),
        }
    }

    /// Returns the reason and remedy if the prerequisite is missing. The result is cached.
    pub(super) fn missing(self) -> Option<&'static str> {
        static SEEN: [OnceLock<Option<String>>; Need::ALL.len()] =
            [const { OnceLock::new() }; Need::ALL.len()];
        SEEN[self as usize].get_or_init(|| self.detect().err()).as_deref()
    }

    fn detect(self) -> Result<(), String> {
        let describe = |can: Result<(), BackendError>| can.map_err(|why| why.to_string());
        match self {
            Self::Time | Self::OneCore | Self::TwoCores | Self::Serial => Ok(()),
            Self::Namespaces if sandbox::is_inside() => Ok(()),
            Self::Namespaces => describe(sandbox::probe()),
            Self::Root => {
                geteuid().is_root().then_some(()).ok_or_else(|| "run the tests as root".to_owned())
            }
            Self::Disks => describe(check_disk_support(false)),
            Self::SlowDisks => describe(check_disk_support(true)),
            Self::Docker => on_engine(None),
            Self::KafkaImage => on_engine(Some(&ImageChoice::Kafka(DEFAULT_VERSION.to_owned()))),
            Self::Kafka => distribution().as_ref().map(drop).map_err(Clone::clone),
            Self::Faketime => describe(check_clock_support()),
            Self::Compose => works("docker", "compose version", "docker-compose-plugin"),
            Self::Maven => works("mvn", "--version", "maven"),
            Self::Kcat => works("kcat", "-V", "kcat"),
            Self::Git => works("git", "--version", "git"),
            Self::Chromium => works("chromium", "--version", "chromium"),
            Self::Python => python_dir().map(drop),
            Self::Postgres => postgres_dir().map(drop),
            Self::Kubernetes => kubernetes_programs(),
            Self::Seaweedfs => seaweedfs_programs(),
        }
    }

    pub(super) fn is_required(self) -> bool {
        is_named(REQUIRE, self)
    }

    /// Returns true if `HIGHWATER_EXCEPT` covers all these prerequisites.
    pub(super) fn all_excepted(needs: &[Self]) -> bool {
        std::env::var_os(EXCEPT).is_some() && needs.iter().all(|need| is_named(EXCEPT, *need))
    }
}

/// Returns true if `variable` lists `need` or `everything`.
fn is_named(variable: &str, need: Need) -> bool {
    let list = std::env::var(variable).unwrap_or_default();
    let words: Vec<&str> = list.split(',').map(str::trim).filter(|word| !word.is_empty()).collect();
    let known =
        |word: &&str| *word == "everything" || Need::ALL.iter().any(|need| need.name() == *word);
    // Reject unknown names, because a typo would otherwise hide a missing prerequisite.
    if let Some(word) = words.iter().find(|word| !known(word)) {
        panic!("{variable} lists the unknown prerequisite `{word}`");
    }
    words.contains(&"everything") || words.contains(&need.name())
}

/// Returns the Kafka distribution of the version in `HIGHWATER_KAFKA`, or of the default version.
/// The first call may download it, so make that call outside the sandbox.
pub(crate) fn distribution() -> &'static Result<Distribution, String> {
    static FOUND: OnceLock<Result<Distribution, String>> = OnceLock::new();
    FOUND.get_or_init(|| {
        let home = std::env::var_os("KAFKA_HOME").map(PathBuf::from);
        Distribution::resolve(&kafka_version(), home.as_deref(), &mut |text| eprintln!("{text}"))
            .map_err(|error| error.to_string())
    })
}

/// Returns the Kafka version to test.
pub(crate) fn kafka_version() -> String {
    std::env::var("HIGHWATER_KAFKA").unwrap_or_else(|_| DEFAULT_VERSION.to_owned())
}

/// Returns the directory of the first `python3` on the `PATH` that meets [`Need::Python`].
pub(crate) fn python_dir() -> Result<PathBuf, String> {
    let has_modules = |dir: &PathBuf| {
        let mut python = Command::new(dir.join("python3"));
        python.args(["-c", "import confluent_kafka, psycopg"]).stdin(Stdio::null());
        python.output().is_ok_and(|output| output.status.success())
    };
    let remedy = "apt-get install python3-confluent-kafka python3-psycopg";
    std::env::split_paths(&sandbox::search_path())
        .find(has_modules)
        .ok_or_else(|| format!("no `python3` can import confluent_kafka and psycopg; {remedy}"))
}

/// Returns the directory of `initdb` and `postgres`, which Debian keeps off the `PATH`.
pub(crate) fn postgres_dir() -> Result<PathBuf, String> {
    let versions = Path::new("/usr/lib/postgresql").read_dir().into_iter().flatten().flatten();
    let programs = ["initdb", "postgres", "pg_isready", "psql"];
    std::env::split_paths(&sandbox::search_path())
        .chain(versions.map(|version| version.path().join("bin")))
        .find(|dir| programs.iter().all(|program| dir.join(program).exists()))
        .ok_or_else(|| "cannot find `initdb`; apt-get install postgresql".to_owned())
}

fn kubernetes_programs() -> Result<(), String> {
    works("containerd", "--version", "containerd")?;
    works("iptables", "--version", "iptables")?;
    works("ip", "-V", "iproute2")?;
    works("openssl", "version", "openssl")?;
    works("python3", "--version", "python3")?;
    works("micromamba", "--version", "")
        .map_err(|_| "cannot run `micromamba`; install it from conda-forge".to_owned())
}

fn seaweedfs_programs() -> Result<(), String> {
    works("python3", "--version", "python3")?;
    works("weed", "version", "").or_else(|_| works("micromamba", "--version", "")).map_err(|_| {
        "cannot run `weed`, or `micromamba` to install it; install either from conda-forge"
            .to_owned()
    })
}

fn works(program: &str, flags: &str, package: &str) -> Result<(), String> {
    let output = Command::new(program).args(flags.split(' ')).stdin(Stdio::null()).output();
    let works = output.is_ok_and(|output| output.status.success());
    works.then_some(()).ok_or_else(|| format!("cannot run `{program}`; apt-get install {package}"))
}

/// Checks that Docker is reachable and has `image`, if given. Builds the base image if it is
/// missing.
fn on_engine(image: Option<&ImageChoice>) -> Result<(), String> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let detect = async {
        preflight().await?;
        let engine = Engine::connect().await?;
        ensure_base(&engine, &BaseSource::from_environment(), &|_| {}).await?;
        match image {
            Some(image) => {
                inspect_image(&engine, &image.reference()).await.map(|found| found.is_some())
            }
            None => Ok(true),
        }
    };
    match runtime.expect("create the runtime").block_on(detect) {
        Ok(true) => Ok(()),
        Ok(false) => Err("Docker has no Kafka image; run `highwater image build`".to_owned()),
        Err::<_, BackendError>(error) => Err(error.to_string()),
    }
}
