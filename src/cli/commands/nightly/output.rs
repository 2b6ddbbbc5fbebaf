//! Stores, prints and announces the result of a night.

use std::fs;
use std::path::Path;

use campaign::Outcome;
use campaign::findings::Register;
use campaign::migrate::SUMMARY;
use campaign::night::{SUMMARY_FILE, Summary, junit, trend};
use campaign::notify::Webhook;
use campaign::reporting::{Extent, Report};
use rig::process::console::Console;
use rig::process::exit::{Exit, Failure};
use rig::store::write_json;

use crate::cli::commands::runtime;
use crate::cli::commands::stored::print_json;
use crate::cli::{Format, OutputArgs};

pub(super) struct Output {
    pub(super) console: Console,
    format: Format,
    extent: Extent,
    webhook: Option<Webhook>,
}

impl Output {
    /// Starts logging into the night's directory.
    pub(super) fn begin(
        args: &OutputArgs,
        dir: &Path,
        webhook: Option<Webhook>,
    ) -> Result<Self, Failure> {
        let console = Console::begin(args, Some(dir))
            .map_err(|error| Failure::internal(format!("cannot write driver.log: {error}")))?;
        Report::remove(dir);
        let extent = if args.verbose > 0 { Extent::WithDetails } else { Extent::Brief };
        Ok(Self { console, format: args.format, extent, webhook })
    }

    /// Reports `summary` of a night in `results`, and returns its exit code.
    pub(super) fn finish(&self, results: &Path, summary: &Summary<'_>) -> Result<Exit, Failure> {
        let dir = &summary.frame.dir;
        let report = summary.report().located_in(dir);
        report.write(dir, &trend(dir, &report)?)?;
        report.write_findings((dir, &summary.frame.night), results, &summary.frame.register)?;
        let path = dir.join("junit.xml");
        junit(summary, &report)
            .map_err(std::io::Error::other)
            .and_then(|xml| fs::write(&path, xml))
            .map_err(|error| Failure::internal(format!("{}: {error}", path.display())))?;
        // Without this file, the next invocation resumes the night.
        if !summary.frame.interrupted {
            write_json(&dir.join(SUMMARY_FILE), &SUMMARY.stamp(summary))?;
        }
        if let Some(webhook) = &self.webhook {
            let announcement = summary.unannounced(&report);
            if runtime()?.block_on(webhook.notify(&announcement)) && !summary.is_shard() {
                Register::update(results, |register| {
                    register.announce(&announcement.ids());
                    Ok(())
                })?;
            }
        }
        let hint =
            if summary.frame.interrupted { "run the same command again to resume" } else { "" };
        match self.format {
            Format::Json => print_json(&SUMMARY.stamp(summary))?,
            Format::Human => self.console.print(&(report.text(dir, self.extent) + hint))?,
        }
        Ok(match summary.outcome {
            Outcome::Passed | Outcome::Known => Exit::Valid,
            Outcome::Failed => Exit::Invalid,
            Outcome::Unknown => Exit::Unknown,
            Outcome::Unavailable => Exit::Unavailable,
        })
    }
}
