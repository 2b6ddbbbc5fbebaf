//! The contents of a hooks file. The types do not implement `Debug`, because they may hold secrets.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use cluster::{NodeName, no_such};
use reqwest::Method;
use serde::de::value::MapAccessDeserializer;
use serde::de::{Error as _, MapAccess, Visitor};
use serde::{Deserialize, Deserializer};

use super::template::Template;
use crate::faults::FaultKind;
use crate::nodes::partition::PartitionKind;

/// The faults that a hook can implement, with the parameters that a schedule or step chooses.
const SUPPORTED: &[(&str, &[&str])] = &[
    ("kill", &[]),
    ("stop", &[]),
    ("pause", &[]),
    ("partition", &[]),
    ("slow", &["kbit_per_s"]),
    ("power-off", &[]),
    ("disk-full", &["spare_kib"]),
    ("disk-error", &[]),
    ("slow-disk", &[]),
    ("clock", &["offset_ms"]),
    ("replace-disk", &[]),
];

const DEFAULT_TIMEOUT: Duration = Duration::from_secs(60);
const MAX_TIMEOUT: Duration = Duration::from_hours(24);

/// Returns the names of the numeric placeholders that the hooks of `fault` can use.
pub(super) fn parameters(fault: FaultKind) -> &'static [&'static str] {
    SUPPORTED.iter().find(|(name, _)| *name == fault.spec().name).map_or(&[], |(_, names)| names)
}

/// A deserialized hooks file.
#[derive(Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct HookFile {
    timeout: Option<Timeout>,
    #[serde(default)]
    pub(super) variables: BTreeMap<String, String>,
    #[serde(default)]
    pub(super) nodes: BTreeMap<NodeName, BTreeMap<String, String>>,
    faults: BTreeMap<FaultName, Hook>,
}

impl HookFile {
    /// Returns the faults that the file implements.
    pub fn faults(&self) -> impl Iterator<Item = FaultKind> + '_ {
        self.faults.keys().map(|name| name.0)
    }

    /// Returns the network partition shapes that the `partition` hook can create.
    pub fn shapes(&self) -> &'static [PartitionKind] {
        use PartitionKind::{
            Bridge, Halves, IsolateOne, LeaderFromFollowers, MajoritiesRing, OneWay,
        };
        match self.faults.iter().find(|(name, _)| name.0.has_shape()) {
            Some((_, hook)) if hook.is_per_link() => {
                &[IsolateOne, Halves, MajoritiesRing, Bridge, OneWay, LeaderFromFollowers]
            }
            Some(_) => &[IsolateOne],
            None => &[],
        }
    }

    pub(super) fn hook(&self, fault: FaultKind) -> Option<&Hook> {
        self.faults.get(&FaultName(fault))
    }

    pub(super) fn timeout(&self, hook: &Hook) -> Duration {
        hook.timeout.or(self.timeout).map_or(DEFAULT_TIMEOUT, |timeout| timeout.0)
    }
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(try_from = "String")]
struct FaultName(FaultKind);

impl TryFrom<String> for FaultName {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let names: Vec<&str> = SUPPORTED.iter().map(|(name, _)| *name).collect();
        match FaultKind::try_from(text.clone()) {
            Ok(fault) if names.contains(&text.as_str()) => Ok(Self(fault)),
            Ok(_) => Err(format!("hooks cannot implement `{text}`, only {}", names.join(", "))),
            Err(_) => Err(no_such("fault", &text, names)),
        }
    }
}

#[derive(Clone, Copy, Deserialize)]
#[serde(try_from = "String")]
struct Timeout(Duration);

impl TryFrom<String> for Timeout {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        let timeout = humantime::parse_duration(text.trim()).ok();
        let timeout = timeout.filter(|timeout| !timeout.is_zero() && *timeout <= MAX_TIMEOUT);
        timeout.map(Self).ok_or("expected a positive timeout of at most 24h, such as \"30s\"")
    }
}

/// The actions that implement one fault.
#[derive(Clone, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(super) struct Hook {
    /// Succeeds only if the fault is safe to inject. It must have no effect.
    pub(super) precondition: Option<Action>,
    pub(super) inject: Action,
    /// Succeeds only while the fault is in effect.
    pub(super) verify: Action,
    pub(super) heal: Action,
    /// Succeeds only while the fault is not in effect.
    pub(super) verify_heal: Option<Action>,
    timeout: Option<Timeout>,
}

