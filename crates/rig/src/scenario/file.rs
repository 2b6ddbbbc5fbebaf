//! The scenario file format, used by the embedded `scenarios/*.toml` and by users' own files.

use std::collections::BTreeMap;

use history::lane::LanePlan;
use include_dir::{Dir, include_dir};
use nemesis::{Step, parse_steps};
use serde::{Deserialize, Serialize};
use workloads::ConsumerMode;

pub use crate::plan::Expectation;
use crate::plan::nodes::features::Features;
use crate::plan::nodes::system::SystemKind;
use crate::plan::options::patch::PlanPatch;
use crate::process::exit::Failure;

static BUILT_IN: Dir<'_> = include_dir!("$CARGO_MANIFEST_DIR/scenarios");
const TRACK_RECORD: &str = "track-record";

/// A plan in a file, with its expected verdict.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Scenario {
    /// The file's name without `.toml`.
    #[serde(skip)]
    pub name: String,
    /// One-line summary.
    pub title: String,
    /// References that describe the incident, such as KIPs or KAFKA issues.
    #[serde(default)]
    pub source: Vec<String>,
    /// Replication rules exercised, such as `R24`.
    #[serde(default)]
    pub rules: Vec<String>,
    /// The causes that a broken system has in it. `shrink` tries a built-in scenario first for those.
    #[serde(default)]
    pub exposes: Vec<String>,
    /// Description of the incident and the expected behavior.
    pub about: String,
    /// The steps; see `docs/reference/steps.md`. Empty if `options` selects the faults.
    #[serde(default)]
    pub steps: String,
    #[serde(default)]
    pub cluster: ClusterShape,
    #[serde(default)]
    pub topic: TopicShape,
    /// The background workload that `load on` starts.
    #[serde(default)]
    pub load: LoadShape,
    /// librdkafka config for all producers.
    #[serde(default)]
    pub producer: BTreeMap<String, String>,
    /// librdkafka config for all consumers.
    #[serde(default)]
    pub consumer: BTreeMap<String, String>,
    /// The options of `highwater test` that the other tables do not set.
    #[serde(default, skip_serializing_if = "PlanPatch::is_empty")]
    pub options: PlanPatch,
    /// The scenario depends on the behavior of the Java client.
    #[serde(default)]
    pub needs_java_client: bool,
    /// Expected verdict, by system.
    #[serde(default)]
    pub expect: BTreeMap<String, Expectation>,
    /// The lanes that the `lanes` steps run.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lane: Vec<LanePlan>,
    /// How many times each lane runs, side by side.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lane_copies: Option<u32>,
    /// Restricts all lanes to what a broker without Kafka's replication can do.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub plain_lanes: bool,
    /// Variations of the scenario with different configs.
    #[serde(default)]
    pub variant: Vec<Variant>,
    /// The fixed Kafka bug that the scenario reproduces, for `track-record`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bug: Option<Bug>,
}

/// A Kafka bug that was fixed between two releases.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Bug {
    pub affected: String,
    pub fixed: String,
    /// The anomaly that counts as a reproduction.
    pub anomaly: String,
    /// The release that the cluster starts on, if steps upgrade it to one of the other two.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub upgrade_from: Option<String>,
}

/// The cluster's size and config.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
pub struct ClusterShape {
    pub brokers: u32,
    /// Number of dedicated controllers. With zero, brokers also act as controllers.
    pub controllers: u32,
    /// The number of the first node in the steps, for a system whose IDs do not start at 1.
    pub(crate) first_id: u32,
    /// Config for every node.
    pub config: BTreeMap<String, String>,
    /// Per-system overrides of `config`.
    pub(crate) system_config: BTreeMap<String, BTreeMap<String, String>>,
    pub(crate) follower_reads: bool,
    /// Log directories per broker.
    pub(crate) log_dirs: u32,
    pub tiered_storage: bool,
    pub zones: u32,
}

impl ClusterShape {
    pub(super) fn features(&self) -> Features {
        Features {
            follower_reads: self.follower_reads,
            log_dirs: Some(self.log_dirs).filter(|count| *count != 1),
            tiered_storage: self.tiered_storage,
            zones: Some(self.zones).filter(|count| *count != 1),
        }
    }
}

impl Default for ClusterShape {
    fn default() -> Self {
        Self {
            brokers: 3,
            controllers: 1,
            first_id: 1,
            config: BTreeMap::new(),
            system_config: BTreeMap::new(),
            follower_reads: false,
            log_dirs: 1,
            tiered_storage: false,
            zones: 1,
        }
    }
}

/// The scenario's topics. The default is a single topic named `t`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
pub struct TopicShape {
    pub names: Vec<String>,
    /// Partitions per topic.
    pub partitions: u32,
    /// Defaults to 3, or to the number of brokers if that is lower.
    pub replication_factor: Option<u32>,
    /// Config for every topic.
    pub config: BTreeMap<String, String>,
}

