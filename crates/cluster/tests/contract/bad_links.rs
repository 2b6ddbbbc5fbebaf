//! Backend contract tests for link impairments.

use std::collections::BTreeSet;

use cluster::NodeName;
use cluster::network::{Cut, Endpoint, Impairment};
use cluster::node::CLIENT_PORT;

use crate::links::{Lan, connect, exchange, node};

/// Checks that each kind of impairment has the configured effect until it is removed.
pub(crate) async fn bad_links_are_as_bad_as_asked(lan: &Lan) {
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
    for (id, asked) in (1..).zip(all) {
        let asked: Impairment = asked.parse().expect("parse the impairment");
        let looks = lan.network.impair(id, &BTreeSet::from([link]), asked, 5).await;
        let looks = looks.expect("impair the link");
        let measured = looks[0].1.expect("measure the link");
        // This also detects effects left over from the previous impairment.
        assert_eq!(measured.differs(&asked), None, "{asked}: {measured:?}");
        let repaired = lan.network.repair(id).await.expect("remove the impairment");
        let (done, after) = (repaired.done[0].1, &repaired.links[0]);
        assert!(done.seen >= u64::from(measured.sent), "{asked}: {done:?}");
        assert!(after.measured.is_some(), "{asked}: the link was not measured");
        assert_eq!(after.problem, None, "{asked}: {:?}", after.measured);
    }
    repaired_within_what_others_do(lan, link).await;
}

/// Checks that a second fault on the link does not make healing the first one fail.
async fn repaired_within_what_others_do(lan: &Lan, link: Cut) {
    let links = BTreeSet::from([link]);
    for (id, asked) in [(21, "delay=30ms"), (22, "loss=50%")] {
        let asked = asked.parse().expect("parse the impairment");
        lan.network.impair(id, &links, asked, 5).await.expect("impair the link");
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
pub(crate) async fn other_rules_stay(lan: &Lan) {
    lan.start(0, "echo").await;
    let elsewhere = CLIENT_PORT + 1;
    lan.backend.redirect(node(1), elsewhere, CLIENT_PORT).await.expect("redirect the port");
    let cuts = Cut::both(Endpoint::Node(node(1)), Endpoint::Node(node(2))).into();
    lan.network.cut(1, cuts).await.expect("block the links");
    lan.network.reset().await.expect("reset the network");
    let client = connect(&format!("{}:{elsewhere}", lan.nodes[0].address)).await;
    assert!(exchange(&client, "redirected").await);
}
