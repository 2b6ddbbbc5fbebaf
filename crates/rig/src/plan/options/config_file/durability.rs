//! Decides for each config on which a verdict depends whether it is set, omitted or unknown.
//!
//! The values of a flag are taken in order, for each role:
//!
//! 1. A file or an option sets the config.
//! 2. A placeholder makes it unknown, and overrides an earlier file as a value would.
//! 3. A source that was not read makes it unknown, unless another file sets it. So does a role of
//!    which no file describes a node, and a key that resembles the config but cannot be applied.
//! 4. An option always supplies an unknown config.
//!
//! Only an omitted config gets Kafka's default. An unknown one is an error.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use cluster::{Role, misspelled};
use history::decision::{MIN_ISR, UNCLEAN_ELECTION};

use super::clients::canonical;
use super::contents::Value;
use super::record::Applied;
use super::rules::{Decision, Recipient, decide};
use crate::plan::ClusterPlan;
use crate::plan::nodes::role_configs::{key_of, value_for};
use crate::plan::syntax::scope::Scope;

/// Kafka's defaults, which are the same in every release with `KRaft`. The rig sets no flush interval.
const BROKER_DEFAULTS: &[(&str, &str)] = &[(MIN_ISR, "1"), (UNCLEAN_ELECTION, "false")];
/// The default with which Kafka's producer can repeat records unless it is idempotent.
const RETRY_DEFAULTS: &[(&str, &str)] = &[("retries", "2147483647")];
/// Unlike Java's producer, that of librdkafka is not idempotent by default.
const LIBRDKAFKA_DEFAULTS: &[(&str, &str)] = &[("enable.idempotence", "false"), RETRY_DEFAULTS[0]];

/// Returns the configs that decide whether a fault can lose, repeat or expose a record.
pub(super) const fn durability_configs(scope: Scope) -> &'static [&'static str] {
    match scope {
        Scope::System => &[
            MIN_ISR,
            UNCLEAN_ELECTION,
            "default.replication.factor",
            "eligible.leader.replicas.enable",
            "log.durability",
            "log.flush.interval.messages",
            "log.flush.interval.ms",
            "offsets.topic.replication.factor",
            "transaction.state.log.min.isr",
            "transaction.state.log.replication.factor",
        ],
        Scope::Topic => &[MIN_ISR, UNCLEAN_ELECTION, "flush.messages", "flush.ms"],
        Scope::Producer => {
            &["acks", "enable.idempotence", "max.in.flight.requests.per.connection", "retries"]
        }
        Scope::Consumer => &["isolation.level"],
    }
}

/// Returns those among them that a source that was not read makes unknown.
pub(super) const fn essential_configs(scope: Scope) -> &'static [&'static str] {
    match scope {
        Scope::System | Scope::Topic => &[MIN_ISR, UNCLEAN_ELECTION],
        Scope::Producer => &["acks"],
        Scope::Consumer => &["isolation.level"],
    }
}

/// Returns the client config that the unknown key `name` probably sets: with a framework's prefix or
/// spelling, or with a typing error.
pub(super) fn resembled_config(scope: Scope, name: &str) -> Option<&'static str> {
    let configs: &[&str] = match scope {
        Scope::Producer => &["acks", "enable.idempotence"],
        Scope::Consumer => &["isolation.level"],
        // A misspelled config of these is an error, and their prefixes name other configs.
        Scope::System | Scope::Topic => &[],
    };
    let dotted = name.to_lowercase().replace(['-', '_'], ".");
    let mut ends = dotted.match_indices('.').map(|(dot, _)| &dotted[dot + 1..]);
    let prefixed = ends.find_map(|end| configs.iter().copied().find(|it| *it == canonical(end)));
    prefixed.or_else(|| misspelled(&dotted, configs.iter().copied()))
}

/// A config whose value a file does not reveal for the nodes with `role`.
#[derive(Clone, Debug)]
pub(super) struct Unknown {
    pub(super) role: Role,
    pub(super) name: String,
    /// True if a line sets it, and false if a source that was not read may do so.
    pub(super) is_placeholder: bool,
    pub(super) reason: String,
}

#[derive(Clone, Debug)]
enum Setting {
    /// An option sets it.
    Given,
    /// A file sets it.
    Set,
    Omitted,
    Unknown(String),
}

/// The state of each durability config after some values of a flag.
pub(super) struct Settings {
    recipient: Recipient,
    /// Has a row for brokers and one for controllers. Topics and clients have the same in both.
    states: BTreeMap<&'static str, [(Role, Setting); 2]>,
}

/// Returns true if a config for `role` reaches the nodes that act as `single`.
pub(super) fn includes(role: Role, single: Role) -> bool {
    role == Role::Combined || role == single
}

impl Settings {
    /// `has_option` tells the configs that another flag sets.
    pub(super) fn new(recipient: Recipient, has_option: &dyn Fn(&str) -> bool) -> Self {
        let definition = recipient.system.definition();
        let names = durability_configs(recipient.scope).iter().copied();
        let names =
            names.filter(|it| recipient.scope != Scope::System || definition.receives_config(it));
        let states = names.map(|name| {
            let state = if has_option(name) { Setting::Given } else { Setting::Omitted };
            (name, [Role::Broker, Role::Controller].map(|role| (role, state.clone())))
        });
        Self { recipient, states: states.collect() }
    }

