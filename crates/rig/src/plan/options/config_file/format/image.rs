//! Derives configs from environment variables, as the start scripts of Kafka's images do.

use std::collections::BTreeMap;

use super::interpolation::Resolved;
use super::variables::Variable;
use crate::plan::options::config_file::contents::{Property, Skipped};
use crate::plan::options::config_file::rules::is_config_name;

const PREFIX: &str = "KAFKA_";
const BITNAMI_PREFIX: &str = "KAFKA_CFG_";
/// The configs that Bitnami's image also reads without `CFG_`.
const BITNAMI_ALIASES: &str = "advertised.listeners broker.id controller.quorum.voters \
    default.replication.factor delete.topic.enable inter.broker.listener.name listeners \
    listener.security.protocol.map log.dirs log.flush.interval.messages log.flush.interval.ms \
    log.retention.bytes log.retention.hours log.segment.bytes message.max.bytes node.id \
    num.io.threads num.network.threads num.partitions num.recovery.threads.per.data.dir \
    offsets.topic.replication.factor process.roles socket.receive.buffer.bytes \
    socket.request.max.bytes socket.send.buffer.bytes transaction.state.log.min.isr \
    transaction.state.log.replication.factor zookeeper.connect zookeeper.connection.timeout.ms";
/// The variables with which only Bitnami's image starts, whatever a registry calls it.
const BITNAMI_NODE_VARIABLES: [&str; 3] =
    ["KAFKA_CFG_PROCESS_ROLES", "KAFKA_CFG_LISTENERS", "KAFKA_CFG_ZOOKEEPER_CONNECT"];
/// The words of the variables that start scripts read themselves, as in `KAFKA_HEAP_OPTS`.
const SCRIPT_WORDS: [&str; 6] = ["OPTS", "JMX", "LOG4J", "KRAFT", "HEAP", "DEBUG"];
const SCRIPT_VARIABLES: [&str; 4] =
    ["KAFKA_VERSION", "KAFKA_HOME", "KAFKA_CLUSTER_ID", "KAFKA_CREATE_TOPICS"];

/// The rules by which a container reads its variables.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Image {
    /// Apache's and Confluent's images, which read `KAFKA_*`.
    Apache,
    /// Reads `KAFKA_CFG_*`.
    Bitnami,
    /// Reads either, for all that is known.
    Unknown,
    /// The command starts Kafka without a script that reads variables.
    Bypassed,
    /// Bitnami's image with mounted properties, which it uses instead of its variables.
    BitnamiWithFile,
}

impl Image {
    /// Identifies an image by its reference without the tag, such as `docker.io/bitnami/kafka`, or
    /// else by its variables.
    pub(super) fn of(repository: &str, variables: &[Variable]) -> Self {
        let has = |start: &str| repository.split('/').any(|part| part.starts_with(start));
        if has("bitnami") {
            Self::Bitnami
        } else if has("apache") || has("confluent") || has("cp-") || has("wurstmeister") {
            Self::Apache
        } else if variables.iter().any(|it| BITNAMI_NODE_VARIABLES.contains(&it.name.as_str())) {
            Self::Bitnami
        } else {
            Self::Unknown
        }
    }

    /// Returns the configs that `variables` set, and adds the other variables to `skipped`.
    pub(super) fn properties(
        self,
        variables: &[Variable],
        skipped: &mut Vec<Skipped>,
    ) -> Result<Vec<Property>, String> {
        let mut configs = Vec::new();
        for variable in variables {
            skipped.extend(swallowed_by(variable));
            match self.config_of(&variable.name) {
                Ok(name) => configs.push((name, variable)),
                Err(reason) => skipped.push(skip(variable, reason)),
            }
        }
        reject_conflicting_spellings(&configs)?;
        let properties = configs.into_iter().map(|(name, Variable { at, value, .. })| Property {
            at: at.clone(),
            name,
            value: value.value(),
            origin: value.origin.clone(),
        });
        Ok(properties.collect())
    }

    /// Returns the config that a variable sets, or the reason why it sets none.
    fn config_of(self, variable: &str) -> Result<String, &'static str> {
        let name = config_name(variable).ok_or("not a KAFKA_* variable")?;
        let has_cfg = variable.starts_with(BITNAMI_PREFIX);
        let is_for_script = SCRIPT_VARIABLES.contains(&variable)
            || variable.split('_').any(|word| SCRIPT_WORDS.contains(&word));
        match self {
            _ if is_for_script && !has_cfg => Err("it configures the image or the JVM"),
            Self::Bypassed => Err("the command bypasses the script that reads variables"),
            Self::BitnamiWithFile => Err("Bitnami's image ignores it beside mounted properties"),
            Self::Apache if has_cfg => Err("this image reads KAFKA_*, without CFG_"),
            Self::Bitnami if !has_cfg && !BITNAMI_ALIASES.split(' ').any(|it| it == name) => {
                Err("Bitnami's image reads this config only as KAFKA_CFG_*")
            }
            _ => Ok(name),
        }
    }
}

/// Converts the name of a variable. One underscore is a dot, two are an underscore, and three a dash.
pub(super) fn config_name(variable: &str) -> Option<String> {
    let rest = variable.strip_prefix(BITNAMI_PREFIX).or_else(|| variable.strip_prefix(PREFIX))?;
    Some(rest.to_ascii_lowercase().replace('_', ".").replace("...", "-").replace("..", "_"))
}

pub(super) fn skip(Variable { at, name, .. }: &Variable, reason: &'static str) -> Skipped {
    // A line of a base64 credential has no underscore, or has both cases.
    let is_variable_name = name.contains('_')
        && name.chars().all(|c| c.is_ascii_uppercase() || c.is_ascii_digit() || c == '_');
    let name = (is_variable_name || is_config_name(name)).then(|| name.clone());
    Skipped { at: at.clone(), name, reason }
}

/// Returns the variables that have become part of a value, for lack of a dash, a quote or a line break.
fn swallowed_by(variable: &Variable) -> impl Iterator<Item = Skipped> {
    let words = variable.value.text.split_whitespace().skip(1);
    let names = words.filter_map(|word| Some(word.split_once(['=', ':'])?.0));
    names.filter(|name| name.starts_with(PREFIX)).map(|name| {
        let inner =
            Variable { at: variable.at.clone(), name: name.to_owned(), value: Resolved::unset() };
        skip(&inner, "it is inside the value of another variable")
    })
}

/// Fails if two variables give one config different values. The order of lines does not decide that.
fn reject_conflicting_spellings(configs: &[(String, &Variable)]) -> Result<(), String> {
    let effective: BTreeMap<_, _> = configs.iter().map(|it| ((&it.0, &it.1.name), it.1)).collect();
    let effective: Vec<_> = effective.into_iter().collect();
    for pair in effective.windows(2) {
        let (((name, _), first), ((other, _), second)) = (pair[0], pair[1]);
        if name == other && first.value.text != second.value.text && is_config_name(name) {
            return Err(format!(
                "{} and {} give {name} different values, and the image decides which counts; \
                 remove one",
                first.at, second.at
            ));
        }
    }
    Ok(())
}
