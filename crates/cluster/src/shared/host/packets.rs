//! Packet filters by address, protocol and port.

use std::fmt;
use std::net::Ipv4Addr;

/// A transport protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    Tcp,
    Udp,
}

impl Protocol {
    pub(crate) const ALL: [Self; 2] = [Self::Tcp, Self::Udp];
}

/// A source or destination port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Port {
    From(u16),
    To(u16),
}

/// A packet filter. All fields must match, and `None` matches anything.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Packets {
    /// Source address.
    pub from: Option<Ipv4Addr>,
    /// Destination address.
    pub to: Option<Ipv4Addr>,
    pub port: Option<(Protocol, Port)>,
}

impl Packets {
    /// Matches all packets from `address`.
    pub fn from(address: Ipv4Addr) -> Self {
        Self { from: Some(address), ..Self::default() }
    }

    /// Matches all packets to `address`.
    pub fn to(address: Ipv4Addr) -> Self {
        Self { to: Some(address), ..Self::default() }
    }

    /// Restricts the filter to a protocol and port.
    #[must_use]
    pub fn on(self, protocol: Protocol, port: Port) -> Self {
        Self { port: Some((protocol, port)), ..self }
    }
}

/// Formats as `from 10.0.0.1, tcp to port 9092`.
impl fmt::Display for Packets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut words = Vec::new();
        words.extend(self.from.map(|address| format!("from {address}")));
        words.extend(self.to.map(|address| format!("to {address}")));
        words.extend(self.port.map(|(protocol, port)| {
            let protocol = format!("{protocol:?}").to_lowercase();
            match port {
                Port::From(port) => format!("{protocol} from port {port}"),
                Port::To(port) => format!("{protocol} to port {port}"),
            }
        }));
        f.write_str(if words.is_empty() { "all" } else { "" })?;
        f.write_str(&words.join(", "))
    }
}

/// The packets that a node's network namespace silently drops.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Dropped {
    /// Ingress filters.
    pub arriving: Vec<Packets>,
    /// Egress filters.
    pub leaving: Vec<Packets>,
}
