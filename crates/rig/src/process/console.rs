//! Console output during a run: log lines and, on a terminal, a live progress panel below them.

use std::fmt::Write as _;
use std::fs::{File, OpenOptions};
use std::io::{self, IsTerminal, Write};
use std::path::Path;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use anstream::{AutoStream, ColorChoice};
use indicatif::{MultiProgress, ProgressBar, ProgressDrawTarget, ProgressStyle};
use nemesis::ActiveFaults;
use tokio::sync::watch;
use tracing::info;
use tracing::level_filters::LevelFilter;
use tracing_subscriber::Layer as _;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::fmt::MakeWriter;
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;
use workloads::LiveStats;

use crate::process::exit::Failure;
use crate::process::log_line::LogLine;
use crate::process::output::{Format, OutputArgs};
use crate::process::screen::{self, PanelTerminal};

/// Refresh interval of the panel.
const REDRAW_INTERVAL: Duration = Duration::from_millis(250);
/// Interval between progress lines when there is no panel.
const LOG_INTERVAL: Duration = Duration::from_secs(5);
/// Number of outstanding sends above which the backlog is abnormal and is shown.
const BACKLOG_THRESHOLD: u64 = 100;
/// Maximum number of lagging partitions that the panel lists.
const MAX_LAGGING_SHOWN: usize = 3;
/// The phase that has the workload and the faults.
pub(crate) const RUNNING: &str = "running";

/// Handle to the log output and the progress panel.
#[derive(Clone, Debug)]
pub struct Console {
    panel: Option<MultiProgress>,
    quiet: bool,
    log: DriverLog,
}

/// Writer for `driver.log`. Discards output until a file is set.
#[derive(Clone, Debug, Default)]
struct DriverLog(Arc<Mutex<Option<File>>>);

impl Write for DriverLog {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match &mut *self.0.lock().unwrap_or_else(PoisonError::into_inner) {
            Some(file) => file.write(bytes),
            None => Ok(bytes.len()),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl MakeWriter<'_> for DriverLog {
    type Writer = Self;

    fn make_writer(&self) -> Self {
        self.clone()
    }
}

/// The live state that the progress panel displays.
#[derive(Clone, Debug)]
pub struct Watched {
    /// Operation counters.
    pub live: Arc<LiveStats>,
    pub faults: Arc<ActiveFaults>,
    /// Name of the current phase.
    pub phase: watch::Receiver<&'static str>,
    /// Planned duration of the workload, if known.
    pub limit: Option<Duration>,
}

impl Console {
    /// Starts logging to standard error and, if `run_dir` is given, to its `driver.log`.
    /// [`Console::log_into`] changes the file later.
    pub fn begin(output: &OutputArgs, run_dir: Option<&Path>) -> io::Result<Self> {
        let can_draw = io::stderr().is_terminal() && !console::is_dumb();
        let panel = (can_draw && !output.quiet && output.format == Format::Human).then(|| {
            let terminal = Box::new(PanelTerminal::default());
            MultiProgress::with_draw_target(ProgressDrawTarget::term_like_with_hz(terminal, 10))
        });
        let level = match (output.quiet, output.verbose) {
            (true, _) => LevelFilter::ERROR,
            (false, 0) => LevelFilter::INFO,
            (false, 1) => LevelFilter::DEBUG,
            (false, _) => LevelFilter::TRACE,
        };
        // librdkafka logs every lost connection, which is noise during fault injection.
        let librdkafka = if output.verbose == 0 { LevelFilter::OFF } else { level };
        let screen = tracing_subscriber::fmt::layer()
            .with_writer(PanelWriter(panel.clone()))
            .event_format(LogLine { begun: Instant::now() })
            .with_ansi(has_colours(&io::stderr()))
            .with_filter(targets(level).with_target("librdkafka", librdkafka));
        let log = DriverLog::default();
        let file = tracing_subscriber::fmt::layer()
            .with_writer(log.clone())
            .with_ansi(false)
            .with_filter(targets(LevelFilter::DEBUG));
        // Ignore the error if logging is already initialized, as in tests. The first subscriber
        // stays in effect.
        if tracing_subscriber::registry().with(screen).with(file).try_init().is_ok() {
            log_panics(log.clone());
        }
        let console = Self { panel, quiet: output.quiet, log };
        if let Some(dir) = run_dir {
            console.log_into(dir)?;
        }
        Ok(console)
    }

