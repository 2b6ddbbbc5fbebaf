//! Reads all client logs of an import.

use history::source::{Provenance, SourceFile};

use super::assemble::assemble;
use super::mapping::is_named;
use super::parser::RowParser;
use super::row::{ABSENT, Row, RowKind, Rows};
use super::timeline::Timeline;
use super::{clocks, console, dumped_records, json, mixed_encodings, table};
use crate::container::csv::Header;
use crate::container::document;
use crate::error::ImportError;
use crate::options::Options;
use crate::source::{Lines, Source, file_error};
use crate::vocabulary::configs::LoggedConfigs;

/// The syntax of a client log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Layout {
    Table(Header),
    JsonLines,
    JsonDocument,
    Console,
}

/// Collects the rows of client logs.
#[derive(Default)]
pub(crate) struct Reader {
    rows: Rows,
    configs: LoggedConfigs,
    files: Vec<SourceFile>,
}

impl Reader {
    /// Returns the number of sends, reads and transaction ends so far.
    pub(crate) const fn rows(&self) -> usize {
        self.rows.records.len() + self.rows.transaction_ends.len()
    }

    /// Reads one file, and returns its summary.
    pub(crate) fn read(
        &mut self,
        file: &dyn Source,
        layout: Layout,
        options: &Options,
    ) -> Result<&SourceFile, ImportError> {
        let index =
            u16::try_from(self.files.len()).map_err(|_| file_error(file, "too many files"))?;
        let Self { rows, configs, files } = self;
        let mut parser = RowParser::new(file.name(), index, options, rows, configs);
        match layout {
            Layout::Table(header) => table::read(Lines::open(file)?, header, &mut parser)?,
            Layout::JsonLines => json::read_lines(Lines::open(file)?, &mut parser)?,
            Layout::JsonDocument => document::read(file, |line, cells| parser.add(line, cells))?,
            Layout::Console => console::read(Lines::open(file)?, &mut parser)?,
        }
        files.push(parser.finish()?);
        Ok(&files[usize::from(index)])
    }

    /// Forgets the last file, which must have yielded no row. The configs that it logged remain.
    pub(crate) fn forget_last_file(&mut self) {
        self.files.pop();
    }

    /// Returns the operations in all files and in the payloads of `dumps`, and describes the files in `source`.
    pub(crate) fn finish(
        self,
        dumps: &[&dyn Source],
        options: &Options,
        source: &mut Provenance,
        notes: &mut Vec<String>,
    ) -> Result<Timeline, ImportError> {
        let Self { mut rows, configs, files } = self;
        let info = &mut source.info;
        info.files = files;
        fill_topic(&mut rows, &info.files)?;
        reject_whole_payloads(&rows, &info.files)?;
        dumped_records::add(dumps, options, &mut rows, &mut info.files, notes)?;
        mixed_encodings::reject(&rows, &info.files)?;
        info.configs = configs.agreed(notes);
        for config in &options.assume {
            config.apply(info);
        }
        info.client_logs = Some(clocks::align(&mut rows, options, notes));
        let timeline = assemble(rows, options, source, notes)?;
        reject_unused_options(options, &source.info.files, &timeline)?;
        Ok(timeline)
    }
}

/// Fills in the topic of console consumer rows, which have none. The other files must name exactly
/// one topic.
fn fill_topic(rows: &mut Rows, files: &[SourceFile]) -> Result<(), ImportError> {
    for row in rows.records.iter_mut().filter(|row| row.topic == ABSENT) {
        if rows.topics.len() != 1 {
            let reason = "the file does not name its topic; use --fill [FILE:]topic=TOPIC";
            return Err(ImportError::new(&files[usize::from(row.origin.file)].name, None, reason));
        }
        row.topic = 0;
    }
    Ok(())
}

/// Rejects a file whose reads all use a whole JSON payload as the record id when no send does. The
/// ids would never match, so every record would appear to have been overwritten.
fn reject_whole_payloads(rows: &Rows, files: &[SourceFile]) -> Result<(), ImportError> {
    let is_json = |row: &Row| rows.ids.get(row.id).starts_with('{');
    let mut sends = rows.records.iter().filter(|row| row.kind != RowKind::Read).peekable();
    if sends.peek().is_none() || sends.any(is_json) {
        return Ok(());
    }
    for file in rows.records.chunk_by(|a, b| a.origin.file == b.origin.file) {
        let mut reads = file.iter().filter(|row| row.kind == RowKind::Read && !row.is_tombstone);
        if let Some(first) = reads.next()
            && is_json(first)
            && reads.all(is_json)
        {
            let reason = "the values read are JSON objects, but the values sent are not; name the \
                          member that holds the id with --map value=NAME";
            let name = &files[usize::from(first.origin.file)].name;
            return Err(ImportError::new(name, u64::from(first.origin.line), reason));
        }
    }
    Ok(())
}

/// Rejects options that match nothing, which are likely to be typos.
fn reject_unused_options(
    options: &Options,
    files: &[SourceFile],
    timeline: &Timeline,
) -> Result<(), ImportError> {
    let unused = |flag, what: &str, name: &str| {
        Err(ImportError::new(flag, None, format!("the input has no {what} `{name}`")))
    };
    for rule in &options.map {
        let mut columns =
            files.iter().filter_map(|file| file.columns.get(rule.field.name())).flatten();
        if !columns.any(|column| is_named(column, &rule.text)) {
            return unused("--map", "column", &rule.text);
        }
    }
    for rule in &options.fill {
        if !files.iter().any(|file| rule.applies_to(&file.name)) {
            return unused("--fill", "client log", rule.file.as_deref().unwrap_or_default());
        }
    }
    let mut partitions = options.offsets.iter().map(|range| &range.partition);
    let unknown = partitions.find(|partition| !timeline.partitions.contains(partition));
    unknown.map_or(Ok(()), |partition| unused("--offsets", "partition", partition.as_str()))
}
