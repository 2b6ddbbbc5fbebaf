//! Converts between JSON and Avro's binary encoding.
//!
//! The library's own conversion from JSON drops unknown fields and does not name the field that is
//! wrong, so this module walks the containers itself and leaves it the numbers and strings.

use std::collections::HashMap;

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use apache_avro::reader::datum::GenericDatumReader;
use apache_avro::schema::{Name, RecordSchema, ResolvedSchema, SchemaKind, UuidSchema};
use apache_avro::types::Value;
use apache_avro::writer::datum::GenericDatumWriter;
use apache_avro::{Schema, Uuid};
use serde_json::{Map, Value as Json, json};

use crate::avro_scalars::{Binary, LOGICAL};
use crate::definition::Definition;

/// The attribute that holds a field's default after [`prepare`].
const DEFAULT: &str = "uncheckedDefault";
/// The attributes that contain schemas.
const NESTED: [&str; 4] = ["type", "fields", "items", "values"];

type Names<'a> = HashMap<Name, &'a Schema>;

#[derive(Debug, PartialEq)]
pub(crate) struct Avro {
    logical: Parsed,
    /// The schema without logical types, which decides the encoding.
    underlying: Parsed,
    /// The logical types, of which the library's comparison of schemas omits some.
    annotations: Vec<Json>,
}

#[derive(Debug, PartialEq)]
struct Parsed {
    root: Schema,
    /// A record with a field for each import and then one for `root`, which so defines every name.
    scope: Schema,
}

impl Parsed {
    fn new(scope: &Json) -> Result<Self> {
        let scope = Schema::parse(scope.clone())?;
        let Schema::Record(record) = &scope else { bail!("the scope is not a record") };
        let root = record.fields.last().context("the scope is empty")?.schema.clone();
        Ok(Self { root, scope })
    }
}

/// The state of a conversion from JSON.
#[derive(Clone, Copy)]
struct Context<'a> {
    names: &'a Names<'a>,
    /// The JSON is from the schema, not from the user.
    is_default: bool,
}

impl Avro {
    pub(crate) fn new(definition: &Definition) -> Result<Self> {
        let mut fields = Vec::new();
        for (index, part) in definition.flatten().into_iter().enumerate() {
            let schema: Json = serde_json::from_str(&part.text).context("it is not JSON")?;
            fields.push(json!({ "name": format!("part{index}"), "type": schema }));
        }
        let mut scope = json!({ "type": "record", "name": "HighwaterScope", "fields": fields });
        let mut annotations = Vec::new();
        prepare(&mut scope, &mut annotations)?;
        let logical = Parsed::new(&scope)?;
        remove_logical_types(&mut scope);
        Ok(Self { logical, underlying: Parsed::new(&scope)?, annotations })
    }

    pub(crate) fn encode(&self, json: &Json) -> Result<Vec<u8>> {
        let resolved = ResolvedSchema::try_from(&self.logical.scope)?;
        let context = Context { names: resolved.get_names(), is_default: false };
        let value = convert(json, &self.logical.root, context)?;
        let Parsed { root, scope } = &self.underlying;
        let writer = GenericDatumWriter::builder(root).schemata(vec![scope])?.build()?;
        Ok(writer.write_value_to_vec(value)?)
    }

    pub(crate) fn decode(&self, mut bytes: &[u8]) -> Result<Json> {
        let Parsed { root, scope } = &self.underlying;
        let reader = GenericDatumReader::builder(root).writer_schemata(vec![scope])?.build()?;
        let value = reader.read_value(&mut bytes)?;
        ensure!(bytes.is_empty(), "{} bytes follow the value", bytes.len());
        let resolved = ResolvedSchema::try_from(&self.logical.scope)?;
        to_json(value, &self.logical.root, resolved.get_names())
    }
}

