//! A broker's disk and process. The process is the production [`Replicas`] without its tasks, whose
//! work the steps do instead.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::panic::resume_unwind;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;

use anyhow::{Error, Result};
use replication::controller::heartbeat::{Heartbeat, Reply};
use replication::types::{BrokerEpoch, LeaderEpoch, NodeId, PartitionId};
use tokio::sync::{mpsc, watch};

use super::controller::{Controller, PARTITION, node_id};
use super::steps::{Crash, Id, Loss};
use crate::config::Config;
use crate::fatal::Fatal;
use crate::log::compaction::{Compacted, Pass};
use crate::log::crash_states::{self, Disk};
use crate::log::{LogDirectory, SyncTicket};
use crate::net::controllers::Controllers;
use crate::quorum::Leadership;
use crate::quorum::entry::Metadata;
use crate::replica::partition::{Outbox, Proposed, Role};
use crate::replica::partition_fetch::PartitionFetch;
use crate::replica::{
    Changes, FetchedByFollower, Partition, ReadRequest, Replicas, ReplicasContext, Requester,
    housekeeping,
};
use crate::server::services::includes_registration;

pub(super) const LAG_MAX_MS: i64 = 1_000;
pub(super) const PRODUCER_EXPIRATION_MS: i64 = 600_000;

/// The payload with which an fsync unwinds the process that crashes in it.
pub(super) struct Crashed(pub(super) Id, pub(super) Crash);

struct Drive {
    id: Id,
    /// `None` in a run without power losses, which need not know what is synced.
    disk: RefCell<Option<Disk>>,
    /// The number of fsyncs that complete before a crash.
    fuse: Cell<Option<(u8, Crash)>>,
}

impl Drive {
    fn sync(&self, file: &File) {
        match self.fuse.take() {
            Some((0, crash)) => resume_unwind(Box::new(Crashed(self.id, crash))),
            fuse => self.fuse.set(fuse.map(|(left, crash)| (left - 1, crash))),
        }
        if let Some(disk) = &mut *self.disk.borrow_mut() {
            disk.synced(file);
        }
    }
}

pub(super) struct Machine {
    root: PathBuf,
    config: Arc<Config>,
    drive: Rc<Drive>,
    pub(super) process: Option<Process>,
}

pub(super) struct Process {
    pub(super) replicas: Arc<Replicas>,
    pub(super) epoch: watch::Sender<BrokerEpoch>,
    pub(super) must_register: bool,
    pub(super) is_leaving: bool,
    /// The index of the last metadata entry that was applied.
    pub(super) applied: Option<usize>,
    pub(super) lags: bool,
    /// The leader and epoch for which the initial truncation check has run.
    following: BTreeMap<PartitionId, (NodeId, LeaderEpoch)>,
    /// The ISR change that is sent until it gets a final response.
    pub(super) proposed: Option<Proposed>,
    pub(super) proposals: mpsc::UnboundedReceiver<Proposed>,
    unsynced: mpsc::UnboundedReceiver<Arc<Partition>>,
    syncing: Option<(Arc<Partition>, SyncTicket)>,
    compacting: Option<(Arc<Partition>, Pass, Compacted)>,
}

impl Machine {
    pub(super) fn new(id: Id, parent: &Path, fsync: bool, loses_power: bool) -> Self {
        let root = parent.join(id.to_string());
        fs::create_dir(&root).unwrap();
        let settings = [
            ("node.id", id.to_string()),
            ("process.roles", "broker".to_owned()),
            ("controller.quorum.voters", "100@controller:1".to_owned()),
            ("listeners", "BROKER://broker:1".to_owned()),
            ("log.dirs", root.display().to_string()),
            ("log.durability", if fsync { "fsync" } else { "page-cache" }.to_owned()),
            ("replica.lag.time.max.ms", LAG_MAX_MS.to_string()),
            ("producer.id.expiration.ms", PRODUCER_EXPIRATION_MS.to_string()),
        ];
        let settings = settings.map(|(name, value)| (name.to_owned(), value));
        let config = Arc::new(Config::from_settings(settings.into()).unwrap());
        let disk = RefCell::new(loses_power.then(|| Disk::new(&root)));
        Self {
            root,
            config,
            drive: Rc::new(Drive { id, disk, fuse: Cell::new(None) }),
            process: None,
        }
    }

    /// Directs the thread's fsyncs to this machine, and returns its process.
    pub(super) fn enter(&mut self) -> Option<&mut Process> {
        let drive = Rc::clone(&self.drive);
        crash_states::set_sync_hook(Some(Rc::new(move |file| drive.sync(file))));
        self.process.as_mut()
    }

