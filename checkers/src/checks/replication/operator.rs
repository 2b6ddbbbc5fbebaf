//! Checks the responses to an operator's changes of the cluster.
//!
//! - KIP-853: a leader acknowledges `AddRaftVoter` and `RemoveRaftVoter` once the new voters have
//!   committed the change. Every later leader has it, and the voters change in no other way. An
//!   epoch has one leader, and the metadata log's high watermark never decreases.
//! - KIP-631: after `UnregisterBroker`, the controller accepts no replica on that broker until it
//!   registers again.
//! - Without another fault, a change of the voters and a move between log directories (KIP-113)
//!   complete.
//!
//! A voter is a node with a directory ID. After a failed request, it may or may not be a member
//! until the next acknowledged one, because a leader also describes uncommitted changes. A request
//! without a response may take effect at any later time.
//!
//! A leader returns `DUPLICATE_VOTER` and `VOTER_NOT_FOUND` only for a committed set of voters, so
//! they acknowledge the requested state. That does not hold for a deposed leader, nor for an addition
//! while the node may be a voter with another directory: `DUPLICATE_VOTER` compares only node IDs.

use std::collections::{BTreeMap, BTreeSet};

use history::fault::Fault;
use history::operator::{OperatorGoal, OperatorValue, Quorum, Voter};
use history::{At, Effect, Expiry, History};

use crate::checks::checker::{Checker, gray_box};
use crate::checks::findings::Findings;
use crate::model::order::Orders;
use crate::verdict::Example;
use crate::verdict::anomaly::AnomalyKind::{self, Unavailable, WrongAnswer};
use crate::verdict::class::Class;

const QUORUM: &str = "operator.quorum";
const UNREQUESTED: &str = "operator.quorum-unrequested";
const ONE_LEADER: &str = "operator.quorum-leader";
const COMMITTED: &str = "operator.quorum-high-watermark";
const UNREGISTERED: &str = "operator.unregistered";

const DUPLICATE_VOTER: i16 = 126;
const VOTER_NOT_FOUND: i16 = 127;

/// The effects that can neither delay a registration nor keep a deposed controller active.
const TRANSPARENT: [Effect; 3] = [Effect::Crash, Effect::Shutdown, Effect::DiskLoss];
/// The effects after whose heal a node may still exit, and stay down until the next recovery.
const LINGERING: [Effect; 4] =
    [Effect::DiskError, Effect::DiskFull, Effect::IoException, Effect::LogDirFailure];

pub(crate) const CHECKER: Checker = gray_box("operator", &[Unavailable, WrongAnswer], check);