    fn of(&mut self, role: Role, name: &str) -> impl Iterator<Item = &mut Setting> {
        let states = self.states.get_mut(name).into_iter().flatten();
        states.filter(move |it| includes(role, it.0)).map(|it| &mut it.1)
    }

    pub(super) fn add_option(&mut self, role: Role, name: &str) {
        self.of(role, name).for_each(|state| *state = Setting::Given);
    }

    pub(super) fn add_file(&mut self, applied: &[Applied], unknown: &[Unknown]) {
        let mut earlier = Self { recipient: self.recipient, states: self.states.clone() };
        for config in applied {
            self.of(config.role(), &config.name).for_each(|state| *state = Setting::Set);
        }
        // The value of one node does not stand for another node of the same file.
        for Unknown { role, name, is_placeholder, reason } in unknown {
            for (state, earlier) in self.of(*role, name).zip(earlier.of(*role, name)) {
                match earlier {
                    Setting::Given => {}
                    Setting::Set if !is_placeholder => {}
                    _ => *state = Setting::Unknown(reason.clone()),
                }
            }
        }
    }

    /// Takes into account that the files describe only nodes with these roles.
    pub(super) fn add_roles(&mut self, roles: &[Role], cluster: &ClusterPlan) {
        for name in essential_configs(Scope::System) {
            let role = cluster.deciding_role(name);
            if roles.iter().any(|it| includes(*it, role)) {
                continue;
            }
            let nodes = if role == Role::Controller { "controllers" } else { "brokers" };
            for state in self.of(role, name).filter(|it| matches!(it, Setting::Omitted)) {
                *state = Setting::Unknown(format!(
                    "the value of the {nodes} decides, and no file describes them; pass their \
                     file as another @FILE"
                ));
            }
        }
    }

    fn is_omitted(&self, name: &str) -> bool {
        self.states[name].iter().all(|it| matches!(it.1, Setting::Omitted))
    }

    /// Returns each config with the role for which `select` accepts it.
    fn select<'a, T>(
        &'a self,
        select: impl Fn(&str, Role, &'a Setting) -> Option<T>,
    ) -> Vec<(Role, &'static str, T)> {
        let selected = self.states.iter().filter_map(|(name, states)| {
            match states.each_ref().map(|(role, state)| select(name, *role, state)) {
                [Some(found), Some(_)] => Some((Role::Combined, *name, found)),
                [Some(found), None] => Some((Role::Broker, *name, found)),
                [None, Some(found)] => Some((Role::Controller, *name, found)),
                [None, None] => None,
            }
        });
        selected.collect()
    }

    /// Fails if a config is unknown, with the cause and the flags that supply it.
    pub(super) fn require_known(&self) -> Result<(), String> {
        let unknown = self.select(|_, _, state| match state {
            Setting::Unknown(reason) => Some(reason),
            _ => None,
        });
        if unknown.is_empty() {
            return Ok(());
        }
        let (mut by_reason, mut flags) = (BTreeMap::<_, Vec<_>>::new(), String::new());
        for (role, name, reason) in unknown {
            by_reason.entry(reason).or_default().push(name);
            let _ =
                write!(flags, " --{} {}=VALUE", self.recipient.scope.flag(), key_of(role, name));
        }
        let mut text = "the verdict would depend on configs whose values are unknown".to_owned();
        for (reason, names) in by_reason {
            let _ = write!(text, "\n  {}: {reason}", names.join(", "));
        }
        Err(format!("{text}\nTo state the values, append{flags}"))
    }

    /// Returns Kafka's defaults for the omitted configs in which the rig's own would be safer.
    /// `configs` are those of the flag, and `cluster` has the earlier ones of the brokers.
    pub(super) fn kafka_defaults(
        &self,
        configs: &BTreeMap<String, String>,
        cluster: &ClusterPlan,
        is_of_librdkafka: bool,
    ) -> Vec<Applied> {
        let is = |name, value| configs.get(name).is_some_and(|it| it == value);
        let (defaults, earlier) = match self.recipient.scope {
            Scope::System => (BROKER_DEFAULTS, cluster.configs()),
            Scope::Producer if is("acks", "1") || is("enable.idempotence", "false") => {
                (RETRY_DEFAULTS, BTreeMap::new())
            }
            Scope::Producer if is_of_librdkafka && self.is_omitted("enable.idempotence") => {
                (LIBRDKAFKA_DEFAULTS, BTreeMap::new())
            }
            _ => return Vec::new(),
        };
        let omitted = self.select(|name, role, state| {
            let (_, default) = defaults.iter().find(|it| it.0 == name)?;
            (matches!(state, Setting::Omitted) && value_for(&earlier, role, name).is_none())
                .then_some(*default)
        });
        let defaults = omitted.into_iter().filter_map(|(role, name, value)| {
            match decide(self.recipient, name, &Value::Text(value.to_owned())) {
                Ok(Decision::Apply { name, value }) => Some(Applied::new(role, name, value)),
                _ => None,
            }
        });
        defaults.collect()
    }
}