    pub(super) fn partition(&self) -> Option<Arc<Partition>> {
        self.process.as_ref()?.replicas.get(PARTITION)
    }

    /// Returns true if the broker acts as the leader, which it may no longer be.
    pub(super) fn leads(&self) -> bool {
        self.partition().is_some_and(|partition| partition.progress().leads)
    }

    pub(super) fn set_fuse(&self, fuse: Option<(u8, Crash)>) {
        self.drive.fuse.set(fuse);
    }

    pub(super) fn has_fuse(&self) -> bool {
        self.drive.fuse.get().is_some()
    }

    pub(super) fn start(&mut self) -> Result<()> {
        self.enter();
        let directory = LogDirectory::open(&self.root, node_id(self.drive.id), "c")?;
        let (epoch, broker_epoch) = watch::channel(BrokerEpoch::BYPASS);
        let leadership = watch::channel(Leadership::default()).1;
        let controllers = Arc::new(Controllers::new(leadership, Arc::default(), BTreeMap::new()));
        let (config, fatal) = (Arc::clone(&self.config), Fatal::default());
        let ((propose, proposals), (sync, unsynced)) =
            (mpsc::unbounded_channel(), mpsc::unbounded_channel());
        let outbox = Outbox { proposals: propose, unsynced: Some(sync), fatal: fatal.clone() };
        let context = ReplicasContext { config, directory, broker_epoch, controllers, fatal };
        self.process = Some(Process {
            replicas: Arc::new(Replicas::new(context, outbox)),
            epoch,
            must_register: true,
            is_leaving: false,
            applied: None,
            lags: false,
            following: BTreeMap::new(),
            proposed: None,
            proposals,
            unsynced,
            syncing: None,
            compacting: None,
        });
        Ok(())
    }

    /// Replaces the files of the stopped broker with a state that a power loss can leave.
    pub(super) fn lose_power(&self, seed: u8) {
        let mut disk = self.drive.disk.borrow_mut();
        let image = disk.as_mut().unwrap().sample(seed);
        crash_states::restore(&self.root, &image);
        *disk = Some(Disk::new(&self.root));
    }

    /// Returns one of the log's files or of the broker's checkpoints, or an empty path.
    fn file(&self, number: u8) -> PathBuf {
        let log = self.root.join("t-0");
        let entries = [&log, &self.root].map(|dir| dir.read_dir().into_iter().flatten());
        let paths = entries.into_iter().flatten().map(|entry| entry.unwrap().path());
        // After a crash, nothing tells a lost segment from the gaps that compaction leaves.
        let has_gaps = fs::read_to_string(log.join("gap-limit")).is_ok_and(|it| !it.is_empty());
        let hides_loss = has_gaps && !self.root.join(".kafka_cleanshutdown").exists();
        let is_tolerated = |path: &PathBuf| match path.extension().and_then(|it| it.to_str()) {
            // The broker refuses to run with an unreadable node ID or topic ID.
            Some("properties" | "metadata") => false,
            Some("log") => !hides_loss,
            _ => path.is_file(),
        };
        let mut files: Vec<_> = paths.filter(is_tolerated).collect();
        files.sort();
        files.get(usize::from(number) % files.len().max(1)).cloned().unwrap_or_default()
    }

    /// Removes or damages files durably. Returns false if they do not exist.
    pub(super) fn remove(&self, loss: Loss) -> bool {
        let log = self.root.join("t-0");
        let last_segment = || {
            let paths = log.read_dir().into_iter().flatten().map(|entry| entry.unwrap().path());
            paths.filter(|path| path.extension() == Some("log".as_ref())).max().unwrap_or_default()
        };
        let removed = match loss {
            Loss::Disk => fs::remove_dir_all(&self.root).and_then(|()| fs::create_dir(&self.root)),
            Loss::PartitionDirectory => fs::remove_dir_all(&log),
            Loss::LastSegment => fs::remove_file(last_segment()),
            Loss::Sector => fs::read(last_segment()).and_then(|mut bytes| {
                bytes.iter_mut().take(512).for_each(|byte| *byte = 0);
                fs::write(last_segment(), bytes)
            }),
            Loss::File(number) => fs::remove_file(self.file(number)),
            Loss::HalfOfFile(number) => File::options()
                .write(true)
                .open(self.file(number))
                .and_then(|file| file.set_len(file.metadata()?.len() / 2)),
        };
        if let Some(disk) = self.drive.disk.borrow_mut().as_mut().filter(|_| removed.is_ok()) {
            *disk = Disk::new(&self.root);
        }
        removed.is_ok()
    }
}

impl Process {
    pub(super) fn broker_epoch(&self) -> BrokerEpoch {
        *self.epoch.borrow()
    }

    fn node(&self) -> NodeId {
        self.replicas.context().config.node
    }

