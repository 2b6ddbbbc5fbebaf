//! Measures a node's egress bandwidth with UDP datagrams to the rig.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::{Duration, Instant};

use tokio::net::UdpSocket;
use tokio::time::timeout;

use crate::backend::{Backend, BackendError};
use crate::nodes::node::NodeName;

/// Number of datagrams per measurement, and the payload and wire size of each.
const DATAGRAMS: u32 = 12;
const PAYLOAD: usize = 1_000;
const WIRE_BYTES: u32 = 1_042;
/// Timeout for each datagram, in addition to the time allowed for the rate limit.
const RECEIVE_TIMEOUT: Duration = Duration::from_secs(2);

/// Returns the node's egress rate in kbit/s, or `None` if it has no network. `expected` is the
/// configured limit, which scales the timeout.
pub(super) async fn measure(
    backend: &dyn Backend,
    driver: Ipv4Addr,
    node: NodeName,
    expected: Option<u32>,
) -> Result<Option<f64>, BackendError> {
    let failed = |error: io::Error| BackendError::Failed {
        context: format!("cannot measure the bandwidth of {node}"),
        reason: error.to_string(),
    };
    let Some(from) = backend.open_udp(node, 0).await? else { return Ok(None) };
    let to = UdpSocket::bind(SocketAddr::from((driver, 0))).await.map_err(failed)?;
    let target = to.local_addr().map_err(failed)?;
    let payload = vec![0_u8; PAYLOAD];
    // If the rig stalls before its first read, it finds every datagram at once. A limit is an
    // upper bound, so its measurement starts before the first send, where a stall lowers the rate.
    let mut first = expected.map(|_| Instant::now());
    for _ in 0..DATAGRAMS {
        from.send_to(&payload, target).map_err(failed)?;
    }
    let each = expected.map_or(Duration::ZERO, |kbit| {
        Duration::from_millis(u64::from(WIRE_BYTES * 8 / kbit.max(1)))
    });
    let mut buffer = vec![0_u8; PAYLOAD];
    for _ in 0..DATAGRAMS {
        let heard = timeout(each * 4 + RECEIVE_TIMEOUT, to.recv(&mut buffer)).await;
        if !matches!(heard, Ok(Ok(_))) {
            return Err(failed(io::Error::other("a probe packet was lost")));
        }
        first.get_or_insert_with(Instant::now);
    }
    let took = first.map_or(Duration::ZERO, |first| first.elapsed()).as_secs_f64().max(1e-6);
    Ok(Some(f64::from((DATAGRAMS - 1) * WIRE_BYTES * 8) / 1_000.0 / took))
}
