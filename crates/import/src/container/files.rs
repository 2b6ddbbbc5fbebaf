//! Lists the files of an import, with archives replaced by their members, and reports how much of
//! them has been read.

use std::cell::Cell;
use std::io::{self, Read};

use super::archive::{Member, Unpacker};
use crate::error::ImportError;
use crate::source::{Source, file_error};

/// The maximum number of archives inside each other.
const MAX_NESTING: usize = 4;

/// The numbers of bytes read and to be read. The latter grows when an archive is unpacked.
pub(crate) struct Progress<'a> {
    read: Cell<u64>,
    total: Cell<u64>,
    report: &'a dyn Fn(u64, u64),
}

impl<'a> Progress<'a> {
    pub(crate) fn new(report: &'a dyn Fn(u64, u64)) -> Self {
        Self { read: Cell::new(0), total: Cell::new(0), report }
    }
}

enum Content<'a> {
    Given(&'a dyn Source),
    Member(Member),
}

/// A file whose bytes count as progress the first time that they are read.
pub(crate) struct MeteredFile<'a> {
    content: Content<'a>,
    counted: Cell<u64>,
    progress: &'a Progress<'a>,
}

impl<'a> MeteredFile<'a> {
    fn new(content: Content<'a>, progress: &'a Progress<'a>) -> Self {
        let file = Self { content, counted: Cell::new(0), progress };
        progress.total.set(progress.total.get().saturating_add(file.size()));
        file
    }

    fn source(&self) -> &dyn Source {
        match &self.content {
            Content::Given(source) => *source,
            Content::Member(member) => member,
        }
    }
}

impl Source for MeteredFile<'_> {
    fn name(&self) -> &str {
        self.source().name()
    }

    fn open(&self) -> io::Result<Box<dyn Read + '_>> {
        Ok(Box::new(Meter { input: self.source().open()?, position: 0, file: self }))
    }

    fn is_discovered(&self) -> bool {
        self.source().is_discovered()
    }

    fn size(&self) -> u64 {
        self.source().size()
    }
}

struct Meter<'a> {
    input: Box<dyn Read + 'a>,
    position: u64,
    file: &'a MeteredFile<'a>,
}

impl Read for Meter<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.input.read(buffer)?;
        self.position += count as u64;
        let MeteredFile { counted, progress, .. } = self.file;
        if self.position > counted.get() {
            progress.read.set(progress.read.get() + self.position - counted.replace(self.position));
            (progress.report)(progress.read.get(), progress.total.get());
        }
        Ok(count)
    }
}

/// Returns `files` in the same order, with each archive replaced by its members.
pub(crate) fn unpack<'a>(
    files: &[&'a dyn Source],
    progress: &'a Progress<'a>,
) -> Result<Vec<MeteredFile<'a>>, ImportError> {
    let given = files.iter().map(|file| (MeteredFile::new(Content::Given(*file), progress), 0));
    let mut pending: Vec<_> = given.rev().collect();
    let (mut unpacker, mut plain) = (Unpacker::default(), Vec::new());
    while let Some((file, nesting)) = pending.pop() {
        match unpacker.unpack(&file).map_err(|error| file_error(&file, error))? {
            None => plain.push(file),
            Some(_) if nesting == MAX_NESTING => {
                let reason =
                    format!("archives are nested beyond the limit of {MAX_NESTING} levels");
                return Err(file_error(&file, reason));
            }
            Some(members) if members.is_empty() && !file.is_discovered() => {
                return Err(file_error(&file, "the archive is empty"));
            }
            Some(members) => {
                pending.extend(members.into_iter().rev().map(|member| {
                    (MeteredFile::new(Content::Member(member), progress), nesting + 1)
                }));
            }
        }
    }
    Ok(plain)
}
