//! Apache Kafka, from the Maven cache, a build on this host or a container image.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use cluster::docker::{Engine, ImageChoice, ImageInfo, build_images};
use cluster::kafka::{CoverageAgent, FailpointAgent, JvmOptions, KafkaBuild};
use cluster::kafka::{
    DEFAULT_VERSION, Distribution, DistributionError, Kafka, TieredStorage, apache_release,
    check_clock_support, find_java,
};
use cluster::{BackendError, System};
use history::Capability;
use nemesis::Needs;
use tokio::runtime::Runtime;
use tracing::info;
use tracing::level_filters::LevelFilter;
use tracing_subscriber::filter::Targets;

use super::definition::{Definition, Installation, Setup, SystemFlag};
use super::kafka_configs::{self, ConfigError};
use super::kafka_image::KafkaImage;
use super::software::BuildSource;
use super::software::{BackendKind, Software};
use super::tuning::Tuning;
use crate::process::console::print_notice;
use crate::process::exit::Failure;

/// The directory in a run with the brokers' remote store.
const REMOTE_DIR: &str = "remote";

pub(super) struct ApacheKafka;

impl Definition for ApacheKafka {
    fn default_version(&self) -> &'static str {
        DEFAULT_VERSION
    }

    fn capabilities(&self) -> &'static [Capability] {
        Kafka::CAPABILITIES
    }

    fn capabilities_of(&self, version: &str) -> &'static [Capability] {
        Kafka::capabilities_of(version)
    }

    fn install(&self, software: Software<'_>) -> Result<Arc<dyn Installation>, Failure> {
        // The error of a distribution would advise other ways to get Kafka.
        if let Some(home) = software.build.kafka_home()
            && let Ok(Err(reason)) = KafkaBuild::locate(home).map(|it| it.check_complete())
        {
            return Err(Failure::unavailable(format!("{}: {reason}", home.display())));
        }
        let mut log = report_progress;
        let agent = software.failpoints.then(|| FailpointAgent::resolve(&mut log)).transpose();
        let agent = agent.map_err(|error| Failure::unavailable(format!("failpoints: {error}")))?;
        let coverage = software.coverage.then(|| CoverageAgent::resolve(&mut log)).transpose();
        let coverage =
            coverage.map_err(|error| Failure::unavailable(format!("--coverage: {error}")))?;
        let (mut distribution, image, build) = match (software.backend, software.build.image()) {
            (BackendKind::Docker, Some(image)) => {
                let KafkaImage { dir, build } = KafkaImage::read(image)?;
                if apache_release(&build.version) != apache_release(software.version) {
                    return Err(Failure::usage(format!(
                        "the image {image} contains Kafka {}, but the plan is for {}",
                        build.version, software.version
                    )));
                }
                let distribution = Distribution::in_image_dir(&build.version, &dir);
                (distribution, Some(ImageChoice::Named(image.to_owned())), Some(build))
            }
            (BackendKind::Docker, None) => {
                let mounted =
                    Distribution::mounted(software.version, software.build.kafka_home(), &mut log);
                let mounted = mounted.map_err(|error| failure(&error))?;
                (mounted, Some(ImageChoice::base()), own_build(software)?)
            }
            (BackendKind::Namespaces, _) => {
                let resolved =
                    Distribution::resolve(software.version, software.build.kafka_home(), &mut log);
                (resolved.map_err(|error| failure(&error))?, None, own_build(software)?)
            }
        };
        let plugin = || {
            let plugin = match &build {
                Some(build) => TieredStorage::of_build(build, &mut log)?,
                None => TieredStorage::resolve(&distribution.version, &mut log)?,
            };
            if !software.remote_faults {
                return Ok(plugin);
            }
            plugin.with_faults(&distribution.version, build.as_ref(), &mut log)
        };
        let tiered_storage = software.tiered_storage.then(plugin).transpose();
        let tiered_storage = tiered_storage
            .map_err(|reason| Failure::unavailable(format!("--tiered-storage: {reason}")))?;
        distribution.needs.extend(tiered_storage.iter().flat_map(TieredStorage::files));
        let has_host_jars = software.build.image().is_none();
        Ok(Arc::new(Installed {
            distribution,
            image,
            has_host_jars,
            build,
            tiered_storage,
            agent,
            coverage,
        }))
    }

    fn check_download(&self, software: Software<'_>) -> Result<bool, Failure> {
        if software.backend == BackendKind::Namespaces {
            find_java().map_err(|error| failure(&error))?;
        }
        if software.build.image().is_none() {
            let checked =
                Distribution::check_available(software.version, software.build.kafka_home());
            checked.map_err(|error| failure(&error))?;
        }
        Ok(true)
    }

    fn flags(&self) -> &'static [SystemFlag] {
        &[
            SystemFlag::Version,
            SystemFlag::KafkaHome,
            SystemFlag::KafkaImage,
            SystemFlag::NodeLog,
            SystemFlag::JvmOption,
            SystemFlag::FollowerReads,
            SystemFlag::LogDirs,
            SystemFlag::TieredStorage,
            SystemFlag::UpgradeTo,
            SystemFlag::Coverage,
        ]
    }

    fn tuning(&self) -> Tuning {
        let background_configs = &[
            "log.flush.scheduler.interval.ms",
            "log.flush.start.offset.checkpoint.interval.ms",
            "log.initial.task.delay.ms",
            "metadata.log.max.record.bytes.between.snapshots",
            "producer.id.expiration.check.interval.ms",
        ];
        Tuning { starts_slowly: true, background_configs, ..Tuning::CONSERVATIVE }
    }

    fn check_log_filter(&self, filter: &Targets) -> Result<(), String> {
        log_levels(filter).map(drop)
    }

    fn check_broker_config(&self, name: &str) -> Result<(), ConfigError> {
        kafka_configs::check_broker_config(name)
    }

    fn check_prerequisite(&self, needs: Needs, backend: BackendKind) -> Result<(), Failure> {
        match needs {
            // Containers use the libfaketime of their image.
            Needs::Clocks if backend == BackendKind::Namespaces => Ok(check_clock_support()?),
            _ => Ok(()),
        }
    }

    fn build_image(
        &self,
        runtime: &Runtime,
        version: &str,
        home: Option<&Path>,
    ) -> Result<ImageInfo, Failure> {
        let (libs, version) = Distribution::resolve_libs(version, home, &mut print_notice)
            .map_err(|error| Failure::unavailable(error.to_string()))?;
        let engine = runtime.block_on(Engine::connect()).map_err(BackendError::from)?;
        Ok(runtime.block_on(build_images(&engine, &version, &libs, &print_notice))?)
    }
}

