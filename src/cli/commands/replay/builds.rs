//! Compares the build that recorded an incident with the one that replays it.

use campaign::command_line;
use rig::plan::Plan;
use rig::process::console::print_notice;
use rig::process::exit::Failure;
use rig::process::quoting::sanitized;
use rig::store::build::Build;

use super::incident::Incident;
use crate::cli::GivenFlag;

/// The flags that the command for the recorded build replaces.
const BUILD_FLAGS: [&str; 4] = ["system", "program", "kafka-home", "kafka-image"];

pub(super) struct Builds {
    pub(super) recorded: Option<Build>,
    pub(super) replayed: Build,
    /// The lines that warn of different builds.
    warning: Vec<String>,
}

impl Builds {
    /// Identifies the build of `plan`, and warns before `command` spends time on another one.
    pub(super) fn identify(
        command: &str,
        incident: &Incident<'_>,
        plan: &Plan,
    ) -> Result<Self, Failure> {
        let recorded = Build::recorded(&incident.input.history);
        let mut builds =
            Self { recorded, replayed: Build::of(&plan.cluster)?, warning: Vec::new() };
        if let Some(recorded) = builds.recorded.as_ref().filter(|it| !it.is_same(&builds.replayed))
        {
            let located = recorded.locate();
            let hint = if located.is_some() { "" } else { ", with its path or image as BUILD" };
            let system = located.unwrap_or_else(|| incident.system_placeholder());
            builds.warning = vec![
                "WARNING: this is not the build that recorded the incident.".to_owned(),
                format!("To use the recorded build{hint}:"),
                format!("  {}", command_for(command, incident, &system)),
            ];
            print_notice(&builds.lines().join("\n"));
        }
        Ok(builds)
    }

    /// Returns `None` if the input does not identify its build.
    pub(super) fn are_same(&self) -> Option<bool> {
        self.recorded.as_ref().map(|recorded| recorded.is_same(&self.replayed))
    }

    pub(super) fn lines(&self) -> Vec<String> {
        let recorded = self.recorded.as_ref().map_or_else(
            || "a build whose commit and checksum the input does not show".to_owned(),
            Build::to_string,
        );
        let mut lines = self.warning.clone();
        let names = [format!("Recorded on {recorded}"), format!("Replayed on {}", self.replayed)];
        let position = lines.len().min(1);
        lines.splice(position..position, names);
        lines
    }
}

/// Returns the user's command with another system.
fn command_for(command: &str, incident: &Incident<'_>, system: &str) -> String {
    let flags = incident.given.iter().filter(|flag| !BUILD_FLAGS.contains(&flag.name.as_str()));
    let flags = flags.flat_map(GivenFlag::words);
    let start = [command, &incident.input.name, "--system", system].map(str::to_owned);
    sanitized(&command_line(&start.into_iter().chain(flags).collect::<Vec<_>>()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn listed_flags_exist() {
        crate::cli::given::assert_has_flags("replay", BUILD_FLAGS);
    }
}
