//! Applies the options that select a system, its build and its backend.

use cluster::RoleConfigs;
use cluster::kafka::JvmOptions;
use cluster::security::is_secret;

use super::PlanPatch;
use super::options::ClusterOptions;
use crate::plan::ClusterPlan;
use crate::plan::nodes::system::{
    BackendKind, BuildSource, IMAGE_SCHEME, KafkaHome, SystemChoice, SystemKind, conflict,
    executable, image_version, parse_system, split_build, system_text,
};
use crate::plan::options::config_file::is_planned;
use crate::process::exit::Failure;
use crate::systems::SystemFlag;

const MAX_LABEL_CHARS: usize = 100;

impl ClusterOptions {
    pub(super) fn apply_software(&self, plan: &mut ClusterPlan) -> Result<(), Failure> {
        plan.backend = self.backend.unwrap_or(plan.backend);
        if self.kafka_home.is_some() && self.kafka_image.is_some() {
            return Err(Failure::usage(
                "--kafka-home and --kafka-image each name a build; use one",
            ));
        }
        if self.program.is_some() && self.kafka_image.is_some() {
            return Err(Failure::usage("--program and --kafka-image each name a build; use one"));
        }
        if self.system.is_some() || self.kafka_home.is_some() {
            let name = self.system.as_deref().unwrap_or(plan.system.name());
            let home = KafkaHome::from_flag_or_env(self.kafka_home.as_deref());
            let choice = SystemChoice::resolve(name, home.filter(|_| self.kafka_image.is_none()))?;
            if split_build(name).is_some()
                && let Some(flag) = self.build_flags().find(|flag| choice.system.accepts(*flag))
            {
                return Err(conflict(name, flag));
            }
            let definition = choice.system.definition();
            if choice.build.image().is_some()
                || definition.required_backend() == Some(BackendKind::Docker)
            {
                if self.backend == Some(BackendKind::Namespaces) {
                    return Err(Failure::usage(format!("{name} needs --backend docker")));
                }
                plan.backend = BackendKind::Docker;
            }
            if let Some(size) = definition.topology().fixed_size() {
                // The plan describes the system's own nodes, in place of the choices for another.
                (plan.brokers, plan.controllers) = size;
                (plan.system_config, plan.role_configs) =
                    (definition.fixed_configs(), RoleConfigs::default());
                plan.system_config.retain(|name, _| is_planned(name));
                plan.stock_timeouts = true;
            }
            (plan.system, plan.version) = (choice.system, choice.version);
            (plan.build, plan.node_log, plan.upgrade) = (choice.build, None, None);
            (plan.coverage, plan.build_label) = (false, None);
            if !plan.system.accepts(SystemFlag::JvmOption) {
                plan.jvm_options.clear();
            }
        }
        if let Some(image) = &self.kafka_image {
            if plan.system.accepts(SystemFlag::KafkaImage) {
                let is_named = self.system.as_ref().is_some_and(|it| it.contains(':'));
                let version = image_version(image, is_named.then_some(&plan.version));
                let version =
                    version.map_err(|it| Failure::usage(format!("--kafka-image: {it}")))?;
                plan.version = version.unwrap_or_else(|| plan.version.clone());
            }
            plan.build = BuildSource::Image(image.clone());
        }
        if let Some(options) = &self.jvm_option {
            plan.system.check_flag(SystemFlag::JvmOption)?;
            let checked = options.iter().try_for_each(|it| check_jvm_option(it, plan.backend));
            checked.map_err(|reason| Failure::usage(format!("--jvm-option: {reason}")))?;
            plan.jvm_options.clone_from(options);
        }
        if let Some(label) = &self.build_label {
            plan.build_label = Some(checked_label(label)?);
        }
        if let Some(path) = &self.program {
            let invalid =
                |reason| Failure::usage(format!("--program {}: {reason}", path.display()));
            plan.build = BuildSource::Executable(executable(path).map_err(invalid)?);
        }
        Ok(())
    }

    /// Returns the flags that are set and name a build.
    fn build_flags(&self) -> impl Iterator<Item = SystemFlag> {
        let flags = [
            (SystemFlag::Program, self.program.is_some()),
            (SystemFlag::KafkaHome, self.kafka_home.is_some()),
            (SystemFlag::KafkaImage, self.kafka_image.is_some()),
        ];
        flags.into_iter().filter_map(|(flag, is_set)| is_set.then_some(flag))
    }
}

