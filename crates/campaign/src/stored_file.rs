//! Reads a stored JSON file of any format up to the current one.
//!
//! A killed campaign or a partial copy leaves missing and damaged files, and many readers go on without
//! those. A file of a newer format is intact, so going on would hide its results or overwrite them.
//! Every function here fails for one.

use std::path::Path;
use std::{fs, io};

use history::format::{Format, FormatError};
use rig::process::exit::Failure;
use serde::de::DeserializeOwned;

/// The state of a stored file.
pub enum Stored<T> {
    Missing,
    /// The reason names the file.
    Damaged(String),
    Intact(T),
}

/// Reads the file at `path`.
///
/// # Errors
/// The file has a newer format.
pub fn open<T: DeserializeOwned>(format: Format, path: &Path) -> Result<Stored<T>, Failure> {
    let name = path.display();
    let json = match fs::read(path) {
        Ok(json) => json,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Stored::Missing),
        Err(error) => return Ok(Stored::Damaged(format!("cannot read {name}: {error}"))),
    };
    match format.parse(&json) {
        Ok(content) => Ok(Stored::Intact(content)),
        Err(error @ FormatError::Newer { .. }) => {
            Err(Failure::bad_data(format!("{name}: {error}")))
        }
        Err(error) => {
            Ok(Stored::Damaged(format!("{name} is broken: {}", with_line::<T>(&error, &json))))
        }
    }
}

/// Describes `error` with its line in `json`, which users may have edited. An upgraded value has no
/// lines, so this looks for the same error in the text.
fn with_line<T: DeserializeOwned>(error: &FormatError, json: &[u8]) -> String {
    let reason = error.to_string();
    let located = serde_json::from_slice::<T>(json).err().map(|it| it.to_string());
    located.filter(|it| it.starts_with(&reason)).unwrap_or(reason)
}

/// Like [`open`], but also fails for a missing or damaged file.
pub fn read<T: DeserializeOwned>(format: Format, path: &Path) -> Result<T, Failure> {
    match open(format, path)? {
        Stored::Missing => Err(Failure::bad_data(format!("{} does not exist", path.display()))),
        Stored::Damaged(reason) => Err(Failure::bad_data(reason)),
        Stored::Intact(content) => Ok(content),
    }
}

/// Like [`read`], but a missing file is an empty one.
pub(crate) fn read_or_default<T: DeserializeOwned + Default>(
    format: Format,
    path: &Path,
) -> Result<T, Failure> {
    if path.exists() { read(format, path) } else { Ok(T::default()) }
}

/// Like [`open`], but returns `None` for a missing or damaged file.
pub fn read_if_intact<T: DeserializeOwned>(
    format: Format,
    path: &Path,
) -> Result<Option<T>, Failure> {
    Ok(match open(format, path)? {
        Stored::Missing | Stored::Damaged(_) => None,
        Stored::Intact(content) => Some(content),
    })
}
