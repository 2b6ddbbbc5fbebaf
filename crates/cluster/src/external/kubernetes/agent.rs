//! The process that holds one fault inside a broker's pod, in an ephemeral container.
//!
//! 1. The rig attaches to the container and writes an [`Order`]. Without one the agent does
//!    nothing, so a container that starts late, after a slow image pull, is harmless.
//! 2. The agent injects and verifies the fault, and writes a [`Report`].
//! 3. The rig writes empty lines. The agent exits at the end of its input, or when no line has
//!    arrived for a [`LEASE`].
//!
//! The agent has no code that heals. The kernel ties each fault to the agent's process, so the fault
//! ends however the agent does.

use std::io::{self, Write as _};
use std::net::{IpAddr, Ipv4Addr, UdpSocket};
use std::os::fd::OwnedFd;
use std::path::PathBuf;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use procfs::net::{TcpNetEntry, TcpState, tcp, tcp6};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::tracer;
use crate::mechanisms::netlink::drop_packets_while_open;
use crate::shared::host::packets::{Dropped, Packets};

/// The first argument of an agent.
pub const AGENT_ARGUMENT: &str = "--pod-agent";
/// The time for which a fault outlasts the rig's last heartbeat.
pub const LEASE: Duration = Duration::from_secs(15);
const ORDER_TIMEOUT: Duration = Duration::from_secs(30);
const DISCARD_PORT: u16 = 9;

/// The fault that an agent must inject.
#[derive(Debug, Serialize, Deserialize)]
#[serde(tag = "fault", rename_all = "kebab-case")]
pub enum Order {
    Kill { log_dir: PathBuf },
    Pause { log_dir: PathBuf },
    Partition { peers: Vec<Ipv4Addr> },
}

/// The evidence for a fault, or the reason why it is not in effect.
pub type Report = Result<Value, String>;

/// Serves one order. The caller must then exit. Fails unless the rig ended the fault.
pub fn run_agent() -> Result<(), String> {
    let (sender, lines) = mpsc::channel();
    thread::spawn(move || {
        io::stdin().lines().map_while(Result::ok).try_for_each(|it| sender.send(it))
    });
    let order = lines.recv_timeout(ORDER_TIMEOUT).map_err(|_| "the rig requested no fault")?;
    let order: Order = serde_json::from_str(&order)
        .map_err(|error| format!("--fault-image has another version than the rig: {error}"))?;
    let mut rules = None;
    let report: Report = match &order {
        Order::Kill { log_dir } => tracer::find_broker(log_dir)
            .and_then(|pid| tracer::kill_on_exit(pid).map(|()| json!({ "process": pid }))),
        Order::Pause { log_dir } => tracer::find_broker(log_dir)
            .and_then(|pid| Ok(json!({ "process": pid, "stopped_threads": tracer::pause(pid)? }))),
        Order::Partition { peers } => isolate(peers, &mut rules),
    };
    writeln!(io::stdout(), "{}", json!(report)).map_err(|error| error.to_string())?;
    report?;
    if matches!(order, Order::Kill { .. }) { Ok(()) } else { hold(&lines, LEASE) }
}

fn hold(heartbeats: &Receiver<String>, lease: Duration) -> Result<(), String> {
    loop {
        match heartbeats.recv_timeout(lease) {
            Ok(_) => {}
            Err(RecvTimeoutError::Disconnected) => return Ok(()),
            Err(RecvTimeoutError::Timeout) => {
                return Err(format!("the fault expired after {lease:?} without a heartbeat"));
            }
        }
    }
}

/// Drops all packets from and to `peers` for as long as `rules` is open.
fn isolate(peers: &[Ipv4Addr], rules: &mut Option<OwnedFd>) -> Report {
    let sockets = [tcp(), tcp6()].into_iter().flatten().flatten();
    let connections = sockets.filter_map(|it| peer_of(&it)).filter(|it| peers.contains(it)).count();
    if connections == 0 {
        return Err("the pod has no direct connection to the other selected pods".to_owned());
    }
    let dropped = Dropped {
        arriving: peers.iter().copied().map(Packets::from).collect(),
        leaving: peers.iter().copied().map(Packets::to).collect(),
    };
    *rules = Some(drop_packets_while_open("highwater", &dropped).map_err(|error| {
        format!("cannot add nftables rules, which need Linux 5.12 and NET_ADMIN: {error}")
    })?);
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).map_err(|it| it.to_string())?;
    for peer in peers {
        // The kernel reports a datagram that the output chain drops with EPERM.
        let sent = socket.send_to(&[], (*peer, DISCARD_PORT));
        if !sent.is_err_and(|error| error.kind() == io::ErrorKind::PermissionDenied) {
            return Err(format!("packets to {peer} are not dropped"));
        }
    }
    Ok(json!({ "blocked_addresses": peers, "blocked_connections": connections }))
}

/// Returns the IPv4 peer of an established connection. The JVM's have IPv4-mapped addresses.
fn peer_of(socket: &TcpNetEntry) -> Option<Ipv4Addr> {
    match socket.remote_address.ip().to_canonical() {
        IpAddr::V4(peer) if socket.state == TcpState::Established => Some(peer),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use procfs::FromReadSI as _;
    use procfs::net::TcpNetEntries;

    use super::*;

    #[test]
    fn fault_ends_when_heartbeats_stop_or_the_input_closes() {
        let (sender, heartbeats) = mpsc::channel();
        sender.send(String::new()).unwrap();
        assert!(hold(&heartbeats, Duration::from_millis(1)).unwrap_err().contains("expired"));
        drop(sender);
        assert_eq!(hold(&heartbeats, LEASE), Ok(()));
    }

    #[test]
    fn only_established_connections_count() {
        let peer = |address: &str, state: &str| {
            let table = format!("heading\n0: 0100000A:2384 {address}:9C40 {state} 0:0 0:0 0 0 0 1");
            let sockets = TcpNetEntries::from_read(table.as_bytes(), procfs::current_system_info());
            peer_of(&sockets.unwrap().0[0])
        };
        let expected = Some(Ipv4Addr::new(10, 0, 0, 2));
        assert_eq!(peer("0200000A", "01"), expected);
        assert_eq!(peer("0000000000000000FFFF00000200000A", "01"), expected);
        assert_eq!(peer("0200000A", "06"), None);
    }
}
