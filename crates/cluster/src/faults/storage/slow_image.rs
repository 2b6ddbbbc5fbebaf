//! Injects I/O latency into a disk image. A single-file FUSE file system, mounted over a
//! placeholder file, forwards each operation to the image after a delay.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Read as _, Write};
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::sleep;
use std::time::{Duration, SystemTime};

use fuser::{
    Config, Errno, FileAttr, FileHandle, FileType, Filesystem, FopenFlags, INodeNo, LockOwner,
    MountOption, OpenFlags, ReplyAttr, ReplyData, ReplyEmpty, ReplyOpen, ReplyWrite, Request,
    Session, WriteFlags,
};
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sched::{CloneFlags, unshare};

/// Attribute cache lifetime. The image's size never changes.
const FOREVER: Duration = Duration::from_secs(u64::MAX >> 2);
const BLOCK_BYTES: u32 = 4096;

/// Environment variable that makes this program a FUSE server. It holds the image path and the
/// mount point, separated by a newline.
const SERVE: &str = "HIGHWATER_SERVE_IMAGE";
/// File system name in the mount table.
const NAME: &str = "highwater";
/// The line that the server prints when it is ready.
const SERVED: &str = "served";

/// A disk image served by a separate FUSE process. The rig may block in the kernel on this disk.
/// If it also served the disk, it and other waiters could become unkillable.
pub(crate) struct SlowImage {
    path: PathBuf,
    server: Mutex<Child>,
    /// The current latency per operation.
    delay: Mutex<Duration>,
}

impl SlowImage {
    /// Mounts `image` at `path`, initially without latency.
    ///
    /// # Errors
    /// Fails if FUSE is unavailable or mounting is not permitted.
    pub(crate) fn serve(image: &Path, path: &Path) -> io::Result<Self> {
        File::create(path)?;
        let mut server = Command::new(std::env::current_exe()?)
            .env(SERVE, format!("{}\n{}", image.display(), path.display()))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            // Keep Ctrl-C from the server, which must outlive the disk.
            .process_group(0)
            .spawn()?;
        let mut greeting = String::new();
        if let Some(output) = &mut server.stdout {
            BufReader::new(output).read_line(&mut greeting)?;
        }
        if greeting.trim() != SERVED {
            let _ = server.wait();
            return Err(io::Error::other(greeting.trim().to_owned()));
        }
        Ok(Self { path: path.to_owned(), server: Mutex::new(server), delay: Mutex::default() })
    }

    /// Returns the mount point.
    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Sets the latency added to every read, write and sync. Fails if the server has exited.
    pub(crate) fn set_delay(&self, delay: Duration) -> io::Result<()> {
        self.send_delay(delay)?;
        *self.delay.lock().unwrap_or_else(PoisonError::into_inner) = delay;
        Ok(())
    }

    /// Runs `work` with the latency temporarily disabled. Fails if the server has exited.
    pub(crate) fn at_full_speed<T>(&self, work: impl FnOnce() -> T) -> io::Result<T> {
        let delay = *self.delay.lock().unwrap_or_else(PoisonError::into_inner);
        self.send_delay(Duration::ZERO)?;
        let done = work();
        self.send_delay(delay)?;
        Ok(done)
    }

    fn send_delay(&self, delay: Duration) -> io::Result<()> {
        let mut server = self.server.lock().unwrap_or_else(PoisonError::into_inner);
        let input =
            server.stdin.as_mut().ok_or_else(|| io::Error::other("the FUSE server has exited"))?;
        writeln!(input, "{}", delay.as_millis())?;
        let mut ack = [0];
        let output = server.stdout.as_mut();
        output.ok_or_else(|| io::Error::other("the FUSE server has exited"))?.read_exact(&mut ack)
    }
}

impl Drop for SlowImage {
    fn drop(&mut self) {
        let _ = umount2(&self.path, MntFlags::MNT_DETACH);
        let server = self.server.get_mut().unwrap_or_else(PoisonError::into_inner);
        // The server exits when its stdin is closed.
        server.stdin = None;
        let _ = server.wait();
    }
}

/// Runs the FUSE server and exits, if this process was spawned as one. Call it at the start of
/// `main`, like [`sandbox::trial`](crate::backends::namespaces::sandbox::trial).
pub fn serve_disk_image_if_requested() {
    let Ok(paths) = std::env::var(SERVE) else { return };
    let (image, path) = paths.split_once('\n').unwrap_or_default();
    let mut output = io::stdout();
    let served = serve_until_eof(Path::new(image), Path::new(path), &mut output);
    if let Err(error) = served {
        let _ = writeln!(output, "{error}");
    }
    std::process::exit(0);
}