fn check_jvm_option(option: &str, backend: BackendKind) -> Result<(), String> {
    let property = option.strip_prefix("-D").and_then(|it| it.split_once('='));
    let is_missing = |agent: &std::path::Path| {
        !agent.is_absolute() || (backend == BackendKind::Namespaces && !agent.is_file())
    };
    // An agent's options, or the value of a property, can have names of their own.
    let names = option.split_inclusive('=').filter_map(|part| part.strip_suffix('='));
    let mut names =
        names.filter_map(|part| part.rsplit([',', ';', ':', '&', '?', ' ', '/']).next());
    if let Some(name) = names.find(|name| is_secret(name)) {
        return Err(format!("{name} may be a credential, and the options are stored with the run"));
    }
    match property {
        _ if !option.starts_with('-') => Err(format!("`{option}` does not start with `-`")),
        None if option.contains(" -") => Err("give each option a flag of its own".to_owned()),
        _ if JvmOptions::agent_of(option).is_some_and(is_missing) => {
            Err(format!("`{option}` must name an existing file by its absolute path"))
        }
        _ => Ok(()),
    }
}

/// A label appears in lines of reports, and as a revision in `git bisect start`.
fn checked_label(label: &str) -> Result<String, Failure> {
    let label = label.trim();
    let is_valid = (1..=MAX_LABEL_CHARS).contains(&label.chars().count())
        && !label.starts_with('-')
        && !label.contains(char::is_control);
    is_valid.then(|| label.to_owned()).ok_or_else(|| {
        Failure::usage(format!(
            "--build-label: expected one line of 1 to {MAX_LABEL_CHARS} characters that does not start with `-`"
        ))
    })
}

impl PlanPatch {
    /// Returns this patch for each of `systems`. `--program`, `--kafka-image` and `--jvm-option` go
    /// only to the systems that accept them. If none does, all get them, and their plans are rejected.
    pub fn for_systems(&self, systems: &[String]) -> Result<Vec<Self>, Failure> {
        let kinds = systems.iter().map(|system| Ok(parse_system(system)?.0));
        let kinds = kinds.collect::<Result<Vec<SystemKind>, Failure>>()?;
        let patches = systems.iter().zip(&kinds).map(|(system, kind)| {
            let keeps = |flag| kind.accepts(flag) || !kinds.iter().any(|it| it.accepts(flag));
            let mut patch = self.clone();
            patch.cluster.system = Some(system.clone());
            patch.cluster.program.take_if(|_| !keeps(SystemFlag::Program));
            patch.cluster.kafka_image.take_if(|_| !keeps(SystemFlag::KafkaImage));
            patch.cluster.jvm_option.take_if(|_| !keeps(SystemFlag::JvmOption));
            patch
        });
        Ok(patches.collect())
    }
}

impl ClusterPlan {
    /// Returns false for a release that the rig downloads.
    pub fn has_own_build(&self) -> bool {
        !self.system.accepts(SystemFlag::Version) || self.build != BuildSource::Release
    }

