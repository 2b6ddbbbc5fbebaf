//! The write-ahead journal of a run's hook faults, with one JSON entry per line.

use std::collections::BTreeMap;
use std::fs::{File, OpenOptions};
use std::io::{self, Read as _};
use std::net::Ipv4Addr;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use cluster::NodeName;
use cluster::compose::ContainerSite;
use cluster::kubernetes::Scope;
use nix::errno::Errno;
use nix::fcntl::{FallocateFlags, Flock, FlockArg, fallocate};
use serde::{Deserialize, Serialize};
use thiserror::Error;

use super::injection::Injection;
use crate::external::pods::recovery::FaultSite;

const FORMAT: u32 = 4;
/// Disk space for the entries that follow an injection, for a thousand concurrent ones.
const RESERVED_BYTES: i64 = 128 << 10;

#[derive(Serialize, Deserialize)]
#[serde(tag = "entry", rename_all = "kebab-case")]
enum Entry {
    Begin {
        format: u32,
        hooks: PathBuf,
        /// Set for faults on pods, which have no hooks file.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pods: Option<Scope>,
        /// The name of the Compose project, which has no hooks file either.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        project: Option<String>,
        /// Formats 1 to 3 have none.
        #[serde(default)]
        service: Service,
    },
    /// Written before the fault is injected. Later entries refer to it by `number`.
    Inject {
        number: u64,
        injection: Injection,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pod: Option<FaultSite>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        container: Option<ContainerSite>,
    },
    Spawned {
        number: u64,
        process: Process,
    },
    /// Written before `inject` starts. Without `Completed`, the fault may still arrive.
    Started {
        number: u64,
        at: SystemTime,
    },
    Completed {
        number: u64,
    },
    Healed {
        number: u64,
    },
}

/// What a process must know of the cluster to see that a node serves again.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Service {
    /// The advertised address of each broker.
    pub brokers: Vec<String>,
    /// The address of each dedicated controller, where that is known.
    pub controllers: BTreeMap<NodeName, String>,
    /// That of the run. A process with another one lacks its credentials.
    pub security_protocol: String,
    pub recovery_limit_ms: u64,
}

/// The process of an `inject` command, which can outlive the rig.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Process {
    pub(super) pid: u32,
    /// Distinguishes the process from a later one with the same pid.
    pub(super) start_ticks: u64,
}

/// An injection that is not known to be healed.
#[derive(Clone, Debug)]
pub(super) struct Pending {
    pub(super) number: u64,
    pub(super) injection: Injection,
    pub(super) pod: Option<FaultSite>,
    pub(super) container: Option<ContainerSite>,
    pub(super) process: Option<Process>,
    /// The start of an `inject` action whose outcome is unknown.
    pub(super) in_flight_since: Option<SystemTime>,
}

impl Pending {
    /// Returns the key by which heals are ordered. It differs only between containers.
    pub(super) fn rank(&self) -> Option<Ipv4Addr> {
        self.container.as_ref()?.address
    }
}

/// An error from opening a journal.
#[derive(Debug, Error)]
pub enum JournalError {
    #[error("the run is still in progress; interrupt it, and it heals its own faults")]
    Locked,
    #[error("line {line} is invalid: {source}")]
    Invalid { line: usize, source: serde_json::Error },
    #[error("format {0} needs a newer version of Highwater")]
    Format(u32),
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// An open journal. It is locked, so that only one process injects or heals a run's faults.
#[derive(Debug)]
pub struct Journal {
    file: Flock<File>,
    /// Size of the complete lines. The next entry overwrites a partial one.
    len: u64,
    hooks: PathBuf,
    pods: Option<Scope>,
    project: Option<String>,
    service: Service,
    next_number: u64,
    pending: BTreeMap<u64, Pending>,
}

impl Journal {
    /// The journal's name in a run directory.
    pub const FILE_NAME: &str = "faults.jsonl";

    /// Creates the journal in `run_dir`. `hooks` is the absolute path of the hooks file.
    pub fn create(run_dir: &Path, hooks: &Path, service: Service) -> Result<Self, JournalError> {
        let (hooks, pods, project) = (hooks.to_owned(), None, None);
        Self::begin(run_dir, Entry::Begin { format: FORMAT, hooks, pods, project, service })
    }

    pub fn create_for_pods(
        run_dir: &Path,
        scope: &Scope,
        service: Service,
    ) -> Result<Self, JournalError> {
        let (hooks, pods, project) = (PathBuf::new(), Some(scope.clone()), None);
        Self::begin(run_dir, Entry::Begin { format: FORMAT, hooks, pods, project, service })
    }

    pub fn create_for_project(
        run_dir: &Path,
        name: &str,
        service: Service,
    ) -> Result<Self, JournalError> {
        let (hooks, pods, project) = (PathBuf::new(), None, Some(name.to_owned()));
        Self::begin(run_dir, Entry::Begin { format: FORMAT, hooks, pods, project, service })
    }

    fn begin(run_dir: &Path, first: Entry) -> Result<Self, JournalError> {
        let mut journal = Self::lock(File::create_new(run_dir.join(Self::FILE_NAME))?)?;
        journal.append(first)?;
        File::open(run_dir)?.sync_all()?;
        Ok(journal)
    }

