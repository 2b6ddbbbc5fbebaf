//! Controls the plugin that delays or fails a broker's calls to the remote store.
//!
//! The plugin creates `remote-faults/` in the node's directory, and lists it at each call. A file
//! `ID.rule` holds a delay in milliseconds, or is empty to fail the call. The plugin appends the
//! name of each affected call to `ID.rule.calls`. Rules stay in effect across restarts.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;
use std::{fs, io};

use anyhow::{Context as _, Result};

use super::program::JavaProgram;
use crate::nodes::node::NodeSpec;

/// The broker config that selects the plugin.
pub const FAULTY_REMOTE_STORAGE: (&str, &str) =
    ("remote.log.storage.manager.class.name", "highwater.plugin.FaultyRemoteStorage");

pub(super) const PLUGIN: JavaProgram = JavaProgram {
    name: "kafka-storage-api",
    pom: include_str!("../../../plugin/pom.xml"),
    sources: &[(
        "FaultyRemoteStorage.java",
        include_str!("../../../plugin/FaultyRemoteStorage.java"),
    )],
};

/// The rule of one fault on one broker.
#[derive(Debug)]
pub struct RemoteRule(PathBuf);

impl RemoteRule {
    /// Delays each call from now on, or fails it if there is no `delay`.
    pub fn install(node: &NodeSpec, id: u64, delay: Option<Duration>) -> Result<Self> {
        let rule = Self(node.dir.join(format!("remote-faults/{id}.rule")));
        fs::write(rule.calls(), "").context("it has not loaded the rig's remote storage plugin")?;
        let draft = rule.0.with_extension("draft");
        fs::write(&draft, delay.map_or_default(|it| it.as_millis().to_string()))?;
        fs::rename(draft, &rule.0)?;
        Ok(rule)
    }

    /// Ends the fault, and returns the number of affected calls by name.
    pub fn remove(&self) -> io::Result<BTreeMap<String, u64>> {
        fs::remove_file(&self.0)?;
        let mut counts = BTreeMap::new();
        for call in fs::read_to_string(self.calls())?.lines() {
            *counts.entry(call.to_owned()).or_default() += 1;
        }
        Ok(counts)
    }

    fn calls(&self) -> PathBuf {
        self.0.with_extension("rule.calls")
    }
}