    pub(super) fn register(&mut self, controller: &mut Controller, is_response_lost: bool) {
        let directory = &self.replicas.context().directory;
        let previous = directory.previous_epoch().unwrap_or(BrokerEpoch::BYPASS);
        let epoch = controller.register(self.node(), directory.incarnation(""), previous);
        if let Some(epoch) = epoch.filter(|_| !is_response_lost) {
            self.epoch.send_replace(epoch);
            self.must_register = false;
        }
    }

    /// Returns `None` if the broker must register again.
    pub(super) fn heartbeat(&mut self, controller: &mut Controller) -> Option<Reply> {
        let reply = controller.heartbeat(&Heartbeat {
            broker: self.node(),
            epoch: self.broker_epoch(),
            metadata_offset: self.applied.map_or(-1, |index| index.try_into().unwrap()),
            want_fence: false,
            want_shut_down: self.is_leaving,
        });
        self.must_register = reply.is_none();
        reply
    }

    /// Applies the image at `index`. Returns `None` if the broker would not.
    pub(super) fn apply(&mut self, images: &[Arc<Metadata>], index: usize) -> Option<Changes> {
        let is_registered = includes_registration(index.try_into().unwrap(), self.broker_epoch());
        if !is_registered || self.applied >= Some(index) {
            return None;
        }
        let changes = self.replicas.apply(&images[index]);
        self.applied = Some(index);
        Some(changes)
    }

    /// Returns the replica fetcher's next request to the result of [`followed`], if it has one.
    pub(super) fn begin_fetch(
        &mut self,
        partition: Arc<Partition>,
        (leader, epoch): (NodeId, LeaderEpoch),
        max_bytes: usize,
    ) -> Result<Option<(ReadRequest, PartitionFetch)>> {
        if self.following.insert(partition.id, (leader, epoch)) != Some((leader, epoch)) {
            partition.begin_following(leader, epoch)?;
            sync_before_fetch(&partition)?;
        }
        let Some(from) = partition.fetch_from(leader, epoch) else { return Ok(None) };
        let (broker_epoch, log_start) = (self.broker_epoch(), from.log_start);
        let request = ReadRequest {
            requester: Requester::Follower(FetchedByFollower {
                from: self.node(),
                broker_epoch,
                log_start,
                cleaned_to: partition.cleaned_to(),
            }),
            from: from.offset,
            max_bytes,
            at_least_one: true,
            current_leader_epoch: Some(epoch),
            last_fetched_epoch: from.last_epoch,
            records_progress: true,
        };
        Ok(Some((request, PartitionFetch { partition, leader, epoch, from })))
    }

    /// Does the work of `replica::sync`. Returns false if there is none.
    pub(super) fn sync(&mut self, completes: bool) -> Result<bool> {
        let (partition, ticket) = if let Some(syncing) = self.syncing.take() {
            syncing
        } else {
            let requests = std::iter::from_fn(|| self.unsynced.try_recv().ok());
            let Some(partition) = requests.last() else { return Ok(false) };
            // Running the ticket at once leaves later appends unsynced, as a real fsync may.
            let ticket = partition.begin_sync()?;
            ticket.run()?;
            (partition, ticket)
        };
        if completes {
            partition.synced(&ticket);
        } else {
            self.syncing = Some((partition, ticket));
        }
        Ok(true)
    }

    /// A pass fails if a truncation has shortened its next segment.
    fn write_next(&mut self, partition: Arc<Partition>, mut pass: Pass) {
        self.compacting = pass.write_next().ok().map(|done| (partition, pass, done));
    }

    /// Runs the cleaner, whose pass may be left unfinished.
    pub(super) fn compact(&mut self, completes: bool) -> Result<()> {
        if let Some((partition, pass, done)) = self.compacting.take() {
            if partition.swap_in(&done)?.is_some() && !pass.is_done() {
                self.write_next(partition, pass);
            }
        } else if completes {
            housekeeping::compact(&self.replicas);
        } else if let Some(partition) = self.replicas.get(PARTITION)
            && let Some(pass) = partition.begin_compaction()?
        {
            self.write_next(partition, pass);
        }
        Ok(())
    }
}

/// Returns the leader and the epoch that a replica follows.
pub(super) fn followed(partition: &Partition) -> Option<(NodeId, LeaderEpoch)> {
    match &partition.lock().role {
        Role::Follower(follower) => Some((follower.leader?, follower.leader_epoch)),
        Role::Leader(_) => None,
    }
}

pub(super) fn sync_before_fetch(partition: &Partition) -> Result<()> {
    if partition.must_sync_before_fetch() { partition.sync().map_err(Error::msg) } else { Ok(()) }
}
