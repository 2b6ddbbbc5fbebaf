//! Decides whether a run can use a property of an operator's file.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use broker::config::settings::described;
use broker::topic_settings::{Kind, Setting, find, find_by_broker_name};
use cluster::security::is_secret;

use super::clients::{self, Support};
use super::contents::Value;
use crate::plan::ClusterPlan;
use crate::plan::syntax::scope::Scope;
use crate::systems::kafka_releases::{BROKER, Release, TOPIC, covered_release, defines};
use crate::systems::{SystemKind, kafka_configs};

const SECURITY: &str = "security is not tested";
const UNKNOWN: &str = "unknown here; pass KEY=VALUE to force it";
const NOT_IN_SYSTEM: &str = "this system lacks it; try --system kafka";
const NOT_IN_RELEASE: &str = "this Kafka release lacks it; pass KEY=VALUE to force it";
const ONLY_FOR_TOPICS: &str = "a topic config, which brokers ignore; try --topic-config";

/// The configs that the rig owns, by reason. Each pattern is a part of a name between dots, and
/// `$` marks the end of the name. The first match applies.
const OWNED: [(&str, &str); 7] = [
    (
        "the rig sets addresses",
        "listeners listener.name$ listener.names$ listener$ protocol.map bootstrap broker.list \
         advertised host port url voters zookeeper dns ip",
    ),
    (SECURITY, "ssl sasl security auth authorizer acl principal super.users delegation"),
    ("the rig sets directories", "log.dir$ log.dirs$ location$ file$"),
    ("the rig sets IDs and roles", "id$ rack$ roles$ id.generation auto.join"),
    (
        "plugins are not loaded",
        "class classes reporters providers plugin serializer deserializer assignors remote",
    ),
    ("the release decides", "protocol.version format.version"),
    (
        "the workload controls it",
        "auto.commit auto.offset partition.eof allow.auto.create partitioner max.poll.records",
    ),
];

/// The first parts of the names of Kafka's broker configs, for a release that is not known.
const KAFKA_NAMESPACES: &str = "alter auto background broker compression connection connections \
    controlled controller delete fetch group initial leader log max message metadata metrics num \
    offset offsets producer queued quota replica replication request share socket transaction \
    transactional unclean";
/// The broker configs that set another config in a larger unit.
const SYNONYMS: [&str; 4] =
    ["log.retention.hours", "log.retention.minutes", "log.roll.hours", "log.roll.jitter.hours"];
/// The names that have only one part.
const SHORT_NAMES: &str = "acks debug listeners partitioner port preallocate retries";
const MAX_NAME_BYTES: usize = 120;

/// The broker configs of the tables, whose defaults show their types.
static DEFAULTS: LazyLock<BTreeMap<&str, Option<String>>> =
    LazyLock::new(|| described().map(|(config, default)| (config.name, default)).collect());

/// The software that gets the configs of a file.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Recipient {
    pub(crate) scope: Scope,
    pub(crate) system: SystemKind,
    /// The Apache Kafka release that every node runs, if its configs are known.
    pub(crate) release: Option<Release>,
    pub(crate) has_java_client: bool,
}

impl Recipient {
    pub(crate) fn new(scope: Scope, cluster: &ClusterPlan, has_java_client: bool) -> Self {
        let system = cluster.system;
        let is_known = system == SystemKind::Kafka
            && cluster.build.image().is_none()
            && cluster.upgrade.is_none();
        let release = covered_release(&cluster.version).filter(|_| is_known);
        Self { scope, system, release, has_java_client }
    }

    fn lacks(self, scope: &str, name: &str) -> bool {
        self.release.is_some_and(|release| !defines(release, scope, name))
    }
}

pub(super) enum Decision {
    Apply {
        name: String,
        value: String,
    },
    Skip(&'static str),
    /// The file does not reveal the value.
    Unknown(&'static str),
}

/// Returns false for text such as a line of a private key, which must not be shown.
pub(super) fn is_config_name(name: &str) -> bool {
    let Some((first, rest)) = name.split_once('.') else {
        return SHORT_NAMES.split(' ').any(|known| known == name);
    };
    name.len() <= MAX_NAME_BYTES
        && first.chars().all(|c| c.is_ascii_lowercase())
        && rest.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c))
}

/// Fails for a misspelled name or an invalid value of a config that the run would use.
pub(super) fn decide(recipient: Recipient, name: &str, value: &Value) -> Result<Decision, String> {
    if !is_config_name(name) {
        return Ok(Decision::Skip("not a config name"));
    }
    if let Some(reason) = owner(name) {
        return Ok(Decision::Skip(reason));
    }
    let value = match value {
        Value::Text(text) => text,
        Value::Unknown(reason) => return Ok(Decision::Unknown(reason)),
    };
    if value.contains("${") || value.contains("{{") {
        return Ok(Decision::Unknown("variables are not resolved; pass KEY=VALUE"));
    }
    // As in Kafka, surrounding spaces and the case of these words do not matter.
    let value = value.trim();
    let word = ["true", "false", "all"].into_iter().find(|word| word.eq_ignore_ascii_case(value));
    let value = word.unwrap_or(value);
    match recipient.scope {
        Scope::System => broker_config(recipient, name, value),
        Scope::Topic => match find(name) {
            Some(_) if recipient.lacks(TOPIC, name) => Ok(Decision::Skip(NOT_IN_RELEASE)),
            Some(setting) => topic_config(recipient.system, setting, name, value),
            None => kafka_configs::check_topic_config(name, "")
                .map(|()| Decision::Skip(UNKNOWN))
                .map_err(|error| error.to_string()),
        },
        Scope::Producer | Scope::Consumer => {
            client_config(recipient, clients::canonical(name), value)
        }
    }
}

