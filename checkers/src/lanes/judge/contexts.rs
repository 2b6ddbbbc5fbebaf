//! Describes the most unusual thing that a lane had done when it failed.
//!
//! That context ends the failure's signature, unless a recognizer of the diagnosis matches. A
//! description must therefore not form the signature of a cause without that cause's evidence.

use super::lane::Lane;
use crate::lanes::rules::broken::{Broken, Now};
use crate::lanes::rules::rule::{Area, Rule};

/// The rules that a replica breaks if it lacks the producer state of the remote segments.
const OF_PRODUCER_STATE: [Rule; 3] =
    [Rule::ForgottenProducer, Rule::RejectedSequence, Rule::UncommittedRecord];

fn first_of(contexts: &[(bool, &'static str)]) -> Option<&'static str> {
    contexts.iter().find(|it| it.0).map(|it| it.1)
}

impl Lane<'_> {
    pub(crate) fn context(&self, broken: &Broken, now: &Now) -> Option<String> {
        let late = self.late.context(broken, &self.transactions);
        late.or_else(|| self.description(broken, now).map(str::to_owned))
    }

    /// Returns a context that is not the alias of a cause together with this rule.
    fn description(&self, broken: &Broken, now: &Now) -> Option<&'static str> {
        let (rule, metadata) = (broken.rule, &self.metadata);
        let recreated = (metadata.incarnations > 1, "recreated");
        let count = metadata.moves_of(broken.partition);
        let is_again = count > 1 && !matches!(rule, Rule::WrongReplicas | Rule::StuckReassignment);
        let reassigned = (count > 0, if is_again { "reassigned-again" } else { "reassigned" });
        let compacted = (self.is_compacted(), "compacted");
        let markers = if self.has_v1 { "late-markers-v1" } else { "late-markers-v2" };
        let markers = (self.conditions.has_intercepted_markers(now.time_ns), markers);
        let may_be_tiered = rule != Rule::WrongMaxTimestamp && !OF_PRODUCER_STATE.contains(&rule);
        let tiered = (may_be_tiered && metadata.is_tiered(), "tiered");
        let moved = (rule != Rule::WrongEpochEnd && self.has_moved(broken, now), "moved");
        let reset = self.share.last_reset().map_or((false, ""), |name| (true, name));
        match (rule, rule.area()) {
            (Rule::ShareStuck, _) => first_of(&[reset, reassigned, recreated]),
            (_, Area::Share) => first_of(&[reset, compacted, reassigned, recreated]),
            _ if self.share.has_event(now) => first_of(&[markers, (true, "share")]),
            // The signature without a context belongs to a cause, which needs a restart.
            (Rule::LostCredential, _) => Some("without-restart"),
            (Rule::EndlessRebalance | Rule::LookupAtDeleted | Rule::RevivedOffset, _)
            | (_, Area::Metadata) => None,
            (Rule::WrongLogDir | Rule::StuckLogDirMove, _) => first_of(&[tiered]),
            // The controller decides these without regard to storage.
            (Rule::WrongReplicas | Rule::Leaderless, _) => first_of(&[reassigned, recreated]),
            (Rule::DeletedEarly | Rule::ForeignRecord | Rule::StuckReplica, _) => {
                first_of(&[tiered, moved, recreated, reassigned])
            }
            (Rule::DuplicateRecord | Rule::RejectedSequence, _) | (_, Area::Lookup) => {
                first_of(&[tiered, moved, compacted])
            }
            (_, Area::Replicas) => first_of(&[tiered, moved, reassigned, recreated]),
            (_, Area::Log) => first_of(&[tiered, moved, compacted, reassigned, recreated]),
            (_, Area::Members) => self.consumers.context(rule),
            (Rule::UncommittedRecord | Rule::HiddenRecord, _) => {
                first_of(&[markers, tiered, moved])
            }
            (_, Area::Transaction | Area::Group) => first_of(&[markers]),
        }
    }
}
