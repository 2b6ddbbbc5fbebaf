//! A process of an auxiliary node, as a backend starts it.

use std::collections::BTreeMap;
use std::path::PathBuf;

/// The shell script that is pid 1 of an auxiliary process's pid namespace.
///
/// The kernel discards a SIGTERM for a pid 1 without a handler, so a user's program cannot have
/// that pid. The script sends the first SIGTERM to every process in the namespace, as systemd does,
/// and waits for all of them. Otherwise it exits with the program, which kills the others.
///
/// `kill -1` must never run outside a pid namespace of its own, hence the first line.
const INIT: &str = r#"[ "$$" = 1 ] || exit 125
stopping=
trap 'stopping=1' TERM
"$@" &
child=$!
[ -n "$stopping" ] || wait "$child"
code=$?
[ -n "$stopping" ] || exit "$code"
trap '' TERM
kill -TERM -1 2>/dev/null
wait "$child"
code=$?
while kill -0 -1 2>/dev/null; do sleep 0.1 2>/dev/null; done
exit "$code""#;

/// The command, environment and files of one process.
#[derive(Clone, Debug)]
pub struct AuxiliaryLaunch {
    /// Empty for the image's own command.
    pub(crate) argv: Vec<String>,
    /// `None` runs the command on the host.
    pub(crate) image: Option<String>,
    /// Added to the environment of the image, or of the rig.
    pub(crate) env: BTreeMap<String, String>,
    /// The working directory on the host. A container keeps that of its image.
    pub(crate) work_dir: PathBuf,
    /// The directories that the process may write to.
    pub(crate) writable: [PathBuf; 4],
    /// Other host directories that a container can read.
    pub(crate) read_only: Vec<PathBuf>,
    /// The existing files to which stdout and stderr are appended.
    pub(crate) logs: [PathBuf; 2],
    /// True if a host process must not run as root.
    pub(crate) drops_root: bool,
}

impl AuxiliaryLaunch {
    /// Returns the command that runs `argv` under the init script.
    pub(crate) fn under_init(&self, argv: &[String]) -> Vec<String> {
        // Some shells remove the variables whose names they cannot expand, such as `group.id`.
        let is_name = |name: &str| name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
        let others = self.env.iter().filter(|(name, _)| !is_name(name));
        let pairs: Vec<String> = others.map(|(name, value)| format!("{name}={value}")).collect();
        let mut command = Vec::from(["/bin/sh", "-c", INIT, "highwater"].map(str::to_owned));
        command.extend((!pairs.is_empty()).then(|| "env".to_owned()));
        [command, pairs, argv.to_vec()].concat()
    }
}
