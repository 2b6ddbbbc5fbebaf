//! Runs subprocesses with a timeout.

use std::fs::File;
use std::io::{self, Read as _, Seek as _};
use std::process::{Child, Command, ExitStatus, Output, Stdio};
use std::thread;
use std::time::{Duration, Instant};

const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Runs `command` with an empty stdin and returns its output.
///
/// The output goes to temporary files. Reading two pipes would need threads, and the process must
/// be single-threaded to enter a user namespace later.
///
/// # Errors
/// Fails if the command cannot be run, or is killed for exceeding `deadline`.
pub fn output(command: &mut Command, deadline: Duration) -> Result<Output, String> {
    let name = command.get_program().to_string_lossy().into_owned();
    let run_error = |error: io::Error| format!("cannot run `{name}`: {error}");
    let (mut stdout, mut stderr) =
        (tempfile::tempfile().map_err(run_error)?, tempfile::tempfile().map_err(run_error)?);
    let mut child = command
        .stdin(Stdio::null())
        .stdout(stdout.try_clone().map_err(run_error)?)
        .stderr(stderr.try_clone().map_err(run_error)?)
        .spawn()
        .map_err(run_error)?;
    let status = wait(&mut child, deadline).map_err(|error| format!("`{name}`: {error}"))?;
    let (stdout, stderr) =
        (read(&mut stdout).map_err(run_error)?, read(&mut stderr).map_err(run_error)?);
    Ok(Output { status, stdout, stderr })
}

fn read(file: &mut File) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    file.rewind()?;
    file.read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Waits for `child` to exit. Kills it and returns an error after `deadline`.
pub(super) fn wait(child: &mut Child, deadline: Duration) -> Result<ExitStatus, String> {
    let started_at = Instant::now();
    loop {
        match child.try_wait() {
            Ok(Some(status)) => return Ok(status),
            Ok(None) if started_at.elapsed() < deadline => thread::sleep(POLL_INTERVAL),
            Ok(None) => {
                end(child);
                return Err(format!("killed after a timeout of {} s", deadline.as_secs()));
            }
            Err(error) => return Err(format!("cannot wait for the process: {error}")),
        }
    }
}

/// Kills and reaps `child`.
pub(super) fn end(child: &mut Child) {
    // Ignore an error: it means that the child has already exited.
    let _ = child.kill();
    let _ = child.wait();
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exit_code_and_output_are_captured() {
        let output = output(
            Command::new("sh").args(["-c", "echo out; echo err >&2; exit 3"]),
            Duration::from_secs(10),
        )
        .unwrap();
        assert_eq!(output.status.code(), Some(3));
        assert_eq!((output.stdout, output.stderr), (b"out\n".to_vec(), b"err\n".to_vec()));
    }

    #[test]
    fn program_is_killed_on_timeout() {
        let started_at = Instant::now();
        let error = output(Command::new("sleep").arg("60"), Duration::from_millis(50)).unwrap_err();
        assert!(error.contains("`sleep`") && error.contains("killed"), "{error}");
        assert!(started_at.elapsed() < Duration::from_secs(30));
    }

    #[test]
    fn error_names_missing_program() {
        let error = output(&mut Command::new("no-such-program"), Duration::from_secs(1));
        assert!(error.unwrap_err().contains("cannot run `no-such-program`"));
    }
}
