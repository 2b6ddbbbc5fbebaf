//! The critical moments of a round's episodes, from which its lanes are generated.

/// A time at which an operation is most likely to expose a defect of replication.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CriticalMoment {
    /// This broker leads, but cannot replicate. Like all brokers of a lane, it is an index.
    Tail(u8),
    /// This broker is out of service, and its replicas are divergent or stale.
    Away(u8),
    /// This broker has just returned, and may not have truncated or caught up.
    Returned(u8),
    /// Another broker has just been elected.
    Elected,
    /// The cluster has recovered, so every replica must be fit to lead.
    Recovered,
}

impl CriticalMoment {
    #[must_use]
    pub fn map_broker(self, map: impl FnOnce(u8) -> u8) -> Self {
        match self {
            Self::Tail(broker) => Self::Tail(map(broker)),
            Self::Away(broker) => Self::Away(map(broker)),
            Self::Returned(broker) => Self::Returned(map(broker)),
            Self::Elected | Self::Recovered => self,
        }
    }
}

/// The announcements of a round.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Announcements {
    /// All brokers, in the replica order that gives them the roles of the first episode. Empty if
    /// no episode has roles.
    pub roles: Vec<u8>,
    /// The moment of each phase, if it has one.
    pub phases: Vec<Option<CriticalMoment>>,
}
