//! Brokers with several log directories (KIP-858).

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

use history::Key;

use crate::nodes::node::NodeSpec;

/// The prefix of the log directories inside the data directory. Without a dash, none can be
/// mistaken for a partition.
const PREFIX: &str = "disk";

/// Returns the configs for `count` log directories. The metadata log gets another one, because its
/// failure stops the node.
pub fn log_dir_configs(count: u32) -> BTreeMap<String, String> {
    let dir = |name: String| format!("{{{{data-dir}}}}/{name}");
    let dirs: Vec<String> = (1..=count).map(|number| dir(format!("{PREFIX}{number}"))).collect();
    let configs = [("log.dirs", dirs.join(",")), ("metadata.log.dir", dir("metadata".to_owned()))];
    configs.map(|(name, value)| (name.to_owned(), value)).into()
}

impl NodeSpec {
    /// Returns the directories of [`log_dir_configs`], failed ones included.
    pub(crate) fn numbered_log_dirs(&self) -> impl Iterator<Item = PathBuf> {
        let dirs = (1..).map(|number: u32| self.data_dir().join(format!("{PREFIX}{number}")));
        dirs.take_while(|dir| dir.exists())
    }

    /// Returns the log directory that holds `partition`, or the data directory if none does. Also
    /// searches beside the data directory, where a relative `log.dirs` points.
    pub(crate) fn log_dir_of(&self, partition: &Key) -> PathBuf {
        let beside = fs::read_dir(&self.dir).into_iter().flatten().flatten().map(|it| it.path());
        let mut dirs =
            std::iter::once(self.data_dir()).chain(self.numbered_log_dirs()).chain(beside);
        dirs.find(|dir| dir.join(partition.as_str()).is_dir()).unwrap_or_else(|| self.data_dir())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partition_is_found_in_any_log_directory() {
        let dir = tempfile::tempdir().unwrap();
        let node = NodeSpec::sample(1, dir.path());
        for (log_dir, partition) in [("data/disk1", "t-0"), ("data/disk2", "t-1"), ("data2", "t-2")]
        {
            fs::create_dir_all(dir.path().join(log_dir).join(partition)).unwrap();
            assert_eq!(node.log_dir_of(&Key::from(partition)), dir.path().join(log_dir));
        }
        assert_eq!(node.log_dir_of(&Key::from("t-3")), node.data_dir());
    }
}
