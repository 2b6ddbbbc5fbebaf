//! Validates that a request body is safe to decode.
//!
//! The protocol library preallocates an array for its declared element count, so a 20-byte frame
//! can allocate gigabytes and abort the process. To prevent this, [`check`] first traverses the
//! body using the API's schema. It reads only lengths and counts, never records.
//!
//! In a request that passes:
//!
//! - every length fits in the remaining bytes, and is null only where the version allows it;
//! - each array's elements, at their minimum size, fit in the remaining bytes;
//! - array elements and unknown tagged fields total at most [`MAX_ELEMENTS`];
//! - the decoded size is at most [`MAX_DECODED_BYTES`], and at most [`DECODED_BYTES_PER_BYTE`]
//!   times the body's length plus [`DECODED_BYTES_FOR_ANY`];
//! - each tagged field has its declared size, which the library does not verify.
//!
//! The traversal also estimates the memory that a handler needs: a constant for each array element,
//! plus copies of the strings in the elements that enclose it, such as a partition's topic name.
//!
//! Trailing bytes are ignored, as in Kafka. UTF-8 validation is left to the library, which safely
//! returns an error.

use super::field::{Field, Request, Value};
use super::reader::{FieldError, Reader};

/// Maximum total number of array elements and unknown tagged fields in a request.
pub(crate) const MAX_ELEMENTS: usize = 1_000_000;
/// Maximum memory for a decoded request in bytes, excluding its frame.
pub(crate) const MAX_DECODED_BYTES: usize = 64 << 20;
/// Maximum ratio of decoded size to encoded size. Only long arrays of empty names approach it.
pub(crate) const DECODED_BYTES_PER_BYTE: usize = 32;
/// Memory allowed for any request regardless of its length, in bytes.
pub(crate) const DECODED_BYTES_FOR_ANY: usize = 64 << 10;

/// Estimated memory for handling a number in an array, including its part of the response.
const HANDLING_BYTES_PER_NUMBER: usize = 256;
/// The same for a string or struct.
const HANDLING_BYTES_PER_ELEMENT: usize = 512;
/// Estimated number of copies that a handler makes of an enclosing string for each element.
const STRING_COPIES: usize = 2;

/// Overhead per allocation, in bytes.
const ALLOCATION_BYTES: usize = 32;
/// Memory for a struct's first unknown tagged field, which allocates a map node.
const FIRST_TAG_BYTES: usize = 416;
/// Maximum memory per additional unknown tagged field, assuming half-full map nodes.
const MORE_TAG_BYTES: usize = 104;

/// The reason a request body is rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ShapeError {
    /// The API version is unsupported. `ApiVersions` still gets a version 0 response (KIP-511).
    #[error("unsupported {api} version {api_version}, expected {oldest} to {newest}")]
    UnsupportedVersion {
        /// The API's name.
        api: String,
        /// The version asked for.
        api_version: i16,
        /// The first version served.
        oldest: i16,
        /// The last version served.
        newest: i16,
    },
    /// The body is malformed or exceeds a limit. The connection must be closed.
    #[error(transparent)]
    Malformed(#[from] Box<Malformed>),
}

/// The location and kind of an error in a request body.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{api} v{api_version}: {path} at byte {position} {what}")]
pub struct Malformed {
    /// The API's name.
    pub api: String,
    pub api_version: i16,
    /// The field, as in `topics[3].partitions[0].records`.
    pub path: String,
    /// Byte position of the value in the body.
    pub position: usize,
    pub what: FieldError,
}

/// The measured size of a request body.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Measure {
    /// Number of frame bytes consumed.
    pub used_bytes: usize,
    /// Total number of array elements and unknown tagged fields.
    pub elements: usize,
    /// Upper bound on the bytes that decoding allocates. Strings and records are not copied out of
    /// the frame.
    pub decoded_bytes: usize,
}

/// Checks that the protocol library can safely decode `body`, the bytes after the request header.
pub fn check(request: &Request, api_version: i16, body: &[u8]) -> Result<(), ShapeError> {
    measure(request, api_version, body).map(|_| ())
}

/// Like [`check`], but also returns the body's measured size.
pub fn measure(request: &Request, api_version: i16, body: &[u8]) -> Result<Measure, ShapeError> {
    traverse(request, api_version, body).map(|walk| walk.measure())
}

/// Like [`check`], but returns the estimated memory in bytes for decoding and handling the request.
pub(crate) fn memory(
    request: &Request,
    api_version: i16,
    body: &[u8],
) -> Result<usize, ShapeError> {
    let walk = traverse(request, api_version, body)?;
    Ok(walk.decoded_bytes.saturating_add(walk.handling_bytes))
}