impl Default for TopicShape {
    fn default() -> Self {
        Self {
            names: vec!["t".to_owned()],
            partitions: 1,
            replication_factor: None,
            config: BTreeMap::new(),
        }
    }
}

/// The background workload.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
pub struct LoadShape {
    /// Operations per second.
    pub rate: f64,
    /// Fraction of operations that are polls.
    pub poll_share: f64,
    pub producers: u32,
    pub consumers: u32,
    /// Partition assignment mode: assign, subscribe or mixed.
    pub(crate) consumer_mode: ConsumerMode,
    /// Whether subscribed consumers set `group.instance.id`.
    pub(crate) static_members: bool,
    /// Transactional workloads, which need exactly one `load on`.
    pub workloads: Vec<String>,
}

impl Default for LoadShape {
    fn default() -> Self {
        Self {
            rate: 100.0,
            poll_share: 0.2,
            producers: 1,
            consumers: 2,
            consumer_mode: ConsumerMode::Assign,
            static_members: true,
            workloads: Vec::new(),
        }
    }
}

/// Config overrides for a scenario, and the verdicts expected with them.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Variant {
    /// Suffix of the full name, such as `elr-off` in `last-replica-standing/elr-off`.
    pub name: String,
    /// Overrides of the node config.
    #[serde(default)]
    pub config: BTreeMap<String, String>,
    /// Overrides of the per-system node config.
    #[serde(default)]
    pub(crate) system_config: BTreeMap<String, BTreeMap<String, String>>,
    /// Overrides of the topic config.
    #[serde(default)]
    pub(crate) topic_config: BTreeMap<String, String>,
    #[serde(default)]
    pub needs_java_client: bool,
    /// Overrides of the expected verdict, by system.
    #[serde(default)]
    pub expect: BTreeMap<String, Expectation>,
}

impl Scenario {
    pub(super) fn replication_factor(&self) -> u32 {
        self.topic.replication_factor.unwrap_or(self.cluster.brokers.min(3))
    }

    /// Returns the configs of the nodes of `system`.
    pub(super) fn node_configs(&self, system: SystemKind) -> BTreeMap<String, String> {
        let mut configs = self.cluster.config.clone();
        configs.extend(
            self.cluster.system_config.get(&system.portable_name()).cloned().unwrap_or_default(),
        );
        configs
    }

    /// Returns true if the faults come from `[options]` instead of steps.
    pub fn is_generated(&self) -> bool {
        let nemesis = &self.options.nemesis;
        self.steps.trim().is_empty()
            && (nemesis.nemesis.is_some() || nemesis.nemesis_script.is_some())
    }

    pub fn parsed_steps(&self) -> Result<Vec<Step>, String> {
        if self.is_generated() { Ok(Vec::new()) } else { parse_steps(&self.steps) }
    }

    /// Expands each variant into its own named scenario. Without variants, returns the scenario
    /// itself.
    pub fn variants(&self) -> Vec<Self> {
        if self.variant.is_empty() {
            return vec![self.clone()];
        }
        self.variant
            .iter()
            .map(|variant| {
                let mut one = Self { variant: Vec::new(), ..self.clone() };
                one.name = format!("{}/{}", self.name, variant.name);
                one.cluster.config.extend(variant.config.clone());
                for (system, config) in &variant.system_config {
                    let own = one.cluster.system_config.entry(system.clone()).or_default();
                    own.extend(config.clone());
                }
                one.topic.config.extend(variant.topic_config.clone());
                one.needs_java_client |= variant.needs_java_client;
                one.expect.extend(variant.expect.clone());
                one
            })
            .collect()
    }

    /// Returns the expected result on `system`, which defaults to a valid verdict.
    pub fn expected(&self, system: SystemKind) -> Expectation {
        self.expect.get(&system.portable_name()).cloned().unwrap_or(Expectation::Valid)
    }
}

/// Returns the guide to writing scenarios, followed by the reference for steps.
pub fn guide() -> String {
    let page = BUILT_IN.get_file("README.md").and_then(include_dir::File::contents_utf8);
    format!("{}\n{}", page.unwrap_or_default(), nemesis::step_reference())
}

/// Returns the built-in scenarios, sorted by name.
///
/// # Errors
/// Fails if an embedded file is invalid, which the unit tests rule out.
pub fn ours() -> Result<Vec<Scenario>, Failure> {
    parse_files(&BUILT_IN)
}

/// Returns the scenarios of fixed Kafka bugs, which need old releases and are not part of `all`.
pub fn track_record() -> Result<Vec<Scenario>, Failure> {
    BUILT_IN.get_dir(TRACK_RECORD).map_or(Ok(Vec::new()), parse_files)
}

