//! The files and commands of one auxiliary node.

use std::collections::BTreeMap;
use std::fmt;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Read as _, Seek as _, SeekFrom, Write as _};
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};

use super::definition::{CommandLine, NodeDefinition};
use crate::nodes::auxiliary_launch::AuxiliaryLaunch;
use crate::nodes::node::NodeName;
use crate::nodes::node_logs::log_excerpt::excerpt;
use crate::nodes::private_files;
use crate::shared::text::placeholders::Syntax;

/// Appended to a line of a log that its process did not finish.
pub const INCOMPLETE_LINE: &str = " [incomplete line]";
/// Prefix of the placeholders for the addresses of services.
pub const SERVICE_PREFIX: &str = "services.";
/// The placeholder for the URL of an application's schema registry.
pub const SCHEMA_REGISTRY: &str = "schema-registry";
/// The placeholders that every auxiliary node has, besides those in [`AuxiliarySpec::values`].
pub const NODE_PLACEHOLDERS: [&str; 7] =
    ["bootstrap", "first-address", "address", "data-dir", "config-dir", "log-dir", "shared-dir"];
/// The part of a log in which an excerpt is searched.
const TAIL_BYTES: u64 = 64 * 1024;

/// An auxiliary node that has no address yet.
#[derive(Clone)]
pub struct AuxiliarySpec {
    pub name: NodeName,
    pub definition: NodeDefinition,
    /// The directory of the file that declares the node.
    pub work_dir: PathBuf,
    /// The contents of the definition's templates.
    pub files: BTreeMap<PathBuf, String>,
    /// The values of placeholders.
    pub values: BTreeMap<String, String>,
    /// The host directories that those values refer to.
    pub read_only: Vec<PathBuf>,
}

impl AuxiliarySpec {
    /// Returns the node's templates, variables and commands, each with its name.
    pub(crate) fn configs(&self) -> impl Iterator<Item = (String, String)> {
        let files =
            self.files.iter().map(|(name, text)| (name.display().to_string(), text.clone()));
        let commands = self.definition.commands().map(|it| ("command".to_owned(), it.0.join(" ")));
        files.chain(self.definition.env.clone()).chain(commands)
    }
}

/// Omits the environment, which may hold credentials.
impl fmt::Debug for AuxiliarySpec {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.name, formatter)
    }
}

/// An instance of an application, or a service.
#[derive(Clone, Debug)]
pub struct AuxiliaryNode {
    pub name: NodeName,
    pub address: Ipv4Addr,
    /// Absolute path of the directory that contains `config`, `data` and `logs`.
    pub dir: PathBuf,
    spec: AuxiliarySpec,
}

impl AuxiliaryNode {
    /// Returns the source address with which a broker's proxy forwards this node's connections. It
    /// is a loopback address of its own, so that the broker can still distinguish the instances.
    pub(crate) const fn proxied_address(&self) -> Ipv4Addr {
        let [.., subnet, host] = self.address.octets();
        Ipv4Addr::new(127, 1, subnet, host)
    }

    /// Returns true if a broker reports this node's clients with `client_host`. Kafka formats it as
    /// `NAME/ADDRESS`, usually without the name.
    pub fn is_client_host(&self, client_host: &str) -> bool {
        let address = client_host.rsplit('/').next().unwrap_or_default().parse::<Ipv4Addr>();
        address.is_ok_and(|it| it == self.address || it == self.proxied_address())
    }

    /// Places the node under `run_dir`. `shared` has the values of the cluster's placeholders.
    pub(super) fn new(
        spec: AuxiliarySpec,
        address: Ipv4Addr,
        run_dir: &Path,
        shared: &BTreeMap<String, String>,
    ) -> Self {
        let (name, dir) = (spec.name, run_dir.join(spec.name.to_string()));
        let mut node = Self { name, address, dir, spec };
        let [config, data, logs, shared_dir] =
            node.directories().map(|dir| dir.display().to_string());
        let own = [
            ("address", address.to_string()),
            ("config-dir", config),
            ("data-dir", data),
            ("log-dir", logs),
            ("shared-dir", shared_dir),
        ];
        if let Some(url) = node.spec.values.get_mut(SCHEMA_REGISTRY) {
            *url = Syntax::BRACES.expand(url, |name| shared.get(name));
        }
        node.spec.values.extend(shared.clone());
        node.spec.values.extend(own.map(|(name, value)| (name.to_owned(), value)));
        node
    }

    pub(crate) const fn definition(&self) -> &NodeDefinition {
        &self.spec.definition
    }