/// Returns the user's build that `software` runs, if it is not a release from Maven.
pub(crate) fn own_build(software: Software<'_>) -> Result<Option<KafkaBuild>, Failure> {
    match software.build {
        BuildSource::Image(image) => KafkaImage::read(image).map(|it| Some(it.build)),
        BuildSource::Directory(home) => KafkaBuild::locate(home)
            .map(Some)
            .map_err(|reason| Failure::unavailable(format!("{}: {reason}", home.display()))),
        BuildSource::Release | BuildSource::Executable(_) => Ok(None),
    }
}

/// Converts a filter such as `kafka.cluster=debug` to loggers and their levels.
fn log_levels(filter: &Targets) -> Result<Vec<(Option<String>, String)>, String> {
    let root = filter.default_level().map(|level| (None, level));
    let levels = root.into_iter().chain(filter.iter().map(|(logger, level)| (Some(logger), level)));
    let is_name = |it: &str| it.chars().all(|c| c.is_ascii_alphanumeric() || "._$".contains(c));
    let convert = |(logger, level): (Option<&str>, LevelFilter)| match logger {
        Some(name) if !is_name(name) => Err(format!("`{name}` is not the name of a Java logger")),
        _ if level < LevelFilter::INFO => Err(format!(
            "{level} would hide messages that the checkers read; use info, debug or trace"
        )),
        _ => Ok((logger.map(str::to_owned), level.to_string().to_uppercase())),
    };
    levels.map(convert).collect()
}

