//! Generates a node's `server.properties`, for systems that read Kafka's config format.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs;
use std::path::PathBuf;

use crate::nodes::node::{
    BROKER_PORT, CLIENT_PORT, CONTROLLER_PORT, NodeSpec, OBSERVER_PORT, Role,
};
use crate::nodes::system::{SystemError, SystemOptions};

/// Configs that are capped at the number of brokers.
const AT_MOST_BROKERS: [&str; 5] = [
    "default.replication.factor",
    "min.insync.replicas",
    "offsets.topic.replication.factor",
    "transaction.state.log.replication.factor",
    "share.coordinator.state.topic.replication.factor",
];
/// Minimum ISR configs of internal topics, also capped at the number of brokers.
const AT_MOST_BROKERS_INTERNAL: [&str; 2] =
    ["transaction.state.log.min.isr", "share.coordinator.state.topic.min.isr"];

/// Merges `defaults`, the node's identity and the user's overrides, in increasing precedence. In an
/// override, `{{id}}` and `{{data-dir}}` stand for the node's own, and `{{id%3}}` for its ID
/// modulo 3.
pub fn settings(
    node: &NodeSpec,
    all: &[NodeSpec],
    defaults: impl Iterator<Item = (String, String)>,
    options: &SystemOptions,
) -> BTreeMap<String, String> {
    let brokers = all.iter().filter(|node| node.role.is_broker()).count();
    let mut map: BTreeMap<String, String> = defaults.collect();
    for key in AT_MOST_BROKERS.into_iter().chain(AT_MOST_BROKERS_INTERNAL) {
        if let Some(value) = map.get_mut(key)
            && value.parse::<usize>().is_ok_and(|number| number > brokers)
        {
            *value = brokers.to_string();
        }
    }
    map.extend(identity(node, all).map(|(key, value)| (key.to_owned(), value)));
    map.extend(options.overrides_of(node.role).into_iter().map(|(name, value)| {
        let value = expand_id(&value, node.name.id());
        (name, value.replace("{{data-dir}}", &node.data_dir().display().to_string()))
    }));
    map
}

fn expand_id(value: &str, id: u32) -> String {
    let modulus = value.split_once("{{id%").and_then(|(_, rest)| rest.split_once("}}"));
    let remainder = modulus.and_then(|(text, _)| Some((text, id.checked_rem(text.parse().ok()?)?)));
    let value = value.replace("{{id}}", &id.to_string());
    match remainder {
        Some((text, rest)) => value.replace(&format!("{{{{id%{text}}}}}"), &rest.to_string()),
        None => value,
    }
}

/// Returns the configs for the node's id, roles, listeners, quorum voters and log directory.
fn identity(node: &NodeSpec, all: &[NodeSpec]) -> impl Iterator<Item = (&'static str, String)> {
    let address = node.address;
    let at = |name: &str, port: u16| format!("{name}://{address}:{port}");
    let broker_listeners =
        [at("CLIENT", CLIENT_PORT), at("BROKER", BROKER_PORT), at("OBSERVER", OBSERVER_PORT)];
    let controller_listener = at("CONTROLLER", CONTROLLER_PORT);
    let mut listeners: Vec<String> = Vec::new();
    if node.role.is_broker() {
        listeners.extend(broker_listeners);
    }
    if node.role.is_controller() {
        listeners.push(controller_listener);
    }
    let voters: Vec<String> = all
        .iter()
        .filter(|node| node.role.is_controller())
        .map(|node| format!("{}@{}:{CONTROLLER_PORT}", node.name.id(), node.address))
        .collect();
    let roles = match node.role {
        Role::Broker => "broker",
        Role::Controller => "controller",
        Role::Combined => "broker,controller",
    };
    let protocols =
        ["CLIENT", "BROKER", "CONTROLLER", "OBSERVER"].map(|l| format!("{l}:PLAINTEXT"));
    let mut pairs = vec![
        ("process.roles", roles.to_owned()),
        ("node.id", node.name.id().to_string()),
        ("controller.quorum.voters", voters.join(",")),
        ("controller.listener.names", "CONTROLLER".to_owned()),
        ("listener.security.protocol.map", protocols.join(",")),
        ("listeners", listeners.join(",")),
        ("advertised.listeners", listeners.join(",")),
        ("log.dirs", node.data_dir().display().to_string()),
    ];
    if node.role.is_broker() {
        pairs.push(("inter.broker.listener.name", "BROKER".to_owned()));
    }
    pairs.into_iter()
}

/// Creates the node's directories and writes its `server.properties`.
pub fn write(node: &NodeSpec, settings: &BTreeMap<String, String>) -> Result<(), SystemError> {
    for dir in [node.config_dir(), node.data_dir(), node.logs_dir(), node.dir.join("tmp")] {
        fs::create_dir_all(&dir).map_err(|reason| SystemError::Write {
            node: node.name,
            path: dir.clone(),
            reason,
        })?;
    }
    let path = config_file(node);
    fs::write(&path, properties(settings)).map_err(|reason| SystemError::Write {
        node: node.name,
        path,
        reason,
    })
}

/// Returns the path of the node's `server.properties`.
pub fn config_file(node: &NodeSpec) -> PathBuf {
    node.config_dir().join("server.properties")
}

/// Formats configs as Java properties, sorted by key.
pub fn properties(settings: &BTreeMap<String, String>) -> String {
    let mut text = String::new();
    for (key, value) in settings {
        let _ = writeln!(text, "{key}={}", escape(value));
    }
    text
}

/// Escapes backslashes, line breaks and non-ASCII characters. Java reads properties files as
/// Latin-1.
pub(super) fn escape(value: &str) -> String {
    let mut text = String::with_capacity(value.len());
    for letter in value.chars() {
        match letter {
            '\\' => text.push_str("\\\\"),
            '\n' => text.push_str("\\n"),
            '\r' => text.push_str("\\r"),
            _ if letter.is_ascii() => text.push(letter),
            _ => {
                for unit in letter.encode_utf16(&mut [0; 2]) {
                    let _ = write!(text, "\\u{unit:04x}");
                }
            }
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn special_characters_in_values_are_escaped() {
        let map = BTreeMap::from([("a".to_owned(), "x\\y\nb=c".to_owned())]);
        assert_eq!(properties(&map), "a=x\\\\y\\nb=c\n");
        let map = BTreeMap::from([("a".to_owned(), "/jörg/𝄞".to_owned())]);
        assert_eq!(properties(&map), "a=/j\\u00f6rg/\\ud834\\udd1e\n");
    }
}
