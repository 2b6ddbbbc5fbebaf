//! Reads the files of an image, from a container that is never started.

use std::io::Read as _;
use std::path::{Path, PathBuf};

use serde_json::json;

use super::container;
use super::engine::Engine;
use super::engine_error::EngineError;
use super::labels::{self, Owner, ProcessId};
use crate::backend::BackendError;

/// The most symbolic links in a row that are followed.
const MAX_LINKS: usize = 8;

/// The file system of an image. The next run removes the container if [`Self::close`] is not reached.
pub struct ImageFiles<'a> {
    engine: &'a Engine,
    id: String,
}

/// A file, with its path in the image.
struct Entry {
    path: PathBuf,
    content: Content,
}

enum Content {
    Bytes(Vec<u8>),
    /// A symbolic link, with its target.
    Link(PathBuf),
    Other,
}

impl<'a> ImageFiles<'a> {
    pub async fn open(engine: &'a Engine, image: &str) -> Result<Self, BackendError> {
        let name = format!("highwater-files-{}", uuid::Uuid::new_v4().simple());
        let labels = labels::of_run(&name, &Owner::Process(ProcessId::current()));
        let body = json!({ "Image": image, "Entrypoint": ["true"], "Labels": labels, "NetworkDisabled": true });
        Ok(Self { engine, id: container::create(engine, &name, &body).await? })
    }

    pub async fn close(self) -> Result<(), BackendError> {
        Ok(container::remove(self.engine, &self.id).await?)
    }

    pub async fn exists(&self, path: &Path) -> Result<bool, BackendError> {
        Ok(!self.entries(path).await?.is_empty())
    }

    /// Returns the names and contents of the files directly in `dir`, which may not exist. Follows
    /// symbolic links, except those that only give one of these files a second name.
    pub async fn read_dir(&self, dir: &Path) -> Result<Vec<(String, Vec<u8>)>, BackendError> {
        let mut files = Vec::new();
        // The dot makes the engine follow a link to the directory.
        for Entry { path, mut content } in self.entries(&dir.join(".")).await? {
            let mut current = dir.join(&path);
            let Some(name) = path.file_name().filter(|_| current.parent() == Some(dir)) else {
                continue;
            };
            for _ in 0..MAX_LINKS {
                let Content::Link(target) = &content else { break };
                if target.components().count() == 1 && current.parent() == Some(dir) {
                    break;
                }
                current = current.with_file_name("").join(target);
                content = self
                    .entries(&current)
                    .await?
                    .into_iter()
                    .next()
                    .map_or(Content::Other, |it| it.content);
            }
            if let Content::Bytes(bytes) = content {
                files.push((name.to_string_lossy().into_owned(), bytes));
            }
        }
        Ok(files)
    }

    /// Returns the file at `path` and everything below it.
    async fn entries(&self, path: &Path) -> Result<Vec<Entry>, EngineError> {
        let request = format!("/containers/{}/archive", self.id);
        let tar = match self.engine.bytes(&request, &[("path", &path.to_string_lossy())]).await {
            Err(EngineError::Refused { status: 404, .. }) => return Ok(Vec::new()),
            response => response?,
        };
        parse(&tar).map_err(|error| EngineError::Broken { request, reason: error.to_string() })
    }
}

fn parse(tar: &[u8]) -> std::io::Result<Vec<Entry>> {
    let mut entries = Vec::new();
    for entry in tar::Archive::new(tar).entries()? {
        let mut entry = entry?;
        let (path, kind) = (entry.path()?.into_owned(), entry.header().entry_type());
        let content = match entry.link_name()?.map(std::borrow::Cow::into_owned) {
            Some(target) if kind.is_symlink() => Content::Link(target),
            None if kind.is_file() => {
                let mut bytes = Vec::new();
                entry.read_to_end(&mut bytes)?;
                Content::Bytes(bytes)
            }
            _ => Content::Other,
        };
        entries.push(Entry { path, content });
    }
    Ok(entries)
}