    /// Redirects the file log to `driver.log` in `dir`.
    pub fn log_into(&self, dir: &Path) -> io::Result<()> {
        let file = OpenOptions::new().create(true).append(true).open(dir.join("driver.log"))?;
        *self.log.0.lock().unwrap_or_else(PoisonError::into_inner) = Some(file);
        Ok(())
    }

    /// Returns true if [`Console::show`] has a terminal to draw on.
    pub const fn has_panel(&self) -> bool {
        self.panel.is_some()
    }

    /// Shows progress until dropped.
    pub(crate) fn watch(&self, watched: Watched) -> Progress {
        let panel = self.panel.clone();
        let quiet = self.quiet;
        let task = tokio::spawn(async move {
            match panel {
                Some(panel) => draw(&panel, &watched).await,
                None if quiet => {}
                None => log_progress(&watched).await,
            }
        });
        Progress { task, panel: self.panel.clone() }
    }

    /// Shows the latest `text` below the log until dropped. Does nothing without a terminal.
    pub fn show(&self, mut text: watch::Receiver<String>) -> Progress {
        let panel = self.panel.clone();
        let task = tokio::spawn(async move {
            let Some(panel) = panel else { return };
            let bar = panel.add(ProgressBar::new_spinner());
            if let Ok(style) = ProgressStyle::with_template("{msg}") {
                bar.set_style(style);
            }
            while text.changed().await.is_ok() {
                bar.set_message(text.borrow_and_update().clone());
                bar.tick();
            }
        });
        Progress { task, panel: self.panel.clone() }
    }

    /// Prints a result on standard output while the panel is suspended.
    pub fn print(&self, text: &str) -> Result<(), Failure> {
        match &self.panel {
            Some(panel) => panel.suspend(|| print(text)),
            None => print(text),
        }
    }
}

/// Copies panic messages to `log`, because standard error may be gone.
fn log_panics(log: DriverLog) {
    let previous = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        let _ = writeln!(log.clone(), "{panic}");
        previous(panic);
    }));
}

/// Returns true if `stream` is a terminal, subject to `NO_COLOR`, `CLICOLOR_FORCE` and `TERM`.
fn has_colours(stream: &io::Stderr) -> bool {
    AutoStream::choice(stream) != ColorChoice::Never
}

/// Prints a result on standard output.
///
/// # Errors
/// Fails on write errors such as a full disk. A broken pipe is ignored.
pub fn print(text: &str) -> Result<(), Failure> {
    // Strip ANSI colors if the output does not support them.
    let mut output = AutoStream::auto(io::stdout()).lock();
    match writeln!(output, "{}", text.trim_end()).and_then(|()| output.flush()) {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => {
            Err(Failure::internal(format!("cannot write to standard output: {error}")))
        }
        _ => Ok(()),
    }
}

/// Prints a status message on standard error. Works before logging is initialized.
pub fn print_notice(text: &str) {
    let _ = writeln!(io::stderr().lock(), "highwater: {text}");
}

/// Guard that stops the progress display when dropped.
#[derive(Debug)]
pub struct Progress {
    task: tokio::task::JoinHandle<()>,
    panel: Option<MultiProgress>,
}

impl Drop for Progress {
    fn drop(&mut self) {
        self.task.abort();
        if let Some(panel) = &self.panel {
            let _ = panel.clear();
        }
    }
}

async fn draw(panel: &MultiProgress, watched: &Watched) {
    let bar = panel.add(ProgressBar::new_spinner());
    if let Ok(style) = ProgressStyle::with_template("{spinner} {msg}") {
        bar.set_style(style);
    }
    let begun = Instant::now();
    let mut rates = Rates::default();
    let mut ticks = tokio::time::interval(REDRAW_INTERVAL);
    loop {
        ticks.tick().await;
        let mut lines = describe(watched, begun.elapsed(), &mut rates);
        // Only the panel lists the active faults. In a log, they would repeat the lines above.
        let faults = watched.faults.summaries();
        if !faults.is_empty() {
            lines.insert(1, format!("faults: {}", faults.join("; ")));
        }
        bar.set_message(lines.join("\n  "));
        bar.tick();
    }
}

async fn log_progress(watched: &Watched) {
    let begun = Instant::now();
    let mut rates = Rates::default();
    let mut ticks = tokio::time::interval(LOG_INTERVAL);
    ticks.tick().await;
    loop {
        ticks.tick().await;
        info!("{}", describe(watched, begun.elapsed(), &mut rates).join("; "));
    }
}

