//! Reduces the trace of a round to the sites at which its repetition can inject a fault.
//!
//! The repetition has other lanes, so a site names files by pattern and messages by API.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use cluster::file_kind;
use cluster::network::Endpoint;
use cluster::relay::Side;
use cluster::trace::Traced;
use cluster::{NodeName, NodeSpec};
use history::History;
use nemesis::{Point, Round, Site};

/// The start of the names of the lanes' topics.
const LANE_TOPICS: &str = "lane-";
/// The starts of the names of APIs with which clients only read.
const QUERIES: [&str; 11] = [
    "ApiVersions",
    "ConsumerGroupDescribe",
    "Describe",
    "Fetch",
    "FindCoordinator",
    "GetTelemetry",
    "List",
    "Metadata",
    "OffsetFetch",
    "OffsetForLeaderEpoch",
    "PushTelemetry",
];

/// Returns the sites in the open stages of `round`. `entries` are in the order of time.
pub(crate) fn sites(
    round: &Round,
    history: &History,
    entries: &[(u64, Traced)],
    nodes: &[NodeSpec],
) -> Vec<Site> {
    let mut sites = Vec::new();
    for (stage, numbers) in round.open_stages() {
        let steps = history.faults().steps.iter();
        let own = steps.filter(|it| it.value.number.is_some_and(|it| numbers.contains(&it)));
        let times = own.map(|it| it.time_ns);
        let Some((from, to)) = times.clone().min().zip(times.max()) else { continue };
        let [first, end] = [from, to].map(|time| entries.partition_point(|it| it.0 < time));
        let mut found: BTreeMap<(Point, NodeName), (u64, Duration)> = BTreeMap::new();
        for (at, traced) in &entries[first..end] {
            let Some(key) = point(traced, nodes) else { continue };
            let (count, last) = found.entry(key).or_default();
            (*count, *last) = (*count + 1, Duration::from_nanos(at - from));
        }
        let site = |((point, node), (count, last))| Site { point, node, stage, count, last };
        sites.extend(found.into_iter().map(site));
    }
    sites
}

fn point(traced: &Traced, nodes: &[NodeSpec]) -> Option<(Point, NodeName)> {
    match traced {
        Traced::Message { side, api, client: Endpoint::Clients, server } => {
            let is_query = QUERIES.iter().any(|it| api.starts_with(it));
            (!is_query).then(|| (Point::ClientMessage(*side, api.clone()), *server))
        }
        Traced::Message { side, api, client: Endpoint::Node(client), server } => {
            let sender = if *side == Side::Requests { client } else { server };
            Some((Point::NodeMessage(*side, api.clone()), *sender))
        }
        Traced::FileCall { call, path } => nodes.iter().find_map(|node| {
            let file = pattern(path.strip_prefix(node.data_dir()).ok()?)?;
            Some((Point::FileCall(*call, file), node.name))
        }),
    }
}

/// Returns the pattern for `path` in a data directory, unless it belongs to a topic that is neither
/// internal nor a lane's.
fn pattern(path: &Path) -> Option<String> {
    let parts = path.iter().map(|part| {
        let is_plain = |it: char| it.is_ascii_alphanumeric() || "._-".contains(it);
        let part = part.to_str().filter(|part| part.chars().all(is_plain))?;
        if part.starts_with(LANE_TOPICS) {
            let state = ["-delete", "-future", "-stray"].into_iter().find(|it| part.ends_with(it));
            return Some(format!("{LANE_TOPICS}*{}", state.unwrap_or_default()));
        }
        Some(file_kind(part)).filter(|kind| !kind.starts_with("TOPIC"))
    });
    Some(parts.collect::<Option<Vec<_>>>()?.join("/")).filter(|pattern| !pattern.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_pattern_matches_the_same_file_of_another_lane() {
        let uuid = "0123456789abcdef0123456789abcdef";
        for (path, expected) in [
            ("lane-7f-3-0/00000000000000000012.log", Some("lane-*/*.log")),
            (&format!("lane-7f-3-0.{uuid}-delete"), Some("lane-*-delete")),
            ("__consumer_offsets-3/00.index", Some("__consumer_offsets-*/*.index")),
            ("recovery-point-offset-checkpoint", Some("recovery-point-offset-checkpoint")),
            ("t6-0/00.log", None),
            ("lane-7f-3-0/00.log (deleted)", None),
            ("", None),
        ] {
            assert_eq!(pattern(Path::new(path)).as_deref(), expected, "{path}");
        }
    }
}
