//! The rules whose violation is an `illegal-decision`. `docs/reference/verdict.md` explains each.

use crate::checks::findings::Findings;
use crate::verdict::Example;
use crate::verdict::anomaly::AnomalyKind::IllegalDecision;
use crate::verdict::class::Class;

macro_rules! rules {
    ($($variant:ident = $name:literal: $requirement:literal,)*) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Rule {
            $($variant,)*
        }

        impl Rule {
            #[cfg(test)]
            pub(super) const ALL: &[Self] = &[$(Self::$variant,)*];

            /// Returns the check ID.
            pub const fn id(self) -> &'static str {
                match self {
                    $(Self::$variant => concat!("decisions.", $name),)*
                }
            }

            const fn requirement(self) -> &'static str {
                match self {
                    $(Self::$variant => $requirement,)*
                }
            }
        }
    };
}

rules! {
    IsrShape = "isr-shape":
        "The ISR must consist of distinct replicas, include the leader and exclude the ELR",
    LastMember = "last-member": "Without the ELR, the last member must stay in the ISR",
    Epochs = "epochs":
        "A change needs a new partition epoch, and a new leader or a removed replica a new leader epoch",
    Election = "election":
        "A leader must come from the ISR or the ELR, unless unclean elections are enabled and no \
         member of the ISR is available",
    UncleanReset = "unclean-reset": "After an unclean election, only the new leader may be a member",
    IsrEntry = "isr-entry": "Only a leader may add a follower to the ISR",
    ActiveBroker = "active-broker":
        "A broker that is unregistered, fenced or shutting down must not join the ISR or be elected",
    ElrEntry = "elr-entry": "Only a member of the ISR may enter the ELR",
    LastKnownLeader = "last-known-leader": "Only the leader may become the last known leader",
    ElrCleared = "elr-cleared":
        "The ELR must be empty once the ISR has min.insync.replicas members, because the leader then \
         commits without it",
    ElrRetained = "elr-retained":
        "Below min.insync.replicas, a member must stay eligible until its broker restarts",
    Reassignment = "reassignment": "A reassignment may complete only with its new replicas in the ISR",
    Fencing = "fencing":
        "A broker that is unregistered, fenced or shutting down must not lead or share an ISR",
    UncleanShutdown = "unclean-shutdown": "A broker that registers after a crash must leave the ELR",
    Durable = "durable": "The quorum must keep every metadata record that it has committed",
}

impl Rule {
    /// Reports a violation on `partition`. `describe` states what `events` show.
    pub(super) fn report(
        self,
        findings: &mut Findings,
        partition: &str,
        events: &[u64],
        describe: impl FnOnce() -> String,
    ) {
        findings.failed(self.id(), Class::Safety, IllegalDecision, || {
            example(
                partition,
                &format!("{}. {} ({})", describe(), self.requirement(), self.id()),
                events,
            )
        });
    }
}

pub(super) fn example(partition: &str, text: &str, events: &[u64]) -> Example {
    let events = events.iter().filter_map(|index| u32::try_from(*index).ok());
    Example::new(partition, format!("{partition}: {text}.")).lines(events)
}
