//! The edits of one acknowledged record, and the rules of Kafka that allow some of them.

use history::lane::{LaneEvent, LogRead, Outcome, ReadRecord, Reply, Request};

use super::requests::{Ending, Lane, Record};
use super::{Events, Mutant};

pub(super) type Edit = (&'static str, fn(&Lane, &Record) -> Option<Mutant>);

pub(super) const EDITS: &[Edit] = &[
    ("is never stored", is_never_stored),
    ("vanishes after its first read", |lane, record| {
        vanish(lane, record, sightings(lane, record).next()?.0 + 1, |_| true)
    }),
    ("vanishes before the final reads", |lane, record| {
        vanish(lane, record, lane.closing.max(sightings(lane, record).next()?.0 + 1), |_| true)
    }),
    ("vanishes from the followers", |lane, record| {
        vanish(lane, record, lane.closing, |read| read.bounds.is_none())
    }),
    ("is deleted", is_deleted),
    ("appears twice", appears_twice),
    ("has other bytes", |lane, record| change(lane, record, 0, |it| it.digest ^= 1)),
    ("changes its timestamp", |lane, record| {
        let mut all = sightings(lane, record);
        all.next()?;
        change(lane, record, all.next_back()?.0, |it| it.time_ms += 1)
    }),
    ("swaps places with the next", swaps_places),
    ("is read above the high watermark", is_read_above_high_watermark),
    ("is read above the last stable offset", is_read_above_last_stable),
    ("has the other outcome", has_other_outcome),
];

/// Iterates over the reads that returned `record` at its offset.
fn sightings<'a>(
    lane: &'a Lane,
    record: &'a Record,
) -> impl DoubleEndedIterator<Item = (usize, ReadRecord)> {
    lane.reads(record).filter_map(|(at, read)| {
        let position = read.records.binary_search_by_key(&record.offset, |it| it.offset).ok()?;
        Some((at, read.records[position])).filter(|(_, it)| it.id == record.sent.id)
    })
}

/// Changes the reads of the log of `record` from the event `first` on.
fn edit_reads(lane: &Lane, record: &Record, first: usize, edit: impl Fn(&mut LogRead)) -> Events {
    let mut events = lane.events.clone();
    for (at, _) in lane.reads(record).filter(|(at, _)| *at >= first) {
        if let LaneEvent::Log(read) = &mut events[at].value.event {
            edit(read);
        }
    }
    events
}

fn insert(read: &mut LogRead, record: ReadRecord) {
    if let Err(position) = read.records.binary_search_by_key(&record.offset, |it| it.offset) {
        read.records.insert(position, record);
    }
}

/// Returns the rule by which the cleaner may remove `record`.
fn compaction(lane: &Lane, record: &Record) -> Option<&'static str> {
    let age_ms = lane.wall_ms(record.topic.end) - record.sent.time_ms;
    let has_key = |id: u32| {
        lane.writes().any(|(_, write)| {
            let Request::Produce(batch) = &write.request else { return false };
            batch.records.iter().any(|it| (it.id, it.key) == (id, record.sent.key))
                && lane.ending(batch.txn.map(|it| it.number)) != Ending::Aborted
        })
    };
    let is_superseded = || {
        let acknowledged = lane.neighbours(record).map(|it| (it.offset, it.sent.id));
        let read = lane.reads(record).flat_map(|(_, it)| &it.records).map(|it| (it.offset, it.id));
        acknowledged.chain(read).any(|(offset, id)| offset > record.offset && has_key(id))
    };
    if !lane.has_policy("compact") {
        None
    } else if record.sent.key.is_none() {
        Some("compaction removes a record without a key")
    } else if lane.ending(record.txn()) != Ending::Committed {
        Some("compaction removes an aborted record")
    } else if record.sent.bytes.is_none() && age_ms >= lane.lowest("delete.retention.ms") {
        Some("compaction removes a tombstone after delete.retention.ms")
    } else {
        is_superseded().then_some("compaction removes a record whose key has a later one")
    }
}

fn vanish(
    lane: &Lane,
    record: &Record,
    first: usize,
    is_affected: impl Fn(&LogRead) -> bool,
) -> Option<Mutant> {
    sightings(lane, record).next()?;
    let events = edit_reads(lane, record, first, |read| {
        if is_affected(read) {
            read.records.retain(|it| it.offset != record.offset);
        }
    });
    let mut returning = lane.reads(record).filter(|(at, read)| {
        *at >= first && is_affected(read) && read.records.iter().any(|it| it.id == record.sent.id)
    });
    let is_deleted = returning.all(|(_, read)| record.offset < read.log_start);
    let rule = is_deleted.then_some("a response may lack a record below its log start offset");
    Some(Mutant { events, rule: rule.or_else(|| compaction(lane, record)) })
}