fn traverse<'a>(
    request: &Request,
    api_version: i16,
    body: &'a [u8],
) -> Result<Walk<'a>, ShapeError> {
    if !request.has(api_version) {
        return Err(ShapeError::UnsupportedVersion {
            api: request.name(),
            api_version,
            oldest: request.oldest,
            newest: request.newest,
        });
    }
    let mut walk = Walk::new(request, api_version, body);
    match walk.fields(request.fields) {
        Ok(()) => Ok(walk),
        Err(broken) => Err(Box::new(broken.malformed(request, api_version)).into()),
    }
}

/// One component of the path to a malformed field.
#[derive(Clone, Copy, Debug)]
enum Step {
    Field(&'static str),
    Element(usize),
    UnknownTag(u32),
}

/// A field error being propagated. Each enclosing field adds itself to the path, innermost first.
#[derive(Debug)]
struct Broken {
    what: FieldError,
    position: usize,
    path: Vec<Step>,
}

impl Broken {
    const fn new(what: FieldError, position: usize) -> Self {
        Self { what, position, path: Vec::new() }
    }

    fn under(mut self, step: Step) -> Self {
        self.path.push(step);
        self
    }

    fn malformed(&self, request: &Request, api_version: i16) -> Malformed {
        let mut path = String::new();
        for step in self.path.iter().rev() {
            match step {
                Step::Field(name) if path.is_empty() => path.push_str(name),
                Step::Field(name) => path.extend([".", name]),
                Step::Element(index) => path.extend(["[", &index.to_string(), "]"]),
                Step::UnknownTag(tag) => path.extend(["<tag ", &tag.to_string(), ">"]),
            }
        }
        let (api, position) = (request.name(), self.position);
        Malformed { api, api_version, path, position, what: self.what }
    }
}

type Walked<T = ()> = Result<T, Broken>;

/// A traversal of a body. The schema bounds its depth.
struct Walk<'a> {
    reader: Reader<'a>,
    version: i16,
    flexible: bool,
    elements: usize,
    decoded_bytes: usize,
    max_decoded_bytes: usize,
    handling_bytes: usize,
    /// Size of the strings read so far in the enclosing elements. `None` outside all arrays.
    enclosing_bytes: Option<usize>,
}

impl<'a> Walk<'a> {
    fn new(request: &Request, version: i16, body: &'a [u8]) -> Self {
        let in_proportion = body.len().saturating_mul(DECODED_BYTES_PER_BYTE);
        Self {
            reader: Reader::new(body),
            version,
            flexible: request.is_flexible(version),
            elements: 0,
            decoded_bytes: 0,
            handling_bytes: 0,
            enclosing_bytes: None,
            max_decoded_bytes: in_proportion
                .saturating_add(DECODED_BYTES_FOR_ANY)
                .min(MAX_DECODED_BYTES),
        }
    }

    fn measure(&self) -> Measure {
        Measure {
            used_bytes: self.reader.position(),
            elements: self.elements,
            decoded_bytes: self.decoded_bytes,
        }
    }

