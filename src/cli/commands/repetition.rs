//! A second execution of this command, which starts only if it is needed.
//!
//! A process cannot leave the namespaces of its first run, and cannot start a child once that has
//! ended. A shell is therefore started beforehand. It waits for a line, and exits if its input closes.

use std::io::{self, Write as _};
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command, ExitStatus, Stdio};

use nix::sys::signal::Signal::{SIGCHLD, SIGHUP, SIGINT, SIGQUIT, SIGTERM};
use nix::sys::signal::{SigSet, kill};
use nix::unistd::Pid;

pub(super) struct Repetition(Child);

impl Repetition {
    /// Prepares this command with one more argument.
    pub(super) fn prepare(argument: &str) -> io::Result<Self> {
        let mut shell = Command::new("/bin/sh");
        shell.args(["-c", r#"read -r _ && exec "$0" "$@""#]).arg(std::env::current_exe()?);
        shell.args(std::env::args_os().skip(1)).arg(argument);
        // Ctrl-C must arrive only once, through `run`.
        shell.stdin(Stdio::piped()).process_group(0).spawn().map(Self)
    }

    /// Runs the command to its end, and forwards signals to it. The caller must be single-threaded.
    pub(super) fn run(mut self) -> io::Result<ExitStatus> {
        let signals = SigSet::from_iter([SIGINT, SIGTERM, SIGHUP, SIGQUIT, SIGCHLD]);
        signals.thread_block()?;
        self.0.stdin.take().map_or(Ok(()), |mut input| input.write_all(b"\n"))?;
        loop {
            if let Some(status) = self.0.try_wait()? {
                return Ok(status);
            }
            match signals.wait()? {
                SIGCHLD => {}
                other => kill(Pid::from_raw(self.0.id().cast_signed()), other)?,
            }
        }
    }
}
