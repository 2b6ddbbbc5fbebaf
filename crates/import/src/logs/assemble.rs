//! Builds the timeline of operations from the rows of all files.

use std::collections::BTreeMap;

use history::client_error::Attempts;
use history::source::{FIRST_SURROGATE, Origin, Provenance, printable};
use history::{Key, Kind, NameId};
use rustc_hash::{FxHashMap, FxHashSet};

use super::attempts::{Attempt, MAX_UNPLACED, Matcher, Read};
use super::daylight_saving::may_repeat;
use super::dumps::Dumps;
use super::parser::skip;
use super::row::{ABSENT, Row, RowKind, Rows};
use super::runs::Runs;
use super::timeline::{Action, Step, Timeline};
use super::window::empty_windows;
use crate::error::{ImportError, ParseError};
use crate::options::Options;
use crate::vocabulary::event_names::is_definite;

/// A situation that the user is told about once, with a count and an example.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Remark {
    Resent,
    RejectedButRead,
    OpenTransaction,
    AbortedRead,
    UnmatchedRead,
    BeyondLogEnd,
    FailedWithoutError,
    OtherRun,
    UnorderedTransaction,
}

impl Remark {
    const fn text(self) -> &'static str {
        match self {
            Self::Resent => {
                "ids that are in the topic more than once because they were sent more than once \
                 (application retries, or verifiable producers without distinct --value-prefix)"
            }
            Self::RejectedButRead => {
                "rejected sends that were read, which an earlier attempt explains (if the producer \
                 never retries, use --assume retries=0)"
            }
            Self::OpenTransaction => {
                "sends that count as indeterminate because no row commits or aborts their transaction"
            }
            Self::AbortedRead => {
                "aborted records that were read, which only read_uncommitted permits (use --assume \
                 isolation.level=LEVEL)"
            }
            Self::BeyondLogEnd => {
                "acknowledged records beyond the log end that kcat reported, which were either \
                 truncated or written after the dump"
            }
            Self::FailedWithoutError => {
                "failed sends that were read and may have timed out (name the column that has \
                 their error with --map error=COLUMN)"
            }
            Self::OtherRun => {
                "copies of a verifiable producer's values outside the offsets in its log, which are \
                 either duplicates or from another run (add that run's log, or exclude it with \
                 --offsets)"
            }
            Self::UnorderedTransaction => {
                "unread sends whose transaction cannot be identified, because local time repeats"
            }
            Self::UnmatchedRead => {
                "reads without a partition or offset that match no send that may have succeeded"
            }
        }
    }
}

struct Assembler<'a> {
    rows: &'a Rows,
    options: &'a Options,
    source: &'a mut Provenance,
    timeline: Timeline,
    partitions: FxHashMap<(NameId, i32), u32>,
    /// The highest offset of each record key, by topic, partition and key.
    latest: FxHashMap<(NameId, i32, NameId), i64>,
    /// The record keys that have a tombstone, by topic and key.
    deleted: FxHashSet<(NameId, NameId)>,
    dumps: Dumps,
    runs: Runs,
    logs_commits: bool,
    attempts: u32,
    remarks: BTreeMap<Remark, (u64, Row)>,
}

pub(crate) fn assemble(
    mut rows: Rows,
    options: &Options,
    source: &mut Provenance,
    notes: &mut Vec<String>,
) -> Result<Timeline, ImportError> {
    let attempts = Attempts::with_retries(source.config("retries"));
    for row in rows.records.iter_mut().filter(|row| row.kind == RowKind::Failed) {
        if row.error != ABSENT && !is_definite(rows.errors.get(row.error), attempts) {
            row.kind = RowKind::Retried;
        }
    }
    rows.records.sort_unstable_by(|a, b| {
        let rest = |row: &Row| {
            let position = (row.partition, row.offset);
            (
                row.topic,
                row.time_ns,
                row.kind,
                row.client,
                position,
                row.origin.file,
                row.origin.line,
            )
        };
        a.id.cmp(&b.id).then_with(|| rest(a).cmp(&rest(b)))
    });
    rows.transaction_ends.sort_unstable_by_key(transaction_order);
    let mut assembler = Assembler {
        rows: &rows,
        options,
        dumps: Dumps::new(&rows, &source.info.files),
        runs: Runs::new(&rows, &source.info.files),
        source,
        timeline: Timeline { steps: Vec::with_capacity(rows.records.len()), ..Timeline::default() },
        partitions: FxHashMap::default(),
        latest: FxHashMap::default(),
        deleted: (rows.records.iter().filter(|row| row.is_tombstone && row.key != ABSENT))
            .map(|row| (row.topic, row.key))
            .collect(),
        logs_commits: rows.transaction_ends.iter().any(|row| row.kind == RowKind::Committed),
        attempts: 0,
        remarks: BTreeMap::new(),
    };
    if rows.records.iter().any(|row| row.key != ABSENT) {
        assembler.for_each_id(Assembler::note_offsets)?;
        // The next pass makes the same remarks.
        assembler.remarks.clear();
    }
    let mut values = Vec::new();
    assembler.for_each_id(|assembler, matcher| assembler.add(matcher, &mut values))?;
    assembler.report(notes);
    let Assembler { mut timeline, attempts, .. } = assembler;
    timeline.finish(attempts, u32::try_from(rows.clients.len()).unwrap_or_default());
    Ok(Timeline { errors: rows.errors, ..timeline })
}

