//! Copies or compresses a job's directory, or strips it down to its verdict.

use std::collections::BTreeMap;
use std::fs::{self, DirEntry, File};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt as _, symlink};
use std::path::Path;
use std::time::Instant;

/// The scenario of a reduced lane, in the directory of its run.
pub(crate) const SCENARIO_FILE: &str = "scenario.toml";
/// The files that [`strip`] keeps, for resuming and comparing nightlies and for repeating a run.
const SUMMARY_FILES: [&str; 5] =
    [SCENARIO_FILE, "entry.json", "test.json", "verdict.json", "output.log"];
/// The compression level. Level 3 is fast and reduces a history to about a tenth of its size.
const ZSTD_LEVEL: i32 = 3;
/// The unit of `st_blocks`.
const BLOCK_BYTES: u64 = 512;

/// Removes everything under `dir` except plans, verdicts and console output.
pub(crate) fn strip(dir: &Path) {
    strip_except(dir, &[]);
}

/// Like [`strip`], but keeps what a later checker needs.
pub(crate) fn strip_to_histories(dir: &Path) {
    strip_except(dir, &["history.jsonl", "history.jsonl.zst"]);
}

fn strip_except(dir: &Path, kept: &[&str]) {
    for entry in entries(dir) {
        if is_dir(&entry) {
            strip_except(&entry.path(), kept);
            // Ignore the error: a directory that still holds a summary file must stay.
            let _ = fs::remove_dir(entry.path());
        } else if is_artifact(&entry) && !kept.iter().any(|name| entry.file_name() == *name) {
            let _ = fs::remove_file(entry.path());
        }
    }
}

/// Copies the directory `from` to `to`, with hard links where possible. Symbolic links are not
/// followed.
pub(crate) fn copy_tree(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let (kind, source, target) = (entry.file_type()?, entry.path(), to.join(entry.file_name()));
        if kind.is_dir() {
            copy_tree(&source, &target)?;
        } else if kind.is_symlink() {
            symlink(fs::read_link(source)?, target)?;
        } else if kind.is_file() && fs::hard_link(&source, &target).is_err() {
            fs::copy(source, target)?;
        }
    }
    Ok(())
}

/// Returns the disk space that [`strip`] would free. Counts blocks, as disk images are sparse.
pub(crate) fn artifact_bytes(dir: &Path) -> u64 {
    // The kept rounds of a cluster share its logs through hard links.
    let (mut blocks_by_inode, mut pending) = (BTreeMap::new(), vec![dir.to_owned()]);
    while let Some(dir) = pending.pop() {
        for entry in entries(&dir) {
            if is_dir(&entry) {
                pending.push(entry.path());
            } else if is_artifact(&entry)
                && let Ok(file) = entry.metadata()
            {
                blocks_by_inode.insert((file.dev(), file.ino()), file.blocks());
            }
        }
    }
    blocks_by_inode.values().sum::<u64>() * BLOCK_BYTES
}

/// Compresses the history and the nodes' data of every run under `dir`. Node logs stay
/// uncompressed, because `explain` cites them by file and line.
///
/// # Errors
/// A file could not be compressed before `deadline`. It is left unchanged.
pub fn compress(dir: &Path, deadline: Option<Instant>) -> io::Result<()> {
    let mut subdirs = entries(dir).filter(is_dir).map(|entry| entry.path());
    if !dir.join("test.json").exists() {
        return subdirs.try_for_each(|subdir| compress(&subdir, deadline));
    }
    compress_file(dir, "history.jsonl", deadline)?;
    for node in subdirs {
        let image = node.join("data.img");
        if image.is_file() {
            // Archive the sparse disk image with tar, which skips its gigabytes of holes.
            write_compressed(&node.join("data.img.tar.zst"), deadline, |output| {
                let mut archive = tar::Builder::new(output);
                archive.append_path_with_name(&image, "data.img")?;
                archive.finish()
            })?;
            fs::remove_file(image)?;
        }
        let data = node.join("data");
        if data.is_dir() {
            write_compressed(&node.join("data.tar.zst"), deadline, |output| {
                let mut archive = tar::Builder::new(output);
                archive.follow_symlinks(false);
                archive.append_dir_all("data", &data)?;
                archive.finish()
            })?;
            fs::remove_dir_all(data)?;
        }
    }
    Ok(())
}

