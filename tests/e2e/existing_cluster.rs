//! Tests `--bootstrap-server` against one in-repo broker.

use std::fs;
use std::net::TcpListener;

use kafka_protocol::messages::ListGroupsRequest;
use libtest_mimic::Trial;
use wire::mock::SelfSigned;
use wire::requests;

use crate::driver::{Running, eventually, highwater, json, output_text};
use crate::evidence::TestDir;
use crate::gateway::{self, PASSWORD};
use crate::loopback::{Loopback, call};
use crate::needs::trial;

pub(crate) fn trials() -> Vec<Trial> {
    let cases: [(&str, fn()); 4] = [
        ("unreachable_cluster_is_not_blamed", unreachable_cluster_is_not_blamed),
        ("secured_run_leaves_no_topics_or_secrets", secured_run_leaves_no_topics_or_secrets),
        ("named_topic_must_be_empty_and_is_kept", named_topic_must_be_empty_and_is_kept),
        (
            "unsafe_flags_are_rejected_before_connecting",
            unsafe_flags_are_rejected_before_connecting,
        ),
    ];
    cases.map(|(name, case)| trial(&format!("existing_cluster::{name}"), &[], case)).into()
}

/// Starts a broker that has the compacted topic `mine`.
pub(crate) fn broker(settings: &str) -> Loopback {
    let cluster = Loopback::with_nodes(
        1,
        &format!(
            "offsets.topic.replication.factor=1\noffsets.topic.num.partitions=1\n\
             group.initial.rebalance.delay.ms=0\nmin.insync.replicas=1\n\
             log.cleanup.policy=compact\n{settings}"
        ),
    );
    let request = requests::create_topics(vec![requests::new_topic("mine", 1, 1)], 10_000);
    eventually("the topic", || {
        call(cluster.clients[0], 7, &request).is_ok() && topics(&cluster) == ["mine"]
    });
    cluster
}

pub(crate) fn topics(cluster: &Loopback) -> Vec<String> {
    let all = call(cluster.clients[0], 12, &requests::metadata_of_all_topics()).unwrap().topics;
    all.into_iter().filter(|it| !it.is_internal).map(|it| it.name.unwrap().to_string()).collect()
}

/// Runs a command with the space-separated `arguments`, and checks its exit code and output.
fn expect(results: &TestDir, arguments: &str, code: i32, text: &str) -> String {
    let results = results.path().to_string_lossy();
    let arguments: Vec<&str> = arguments.split(' ').chain(["--results", &results]).collect();
    let output = highwater(&arguments);
    let printed = output_text(&output);
    assert!(output.status.code() == Some(code) && printed.contains(text), "{printed}");
    assert!(!printed.contains(PASSWORD), "{printed}");
    printed
}

