//! Stores, prints and announces the summary of a night.

use std::fs;
use std::path::Path;

use campaign::internal::Outcome;
use campaign::internal::night::{Frame, Manifest, SUMMARY_FILE, Summary, junit, markdown, text};
use campaign::internal::notify::Webhook;
use rig::internal::process::console::Console;
use rig::internal::process::exit::{Exit, Failure};
use rig::internal::run::store::{near, write_json};

use crate::cli::commands::runtime;
use crate::cli::commands::stored::print_json;
use crate::cli::{Format, OutputArgs};

pub(super) struct Output {
    pub(super) console: Console,
    format: Format,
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
        Ok(Self { console, format: args.format, webhook })
    }

    /// Reports `summary` and returns the night's exit code.
    pub(super) fn finish(&self, summary: &Summary<'_>) -> Result<Exit, Failure> {
        let dir = &summary.dir;
        for (name, text) in [("summary.md", markdown(summary)), ("junit.xml", junit(summary))] {
            let path = dir.join(name);
            fs::write(&path, text)
                .map_err(|error| Failure::internal(format!("{}: {error}", path.display())))?;
        }
        // Without this file, the next invocation resumes the night.
        if !summary.interrupted {
            write_json(&dir.join(SUMMARY_FILE), summary)?;
        }
        if let Some(webhook) = &self.webhook {
            let headline = format!("Highwater nightly on {}: {}", summary.host, summary.headline());
            runtime()?.block_on(webhook.notify(&headline, &summary.new_findings));
        }
        let hint = if summary.interrupted { "\nrun the same command again to resume" } else { "" };
        match self.format {
            Format::Json => print_json(summary)?,
            Format::Human => {
                self.console.print(&format!(
                    "{}\nfiles  {}{hint}",
                    text(summary),
                    dir.display()
                ))?;
            }
        }
        Ok(match summary.outcome {
            Outcome::Passed | Outcome::Known => Exit::Valid,
            Outcome::Failed => Exit::Invalid,
            Outcome::Unknown => Exit::Unknown,
            Outcome::Unavailable => Exit::Unavailable,
        })
    }
}

pub(super) fn frame(dir: &Path, manifest: &Manifest, spent_ms: u64) -> Frame {
    let machine = nix::sys::utsname::uname();
    let host = machine.map(|machine| machine.nodename().to_string_lossy().into_owned());
    Frame {
        dir: near(dir),
        begun_at: manifest.begun_at.clone(),
        host: host.unwrap_or_default(),
        seed: manifest.seed,
        budget_ms: manifest.budget_ms,
        spent_ms,
        shard: manifest.shard,
        known: manifest.known(),
        software: manifest.software.clone(),
        omitted: manifest.omitted.clone(),
        ..Frame::default()
    }
}
