//! The edits of one committed offset, and the rules of Kafka that allow some of them.

use history::lane::{AdminRequest, Committed, GroupRequest, LaneEvent, Outcome, Request, Write};

use super::Mutant;
use super::requests::{Commit, Ending, Lane};

pub(super) type Edit = (&'static str, fn(&Lane, &Commit) -> Option<Mutant>);

pub(super) const EDITS: &[Edit] = &[
    ("vanishes", vanishes),
    ("reverts to the previous one", reverts),
    ("changes its offset", |lane, commit| {
        Some(replace(lane, commit, Some(Committed { offset: 0, ..commit.value }), None))
    }),
    ("changes its leader epoch", |lane, commit| {
        Some(replace(lane, commit, Some(Committed { leader_epoch: 7, ..commit.value }), None))
    }),
    ("changes its metadata", |lane, commit| {
        let metadata_bytes = commit.value.metadata_bytes + 1;
        Some(replace(lane, commit, Some(Committed { metadata_bytes, ..commit.value }), None))
    }),
    ("is read although its transaction aborted", is_read_after_abort),
];

/// Lets the reads that returned `commit` return `value`.
fn replace(
    lane: &Lane,
    commit: &Commit,
    value: Option<Committed>,
    rule: Option<&'static str>,
) -> Mutant {
    let mut events = lane.events.clone();
    for event in &mut events {
        if let LaneEvent::Offset { committed, .. } = &mut event.value.event
            && *committed == Some(commit.value)
        {
            *committed = value;
        }
    }
    Mutant { events, rule }
}

fn undecided(lane: &Lane, commit: &Commit) -> Option<&'static str> {
    (lane.ending(commit.txn) == Ending::Indeterminate)
        .then_some("a commit without a response may have either outcome")
}

fn vanishes(lane: &Lane, commit: &Commit) -> Option<Mutant> {
    let finished = lane.events.iter().position(|it| it.value.event == LaneEvent::Finished)?;
    let may_delete = |(at, write): (usize, &Write)| {
        let may_follow = at > commit.acknowledged || write.outcome == Outcome::NoResponse;
        match write.request {
            _ if at > finished => false,
            // A coordinator removes them by the topic's name, some time after the deletion.
            Request::Admin(AdminRequest::Delete { .. }) => true,
            Request::Group(GroupRequest::Delete) => may_follow,
            Request::Group(GroupRequest::DeleteOffset { partition }) => {
                may_follow && partition == commit.partition
            }
            _ => false,
        }
    };
    let rule = lane.writes().any(may_delete).then_some("a deletion removes the offset");
    Some(replace(lane, commit, None, rule.or_else(|| undecided(lane, commit))))
}

fn reverts(lane: &Lane, commit: &Commit) -> Option<Mutant> {
    let previous = lane.commits.iter().rfind(|it| {
        it.acknowledged < commit.acknowledged
            && (it.partition == commit.partition && it.value != commit.value)
            && lane.ending(it.txn) == Ending::Committed
    })?;
    let may_follow = lane.writes().any(|(at, write)| {
        matches!(write.request, Request::Group(GroupRequest::Commit { value, .. })
            if value == previous.value)
            && (at > commit.acknowledged || write.outcome == Outcome::NoResponse)
    });
    let rule = if may_follow {
        Some("a commit without a response may take effect later")
    } else if previous.txn.is_some() && commit.txn.is_none() {
        Some("a transaction's offset may take effect with its marker")
    } else {
        undecided(lane, commit)
    };
    Some(replace(lane, commit, Some(previous.value), rule))
}

fn is_read_after_abort(lane: &Lane, commit: &Commit) -> Option<Mutant> {
    let mut events = (lane.ending(commit.txn) == Ending::Aborted).then(|| lane.events.clone())?;
    let next = events[commit.acknowledged..].iter_mut().find_map(|it| match &mut it.value.event {
        LaneEvent::Offset { partition, committed } if *partition == commit.partition => {
            Some(committed)
        }
        _ => None,
    });
    *next? = Some(commit.value);
    Some(Mutant { events, rule: None })
}
