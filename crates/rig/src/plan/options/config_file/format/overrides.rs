//! Rejects a compose file whose Kafka services Compose would change by merging another file.

use std::path::Path;

use super::role::runs_kafka;
use super::service::{CONFIG_KEYS, FLATTEN, Project, definitions};
use super::yaml::{self, Entry};
use crate::plan::options::config_file::source::Source;

/// The names that Compose looks for, which may have an override file.
const DEFAULT_NAMES: [&str; 4] =
    ["compose.yaml", "compose.yml", "docker-compose.yaml", "docker-compose.yml"];

/// Returns the files that `docker compose up` merges with this one.
fn merged_files(source: Source<'_>, project: &Project<'_>) -> Vec<String> {
    let name = Path::new(source.path).file_name().and_then(|it| it.to_str()).unwrap_or_default();
    if let Some(list) = project.lookup("COMPOSE_FILE").filter(|it| !it.text.is_empty()) {
        let separator =
            project.lookup("COMPOSE_PATH_SEPARATOR").map_or(":".to_owned(), |it| it.text);
        let (own, others): (Vec<_>, Vec<_>) =
            list.text.split(&separator).partition(|it| Path::new(it).ends_with(name));
        let others = others.into_iter().filter(|_| !own.is_empty());
        return others.map(|it| source.sibling(it)).collect();
    }
    let names = DEFAULT_NAMES.iter().filter(|_| DEFAULT_NAMES.contains(&name));
    names.map(|it| source.sibling(&it.replace(".y", ".override.y"))).collect()
}

/// `nodes` are the services of this file that run Kafka.
pub(super) fn check(
    source: Source<'_>,
    project: &Project<'_>,
    nodes: &[&str],
) -> Result<(), String> {
    for path in merged_files(source, project).iter().filter(|it| !source.host.is_given(it)) {
        let Some(text) = source.host.read(path)? else { continue };
        let other = Source { path, ..source };
        for document in yaml::parse(other, &text)? {
            let all = definitions(&document).unwrap_or_default();
            for definition in all {
                let Entry { line, key, value } = definition;
                let service = project.resolve(other, all, definition)?;
                let sets_config = value.entries().iter().any(|it| CONFIG_KEYS.contains(&&*it.key))
                    || service.mounted_files().next().is_some();
                let is_node = nodes.contains(&&**key);
                let is_new_node = source.selected.is_none() && runs_kafka(&service);
                if (sets_config && (is_node || is_new_node))
                    || (is_node && value.entries().is_empty() && value.has_merge_tag)
                {
                    let reason = format!(
                        "Compose merges this Kafka service with {}; {FLATTEN}",
                        source.path
                    );
                    return Err(other.error(*line, reason));
                }
            }
        }
    }
    Ok(())
}
