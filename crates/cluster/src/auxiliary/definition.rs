//! The declaration of auxiliary nodes, as in an `app.toml` or a `system.toml`.

use std::collections::BTreeMap;
use std::fmt;
use std::num::NonZeroU16;
use std::path::PathBuf;

use serde::de::{self, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};

/// Every instance takes an address of the subnet, and entries in the kernel's neighbor table.
pub const MAX_INSTANCES: u32 = 32;

const SHELL_OPERATORS: [&str; 9] = ["|", "||", "&", "&&", ";", "<", ">", ">>", "2>&1"];

/// The auxiliary nodes that one file declares.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuxiliaryPlan {
    /// The file's directory, as an absolute path.
    pub dir: PathBuf,
    pub instances: u32,
    /// The definition that all instances share.
    pub instance: NodeDefinition,
    pub services: BTreeMap<String, NodeDefinition>,
    /// A command that the rig runs on demand, on a node of its own.
    pub query: Option<NodeDefinition>,
    /// The value of `{{schema-registry}}`, with a placeholder for a service or for the `driver`.
    pub schema_registry: Option<String>,
}

/// The way to run one auxiliary node. Commands, environment values and templates may contain
/// placeholders.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct NodeDefinition {
    /// Defaults to the image's entrypoint and command.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub command: Option<CommandLine>,
    /// The container image in which all commands run. Without one they run on the host.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub image: Option<String>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub env: BTreeMap<String, String>,
    /// Files with further variables. Reading an application's file adds them to `env`.
    #[serde(rename = "env-file", skip_serializing)]
    pub env_files: OneOrMany<String>,
    /// Files to render into the node's config directory.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub templates: Vec<PathBuf>,
    /// Commands that run once before the first start.
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "one_or_many")]
    pub prepare: Vec<CommandLine>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ready: Option<Ready>,
    /// Commands that run once after the node has become ready.
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "one_or_many")]
    pub setup: Vec<CommandLine>,
    /// The services that must be ready and set up before this one is prepared.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub after: Vec<String>,
    /// Puts a proxy in front of a system's service, so that faults can intercept its traffic.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub protocol: Option<Protocol>,
    /// The port of `protocol`. Defaults to the port of `ready`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub port: Option<NonZeroU16>,
    /// Set to false for a system's service that only faults which name it may affect.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub faults: Option<bool>,
    /// True for a system's service that is a real broker, behind the proxy that `program` starts.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub broker: bool,
}

/// The traffic that the proxy of a service understands.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Protocol {
    /// Any stream of bytes.
    Tcp,
    /// HTTP/1.1 without TLS.
    Http,
}

impl NodeDefinition {
    /// Returns the protocol and the port to proxy, if both are known.
    pub fn proxied(&self) -> Option<(Protocol, u16)> {
        let ready = if let Some(Ready::Port(port)) = self.ready { Some(port) } else { None };
        Some((self.protocol?, self.port.or(ready)?.get()))
    }

    /// Returns every command.
    pub fn commands(&self) -> impl Iterator<Item = &CommandLine> {
        let check = self.ready.iter().filter_map(|ready| match ready {
            Ready::Command(command) => Some(command),
            Ready::Port(_) => None,
        });
        self.prepare.iter().chain(&self.command).chain(check).chain(&self.setup)
    }
}

/// A condition that shows that an auxiliary node has started.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase", try_from = "ReadyTable")]
pub enum Ready {
    /// The node accepts TCP connections on this port of its address.
    Port(NonZeroU16),
    /// This command succeeds.
    Command(CommandLine),
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table with `port` or `command`")]
struct ReadyTable {
    port: Option<NonZeroU16>,
    command: Option<CommandLine>,
}

impl TryFrom<ReadyTable> for Ready {
    type Error = &'static str;

    fn try_from(table: ReadyTable) -> Result<Self, Self::Error> {
        let condition = table.port.map(Self::Port).xor(table.command.map(Self::Command));
        condition.ok_or("`ready` takes either `port` or `command`")
    }
}

/// A program and its arguments. Written as an array, or as a string that is split into words with
/// a shell's quoting rules.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct CommandLine(pub Vec<String>);

impl CommandLine {
    fn new(words: Vec<String>) -> Result<Self, String> {
        match words.first() {
            Some(program) if !program.is_empty() => Ok(Self(words)),
            _ => Err("the command is empty".to_owned()),
        }
    }

    fn split(text: &str) -> Result<Self, String> {
        let words = shlex::split(text).ok_or("the command has an unclosed quote")?;
        // An operator in quotes is either not a word, or not surrounded by whitespace.
        let is_used = |operator: &&str| {
            text.split_whitespace().any(|word| word == *operator)
                && words.iter().any(|word| word == operator)
        };
        match SHELL_OPERATORS.into_iter().find(is_used) {
            Some(operator) => {
                Err(format!("`{operator}` needs a shell; write [\"sh\", \"-c\", \"COMMAND\"]"))
            }
            None => Self::new(words),
        }
    }
}

impl<'de> Deserialize<'de> for CommandLine {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
        input.deserialize_any(CommandVisitor)
    }
}

struct CommandVisitor;

impl<'de> Visitor<'de> for CommandVisitor {
    type Value = CommandLine;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a command, as a string or an array of strings")
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<CommandLine, E> {
        CommandLine::split(text).map_err(E::custom)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, words: A) -> Result<CommandLine, A::Error> {
        let words = Vec::deserialize(de::value::SeqAccessDeserializer::new(words))?;
        CommandLine::new(words).map_err(de::Error::custom)
    }
}

/// An array, or a single string or table that stands for an array of one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OneOrMany<T>(pub Vec<T>);

impl<T> Default for OneOrMany<T> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

fn one_or_many<'de, D: Deserializer<'de>>(input: D) -> Result<Vec<CommandLine>, D::Error> {
    OneOrMany::deserialize(input).map(|commands| commands.0)
}

impl<'de, T: Deserialize<'de>> Deserialize<'de> for OneOrMany<T> {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
        input.deserialize_any(Self::default()).map(Self)
    }
}

impl<'de, T: Deserialize<'de>> Visitor<'de> for OneOrMany<T> {
    type Value = Vec<T>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a string or a table, or an array of them")
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<Vec<T>, E> {
        T::deserialize(de::value::StrDeserializer::new(text)).map(|one| vec![one])
    }

    fn visit_map<A: de::MapAccess<'de>>(self, table: A) -> Result<Vec<T>, A::Error> {
        T::deserialize(de::value::MapAccessDeserializer::new(table)).map(|one| vec![one])
    }

    fn visit_seq<A: SeqAccess<'de>>(self, items: A) -> Result<Vec<T>, A::Error> {
        Vec::deserialize(de::value::SeqAccessDeserializer::new(items))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shell_operator_is_rejected_unless_quoted() {
        assert!(CommandLine::split("a | b").unwrap_err().contains("needs a shell"));
        assert_eq!(CommandLine::split("psql -F '|'").unwrap().0, ["psql", "-F", "|"]);
        assert_eq!(CommandLine::split("sh -c 'a | b'").unwrap().0, ["sh", "-c", "a | b"]);
        assert!(CommandLine::split("a 'b").is_err() && CommandLine::split(" ").is_err());
    }
}
