//! Types for declaring request schemas, modelled on Kafka's.

use std::fmt::Debug;

use kafka_protocol::messages::ApiKey;
use kafka_protocol::protocol::Request as LibraryRequest;

#[cfg(test)]
use super::library::Library;

/// A sentinel greater than every real API version.
const NEVER: i16 = i16::MAX;

/// The request schema of one API, covering all its versions.
#[derive(Clone, Copy, Debug)]
pub struct Request {
    /// The API's key.
    pub key: i16,
    /// The first version that the library decodes.
    pub oldest: i16,
    /// The last version that the library decodes.
    pub newest: i16,
    header_version: fn(i16) -> i16,
    /// The fields of the body.
    pub fields: &'static [Field],
    /// True if any array is marked with `Field::distinct`.
    pub(crate) has_distinct: bool,
    #[cfg(test)]
    pub(crate) library: Library,
}

/// A field of a struct.
#[derive(Clone, Copy, Debug)]
pub struct Field {
    /// The name used in error messages.
    pub name: &'static str,
    /// The field's type, or the element type of an array.
    pub value: Value,
    /// True if the field is an array with elements of type `value`.
    pub is_array: bool,
    /// The tag of a tagged field (KIP-482), or `None` for a positional field.
    pub tag: Option<u32>,
    since: i16,
    until: i16,
    nullable_since: i16,
    pub(super) is_key: bool,
    pub(super) is_distinct: bool,
}

const fn has_distinct(fields: &[Field]) -> bool {
    let [first, rest @ ..] = fields else { return false };
    let is_nested = matches!(first.value, Value::Struct(inner, _) if has_distinct(inner));
    first.is_distinct || is_nested || has_distinct(rest)
}

/// The type of a field or array element.
#[derive(Clone, Copy, Debug)]
pub enum Value {
    /// One byte, where any non-zero value means true.
    Boolean,
    /// A fixed-width number or UUID of this many bytes.
    Fixed(usize),
    /// A length-prefixed string.
    String,
    /// A length-prefixed byte array or record set.
    Bytes,
    /// A struct's fields and its decoded size in bytes.
    Struct(&'static [Field], usize),
}

impl Request {
    /// Declares the schema of `R`. Does not use `ApiKey::valid_versions`, which for some APIs
    /// includes a version that only the response has.
    pub(crate) const fn of<R: LibraryRequest + Default + PartialEq + Debug>(
        fields: &'static [Field],
    ) -> Self {
        Self {
            key: R::KEY,
            oldest: R::VERSIONS.min,
            newest: R::VERSIONS.max,
            header_version: R::header_version,
            fields,
            has_distinct: has_distinct(fields),
            #[cfg(test)]
            library: Library::of::<R>(),
        }
    }

    /// Returns Kafka's name for the API.
    pub(crate) fn name(&self) -> String {
        ApiKey::try_from(self.key).map_or_else(|()| self.key.to_string(), |key| format!("{key:?}"))
    }

    /// Whether the version has compact lengths and tagged fields (KIP-482).
    pub fn is_flexible(&self, version: i16) -> bool {
        (self.header_version)(version) >= 2
    }

    /// Whether the library decodes that version.
    pub(crate) const fn has(&self, version: i16) -> bool {
        self.oldest <= version && version <= self.newest
    }
}

impl Field {
    const fn new(name: &'static str, value: Value) -> Self {
        Self {
            name,
            value,
            is_array: false,
            tag: None,
            since: 0,
            until: NEVER,
            nullable_since: NEVER,
            is_key: false,
            is_distinct: false,
        }
    }

    const fn array(name: &'static str, value: Value) -> Self {
        let mut field = Self::new(name, value);
        field.is_array = true;
        field
    }

    /// Whether that version of the request has the field.
    pub const fn is_in(&self, version: i16) -> bool {
        self.since <= version && version <= self.until
    }

    /// Whether the field may be null in that version.
    pub const fn is_nullable_in(&self, version: i16) -> bool {
        version >= self.nullable_since
    }

    /// Marks the field as added in `version`.
    pub(crate) const fn since(mut self, version: i16) -> Self {
        self.since = version;
        self
    }

    /// Marks the field as removed after `version`.
    pub(crate) const fn until(mut self, version: i16) -> Self {
        self.until = version;
        self
    }

    /// May be null in every version.
    pub(crate) const fn nullable(self) -> Self {
        self.nullable_since(0)
    }

