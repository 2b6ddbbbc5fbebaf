//! Worker threads that apply an impairment to packets from netfilter queues.

mod impairment;
mod nfqueue;

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::net::Ipv4Addr;
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, mpsc};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::socket::{
    AddressFamily, MsgFlags, SockFlag, SockProtocol, SockType, SockaddrIn, sendto, setsockopt,
    socket, sockopt,
};
use rand_chacha::ChaCha8Rng;
use serde::Serialize;

pub use self::impairment::Impairment;
use self::impairment::{Decision, LinkModel};
use self::nfqueue::{Packet, Queue};
use crate::mechanisms::netlink::{Direction, queue_packets, remove_queueing};
use crate::shared::host::netns::NetworkNamespace;
use crate::shared::host::packets::Packets;

/// Firewall mark that keeps duplicated packets from being queued again.
const DUPLICATE_MARK: u32 = 0x4857;
/// Timeout for the worker thread to open its queue.
const OPEN_TIMEOUT: Duration = Duration::from_secs(5);
/// The sysctl for disabling TCP autocorking, which holds small writes until earlier data has left
/// the host. That is immediate on a real link, but here the data waits in the queue, so a request
/// written in two parts would be delayed twice.
const AUTOCORKING: &str = "/proc/sys/net/ipv4/tcp_autocorking";
/// Minimum size of an IPv4 header.
const IP_HEADER_BYTES: usize = 20;
const TCP: u8 = 6;
const UDP: u8 = 17;

/// Packet counters of an impairment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Done {
    /// All packets that entered the queue.
    pub seen: u64,
    pub lost: u64,
    pub duplicated: u64,
    /// Packets held back so that later ones overtake them.
    pub reordered: u64,
    /// Packets forwarded with one bit flipped.
    pub corrupted: u64,
}

/// The state that the workers of one sender share, so that its rate limit covers all receivers.
struct Link {
    model: LinkModel<ChaCha8Rng>,
    done: Done,
}

type SharedLink = Arc<Mutex<Link>>;

fn lock(link: &SharedLink) -> MutexGuard<'_, Link> {
    link.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A handle that impairs one sender's packets until it is dropped.
pub struct Impairer {
    link: SharedLink,
    queues: Vec<ServedQueue>,
}

impl Impairer {
    /// Starts impairing the matching packets in each namespace, using its queue `number`.
    ///
    /// # Errors
    /// Fails without leaving a rule or thread if the kernel lacks `NFQUEUE` or rejects the rules.
    pub(crate) fn start(
        filters: Vec<(Arc<NetworkNamespace>, Vec<Packets>)>,
        direction: Direction,
        number: u16,
        impairment: Impairment,
        rng: ChaCha8Rng,
    ) -> io::Result<Self> {
        let model = LinkModel::new(impairment, rng);
        let link = Arc::new(Mutex::new(Link { model, done: Done::default() }));
        let started_at = Instant::now();
        let mut queues = Vec::new();
        for (namespace, packets) in filters {
            let mut queue = ServedQueue::start(namespace, number, Arc::clone(&link), started_at)?;
            // Packets bypass the queue if its worker exits.
            let install = || queue_packets(direction, number, &packets, DUPLICATE_MARK);
            queue.namespace.inside(install)?;
            queue.has_rules = true;
            queues.push(queue);
        }
        Ok(Self { link, queues })
    }

    /// Removes the rules, releases the held packets and returns the counters.
    ///
    /// # Errors
    /// Fails if the rules cannot be removed. Packets then bypass the queue anyway.
    pub(crate) fn end(self) -> io::Result<Done> {
        self.queues.into_iter().try_for_each(|mut queue| queue.remove_rules())?;
        Ok(lock(&self.link).done)
    }
}

/// A netfilter queue with a worker thread, which stops when this is dropped.
struct ServedQueue {
    /// The write end of a pipe. Closing it stops the worker thread.
    wake: Option<OwnedFd>,
    thread: Option<JoinHandle<()>>,
    namespace: Arc<NetworkNamespace>,
    number: u16,
    /// Whether the queueing rules are installed.
    has_rules: bool,
}

impl ServedQueue {
    fn start(
        namespace: Arc<NetworkNamespace>,
        number: u16,
        link: SharedLink,
        started_at: Instant,
    ) -> io::Result<Self> {
        let (ready, opened) = mpsc::channel();
        // The pipe must be close-on-exec. A node that inherited the write end would keep the thread
        // running.
        let (woken, wake) = io::pipe()?;
        let (woken, wake) = (OwnedFd::from(woken), OwnedFd::from(wake));
        let worker_namespace = Arc::clone(&namespace);
        let thread = thread::Builder::new().name(format!("impair-{number}")).spawn(move || {
            let worked = worker_namespace.inside_here(|| {
                fs::write(AUTOCORKING, "0")?;
                let worker = Worker::open(number, link, started_at)?;
                // Ignore a send error: a caller that stopped waiting will stop this thread.
                let _ = ready.send(Ok(()));
                worker.work(&woken)
            });
            if let Err(error) = worked {
                tracing::debug!("the impairment worker failed: {error}");
                let _ = ready.send(Err(error));
            }
        })?;
        let queue =
            Self { wake: Some(wake), thread: Some(thread), namespace, number, has_rules: false };
        opened.recv_timeout(OPEN_TIMEOUT).map_err(|_| {
            io::Error::new(io::ErrorKind::TimedOut, "timed out opening the netfilter queue")
        })??;
        Ok(queue)
    }

    /// Removes the queueing rules.
    fn remove_rules(&mut self) -> io::Result<()> {
        let number = self.number;
        if std::mem::take(&mut self.has_rules) {
            self.namespace.inside(|| remove_queueing(number))?;
        }
        Ok(())
    }
}

