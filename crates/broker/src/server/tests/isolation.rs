//! Work on partitions must not delay the quorum, nor one client the others.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::sync::mpsc;

use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::{GroupId, JoinGroupRequest};
use nix::sys::stat::Mode;

use super::resources::{frame, frame_of, send};
use super::*;

/// Sends ApiVersions v0 without using the runtime, and waits for the response to start.
fn assert_responds(address: &str) {
    let mut stream = TcpStream::connect(address).unwrap();
    stream.set_read_timeout(Some(TIMEOUT)).unwrap();
    stream.write_all(&[0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 1, 255, 255]).unwrap();
    stream.read_exact(&mut [0; 4]).unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn controller_responds_while_all_request_threads_are_busy() {
    let node = TestNode::start().await;
    let ((started, is_busy), (_release, released)) = (mpsc::channel(), mpsc::channel::<()>());
    tokio::spawn(async move { started.send(()).map(|()| released.recv()) });
    is_busy.recv().unwrap();
    assert_responds(&node.addresses[2]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn controller_responds_while_the_logs_are_closed() {
    let mut node = TestNode::start().await;
    node.produce(0, 1).await;
    // The last write of the shutdown blocks until the FIFO has a reader.
    let marker = node.config.log_dir.join(".kafka_cleanshutdown.tmp");
    nix::unistd::mkfifo(&marker, Mode::S_IRWXU).unwrap();
    node.stop.notify_one();
    retry("see the shutdown", async || TcpStream::connect(&node.addresses[0]).err()).await;
    let responded = std::panic::catch_unwind(|| assert_responds(&node.addresses[2]));
    std::fs::read(&marker).unwrap();
    responded.unwrap();
}

#[tokio::test]
async fn long_polls_give_up_the_memory_that_a_write_needs() {
    let mut node = TestNode::with(&[("queued.max.request.bytes", "1048576")]).await;
    node.produce(0, 1).await;
    let mut poll = fetch_request(1).with_min_bytes(1).with_max_wait_ms(i32::MAX);
    poll.topics[0].partitions = vec![poll.topics[0].partitions[0].clone(); 4_000];
    // Each poll needs the whole budget or the overdraft, so the third gets in only if one ends.
    let mut polls = send(&node.addresses[0], &frame(&poll).repeat(3)).await;
    let mut responses = tokio::io::sink();
    tokio::select! {
        ended = tokio::io::copy(&mut polls, &mut responses) => panic!("{ended:?}"),
        () = async { for _ in 0..20 { node.produce(1, 1).await; } } => {}
    }
}

#[tokio::test]
async fn joins_that_wait_for_a_rebalance_give_up_the_memory_that_a_write_needs() {
    let budget = ("queued.max.request.bytes", "1048576");
    let mut node = TestNode::with(&[budget, ("group.initial.rebalance.delay.ms", "0")]).await;
    let join = |bytes| {
        let protocol = JoinGroupRequestProtocol::default().with_metadata(vec![0; bytes].into());
        JoinGroupRequest::default()
            .with_group_id(GroupId("g".into()))
            .with_session_timeout_ms(600_000)
            .with_rebalance_timeout_ms(600_000)
            .with_protocol_type("consumer".into())
            .with_protocols(vec![protocol.with_name("range".into())])
    };
    let find = FindCoordinatorRequest::default().with_key("g".into());
    node.client.call(3, &find, TIMEOUT).await.unwrap();
    retry("join", async || {
        (node.client.call(1, &join(0), TIMEOUT).await.unwrap().error_code == 0).then_some(())
    })
    .await;
    // The first member never joins again. The others need the budget, the overdraft and more.
    let mut members = Vec::new();
    for _ in 0..16 {
        members.push(send(&node.addresses[0], &frame_of(&join(100_000), 1)).await);
    }
    for _ in 0..3 {
        node.produce(0, 9).await;
    }
    let is_open = |member: &&tokio::net::TcpStream| {
        member.try_read(&mut [0]).is_err_and(|it| it.kind() == std::io::ErrorKind::WouldBlock)
    };
    let open = members.iter().filter(is_open).count();
    assert!((5..16).contains(&open), "{open} members still wait");
}
