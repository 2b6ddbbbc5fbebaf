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
    /// The directory of mode 0700 that has some of those, if the cluster has credentials.
    pub(crate) private_dir: Option<PathBuf>,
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
        let mut command = Vec::from(["/bin/sh", "-c", INIT, "highwater"].map(str::to_owned));
        let pairs = self.unusual_variables().map(|(alias, _)| format!(r#""${alias}" "#));
        let pairs: String = pairs.collect();
        if !pairs.is_empty() {
            let script = format!(r#"exec env {pairs}"$@""#);
            command.extend(["/bin/sh", "-c", &script, "highwater"].map(str::to_owned));
        }
        [command, argv.to_vec()].concat()
    }

    /// Returns the variables to start [`Self::under_init`] with.
    pub(crate) fn environment(&self) -> impl Iterator<Item = (String, String)> {
        self.env.clone().into_iter().chain(self.unusual_variables())
    }

    /// Some shells remove the variables whose names they cannot expand, such as `group.id`. Returns
    /// an ordinary variable with `NAME=VALUE` for each, since other users could read an argument.
    fn unusual_variables(&self) -> impl Iterator<Item = (String, String)> {
        let is_name = |name: &str| name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
        let others = self.env.iter().filter(move |(name, _)| !is_name(name)).enumerate();
        others.map(|(at, (name, value))| (format!("HIGHWATER_ENV_{at}"), format!("{name}={value}")))
    }
}
