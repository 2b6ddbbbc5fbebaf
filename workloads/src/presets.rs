//! The workloads that are selections of lanes and conformance suites.
//!
//! A property that must hold during faults is a rule of the lanes. One that can only be tested on a
//! healthy cluster is a check of a suite.

use std::time::Duration;

use async_trait::async_trait;
use futures_util::future::BoxFuture;
use history::lane::MIX;

use crate::conformance::{Conformance, SHORT_TIMERS, Selection};
use crate::lanes::{self, LanePreset, Lanes};
use crate::shared::stop::Stop;
use crate::workload::context::Context;
use crate::workload::{Clients, Recovered, Workload};

pub(crate) struct Preset {
    lanes: LanePreset,
    suites: &'static [&'static str],
    summary: &'static str,
}

pub(crate) const LOG: Preset = Preset {
    lanes: lanes::LOG,
    suites: &["notifications"],
    summary: "Offset and timestamp lookups, DeleteRecords, compaction and retention.",
};

pub(crate) const GROUPS: Preset = Preset {
    lanes: lanes::GROUPS,
    suites: &["last-member", "static-members"],
    summary: "Rebalances, commits by fenced members, and committed and deleted offsets.",
};

pub(crate) const ADMIN: Preset = Preset {
    lanes: lanes::ADMIN,
    suites: &["limits"],
    summary: "Topic recreation, config changes, SCRAM users, producer IDs and reassignments.",
};

/// The names of the workloads that run a fixed selection of lanes.
pub const PRESETS: [&str; 4] = [LOG.lanes.name, GROUPS.lanes.name, ADMIN.lanes.name, MIX];

impl Workload for Preset {
    fn name(&self) -> &'static str {
        self.lanes.name
    }

    fn summary(&self) -> &'static str {
        self.summary
    }

    fn broker_configs(&self) -> &[(&str, &str)] {
        SHORT_TIMERS
    }

    fn clients(&self, context: &Context, seed: u64) -> Box<dyn Clients> {
        Box::new(PresetClients {
            lanes: Lanes::of_preset(context, &self.lanes, seed),
            suites: Conformance::new(context, seed, Selection::Only(self.suites)),
        })
    }
}

struct PresetClients {
    lanes: Lanes,
    suites: Conformance,
}

#[async_trait(?Send)]
impl Clients for PresetClients {
    fn run<'a>(&'a mut self, duration: Duration, stop: &'a Stop) -> BoxFuture<'a, ()> {
        self.lanes.run(duration, stop)
    }

    async fn finish(&mut self, recovered: Recovered) {
        tokio::join!(self.lanes.finish(recovered), Box::pin(self.suites.finish(recovered)));
    }

    async fn read_back(&mut self, timeout: Duration) {
        self.lanes.read_back(timeout).await;
    }
}
