//! A second execution of this command, which starts only if it is needed.

use std::io::{self, Write as _};
use std::process::{Child, ExitStatus};

use nix::sys::signal::Signal::{SIGCHLD, SIGHUP, SIGINT, SIGQUIT, SIGTERM};
use nix::sys::signal::{SigSet, kill};
use nix::unistd::Pid;

use crate::cli::standby::{Trigger, standby};

pub(super) struct Repetition(Child);

impl Repetition {
    /// Prepares this command with one more argument.
    pub(super) fn prepare(argument: &str) -> io::Result<Self> {
        standby(Trigger::Line)?.args(std::env::args_os().skip(1)).arg(argument).spawn().map(Self)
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