/// Replaces the file `name`, if it exists, with `name.zst`.
fn compress_file(dir: &Path, name: &str, deadline: Option<Instant>) -> io::Result<()> {
    let path = dir.join(name);
    if !path.is_file() {
        return Ok(());
    }
    write_compressed(&dir.join(format!("{name}.zst")), deadline, |output| {
        io::copy(&mut File::open(&path)?, output).map(drop)
    })?;
    fs::remove_file(path)
}

/// Creates the zstd file `path` atomically.
fn write_compressed(
    path: &Path,
    deadline: Option<Instant>,
    write: impl FnOnce(&mut dyn Write) -> io::Result<()>,
) -> io::Result<()> {
    let temporary = path.with_extension("zst.new");
    let result = File::create(&temporary).and_then(|file| {
        let mut encoder = zstd::Encoder::new(file, ZSTD_LEVEL)?;
        write(&mut Until { output: &mut encoder, deadline })?;
        encoder.finish()?;
        fs::rename(&temporary, path)
    });
    if result.is_err() {
        let _ = fs::remove_file(&temporary);
    }
    result
}

/// A writer that fails after a deadline.
struct Until<W> {
    output: W,
    deadline: Option<Instant>,
}

impl<W: Write> Write for Until<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.deadline.is_some_and(|deadline| Instant::now() >= deadline) {
            return Err(io::ErrorKind::TimedOut.into());
        }
        self.output.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.output.flush()
    }
}

fn entries(dir: &Path) -> impl Iterator<Item = DirEntry> {
    fs::read_dir(dir).into_iter().flatten().flatten()
}

/// Returns true if `entry` is a directory, without following symbolic links such as `latest`.
fn is_dir(entry: &DirEntry) -> bool {
    entry.file_type().is_ok_and(|kind| kind.is_dir())
}

fn is_artifact(entry: &DirEntry) -> bool {
    entry.file_type().is_ok_and(|kind| kind.is_file())
        && !SUMMARY_FILES.iter().any(|name| entry.file_name() == *name)
}

#[cfg(test)]
pub(crate) mod tests {
    use std::path::PathBuf;

    use super::*;

    pub(crate) fn stored_run(root: &Path, name: &str) -> PathBuf {
        let run = root.join(name);
        fs::create_dir_all(run.join("n1/data/t-0")).unwrap();
        for file in ["history.jsonl", "test.json", "verdict.json", "n1/data/t-0/0.log", "n1/log"] {
            fs::write(run.join(file), file).unwrap();
        }
        run
    }

    fn decompress(path: &Path) -> Vec<u8> {
        zstd::decode_all(File::open(path).unwrap()).unwrap()
    }

    #[test]
    fn run_and_rerun_are_compressed_without_loss() {
        let root = tempfile::tempdir().unwrap();
        let runs = ["queue/1", "rerun/queue/2"].map(|name| stored_run(root.path(), name));
        compress(root.path(), None).unwrap();
        for run in runs {
            assert_eq!(decompress(&run.join("history.jsonl.zst")), b"history.jsonl");
            assert!(!run.join("history.jsonl").exists() && !run.join("n1/data").exists());
            assert!(run.join("n1/log").exists());
            let data = decompress(&run.join("n1/data.tar.zst"));
            tar::Archive::new(data.as_slice()).unpack(run.join("n1")).unwrap();
            assert_eq!(fs::read(run.join("n1/data/t-0/0.log")).unwrap(), b"n1/data/t-0/0.log");
        }
    }

    #[test]
    fn hard_link_takes_no_further_space() {
        let root = tempfile::tempdir().unwrap();
        let bytes = artifact_bytes(&stored_run(root.path(), "a"));
        copy_tree(&root.path().join("a"), &root.path().join("linked")).unwrap();
        stored_run(root.path(), "b");
        assert_eq!(artifact_bytes(root.path()), 2 * bytes);
    }

    #[test]
    fn sparse_image_holes_are_not_counted_and_are_preserved_by_compression() {
        let root = tempfile::tempdir().unwrap();
        let run = stored_run(root.path(), "a");
        File::create(run.join("n1/data.img")).unwrap().set_len(8 << 20).unwrap();
        assert!(artifact_bytes(&run) < 1 << 20);
        compress(&run, None).unwrap();
        assert!(!run.join("n1/data.img").exists());
        let archive = decompress(&run.join("n1/data.img.tar.zst"));
        assert!(archive.len() < 1 << 20, "the holes were stored");
        tar::Archive::new(archive.as_slice()).unpack(run.join("n1")).unwrap();
        assert_eq!(fs::metadata(run.join("n1/data.img")).unwrap().len(), 8 << 20);
    }
}