/// Returns the rule by which an election may remove `record` before its first read.
fn election(lane: &Lane, record: &Record) -> Option<&'static str> {
    let leaders = || lane.reads(record).filter(|(_, it)| it.bounds.is_some());
    let before = leaders().rfind(|(at, _)| *at < record.acknowledged);
    let after = leaders().find(|(_, it)| (it.from..it.next).contains(&record.offset));
    let epoch = before.map_or(Some(0), |(_, it)| it.leader_epoch);
    let may_be_lost = record.batch.acks == 1 && after.is_none_or(|it| it.1.leader_epoch != epoch);
    may_be_lost.then_some("a new leader may lack an unread record with acks=1")
}

fn is_never_stored(lane: &Lane, record: &Record) -> Option<Mutant> {
    let mutant = vanish(lane, record, 0, |_| true)?;
    Some(Mutant { rule: mutant.rule.or_else(|| election(lane, record)), ..mutant })
}

/// Advances the log start offset past `record` before the final reads.
fn is_deleted(lane: &Lane, record: &Record) -> Option<Mutant> {
    sightings(lane, record).next().filter(|(at, _)| *at < lane.closing)?;
    sightings(lane, record).next_back().filter(|(at, _)| *at > lane.closing)?;
    let start = record.offset + 1;
    let events = edit_reads(lane, record, lane.closing, |read| {
        read.records.retain(|it| it.offset >= start);
        read.lookups.clear();
        let earliest = read.bounds.as_mut().map(|it| &mut it.0);
        for offset in
            [&mut read.log_start, &mut read.from, &mut read.next].into_iter().chain(earliest)
        {
            *offset = start.max(*offset);
        }
    });
    let is_requested = lane.writes().any(|(at, write)| {
        let Request::DeleteRecords { partition, before } = write.request else { return false };
        let may_follow = at > record.acknowledged || write.outcome == Outcome::NoResponse;
        partition == record.batch.partition && may_follow && !(0..start).contains(&before)
    });
    let age_ms =
        lane.wall_ms(usize::MAX) - record.sent.time_ms.min(lane.wall_ms(record.attempts[0]));
    let has_expired = lane.has_policy("delete")
        && (age_ms >= lane.lowest("retention.ms") || lane.lowest("retention.bytes") < 1 << 20);
    let rule = if is_requested {
        Some("DeleteRecords removes the records below its offset")
    } else if has_expired {
        Some("retention removes the oldest records")
    } else {
        compaction(lane, record)
    };
    Some(Mutant { events, rule })
}

/// Lets the last attempt append a second copy, which moves all later records by one offset.
fn appears_twice(lane: &Lane, record: &Record) -> Option<Mutant> {
    let (last, original) = (*record.attempts.last()?, sightings(lane, record).next()?.1);
    let acknowledged = lane.neighbours(record).chain([record]).filter(|it| it.acknowledged <= last);
    let read = lane.reads(record).filter(|(at, _)| *at < last);
    let read = read.map(|(_, it)| it.high_watermark.max(it.next));
    let offset = acknowledged.map(|it| it.offset + 1).chain(read).max()?;
    let is_visible = lane.ending(record.txn()) == Ending::Committed;
    let shift = |it: &mut i64, from: i64| *it += i64::from(*it >= from);
    let mut events = edit_reads(lane, record, last, |read| {
        read.lookups.clear();
        read.records.iter_mut().for_each(|it| shift(&mut it.offset, offset));
        let (earliest, latest) = read.bounds.as_mut().map(|it| (&mut it.0, &mut it.1)).unzip();
        for start in [&mut read.from, &mut read.log_start].into_iter().chain(earliest) {
            shift(start, offset + 1);
        }
        let ends = [&mut read.next, &mut read.last_stable, &mut read.high_watermark];
        ends.into_iter().chain(latest).for_each(|end| shift(end, offset));
        if (read.from..read.next).contains(&offset) && (is_visible || !read.committed) {
            insert(read, ReadRecord { offset, ..original });
        }
    });
    let is_read = events.iter().any(|it| {
        let LaneEvent::Log(read) = &it.value.event else { return false };
        read.records.contains(&ReadRecord { offset, ..original })
    });
    for event in &mut events[last + 1..record.topic.end.max(last + 1)] {
        let LaneEvent::Write(write) = &mut event.value.event else { continue };
        match (&mut write.request, &mut write.outcome) {
            (Request::Produce(batch), Outcome::Ok(Reply::Offset(base)))
                if batch.partition == record.batch.partition =>
            {
                shift(base, offset);
            }
            (Request::DeleteRecords { partition, before }, outcome)
                if *partition == record.batch.partition =>
            {
                shift(before, offset + 1);
                if let Outcome::Ok(Reply::Offset(start)) = outcome {
                    shift(start, offset + 1);
                }
            }
            _ => {}
        }
    }
    let may_repeat = record.batch.sequence.is_none() && record.attempts.len() > 1;
    let rule = may_repeat.then_some("without idempotence, each attempt may append a copy");
    is_read.then_some(Mutant { events, rule })
}

