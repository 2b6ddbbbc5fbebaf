//! Docker labels that record the run and the owning process of each resource.

use std::collections::BTreeMap;
use std::fmt;
use std::fs;

use crate::shared::host::proc_stat::start_ticks;

/// Label on every container and network that the rig creates.
pub(super) const MARK: &str = "highwater";
/// The run's id.
pub(super) const RUN: &str = "highwater.run";
/// The resource's [`Owner`].
pub(super) const OWNER: &str = "highwater.owner";
/// The node's name.
pub(super) const NODE: &str = "highwater.node";
/// The hash of an image's build inputs.
pub(super) const RECIPE: &str = "highwater.recipe";

/// The intended lifetime of containers and networks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lifetime {
    /// The resources last until the creating process exits, after which they are orphans.
    Driver,
    /// The resources last until explicitly removed. Used for manually operated clusters.
    Kept,
}

/// The owner of a container or network, according to its label.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Owner {
    /// A process, possibly from before a reboot.
    Process(ProcessId),
    /// No owner. The resource is only removed explicitly.
    Kept,
    /// The label cannot be parsed.
    Unreadable,
}

/// A process identity that is unique across pid reuse, reboots and pid namespaces.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ProcessId {
    pid: u32,
    /// Start time in clock ticks since boot (field 22 of `/proc/PID/stat`).
    start_ticks: u64,
    /// `/proc/sys/kernel/random/boot_id`.
    boot: String,
    /// Inode of the pid namespace in which `pid` is valid.
    pid_namespace: String,
}

impl ProcessId {
    pub(super) fn current() -> Self {
        let pid = std::process::id();
        Self {
            pid,
            start_ticks: start_ticks(pid).unwrap_or_default(),
            boot: boot(),
            pid_namespace: pid_namespace(),
        }
    }

    /// Returns true if the process has definitely exited. A process in another pid namespace is
    /// assumed to be alive.
    fn has_exited(&self, here: &Self) -> bool {
        if self.boot != here.boot {
            return true;
        }
        self.pid_namespace == here.pid_namespace && start_ticks(self.pid) != Some(self.start_ticks)
    }
}

impl Owner {
    /// Returns the owner of resources that this process creates.
    pub(super) fn current(lifetime: Lifetime) -> Self {
        match lifetime {
            Lifetime::Driver => Self::Process(ProcessId::current()),
            Lifetime::Kept => Self::Kept,
        }
    }

    /// Parses the label value.
    pub(super) fn parse(label: &str) -> Self {
        if label == "kept" {
            return Self::Kept;
        }
        let parse = || {
            let mut parts = label.split(':');
            let process = ProcessId {
                pid: parts.next()?.parse().ok()?,
                start_ticks: parts.next()?.parse().ok()?,
                boot: parts.next()?.to_owned(),
                pid_namespace: parts.next()?.to_owned(),
            };
            parts.next().is_none().then_some(process)
        };
        parse().map_or(Self::Unreadable, Self::Process)
    }

    /// Returns true if the owner has exited, leaving its resources orphaned.
    pub(super) fn has_exited(&self) -> bool {
        match self {
            Self::Process(process) => process.has_exited(&ProcessId::current()),
            Self::Kept | Self::Unreadable => false,
        }
    }
}

impl fmt::Display for Owner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Process(process) => write!(
                f,
                "{}:{}:{}:{}",
                process.pid, process.start_ticks, process.boot, process.pid_namespace
            ),
            Self::Kept => f.write_str("kept"),
            Self::Unreadable => f.write_str("unreadable"),
        }
    }
}

/// Returns the labels for every resource of a run.
pub(super) fn of_run(run: &str, owner: &Owner) -> BTreeMap<String, String> {
    BTreeMap::from([
        (MARK.into(), "1".into()),
        (RUN.into(), run.to_owned()),
        (OWNER.into(), owner.to_string()),
    ])
}

fn boot() -> String {
    procfs::sys::kernel::random::boot_id().unwrap_or_default()
}

fn pid_namespace() -> String {
    let link = fs::read_link("/proc/self/ns/pid").unwrap_or_default();
    link.to_string_lossy().chars().filter(char::is_ascii_digit).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn owner_label_round_trips_and_identifies_this_process_as_alive() {
        let owner = Owner::current(Lifetime::Driver);
        assert_eq!(Owner::parse(&owner.to_string()), owner);
        assert!(!owner.has_exited());
    }

    #[test]
    fn owner_with_different_start_time_or_boot_id_has_exited() {
        let here = ProcessId::current();
        let later = ProcessId { start_ticks: here.start_ticks + 1, ..here.clone() };
        assert!(Owner::Process(later.clone()).has_exited(), "the pid was reused");
        let earlier_boot = ProcessId { boot: "other".into(), ..here.clone() };
        assert!(Owner::Process(earlier_boot).has_exited());
        let elsewhere = ProcessId { pid_namespace: "1".into(), ..later };
        assert!(!Owner::Process(elsewhere).has_exited(), "another pid namespace is not visible");
    }

    #[test]
    fn kept_or_unparsable_owner_is_not_treated_as_exited() {
        for label in ["", "kept", "12", "1:2:3", "1:2:boot:ns:more", "x:1:boot:ns"] {
            assert!(!Owner::parse(label).has_exited(), "{label}");
        }
        assert_eq!(Owner::parse("kept"), Owner::Kept);
        assert_eq!(Owner::parse("1:2:3"), Owner::Unreadable);
    }
}
