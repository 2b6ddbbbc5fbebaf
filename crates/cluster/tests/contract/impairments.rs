//! Backend contract tests for link impairments.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use cluster::NodeName;
use cluster::network::{Cut, Endpoint, Impairment};
use cluster::node::{CLIENT_PORT, OBSERVER_PORT};

use super::links::{Lan, TIMEOUT, connect, exchange, node};

/// Checks that each kind of impairment has the configured effect until it is removed.
pub(crate) async fn impairments_have_the_configured_effect(lan: &Lan) {
    let link = Cut::nodes(NodeName::new(1), NodeName::new(2));
    let all = [
        "delay=30ms jitter=20ms",
        "loss=20%",
        "duplicate=20%",
        "reorder=20%",
        "corrupt=20%",
        "rate=300kbit",
        "delay=5ms",
    ];
    for (id, impairment) in (1..).zip(all) {
        let impairment: Impairment = impairment.parse().expect("parse the impairment");
        let measurements = lan.network.impair(id, &BTreeSet::from([link]), impairment, 5).await;
        let measurements = measurements.expect("impair the link");
        let measured = measurements[0].1.expect("measure the link");
        // This also detects effects left over from the previous impairment.
        assert_eq!(measured.differs(&impairment), None, "{impairment}: {measured:?}");
        let repaired = lan.network.repair(id).await.expect("remove the impairment");
        let (done, after) = (repaired.done[0].1, &repaired.links[0]);
        assert!(done.seen >= u64::from(measured.sent), "{impairment}: {done:?}");
        assert!(after.measured.is_some(), "{impairment}: the link was not measured");
        assert_eq!(after.problem, None, "{impairment}: {:?}", after.measured);
    }
    heal_tolerates_overlapping_faults(lan, link).await;
}

/// Checks that the clients' packets are impaired without changing the driver's network namespace,
/// which may be the host's.
pub(crate) async fn client_packets_are_impaired_where_they_arrive(lan: &Lan) {
    let autocorking = || std::fs::read("/proc/sys/net/ipv4/tcp_autocorking").expect("read it");
    let before = autocorking();
    let links = [1, 2].map(|id| Cut::one_way(Endpoint::Clients, Endpoint::Node(node(id)))).into();
    for (id, impairment) in (1..).zip(["delay=30ms", "duplicate=20%", "corrupt=20%"]) {
        let impairment: Impairment = impairment.parse().expect("parse the impairment");
        let measurements = lan.network.impair(id, &links, impairment, 5).await;
        for (link, measured) in measurements.expect("impair the links") {
            let measured = measured.expect("measure the link");
            assert_eq!(measured.differs(&impairment), None, "{link} {impairment}: {measured:?}");
        }
        assert_eq!(autocorking(), before);
        let repaired = lan.network.repair(id).await.expect("remove the impairment");
        assert!(repaired.links.iter().all(|it| it.measured.is_some() && it.problem.is_none()));
    }
}

/// Checks that a rate limit can be set on a stopped node, and removed after it was restarted.
pub(crate) async fn rate_limit_survives_node_restart(lan: &Lan) {
    let limited = lan.network.limit(node(1), 200).await.expect("limit the rate");
    assert!(limited.is_some_and(|kbit_per_s| kbit_per_s < 2_000.0), "{limited:?}");
    lan.start(0, "echo").await;
    lan.restart(0, "echo").await;
    // The kernel rejects the removal if the limit is gone.
    lan.network.unlimit(node(1)).await.expect("remove the limit");
}

/// Checks that a changed limit applies to responses to clients, but not to responses to probes.
pub(crate) async fn rate_limit_does_not_apply_to_probes(lan: &Lan) {
    lan.start(0, "echo").await;
    for kbit_per_s in [5_000, 50] {
        lan.network.limit(node(1), kbit_per_s).await.expect("limit the rate");
    }
    // The limit delays this response by more than two seconds.
    let line = "x".repeat(16 * 1024);
    let is_fast = async |port| {
        let (stream, sent_at) = (connect(&lan.nodes[0].endpoint(port)).await, Instant::now());
        exchange(&stream, &line).await && sent_at.elapsed() < Duration::from_secs(1)
    };
    let started_at = Instant::now();
    while !is_fast(OBSERVER_PORT).await {
        assert!(started_at.elapsed() < TIMEOUT, "the probe is limited");
    }
    assert!(!is_fast(CLIENT_PORT).await, "the client is not limited");
}

/// Checks that a second fault on the link does not make healing the first one fail.
async fn heal_tolerates_overlapping_faults(lan: &Lan, link: Cut) {
    let links = BTreeSet::from([link]);
    for (id, impairment) in [(21, "delay=30ms"), (22, "loss=50%")] {
        let impairment = impairment.parse().expect("parse the impairment");
        lan.network.impair(id, &links, impairment, 5).await.expect("impair the link");
    }
    // A node started during the fault must not inherit a descriptor that blocks the heal.
    lan.start(2, "echo").await;
    let after = lan.network.repair(21).await.expect("remove the impairment").links.remove(0);
    let measured = after.measured.expect("measure the link");
    assert!(measured.arrived < measured.sent, "the second fault still loses packets: {measured:?}");
    assert_eq!(after.problem, None, "{measured:?}");
    lan.network.cut(23, links).await.expect("block the links");
    let after = lan.network.repair(22).await.expect("remove the impairment").links.remove(0);
    assert_eq!((after.measured, after.problem), (None, None), "a blocked link cannot be measured");
    lan.network.heal(23).await.expect("heal the links");
}

/// Checks that adding and removing drop rules preserves other netfilter rules.
pub(crate) async fn other_netfilter_rules_are_preserved(lan: &Lan) {
    lan.start(0, "echo").await;
    let elsewhere = CLIENT_PORT + 1;
    lan.backend.redirect(node(1), elsewhere, CLIENT_PORT).await.expect("redirect the port");
    let cuts = Cut::both(Endpoint::Node(node(1)), Endpoint::Node(node(2))).into();
    lan.network.cut(1, cuts).await.expect("block the links");
    lan.network.reset().await.expect("reset the network");
    let client = connect(&format!("{}:{elsewhere}", lan.nodes[0].address)).await;
    assert!(exchange(&client, "redirected").await);
}