    /// Returns the node's own directories, and the one that all auxiliary nodes share.
    fn directories(&self) -> [PathBuf; 4] {
        let parent = private_files::parent_of_originals(&self.dir);
        let [config, logs] = ["config", "logs"].map(|name| parent.join(name));
        [config, self.dir.join("data"), logs, self.dir.with_file_name("shared").join("data")]
    }

    /// Returns the file that collects stdout across restarts.
    pub fn stdout_log(&self) -> PathBuf {
        private_files::parent_of_originals(&self.dir).join("logs/stdout.log")
    }

    /// Returns the files for stdout and stderr whose names start with `prefix`.
    pub(super) fn logs(&self, prefix: &str) -> [PathBuf; 2] {
        let parent = private_files::parent_of_originals(&self.dir);
        ["stdout", "stderr"].map(|stream| parent.join(format!("logs/{prefix}{stream}.log")))
    }

    /// Returns the end of the node's output. Starts with a line break, to follow a message.
    pub fn log_tail(&self) -> String {
        private_files::update_copies(&self.dir);
        let tails = self.logs("").map(|path| {
            let lines = indented_excerpt(&self.hide_secrets(&read_tail(&path).unwrap_or_default()));
            let stored = self.dir.join("logs").join(path.file_name()?);
            (!lines.is_empty()).then(|| format!("\nlast lines of {}:{lines}", stored.display()))
        });
        let tails: String = tails.into_iter().flatten().collect();
        if tails.is_empty() { format!("\n{} has printed nothing", self.name) } else { tails }
    }

    pub(super) fn expand(&self, text: &str) -> String {
        Syntax::BRACES.expand(text, |name| self.spec.values.get(name))
    }

    /// Creates the node's directories and renders its templates.
    pub(super) fn write_files(&self) -> io::Result<()> {
        let directories = self.directories();
        directories.iter().try_for_each(fs::create_dir_all)?;
        for (name, text) in &self.spec.files {
            let path = directories[0].join(name);
            fs::create_dir_all(path.with_file_name(""))?;
            fs::write(path, self.expand(text))?;
        }
        Ok(())
    }

    /// Describes a process that runs `command`, and makes `logs` ready for its output.
    pub(super) fn launch(
        &self,
        command: Option<&CommandLine>,
        logs: [PathBuf; 2],
    ) -> io::Result<AuxiliaryLaunch> {
        logs.iter().try_for_each(|log| end_last_line(log))?;
        // Python buffers its output to a file, and a kill would discard the end of the log.
        let mut env = BTreeMap::from([("PYTHONUNBUFFERED".to_owned(), "1".to_owned())]);
        let declared = self.definition().env.iter();
        env.extend(declared.map(|(name, value)| (name.clone(), self.expand(value))));
        Ok(AuxiliaryLaunch {
            argv: command.iter().flat_map(|it| &it.0).map(|word| self.expand(word)).collect(),
            image: self.definition().image.clone(),
            env,
            work_dir: self.spec.work_dir.clone(),
            writable: self.directories(),
            private_dir: private_files::root(&self.dir),
            read_only: self.spec.read_only.clone(),
            logs,
            drops_root: self.name.service_name().is_some(),
        })
    }

    /// Masks the cluster's credentials in something that the node has printed.
    pub fn hide_secrets(&self, text: &str) -> String {
        private_files::hide_secrets(&self.dir, text)
    }
}

/// Returns the most informative lines of `output`, each after a line break.
pub(super) fn indented_excerpt(output: &str) -> String {
    excerpt(output).into_iter().flat_map(|line| ["\n  ", line]).collect()
}

fn read_tail(path: &Path) -> io::Result<String> {
    let (mut file, mut bytes) = (File::open(path)?, Vec::new());
    file.seek(SeekFrom::Start(file.metadata()?.len().saturating_sub(TAIL_BYTES)))?;
    file.take(TAIL_BYTES).read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// Creates `log` if necessary, and marks an unfinished last line. The next process would otherwise
/// continue it, and the two halves could read as a record ID that was never printed.
fn end_last_line(log: &Path) -> io::Result<()> {
    let mut file = OpenOptions::new().create(true).append(true).read(true).open(log)?;
    let mut last = *b"\n";
    if file.metadata()?.len() > 0 {
        file.seek(SeekFrom::End(-1))?;
        file.read_exact(&mut last)?;
    }
    if last == *b"\n" { Ok(()) } else { file.write_all(format!("{INCOMPLETE_LINE}\n").as_bytes()) }
}