    /// Calls `read` and reports any error at the position where the read started.
    fn read<T>(
        &mut self,
        read: impl FnOnce(&mut Reader<'a>) -> Result<T, FieldError>,
    ) -> Walked<T> {
        let position = self.reader.position();
        read(&mut self.reader).map_err(|what| Broken::new(what, position))
    }

    /// Checks a struct's positional fields, then its tagged fields.
    fn fields(&mut self, fields: &'static [Field]) -> Walked {
        for field in fields {
            if field.tag.is_none() && field.is_in(self.version) {
                self.field(field).map_err(|broken| broken.under(Step::Field(field.name)))?;
            }
        }
        if self.flexible { self.tagged_fields(fields) } else { Ok(()) }
    }

    fn field(&mut self, field: &Field) -> Walked {
        let nullable = field.is_nullable_in(self.version);
        match field.value {
            value if field.is_array => self.array(value, nullable),
            Value::Struct(fields, _) if nullable => self.nullable_struct(fields),
            value => self.value(value, nullable),
        }
    }

    fn value(&mut self, value: Value, nullable: bool) -> Walked {
        let flexible = self.flexible;
        match value {
            Value::Boolean => self.read(|reader| reader.take(1).map(|_| ())),
            Value::Fixed(bytes) => self.read(|reader| reader.take(bytes).map(|_| ())),
            Value::String => {
                let length = self.read(|reader| {
                    let length = reader.string_length(flexible)?;
                    skip(reader, length, nullable).map(|()| length.unwrap_or(0))
                })?;
                self.enclosing_bytes = self.enclosing_bytes.map(|bytes| bytes + length);
                Ok(())
            }
            Value::Bytes => self.read(|reader| {
                let length = reader.length(flexible)?;
                skip(reader, length, nullable)
            }),
            Value::Struct(fields, _) => self.fields(fields),
        }
    }

    /// Checks a struct with a presence marker. Kafka treats negative markers as null, and the
    /// library everything but 1, so only markers on which both agree are accepted.
    fn nullable_struct(&mut self, fields: &'static [Field]) -> Walked {
        let here = self.read(|reader| match reader.int8()? {
            1 => Ok(true),
            mark if mark < 0 => Ok(false),
            mark => Err(FieldError::Mark(mark)),
        })?;
        if here { self.fields(fields) } else { Ok(()) }
    }

    fn array(&mut self, value: Value, nullable: bool) -> Walked {
        let position = self.reader.position();
        let flexible = self.flexible;
        let Some(claimed) = self.read(|reader| reader.length(flexible))? else {
            return if nullable { Ok(()) } else { Err(Broken::new(FieldError::Null, position)) };
        };
        if claimed == 0 {
            return Ok(());
        }
        let left = self.reader.left();
        let least_bytes = value.least_bytes(self.version, flexible).max(1);
        if claimed > left / least_bytes {
            return Err(Broken::new(FieldError::Elements { claimed, least_bytes, left }, position));
        }
        let memory = claimed.saturating_mul(value.decoded_bytes());
        self.charge(claimed, memory.saturating_add(ALLOCATION_BYTES), position)?;
        let is_number = matches!(value, Value::Boolean | Value::Fixed(_));
        let own = if is_number { HANDLING_BYTES_PER_NUMBER } else { HANDLING_BYTES_PER_ELEMENT };
        let enclosing = self.enclosing_bytes;
        let each = own + STRING_COPIES * enclosing.unwrap_or(0);
        self.handling_bytes = self.handling_bytes.saturating_add(claimed.saturating_mul(each));
        if is_number {
            return self
                .read(|reader| reader.take(claimed.saturating_mul(least_bytes)).map(|_| ()));
        }
        for index in 0..claimed {
            self.enclosing_bytes = enclosing.or(Some(0));
            self.value(value, false).map_err(|broken| broken.under(Step::Element(index)))?;
        }
        self.enclosing_bytes = enclosing;
        Ok(())
    }

    /// Adds to the element and memory totals. Fails if either exceeds its limit.
    fn charge(&mut self, elements: usize, decoded_bytes: usize, position: usize) -> Walked {
        self.elements = self.elements.saturating_add(elements);
        self.decoded_bytes = self.decoded_bytes.saturating_add(decoded_bytes);
        let what = if self.elements > MAX_ELEMENTS {
            FieldError::TooManyElements { elements: self.elements, most: MAX_ELEMENTS }
        } else if self.decoded_bytes > self.max_decoded_bytes {
            let most = self.max_decoded_bytes;
            FieldError::TooMuchMemory { decoded_bytes: self.decoded_bytes, most }
        } else {
            return Ok(());
        };
        Err(Broken::new(what, position))
    }

    /// Checks the tagged fields at the end of a struct. Tags that are not in the schema count
    /// toward the limits, because the library stores them in a map.
    fn tagged_fields(&mut self, fields: &'static [Field]) -> Walked {
        let count = self.read(Reader::count)?;
        let mut tag_bytes = FIRST_TAG_BYTES;
        for _ in 0..count {
            let position = self.reader.position();
            let tag = self.read(Reader::varint)?;
            let known = fields.iter().find(|field| field.tag == Some(tag));
            let step = known.map_or(Step::UnknownTag(tag), |field| Step::Field(field.name));
            let walked = match known {
                Some(field) => self.known_tag(field, position),
                None => self.unknown_tag(tag_bytes, position),
            };
            walked.map_err(|broken| broken.under(step))?;
            if known.is_none() {
                tag_bytes = MORE_TAG_BYTES;
            }
        }
        Ok(())
    }

    fn known_tag(&mut self, field: &Field, position: usize) -> Walked {
        if !field.is_in(self.version) {
            return Err(Broken::new(FieldError::TagOfOtherVersion, position));
        }
        let said = self.read(Reader::count)?;
        let start = self.reader.position();
        self.field(field)?;
        let takes = self.reader.position().saturating_sub(start);
        if takes == said {
            Ok(())
        } else {
            Err(Broken::new(FieldError::TagLength { said, takes }, position))
        }
    }

    fn unknown_tag(&mut self, decoded_bytes: usize, position: usize) -> Walked {
        self.read(|reader| {
            let length = reader.count()?;
            skip(reader, Some(length), false)
        })?;
        self.charge(1, decoded_bytes, position)
    }
}

/// Skips a value of `length` bytes.
fn skip(reader: &mut Reader<'_>, length: Option<usize>, nullable: bool) -> Result<(), FieldError> {
    match length {
        Some(length) => reader.take(length).map(|_| ()),
        None if nullable => Ok(()),
        None => Err(FieldError::Null),
    }
}
