//! Builds the JVM agent that implements failpoints, and adds it to a node.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use std::{fs, io};

use super::program::{Compiled, JavaProgram, ProgramError};
use super::{bounded, cache};
use crate::nodes::node::NodeSpec;

const PROGRAM: JavaProgram = JavaProgram {
    name: "failpoint-agent",
    pom: include_str!("../../../agent/pom.xml"),
    sources: &[
        ("Agent.java", include_str!("../../../agent/Agent.java")),
        ("Failpoint.java", include_str!("../../../agent/Failpoint.java")),
        ("Instrumenter.java", include_str!("../../../agent/Instrumenter.java")),
        ("Method.java", include_str!("../../../agent/Method.java")),
    ],
};
/// The version in the cache. One build serves every Kafka release.
const VERSION: &str = "1.0.0";
const AGENT_JAR: &str = "agent.jar";
const ASM_JAR: &str = "asm.jar";
const JAR_TIMEOUT: Duration = Duration::from_secs(60);

/// The agent's jars in the cache.
#[derive(Clone, Debug)]
pub struct FailpointAgent {
    jar: PathBuf,
    asm: PathBuf,
}

impl FailpointAgent {
    /// Finds the agent in the cache, building it on first use. Blocks.
    pub fn resolve(progress: &mut dyn FnMut(&str)) -> Result<Self, ProgramError> {
        let compiled = PROGRAM.compiled(VERSION, progress)?;
        let asm = compiled.jars.first().cloned();
        let asm = asm.ok_or_else(|| io::Error::other("the ASM jar is missing"))?;
        let manifest = format!(
            "Premain-Class: highwater.agent.Agent\nCan-Retransform-Classes: true\nClass-Path: {ASM_JAR}\n"
        );
        let jar = agent_jar(&compiled, &manifest, progress)?;
        Ok(Self { jar, asm })
    }

    /// Copies the agent to the node's directory, which the node can read on every backend.
    pub(super) fn install(&self, node: &NodeSpec) -> io::Result<()> {
        let dir = node.failpoints_dir();
        fs::create_dir_all(&dir)?;
        fs::copy(&self.jar, dir.join(AGENT_JAR))?;
        fs::copy(&self.asm, dir.join(ASM_JAR)).map(drop)
    }

    pub(super) fn jvm_flag(node: &NodeSpec) -> String {
        let dir = node.failpoints_dir();
        // The JVM ends the jar's path at the first `=`, which a node's directory may contain. A node
        // runs in that directory.
        let relative = dir.strip_prefix(&node.dir).unwrap_or(&dir);
        format!("-javaagent:{}={}", relative.join(AGENT_JAR).display(), dir.display())
    }
}

/// Returns the cached jar of an agent, and creates it with the manifest `attributes` on first use.
pub(super) fn agent_jar(
    compiled: &Compiled,
    attributes: &str,
    progress: &mut dyn FnMut(&str),
) -> Result<PathBuf, ProgramError> {
    let jar = compiled.classes.with_extension("jar");
    if !jar.is_file() {
        let cache = cache::dir().map_err(io::Error::other)?;
        let _lock = cache::lock(&cache, progress).map_err(io::Error::other)?;
        let scratch = cache::scratch_dir(&cache)?;
        fs::rename(package(compiled, attributes, scratch.path())?, &jar)?;
    }
    Ok(jar)
}

fn package(compiled: &Compiled, attributes: &str, dir: &Path) -> Result<PathBuf, ProgramError> {
    let Compiled { java, classes, .. } = compiled;
    let (jar, manifest) = (dir.join(AGENT_JAR), dir.join("manifest"));
    fs::write(&manifest, attributes)?;
    let mut command = Command::new(java);
    command.args(["-m", "jdk.jartool/sun.tools.jar.Main", "--create", "--file"]).arg(&jar);
    command.arg("--manifest").arg(manifest).arg("-C").arg(classes).arg(".");
    let output = bounded::output(&mut command, JAR_TIMEOUT).map_err(ProgramError::Compile)?;
    if !output.status.success() {
        let printed = [output.stdout, output.stderr].concat();
        return Err(ProgramError::Compile(String::from_utf8_lossy(&printed).trim().to_owned()));
    }
    Ok(jar)
}
