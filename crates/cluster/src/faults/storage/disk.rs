//! Dedicated per-node disks for power loss and disk faults. Each is a loop-mounted ext4 image, and
//! shutting the file system down discards unsynced writes.
//!
//! The disks are mounted only in the rig's own mount namespace and in the nodes', never in the
//! host's. The kernel releases them, and their loop devices, when the last of those processes exits.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, Read as _, Seek as _, Write as _};
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use nix::mount::{MsFlags, mount, umount};
use nix::sched::{CloneFlags, unshare};
use nix::unistd::geteuid;

use crate::backend::BackendError;
use crate::faults::storage::slow_image::SlowImage;
use crate::nodes::node::{NodeName, NodeSpec};
use crate::shared::host::programs;
use crate::shared::host::sandbox;

/// Size of a disk image. The file is sparse.
const IMAGE_BYTES: u64 = 1 << 30;
/// `EXT4_GOING_FLAGS_NOLOGFLUSH`: flushes neither data nor the journal.
const NO_LOG_FLUSH: u32 = 2;

mod shutdown {
    // `EXT4_IOC_SHUTDOWN`, the same number as XFS's.
    nix::ioctl_read!(file_system, b'X', 125, u32);
}

/// `EXT4_GOING_FLAGS_DEFAULT`: flushes all writes before the shutdown.
const FLUSH_FIRST: u32 = 0;
/// Name of the file that consumes a disk's free space.
const FILLER: &str = "filler.highwater";
/// Size of the writes that fill the space left after `fallocate`.
const REST_BYTES: usize = 4096;
/// Size of a test write, in bytes.
const TEST_WRITE_BYTES: u64 = 2 * REST_BYTES as u64;
/// Name of this feature in error messages.
const DISKS: &str = "per-node disks";
const MAKE_FILE_SYSTEM: &str = "mkfs.ext4";
const MOUNT: &str = "mount";
const FUSE: &str = "/dev/fuse";
/// Maximum attempts to fill a disk. The node may free space concurrently by deleting files.
const MAX_FILL_ATTEMPTS: u32 = 5;
/// Latency added to each I/O operation on a slow disk.
const ADDED_LATENCY: Duration = Duration::from_millis(100);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskFault {
    /// The disk has at most this many KiB free.
    Full(u32),
    /// All further I/O fails. Earlier writes are preserved.
    Failing,
    /// Every read, write and sync takes 100 ms longer.
    Slow,
}

struct Disk {
    /// Mount point.
    data: PathBuf,
    mounted: bool,
    /// Whether a disk-full fault is active.
    full: bool,
    /// The latency injection layer, if enabled.
    slow: Option<SlowImage>,
}

static MOUNTS_ARE_ISOLATED: AtomicBool = AtomicBool::new(false);

/// Moves a rig that runs outside the sandbox into its own mount namespace. Call it before
/// spawning threads, because existing ones stay behind.
pub fn isolate_mounts() -> Result<(), BackendError> {
    let nothing = None::<&str>;
    // As a slave, the namespace still receives the host's unmounts.
    unshare(CloneFlags::CLONE_NEWNS)
        .and_then(|()| mount(nothing, "/", nothing, MsFlags::MS_REC | MsFlags::MS_SLAVE, nothing))
        .map_err(|error| BackendError::cannot("create a mount namespace", &error))?;
    MOUNTS_ARE_ISOLATED.store(true, Ordering::Relaxed);
    Ok(())
}

pub(crate) fn are_mounts_isolated() -> bool {
    MOUNTS_ARE_ISOLATED.load(Ordering::Relaxed)
}

/// Checks that this host supports dedicated disks and, if `slowed` is set, latency injection.
pub fn check_disk_support(slowed: bool) -> Result<(), BackendError> {
    if !geteuid().is_root() || !is_real_root() {
        return Err(BackendError::Missing {
            what: DISKS,
            reason: "mounting a file system for each node needs root".to_owned(),
            remedy: "Run as root.".to_owned(),
        });
    }
    for (program, package) in [(MAKE_FILE_SYSTEM, "e2fsprogs"), (MOUNT, "mount")] {
        program_of(program, package)?;
    }
    if slowed && !Path::new(FUSE).exists() {
        return Err(no_slow_disk(&format!("{FUSE} does not exist")));
    }
    Ok(())
}

/// Finds an executable, or returns an error that names the package to install.
fn program_of(name: &str, package: &str) -> Result<PathBuf, BackendError> {
    programs::find(name).ok_or_else(|| BackendError::Missing {
        what: DISKS,
        reason: format!("`{name}` is not installed"),
        remedy: format!("Install it (Debian: apt-get install {package})."),
    })
}

