//! Intercepts the file system calls of a container's process.
//!
//! A process can only install a seccomp filter on itself, and engines before Docker 23 cannot pass
//! a listener to a supervisor. The container therefore first runs the rig's executable as a
//! launcher, which installs the filter, sends the listener to the rig and execs the node's
//! program. The host's dynamic loader and libraries are mounted with it, so it runs in any image.

use std::collections::BTreeSet;
use std::env;
use std::io::{self, IoSlice, IoSliceMut, Write as _};
use std::os::fd::{AsRawFd as _, FromRawFd as _, OwnedFd, RawFd};
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use nix::sys::socket::{ControlMessage, ControlMessageOwned, MsgFlags, recvmsg, sendmsg};
use procfs::process::{MMapPath, MemoryMaps, Process};

use crate::mechanisms::file_calls::install_seccomp_filter;
use crate::nodes::node::Launch;

/// Environment variable that makes this program a launcher. It holds the name of the rig's
/// abstract Unix socket, which exists only in the node's network namespace.
const SOCKET: &str = "HIGHWATER_SEND_FILE_CALLS_TO";
const PRELOAD: &str = "LD_PRELOAD";
/// The directory in the container under which the host's files appear.
const HOST_ROOT: &str = "/.highwater";
/// Exit code of a launcher that failed.
const FAILURE: i32 = 126;

/// The rig's executable and the shared objects that it has loaded.
#[derive(Clone, Debug)]
pub(super) struct Launcher {
    program: PathBuf,
    /// `None` for a static executable.
    loader: Option<PathBuf>,
    libraries: Vec<PathBuf>,
}

impl Launcher {
    pub(super) fn current() -> io::Result<Self> {
        let maps = Process::myself().and_then(|it| it.maps()).map_err(io::Error::other)?;
        Ok(Self::from_maps(env::current_exe()?, maps))
    }

    fn from_maps(program: PathBuf, maps: MemoryMaps) -> Self {
        let name = |path: &Path| path.file_name().unwrap_or_default().display().to_string();
        let mapped = maps.into_iter().filter_map(|map| match map.pathname {
            MMapPath::Path(path) => Some(path),
            _ => None,
        });
        let shared: BTreeSet<_> =
            mapped.filter(|path| *path != program && name(path).contains(".so")).collect();
        let (mut loaders, libraries): (Vec<_>, _) =
            shared.into_iter().partition(|path| name(path).starts_with("ld-"));
        Self { program, loader: loaders.pop(), libraries }
    }

    /// Returns each file's path on the host and in the container.
    pub(super) fn files(&self) -> impl Iterator<Item = (&Path, String)> {
        let files = self.loader.iter().chain(&self.libraries).chain([&self.program]);
        files.map(|path| (path.as_path(), in_container(path)))
    }

    /// Returns a command that runs `launch` through the launcher, which reports to `socket`.
    pub(super) fn wrap(&self, launch: &Launch, socket: &str) -> Launch {
        let launcher = self.loader.iter().chain([&self.program]).map(|path| in_container(path));
        // Apply the node's environment only afterwards, because it may preload other libraries.
        let pairs = launch.env.iter().map(|(name, value)| format!("{name}={value}"));
        let argv = launcher.chain(["env".to_owned()]).chain(pairs).chain(launch.argv.clone());
        // Preloading satisfies dependencies by soname, which may differ from the file name.
        let libraries: Vec<_> = self.libraries.iter().map(|path| in_container(path)).collect();
        let env = [(SOCKET.into(), socket.into()), (PRELOAD.into(), libraries.join(":"))];
        Launch { argv: argv.collect(), env: env.into(), read_only: launch.read_only.clone() }
    }
}

fn in_container(path: &Path) -> String {
    format!("{HOST_ROOT}{}", path.display())
}

/// Binds the socket for a launcher in this thread's network namespace.
pub(super) fn bind(socket: &str) -> io::Result<UnixDatagram> {
    let socket = UnixDatagram::bind_addr(&SocketAddr::from_abstract_name(socket)?)?;
    socket.set_nonblocking(true).map(|()| socket)
}

/// Receives a launcher's seccomp listener. Returns `None` if none has arrived.
pub(super) fn receive(socket: &UnixDatagram) -> io::Result<Option<OwnedFd>> {
    let (mut byte, mut space) = ([0], nix::cmsg_space!(RawFd));
    let mut data = [IoSliceMut::new(&mut byte)];
    let flags = MsgFlags::MSG_CMSG_CLOEXEC;
    let message = match recvmsg::<()>(socket.as_raw_fd(), &mut data, Some(&mut space), flags) {
        Err(nix::Error::EAGAIN | nix::Error::EINTR) => return Ok(None),
        other => other?,
    };
    let Some(ControlMessageOwned::ScmRights(received)) = message.cmsgs()?.next() else {
        return Ok(None);
    };
    #[expect(unsafe_code, reason = "recvmsg(2) returns raw file descriptors")]
    // SAFETY: the kernel has just created this descriptor, so it has no other owner.
    Ok(received.first().map(|listener| unsafe { OwnedFd::from_raw_fd(*listener) }))
}

/// Acts as a launcher and never returns, if this process was started as one. Call it at the start
/// of `main`.
pub fn run_launcher_if_requested() {
    let Ok(socket) = env::var(SOCKET) else { return };
    let error = send_listener(&socket).err().unwrap_or_else(|| {
        let mut argv = env::args_os().skip(1);
        let mut command = Command::new(argv.next().unwrap_or_default());
        command.args(argv).env_remove(SOCKET).env_remove(PRELOAD).exec()
    });
    let _ = writeln!(io::stderr(), "cannot intercept file system calls in this container: {error}");
    std::process::exit(FAILURE);
}

fn send_listener(socket: &str) -> io::Result<()> {
    let driver = UnixDatagram::unbound()?;
    driver.connect_addr(&SocketAddr::from_abstract_name(socket)?)?;
    let listener = install_seccomp_filter()?;
    let rights = [ControlMessage::ScmRights(&[listener.as_raw_fd()])];
    sendmsg::<()>(driver.as_raw_fd(), &[IoSlice::new(&[0])], &rights, MsgFlags::empty(), None)?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use procfs::FromRead as _;

    use super::*;

    #[test]
    fn launcher_runs_with_the_hosts_loader_and_without_the_nodes_environment() {
        let maps = "1-2 r--p 0 8:1 5 /opt/highwater\n2-3 rw-p 0 0:0 0 [heap]\n\
                    3-4 r--p 0 8:1 6 /lib/libc.so.6\n4-5 r-xp 0 8:1 6 /lib/libc.so.6\n\
                    5-6 r--p 0 8:1 7 /lib/ld-linux.so.2\n";
        let launcher = |maps: &str| {
            Launcher::from_maps(
                "/opt/highwater".into(),
                MemoryMaps::from_read(maps.as_bytes()).unwrap(),
            )
        };
        let mut launch = Launch::new(["java"]);
        launch.env.insert(PRELOAD.into(), "faketime.so".into());
        let wrapped = launcher(maps).wrap(&launch, "name");
        let expected = "/.highwater/lib/ld-linux.so.2 /.highwater/opt/highwater \
                        env LD_PRELOAD=faketime.so java";
        assert_eq!(wrapped.argv.join(" "), expected);
        assert_eq!(wrapped.env[PRELOAD], "/.highwater/lib/libc.so.6");
        let linked_statically = launcher("");
        assert_eq!(linked_statically.wrap(&launch, "name").argv[0], "/.highwater/opt/highwater");
    }
}
