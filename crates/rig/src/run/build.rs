//! Identifies the software that a cluster runs.

use std::fs::File;
use std::path::PathBuf;
use std::{fmt, io};

use cluster::BackendError;
use cluster::docker::{Engine, ImageChoice, ensure_image};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use super::bring_up::prepare;
use crate::plan::ClusterPlan;
use crate::process::console::print_notice;
use crate::process::exit::Failure;

/// The version and the hash of the software under test.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Build {
    /// The system and its version, or both versions of an upgrade.
    pub version: String,
    /// The SHA-256 of the concatenated executables or jars. `None` if they are all in the image.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sha256: Option<String>,
    /// The ID of the container image.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image: Option<String>,
    #[serde(skip)]
    files: Vec<PathBuf>,
}

impl Build {
    /// Installs the software of `plan` if necessary, and hashes it. Blocks the thread, and must be
    /// called outside a runtime.
    ///
    /// # Errors
    /// Fails if the host cannot run the software.
    pub fn of(plan: &ClusterPlan) -> Result<Self, Failure> {
        let prepared = prepare(plan)?;
        let mut files = prepared.installation.files();
        files.extend(prepared.upgrade.iter().flat_map(|target| target.files()));
        let image = prepared.image.as_ref().map(image_id).transpose()?;
        Ok(Self { version: plan.label(), sha256: hash(&files)?, image, files })
    }

    /// Returns true if the files have been replaced since [`Build::of`]. Blocks the thread.
    pub fn has_changed(&self) -> bool {
        !hash(&self.files).is_ok_and(|now| now == self.sha256)
    }
}

impl fmt::Display for Build {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.version)?;
        self.sha256.iter().try_for_each(|hash| write!(f, ", sha256:{hash:.12}"))?;
        self.image.iter().try_for_each(|id| write!(f, ", image {id:.19}"))
    }
}

fn hash(files: &[PathBuf]) -> Result<Option<String>, Failure> {
    let mut hash = Sha256::new();
    for path in files {
        File::open(path).and_then(|mut file| io::copy(&mut file, &mut hash)).map_err(|error| {
            Failure::unavailable(format!("cannot read {}: {error}", path.display()))
        })?;
    }
    Ok((!files.is_empty()).then(|| format!("{:x}", hash.finalize())))
}

fn image_id(choice: &ImageChoice) -> Result<String, Failure> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime =
        runtime.map_err(|error| Failure::internal(format!("cannot start a runtime: {error}")))?;
    let engine = runtime.block_on(Engine::connect()).map_err(BackendError::from)?;
    Ok(runtime.block_on(ensure_image(&engine, choice, &print_notice))?.id)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn build_shows_the_hash_of_its_file_and_detects_a_rebuild() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "abc").unwrap();
        let files = vec![file.path().to_owned()];
        let build =
            Build { version: "x 1".into(), sha256: hash(&files).unwrap(), image: None, files };
        assert_eq!(build.to_string(), "x 1, sha256:ba7816bf8f01");
        assert!(!build.has_changed());
        std::fs::write(&file, "abd").unwrap();
        assert!(build.has_changed());
    }
}