    /// Returns the `--system` value that selects this system and build on this host.
    pub fn system_value(&self) -> String {
        let release = system_text(self.system, &self.version);
        match &self.build {
            BuildSource::Image(image) => format!("{release}@{IMAGE_SCHEME}{image}"),
            BuildSource::Directory(path) | BuildSource::Executable(path) => {
                let path = path.canonicalize().unwrap_or_else(|_| path.clone());
                format!("{}@{}", self.system, path.display())
            }
            BuildSource::Release => release,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::super::tests::{patch, plan};
    use crate::plan::options::resolve::resolve;

    fn distribution(version: &str) -> tempfile::TempDir {
        let home = tempfile::tempdir().unwrap();
        fs::create_dir(home.path().join("libs")).unwrap();
        fs::write(home.path().join(format!("libs/kafka_2.13-{version}.jar")), "").unwrap();
        home
    }

    #[test]
    fn build_in_the_name_equals_its_flag_and_round_trips() {
        let home = distribution("4.0.0");
        let home = home.path().canonicalize().unwrap().display().to_string();
        for (name, flags) in [
            ("highwater@/bin/sh".to_owned(), "--program /bin/sh".to_owned()),
            (format!("kafka@{home}"), format!("--system kafka --kafka-home {home}")),
            (
                "kafka@docker://a/b:4.1.1".to_owned(),
                "--system kafka:4.1.1 --kafka-image a/b:4.1.1 --backend docker".to_owned(),
            ),
            (
                "highwater --upgrade-to highwater@/bin/sh".to_owned(),
                "--upgrade-to /bin/sh".to_owned(),
            ),
        ] {
            let cluster = plan(&format!("--system {name}")).unwrap().cluster;
            assert_eq!(cluster, plan(&flags).unwrap().cluster, "{name}");
            if cluster.upgrade.is_none() {
                let again = plan(&format!("--system {}", cluster.system_value()));
                assert_eq!(again.unwrap().cluster, cluster, "{name}");
            }
        }
    }

    #[test]
    fn missing_or_conflicting_build_is_rejected() {
        let home = distribution("4.0.0");
        fs::create_dir(home.path().join("empty")).unwrap();
        for (flags, expected) in [
            ("highwater@./missing", "not an executable file"),
            ("highwater@", "not an executable file"),
            ("highwater@docker://no-such-image", "takes no image"),
            ("highwater@/bin/sh --program /bin/sh", "cannot be combined with --program"),
            ("highwater --program /bin/sh --kafka-image a", "each name a build"),
            ("kafka@4.1.1", "did you mean `kafka:4.1.1`?"),
            ("kafka@apache/kafka:4.1.1", "kafka@docker://IMAGE"),
            ("kafka@HOME/empty", "no Kafka broker jar"),
            ("HOME", "did you mean `kafka@"),
            ("highwater --jvm-option -ea", "--jvm-option needs --system kafka"),
            ("kafka --jvm-option ea", "does not start with `-`"),
            ("kafka --jvm-option -javaagent:a.jar", "absolute path"),
            ("kafka --jvm-option -Dssl.key.password=x", "may be a credential"),
            ("kafka --node-log warn", "would hide messages"),
            ("kafka --build-label=-x", "--build-label: expected one line"),
            ("kafka:4.1.1@HOME", "contains Kafka 4.0.0"),
            ("kafka@HOME --kafka-home HOME", "cannot be combined with --kafka-home"),
            ("kafka@docker://no-such-image --backend namespaces", "needs --backend docker"),
            (
                "kafka@docker://no-such-image --kafka-image other",
                "cannot be combined with --kafka-image",
            ),
        ] {
            let flags = flags.replace("HOME", &home.path().to_string_lossy());
            let error = plan(&format!("--system {flags}")).unwrap_err().message;
            assert!(error.contains(expected), "{flags}: {error}");
        }
    }

    #[test]
    fn java_client_of_a_build_follows_the_system() {
        let home = distribution("4.5.0-SNAPSHOT");
        for (client, system, expected) in [
            ("java:4.5.0-SNAPSHOT", "kafka:4.1.1", "java:4.1.1".to_owned()),
            (
                "java:4.5.0-SNAPSHOT",
                "highwater",
                format!("java:{}", cluster::kafka::DEFAULT_VERSION),
            ),
            ("java:3.9.1", "kafka:4.1.1", "java:3.9.1".to_owned()),
        ] {
            let own = plan(&format!("--system kafka@{} --client {client}", home.path().display()));
            let moved = patch(&format!("--system {system}")).apply(own.unwrap()).unwrap();
            assert_eq!(moved.client.to_string(), expected, "{system}");
        }
    }

    #[test]
    fn program_goes_to_the_systems_that_accept_it_and_is_never_ignored() {
        let programs = |systems: [&str; 2]| {
            let patches = patch("--program /bin/sh").for_systems(&systems.map(str::to_owned));
            let plans = patches.unwrap().into_iter().map(|patch| resolve(&[&patch]).ok());
            plans.map(|plan| Some(plan?.cluster.build.program().is_some())).collect::<Vec<_>>()
        };
        assert_eq!(programs(["highwater", "kafka"]), [Some(true), Some(false)]);
        assert_eq!(programs(["kafka:3.9.1", "kafka"]), [None, None]);
    }
}
