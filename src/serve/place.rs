//! Resolves URL paths within the results directory and prevents path traversal.

use std::path::{Component, Path, PathBuf};

/// A path verified to be inside the results directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Place {
    /// The canonical path.
    pub(super) path: PathBuf,
}

/// Resolves the percent-decoded path `asked`. Returns `None` if it is missing or outside `store`.
pub(super) fn place(store: &Path, asked: &str) -> Option<Place> {
    let asked = Path::new(asked.trim_start_matches('/'));
    if !asked.components().all(|part| matches!(part, Component::Normal(_))) {
        return None;
    }
    let store = store.canonicalize().ok()?;
    // A symlink may point outside the store.
    let path = store.join(asked).canonicalize().ok()?;
    path.starts_with(&store).then_some(Place { path })
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn paths_and_symlinks_that_escape_the_store_are_rejected() {
        let root = tempfile::tempdir().unwrap();
        let store = root.path().join("results");
        fs::create_dir_all(store.join("a/1")).unwrap();
        fs::write(root.path().join("secret"), "x").unwrap();
        symlink("1", store.join("a/latest")).unwrap();
        symlink(root.path().join("secret"), store.join("a/out")).unwrap();
        let found = |asked: &str| place(&store, asked).map(|place| place.path);
        let inside = store.canonicalize().unwrap().join("a/1");
        assert_eq!(found("a/1"), Some(inside.clone()));
        assert_eq!(found("a/latest"), Some(inside.clone()));
        assert_eq!(found("/a/1"), Some(inside));
        for outside in
            ["../secret", "a/../../secret", "a/out", "/etc/passwd", "..", "a/./../..", "nothing"]
        {
            assert_eq!(found(outside), None, "{outside}");
        }
    }
}