fn secured_run_leaves_no_topics_or_secrets() {
    let (dir, listener) = (TestDir::new(), TcpListener::bind("127.0.0.1:0").unwrap());
    let address = listener.local_addr().unwrap().to_string();
    let cluster = broker(&format!("advertised.listeners=CLIENT://{address},BROKER://{address}"));
    let own = SelfSigned::new("127.0.0.1").unwrap();
    gateway::spawn(listener, cluster.clients[0], &own);
    let pem = [own.certificate.to_pem().unwrap(), own.key.private_key_to_pem_pkcs8().unwrap()];
    fs::write(dir.path().join("own.pem"), pem.concat()).unwrap();
    let file = dir.path().join("client.properties");
    let properties = format!(
        "security.protocol=SASL_SSL\nssl.ca.location=own.pem\nssl.keystore.location=own.pem\n\
         sasl.mechanism=PLAIN\nsasl.username=user\nsasl.password={PASSWORD}"
    );
    let test = format!("test --bootstrap-server {address} --time-limit 1s --compression zstd -v");
    expect(&dir, &test, 69, "if the listener uses TLS");
    let test = format!("{test} --command-config {}", file.display());
    fs::write(&file, format!("{properties}!")).unwrap();
    expect(&dir, &test, 69, "check the user name and password");
    fs::write(&file, &properties).unwrap();
    expect(&dir, &test, 0, "not checked  disks");
    let oauth = format!(
        "{properties}\nsasl.mechanism=OAUTHBEARER\ntopic=payments\n\
         sasl.oauthbearer.token.command=echo {PASSWORD}"
    );
    fs::write(&file, oauth).unwrap();
    expect(&dir, &format!("{test} --client exec:true"), 64, "only the built-in librdkafka");
    expect(&dir, &test, 0, "sasl.password, sasl.username, topic.");
    let queue = &json(dir.path(), "test.json")["plan"]["queue"];
    assert_eq!(queue["rate_per_s"], 100.0);
    assert_eq!(queue["producer"]["delivery_timeout_ms"], 30_000);

    eventually("topic deletion", || topics(&cluster) == ["mine"]);
    assert_eq!(call(cluster.clients[0], 4, &ListGroupsRequest::default()).unwrap().groups, []);
    let run = dir.path().join("latest");
    for entry in fs::read_dir(&run).unwrap().flatten() {
        let content = crate::driver::file_text(&entry.path());
        assert!(!content.contains(PASSWORD) && !content.contains("PRIVATE KEY"), "{entry:?}");
    }
    let print = "replay latest --by time --print-plan --format json";
    let replay = expect(&dir, print, 0, "replaced by --system highwater, because its brokers");
    assert!(!replay.contains(&address), "{replay}");
    let replay = expect(&dir, &format!("{print} --system kafka"), 0, "replica.lag.time.max.ms");
    assert!(!replay.contains("log.durability"), "{replay}");
    expect(&dir, &format!("test --plan {}/test.json", run.display()), 64, "existing cluster");
}

fn unreachable_cluster_is_not_blamed() {
    let (dir, cluster) = (TestDir::new(), broker(""));
    let server = format!("--bootstrap-server={}", cluster.clients[0]);
    let limits = ["--time-limit=3s", "--recovery-limit=2s", "--delivery-timeout=1s"];
    let mut run =
        Running::spawn(dir.path(), &[&["test", &server, "--keep-topics"], &limits[..]].concat());
    let history = dir.path().join("latest/history.jsonl");
    let is_acknowledged = |text: String| text.contains(r#""type":"ok","f":"send""#);
    eventually("a write", || fs::read_to_string(&history).is_ok_and(is_acknowledged));
    drop(cluster);
    run.await_log("no broker responds");
    let (code, text) = run.wait();
    assert_eq!(code, Some(2), "{text}");
}

fn named_topic_must_be_empty_and_is_kept() {
    let (dir, cluster) = (TestDir::new(), broker(""));
    let address = cluster.clients[0];
    let test = format!("test --bootstrap-server {address} --time-limit 1s --existing-topics mine");
    expect(&dir, &format!("{test}x"), 69, "does not exist");
    expect(&dir, &test, 0, "VALID");
    assert_eq!(json(dir.path(), "test.json")["plan"]["topic_config"]["cleanup.policy"], "compact");
    expect(&dir, &test, 64, "mine-0 is not empty");
    call(address, 1, &requests::set_topic_config("mine", "cleanup.policy", Some("delete")))
        .unwrap();
    eventually("a log start offset above zero", || {
        let response = call(address, 2, &requests::delete_records("mine", 0, -1, 10_000)).unwrap();
        response.topics[0].partitions[0].low_watermark > 0
    });
    expect(&dir, &test, 0, "0 removed on purpose, 0 lost");
}

fn unsafe_flags_are_rejected_before_connecting() {
    let (dir, listener) = (TestDir::new(), TcpListener::bind("127.0.0.1:0").unwrap());
    let address = listener.local_addr().unwrap();
    for (command, text) in [
        ("test --nemesis kill", "--hooks"),
        ("test --final-election", "cannot be combined"),
        ("test --extra-topics", "not confined"),
        ("test --consumer-config group.id=billing", "--prefix"),
        (&format!("test --producer-config sasl.password={PASSWORD}"), "--command-config"),
        (&format!("test --producer-config sasl.password:{PASSWORD}"), "KEY=VALUE"),
        ("hunt", "starts its own clusters"),
        ("replay latest", "starts its own clusters"),
    ] {
        expect(&dir, &format!("{command} --bootstrap-server {address}"), 64, text);
    }
    listener.set_nonblocking(true).unwrap();
    assert!(listener.accept().is_err());
}