    /// May be null from `version` on.
    pub(crate) const fn nullable_since(mut self, version: i16) -> Self {
        self.nullable_since = version;
        self
    }

    /// Marks the field as identifying its struct, for [`Self::distinct`]. It must precede the
    /// struct's arrays.
    pub(crate) const fn key(mut self) -> Self {
        self.is_key = true;
        self
    }

    /// Marks an array whose repeated elements are removed before decoding. Required if the response
    /// to an element can be as large as the state that it names.
    pub(crate) const fn distinct(mut self) -> Self {
        self.is_distinct = true;
        self
    }

    /// Marks the field as tagged.
    pub(crate) const fn tagged(mut self, tag: u32) -> Self {
        self.tag = Some(tag);
        self
    }

    /// Sets the fields of a struct or of an array's elements. `T` is the type that the library
    /// decodes the struct into.
    pub(crate) const fn of<T>(mut self, fields: &'static [Self]) -> Self {
        self.value = Value::Struct(fields, size_of::<T>());
        self
    }

    /// Returns the field's minimum encoded size in bytes.
    fn least_bytes(&self, version: i16, flexible: bool) -> usize {
        match self.value {
            _ if self.is_array => Value::Bytes.least_bytes(version, flexible),
            Value::Struct(..) if self.is_nullable_in(version) => 1,
            value => value.least_bytes(version, flexible),
        }
    }
}

impl Value {
    /// Returns the minimum encoded size of a value of this type, in bytes.
    pub fn least_bytes(&self, version: i16, flexible: bool) -> usize {
        match self {
            Self::Fixed(bytes) => *bytes,
            Self::String if !flexible => 2,
            Self::Bytes if !flexible => 4,
            Self::Boolean | Self::String | Self::Bytes => 1,
            Self::Struct(fields, _) => {
                let here =
                    fields.iter().filter(|field| field.tag.is_none() && field.is_in(version));
                here.map(|field| field.least_bytes(version, flexible)).sum::<usize>()
                    + usize::from(flexible)
            }
        }
    }

    /// Returns an upper bound on the in-memory size of one decoded array element, excluding the
    /// data it points to. Strings and bytes reference the frame without copying.
    pub(crate) fn decoded_bytes(&self) -> usize {
        match self {
            Self::Boolean => 1,
            Self::Fixed(bytes) | Self::Struct(_, bytes) => *bytes,
            Self::String | Self::Bytes => 32,
        }
    }
}

pub(crate) const fn boolean(name: &'static str) -> Field {
    Field::new(name, Value::Boolean)
}

pub(crate) const fn int8(name: &'static str) -> Field {
    Field::new(name, Value::Fixed(1))
}

pub(crate) const fn int16(name: &'static str) -> Field {
    Field::new(name, Value::Fixed(2))
}

pub(crate) const fn uint16(name: &'static str) -> Field {
    Field::new(name, Value::Fixed(2))
}

pub(crate) const fn int32(name: &'static str) -> Field {
    Field::new(name, Value::Fixed(4))
}

pub(crate) const fn int64(name: &'static str) -> Field {
    Field::new(name, Value::Fixed(8))
}

pub(crate) const fn uuid(name: &'static str) -> Field {
    Field::new(name, Value::Fixed(16))
}

pub(crate) const fn string(name: &'static str) -> Field {
    Field::new(name, Value::String)
}

pub(crate) const fn bytes(name: &'static str) -> Field {
    Field::new(name, Value::Bytes)
}

/// Declares a struct, whose fields are set with [`Field::of`].
pub(crate) const fn structure(name: &'static str) -> Field {
    Field::new(name, Value::Struct(&[], 0))
}

/// Declares an array of structs, whose fields are set with [`Field::of`].
pub(crate) const fn array(name: &'static str) -> Field {
    Field::array(name, Value::Struct(&[], 0))
}

pub(crate) const fn int8s(name: &'static str) -> Field {
    Field::array(name, Value::Fixed(1))
}

pub(crate) const fn int32s(name: &'static str) -> Field {
    Field::array(name, Value::Fixed(4))
}

pub(crate) const fn int64s(name: &'static str) -> Field {
    Field::array(name, Value::Fixed(8))
}

pub(crate) const fn uuids(name: &'static str) -> Field {
    Field::array(name, Value::Fixed(16))
}

pub(crate) const fn strings(name: &'static str) -> Field {
    Field::array(name, Value::String)
}