/// Reports a slow step of an installation. Logging is not initialized outside the sandbox.
pub(super) fn report_progress(text: &str) {
    if tracing::dispatcher::has_been_set() { info!("{text}") } else { print_notice(text) }
}

fn failure(error: &DistributionError) -> Failure {
    match error {
        DistributionError::NoRelease { .. } => Failure::usage(format!("--system: {error}")),
        _ => Failure::unavailable(error.to_string()),
    }
}

#[derive(Debug)]
struct Installed {
    distribution: Distribution,
    image: Option<ImageChoice>,
    /// False if the jars are those of `image`.
    has_host_jars: bool,
    /// `None` for a release from Maven.
    build: Option<KafkaBuild>,
    tiered_storage: Option<TieredStorage>,
    agent: Option<FailpointAgent>,
    coverage: Option<CoverageAgent>,
}

impl Installation for Installed {
    fn configure(&self, mut setup: Setup<'_>) -> Result<Box<dyn System>, Failure> {
        if let Some(plugin) = &self.tiered_storage {
            // The run removes it like a node's data directory.
            let store = setup.dir.join(REMOTE_DIR).join("data");
            let mut configs = plugin.broker_configs(&store, setup.brokers);
            configs.append(&mut setup.options.overrides);
            setup.options.overrides = configs;
        }
        let filter = setup.software.node_log.map(|it| it.parse().map_err(|_| it.to_owned()));
        let log_levels = filter.map_or(Ok(Vec::new()), |it| log_levels(&it?));
        let log_levels = log_levels.map_err(|it| Failure::usage(format!("--node-log: {it}")))?;
        let jvm = JvmOptions { flags: setup.software.jvm_options.to_vec(), log_levels };
        let kafka = Kafka::new(self.distribution.clone(), setup.options, setup.seed)?.with_jvm(jvm);
        Ok(Box::new(kafka.with_agent(self.agent.clone()).with_coverage(self.coverage.clone())))
    }

    fn files(&self) -> Vec<PathBuf> {
        let jars = std::env::split_paths(&self.distribution.classpath);
        jars.filter(|_| self.has_host_jars).collect()
    }

    fn image(&self) -> Option<ImageChoice> {
        self.image.clone()
    }

    fn shared_dir(&self) -> Option<&Path> {
        self.tiered_storage.as_ref().map(|_| Path::new(REMOTE_DIR))
    }

    fn commit(&self) -> Option<String> {
        self.build.as_ref()?.commit()
    }

    fn files_to_copy(&self) -> Vec<(PathBuf, PathBuf)> {
        let build = self.build.as_ref().filter(|_| self.has_host_jars);
        build.map_or_default(KafkaBuild::files_to_copy)
    }

    fn versions(&self) -> BTreeMap<String, String> {
        let mut versions =
            BTreeMap::from([("kafka".to_owned(), self.distribution.version.clone())]);
        if self.image.is_none()
            && let Ok((path, version)) = find_java()
        {
            versions.insert("java".to_owned(), format!("{version} ({})", path.display()));
        }
        versions
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_filter_may_only_add_messages() {
        let levels = |text: &str| log_levels(&text.parse().unwrap());
        let expected = [(None, "DEBUG".into()), (Some("kafka.cluster".into()), "TRACE".into())];
        assert_eq!(levels("kafka.cluster=trace,debug").unwrap(), expected);
        assert!(levels("kafka=warn").unwrap_err().contains("would hide messages"));
        assert!(levels("a b=debug").unwrap_err().contains("not the name"));
    }
}