impl Drop for ServedQueue {
    fn drop(&mut self) {
        if let Err(error) = self.remove_rules() {
            tracing::debug!("failed to remove the NFQUEUE rule: {error}");
        }
        self.wake = None;
        if let Some(thread) = self.thread.take()
            && thread.join().is_err()
        {
            tracing::warn!("the impairment worker panicked");
        }
    }
}

/// State of the worker thread.
struct Worker {
    queue: Queue,
    link: SharedLink,
    /// Raw socket for sending duplicates, opened on first use.
    second: Option<OwnedFd>,
    started_at: Instant,
    /// Held packets, ordered by release time and then by arrival.
    held: BTreeMap<(Duration, u64), Held>,
    next: u64,
}

struct Held {
    packet: Packet,
    changed: bool,
    twice: bool,
}

impl Worker {
    fn open(number: u16, link: SharedLink, started_at: Instant) -> io::Result<Self> {
        Ok(Self {
            queue: Queue::open(number)?,
            link,
            second: None,
            started_at,
            held: BTreeMap::new(),
            next: 0,
        })
    }

    /// Processes packets until the write end of `woken` is closed, then releases all held packets.
    fn work(mut self, woken: &OwnedFd) -> io::Result<()> {
        while !self.wait(woken)? {
            for packet in self.queue.packets()? {
                self.take(packet)?;
            }
            self.release(self.started_at.elapsed())?;
        }
        self.release(Duration::MAX)
    }

    /// Waits until a packet arrives or is due. Returns true if the thread should stop.
    fn wait(&self, woken: &OwnedFd) -> io::Result<bool> {
        let timeout = self.held.first_key_value().map_or(PollTimeout::NONE, |((at, _), _)| {
            // Round up, so that the wait covers the full delay.
            let wait = at.saturating_sub(self.started_at.elapsed());
            PollTimeout::try_from(wait.as_micros().div_ceil(1_000)).unwrap_or(PollTimeout::MAX)
        });
        let mut fds = [
            PollFd::new(self.queue.fd(), PollFlags::POLLIN),
            PollFd::new(woken.as_fd(), PollFlags::POLLIN),
        ];
        match poll(&mut fds, timeout) {
            Ok(_) => Ok(fds[1].any().unwrap_or(true)),
            Err(nix::Error::EINTR) => Ok(false),
            Err(error) => Err(error.into()),
        }
    }

    fn take(&mut self, mut packet: Packet) -> io::Result<()> {
        let headers = header_bytes(&packet.bytes);
        let Link { model, done } = &mut *lock(&self.link);
        let decision = model.decision(packet.bytes.len(), headers, self.started_at.elapsed());
        done.seen += 1;
        let Decision::Forward { at, twice, overtaken, wrong_bit } = decision else {
            done.lost += 1;
            return self.queue.decide(packet.id, false, None);
        };
        done.reordered += u64::from(overtaken);
        let wrong = wrong_bit.and_then(|bit| Some((packet.bytes.get_mut(bit / 8)?, bit % 8)));
        let changed = wrong.is_some();
        if let Some((byte, bit)) = wrong {
            *byte ^= 1 << bit;
            done.corrupted += 1;
        }
        self.held.insert((at, self.next), Held { packet, changed, twice });
        self.next += 1;
        Ok(())
    }

    /// Releases the packets that are due at `now`.
    fn release(&mut self, now: Duration) -> io::Result<()> {
        while let Some(first) = self.held.first_entry()
            && first.key().0 <= now
        {
            let held = first.remove();
            let bytes = held.changed.then_some(held.packet.bytes.as_slice());
            self.queue.decide(held.packet.id, true, bytes)?;
            if held.twice && self.send_again(&held.packet.bytes).is_ok() {
                lock(&self.link).done.duplicated += 1;
            }
        }
        Ok(())
    }

    fn send_again(&mut self, bytes: &[u8]) -> io::Result<()> {
        let to: [u8; 4] = bytes
            .get(16..)
            .and_then(|rest| rest.first_chunk())
            .copied()
            .ok_or_else(|| io::Error::other("the packet has no destination address"))?;
        let socket = match self.second.take() {
            Some(socket) => socket,
            None => raw_socket()?,
        };
        let target = SockaddrIn::from(std::net::SocketAddrV4::new(Ipv4Addr::from(to), 0));
        let sent = sendto(socket.as_raw_fd(), bytes, &target, MsgFlags::empty());
        self.second = Some(socket);
        sent?;
        Ok(())
    }
}

fn raw_socket() -> io::Result<OwnedFd> {
    let socket =
        socket(AddressFamily::Inet, SockType::Raw, SockFlag::SOCK_CLOEXEC, SockProtocol::Raw)?;
    setsockopt(&socket, sockopt::Mark, &DUPLICATE_MARK)?;
    Ok(socket)
}

/// Returns the length of the IP header plus the fixed TCP or UDP header. The transport checksum
/// detects corruption after that point.
fn header_bytes(packet: &[u8]) -> usize {
    let ip = packet.first().map_or(IP_HEADER_BYTES, |first| usize::from(first & 0x0f) * 4);
    match packet.get(9) {
        Some(&TCP) => ip + 20,
        Some(&UDP) => ip + 8,
        _ => ip,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn header_length_includes_transport_header() {
        let mut packet = vec![0x45; 60];
        packet[9] = TCP;
        assert_eq!(header_bytes(&packet), 40);
        packet[9] = UDP;
        assert_eq!(header_bytes(&packet), 28);
        packet[0] = 0x46;
        packet[9] = 1;
        assert_eq!(header_bytes(&packet), 24);
    }
}
