//! Removes credentials from the files of a node that has stopped.

use std::collections::BTreeMap;
use std::path::Path;
use std::{fs, io};

use wire::security::{HIDDEN, hide_secret, is_secret};

use crate::nodes::node::NodeSpec;

/// A shorter value, such as `1` or `kafka`, also occurs in unrelated text.
const MIN_SECRET_CHARS: usize = 8;

/// Masks the credentials among `configs` in the node's config files and logs.
pub(crate) fn erase(node: &NodeSpec, configs: &BTreeMap<String, String>) -> io::Result<()> {
    erase_in(&node.config_dir(), &node.logs_dir(), configs)
}

/// Like [`erase`], for a node with these directories.
pub(crate) fn erase_in(
    config_dir: &Path,
    logs_dir: &Path,
    configs: &BTreeMap<String, String>,
) -> io::Result<()> {
    if !configs.keys().any(|name| is_secret(name)) {
        return Ok(());
    }
    let by_value = |text: &str| hide_values(text, configs);
    let by_name = |text: &str| text.split('\n').map(hide_secret).collect::<Vec<_>>().join("\n");
    let configs = rewrite(config_dir, &|text| by_value(&by_name(text)));
    rewrite(logs_dir, &by_value).and(configs)
}

/// Masks the credentials among `configs` wherever `text` has them.
pub(crate) fn hide_values(text: &str, configs: &BTreeMap<String, String>) -> String {
    let secrets = configs.iter().filter(|(name, _)| is_secret(name)).map(|(_, value)| value);
    // A log may quote only the password of a JAAS config.
    let quoted = secrets.clone().flat_map(|value| value.split(['"', '\'']).skip(1).step_by(2));
    let parts = secrets.flat_map(|it| it.lines()).chain(quoted);
    let parts = parts.filter(|part| part.len() >= MIN_SECRET_CHARS);
    parts.fold(text.to_owned(), |text, part| text.replace(part, HIDDEN))
}

fn rewrite(dir: &Path, change: &dyn Fn(&str) -> String) -> io::Result<()> {
    for entry in fs::read_dir(dir).into_iter().flatten().flatten() {
        let (path, kind) = (entry.path(), entry.file_type()?);
        if kind.is_dir() {
            rewrite(&path, change)?;
        } else if kind.is_file() {
            let bytes = fs::read(&path)?;
            let text = String::from_utf8_lossy(&bytes);
            let changed = change(&text);
            if changed != text {
                fs::write(&path, changed)?;
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::nodes::config::server_properties;
    use crate::nodes::node::NodeName;

    #[test]
    fn credentials_are_masked_in_configs_and_logs() {
        let dir = tempfile::tempdir().unwrap();
        let node = NodeSpec::external(NodeName::new(1), "a:1", dir.path());
        let configs =
            [("a.password", "1"), ("node.id", "1"), ("sasl.jaas.config", "M p=\"hunter22\";")];
        let configs = configs.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
        server_properties::write(&node, &configs).unwrap();
        let log = node.logs_dir().join("stdout.log");
        fs::write(&log, "node 1 rejected hunter22\n").unwrap();
        erase(&node, &configs).unwrap();
        assert_eq!(fs::read_to_string(log).unwrap(), "node 1 rejected [hidden]\n");
        assert_eq!(
            fs::read_to_string(server_properties::config_file(&node)).unwrap(),
            "a.password=[hidden]\nnode.id=1\nsasl.jaas.config=[hidden]\n"
        );
    }
}
