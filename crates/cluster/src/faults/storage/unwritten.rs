//! Asks the file system whether the end of an appended file has never reached the disk.
//!
//! ext4, XFS and Btrfs allocate a block only when they write it back, whichever system call the program
//! uses to sync. The converse does not hold: the kernel also writes back by itself, by default after 30 s.
//!
//! A dirty page is no such evidence. A truncation dirties the new last page, although what remains of it
//! may have been synced. Btrfs also allocates that block again, so only an earlier one counts. Whatever
//! follows it was appended since the last sync.

use std::fs::File;
use std::io;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::MetadataExt as _;

const FIEMAP_EXTENT_DELALLOC: u32 = 4;

/// `struct fiemap`, with room for one `struct fiemap_extent`.
#[derive(Default)]
#[repr(C)]
struct Mapping {
    start: u64,
    length: u64,
    _flags: u32,
    mapped_extents: u32,
    extent_count: u32,
    _reserved: u32,
    _extent_positions: [u64; 5],
    extent_flags: u32,
    _extent_reserved: [u32; 3],
}

mod ioctl {
    // The request's size excludes the extents.
    nix::ioctl_readwrite_bad!(fiemap, nix::request_code_readwrite!(b'f', 11, 32), super::Mapping);
}

/// Returns true if the last byte of `file` was appended after its last sync. Returns false if that is
/// unknown, as it is for a file of one block.
///
/// # Errors
/// Fails if the file system cannot map a file's blocks, as a `tmpfs` cannot.
pub(super) fn ends_unwritten(file: &File) -> io::Result<bool> {
    let metadata = file.metadata()?;
    let Some(start) = metadata.len().checked_sub(metadata.blksize() + 1) else { return Ok(false) };
    let mut mapping = Mapping { start, length: 1, extent_count: 1, ..Mapping::default() };
    #[expect(unsafe_code, reason = "FS_IOC_FIEMAP has no safe wrapper")]
    // SAFETY: `mapping` has the kernel's layout, and room for the one extent that it asks for.
    unsafe { ioctl::fiemap(file.as_raw_fd(), &raw mut mapping) }?;
    Ok(mapping.mapped_extents == 1 && mapping.extent_flags & FIEMAP_EXTENT_DELALLOC != 0)
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use nix::sys::statfs::{EXT4_SUPER_MAGIC, fstatfs};

    use super::*;

    #[test]
    fn only_an_append_since_the_last_sync_is_unwritten() {
        let mut file = tempfile::tempfile().unwrap();
        let is_unwritten = |file: &File| ends_unwritten(file).unwrap_or(false);
        // Another process may sync the file system at any moment.
        let bytes = vec![7; 200_000];
        let is_seen = (0..20).any(|_| file.write_all(&bytes).is_ok() && is_unwritten(&file));
        assert!(is_seen || fstatfs(&file).unwrap().filesystem_type() != EXT4_SUPER_MAGIC);
        file.sync_data().unwrap();
        assert!(!is_unwritten(&file));
        file.set_len(199_000).unwrap();
        assert!(!is_unwritten(&file));
    }
}
