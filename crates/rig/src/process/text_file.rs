//! Reads the text files that users write.

use std::fs;
use std::path::Path;

use super::exit::Failure;

/// Reads a user-edited text file, normalizing its encoding and line endings.
///
/// # Errors
/// Returns a bad-data error if the file cannot be read.
pub fn written_text(path: &Path) -> Result<String, Failure> {
    let bytes = fs::read(path)
        .map_err(|error| Failure::bad_data(format!("{}: {error}", path.display())))?;
    Ok(import::decode(&bytes).replace("\r\n", "\n"))
}