/// Works around the library's parser. It rejects defaults that other clients accept, such as those
/// of decimals, and panics on an invalid name or alias. Aliases do not affect the encoding.
///
/// It also loses the name of a `fixed` with a logical type, so it keeps only the logical types of
/// `bytes` and `string`. Dates and times are plain numbers.
fn prepare(schema: &mut Json, annotations: &mut Vec<Json>) -> Result<()> {
    match schema {
        Json::Array(items) => items.iter_mut().try_for_each(|it| prepare(it, annotations)),
        Json::Object(object) => {
            if let Some(Json::String(name)) = object.get("name") {
                let invalid =
                    |_| anyhow!("the name `{name}` may have only letters, digits and `_`");
                Name::new(name).map_err(invalid)?;
            }
            object.remove("aliases");
            let default = object.remove("default");
            object.extend(default.map(|default| (DEFAULT.to_owned(), default)));
            if let Some(name @ Json::String(_)) = object.remove("logicalType") {
                let (precision, scale) = (object.get("precision"), object.get("scale"));
                let annotation = json!({ "name": name, "precision": precision, "scale": scale });
                annotations.push(annotation.clone());
                object.extend(match object.get("type").and_then(Json::as_str) {
                    Some("bytes" | "string") => Some(("logicalType".to_owned(), name)),
                    Some("fixed") => Some((LOGICAL.to_owned(), annotation)),
                    _ => None,
                });
            }
            let prepare = |key| object.get_mut(key).map_or(Ok(()), |it| prepare(it, annotations));
            NESTED.into_iter().try_for_each(prepare)
        }
        _ => Ok(()),
    }
}

fn remove_logical_types(schema: &mut Json) {
    match schema {
        Json::Array(items) => items.iter_mut().for_each(remove_logical_types),
        Json::Object(object) => {
            object.remove("logicalType");
            for key in NESTED {
                object.get_mut(key).into_iter().for_each(remove_logical_types);
            }
        }
        _ => {}
    }
}

fn resolve<'a>(schema: &'a Schema, names: &Names<'a>) -> Result<&'a Schema> {
    let Schema::Ref { name } = schema else { return Ok(schema) };
    names.get(name).copied().with_context(|| format!("unknown type {name}"))
}

/// Renders a value of the underlying type of `schema`.
fn to_json(value: Value, schema: &Schema, names: &Names<'_>) -> Result<Json> {
    let entry = |(name, value): (String, Value), schema| Ok((name, to_json(value, schema, names)?));
    match (value, resolve(schema, names)?) {
        (Value::Union(index, value), Schema::Union(union)) => {
            let variant = union.variants().get(usize::try_from(index)?);
            to_json(*value, variant.context("the union has no such variant")?, names)
        }
        (Value::Record(values), Schema::Record(record)) => {
            let fields = values.into_iter().zip(&record.fields);
            fields.map(|(value, field)| entry(value, &field.schema)).collect()
        }
        (Value::Map(entries), Schema::Map(map)) => {
            entries.into_iter().map(|it| entry(it, &map.types)).collect()
        }
        (Value::Array(items), Schema::Array(array)) => {
            items.into_iter().map(|item| to_json(item, &array.items, names)).collect()
        }
        (Value::Bytes(bytes) | Value::Fixed(_, bytes), schema) => {
            Ok(Binary::of(schema).context("the type has no bytes")?.to_json(&bytes))
        }
        // JSON has no numbers for NaN and the infinities.
        (Value::Float(number), _) if !number.is_finite() => Ok(number.to_string().into()),
        (Value::Double(number), _) if !number.is_finite() => Ok(number.to_string().into()),
        (scalar, _) => Ok(scalar.try_into()?),
    }
}