fn parse_files(dir: &Dir<'_>) -> Result<Vec<Scenario>, Failure> {
    let mut all = Vec::new();
    for file in dir.files() {
        let path = file.path();
        if path.extension().is_none_or(|extension| extension != "toml") {
            continue;
        }
        let name = path.file_stem().unwrap_or_default().to_string_lossy();
        let text = file.contents_utf8().unwrap_or_default();
        let scenario = Scenario::parse(&name, text)
            .map_err(|error| Failure::internal(format!("scenarios/{}: {error}", path.display())))?;
        all.push(scenario);
    }
    all.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(all)
}

/// Returns the TOML source of a built-in scenario.
pub fn source_of(name: &str) -> Option<&'static str> {
    let stem = name.split('/').next().unwrap_or_default();
    let paths = [format!("{stem}.toml"), format!("{TRACK_RECORD}/{stem}.toml")];
    paths.iter().find_map(|path| BUILT_IN.get_file(path)?.contents_utf8())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::migrate::{upgrade_scenario, with_digested_keys};

    #[test]
    fn built_in_scenarios_parse_and_cite_source_or_rules() {
        let ours = ours().unwrap();
        assert!(!ours.is_empty());
        for scenario in ours {
            let named = !scenario.source.is_empty() || !scenario.rules.is_empty();
            assert!(named, "scenarios/{}.toml needs `source` or `rules`", scenario.name);
        }
    }

    #[test]
    fn guide_examples_parse_and_match_defaults() {
        let guide = guide();
        let toml = guide.split("```toml\n").nth(1).unwrap().split("```").next().unwrap();
        Scenario::parse("s", toml).unwrap();
        let toml = guide.split("```toml\n").nth(2).unwrap().split("```").next().unwrap();
        let defaults = format!("title='x'\nabout='y'\nsteps='read t-0'\n{toml}");
        let (documented, mut actual) = (
            Scenario::parse("s", &defaults).unwrap(),
            Scenario::parse("s", "title='x'\nabout='y'\nsteps='read t-0'").unwrap(),
        );
        actual.topic.replication_factor = Some(3);
        actual.expect.clone_from(&documented.expect);
        assert_eq!(documented, actual);
    }

    #[test]
    fn variant_overrides_config_and_expectation() {
        let text = "title='x'\nabout='y'\nsteps='read t-0'\nexpect.kafka='valid'\n\
                    [topic]\nconfig={a='1'}\n\
                    [[variant]]\nname='v'\ntopic-config={a='2'}\n\
                    expect.kafka={anomalies=['lost-write']}";
        let variants = Scenario::parse("s", text).unwrap().variants();
        assert_eq!(variants.len(), 1);
        assert_eq!(variants[0].name, "s/v");
        assert_eq!(variants[0].topic.config["a"], "2");
        let lost = Expectation::anomalies(vec!["lost-write".into()]);
        assert_eq!(variants[0].expected(SystemKind::Kafka), lost);
        assert_eq!(variants[0].expected(SystemKind::Highwater), Expectation::Valid);
    }

    #[test]
    fn stored_scenario_is_read_through_the_migration_and_keeps_its_digested_keys() {
        let text = |[step, config, of_systems, of_topic]: [&str; 4]| {
            format!(
                "title='x'\nabout='y'\nsteps='{step} n1 from n2'\ncluster.{config}.a='1'\n\
                 topic.{config}.b='2'\n[[variant]]\nname='v'\n{of_systems}.kafka.c='3'\n{of_topic}.d='4'"
            )
        };
        let stored = text(["cut", "settings", "settings-of", "topic-settings"]);
        let written = text(["partition", "config", "system-config", "topic-config"]);
        let scenario = Scenario::parse("s", &written).unwrap();
        assert!(Scenario::parse("s", &stored).unwrap_err().contains("unknown field `settings`"));
        assert_eq!(Scenario::parse("s", &upgrade_scenario(&stored)).unwrap(), scenario);
        let digested = with_digested_keys(serde_json::json!(scenario));
        assert_eq!(digested["topic"]["settings"]["b"], "2");
        assert_eq!(digested["variant"][0]["settings-of"]["kafka"]["c"], "3");
        assert!(!digested.to_string().contains("config"), "{digested}");
    }

    #[test]
    fn invalid_scenario_is_rejected_with_reason() {
        let error = |text: &str| Scenario::parse("s", text).unwrap_err();
        assert!(error("title='x'\nabout='y'\nsteps='fly'").contains("step `fly`"));
        assert!(error("title='x'\nabout='y'\nsteps='read t-0'\nstep='1'").contains("step"));
        let system = "title='x'\nabout='y'\nsteps='read t-0'\nexpect.redpanda='valid'";
        assert!(error(system).contains("system `redpanda`"));
    }
}
