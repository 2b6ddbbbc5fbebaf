//! Writes a Docker build context as a tar archive.

use std::fs::File;
use std::io::{self, Seek as _};
use std::path::{Path, PathBuf};

use tar::{Builder, EntryType, Header, HeaderMode};

/// An entry of a build context. The first field is its name in the archive.
#[derive(Clone, Debug)]
pub(super) enum Entry<'a> {
    /// A file with the given contents.
    Text(&'a str, &'a str),
    /// An executable, copied from the given path.
    Program(&'a str, &'a Path),
    /// The files in the given directory.
    Directory(&'a str, &'a Path),
}

/// Writes the context to an unnamed temporary file.
pub(super) fn write(entries: &[Entry<'_>]) -> io::Result<File> {
    let mut tar = Builder::new(tempfile::tempfile()?);
    // Make the archive reproducible regardless of file ownership.
    tar.mode(HeaderMode::Deterministic);
    for entry in entries {
        match entry {
            Entry::Text(name, text) => {
                let mut header = Header::new_gnu();
                header.set_entry_type(EntryType::Regular);
                header.set_mode(0o644);
                header.set_size(text.len() as u64);
                tar.append_data(&mut header, name, text.as_bytes())?;
            }
            Entry::Program(name, path) => {
                let mut file = File::open(path)?;
                let mut header = Header::new_gnu();
                header.set_entry_type(EntryType::Regular);
                header.set_mode(0o755);
                header.set_size(file.metadata()?.len());
                tar.append_data(&mut header, name, &mut file)?;
            }
            Entry::Directory(name, dir) => {
                for path in files_of(dir)? {
                    let file_name = path.file_name().unwrap_or_default();
                    tar.append_path_with_name(&path, Path::new(name).join(file_name))?;
                }
            }
        }
    }
    let mut file = tar.into_inner()?;
    file.rewind()?;
    Ok(file)
}

/// Lists the files in a directory, sorted. Follows symlinks and skips subdirectories.
pub(super) fn files_of(dir: &Path) -> io::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in std::fs::read_dir(dir)? {
        let path = entry?.path();
        if path.is_file() {
            files.push(path);
        }
    }
    files.sort();
    Ok(files)
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::io::Read as _;

    use super::*;

    #[test]
    fn context_contains_entries_and_is_reproducible() {
        let dir = tempfile::tempdir().unwrap();
        for name in ["b.jar", "a.jar"] {
            fs::write(dir.path().join(name), name).unwrap();
        }
        fs::create_dir(dir.path().join("sub")).unwrap();
        std::os::unix::fs::symlink("a.jar", dir.path().join("link.jar")).unwrap();
        let entries = [Entry::Text("Dockerfile", "FROM x\n"), Entry::Directory("libs", dir.path())];
        let read = || {
            let mut bytes = Vec::new();
            write(&entries).unwrap().read_to_end(&mut bytes).unwrap();
            bytes
        };
        let bytes = read();
        assert_eq!(bytes, read());
        let mut tar = tar::Archive::new(&*bytes);
        let contents: Vec<(String, String)> = tar
            .entries()
            .unwrap()
            .map(|entry| {
                let mut entry = entry.unwrap();
                let mut text = String::new();
                entry.read_to_string(&mut text).unwrap();
                (entry.path().unwrap().display().to_string(), text)
            })
            .collect();
        let expected = [
            ("Dockerfile", "FROM x\n"),
            ("libs/a.jar", "a.jar"),
            ("libs/b.jar", "b.jar"),
            ("libs/link.jar", "a.jar"),
        ];
        assert_eq!(contents, expected.map(|(name, text)| (name.to_owned(), text.to_owned())));
    }

    #[test]
    fn missing_directory_is_an_error() {
        assert!(write(&[Entry::Directory("libs", Path::new("/no/such/dir"))]).is_err());
    }
}
