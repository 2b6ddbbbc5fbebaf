//! Decides whether a service of a compose file runs Kafka.
//!
//! A `KAFKA_*` variable proves nothing: UIs, Connect, ZooKeeper and applications have them too, and
//! setup jobs run the broker's image. The first of these rules that applies decides:
//!
//! 1. A command that starts the server runs Kafka, and so does a broker's image with its own script.
//! 2. A command that starts another tool does not, and neither does another product's image.
//! 3. A service with listeners, roles or a node ID runs Kafka, unless it is named like a tool and has
//!    its own command.
//! 4. So does one that is named like a broker and sets a broker config, or is named just `kafka`.

use super::image::config_name;
use super::service::Service;
use crate::systems::kafka_releases::{BROKER, names};

const BROKER_IMAGES: &str =
    "kafka kafka-native cp-kafka cp-server cp-enterprise-kafka confluent-local";
const SERVER: &str = "kafka-server-start";
/// The scripts that convert variables to configs, and usually go on to start the server.
const START_SCRIPTS: &str =
    "/docker/run /docker/configure /kafka/run.sh /kafka/setup.sh start-kafka";
const TOOLS: &str = "kafka-topics kafka-configs kafka-acls kafka-console- -perf-test mirror-maker \
    connect-distributed connect-standalone zookeeper-server-start kafka-ready /dev/null infinity";
const OTHER_PRODUCTS: &str = "ui connect zookeeper zk registry rest proxy exporter console manager \
    center ksql ksqldb kafdrop akhq kcat kafkacat redpanda mirrormaker mm2 init setup topics cli \
    client producer consumer streams app";
const NODE_NAMES: &str = "kafka broker controller";
const NODE_CONFIGS: &str = "process.roles listeners advertised.listeners advertised.host.name \
    node.id broker.id controller.quorum.voters";

/// Returns true if the service starts the server itself, so that its variables set no configs.
pub(super) fn bypasses_start_script(service: &Service) -> bool {
    runs(service, SERVER) && !runs(service, START_SCRIPTS)
}

/// Returns true if the service has a command that is more than the script of its image.
pub(super) fn has_own_command(service: &Service) -> bool {
    service.command_line().count() > usize::from(runs(service, START_SCRIPTS))
}

fn runs(service: &Service, programs: &str) -> bool {
    service.command_line().any(|word| programs.split(' ').any(|it| word.value.text.contains(it)))
}

fn has_word(name: &str, words: &str) -> bool {
    let name = name.to_ascii_lowercase();
    name.split(|c: char| !c.is_ascii_alphanumeric())
        .flat_map(|part| [part, part.trim_end_matches(|c: char| c.is_ascii_digit())])
        .any(|part| words.split(' ').any(|word| word == part))
}

pub(super) fn runs_kafka(service: &Service) -> bool {
    let image = service.repository.rsplit('/').next().unwrap_or_default();
    let has_broker_image = BROKER_IMAGES.split(' ').any(|it| it == image);
    let has_own_script = service.command_line().next().is_none() || runs(service, START_SCRIPTS);
    if runs(service, SERVER) || (has_broker_image && has_own_script) {
        return true;
    }
    if has_word(image, OTHER_PRODUCTS) || (runs(service, TOOLS) && !has_own_script) {
        return false;
    }
    let configs: Vec<String> = service.variables().filter_map(|it| config_name(&it.name)).collect();
    let sets = |name: &str| configs.iter().any(|it| it == name);
    let is_node = NODE_CONFIGS.split(' ').any(sets);
    if has_word(&service.name, OTHER_PRODUCTS) {
        return is_node && has_own_script;
    }
    // The variables of a service with an error are incomplete.
    let has_configs = service.error.is_some()
        || service.mounted_files().next().is_some()
        || names(BROKER).any(sets);
    let is_named_like_broker = [image, &service.name].iter().any(|it| has_word(it, NODE_NAMES));
    let stem = service.name.trim_end_matches(|c: char| !c.is_ascii_alphabetic());
    is_node || (is_named_like_broker && has_configs) || stem == "kafka"
}
