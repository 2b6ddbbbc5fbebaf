//! Reads the small text files that client properties name.

use std::fs::File;
use std::io::Read as _;
use std::path::Path;

/// Size limit of a JAAS file, a token or a token response.
pub(super) const MAX_BYTES: usize = 1 << 20;

pub(super) fn read(path: &Path) -> Result<String, String> {
    let mut bytes = Vec::new();
    File::open(path)
        .and_then(|file| file.take(MAX_BYTES as u64 + 1).read_to_end(&mut bytes))
        .map_err(|error| error.to_string())
        .and_then(|_| decode(&bytes))
        .map_err(|reason| format!("cannot read {}: {reason}", path.display()))
}

/// Returns text that may have escapes, which the caller must reject in a credential.
pub(super) fn decode(bytes: &[u8]) -> Result<String, String> {
    if bytes.len() > MAX_BYTES {
        return Err("it is larger than 1 MiB".to_owned());
    }
    Ok(encoding::decode(bytes))
}