fn no_slow_disk(why: &impl std::fmt::Display) -> BackendError {
    BackendError::Missing {
        what: "disk latency injection",
        reason: format!("FUSE is unavailable: {why}"),
        remedy: format!("Load the fuse kernel module, which provides {FUSE}."),
    }
}

/// The disks of all nodes.
pub(crate) struct Disks {
    by_node: Mutex<BTreeMap<NodeName, Disk>>,
}

impl Disks {
    /// Creates and mounts a data disk for each node under `dir`. If `slowed` is set, the disks
    /// support latency injection. Requires root and loop devices.
    pub(crate) fn create(
        dir: &Path,
        nodes: &[NodeSpec],
        slowed: bool,
    ) -> Result<Self, BackendError> {
        check_disk_support(slowed)?;
        if !sandbox::is_inside() && !MOUNTS_ARE_ISOLATED.load(Ordering::Relaxed) {
            return Err(setup_error("the rig shares the host's mount namespace"));
        }
        share_mounts(dir).map_err(|error| {
            setup_error(&format!("cannot make {} a shared mount: {error}", dir.display()))
        })?;
        let disks = Self { by_node: Mutex::default() };
        for node in nodes {
            let image = image(&node.data_dir());
            make_image(&image, &node.data_dir()).map_err(|error| BackendError::Failed {
                context: format!("{}: cannot create {}", node.name, image.display()),
                reason: error.to_string(),
            })?;
            run(&[MAKE_FILE_SYSTEM, "-q", "-F", "-m", "0", &image.display().to_string()])?;
            let slow = if slowed { Some(slow_image(&image)?) } else { None };
            let disk = Disk { data: node.data_dir(), mounted: false, full: false, slow };
            disks.lock().insert(node.name, disk);
            disks.mount(node.name)?;
            // Remove `lost+found`, because Kafka treats every subdirectory of its log directory as
            // a partition.
            fs::remove_dir(node.data_dir().join("lost+found"))
                .map_err(|error| failed(node.name, "remove lost+found", &error))?;
            disks.sync(node.name)?;
        }
        Ok(disks)
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<NodeName, Disk>> {
        self.by_node.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the mount point of the node's disk, if it is mounted.
    fn mounted(&self, node: NodeName) -> Option<PathBuf> {
        self.lock().get(&node).filter(|disk| disk.mounted).map(|disk| disk.data.clone())
    }

    /// Mounts the node's disk unless it is already mounted.
    pub(crate) fn mount(&self, node: NodeName) -> Result<(), BackendError> {
        let mut disks = self.lock();
        let Some(disk) = disks.get_mut(&node) else { return Ok(()) };
        if !disk.mounted {
            let data = disk.data.display().to_string();
            let mount = |image: &Path| {
                run(&[MOUNT, "-t", "ext4", "-o", "loop", &image.display().to_string(), &data])
            };
            match &disk.slow {
                None => mount(&image(&disk.data))?,
                // Mount without the added latency. Journal replay after a power loss issues
                // thousands of small reads, which would take minutes on a slow disk.
                Some(slow) => slow
                    .at_full_speed(|| mount(slow.path()))
                    .map_err(|error| failed(node, "mount its disk", &error))??,
            }
            disk.mounted = true;
            if !disk.full {
                // Remove the file that filled the disk. It may still exist if the fault was healed
                // while the disk was unmounted, or if a power loss undid its deletion.
                remove_filler(&disk.data)
                    .map_err(|error| failed(node, "free disk space", &error))?;
            }
        }
        Ok(())
    }

    /// Flushes the node's file system with `syncfs`.
    pub(crate) fn sync(&self, node: NodeName) -> Result<(), BackendError> {
        let Some(data) = self.mounted(node) else { return Ok(()) };
        File::open(&data)
            .and_then(|dir| nix::unistd::syncfs(&dir).map_err(io::Error::from))
            .map_err(|error| failed(node, "sync its disk", &error))
    }

    /// Shuts down the file systems of `nodes`, discarding unsynced writes.
    pub(crate) fn cut_power(
        &self,
        nodes: &BTreeSet<NodeName>,
    ) -> BTreeMap<NodeName, Result<(), BackendError>> {
        let disks = self.lock();
        let cut = |node: &NodeName| {
            let Some(Disk { data, mounted: true, .. }) = disks.get(node) else {
                return Err(failed(
                    *node,
                    "power off",
                    &io::Error::other("its disk is not mounted"),
                ));
            };
            shut_down(data, NO_LOG_FLUSH).map_err(|error| failed(*node, "power off", &error))
        };
        nodes.iter().map(|node| (*node, cut(node))).collect()
    }

    /// Injects a disk fault while the node keeps running. Returns the result of a test write.
    pub(crate) fn inject(&self, node: NodeName, fault: DiskFault) -> Result<String, BackendError> {
        let Some(data) = self.mounted(node) else {
            return Err(failed(
                node,
                "inject a disk fault",
                &io::Error::other("its disk is not mounted"),
            ));
        };
        let seen = match fault {
            DiskFault::Full(spare_kib) => {
                self.set_full(node, true);
                fill_up(&data, u64::from(spare_kib) * 1024)
            }
            DiskFault::Failing => shut_down(&data, FLUSH_FIRST)
                .and_then(|()| expect_write_error(&data, TEST_WRITE_BYTES))
                .map(|message| message.to_string()),
            DiskFault::Slow => self.slow_down(node, &data),
        };
        seen.map_err(|error| {
            // Roll back a partial injection, because a fault that failed is never healed.
            let undone = match fault {
                DiskFault::Full(_) => self.free(node),
                DiskFault::Slow => self.remove_latency(node),
                DiskFault::Failing => Ok(()),
            };
            let also = undone.err().map_or_else(String::new, |error| format!("; {error}"));
            failed(node, "inject a disk fault", &io::Error::other(format!("{error}{also}")))
        })
    }

    /// Adds latency to the node's disk. Returns a message with the write latency before and after.
    fn slow_down(&self, node: NodeName, data: &Path) -> io::Result<String> {
        let timed = || {
            let started_at = Instant::now();
            write(data, TEST_WRITE_BYTES).map(|()| started_at.elapsed())
        };
        let before = timed()?;
        self.set_delay(node, ADDED_LATENCY)?;
        let after = timed()?;
        let evidence =
            format!("a write takes {} ms, previously {} ms", after.as_millis(), before.as_millis());
        if after < ADDED_LATENCY {
            return Err(io::Error::other(format!("the latency did not increase: {evidence}")));
        }
        Ok(evidence)
    }

    fn set_delay(&self, node: NodeName, delay: Duration) -> io::Result<()> {
        let disks = self.lock();
        let slow = disks.get(&node).and_then(|disk| disk.slow.as_ref());
        slow.ok_or_else(|| {
            io::Error::other("the cluster was created without disk latency injection")
        })?
        .set_delay(delay)
    }

    /// Removes the injected latency.
    pub(crate) fn remove_latency(&self, node: NodeName) -> Result<(), BackendError> {
        self.set_delay(node, Duration::ZERO)
            .map_err(|error| failed(node, "remove the disk latency", &error))
    }

    /// Heals a disk-full fault. If the disk is not mounted, the space is freed at the next mount.
    pub(crate) fn free(&self, node: NodeName) -> Result<(), BackendError> {
        self.set_full(node, false);
        let Some(data) = self.mounted(node) else { return Ok(()) };
        remove_filler(&data).map_err(|error| failed(node, "free disk space", &error))
    }

    fn set_full(&self, node: NodeName, full: bool) {
        if let Some(disk) = self.lock().get_mut(&node) {
            disk.full = full;
        }
    }

    /// Unmounts the disk of a node that has exited.
    pub(crate) fn unmount(&self, node: NodeName) -> Result<(), BackendError> {
        let mut disks = self.lock();
        let Some(disk) = disks.get_mut(&node) else { return Ok(()) };
        if disk.mounted {
            // This also releases the loop device.
            umount(&disk.data).map_err(|error| failed(node, "unmount its disk", &error.into()))?;
            disk.mounted = false;
        }
        Ok(())
    }

    pub(crate) fn unmount_all(&self) -> Result<(), BackendError> {
        let nodes: Vec<NodeName> = self.lock().keys().copied().collect();
        let mut first_error = Ok(());
        for node in nodes {
            let done = self.unmount(node);
            first_error = first_error.and(done);
        }
        first_error
    }
}

/// Returns the path of the disk image, which is next to its mount point.
fn image(data: &Path) -> PathBuf {
    data.with_extension("img")
}

fn make_image(image: &Path, data: &Path) -> io::Result<()> {
    fs::create_dir_all(data)?;
    File::create(image)?.set_len(IMAGE_BYTES)
}

/// Serves `image` through FUSE at a path next to it.
fn slow_image(image: &Path) -> Result<SlowImage, BackendError> {
    SlowImage::serve(image, &image.with_extension("slow")).map_err(|error| no_slow_disk(&error))
}

/// Returns true if this process is root on the host. Root in a user namespace does not count,
/// because it cannot mount ext4.
fn is_real_root() -> bool {
    let map = fs::read_to_string("/proc/self/uid_map").unwrap_or_default();
    map.split_whitespace().collect::<Vec<_>>() == ["0", "0", "4294967295"]
}

fn shut_down(data: &Path, mut flags: u32) -> io::Result<()> {
    let dir = File::open(data)?;
    // SAFETY: the file is open for as long as the call lasts, and the kernel reads one `u32` from
    // the address, which is valid for it.
    #[expect(unsafe_code, reason = "EXT4_IOC_SHUTDOWN has no safe wrapper")]
    unsafe { shutdown::file_system(dir.as_raw_fd(), &raw mut flags) }?;
    Ok(())
}

/// Fills a disk until only `spare_bytes` are free. Returns the error message of a test write.
fn fill_up(data: &Path, spare_bytes: u64) -> io::Result<String> {
    let mut write_error = Err(io::Error::other("no test write was attempted"));
    for _ in 0..MAX_FILL_ATTEMPTS {
        fill(data, spare_bytes)?;
        write_error = expect_write_error(data, spare_bytes + TEST_WRITE_BYTES);
        if write_error.is_ok() {
            break;
        }
    }
    match write_error? {
        full if full.kind() == io::ErrorKind::StorageFull => Ok(full.to_string()),
        other => Err(other),
    }
}

fn remove_filler(data: &Path) -> io::Result<()> {
    match fs::remove_file(data.join(FILLER)) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

/// Makes a write that is expected to fail and returns its error.
fn expect_write_error(data: &Path, bytes: u64) -> io::Result<io::Error> {
    match write(data, bytes) {
        Ok(()) => Err(io::Error::other("a test write still succeeds")),
        Err(error) => Ok(error),
    }
}

/// Allocates all free space except `spare_bytes`.
fn fill(data: &Path, spare_bytes: u64) -> io::Result<()> {
    let mut filler = File::create(data.join(FILLER))?;
    let stats = nix::sys::statvfs::fstatvfs(&filler)?;
    let mut free = stats.blocks_available() * stats.fragment_size();
    // Retry with smaller sizes, because the file's extent tree also needs space.
    while free > 0 {
        let length = i64::try_from(free).unwrap_or(i64::MAX);
        match nix::fcntl::fallocate(&filler, nix::fcntl::FallocateFlags::empty(), 0, length) {
            Ok(()) => break,
            Err(nix::Error::ENOSPC) => free = free.saturating_sub(1 << 20),
            Err(error) => return Err(error.into()),
        }
    }
    filler.seek(io::SeekFrom::End(0))?;
    // Sync each write, since a buffered write can succeed without fitting on the disk.
    while filler.write_all(&[0; REST_BYTES]).and_then(|()| filler.sync_data()).is_ok() {}
    filler.set_len(filler.metadata()?.len().saturating_sub(spare_bytes))?;
    filler.sync_all()
}

fn write(data: &Path, bytes: u64) -> io::Result<()> {
    let path = data.join("probe.highwater");
    let written = File::create(&path).and_then(|mut file| {
        io::copy(&mut io::repeat(1).take(bytes), &mut file)?;
        file.sync_all()
    });
    // Ignore an error: the file may not have been created.
    let _ = fs::remove_file(path);
    written
}

/// Makes `dir` a shared mount, so that mounts and unmounts below it propagate to the nodes' mount
/// namespaces.
fn share_mounts(dir: &Path) -> nix::Result<()> {
    let nothing = None::<&str>;
    mount(Some(dir), dir, nothing, MsFlags::MS_BIND, nothing)?;
    mount(nothing, dir, nothing, MsFlags::MS_SHARED, nothing)
}

/// Runs `mkfs.ext4` or `mount`.
fn run(argv: &[&str]) -> Result<(), BackendError> {
    let [program, arguments @ ..] = argv else { return Ok(()) };
    let path = programs::find(program).unwrap_or_else(|| program.into());
    let output = Command::new(path).args(arguments).stdin(Stdio::null()).output();
    let output = output.map_err(|error| setup_error(&format!("`{program}`: {error}")))?;
    if output.status.success() {
        return Ok(());
    }
    let message = String::from_utf8_lossy(&output.stderr);
    Err(setup_error(&format!(
        "`{}` failed ({}): {}",
        argv.join(" "),
        output.status,
        message.trim()
    )))
}

fn setup_error(reason: &str) -> BackendError {
    let context = "cannot prepare the nodes' disks".to_owned();
    BackendError::Failed { context, reason: reason.to_owned() }
}

fn failed(node: NodeName, what: &str, error: &io::Error) -> BackendError {
    BackendError::Failed { context: format!("{node}: cannot {what}"), reason: error.to_string() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn image_path_is_next_to_data_directory() {
        assert_eq!(image(Path::new("/r/n1/data")), Path::new("/r/n1/data.img"));
    }
}