/// Serves the image until stdin is closed, which also happens if the rig is killed. Each input
/// line sets the delay in ms and is acknowledged with one byte.
fn serve_until_eof(image: &Path, path: &Path, output: &mut impl Write) -> io::Result<()> {
    let delay_ms = Arc::new(AtomicU64::new(0));
    let served = Served {
        image: File::options().read(true).write(true).open(image)?,
        delay_ms: Arc::clone(&delay_ms),
    };
    let mut config = Config::default();
    config.mount_options = vec![MountOption::FSName(NAME.into()), MountOption::RW];
    let session = Session::new(served, path, &config)?;
    detach_disks()?;
    let session = session.spawn()?;
    writeln!(output, "{SERVED}")?;
    output.flush()?;
    for line in io::stdin().lines() {
        let ms = line?.trim().parse().map_err(io::Error::other)?;
        delay_ms.store(ms, Ordering::Relaxed);
        output.write_all(b"!")?;
        output.flush()?;
    }
    // Leak the session so that it does not unmount the file system, which the rig does. Pending
    // I/O fails when this process exits.
    std::mem::forget(session);
    Ok(())
}

/// Enters a new mount namespace and detaches the nodes' disks. The last process with a disk mounted
/// blocks on it at exit, which would deadlock its server.
fn detach_disks() -> io::Result<()> {
    unshare(CloneFlags::CLONE_NEWNS)?;
    mount(None::<&str>, "/", None::<&str>, MsFlags::MS_REC | MsFlags::MS_PRIVATE, None::<&str>)?;
    // Unmount in reverse order, so that stacked mounts go first.
    for mount in procfs::mounts().map_err(io::Error::other)?.iter().rev() {
        if mount.fs_spec == NAME || mount.fs_spec.starts_with("/dev/loop") {
            // `procfs` decodes every escape but that of a space.
            umount2(mount.fs_file.replace("\\040", " ").as_str(), MntFlags::MNT_DETACH)?;
        }
    }
    Ok(())
}

/// A FUSE file system whose root is a single file. It handles operations serially, like a disk.
struct Served {
    image: File,
    delay_ms: Arc<AtomicU64>,
}

impl Served {
    fn apply_delay(&self) {
        let ms = self.delay_ms.load(Ordering::Relaxed);
        if ms > 0 {
            sleep(Duration::from_millis(ms));
        }
    }

    fn attributes(&self, ino: INodeNo) -> io::Result<FileAttr> {
        let image = self.image.metadata()?;
        let time = SystemTime::UNIX_EPOCH;
        Ok(FileAttr {
            ino,
            size: image.len(),
            blocks: image.blocks(),
            atime: time,
            mtime: time,
            ctime: time,
            crtime: time,
            kind: FileType::RegularFile,
            perm: 0o600,
            nlink: 1,
            uid: image.uid(),
            gid: image.gid(),
            rdev: 0,
            blksize: BLOCK_BYTES,
            flags: 0,
        })
    }
}

impl Filesystem for Served {
    fn getattr(&self, _: &Request, ino: INodeNo, _: Option<FileHandle>, reply: ReplyAttr) {
        match self.attributes(ino) {
            Ok(attributes) => reply.attr(&FOREVER, &attributes),
            Err(error) => reply.error(error.into()),
        }
    }

    fn open(&self, _: &Request, _: INodeNo, _: OpenFlags, _: bool, reply: ReplyOpen) {
        // Bypass the page cache, so that every access by the loop device is delayed.
        reply.opened(FileHandle(0), FopenFlags::FOPEN_DIRECT_IO);
    }

    fn read(
        &self,
        _: &Request,
        _: INodeNo,
        _: FileHandle,
        offset: u64,
        size: u32,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyData,
    ) {
        self.apply_delay();
        let mut bytes = vec![0; usize::try_from(size).unwrap_or_default()];
        match self.image.read_exact_at(&mut bytes, offset) {
            Ok(()) => reply.data(&bytes),
            Err(error) => reply.error(errno(&error)),
        }
    }

    fn write(
        &self,
        _: &Request,
        _: INodeNo,
        _: FileHandle,
        offset: u64,
        data: &[u8],
        _: WriteFlags,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyWrite,
    ) {
        self.apply_delay();
        match self.image.write_all_at(data, offset) {
            Ok(()) => reply.written(u32::try_from(data.len()).unwrap_or(u32::MAX)),
            Err(error) => reply.error(errno(&error)),
        }
    }

    fn fsync(&self, _: &Request, _: INodeNo, _: FileHandle, _: bool, reply: ReplyEmpty) {
        self.apply_delay();
        match self.image.sync_data() {
            Ok(()) => reply.ok(),
            Err(error) => reply.error(errno(&error)),
        }
    }
}

/// Converts an error to an errno. Uses EIO if it has none, as for a read past the end.
fn errno(error: &io::Error) -> Errno {
    error.raw_os_error().map_or(Errno::EIO, Errno::from_i32)
}