#[derive(Default)]
struct Voters<'a> {
    /// The description with the highest epoch.
    latest: Option<&'a Quorum>,
    /// True if the last description came from a deposed leader, which then gets the next request.
    is_outdated: bool,
    high_watermark: i64,
    members: BTreeSet<&'a Voter>,
    /// The voters whose membership an acknowledged request has changed.
    changed: BTreeSet<&'a Voter>,
    /// The memberships that failed requests may have caused, and that requests in flight may cause.
    uncommitted: BTreeSet<(&'a Voter, bool)>,
    in_flight: BTreeSet<(&'a Voter, bool)>,
}

impl<'a> Voters<'a> {
    fn change(&mut self, voter: &'a Voter, adds: bool, error_code: Option<i16>) {
        match error_code {
            None => self.in_flight.insert((voter, adds)),
            Some(code) if self.is_acknowledged(voter, adds, code) => {
                self.uncommitted.retain(|it| it.0 != voter);
                self.changed.insert(voter);
                if adds { self.members.insert(voter) } else { self.members.remove(voter) }
            }
            Some(_) => self.uncommitted.insert((voter, adds)),
        };
    }

    /// Returns true if a response with `error_code` shows that the requested state is committed.
    fn is_acknowledged(&self, voter: &Voter, adds: bool, error_code: i16) -> bool {
        let pending = self.uncommitted.iter().chain(&self.in_flight);
        let mut possible = pending.filter(|it| it.1).map(|it| &it.0).chain(&self.members);
        match (error_code, adds) {
            (0, _) => true,
            (DUPLICATE_VOTER, true) => {
                !self.is_outdated && !possible.any(|it| it.id == voter.id && *it != voter)
            }
            (VOTER_NOT_FOUND, false) => !self.is_outdated,
            _ => false,
        }
    }

    /// Returns the check that `quorum` fails, and the way in which it contradicts the earlier events.
    fn observe(&mut self, quorum: &'a Quorum) -> Option<(&'static str, String)> {
        let &Quorum { leader, epoch, high_watermark, .. } = quorum;
        let found: BTreeSet<&Voter> = quorum.voters.iter().collect();
        self.is_outdated = self.latest.is_some_and(|latest| epoch < latest.epoch);
        match self.latest {
            None => self.members.clone_from(&found),
            Some(_) if self.is_outdated => return None,
            Some(latest) if epoch == latest.epoch && leader != latest.leader => {
                let text = format!("n{} and n{leader} both led epoch {epoch}", latest.leader);
                return Some((ONE_LEADER, text));
            }
            Some(_) => {}
        }
        let reached = self.high_watermark;
        (self.latest, self.high_watermark) = (Some(quorum), reached.max(high_watermark));
        if (0..reached).contains(&high_watermark) {
            let text =
                format!("The high watermark fell from {reached} to {high_watermark} on n{leader}");
            return Some((COMMITTED, text));
        }
        let (voter @ Voter { id, directory }, is_listed) = found
            .symmetric_difference(&self.members)
            .map(|&voter| (voter, found.contains(voter)))
            .find(|it| !self.uncommitted.contains(it) && !self.in_flight.contains(it))?;
        let verb = if is_listed { "lists" } else { "omits" };
        let text = format!(
            "n{leader} {verb} the voter n{id} with directory {directory}, contrary to the requested changes"
        );
        Some((if self.changed.contains(voter) { QUORUM } else { UNREQUESTED }, text))
    }
}

fn check(_: &Orders<'_>, history: &History, findings: &mut Findings) {
    let (mut voters, mut unfinished) = (Voters::default(), BTreeMap::new());
    let faults = history.faults();
    for &At { index, time_ns, ref value } in &history.operator {
        let mut report = |id, anomaly: AnomalyKind, subject: &str, problem: Option<String>| {
            let class =
                if [ONE_LEADER, COMMITTED].contains(&id) { Class::Safety } else { anomaly.class() };
            let Some(text) = problem else { return findings.passed(id, class) };
            findings.failed(id, class, anomaly, || Example {
                ops: vec![index],
                ..Example::new(subject, format!("{text} (index {index})."))
            });
        };
        let disruptions = |since_ns: u64| {
            faults.possible().filter(move |it| it.is_disruptive() && it.overlaps(since_ns, time_ns))
        };
        match value {
            OperatorValue::VoterChange { voter, adds, error_code } => {
                voters.change(voter, *adds, *error_code);
            }
            OperatorValue::Quorum(quorum) => {
                let mut broken = voters.observe(quorum);
                for id in [ONE_LEADER, COMMITTED, QUORUM, UNREQUESTED] {
                    let text = broken.take_if(|it| it.0 == id).map(|it| it.1);
                    report(id, WrongAnswer, "metadata quorum", text);
                }
            }
            OperatorValue::Unregistered { node, since_ns, accepts_replicas } => {
                let is_transparent =
                    |it: &Fault| it.effects.iter().all(|it| TRANSPARENT.contains(it));
                if disruptions(*since_ns).all(is_transparent) && faults.boots().next().is_none() {
                    let text = format!(
                        "The controller accepts replicas on the unregistered broker {node}"
                    );
                    report(UNREGISTERED, WrongAnswer, node, accepts_replicas.then_some(text));
                }
            }
            OperatorValue::Wait { goal, node, since_ns, unmet } => {
                let (id, change) = match goal {
                    OperatorGoal::VoterChange => ("operator.voter-change", "addition or removal"),
                    OperatorGoal::LogDirMove => {
                        ("operator.log-dir-move", "move between log directories")
                    }
                };
                let is_own = |it: &Fault| {
                    it.has_any(&[Effect::VoterChange])
                        && it.nodes() == std::slice::from_ref(node)
                        && *goal == OperatorGoal::VoterChange
                };
                let text = unmet
                    .as_ref()
                    .map(|it| format!("{node}'s {change} did not complete: {}", it.1));
                let is_healthy = disruptions(*since_ns).all(is_own)
                    && !disruptions(0).any(|it| it.has_any(&LINGERING));
                unfinished.remove(&(id, node));
                if unmet.as_ref().is_none_or(|it| it.0 == Expiry::Elapsed && is_healthy) {
                    report(id, Unavailable, node, text);
                } else {
                    unfinished.extend(text.map(|text| ((id, node), text)));
                }
            }
        }
    }
    for ((id, _), reason) in unfinished {
        findings.inconclusive(id, Class::Liveness, reason);
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value as Json, json};

    use super::*;
    use crate::Validity::{self, False, True, Unknown};

    const TIMED_OUT: i16 = 7;

    fn voter(directory: char) -> Json {
        json!({"id": 1, "directory": directory})
    }

    fn led(leader: u32, epoch: i32, high_watermark: i64, voters: &str) -> Json {
        let voters: Vec<_> = voters.chars().map(voter).collect();
        json!({"quorum": {"leader": leader, "epoch": epoch, "high_watermark": high_watermark, "voters": voters}})
    }

    fn quorum(voters: &str) -> Json {
        led(1, 5, 10, voters)
    }

    fn change(adds: bool, error_code: Option<i16>) -> Json {
        json!({"voter-change": {"voter": voter('b'), "adds": adds, "error_code": error_code}})
    }

    fn fault(effect: &str, node: &str) -> Json {
        json!({"id": 1, "effects": [effect], "nodes": [node], "outcome": "installed"})
    }

    fn validity(events: &[Json]) -> Validity {
        findings(events).valid()
    }

    fn findings(events: &[Json]) -> Findings {
        let first = [quorum("ab")];
        let lines = first.iter().chain(events).enumerate().map(|(index, value)| {
            let process = if value.get("effects").is_some() { "nemesis" } else { "observer" };
            let line = json!({"index": index, "time": index, "process": process, "type": "info", "f": "operator", "value": value});
            line.to_string() + "\n"
        });
        let history = History::read(lines.collect::<String>().as_bytes()).unwrap();
        let mut findings = Findings::default();
        check(&Orders::new(&history), &history, &mut findings);
        findings
    }

    #[test]
    fn each_rule_of_the_quorum_has_its_own_check() {
        for (events, id, class) in [
            (vec![led(2, 5, 10, "ab")], ONE_LEADER, Class::Safety),
            (vec![led(2, 6, 9, "ab")], COMMITTED, Class::Safety),
            (vec![change(false, Some(0)), quorum("ab")], QUORUM, Class::Conformance),
            (vec![quorum("a")], UNREQUESTED, Class::Conformance),
        ] {
            let checks = findings(&events).checks.into_iter();
            let failed = checks.filter(|(_, it)| it.status == crate::CheckStatus::Failed);
            let failed: Vec<_> = failed.map(|(id, it)| (id, it.class)).collect();
            assert_eq!(failed, [(id.to_owned(), class)]);
        }
    }

    #[test]
    fn voters_follow_acknowledged_changes_and_may_follow_failed_ones() {
        assert_eq!(validity(&[quorum("a")]), False);
        assert_eq!(validity(&[quorum("abc")]), False);
        for (code, expected) in [(Some(0), False), (Some(TIMED_OUT), True), (None, True)] {
            assert_eq!(validity(&[change(false, code), quorum("a"), quorum("ab")]), expected);
        }
        for (code, expected) in [(Some(TIMED_OUT), False), (None, True)] {
            assert_eq!(
                validity(&[change(false, code), change(true, Some(0)), quorum("a")]),
                expected
            );
        }
    }

    #[test]
    fn redundant_retry_acknowledges_a_change_that_timed_out() {
        let removal = |code| [change(false, Some(TIMED_OUT)), change(false, Some(code))];
        for (code, expected) in [(VOTER_NOT_FOUND, False), (DUPLICATE_VOTER, True)] {
            assert_eq!(validity(&[&removal(code)[..], &[quorum("ab")]].concat()), expected);
            assert_eq!(validity(&[&removal(code)[..], &[quorum("a")]].concat()), True);
        }
        let addition = |id: u32, code: i16| {
            let voter = json!({"id": id, "directory": "c"});
            [TIMED_OUT, code]
                .map(|it| json!({"voter-change": {"voter": voter, "adds": true, "error_code": it}}))
        };
        let then_lost = |events: [Json; 2]| validity(&[&events[..], &[quorum("ab")]].concat());
        assert_eq!(then_lost(addition(2, DUPLICATE_VOTER)), False);
        assert_eq!(then_lost(addition(2, TIMED_OUT)), True);
        assert_eq!(then_lost(addition(1, DUPLICATE_VOTER)), True, "n1 has another directory");
    }

    #[test]
    fn deposed_leader_acknowledges_nothing_as_redundant() {
        let rejected = change(false, Some(VOTER_NOT_FOUND));
        assert_eq!(validity(&[led(2, 4, 9, "a"), rejected.clone(), quorum("ab")]), True);
        assert_eq!(validity(&[rejected, quorum("ab")]), False);
    }

    #[test]
    fn epoch_has_one_leader_and_only_a_deposed_one_may_be_outdated() {
        assert_eq!(validity(&[led(2, 5, 10, "ab")]), False);
        assert_eq!(validity(&[led(2, 6, -1, "ab"), led(2, 6, 10, "ab")]), True);
        assert_eq!(validity(&[led(2, 6, -1, "ab"), led(2, 6, 9, "ab")]), False);
        assert_eq!(validity(&[led(2, 4, 9, "a")]), True);
    }

    #[test]
    fn unregistered_broker_gets_no_replica_unless_its_registration_may_be_late() {
        let probe = |it: bool| json!({"unregistered": {"node": "n1", "since_ns": 0, "accepts_replicas": it}});
        assert_eq!(validity(&[fault("shutdown", "n1"), probe(true)]), False);
        assert_eq!(validity(&[fault("shutdown", "n1"), probe(false)]), True);
        assert_eq!(validity(&[fault("intercepted-requests", "n1"), probe(true)]), True);
    }

    #[test]
    fn change_must_complete_without_other_faults() {
        let wait = |expiry: Option<&str>| json!({"wait": {"goal": "voter-change", "node": "n1", "since_ns": 0, "unmet": expiry.zip(Some(""))}});
        assert_eq!(validity(&[fault("voter-change", "n1"), wait(Some("elapsed"))]), False);
        for (effect, expected) in [("crash", False), ("disk-error", Unknown)] {
            let mut later = wait(Some("elapsed"));
            later["wait"]["since_ns"] = json!(3);
            assert_eq!(validity(&[json!({"effects": [effect]}), later]), expected);
        }
        assert_eq!(validity(&[wait(Some("hard-limit"))]), Unknown);
        assert_eq!(validity(&[fault("crash", "n2"), wait(Some("elapsed"))]), Unknown);
        assert_eq!(validity(&[fault("crash", "n2"), wait(Some("elapsed")), wait(None)]), True);
    }
}