/// The previous counter sample, used to compute rates.
#[derive(Debug, Default)]
struct Rates {
    at: Duration,
    counts: [u64; 3],
    shown: [f64; 3],
}

impl Rates {
    fn update(&mut self, now: Duration, counts: [u64; 3]) -> [f64; 3] {
        let passed = now.saturating_sub(self.at).as_secs_f64();
        // Average over at least a second, so that the numbers do not flicker.
        if passed >= 1.0 {
            for (shown, (new, old)) in self.shown.iter_mut().zip(counts.iter().zip(self.counts)) {
                *shown = new.saturating_sub(old) as f64 / passed;
            }
            self.at = now;
            self.counts = counts;
        }
        self.shown
    }
}

/// Describes how far a run is. Its workload can end before `limit`.
fn position(phase: &str, elapsed: Duration, limit: Option<Duration>) -> String {
    let seconds = elapsed.as_secs();
    match limit.map(|limit| limit.as_secs()) {
        Some(limit) if phase == RUNNING && seconds <= limit => format!("{seconds} s of {limit} s"),
        _ => format!("{phase}, {seconds} s"),
    }
}

fn describe(watched: &Watched, elapsed: Duration, rates: &mut Rates) -> Vec<String> {
    let live = &watched.live;
    let sum = |pick: fn(&workloads::Counts) -> u64| pick(&live.send) + pick(&live.poll);
    let counts = [
        sum(|counts| counts.ok.load(Relaxed)).saturating_sub(live.empty_polls.load(Relaxed)),
        sum(|counts| counts.fail.load(Relaxed)),
        sum(|counts| counts.info.load(Relaxed)),
    ];
    let [ok, fail, info] = rates.update(elapsed, counts);
    let mut status = position(*watched.phase.borrow(), elapsed, watched.limit);
    let _ = write!(status, ", {ok:.0} ok/s");
    for (count, word) in [(fail, "failed"), (info, "unknown")] {
        if count >= 0.5 {
            let _ = write!(status, ", {count:.0} {word}/s");
        }
    }
    let waiting = live.outstanding.load(Relaxed);
    if waiting > BACKLOG_THRESHOLD {
        let _ = write!(status, "; {waiting} sends outstanding");
    }
    let mut lines = vec![status];
    let mut lags: Vec<(i64, String)> = live
        .keys()
        .iter()
        .map(|key| {
            let lag = key.acked_end.load(Relaxed) - key.read_end.load(Relaxed);
            (lag, key.key.to_string())
        })
        .filter(|(lag, _)| *lag > 1000)
        .collect();
    lags.sort_by_key(|(lag, _)| std::cmp::Reverse(*lag));
    if !lags.is_empty() {
        let worst: Vec<String> = lags
            .iter()
            .take(MAX_LAGGING_SHOWN)
            .map(|(lag, key)| format!("{key} by {lag}"))
            .collect();
        lines.push(format!("consumers behind on {} partitions: {}", lags.len(), worst.join(", ")));
    }
    lines
}

fn targets(level: LevelFilter) -> Targets {
    // Other crates log only warnings and errors.
    let ours = [
        "highwater",
        "checkers",
        "drivers",
        "wire",
        "client",
        "cluster",
        "nemesis",
        "rig",
        "report",
        "campaign",
        "bench",
        "workloads",
        "librdkafka",
    ];
    Targets::new()
        .with_default(level.min(LevelFilter::WARN))
        .with_targets(ours.map(|target| (target, level)))
}

/// Writes log lines to standard error, above the panel.
#[derive(Clone, Debug)]
struct PanelWriter(Option<MultiProgress>);

impl Write for PanelWriter {
    fn write(&mut self, buffer: &[u8]) -> io::Result<usize> {
        match &self.0 {
            Some(panel) => panel.suspend(|| screen::write(buffer)),
            None => screen::write(buffer),
        }
        Ok(buffer.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl<'a> MakeWriter<'a> for PanelWriter {
    type Writer = Self;

    fn make_writer(&'a self) -> Self::Writer {
        self.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn phase_is_shown_as_soon_as_the_workload_has_ended() {
        let shown = |phase, seconds| {
            position(phase, Duration::from_secs(seconds), Some(Duration::from_secs(240)))
        };
        assert_eq!(shown(RUNNING, 160), "160 s of 240 s");
        assert_eq!(shown(RUNNING, 241), "running, 241 s");
        assert_eq!(shown("reading back", 160), "reading back, 160 s");
    }
}
