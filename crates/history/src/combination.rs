//! The table of a follower's states and the events that can meet them.
//!
//! A rule of replication concerns one follower at one change of its partition's leader or members.
//! The table has every such combination, so that a run can state what it has not tested. Episodes are
//! generated from it, and the checkers recognize its cells in a history.

use std::fmt;

macro_rules! axis {
    ($(#[$doc:meta])* $axis:ident { $($variant:ident = $name:literal, $meaning:literal;)* }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum $axis {
            $($variant,)*
        }

        impl $axis {
            pub const ALL: &[Self] = &[$(Self::$variant,)*];

            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)*
                }
            }

            /// States what a history must show.
            pub const fn meaning(self) -> &'static str {
                match self {
                    $(Self::$variant => $meaning,)*
                }
            }
        }
    };
}

axis! {
    /// How a follower differs from one that is in sync.
    FollowerState {
        Behind = "behind", "It is in the ISR, and has lacked records of its leader for 100 ms.";
        Leaving = "leaving",
            "It is behind, and a fault holds its leader's request to remove it from the ISR.";
        Lagging = "lagging", "It is active, outside the ISR, and lacks records of its leader.";
        Fenced = "fenced", "Its broker is fenced or unregistered, and it is outside the ISR.";
        Joining = "joining",
            "It is active and has caught up, but a fault holds or drops its leader's requests to \
             expand the ISR.";
        Diverged = "diverged", "It has records of one epoch that its leader lacks.";
        FarDiverged = "far-diverged",
            "It has such records of several epochs, or of an epoch that its leader never had.";
        LaggingLoneLeader = "lagging-lone-leader", "It is lagging, and the ISR has only the leader.";
        FencedLoneLeader = "fenced-lone-leader", "It is fenced, and the ISR has only the leader.";
        JoiningLoneLeader = "joining-lone-leader", "It is joining, and the ISR has only the leader.";
    }
}

axis! {
    /// A way in which the leader or the members of a partition change.
    PartitionEvent {
        LeaderCrash = "leader-crash", "The leader is killed.";
        LeaderShutdown = "leader-shutdown", "The leader begins a controlled shutdown.";
        LeaderFenced = "leader-fenced", "The controller fences a leader whose process has not ended.";
        Election = "election", "An active leader hands over to another replica.";
        Reassignment = "reassignment", "A replica is added or removed.";
        FollowerCrash = "follower-crash", "The follower in that state is killed.";
    }
}

impl FollowerState {
    pub const fn has_lone_leader(self) -> bool {
        matches!(self, Self::LaggingLoneLeader | Self::FencedLoneLeader | Self::JoiningLoneLeader)
    }
}

/// A cell of the table. It is displayed as `joining/leader-crash`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Combination {
    pub state: FollowerState,
    pub event: PartitionEvent,
}

impl Combination {
    /// Iterates over the cells, row by row.
    pub fn all() -> impl Iterator<Item = Self> {
        let row = |&state| PartitionEvent::ALL.iter().map(move |&event| Self { state, event });
        FollowerState::ALL.iter().flat_map(row).filter(|it| it.is_in_table())
    }

    /// A lone leader has no successor to hand over to, and no reassignment can complete without one.
    pub const fn is_in_table(self) -> bool {
        !(self.state.has_lone_leader()
            && matches!(self.event, PartitionEvent::Election | PartitionEvent::Reassignment))
    }
}

impl fmt::Display for Combination {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.state.name(), self.event.name())
    }
}
