//! Resolves the names of containers for the rig's client libraries, without changing the host.
//!
//! A private mount namespace gets a copy of `/etc/hosts` with those names. The copy has no path, so
//! nothing remains of it. An address can change when its container restarts. Every version of the
//! file has the same length, so a lookup never sees a part of one.

use std::fmt::Write as _;
use std::fs::{self, File};
use std::io;
use std::net::Ipv4Addr;
use std::os::unix::fs::{FileExt as _, PermissionsExt as _};

use nix::mount::{MntFlags, MsFlags, mount, umount2};

use crate::backend::BackendError;
use crate::faults::storage::disk::{are_mounts_isolated, isolate_mounts};
use crate::nodes::node::NodeName;

const HOSTS: &str = "/etc/hosts";

type Entry = (NodeName, String, Ipv4Addr);

/// The rig's own `/etc/hosts`. The default has no names, and changes nothing.
#[derive(Default)]
pub(super) struct HostsFile {
    file: Option<File>,
    entries: Vec<Entry>,
}

impl HostsFile {
    pub(super) fn mount(entries: Vec<Entry>) -> Result<Self, BackendError> {
        if entries.is_empty() {
            return Ok(Self::default());
        }
        isolate_mounts()?;
        Self::mount_isolated(entries)
    }

    /// Like [`Self::mount`], for all threads of a process that has isolated its mounts at its start.
    pub(super) fn mount_isolated(entries: Vec<Entry>) -> Result<Self, BackendError> {
        let replace = || {
            if !are_mounts_isolated() {
                return Err(io::Error::other("this command shares the host's /etc/hosts"));
            }
            let copy = tempfile::NamedTempFile::new()?;
            let others = without_names(&String::from_utf8_lossy(&fs::read(HOSTS)?), &entries);
            fs::write(&copy, lines(&entries) + &others)?;
            fs::set_permissions(&copy, fs::Permissions::from_mode(0o644))?;
            mount(Some(copy.path()), HOSTS, None::<&str>, MsFlags::MS_BIND, None::<&str>)?;
            io::Result::Ok(copy.into_file())
        };
        let failed = |error| BackendError::cannot("resolve the names of the containers", &error);
        Ok(Self { file: Some(replace().map_err(failed)?), entries })
    }

    /// Restores the host's file. Call it on the thread that has mounted this one.
    pub(super) fn unmount(self) -> Result<(), BackendError> {
        let unmounted = self.file.map_or(Ok(()), |_| umount2(HOSTS, MntFlags::MNT_DETACH));
        unmounted.map_err(|error| BackendError::cannot("restore /etc/hosts", &error))
    }

    /// Gives `node` the address that it has after a start.
    pub(super) fn update(&mut self, node: NodeName, address: Ipv4Addr) -> io::Result<()> {
        reassign(&mut self.entries, node, address);
        self.file.iter().try_for_each(|it| it.write_all_at(lines(&self.entries).as_bytes(), 0))
    }
}

/// A stopped node that has lost its address gets the unused one, so that no probe reaches another.
fn reassign(entries: &mut [Entry], node: NodeName, new: Ipv4Addr) {
    let Some(old) = entries.iter().find(|it| it.0 == node).map(|it| it.2) else { return };
    for (own, _, address) in entries {
        if *own == node {
            *address = new;
        } else if *address == new {
            *address = old;
        }
    }
}

/// Removes the names of `entries` from a hosts file. Developers often map them to `localhost`.
fn without_names(hosts: &str, entries: &[Entry]) -> String {
    let is_other = |word: &&str| entries.iter().all(|it| !it.1.eq_ignore_ascii_case(word));
    let line = |line: &str| line.split_whitespace().filter(is_other).collect::<Vec<_>>().join(" ");
    hosts.lines().map(|it| line(it) + "\n").collect()
}

fn lines(entries: &[Entry]) -> String {
    entries.iter().fold(String::new(), |mut text, (_, name, address)| {
        let _ = writeln!(text, "{address:<15} {name}");
        text
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_keep_distinct_addresses_and_the_file_its_length() {
        let entry = |id, host| (NodeName::new(id), format!("k{id}"), Ipv4Addr::new(10, 0, 0, host));
        let mut entries = [entry(1, 9), entry(2, 10), entry(3, 11)];
        let length = lines(&entries).len();
        reassign(&mut entries, NodeName::new(2), Ipv4Addr::new(10, 0, 0, 9));
        reassign(&mut entries, NodeName::new(3), Ipv4Addr::new(10, 0, 0, 100));
        assert_eq!(entries, [entry(1, 10), entry(2, 9), entry(3, 100)]);
        assert_eq!(lines(&entries).len(), length);
        assert_eq!(
            without_names("127.0.0.1\tlocalhost k1 k10", &entries),
            "127.0.0.1 localhost k10\n"
        );
    }
}
