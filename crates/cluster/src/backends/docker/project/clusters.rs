//! Groups the nodes of a project into clusters, and selects one.
//!
//! Nodes are of one cluster if they share a controller or a `ZooKeeper` server. Unlike Metadata, that
//! also covers dedicated controllers and brokers that are still starting. Cluster IDs prove nothing,
//! because images have a default one.

use std::collections::BTreeSet;

use futures_util::future::join_all;

use super::super::connected::merge;
use super::super::node_process::is_loopback;
use super::member::{Container, Member};
use super::resolver::resolve;

/// The nodes of one cluster.
pub(super) type Cluster = Vec<Member>;

/// Returns the clusters that have a broker, largest first. `others` are the remaining containers.
pub(super) async fn group(members: Vec<Member>, others: &[Container]) -> Vec<Cluster> {
    let all: Vec<&Container> = members.iter().map(|it| &it.container).chain(others).collect();
    let servers = join_all(members.iter().map(|member| servers_of(member, &all))).await;
    let mut clusters = merge(servers.into_iter().zip(members));
    clusters.retain(|cluster| brokers(cluster).next().is_some());
    clusters.sort_by_key(|cluster| std::cmp::Reverse(brokers(cluster).count()));
    clusters
}

/// Returns the metadata servers of `member`, each by its host name and by its container.
async fn servers_of(member: &Member, all: &[&Container]) -> BTreeSet<String> {
    let Member { container, process, .. } = member;
    let own = if container.has_host_network { "localhost" } else { &container.id };
    let mut servers = BTreeSet::new();
    if let Some(name) = process.controller_listener().filter(|_| process.role().is_controller()) {
        servers
            .extend(process.bound_listeners().get(&name).map(|(_, port)| format!("{own}:{port}")));
    }
    let lookups = process.metadata_servers().into_iter().map(|(host, rest)| async move {
        let addresses = resolve(container, host).await;
        let owners = all.iter().filter(|it| it.addresses.values().any(|it| addresses.contains(it)));
        let name = if is_loopback(host) { own.to_owned() } else { host.to_lowercase() };
        let names = owners.map(|it| it.id.clone()).chain([name]);
        names.map(|name| format!("{name}:{rest}")).collect::<Vec<_>>()
    });
    servers.extend(join_all(lookups).await.into_iter().flatten());
    servers
}

fn brokers(cluster: &Cluster) -> impl Iterator<Item = &Member> {
    cluster.iter().filter(|it| it.process.role().is_broker())
}

/// Returns a value of `--bootstrap-server` that selects `cluster`.
pub(super) fn selector(cluster: &Cluster) -> String {
    let address = |member: &Member| {
        let (_, port) = *member.process.advertised_listeners().values().next()?;
        Some(format!("{}:{port}", member.container.name))
    };
    brokers(cluster).filter_map(address).min().unwrap_or_default()
}

/// Returns the position of the cluster with a broker in `bootstrap`, or else of the largest one.
pub(super) fn select(clusters: &[Cluster], bootstrap: Option<&str>) -> Result<usize, String> {
    let is_selected = |cluster: &Cluster| match bootstrap {
        Some(list) => list.split(',').any(|it| brokers(cluster).any(|own| own.is_named_by(it))),
        None => clusters.iter().all(|it| brokers(it).count() <= brokers(cluster).count()),
    };
    let selected: Vec<usize> =
        (0..clusters.len()).filter(|it| is_selected(&clusters[*it])).collect();
    let problem = match (&selected[..], bootstrap) {
        ([only], _) => return Ok(*only),
        ([], _) => "--bootstrap-server names no broker of the project",
        (_, Some(_)) => "--bootstrap-server names brokers of several clusters",
        (_, None) => "the project has several clusters of the same size",
    };
    let choices: Vec<String> = clusters.iter().map(selector).collect();
    Err(format!("{problem}; select a cluster with --bootstrap-server {}", choices.join(" or ")))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::member::tests::member;
    use super::*;

    #[test]
    fn named_cluster_is_selected_and_otherwise_only_the_largest() {
        let cluster = |hosts: &str| -> Cluster {
            let configs = hosts.split(' ').map(|it| format!("listeners=IN://{it}:9092"));
            configs.map(|it| member(&it, &json!({}))).collect()
        };
        let (unequal, equal) = ([cluster("a b"), cluster("c")], [cluster("a"), cluster("c")]);
        assert_eq!(select(&unequal, None), Ok(0));
        assert_eq!(select(&unequal, Some("C:9092")), Ok(1));
        for bootstrap in [None, Some("d:9092"), Some("a:9092,c:9092")] {
            assert!(select(&equal, bootstrap).is_err(), "{bootstrap:?}");
        }
    }
}
