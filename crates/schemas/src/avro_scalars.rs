//! The JSON form of Avro's byte sequences and of the logical types that annotate them.
//!
//! The library renders them as arrays of numbers, each of which would count as an id, and encodes
//! some wrongly. It therefore sees only the underlying types.

use apache_avro::reader::datum::GenericDatumReader;
use apache_avro::schema::UuidSchema;
use apache_avro::schema::{DecimalSchema, FixedSchema};
use apache_avro::types::Value;
use apache_avro::writer::datum::GenericDatumWriter;
use apache_avro::{BigDecimal, Schema, Uuid};
use serde_json::{Value as Json, json};

use crate::decimal;

/// The attribute that holds the logical type of a `fixed`, with its precision and scale.
pub(crate) const LOGICAL: &str = "uncheckedLogicalType";
const DURATION_PARTS: [&str; 3] = ["months", "days", "milliseconds"];

/// The meaning of a `bytes` or `fixed`.
#[derive(Clone, Copy, Debug)]
enum Meaning {
    Raw,
    Decimal { precision: u64, scale: i64 },
    BigDecimal,
    Uuid,
    Duration,
}

/// A `bytes` or `fixed` type.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Binary {
    meaning: Meaning,
    /// The size of a `fixed`.
    size: Option<usize>,
}

impl Binary {
    pub(crate) fn of(schema: &Schema) -> Option<Self> {
        let meaning = match schema {
            Schema::Fixed(fixed) => {
                return Some(Self { meaning: meaning_of(fixed), size: Some(fixed.size) });
            }
            // The specification defines UUIDs only for `string` and `fixed`.
            Schema::Bytes | Schema::Uuid(UuidSchema::Bytes) => Meaning::Raw,
            Schema::BigDecimal => Meaning::BigDecimal,
            Schema::Decimal(DecimalSchema { precision, scale, .. }) => Meaning::Decimal {
                precision: precision.get().try_into().ok()?,
                scale: (*scale).try_into().ok()?,
            },
            _ => return None,
        };
        Some(Self { meaning, size: None })
    }

    pub(crate) fn describe(self) -> String {
        match (self.meaning, self.size) {
            (Meaning::Raw, None) => "a string of bytes".to_owned(),
            (Meaning::Raw, Some(size)) => format!("a string of {size} bytes"),
            (Meaning::Decimal { precision, scale }, _) => {
                format!("a decimal({precision}, {scale})")
            }
            (Meaning::BigDecimal, _) => "a decimal".to_owned(),
            (Meaning::Uuid, _) => "a UUID".to_owned(),
            (Meaning::Duration, _) => format!("an object with {}", DURATION_PARTS.join(", ")),
        }
    }

    /// Converts a field's default, which has a character for each byte whatever the logical type.
    pub(crate) fn convert_default(self, json: &Json) -> Option<Value> {
        let raw = Self { meaning: Meaning::Raw, ..self };
        json.as_str().and_then(|_| raw.convert(json)).or_else(|| self.convert(json))
    }

    pub(crate) fn convert(self, json: &Json) -> Option<Value> {
        let text = match json {
            Json::String(text) => Some(text.clone()),
            Json::Number(number) => Some(number.to_string()),
            _ => None,
        };
        let bytes = match self.meaning {
            Meaning::Raw => {
                let text = text?;
                let latin1: Result<Vec<u8>, _> = text.chars().map(u8::try_from).collect();
                latin1.unwrap_or_else(|_| text.into_bytes())
            }
            Meaning::Decimal { precision, scale } => {
                let number = decimal::parse(&text?)?;
                let scaled = number.with_scale(scale);
                (scaled == number && scaled.digits() <= precision).then_some(())?;
                sign_extended(unscaled(&scaled), self.size.unwrap_or_default())
            }
            Meaning::BigDecimal => {
                let number = decimal::parse(&text?)?;
                let scale = encode(&Schema::Long, number.fractional_digit_count()).ok()?;
                [encode(&Schema::Bytes, Value::Bytes(unscaled(&number))).ok()?, scale].concat()
            }
            Meaning::Uuid => Uuid::parse_str(&text?).ok()?.as_bytes().to_vec(),
            Meaning::Duration => {
                let part =
                    |name| Some(u32::try_from(json.get(name)?.as_u64()?).ok()?.to_le_bytes());
                DURATION_PARTS.into_iter().map(part).collect::<Option<Vec<_>>>()?.concat()
            }
        };
        match self.size {
            Some(size) => (bytes.len() == size).then_some(Value::Fixed(size, bytes)),
            None => Some(Value::Bytes(bytes)),
        }
    }

    /// Renders `bytes`. Those that do not fit their logical type stay bytes.
    pub(crate) fn to_json(self, bytes: &[u8]) -> Json {
        let logical = match self.meaning {
            Meaning::Raw => None,
            Meaning::Decimal { scale, .. } => Some(decimal::format(bytes, scale).into()),
            Meaning::BigDecimal => format_big_decimal(bytes).map(Json::from),
            Meaning::Uuid => Uuid::from_slice(bytes).ok().map(|uuid| uuid.to_string().into()),
            Meaning::Duration => {
                let parts = bytes.as_chunks().0.iter().map(|it| json!(u32::from_le_bytes(*it)));
                Some(DURATION_PARTS.into_iter().zip(parts).collect())
            }
        };
        logical.unwrap_or_else(|| bytes.iter().copied().map(char::from).collect::<String>().into())
    }
}

/// Returns the logical type of `fixed`. The specification requires ignoring an invalid one.
fn encode(schema: &Schema, value: impl Into<Value>) -> apache_avro::AvroResult<Vec<u8>> {
    GenericDatumWriter::builder(schema).build()?.write_value_to_vec(value)
}

fn meaning_of(fixed: &FixedSchema) -> Meaning {
    let Some(logical) = fixed.attributes.get(LOGICAL) else { return Meaning::Raw };
    match (logical["name"].as_str(), fixed.size, logical["precision"].as_u64()) {
        (Some("uuid"), 16, _) => Meaning::Uuid,
        (Some("duration"), 12, _) => Meaning::Duration,
        (Some("decimal"), _, Some(precision)) => {
            let scale = logical["scale"].as_i64().unwrap_or_default();
            let is_valid = u64::try_from(scale).is_ok_and(|scale| scale <= precision);
            if is_valid { Meaning::Decimal { precision, scale } } else { Meaning::Raw }
        }
        _ => Meaning::Raw,
    }
}

fn unscaled(number: &BigDecimal) -> Vec<u8> {
    number.as_bigint_and_exponent().0.to_signed_bytes_be()
}

fn sign_extended(bytes: Vec<u8>, size: usize) -> Vec<u8> {
    let sign = if bytes.first().is_some_and(|byte| *byte >= 0x80) { 0xff } else { 0 };
    [vec![sign; size.saturating_sub(bytes.len())], bytes].concat()
}

fn format_big_decimal(mut bytes: &[u8]) -> Option<String> {
    let mut read =
        |schema| GenericDatumReader::builder(&schema).build().ok()?.read_value(&mut bytes).ok();
    match (read(Schema::Bytes)?, read(Schema::Int)?) {
        (Value::Bytes(unscaled), Value::Int(scale)) => {
            Some(decimal::format(&unscaled, scale.into()))
        }
        _ => None,
    }
}
