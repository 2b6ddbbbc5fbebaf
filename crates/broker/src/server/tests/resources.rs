//! Stalled and closed connections must not keep resources from other connections.

use bytes::{BufMut as _, BytesMut};
use kafka_protocol::messages::RequestHeader;
use kafka_protocol::protocol::{Encodable as _, Request};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpSocket, TcpStream};

use super::*;

const MIB: u32 = 1024 * 1024;
/// Keeps the write timeout from freeing what a stalled connection holds.
const NO_STALL_TIMEOUT: (&str, &str) = ("connection.write.timeout.ms", "600000");

/// Opens a connection with small socket buffers and sends `bytes`.
pub(super) async fn send(address: &str, bytes: &[u8]) -> TcpStream {
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_recv_buffer_size(64 * 1024).unwrap();
    socket.set_send_buffer_size(64 * 1024).unwrap();
    let mut stream = socket.connect(address.parse().unwrap()).await.unwrap();
    timeout(TIMEOUT, stream.write_all(bytes)).await.unwrap().unwrap();
    stream
}

pub(super) fn frame(request: &FetchRequest) -> Vec<u8> {
    frame_of(request, 12)
}

pub(super) fn frame_of<R: Request>(request: &R, version: i16) -> Vec<u8> {
    let mut body = BytesMut::new();
    let header = RequestHeader::default().with_request_api_key(R::KEY);
    header.with_request_api_version(version).encode(&mut body, R::header_version(version)).unwrap();
    request.encode(&mut body, version).unwrap();
    let mut frame = u32::try_from(body.len()).unwrap().to_be_bytes().to_vec();
    frame.put(body);
    frame
}

async fn await_close(mut stream: TcpStream) -> Vec<u8> {
    let mut received = Vec::new();
    timeout(TIMEOUT, stream.read_to_end(&mut received)).await.unwrap().unwrap();
    received
}

#[tokio::test]
async fn length_prefix_alone_reserves_no_memory() {
    let mut node = TestNode::with(&[NO_STALL_TIMEOUT]).await;
    let mut stalled = Vec::new();
    for address in node.addresses.iter().cycle().take(12) {
        stalled.push(send(address, &(100 * MIB).to_be_bytes()).await);
    }
    let size = node.produce(0, 1).await;
    assert_eq!(node.fetch(&[0]).await, [size]);
}

#[tokio::test]
async fn exhausted_request_memory_delays_neither_nodes_nor_small_requests() {
    let budget = ("queued.max.request.bytes", "1048576");
    let mut node = TestNode::with(&[budget, NO_STALL_TIMEOUT]).await;
    // More than the kernel buffers, so the node has read beyond its budget.
    let mut partial = (100 * MIB).to_be_bytes().to_vec();
    partial.resize(40 * MIB as usize, 0);
    let _stalled = send(&node.addresses[0], &partial).await;
    assert_eq!(node.fetch(&[0]).await, [0]);
    node.client = Connection::open(&node.addresses[1], TIMEOUT).await.unwrap();
    let size = node.produce(0, 1).await;
    assert_eq!(node.fetch(&[0]).await, [size]);
}

#[tokio::test]
async fn connection_that_stalls_inside_a_request_is_closed() {
    let node = TestNode::with(&[("connection.write.timeout.ms", "200")]).await;
    let stalled = send(&node.addresses[0], &MIB.to_be_bytes()).await;
    assert_eq!(await_close(stalled).await, b"");
}

#[tokio::test]
async fn unread_sendfile_response_leaves_memory_for_other_fetches() {
    let mut node = TestNode::with(&[("response.memory.bytes", "8388608"), NO_STALL_TIMEOUT]).await;
    let mut size = 0;
    for _ in 0..10 {
        size = node.produce(0, 9).await;
    }
    let stalled = send(&node.addresses[0], &frame(&fetch_request(0))).await;
    timeout(TIMEOUT, stalled.peek(&mut [0])).await.unwrap().unwrap();
    assert_eq!(node.fetch(&[0]).await, [size]);
}

/// Forty requests fill the connection's queue, so the reader does not reach the end of the stream.
#[tokio::test]
async fn fetches_stop_waiting_when_the_client_closes() {
    let mut node = TestNode::with(&[NO_STALL_TIMEOUT]).await;
    node.produce(0, 1).await;
    let request = frame(&fetch_request(1).with_min_bytes(1).with_max_wait_ms(i32::MAX));
    for count in [1, 40] {
        let mut stream = send(&node.addresses[0], &request.repeat(count)).await;
        stream.shutdown().await.unwrap();
        let responses = await_close(stream).await;
        let length = u32::from_be_bytes(responses[..4].try_into().unwrap());
        assert_eq!(responses.len(), count * (length as usize + 4));
    }
}

/// The first response takes the whole budget, and the second the overdraft.
#[tokio::test]
async fn unread_large_responses_are_limited_by_the_response_budget() {
    let node = TestNode::with(&[("response.memory.bytes", "1048576"), NO_STALL_TIMEOUT]).await;
    let topic = FetchTopic::default().with_topic(TopicName("x".repeat(30_000).into()));
    let request = frame(&FetchRequest::default().with_topics(vec![topic; 400]));
    let mut stalled = Vec::new();
    for expected in [1, 1, 0] {
        let stream = send(&node.addresses[0], &request).await;
        assert_eq!(timeout(TIMEOUT, stream.peek(&mut [0])).await.unwrap().unwrap(), expected);
        stalled.push(stream);
    }
}
