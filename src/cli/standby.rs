//! Prepares another execution of this program, which starts only if it is needed.
//!
//! A process cannot leave the namespaces of its first run, cannot start a child once that has ended, and
//! cannot act on its own death. A shell is therefore started beforehand, and waits for its input.

use std::io;
use std::os::unix::process::CommandExt as _;
use std::process::{Command, Stdio};

/// What makes the shell execute the program. It exits in the other case.
#[derive(Clone, Copy)]
pub(super) enum Trigger {
    Line,
    /// Its input closes without a line, as when this process dies.
    EndOfInput,
}

/// Returns the shell's command, to which the caller adds the program's arguments.
pub(super) fn standby(trigger: Trigger) -> io::Result<Command> {
    let script = match trigger {
        Trigger::Line => r#"read -r _ && exec "$0" "$@""#,
        Trigger::EndOfInput => r#"read -r _ || exec "$0" "$@""#,
    };
    let mut shell = Command::new("/bin/sh");
    shell.args(["-c", script]).arg(std::env::current_exe()?);
    // A signal for this process group, such as Ctrl-C, must not reach it.
    shell.stdin(Stdio::piped()).process_group(0);
    Ok(shell)
}