/// Returns a value of the underlying type of `schema`.
fn convert(json: &Json, schema: &Schema, context: Context<'_>) -> Result<Value> {
    let schema = resolve(schema, context.names)?;
    if let Some(binary) = Binary::of(schema) {
        let convert = if context.is_default { Binary::convert_default } else { Binary::convert };
        return convert(binary, json)
            .with_context(|| format!("expected {}, got {json}", binary.describe()));
    }
    match (schema, json) {
        (Schema::Record(record), Json::Object(object)) => convert_record(object, record, context),
        (Schema::Union(union), _) => convert_union(json, union.variants(), context),
        (Schema::Array(array), Json::Array(items)) => {
            let items = items.iter().map(|item| convert(item, &array.items, context));
            items.collect::<Result<_>>().map(Value::Array)
        }
        (Schema::Map(map), Json::Object(object)) => {
            let entries = object.iter();
            let entries =
                entries.map(|(key, it)| Ok((key.clone(), convert(it, &map.types, context)?)));
            entries.collect::<Result<_>>().map(Value::Map)
        }
        (Schema::Enum(known), Json::String(symbol)) if !known.symbols.contains(symbol) => {
            bail!("expected one of {}, got {json}", known.symbols.join(", "))
        }
        (Schema::Uuid(_), Json::String(text)) if context.is_default => Ok(text.as_str().into()),
        (Schema::Uuid(_), _) => {
            let uuid = json.as_str().and_then(|text| Uuid::parse_str(text).ok());
            Ok(uuid.with_context(|| format!("expected a UUID, got {json}"))?.to_string().into())
        }
        _ => {
            // A template may quote a number, as the default one does, or leave a string unquoted.
            let requoted = match json {
                Json::String(text) => text.parse().ok().map(Json::Number),
                Json::Number(number) => Some(number.to_string().into()),
                _ => None,
            };
            let value = convert_scalar(json, schema).or_else(|| convert_scalar(&requoted?, schema));
            value.with_context(|| format!("expected {:?}, got {json}", SchemaKind::from(schema)))
        }
    }
}

fn convert_scalar(json: &Json, schema: &Schema) -> Option<Value> {
    let value = Value::try_from(json.clone()).ok()?;
    // The library would truncate these.
    let overflows = (json.is_u64() && !json.is_i64())
        || matches!((&value, schema), (Value::Long(_), Schema::Int));
    if overflows || json.is_object() || json.is_array() { None } else { value.resolve(schema).ok() }
}

fn convert_record(
    object: &Map<String, Json>,
    record: &RecordSchema,
    context: Context<'_>,
) -> Result<Value> {
    let known: Vec<&str> = record.fields.iter().map(|field| field.name.as_str()).collect();
    if let Some(name) = object.keys().find(|name| !known.contains(&name.as_str())) {
        bail!("{} has no field `{name}`; its fields are {}", record.name, known.join(", "));
    }
    let mut values = Vec::new();
    for field in &record.fields {
        let (name, schema) = (&field.name, &field.schema);
        let value = match (object.get(name), field.custom_attributes.get(DEFAULT)) {
            (Some(json), _) => {
                convert(json, schema, context).with_context(|| format!("field `{name}`"))?
            }
            (None, Some(json)) => convert(json, schema, Context { is_default: true, ..context })
                .with_context(|| format!("the default of field `{name}`"))?,
            (None, None) => convert(&Json::Null, schema, context)
                .map_err(|_| anyhow!("the field `{name}` is missing and has no default"))?,
        };
        values.push((name.clone(), value));
    }
    Ok(Value::Record(values))
}

/// Accepts a plain value, and also `{"TYPE": VALUE}` as in Avro's JSON encoding.
fn convert_union(json: &Json, variants: &[Schema], context: Context<'_>) -> Result<Value> {
    let mut error = anyhow!("expected null, got {json}");
    let mut variants: Vec<_> = (0..).zip(variants).collect();
    // Prefer a variant that needs no requoting. A default belongs to the first that fits.
    variants.sort_by_key(|(_, it)| !context.is_default && convert_scalar(json, it).is_none());
    for (index, schema) in variants {
        let kind = || format!("{:?}", SchemaKind::from(schema)).to_lowercase();
        let name = schema.name().map_or_else(kind, ToString::to_string);
        let underlying = match schema {
            Schema::Decimal(_) | Schema::BigDecimal | Schema::Uuid(UuidSchema::Bytes) => "bytes",
            Schema::Uuid(_) => "string",
            _ => &name,
        };
        let wrapper = json.as_object().filter(|it| it.len() == 1);
        let inner = wrapper.and_then(|it| it.get(&name).or_else(|| it.get(underlying)));
        match convert(inner.unwrap_or(json), schema, context) {
            Ok(value) => return Ok(Value::Union(index, Box::new(value))),
            Err(reason) if *schema != Schema::Null => error = reason,
            Err(_) => {}
        }
    }
    Err(error)
}
