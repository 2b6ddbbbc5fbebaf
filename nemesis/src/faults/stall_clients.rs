//! Opens client connections that stop in the middle of a request or a response. Healed by closing
//! them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use cluster::{Cluster, NodeName};
use cluster::{Stall, StalledClients};
use history::fault::FaultTargets;
use history::{Effect, Key};
use serde_json::json;

use crate::fault::Fault;
use crate::fault::args::{BuildResult, FaultArgs, Resolved, SharedArgs, shared};
use crate::fault::form::{Matches, StepForm};
use crate::fault::outcome::{Outcome, TargetResults};
use crate::fault::spec::{FaultSpec, HealFallback, HealedBy, Needs, Victims};

const MAX_CLIENTS: u16 = 500;
/// Timeout for one client to connect and stall.
const TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) static FAULT: FaultSpec = FaultSpec {
    name: "stall-clients",
    heal_name: "close-clients",
    sentence: "Open client connections that stop within a request or a response, or that close \
        while a fetch waits (`length-prefix BYTES`, `unread-fetch`, `abandoned-fetch`). \
        Healed by closing those that are open. The fault excuses no outage. \
        Kafka allocates a request's buffer when it reads the length prefix, so keep the announced \
        sizes well below its heap. A broker closes the connection at once if the size exceeds \
        `socket.request.max.bytes`.",
    effects: &[Effect::AdminOnly],
    needs: Needs::Nothing,
    victims: Victims::Target,
    healed_by: HealedBy::Words("close-clients"),
    steps: &[StepForm { pattern: "stall-clients COUNT on NODES by HOW [at KEY]", read }],
    by_schedule: None,
    heal_fallback: HealFallback::Nothing,
};

#[derive(Debug)]
struct StallArgs {
    stall: Stall,
    /// Number of clients per node.
    count: u16,
}

impl FaultArgs for StallArgs {
    fn build(&self, resolved: &Resolved<'_>) -> BuildResult {
        let what = match self.stall {
            Stall::LengthPrefix(bytes) => format!("length-prefix {bytes}"),
            Stall::UnreadFetch(_) => "unread-fetch".to_owned(),
            Stall::AbandonedFetch(_) => "abandoned-fetch".to_owned(),
        };
        let (nodes, key) = (resolved.nodes(), self.key().map(Key::to_string));
        let targets =
            FaultTargets { key, ..FaultTargets::of_nodes(&nodes) }.with_detail("what", what);
        Ok(Box::new(StallClients {
            targets,
            nodes,
            stall: self.stall.clone(),
            count: self.count,
            stalled: BTreeMap::new(),
        }))
    }

    fn key(&self) -> Option<&Key> {
        match &self.stall {
            Stall::LengthPrefix(_) => None,
            Stall::UnreadFetch(key) | Stall::AbandonedFetch(key) => Some(key),
        }
    }
}

fn read(args: &Matches) -> Result<SharedArgs, String> {
    let count = args.word(0).parse().ok().filter(|count| (1..=MAX_CLIENTS).contains(count));
    let count = count.ok_or_else(|| format!("expected 1 to {MAX_CLIENTS} clients"))?;
    Ok(shared(StallArgs { stall: parse_stall(args.word(1), args.key.clone())?, count }))
}

fn parse_stall(how: &str, key: Option<Key>) -> Result<Stall, String> {
    match (how.split_once(' ').unwrap_or((how, "")), key) {
        (("length-prefix", bytes), None) => {
            let length = bytes.parse::<i32>().ok().filter(|length| *length > 0);
            length.map(|length| Stall::LengthPrefix(length.unsigned_abs())).ok_or_else(|| {
                format!(
                    "`length-prefix` takes a plain number from 1 to {}, got `{bytes}`",
                    i32::MAX
                )
            })
        }
        (("unread-fetch", ""), Some(key)) => Ok(Stall::UnreadFetch(key)),
        (("abandoned-fetch", ""), Some(key)) => Ok(Stall::AbandonedFetch(key)),
        _ => Err("expected `length-prefix BYTES`, `unread-fetch at KEY` or \
            `abandoned-fetch at KEY`"
            .into()),
    }
}

struct StallClients {
    targets: FaultTargets,
    nodes: BTreeSet<NodeName>,
    stall: Stall,
    count: u16,
    stalled: BTreeMap<NodeName, StalledClients>,
}

#[async_trait]
impl Fault for StallClients {
    fn targets(&self) -> FaultTargets {
        self.targets.clone()
    }

    /// On failure the outcome is indeterminate, because some clients may have stalled.
    async fn inject(&mut self, cluster: &Arc<Cluster>) -> Outcome {
        let mut results = TargetResults::default();
        for node in &self.nodes {
            let clients = self.stalled.entry(*node).or_default();
            let added = match cluster.spec(*node) {
                Ok(spec) => clients.add(spec, &self.stall, self.count, TIMEOUT).await,
                Err(error) => Err(error.to_string()),
            };
            results.add(node, added.map(|()| json!({ "stalled": self.count })));
        }
        Outcome::of_injection(results, true)
    }

    async fn heal(&mut self, _: &Arc<Cluster>) -> Outcome {
        let mut results = TargetResults::default();
        for (node, clients) in &mut self.stalled {
            results.evidence.insert(node.to_string(), json!({ "closed": clients.close() }));
        }
        Outcome::of_heal(results)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::FaultStep;

    #[test]
    fn only_fetches_name_a_partition() {
        let key = Key::new("t", 0);
        assert_eq!(parse_stall("length-prefix 9", None), Ok(Stall::LengthPrefix(9)));
        assert_eq!(parse_stall("unread-fetch", Some(key.clone())), Ok(Stall::UnreadFetch(key)));
        for (arguments, expected) in [
            ("1 on n1 by length-prefix 9 at t-0", "expected `length-prefix BYTES`"),
            ("1 on n1 by abandoned-fetch", "`abandoned-fetch at KEY`"),
            ("1 on n1 by length-prefix 1MiB", "a plain number"),
            ("1 on n1 by length-prefix 2147483648", "1 to 2147483647"),
            ("0 on n1 by length-prefix 9", "1 to 500 clients"),
            ("501 on n1 by length-prefix 9", "1 to 500 clients"),
        ] {
            let error = FaultStep::try_from(format!("stall-clients {arguments}")).unwrap_err();
            assert!(error.contains(expected), "{arguments}: {error}");
        }
    }
}
