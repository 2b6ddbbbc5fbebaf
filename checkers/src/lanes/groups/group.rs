//! The model of a lane's group: a register for each offset, and the only member.
//!
//! A transactional commit is a proposal until a read finds its transaction committed. Reads use
//! `require_stable`, so they succeed only after the markers were written. Coordinators differ in how
//! they order a proposal against a later plain write, so both orders are allowed.

use std::collections::BTreeMap;
use std::sync::Arc;

use history::lane::{Committed, GroupRequest, Member, Outcome, Reply, Write};

use crate::lanes::rules::broken::{Now, Subject};
use crate::lanes::rules::exemptions::{Cause, Exemption};
use crate::lanes::rules::register::{Certainty, Register, alternatives};
use crate::lanes::rules::rule::Rule;
use crate::lanes::transactions::{Transactions, TxnState};
use crate::model::permissions::{Act, Permission};

#[derive(Clone, Copy, Debug)]
struct Proposal {
    txn: u32,
    value: Committed,
    certainty: Certainty,
    /// False if another write may take precedence.
    is_last: bool,
    index: u64,
}

#[derive(Debug, Default)]
struct Offset {
    register: Register<Option<Committed>>,
    proposals: Vec<Proposal>,
    /// The values of all commits that may have taken effect.
    sent: Vec<Committed>,
    /// The index and the transaction of the last proposal that took effect.
    transactional: Option<(u64, u32)>,
}

impl Offset {
    fn write(&mut self, value: Option<Committed>, certainty: Certainty, index: u64) {
        self.register.write(&value, certainty, index);
        self.sent.extend(value.filter(|_| certainty != Certainty::Rejected));
        for proposal in &mut self.proposals {
            proposal.is_last &= certainty != Certainty::Applied;
        }
    }

    /// Returns the commit that `found` stands for. It has the same offset, but may have another leader
    /// epoch or metadata.
    fn origin_of(&self, found: Committed) -> Committed {
        let sent = self.sent.iter().copied().chain(self.proposals.iter().map(|it| it.value));
        let same_offset = sent.filter(|it| it.offset == found.offset);
        same_offset.max_by_key(|it| *it == found).unwrap_or(found)
    }

    fn apply_committed(&mut self, transactions: &Transactions) {
        for it in std::mem::take(&mut self.proposals) {
            if transactions.state(Some(it.txn)) != TxnState::Committed {
                self.proposals.push(it);
            } else if it.is_last || it.certainty != Certainty::Applied {
                self.write(Some(it.value), it.certainty, it.index);
                self.transactional = Some((it.index, it.txn));
            } else {
                self.register.allow(&Some(it.value));
            }
        }
    }
}

fn describe(it: &Committed) -> String {
    format!("{} (epoch {}, {} bytes of metadata)", it.offset, it.leader_epoch, it.metadata_bytes)
}

/// The permission for the group to have a member that the lane does not know, and so to rebalance. It
/// ends when `DescribeGroups` shows the lane's member alone, once no such request can be in flight.
#[derive(Clone, Copy, Debug)]
struct Stranger {
    cause: Cause,
    in_flight_until_ns: u64,
}

#[derive(Debug, Default)]
pub(crate) struct Group<'a> {
    offsets: BTreeMap<i32, Offset>,
    /// A deletion of the group may still be in flight.
    has_pending_deletion: bool,
    /// The member, its assignment and the index of its join, unless the lane has left or failed to join.
    stable: Option<(&'a Member, &'a str, u64)>,
    stranger: Option<Stranger>,
    member_id: Option<&'a str>,
    has_static_member: bool,
}

impl<'a> Group<'a> {
    fn admit_stranger(&mut self, name: &'static str, until_ns: u64, now: &Now) {
        let new = Stranger { cause: Cause { name, index: now.index }, in_flight_until_ns: 0 };
        let stranger = self.stranger.get_or_insert(new);
        stranger.in_flight_until_ns = stranger.in_flight_until_ns.max(until_ns);
    }

    /// Reports a rule that holds only while the lane's member is the only one.
    fn report(&self, rule: Rule, earlier: Option<u64>, text: String, now: &mut Now) {
        let Some(Stranger { cause, .. }) = self.stranger else {
            return now.report(rule, earlier, text);
        };
        now.exempt(Exemption {
            act: Act::KeepMember,
            cause,
            what: rule.anomaly().name(),
            record: None,
        });
    }

