//! Reads the text files that users write.

use std::path::Path;
use std::{fs, io};

use super::exit::Failure;

/// Reads a user-edited text file, normalizing its encoding and line endings.
///
/// # Errors
/// Returns a bad-data error if the file cannot be read, or if a value in it is not text.
pub fn written_text(path: &Path) -> Result<String, Failure> {
    read(path).map_err(|error| Failure::bad_data(format!("{}: {error}", path.display())))
}

/// Like [`written_text`], with an error that does not name the file.
pub(crate) fn read(path: &Path) -> io::Result<String> {
    let text = encoding::decode_config(&fs::read(path)?).map_err(io::Error::other)?;
    Ok(text.replace("\r\n", "\n"))
}
