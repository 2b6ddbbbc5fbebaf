//! The options that a seed can choose.

use std::convert::identity;
use std::time::Duration;

use cluster::kafka::DEFAULT_VERSION;
use history::NodeEvent;
use history::lane::Codec;
use nemesis::NodeTarget;
use nemesis::{FaultKind, Rhythm};
use workloads::ConsumerMode;
use workloads::registry::EXTRA_TOPICS;

use crate::plan::load::client::{ClientChoice, JavaVersion};
use crate::plan::options::patch::options::Config;
use crate::plan::options::patch::{PlanPatch, texts};
use crate::plan::syntax::scope::Scope;

/// The name and value of a config.
pub(crate) type Setting = (&'static str, &'static str);

/// Declares each choice with the option that it sets, and the conversion to that option's type.
macro_rules! choices {
    ($($variant:ident($kind:ty) => $group:ident.$option:ident, $convert:ident;)*) => {
        /// The value of one option or config.
        #[derive(Clone, Debug, PartialEq)]
        pub(super) enum Choice {
            $($variant($kind),)*
            Config(Scope, Setting),
        }

        impl Choice {
            /// Returns the patch that sets only this option.
            pub(super) fn patch(&self) -> PlanPatch {
                let mut patch = PlanPatch::default();
                match self.clone() {
                    $(Self::$variant(value) => patch.$group.$option = Some($convert(value)),)*
                    Self::Config(scope, (name, value)) => {
                        *patch.configs_mut(scope) = Some(vec![Config::new(name, value)]);
                    }
                }
                patch
            }

            /// Returns true if `patch` gives this option any value.
            pub(super) fn is_set_in(&self, patch: &PlanPatch) -> bool {
                match self {
                    $(Self::$variant(_) => patch.$group.$option.is_some(),)*
                    Self::Config(scope, (name, _)) => patch.config(*scope, name).is_some(),
                }
            }
        }
    };
}

choices! {
    Brokers(u32) => cluster.brokers, identity;
    Controllers(u32) => cluster.controllers, identity;
    LogDirs(u32) => cluster.log_dirs, identity;
    FollowerReads(bool) => cluster.follower_reads, identity;
    Workloads([&'static str; 2]) => workload.workload, names;
    ExtraTopics(bool) => workload.extra_topics, identity;
    Rate(f64) => workload.rate, identity;
    Topics(&'static [&'static str]) => workload.topics, names;
    Partitions(u32) => workload.partitions, identity;
    Producers(u32) => workload.producers, identity;
    PipelinedProducers(u32) => workload.pipelined_producers, identity;
    VaryRecords(u32) => workload.vary_records, identity;
    JavaClient(Option<JavaVersion>) => workload.client, java;
    Linger(Duration) => producer.linger, identity;
    DeliveryTimeout(Duration) => producer.delivery_timeout, identity;
    ValueBytes(u32) => producer.value_bytes, identity;
    Compression(Codec) => producer.compression, identity;
    ConsumerMode(ConsumerMode) => consumer.consumer_mode, identity;
    ResubscribeEvery(Duration) => consumer.resubscribe_every, identity;
    CrashEvery(Duration) => consumer.crash_every, identity;
    StaticMembers(bool) => consumer.static_members, identity;
    Faults(Vec<FaultKind>) => nemesis.nemesis, names;
    Interval(Duration) => nemesis.nemesis_interval, identity;
    Rhythm(Rhythm) => nemesis.nemesis_rhythm, identity;
    Triggers(Vec<NodeEvent>) => nemesis.nemesis_trigger, identity;
    PauseWrites(bool) => nemesis.pause_writes, identity;
    Targets(Vec<NodeTarget>) => nemesis.target, names;
    FinalRestart(bool) => nemesis.final_restart, identity;
    FinalElection(bool) => nemesis.final_election, identity;
    CompareAfterRestart(bool) => nemesis.compare_after_restart, identity;
}

pub(super) fn java(version: Option<JavaVersion>) -> ClientChoice {
    ClientChoice::Java(version.unwrap_or_else(|| JavaVersion(DEFAULT_VERSION.to_owned())))
}

fn names(items: impl IntoIterator<Item: ToString>) -> Vec<String> {
    items.into_iter().map(|item| item.to_string()).collect()
}

impl Choice {
    /// Returns true for a config of any scope that has one of `names`.
    pub(super) fn is_config(&self, names: &[&str]) -> bool {
        matches!(self, Self::Config(_, (name, _)) if names.contains(name))
    }

    /// Formats the choice as a documented flag, for reports.
    pub(super) fn flag(&self) -> String {
        match self {
            Self::ExtraTopics(_) => format!("--workload={}", EXTRA_TOPICS.join(",")),
            Self::CompareAfterRestart(_) => "--workload=restart".to_owned(),
            Self::JavaClient(None) => "--client=java".to_owned(),
            Self::Linger(time) => format!("--linger={}ms", time.as_millis()),
            _ => {
                let entry = self.patch().entries().into_iter().next();
                let flag = entry.map(|(name, it)| format!("--{name}={}", texts(&it).join(",")));
                flag.unwrap_or_default()
            }
        }
    }
}
