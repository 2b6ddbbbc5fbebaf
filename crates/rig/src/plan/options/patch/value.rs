//! Converts the values of options to and from TOML.
//!
//! A value is read from its text, as a flag is, so `rate = 100` and `rate = "100"` are the same.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use history::lane::Codec;
use history::{NodeEvent, SloLimit};
use nemesis::Rhythm;
use serde::de::DeserializeOwned;
use toml::Value;
use tracing_subscriber::filter::Targets;
use workloads::{Acks, ConsumerMode};

use crate::plan::load::client::ClientChoice;
use crate::plan::nodes::role_configs::split_key;
use crate::plan::nodes::system::BackendKind;
use crate::plan::syntax::durations::duration;
use crate::plan::syntax::slo;

/// Declares a group of options. Each field becomes an `Option`, a flag and a key.
macro_rules! options {
    ($(#[$meta:meta])* struct $group:ident { $($(#[$of_field:meta])* $field:ident: $kind:ty,)* }) => {
        #[derive(Clone, Debug, Default, PartialEq, clap::Args)]
        $(#[$meta])*
        pub struct $group {
            $($(#[$of_field])* pub $field: Option<$kind>,)*
        }

        impl $group {
            pub(super) fn merge(&mut self, later: &Self) {
                $(merge(&mut self.$field, later.$field.as_ref());)*
            }

            pub(super) fn slots(&mut self) -> Vec<(&'static str, &mut dyn Slot)> {
                vec![$((stringify!($field), &mut self.$field)),*]
            }
        }
    };
}
pub(super) use options;

/// An option of any type.
pub(super) trait Slot {
    fn get(&self) -> Option<Value>;
    fn set(&mut self, value: &Value) -> Result<(), String>;
    fn clear(&mut self);
}

impl<T: OptionValue> Slot for Option<T> {
    fn get(&self) -> Option<Value> {
        self.as_ref().map(T::write)
    }

    fn set(&mut self, value: &Value) -> Result<(), String> {
        T::read(value).map(|value| *self = Some(value))
    }

    fn clear(&mut self) {
        *self = None;
    }
}

pub(super) trait OptionValue: Clone {
    fn read(value: &Value) -> Result<Self, String>;
    fn write(&self) -> Value;

    /// Returns true if this item of a list stays when a later patch sets the list to `_later`.
    fn outlasts(&self, _later: &[Self]) -> bool {
        false
    }

    fn overridden_by(&self, later: &Self) -> Self {
        later.clone()
    }
}

pub(super) fn merge<T: OptionValue>(option: &mut Option<T>, later: Option<&T>) {
    if let Some(later) = later {
        *option = Some(option.as_ref().map_or_else(|| later.clone(), |it| it.overridden_by(later)));
    }
}

/// Returns the items of a list, or a single value, as a flag takes them.
pub fn texts(value: &Value) -> Vec<String> {
    match value {
        Value::Array(items) => items.iter().flat_map(texts).collect(),
        Value::String(text) => vec![text.clone()],
        Value::Float(number) => vec![number.to_string()],
        other => vec![other.to_string()],
    }
}

/// Parses a name that `T` serializes to.
pub(super) fn named<T: DeserializeOwned>(text: &str) -> Result<T, String> {
    serde_json::from_value(text.into()).map_err(|error| error.to_string())
}

pub(super) fn acks(text: &str) -> Result<Acks, String> {
    named(if text == "-1" { "all" } else { text })
}

fn parsed<T: FromStr<Err: ToString>>(text: &str) -> Result<T, String> {
    text.parse().map_err(|error: T::Err| format!("`{text}`: {}", error.to_string()))
}

fn serialized(value: &impl serde::Serialize) -> Value {
    Value::try_from(value).unwrap_or_else(|error| error.to_string().into())
}

/// Implements [`OptionValue`] for single values, given a parser of their text and a writer.
macro_rules! scalars {
    ($($($kind:ty),+ => $read:expr, $write:expr;)*) => {
        $($(impl OptionValue for $kind {
            fn read(value: &Value) -> Result<Self, String> {
                match value {
                    Value::Array(_) | Value::Table(_) => Err("expected a single value".to_owned()),
                    value => $read(texts(value).concat().as_str()),
                }
            }

            fn write(&self) -> Value {
                let write: fn(&Self) -> Value = $write;
                write(self)
            }
        })+)*
    };
}

scalars! {
    bool, u8, u32, f64, String => parsed, serialized;
    BackendKind, Codec, ConsumerMode, NodeEvent, Rhythm => named, serialized;
    ClientChoice, Targets => parsed, |value| value.to_string().into();
    PathBuf => parsed, |path| path.display().to_string().into();
    Acks => acks, serialized;
    SloLimit => slo::parse, |limit| limit.text.clone().into();
    // TOML integers are signed.
    u64 => parsed, |it| i64::try_from(*it).map_or_else(|_| it.to_string().into(), Value::from);
    Duration => duration, |time| match time.subsec_millis() {
        0 => format!("{}s", time.as_secs()).into(),
        _ => format!("{}ms", time.as_millis()).into(),
    };
}

impl<T: OptionValue> OptionValue for Vec<T> {
    fn read(value: &Value) -> Result<Self, String> {
        match value {
            Value::Array(items) => items.iter().map(T::read).collect(),
            Value::String(text) => text.split(',').map(|it| T::read(&it.trim().into())).collect(),
            _ => Err("expected a list".to_owned()),
        }
    }

    fn write(&self) -> Value {
        Value::Array(self.iter().map(T::write).collect())
    }

    fn overridden_by(&self, later: &Self) -> Self {
        self.iter().filter(|item| item.outlasts(later)).chain(later).cloned().collect()
    }
}

/// A config as `KEY=VALUE`, or `@FILE`. It is checked when it is applied, because a flag's parse
/// error would print a secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config(pub String);

impl Config {
    pub(crate) fn new(name: &str, value: &str) -> Self {
        Self(format!("{name}={value}"))
    }

    pub fn list(configs: &BTreeMap<String, String>) -> Vec<Self> {
        configs.iter().map(|(name, value)| Self::new(name, value)).collect()
    }

    pub(super) fn is_file(&self) -> bool {
        self.0.starts_with('@')
    }

    pub(crate) fn value(&self) -> &str {
        self.0.split_once('=').map_or("", |(_, value)| value.trim())
    }

    pub(crate) fn name(&self) -> &str {
        self.0.split('=').next().unwrap_or_default().trim()
    }

    /// Returns true if this has the key `name`, or sets that config for one role.
    pub(super) fn sets(&self, name: &str) -> bool {
        self.name() == name || split_key(self.name()).1 == name
    }
}

impl AsRef<str> for Config {
    fn as_ref(&self) -> &str {
        &self.0
    }
}

impl FromStr for Config {
    type Err = Infallible;

    fn from_str(text: &str) -> Result<Self, Infallible> {
        Ok(Self(text.to_owned()))
    }
}

impl OptionValue for Config {
    fn read(value: &Value) -> Result<Self, String> {
        String::read(value).map(Self)
    }

    fn write(&self) -> Value {
        self.0.write()
    }

    fn outlasts(&self, later: &[Self]) -> bool {
        !later.iter().any(|config| self.sets(config.name()))
    }
}
