//! Writes a file whose name the user did not choose, without replacing another.

use std::fs::{self, File};
use std::io::{ErrorKind, Write as _};
use std::path::{Path, PathBuf};

use super::console::print_notice;
use super::exit::Failure;
use super::quoting::shell_path;

/// Writes `text` to `usual`, or if that has other contents, to the first free name of the form
/// `NAME-2.EXTENSION`. Returns the file that has the text.
///
/// # Errors
/// Returns a usage failure if the file cannot be created.
pub fn write_new(usual: &Path, text: &str) -> Result<PathBuf, Failure> {
    let (mut path, mut number) = (usual.to_owned(), 1);
    loop {
        match File::create_new(&path).and_then(|mut file| file.write_all(text.as_bytes())) {
            Ok(()) => break,
            Err(error) if error.kind() != ErrorKind::AlreadyExists => {
                return Err(Failure::usage(format!("cannot write {}: {error}", path.display())));
            }
            Err(_) if path.is_file() && fs::read(&path).is_ok_and(|it| it == text.as_bytes()) => {
                break;
            }
            Err(_) => number += 1,
        }
        let mut name = usual.file_stem().unwrap_or_default().to_owned();
        name.push(format!("-{number}."));
        name.push(usual.extension().unwrap_or_default());
        path.set_file_name(name);
    }
    if number > 1 {
        print_notice(&format!("{} exists; writing {}", shell_path(usual), shell_path(&path)));
    }
    Ok(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_contents_get_the_next_name_and_equal_ones_the_same() {
        let dir = tempfile::tempdir().unwrap();
        let usual = dir.path().join("a.b.toml");
        let texts = ["mine", "second", "third", "second"];
        let written = texts.map(|text| write_new(&usual, text).unwrap());
        let names = ["a.b.toml", "a.b-2.toml", "a.b-3.toml", "a.b-2.toml"];
        assert_eq!(written, names.map(|name| dir.path().join(name)));
        assert_eq!(written.map(|path| fs::read_to_string(path).unwrap()), texts);
    }
}