    /// Opens the journal in `run_dir`. Ignores a partial last line: no action follows an entry
    /// until the entry is synced.
    pub fn open(run_dir: &Path) -> Result<Self, JournalError> {
        let file = OpenOptions::new().read(true).write(true).open(run_dir.join(Self::FILE_NAME))?;
        let (mut journal, mut bytes) = (Self::lock(file)?, Vec::new());
        journal.file.read_to_end(&mut bytes)?;
        let lines = bytes.split_inclusive(|byte| *byte == b'\n');
        for (line, text) in (1..).zip(lines.filter(|text| text.ends_with(b"\n"))) {
            let entry = serde_json::from_slice(text);
            match entry.map_err(|source| JournalError::Invalid { line, source })? {
                Entry::Begin { format, .. } if format > FORMAT => {
                    return Err(JournalError::Format(format));
                }
                entry => journal.apply(entry),
            }
            journal.len += text.len() as u64;
        }
        Ok(journal)
    }

    fn lock(file: File) -> Result<Self, JournalError> {
        let file = match Flock::lock(file, FlockArg::LockExclusiveNonblock) {
            Ok(file) => file,
            Err((_, Errno::EWOULDBLOCK)) => return Err(JournalError::Locked),
            Err((_, errno)) => return Err(JournalError::Io(errno.into())),
        };
        Ok(Self {
            file,
            len: 0,
            hooks: PathBuf::new(),
            pods: None,
            project: None,
            service: Service::default(),
            next_number: 0,
            pending: BTreeMap::new(),
        })
    }

    /// Returns the path of the hooks file that the run used.
    pub fn hooks(&self) -> &Path {
        &self.hooks
    }

    pub const fn pods(&self) -> Option<&Scope> {
        self.pods.as_ref()
    }

    pub fn project(&self) -> Option<&str> {
        self.project.as_deref()
    }

    pub(super) const fn service(&self) -> &Service {
        &self.service
    }

    /// Returns the faults that may still be active, oldest first.
    pub fn unhealed(&self) -> Vec<Injection> {
        self.pending.values().map(|pending| pending.injection.clone()).collect()
    }

    pub(super) fn pending(&self) -> Vec<Pending> {
        self.pending.values().cloned().collect()
    }

    /// Records the intent to inject a fault, and returns the entry's number.
    pub(super) fn injecting(
        &mut self,
        injection: &Injection,
        pod: Option<FaultSite>,
    ) -> io::Result<u64> {
        self.intend(injection, pod, None)
    }

    /// Like [`Self::injecting`], for a container of a Compose project.
    pub(super) fn injecting_into(
        &mut self,
        injection: &Injection,
        container: ContainerSite,
    ) -> io::Result<u64> {
        self.intend(injection, None, Some(container))
    }

    fn intend(
        &mut self,
        injection: &Injection,
        pod: Option<FaultSite>,
        container: Option<ContainerSite>,
    ) -> io::Result<u64> {
        let (number, injection) = (self.next_number, injection.clone());
        self.reserve()?;
        self.append(Entry::Inject { number, injection, pod, container }).map(|()| number)
    }

    pub(super) fn spawned(&mut self, number: u64, process: Process) -> io::Result<()> {
        self.append(Entry::Spawned { number, process })
    }

    pub(super) fn started(&mut self, number: u64) -> io::Result<()> {
        self.append(Entry::Started { number, at: SystemTime::now() })
    }

    pub(super) fn completed(&mut self, number: u64) -> io::Result<()> {
        self.append(Entry::Completed { number })
    }

    pub(super) fn healed(&mut self, number: u64) -> io::Result<()> {
        self.append(Entry::Healed { number })
    }

    /// Allocates space beyond the end of the file, so that a heal can be recorded on a full disk.
    fn reserve(&self) -> io::Result<()> {
        let (flags, end) = (FallocateFlags::FALLOC_FL_KEEP_SIZE, self.len.cast_signed());
        match fallocate(&*self.file, flags, end, RESERVED_BYTES) {
            Err(errno @ (Errno::ENOSPC | Errno::EDQUOT)) => Err(errno.into()),
            // Some file systems cannot reserve space.
            _ => Ok(()),
        }
    }

    fn append(&mut self, entry: Entry) -> io::Result<()> {
        let mut line = serde_json::to_vec(&entry)?;
        line.push(b'\n');
        // Truncating releases the reserved space, even if the size does not change.
        if self.file.metadata()?.len() > self.len {
            self.file.set_len(self.len)?;
        }
        self.file.write_all_at(&line, self.len)?;
        self.file.sync_data()?;
        self.len += line.len() as u64;
        self.apply(entry);
        Ok(())
    }

    fn apply(&mut self, entry: Entry) {
        match entry {
            Entry::Begin { hooks, pods, project, service, .. } => {
                self.service = service;
                (self.hooks, self.pods, self.project) = (hooks, pods, project);
            }
            Entry::Inject { number, injection, pod, container } => {
                self.next_number = number.saturating_add(1);
                self.pending.insert(
                    number,
                    Pending {
                        number,
                        injection,
                        pod,
                        container,
                        process: None,
                        in_flight_since: None,
                    },
                );
            }
            Entry::Spawned { number, process } => {
                self.pending.entry(number).and_modify(|pending| pending.process = Some(process));
            }
            Entry::Started { number, at } => {
                self.pending.entry(number).and_modify(|it| it.in_flight_since = Some(at));
            }
            Entry::Completed { number } => {
                self.pending.entry(number).and_modify(|it| it.in_flight_since = None);
            }
            Entry::Healed { number } => drop(self.pending.remove(&number)),
        }
    }
}