fn change(lane: &Lane, record: &Record, first: usize, edit: fn(&mut ReadRecord)) -> Option<Mutant> {
    sightings(lane, record).next()?;
    let events = edit_reads(lane, record, first, |read| {
        read.records.iter_mut().filter(|it| it.offset == record.offset).for_each(edit);
    });
    Some(Mutant { events, rule: None })
}

fn swaps_places(lane: &Lane, record: &Record) -> Option<Mutant> {
    let next = lane.neighbours(record).find(|it| it.offset == record.offset + 1)?;
    let (own, other) = (sightings(lane, record).next()?.1, sightings(lane, next).next()?.1);
    let events = edit_reads(lane, record, 0, |read| {
        read.lookups.clear();
        for it in read.records.iter_mut().filter(|it| [own, other].contains(it)) {
            let content = if it.id == own.id { other } else { own };
            *it = ReadRecord { offset: it.offset, epoch: it.epoch, ..content };
        }
    });
    // The copies that were read are then those of other attempts.
    let are_retried = [record, next].iter().all(|it| it.attempts.len() > 1);
    Some(Mutant { events, rule: election(lane, record).filter(|_| are_retried) })
}

/// Makes the read at `at` continue to `record`, and return only that.
fn serve(lane: &Lane, record: &Record, at: usize) -> Option<Events> {
    let (mut events, original) = (lane.events.clone(), sightings(lane, record).next()?.1);
    let LaneEvent::Log(read) = &mut events[at].value.event else { return None };
    insert(read, original);
    read.next = record.offset + 1;
    Some(events)
}

/// Serves `record` while the next read shows that it is not committed yet.
fn is_read_above_high_watermark(lane: &Lane, record: &Record) -> Option<Mutant> {
    let mut later = lane.reads(record).filter(|(at, _)| *at > record.acknowledged);
    let (at, _) = later.next().filter(|(_, it)| it.high_watermark <= record.offset)?;
    later.find_map(|(_, it)| it.bounds).filter(|(_, end)| *end <= record.offset)?;
    Some(Mutant { events: serve(lane, record, at)?, rule: None })
}

/// Serves `record` to `read_committed` while a transaction at or before it is open.
fn is_read_above_last_stable(lane: &Lane, record: &Record) -> Option<Mutant> {
    let (at, open) = lane.reads(record).find_map(|(at, read)| {
        let hidden = read.last_stable..read.high_watermark;
        let is_hidden = read.committed && hidden.contains(&record.offset);
        let mut all = lane.neighbours(record).chain([record]).filter(|_| is_hidden);
        let open = all.find(|it| it.offset == read.last_stable && it.txn().is_some())?;
        let is_open = (open.acknowledged..lane.next_ending(open.acknowledged)).contains(&at);
        (is_open && read.from <= record.offset).then_some((at, open))
    })?;
    let begun = lane.writes().find(|(_, it)| it.request.txn() == open.batch.txn)?.0;
    let may_time_out = lane.wall_ms(at) - lane.wall_ms(begun.max(1) - 1) >= lane.timeout_ms(begun);
    let rule = may_time_out.then_some("a transaction may time out during a Fetch");
    Some(Mutant { events: serve(lane, record, at)?, rule })
}

/// Hides `record` from `read_committed` if its transaction committed, and otherwise shows it.
fn has_other_outcome(lane: &Lane, record: &Record) -> Option<Mutant> {
    let (txn, original) = (record.txn()?, sightings(lane, record).next()?.1);
    let is_shown =
        |(_, read): (usize, &LogRead)| read.committed && read.records.contains(&original);
    let was_shown = lane.reads(record).any(is_shown);
    let events = edit_reads(lane, record, record.acknowledged, |read| {
        if read.committed && was_shown {
            read.records.retain(|it| *it != original);
        } else if read.committed && (read.from..read.next).contains(&record.offset) {
            insert(read, original);
        }
    });
    let is_alone = lane.neighbours(record).all(|it| it.txn() != Some(txn));
    let rule = if is_alone && lane.ending(Some(txn)) == Ending::Indeterminate {
        Some("a commit without a response may have either outcome")
    } else if was_shown {
        compaction(lane, record)
    } else {
        // The record was compacted away, and another replica may still have it.
        (lane.ending(Some(txn)) == Ending::Committed).then(|| compaction(lane, record)).flatten()
    };
    Some(Mutant { events, rule })
}