/// Returns true for a broker config that plans and checkers know, and that any cluster can get.
pub(crate) fn is_planned(name: &str) -> bool {
    let is_known = DEFAULTS.contains_key(name) || SYNONYMS.contains(&name);
    (is_known || find_by_broker_name(name).is_some()) && owner(name).is_none()
}

/// Returns why the rig sets the config `name` itself, or never sets it.
pub(super) fn owner(name: &str) -> Option<&'static str> {
    let (anywhere, at_end) = (format!(".{name}."), format!(".{name}$."));
    let matches = |pattern: &str| {
        let pattern = format!(".{pattern}.");
        anywhere.contains(&pattern) || at_end.contains(&pattern)
    };
    let found = OWNED.iter().find(|(_, patterns)| patterns.split(' ').any(matches));
    is_secret(name).then_some(SECURITY).or(found.map(|(reason, _)| *reason))
}

fn is_number_or_boolean(value: &str) -> bool {
    value.parse::<f64>().is_ok() || value.parse::<bool>().is_ok()
}

/// Fails unless `value` is a number or a list of keywords, and so can be stored and shown.
fn require_plain(name: &str, value: &str) -> Result<(), String> {
    let is_keyword =
        |it: &str| it.trim().chars().all(|c| c.is_ascii_alphanumeric() || "_-".contains(c));
    if is_number_or_boolean(value) || value.split(',').all(is_keyword) {
        return Ok(());
    }
    Err(format!("{name} must be a number or a keyword, without quotes or a comment on its line"))
}

fn apply(name: &str, value: &str) -> Decision {
    Decision::Apply { name: name.to_owned(), value: value.to_owned() }
}

fn broker_config(recipient: Recipient, name: &str, value: &str) -> Result<Decision, String> {
    let system = recipient.system;
    if !system.definition().receives_config(name) {
        return Ok(Decision::Skip(NOT_IN_SYSTEM));
    }
    if kafka_configs::broker_name_of(name).is_some() {
        return Ok(Decision::Skip(ONLY_FOR_TOPICS));
    }
    if recipient.lacks(BROKER, name) {
        kafka_configs::check_broker_config(name).map_err(|error| error.to_string())?;
        return Ok(Decision::Skip(NOT_IN_RELEASE));
    }
    if let Some(setting) = find_by_broker_name(name) {
        return topic_config(system, setting, name, value);
    }
    let known = DEFAULTS.get(name).map(Option::as_deref);
    if let Some(default) = known.or(SYNONYMS.contains(&name).then_some(Some("0"))) {
        require_plain(name, value)?;
        return match default.unwrap_or_default() {
            "true" | "false" if value.parse::<bool>().is_err() => {
                Err(format!("{name} is `{value}`; it must be true or false"))
            }
            default if default.parse::<i64>().is_ok() && value.parse::<i64>().is_err() => {
                Err(format!("{name} is `{value}`; it must be an integer"))
            }
            _ => Ok(apply(name, value)),
        };
    }
    kafka_configs::check_broker_config(name).map_err(|error| error.to_string())?;
    let is_kafkas = recipient.release.is_some()
        || KAFKA_NAMESPACES.split(' ').any(|it| name.split('.').next() == Some(it));
    Ok(match system {
        _ if !is_kafkas || !is_number_or_boolean(value) => Decision::Skip(UNKNOWN),
        _ if system.definition().rejects_unknown_configs() => Decision::Skip(NOT_IN_SYSTEM),
        _ => apply(name, value),
    })
}

/// Checks a topic config, which `name` sets for a topic or as the default of the brokers.
fn topic_config(
    system: SystemKind,
    setting: &Setting,
    name: &str,
    value: &str,
) -> Result<Decision, String> {
    if name.ends_with(".throttled.replicas") {
        return Ok(Decision::Skip("it names the replicas of another cluster"));
    }
    require_plain(name, value)?;
    match system.definition().check_topic_config(setting.name, value) {
        Ok(()) => Ok(apply(name, value)),
        Err(_) if matches!(setting.kind, Kind::Only(..)) => Ok(Decision::Skip(NOT_IN_SYSTEM)),
        Err(_) => Err(format!("{name} is `{value}`; it must be {setting}")),
    }
}

fn client_config(recipient: Recipient, name: &str, value: &str) -> Result<Decision, String> {
    let Recipient { scope, has_java_client, .. } = recipient;
    let name = match (clients::support(scope, name), has_java_client) {
        (None, _) => return Ok(Decision::Skip(UNKNOWN)),
        (Some(Support::Java), false) => {
            return Ok(Decision::Skip("only the Java client has it; try --client java"));
        }
        (Some(Support::Librdkafka), true) => return Ok(Decision::Skip("only librdkafka has it")),
        (Some(Support::Assignors), _) => {
            let assignors = clients::assignors(value, has_java_client);
            return Ok(assignors
                .map_or(Decision::Skip("the client lacks this assignor"), |it| apply(name, &it)));
        }
        (Some(Support::Renamed(name)), false) => name,
        _ => name,
    };
    require_plain(name, value)?;
    if !has_java_client {
        clients::check(scope, name, value)?;
    }
    Ok(apply(name, value))
}
