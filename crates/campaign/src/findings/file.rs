//! Stores the register in `results/nightly/findings.json`.

use std::fs::{self, File};
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use nix::fcntl::{Flock, FlockArg};
use rig::process::exit::Failure;
use rig::store::write_json;

use super::register::Register;
use crate::migrate::FINDINGS;
use crate::stored_file;

fn path(results: &Path) -> PathBuf {
    results.join(Register::FILE)
}

impl Register {
    /// The file, relative to the results directory.
    pub(crate) const FILE: &str = "nightly/findings.json";

    /// Reads the register of `results`, which is empty before the first night.
    ///
    /// # Errors
    /// Fails if the file is damaged or of a newer format. Starting over would drop every acceptance.
    pub fn read(results: &Path) -> Result<Self, Failure> {
        stored_file::read_or_default(FINDINGS, &path(results))
    }

    /// Like [`Self::read`], but fails without any night. A wrong path must not look like a clean record.
    pub fn read_existing(results: &Path) -> Result<Self, Failure> {
        if !results.join("nightly").is_dir() {
            return Err(Failure::usage(format!(
                "{} has no nights; give --results the directory that contains `nightly`",
                results.display()
            )));
        }
        Self::read(results)
    }

    /// Applies `change` to the stored register, unless it fails. The register has a lock of its own, so
    /// that a finding can be accepted while a night runs.
    pub fn update<T>(
        results: &Path,
        change: impl FnOnce(&mut Self) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let path = path(results);
        let lock = path.with_extension("lock");
        let locked = || -> anyhow::Result<Flock<File>> {
            fs::create_dir_all(results.join("nightly"))?;
            Ok(Flock::lock(File::create(&lock)?, FlockArg::LockExclusive).map_err(|it| it.1)?)
        };
        let _lock = locked().with_context(|| format!("cannot lock {}", lock.display()))?;
        let mut register = Self::read(results)?;
        let result = change(&mut register)?;
        write_json(&path, &FINDINGS.stamp(&register))?;
        Ok(result)
    }
}