    /// A request without a response has arrived by `settled_ns`, if it ever does.
    pub(crate) fn write(
        &mut self,
        (request, write): (&'a GroupRequest, &'a Write),
        settled_ns: u64,
        now: &mut Now,
    ) {
        let until_ns = if write.outcome == Outcome::NoResponse { settled_ns } else { 0 };
        let (certainty, index) = (Certainty::of(write), now.index);
        match request {
            &GroupRequest::Commit { partition, value, ref member, txn } => {
                let offset = self.offsets.entry(partition).or_default();
                if let Some(txn) = txn {
                    offset.proposals.push(Proposal {
                        txn: txn.number,
                        value,
                        certainty,
                        is_last: !write.late,
                        index,
                    });
                } else {
                    offset.write(Some(value), certainty, index);
                }
                if let (Some(old), Some((new, _, joined))) = (member, self.stable)
                    && certainty == Certainty::Applied
                    && (old.id != new.id || old.generation < new.generation)
                {
                    let text = format!(
                        "a commit by {} of generation {} succeeded after {} had joined generation {}",
                        old.id, old.generation, new.id, new.generation
                    );
                    self.report(Rule::FencedCommit, Some(joined), text, now);
                }
            }
            GroupRequest::DeleteOffset { partition } => {
                self.offsets.entry(*partition).or_default().write(None, certainty, index);
            }
            GroupRequest::Delete => {
                self.has_pending_deletion |= certainty == Certainty::Unknown;
                self.offsets.values_mut().for_each(|it| it.write(None, certainty, index));
            }
            GroupRequest::Join { assignment: sent, .. } => {
                self.stable = None;
                let Outcome::Ok(Reply::Joined { member, assignment }) = &write.outcome else {
                    return self.admit_stranger("a failed JoinGroup", until_ns, now);
                };
                // A static member whose leave was never sent outlasts this rebalance, and causes
                // another one when it fails to sync.
                if self.has_static_member && !member.is_static {
                    self.admit_stranger("a static member that did not leave", 0, now);
                }
                self.has_static_member = member.is_static;
                // A static member that restarts keeps its assignment.
                let is_restart =
                    self.member_id.replace(&member.id) != Some(&member.id) && member.is_static;
                self.stable = Some((member, assignment, index));
                if assignment != sent && !is_restart {
                    let text = format!(
                        "SyncGroup returned the assignment {assignment:?}, expected {sent:?}"
                    );
                    self.report(Rule::WrongAssignment, None, text, now);
                }
            }
            GroupRequest::Leave { .. } => {
                self.stable = None;
                self.has_static_member = false;
                if certainty != Certainty::Applied {
                    self.admit_stranger("a failed LeaveGroup", until_ns, now);
                }
            }
        }
    }

    /// `permission` returns that to lack the offset which the event with this index wrote.
    pub(crate) fn check_offset(
        &mut self,
        (partition, found): (i32, Option<Committed>),
        permission: impl Fn(u64) -> Option<Arc<Permission>>,
        transactions: &mut Transactions,
        now: &mut Now,
    ) {
        let offset = self.offsets.entry(partition).or_default();
        let origin = found.map(|it| offset.origin_of(it));
        if let Some((found, origin)) = found.zip(origin).filter(|(found, origin)| found != origin) {
            let (found, origin) = (describe(&found), describe(&origin));
            let text = format!(
                "the group's offset for partition {partition} is {found}, but was committed as {origin}"
            );
            now.report(Rule::WrongOffsetAttributes, None, text);
        }
        let found = origin;
        if let Some(it) = offset.proposals.iter().find(|it| Some(it.value) == found)
            && transactions.observe(Some(it.txn), TxnState::Committed) != TxnState::Committed
        {
            let text = format!(
                "the group has offset {} for partition {partition}, but transaction {} did not commit",
                it.value.offset, it.txn
            );
            let subject = Subject::txn(Some(it.txn));
            return now.report_on(subject, Rule::UncommittedOffset, Some(it.index), text);
        }
        offset.apply_committed(transactions);
        if found.is_none() && self.has_pending_deletion {
            return;
        }
        let txn = offset.transactional.filter(|it| Some(it.0) >= offset.register.written);
        let loss = if txn.is_some() { Rule::LostTxnOffset } else { Rule::LostOffset };
        // A removal need not be durable yet, so it does not narrow the register.
        if found.is_none()
            && let Some(permission) = permission(offset.register.written.unwrap_or(0))
        {
            let is_expected = offset.register.possible().any(Option::is_none);
            return now.waived.extend((!is_expected).then_some((loss, permission)));
        }
        let Err(expected) = offset.register.read(&found, now.index) else { return };
        let rule = match found {
            Some(it) if expected.iter().all(Option::is_none) && offset.sent.contains(&it) => {
                Rule::RevivedOffset
            }
            Some(_) => Rule::WrongOffset,
            None => loss,
        };
        let (found, expected) =
            (alternatives(&[found], describe), alternatives(&expected, describe));
        let text =
            format!("the group's offset for partition {partition} is {found}, expected {expected}");
        now.report_on(Subject::txn(txn.map(|it| it.1)), rule, offset.register.written, text);
    }

    /// Checks a `DescribeGroups` response that was requested after `since_ns`.
    pub(crate) fn check_members(
        &mut self,
        found: &BTreeMap<String, String>,
        since_ns: u64,
        now: &mut Now,
    ) {
        let Some((member, assignment, index)) = self.stable else { return };
        if found.get(&member.id).is_none_or(|it| it != assignment) {
            let text = format!(
                "the group has the assignments {found:?}, expected {assignment:?} for {}",
                member.id
            );
            self.report(Rule::WrongAssignment, Some(index), text, now);
        } else if found.len() == 1 && !assignment.is_empty() {
            // A rebalancing group shows empty assignments.
            self.stranger.take_if(|it| it.in_flight_until_ns <= since_ns);
        }
    }
}