fn transaction_order(row: &Row) -> (NameId, i64, u32) {
    if row.is_timed() {
        (row.transaction, row.time_ns, 0)
    } else {
        (row.transaction, i64::MAX, row.origin.line)
    }
}

impl Assembler<'_> {
    /// Matches the rows of each id, and passes the result to `visit`.
    fn for_each_id(
        &mut self,
        mut visit: impl FnMut(&mut Self, &mut Matcher),
    ) -> Result<(), ImportError> {
        let (rows, mut matcher) = (self.rows, Matcher::default());
        for group in rows.records.chunk_by(|a, b| (a.id, a.topic) == (b.id, b.topic)) {
            let result = matcher.run(group, |send, read| self.runs.is_copy(send, read));
            result.map_err(|_| self.not_an_id(&group[0]))?;
            visit(self, &mut matcher);
        }
        Ok(())
    }

    /// Adds the records of one id to [`Self::latest`]. An aborted record supersedes none.
    fn note_offsets(&mut self, matcher: &mut Matcher) {
        matcher.attempts.iter_mut().for_each(|attempt| self.end_transaction(attempt));
        let states = matcher.attempts.iter().map(|attempt| (&attempt.state, Some(&attempt.state)));
        let reads = matcher.reads.iter();
        let reads =
            reads.map(|it| (&it.row, it.attempt.map(|index| &matcher.attempts[index].state)));
        let rows = states.chain(reads);
        // Often only the send has the key, and only another row has the offset.
        let Some(keyed) = rows.clone().map(|(row, _)| row).find(|row| row.key != ABSENT) else {
            return;
        };
        for (row, writer) in rows.filter(|(row, _)| row.position().is_some()) {
            if writer.is_none_or(|it| it.kind != RowKind::Aborted) {
                let key = if row.key == ABSENT { keyed.key } else { row.key };
                let offset =
                    self.latest.entry((row.topic, row.partition, key)).or_insert(row.offset);
                *offset = row.offset.max(*offset);
            }
        }
    }

    /// Notes the key of the record that `step` writes or reads, if that key is ever deleted.
    fn note_key(&mut self, row: &Row, step: &Step) {
        if self.deleted.contains(&(row.topic, row.key)) {
            let key = printable(self.rows.labels.get(row.key));
            let group = self.timeline.keyed.entry((step.partition, key, row.is_tombstone));
            group.or_default().insert(step.value);
        }
    }

    /// Adds the attempts and reads of one id. `values` is scratch space.
    fn add(&mut self, matcher: &mut Matcher, values: &mut Vec<i64>) {
        for origin in &matcher.repeated {
            self.skip(*origin, "duplicate row");
        }
        for row in &matcher.foreign {
            let step = self.step(row, 0, Action::Read);
            if self.is_in_window(&step) {
                self.remark(Remark::OtherRun, row);
            }
        }
        values.clear();
        for attempt in &mut matcher.attempts {
            self.end_transaction(attempt);
            values.push(self.new_value(attempt.state.id, values.is_empty()));
            self.add_attempt(attempt, values[values.len() - 1]);
        }
        let mut written = matcher.attempts.iter().filter(|attempt| attempt.is_read);
        if let Some(second) = written.nth(1).filter(|attempt| !attempt.state.is_tombstone) {
            self.remark(Remark::Resent, &second.state);
        }
        for reads in matcher.reads.chunk_by(|a, b| a.row.position() == b.row.position()) {
            // If no send was logged, give the copy at each offset its own value. The copies may
            // have been sent separately, so they are not duplicates.
            if reads[0].attempt.is_none() {
                values.push(self.new_value(reads[0].row.id, values.is_empty()));
            }
            for Read { row, attempt } in reads {
                let writer = attempt.map(|index| &matcher.attempts[index].state);
                self.add_read(row, writer, values[attempt.unwrap_or(values.len() - 1)]);
            }
        }
    }

    /// Allocates a history value for `id` that is unique in the topic. On its first use, an integer
    /// id is its own value.
    fn new_value(&mut self, id: NameId, is_first: bool) -> i64 {
        let id = self.rows.ids.get(id);
        let is_canonical = id == "0" || !id.trim_start_matches('-').starts_with(['0', '+']);
        match id.parse() {
            Ok(value) if is_first && is_canonical && value < FIRST_SURROGATE => value,
            _ => {
                self.source.ids.push(encoding::legible(id).into());
                FIRST_SURROGATE.saturating_add_unsigned(self.source.ids.len() as u64 - 1)
            }
        }
    }

    /// Applies the outcome of the attempt's transaction. This is the first commit or abort after
    /// the attempt, because transactions reuse a `transactional.id`.
    fn end_transaction(&mut self, attempt: &mut Attempt) {
        let state = attempt.state;
        if state.transaction == ABSENT {
            return;
        }
        // In a repeated hour, times do not show which end follows the attempt.
        if self.rows.repeats_hour && may_repeat(&state) && state.kind == RowKind::Acknowledged {
            if !attempt.is_read {
                attempt.state.kind = RowKind::Indeterminate;
                self.remark(Remark::UnorderedTransaction, &state);
            }
            return;
        }
        let ends = &self.rows.transaction_ends;
        let start = Row { transaction: state.transaction, ..attempt.start.unwrap_or(state) };
        let next = ends.partition_point(|end| transaction_order(end) < transaction_order(&start));
        match ends.get(next).filter(|end| end.transaction == state.transaction) {
            Some(end) if end.kind == RowKind::Aborted => attempt.abort(end),
            None if self.logs_commits
                && state.kind == RowKind::Acknowledged
                && !attempt.is_read =>
            {
                attempt.state.kind = RowKind::Indeterminate;
                self.remark(Remark::OpenTransaction, &state);
            }
            _ => {}
        }
    }

    fn add_attempt(&mut self, attempt: &Attempt, value: i64) {
        let state = &attempt.state;
        let step = Step { process: self.attempts, ..self.step(state, value, Action::Invoke) };
        let has_result = state.kind != RowKind::Send;
        if !attempt.is_read && state.kind != RowKind::Aborted && !self.is_in_window(&step) {
            for row in attempt.start.iter().chain(has_result.then_some(state)) {
                self.skip(row.origin, "outside the window");
            }
            return;
        }
        let topic = self.rows.log_ends.get(self.rows.topics.get(state.topic));
        let log_end = topic.and_then(|ends| ends.get(&state.partition));
        if state.kind == RowKind::Acknowledged
            && log_end.is_some_and(|end| state.offset >= *end)
            && self.is_in_window(&step)
        {
            self.remark(Remark::BeyondLogEnd, state);
        }
        self.attempts += 1;
        self.note_key(state, &step);
        if let Some(Row { time_ns, origin, .. }) = attempt.start {
            self.timeline.steps.push(Step { time_ns, origin, ..step });
        }
        if has_result {
            let kind = self.outcome(attempt);
            self.timeline.steps.push(Step {
                offset: if state.partition < 0 { -1 } else { attempt.acknowledged_offset },
                origin: state.origin.with(self.flags(attempt, &step)),
                action: Action::Complete { has_start: attempt.start.is_some(), kind },
                ..step
            });
        }
    }

    fn outcome(&mut self, attempt: &Attempt) -> Kind {
        match attempt.state.kind {
            RowKind::Acknowledged => Kind::Ok,
            RowKind::Aborted if attempt.is_read => match self.source.config("isolation.level") {
                Some("read_committed") => Kind::Fail,
                Some(_) => Kind::Info,
                None => {
                    self.remark(Remark::AbortedRead, &attempt.state);
                    Kind::Info
                }
            },
            RowKind::Failed
                if attempt.is_read
                    && attempt.state.error == ABSENT
                    && self.rows.has_unused_columns =>
            {
                self.remark(Remark::FailedWithoutError, &attempt.state);
                Kind::Info
            }
            RowKind::Aborted | RowKind::Failed => Kind::Fail,
            RowKind::Retried if attempt.is_read && self.source.config("retries").is_none() => {
                self.remark(Remark::RejectedButRead, &attempt.state);
                Kind::Info
            }
            _ => Kind::Info,
        }
    }

    fn flags(&self, attempt: &Attempt, step: &Step) -> u8 {
        let state = &attempt.state;
        let latest = self.latest.get(&(state.topic, state.partition, state.key));
        let is_superseded = state.offset >= 0 && latest.is_some_and(|last| *last > state.offset);
        let flag = |flag, is_set| if is_set { flag } else { 0 };
        flag(Origin::READ_WITHOUT_OFFSET, attempt.is_read && state.position().is_none())
            | flag(Origin::KEYED, state.key != ABSENT)
            | flag(Origin::COMPACTABLE, is_superseded || state.is_tombstone)
            | flag(Origin::SUPERSEDED, is_superseded)
            | flag(Origin::NOT_IN_DUMP, self.dumps.lack(state) && self.is_in_window(step))
    }

    fn add_read(&mut self, row: &Row, writer: Option<&Row>, value: i64) {
        let step = self.step(row, value, Action::Read);
        if !writer.is_some_and(|writer| writer.agrees_with(row)) && !self.is_in_window(&step) {
            self.skip(row.origin, "outside the window");
        } else if row.position().is_some() {
            if writer.is_none_or(|writer| writer.key == ABSENT) {
                self.note_key(row, &step);
            }
            self.timeline.steps.push(step);
        } else if writer
            .is_none_or(|writer| matches!(writer.kind, RowKind::Failed | RowKind::Aborted))
        {
            self.remark(Remark::UnmatchedRead, row);
        }
    }

    fn step(&mut self, row: &Row, value: i64, action: Action) -> Step {
        let names = &mut self.timeline.partitions;
        let partition = *self.partitions.entry((row.topic, row.partition)).or_insert_with(|| {
            let topic = self.rows.topics.get(row.topic);
            names.push(match row.partition {
                -1 => Key::from(format!("{topic}-?").as_str()),
                partition => Key::new(topic, partition),
            });
            u32::try_from(names.len() - 1).unwrap_or_default()
        });
        let Row { time_ns, offset, client, error, origin, .. } = *row;
        Step { time_ns, offset, value, partition, process: client, error, origin, action }
    }

    /// Returns false only if the step is known to be outside the window that the user chose.
    fn is_in_window(&self, step: &Step) -> bool {
        let Options { since_ns, until_ns, offsets, .. } = self.options;
        let times = since_ns.unwrap_or(i64::MIN)..=until_ns.unwrap_or(i64::MAX);
        let partition = &self.timeline.partitions[step.partition as usize];
        let mut ranges = offsets.iter().filter(|range| range.partition == *partition).peekable();
        (step.origin.has(Origin::UNTIMED) || times.contains(&step.time_ns))
            && (step.offset < 0
                || ranges.peek().is_none()
                || ranges.any(|range| range.offsets.contains(&step.offset)))
    }

    fn skip(&mut self, origin: Origin, reason: &str) {
        let file = &mut self.source.info.files[usize::from(origin.file)];
        file.used -= 1;
        skip(file, origin.line, reason);
    }

    fn remark(&mut self, remark: Remark, row: &Row) {
        self.remarks.entry(remark).or_insert((0, *row)).0 += 1;
    }

    fn report(&mut self, notes: &mut Vec<String>) {
        let info = &mut self.source.info;
        for reason in empty_windows(self.rows, self.options) {
            info.client_logs.get_or_insert_default().unresolved.push(reason);
        }
        for (remark, (count, row)) in &self.remarks {
            let text = format!(
                "{}: {count}, starting with {} ({}:{})",
                remark.text(),
                printable(self.rows.ids.get(row.id)),
                printable(&info.files[usize::from(row.origin.file)].name),
                row.origin.line
            );
            match remark {
                Remark::Resent | Remark::RejectedButRead | Remark::OpenTransaction => {
                    notes.push(text);
                }
                Remark::AbortedRead
                | Remark::UnmatchedRead
                | Remark::BeyondLogEnd
                | Remark::FailedWithoutError
                | Remark::OtherRun
                | Remark::UnorderedTransaction => {
                    info.client_logs.get_or_insert_default().unresolved.push(text);
                }
            }
        }
    }

    fn not_an_id(&self, row: &Row) -> ImportError {
        let error = ParseError(format!(
            "the value `{}` was sent more than {MAX_UNPLACED} times; choose a column that \
             identifies records with --map value=COLUMN",
            printable(self.rows.ids.get(row.id))
        ));
        error.at(&self.source.info.files[usize::from(row.origin.file)].name, row.origin.line)
    }
}
