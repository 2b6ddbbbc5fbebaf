//! The startup gate: a FIFO on which a container's main process blocks until its disk is mounted.

use std::fs::{self, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

use nix::errno::Errno;
use nix::libc::O_NONBLOCK;
use nix::sys::stat::Mode;
use nix::unistd::mkfifo;

use crate::nodes::node::Launch;

/// Exit code of the wrapper script if it does not read `open` from the FIFO.
const GATE_FAILURE: &str = "125";

/// Wrapper script that waits for `open` on the FIFO, then execs the node's program, which keeps the
/// pid and inherits only PATH. Arguments: the FIFO, the log file or an empty string, `NAME=value`
/// pairs, the command.
const WAIT_AND_EXEC: &str = "\
word=
read -r word <\"$1\"
[ \"$word\" = open ] || exit GATE_FAILURE
[ -z \"$2\" ] || exec >>\"$2\" 2>&1
shift 2
exec env -i \"PATH=$PATH\" \"$@\"";

/// Returns the entrypoint that runs `launch` once `gate` opens, and appends its output to `log`.
pub(super) fn command(gate: &Path, log: Option<&Path>, launch: &Launch) -> Vec<String> {
    let script = WAIT_AND_EXEC.replace("GATE_FAILURE", GATE_FAILURE);
    let files = [gate, log.unwrap_or(Path::new(""))].map(|file| file.display().to_string());
    ["sh".into(), "-c".into(), script, "sh".into()]
        .into_iter()
        .chain(files)
        .chain(launch.env.iter().map(|(name, value)| format!("{name}={value}")))
        .chain(launch.argv.iter().cloned())
        .collect()
}

/// Closes the gate by recreating the FIFO.
pub(super) fn close(gate: &Path) -> io::Result<()> {
    match fs::remove_file(gate) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    Ok(mkfifo(gate, Mode::S_IRUSR | Mode::S_IWUSR)?)
}

/// Releases the process that waits at the gate. Returns false if the FIFO has no reader.
pub(super) fn try_open(gate: &Path) -> io::Result<bool> {
    // Without O_NONBLOCK, this could block forever waiting for a reader.
    match OpenOptions::new().write(true).custom_flags(O_NONBLOCK).open(gate) {
        Ok(mut gate) => gate.write_all(b"open\n").map(|()| true),
        Err(error) if error.raw_os_error() == Some(Errno::ENXIO as i32) => Ok(false),
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use std::process::{Command, Stdio};
    use std::time::{Duration, Instant};

    use super::*;

    #[test]
    fn program_starts_after_gate_opens_and_keeps_pid() {
        let dir = tempfile::tempdir().unwrap();
        let (gate, log) = (dir.path().join("gate"), dir.path().join("log"));
        close(&gate).unwrap();
        let mut launch = Launch::new(["sh", "-c", "echo $$ \"$A\" \"$HOME\"; echo e >&2; exit 7"]);
        launch.env.insert("A".into(), "x  y".into());
        let command = command(&gate, Some(&log), &launch);
        let mut child =
            Command::new(&command[0]).args(&command[1..]).stdin(Stdio::null()).spawn().unwrap();
        assert!(!log.exists());
        let started_at = Instant::now();
        while !try_open(&gate).unwrap() {
            assert!(
                started_at.elapsed() < Duration::from_secs(10),
                "the script never opened the FIFO"
            );
            std::thread::sleep(Duration::from_millis(2));
        }
        assert_eq!(child.wait().unwrap().code(), Some(7));
        let log = fs::read_to_string(log).unwrap();
        assert_eq!(log, format!("{} x  y \ne\n", child.id()));
    }

    #[test]
    fn opening_gate_without_reader_returns_false() {
        let dir = tempfile::tempdir().unwrap();
        let gate = dir.path().join("gate");
        close(&gate).unwrap();
        close(&gate).unwrap();
        assert!(!try_open(&gate).unwrap());
        assert!(try_open(&dir.path().join("none")).is_err());
    }
}
