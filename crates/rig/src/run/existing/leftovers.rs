//! The topics and groups that a run may leave on an existing cluster, and their removal.
//!
//! A run stores them in `cleanup.json` before it creates any, locks that file while it is in
//! progress, and deletes it once they are removed. An unlocked file thus marks a run that did not
//! clean up. Deleting a file needs no space, so this also holds on a full disk.

use std::fs::{self, File};
use std::path::PathBuf;
use std::time::Duration;

use cluster::list_groups;
use cluster::{NodeSpec, external, probe};
use futures_util::future::{join_all, try_join_all};
use history::Key;
use history::format::Format;
use nix::errno::Errno;
use nix::fcntl::{Flock, FlockArg};
use serde::{Deserialize, Serialize};
use tracing::info;

use crate::migrate::first_format;
use crate::process::exit::Failure;
use crate::process::quoting::sanitized;
use crate::store::{RunDir, read_stored, write_json};

const FORMAT: Format = first_format("cleanup.json");
const CONNECT_TIMEOUT: Duration = Duration::from_secs(7);
const DELETE_TIMEOUT: Duration = Duration::from_secs(10);
/// Length of the random run ID, in hexadecimal digits.
const RUN_ID_DIGITS: usize = 8;

/// The contents of `cleanup.json`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Leftovers {
    pub bootstrap: String,
    pub(super) cluster_id: Option<String>,
    /// The start of the names of the run's groups and topics.
    pub(super) prefix: String,
    /// The topics that the run creates.
    pub(crate) topics: Vec<String>,
}

/// The lock on a run's `cleanup.json`.
pub type Lock = Flock<File>;

impl Leftovers {
    pub fn path(run: &RunDir) -> PathBuf {
        run.path().join("cleanup.json")
    }

    pub fn store(&self, run: &RunDir) -> Result<Lock, Failure> {
        write_json(&Self::path(run), &FORMAT.stamp(self))?;
        lock(run)
    }

    /// Reads the file of a run that has ended.
    pub fn open(run: &RunDir) -> Result<(Self, Lock), Failure> {
        let lock = lock(run)?;
        let this: Self = read_stored(FORMAT, &Self::path(run))
            .map_err(|error| Failure::bad_data(format!("{error:#}")))?;
        if !this.is_confined() {
            return Err(Failure::bad_data("cleanup.json has a name without the run's random ID"));
        }
        Ok((this, lock))
    }

    /// Records that nothing of `run` remains.
    pub fn forget(run: &RunDir) {
        // If the file stays, `heal --cleanup` only finds nothing to remove.
        let _ = fs::remove_file(Self::path(run));
    }

    /// Returns true if every name has a run ID, so that an edited file cannot select others.
    fn is_confined(&self) -> bool {
        let digits = self.prefix.strip_suffix('-').unwrap_or_default().chars().rev();
        digits.take_while(char::is_ascii_hexdigit).count() >= RUN_ID_DIGITS
            && self.topics.iter().all(|topic| topic.starts_with(&self.prefix))
    }

    /// Returns the brokers at `bootstrap`, if they are the run's cluster.
    pub async fn connect(&self, bootstrap: &str) -> Result<Vec<NodeSpec>, Failure> {
        let brokers = external::discover(bootstrap, CONNECT_TIMEOUT).await?;
        if brokers.cluster_id != self.cluster_id {
            return Err(Failure::unavailable(format!(
                "{} is not the cluster that the run used; name that with --bootstrap-server",
                sanitized(bootstrap)
            )));
        }
        Ok(brokers.nodes)
    }

    /// Describes the topics and groups that exist, such as `topic NAME`.
    pub async fn list(&self, nodes: &[NodeSpec]) -> Result<Vec<String>, Failure> {
        let groups = try_join_all(nodes.iter().map(|node| list_groups(node, &self.prefix))).await;
        let groups = groups.map_err(|error| Failure::unavailable(error.to_string()))?;
        let keys: Vec<Key> = self.topics.iter().map(|topic| Key::new(topic, 0)).collect();
        let view = probe::cluster_view(nodes, &keys).await;
        let topics = self.topics.iter().zip(&keys).filter(|(_, key)| view.keys.contains_key(*key));
        let topics = topics.map(|(topic, _)| format!("topic {topic}"));
        let groups = groups.iter().flatten().map(|group| format!("group {}", group.as_str()));
        Ok(topics.chain(groups).map(|line| sanitized(&line)).collect())
    }

    /// Deletes the groups and topics. Returns a message for each that may remain.
    pub async fn remove(&self, nodes: &[NodeSpec]) -> Vec<String> {
        remove(nodes, &self.prefix, &self.topics).await
    }
}

pub(crate) async fn remove(nodes: &[NodeSpec], prefix: &str, topics: &[String]) -> Vec<String> {
    let groups = external::delete_groups(nodes, prefix).await.into_iter().map(|error| {
        format!("groups that start with {prefix} may remain until their offsets expire: {error}")
    });
    let deletions = topics.iter().map(|topic| async move {
        let deleted = probe::delete_topic(nodes, topic, DELETE_TIMEOUT).await;
        let error = deleted.inspect(|()| info!("deleted topic {topic}")).err()?;
        Some(format!("topic {topic} may remain; DeleteTopics failed: {error}"))
    });
    groups.chain(join_all(deletions).await.into_iter().flatten()).collect()
}

fn lock(run: &RunDir) -> Result<Lock, Failure> {
    let failed = |error: std::io::Error| Failure::bad_data(format!("cleanup.json: {error}"));
    // NFS grants an exclusive lock only to a writer.
    let file = File::options().write(true).open(Leftovers::path(run)).map_err(failed)?;
    Flock::lock(file, FlockArg::LockExclusiveNonblock).map_err(|(_, errno)| match errno {
        Errno::EWOULDBLOCK => Failure::unavailable("the run is still in progress"),
        errno => failed(errno.into()),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const STORED: &str = r#"{"bootstrap": "kafka:9092", "cluster_id": "c",
        "prefix": "highwater-0123abcd-", "topics": ["highwater-0123abcd-orders"]}"#;

    #[test]
    fn stored_file_loads_unless_it_is_locked_or_names_other_topics() {
        let open = |text: &str| {
            let dir = tempfile::tempdir().unwrap();
            let run = RunDir::open(dir.path().to_owned());
            fs::write(Leftovers::path(&run), text).unwrap();
            let (leftovers, _lock) = Leftovers::open(&run).map_err(|failure| failure.message)?;
            assert!(Leftovers::open(&run).unwrap_err().message.contains("in progress"));
            Ok::<_, String>(leftovers.topics)
        };
        assert_eq!(open(STORED).unwrap(), ["highwater-0123abcd-orders"]);
        let newer = open(&STORED.replace('{', r#"{"format": 99,"#)).unwrap_err();
        assert!(newer.contains("cleanup.json has format 99"), "{newer}");
        for name in ["highwater-0123abcd-o", "0123abcd-"] {
            assert!(open(&STORED.replace(name, "")).unwrap_err().contains("random ID"), "{name}");
        }
    }
}