impl Hook {
    pub(super) fn placeholders(&self) -> impl Iterator<Item = &str> {
        let optional = self.precondition.iter().chain(&self.verify_heal);
        let actions = [&self.inject, &self.verify, &self.heal].into_iter().chain(optional);
        actions.flat_map(Action::templates).flat_map(Template::placeholders)
    }

    /// Returns true if the hook blocks one link, and false if it acts on a whole node.
    pub(super) fn is_per_link(&self) -> bool {
        self.placeholders().any(|name| name.starts_with("peer."))
    }
}

/// A command or HTTP request, and the output that it must produce.
#[derive(Clone)]
pub(super) struct Action {
    pub(super) call: Call,
    /// Standard input or request body.
    pub(super) input: Option<Template>,
    /// The expected standard output or response body, without surrounding whitespace.
    pub(super) output: Option<Template>,
    pub(super) output_contains: Option<Template>,
    /// The expected exit code or HTTP status. Defaults to 0 or any 2xx.
    pub(super) status: Option<i32>,
}

#[derive(Clone)]
pub(super) enum Call {
    Command { program: Template, arguments: Vec<Template> },
    Http { method: Method, url: Template, headers: BTreeMap<String, Template> },
}

impl Action {
    fn templates(&self) -> Vec<&Template> {
        let mut templates: Vec<&Template> = match &self.call {
            Call::Command { program, arguments } => arguments.iter().chain([program]).collect(),
            Call::Http { url, headers, .. } => headers.values().chain([url]).collect(),
        };
        templates.extend([&self.input, &self.output, &self.output_contains].into_iter().flatten());
        templates
    }

    pub(super) const fn checks_output(&self) -> bool {
        self.output.is_some() || self.output_contains.is_some()
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
struct ActionFields {
    url: Option<Template>,
    command: Option<Vec<Template>>,
    stdin: Option<Template>,
    method: Option<String>,
    headers: Option<BTreeMap<String, Template>>,
    body: Option<Template>,
    output: Option<Template>,
    output_contains: Option<Template>,
    status: Option<i32>,
}

/// Accepts only a table. A derived implementation would read a list as the fields in order.
impl<'de> Deserialize<'de> for Action {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Table;
        impl<'de> Visitor<'de> for Table {
            type Value = Action;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a table with `command` or `url`")
            }

            fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Action, A::Error> {
                let fields = ActionFields::deserialize(MapAccessDeserializer::new(map))?;
                fields.try_into().map_err(A::Error::custom)
            }
        }
        deserializer.deserialize_map(Table)
    }
}

impl TryFrom<ActionFields> for Action {
    type Error = &'static str;

    fn try_from(fields: ActionFields) -> Result<Self, Self::Error> {
        let ActionFields { stdin, method, headers, body, output, output_contains, status, .. } =
            fields;
        let call = match (fields.command, fields.url) {
            (Some(_), None) if method.is_some() || headers.is_some() || body.is_some() => {
                return Err("`method`, `headers` and `body` need `url`, not `command`");
            }
            (Some(command), None) => {
                let mut words = command.into_iter();
                let program = words.next().ok_or("`command` must name a program")?;
                if program.placeholders().any(|name| matches!(name, "host" | "peer.host")) {
                    return Err("a broker's advertised host cannot select the program to run");
                }
                Call::Command { program, arguments: words.collect() }
            }
            (None, Some(_)) if stdin.is_some() => return Err("use `body` with `url`, not `stdin`"),
            (None, Some(url)) if !url.may_be_url() => {
                return Err("`url` must start with http:// or https://");
            }
            (None, Some(url)) => {
                let default = if body.is_some() { "POST" } else { "GET" };
                let method = method.as_deref().unwrap_or(default).to_ascii_uppercase();
                let method = method.parse().map_err(|_| "`method` is not an HTTP method")?;
                Call::Http { method, url, headers: headers.unwrap_or_default() }
            }
            _ => return Err("expected either `command` or `url`"),
        };
        Ok(Self { call, input: stdin.or(body), output, output_contains, status })
    }
}
