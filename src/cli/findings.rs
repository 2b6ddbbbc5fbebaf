//! The flags with which `hunt` and `nightly` accept known findings and announce new ones.

use std::fmt;

use campaign::notify::{Payload, URL_VARIABLE, Webhook};
use clap::Args;
use rig::process::exit::Failure;

#[derive(Debug, Args)]
pub(crate) struct FindingsArgs {
    /// Report the findings listed in this file as known instead of failing (repeatable).
    ///
    /// `builtin` selects the defects of Apache Kafka that `highwater nightly known-issues` prints.
    #[arg(long, value_name = "FILE", help_heading = "Campaign (findings)")]
    pub(crate) known_issues: Vec<String>,
    #[command(flatten)]
    pub(crate) notify: NotifyArgs,
}

#[derive(Args)]
pub(crate) struct NotifyArgs {
    /// Post findings to this webhook when they appear or come back, and a result that is incomplete.
    ///
    /// Prefer the environment variable, because other users of the host can read a command line.
    #[arg(long, value_name = "URL", env = URL_VARIABLE, hide_env_values = true, help_heading = "Campaign (findings)")]
    notify: Option<String>,
    /// Format of the notification (default: slack for hooks.slack.com, otherwise json).
    #[arg(long, value_enum, value_name = "FORMAT", help_heading = "Campaign (findings)")]
    notify_format: Option<Payload>,
}

impl NotifyArgs {
    pub(crate) fn webhook(&self) -> Result<Option<Webhook>, Failure> {
        // CI systems expand an undefined secret to an empty string.
        let url = self.notify.as_deref().filter(|url| !url.trim().is_empty());
        url.map(|url| Webhook::new(url, self.notify_format)).transpose()
    }
}

impl fmt::Debug for NotifyArgs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("NotifyArgs").finish_non_exhaustive()
    }
}
