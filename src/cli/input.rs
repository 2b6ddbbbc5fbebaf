//! The arguments that name a run, a history or files to import.

use std::path::{Path, PathBuf};
use std::time::Duration;

use campaign::findings::Located;
use clap::{Args, ValueEnum};
use import::LogKind;
use import::{AssumedConfig, EventAlias, FieldRule, NodeRule, OffsetRange, Options};
use report::inputs::inputs_report;
use report::plain_text::shell_path;
use rig::plan::syntax::durations::duration;
use rig::process::console::print_notice;
use rig::process::exit::Failure;
use rig::store::input::{self, Input};

use super::campaigns;

/// Format of an imported history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum SourceFormat {
    /// A history.edn written by jepsen.tests.kafka
    Jepsen,
    /// Output of kafka-verifiable-producer and kafka-verifiable-consumer --verbose
    Verifiable,
    /// CSV or JSON rows of sends, acknowledgements and reads; see docs/incidents.md
    Records,
    /// The log of a broker or controller, whatever is detected
    BrokerLog,
    /// The log of an application, whatever is detected
    ClientLog,
}

/// The input of a command that works on one history.
#[derive(Clone, Debug, Args)]
pub(crate) struct InputArgs {
    /// A run, a history file, or all log files of one incident.
    ///
    /// A run is a directory, NAME/TIMESTAMP, NAME for its latest run, or `latest`. A night or a hunt
    /// stands for the run of its first finding. Files may be
    /// compressed with gzip or zstd, or packed with tar or zip, and - is standard input.
    #[arg(default_value = "latest", value_name = "RUN|FILE")]
    pub(crate) paths: Vec<PathBuf>,
    #[command(flatten)]
    pub(crate) options: ImportFlags,
}

impl InputArgs {
    /// Reads the history and its verdict. Run names are resolved under `results`.
    pub(crate) fn load(&self, results: &Path) -> Result<Input, Failure> {
        self.load_finding(results).map(|(input, _)| input)
    }

    /// Like [`Self::load`], and also returns the finding if the input is its id.
    pub(crate) fn load_finding(&self, results: &Path) -> Result<(Input, Option<Located>), Failure> {
        let (mut paths, finding) = (self.paths.clone(), campaigns::finding(results, &self.paths)?);
        if let Some(Located { run, .. }) = &finding {
            print_notice(&format!("using the finding's run {}", shell_path(run)));
            paths = vec![run.clone()];
        } else if let Some(campaign) = campaigns::named(results, &paths) {
            let run = campaigns::failed_run(&campaign)?.map_err(Failure::bad_data)?;
            print_notice(&format!("using the {}'s run {}", campaign.kind, shell_path(&run)));
            paths = vec![run];
        }
        let input = input::load(&paths, results, &self.options.to_options())?;
        inputs_report(&input.history.source.info).lines().for_each(print_notice);
        Ok((input, finding))
    }
}

const HEADING: &str = "History (imported files)";

/// Options for reading other tools' files.
#[derive(Clone, Debug, Args)]
pub(crate) struct ImportFlags {
    /// Format of files whose format is not detected.
    #[arg(long, value_enum, value_name = "FORMAT", ignore_case = true, help_heading = HEADING)]
    from: Option<SourceFormat>,
    /// Read a field from this column, e.g. `value=order_id` (repeatable).
    ///
    /// The fields are time, date, event, client, topic, partition, topic-partition, offset, value,
    /// key, error and transaction. Name a nested column by its path, e.g. payload.id.
    #[arg(long, value_name = "[FILE:]FIELD=COLUMN", value_delimiter = ',', help_heading = HEADING)]
    map: Vec<FieldRule>,
    /// Supply a field that rows lack, e.g. topic=orders (repeatable).
    #[arg(long, value_name = "[FILE:]FIELD=TEXT", help_heading = HEADING)]
    fill: Vec<FieldRule>,
    /// Define an event name of the application, e.g. stored=acknowledged (repeatable).
    ///
    /// The events are send, acknowledged, failed, unknown, aborted, committed, read and ignore.
    #[arg(long, value_name = "NAME=EVENT", help_heading = HEADING)]
    event: Vec<EventAlias>,
    /// State a config that was in effect, e.g. acks=1 or cleanup.policy=compact (repeatable).
    #[arg(long, value_name = "[TOPIC:]CONFIG=VALUE", help_heading = HEADING)]
    assume: Vec<AssumedConfig>,
    /// Ignore unread sends and unmatched reads before this time.
    #[arg(long, value_name = "TIMESTAMP", value_parser = import::time_of, help_heading = HEADING)]
    since: Option<i64>,
    /// Ignore unread sends and unmatched reads after this time.
    #[arg(long, value_name = "TIMESTAMP", value_parser = import::time_of, help_heading = HEADING)]
    until: Option<i64>,
    /// Ignore a partition's unread sends and unmatched reads outside this range (repeatable).
    #[arg(long, value_name = "PARTITION@FIRST..LAST", help_heading = HEADING)]
    offsets: Vec<OffsetRange>,
    /// Maximum difference between the clients' clocks (default: 1s).
    #[arg(long, value_name = "TIME", value_parser = duration, help_heading = HEADING)]
    max_clock_skew: Option<Duration>,
    /// UTC offset of the timestamps in broker logs, e.g. +02:00.
    #[arg(long, value_name = "OFFSET", allow_hyphen_values = true, help_heading = HEADING)]
    #[arg(value_parser = import::broker::parse_utc_offset)]
    log_timezone: Option<i32>,
    /// State the node that wrote log lines without an id, e.g. kafka-1=1 (repeatable).
    ///
    /// The source is a pod, host, file or directory, a log directory in the message, or `FILE:LINE`.
    #[arg(long, value_name = "SOURCE=ID", help_heading = HEADING)]
    node: Vec<NodeRule>,
}

impl ImportFlags {
    pub(crate) fn to_options(&self) -> Options {
        let mut options = Options::default();
        match self.from {
            Some(SourceFormat::Jepsen) => options.format = Some(import::Format::Jepsen),
            Some(SourceFormat::Verifiable) => options.format = Some(import::Format::Verifiable),
            Some(SourceFormat::Records) => options.format = Some(import::Format::Records),
            Some(SourceFormat::BrokerLog) => options.log_kind = Some(LogKind::Broker),
            Some(SourceFormat::ClientLog) => options.log_kind = Some(LogKind::Client),
            None => {}
        }
        options.map.clone_from(&self.map);
        options.fill.clone_from(&self.fill);
        options.events.clone_from(&self.event);
        options.assume.clone_from(&self.assume);
        options.since_ns = self.since;
        options.until_ns = self.until;
        options.offsets.clone_from(&self.offsets);
        options.max_skew_ns =
            self.max_clock_skew.map(|skew| skew.as_nanos().try_into().unwrap_or(u64::MAX));
        options.log_utc_offset_s = self.log_timezone;
        options.nodes.clone_from(&self.node);
        options
    }
}
