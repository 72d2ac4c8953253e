//! Parses Avro schemas.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use super::{AvroType, Encoding, TypeId};
use crate::connect;
use crate::json::JsonParser;
use crate::names::Name;
use crate::shape::Shape;
use crate::time::{DAY, MICROSECOND, MILLISECOND, NANOSECOND, TimeKind};
use crate::value::Value;

/// Why a schema is invalid.
#[derive(Debug, thiserror::Error)]
pub(crate) enum AvroError {
    #[error("the Avro schema is not JSON, or is nested too deeply")]
    NotJson,
    #[error("the Avro schema has a type without a valid `{0}`")]
    Attribute(&'static str),
    #[error("the Avro schema uses the undefined type {0:?}")]
    Undefined(String),
    #[error("the Avro schema has a union within a union")]
    NestedUnion,
}

/// All types, and the one of `text`.
pub(super) fn parse<'a>(
    text: &str,
    references: impl Iterator<Item = &'a str>,
) -> Result<(Vec<AvroType>, TypeId), AvroError> {
    let mut parser = Parser::default();
    for reference in references {
        parser.document(reference)?;
    }
    let root = parser.document(text)?;
    Ok((parser.types, root))
}

#[derive(Default)]
struct Parser {
    types: Vec<AvroType>,
    /// The full name of each type, or a word such as `long` or `array`.
    labels: Vec<String>,
    named: HashMap<String, TypeId>,
}

impl Parser {
    fn document(&mut self, text: &str) -> Result<TypeId, AvroError> {
        self.schema(&JsonParser::default().parse(text.as_bytes()).map_err(|_| AvroError::NotJson)?, "")
    }

    fn add(&mut self, label: &str, encoding: Encoding) -> TypeId {
        self.types.push(AvroType { encoding, logical: None });
        self.labels.push(label.to_owned());
        self.types.len() - 1
    }

    fn schema(&mut self, schema: &Value, namespace: &str) -> Result<TypeId, AvroError> {
        let attribute = |name| schema.get(name).ok_or(AvroError::Attribute(name));
        let kind = match schema {
            Value::List(branches) => return self.union(branches, namespace),
            Value::Text(kind) => kind,
            _ => match attribute("type")? {
                Value::Text(kind) => kind,
                inner => return self.schema(inner, namespace),
            },
        };
        let encoding = match &**kind {
            "null" => Encoding::Null,
            "boolean" => Encoding::Boolean,
            "int" => Encoding::Int,
            "long" => Encoding::Long,
            "float" => Encoding::Float,
            "double" => Encoding::Double,
            "bytes" => Encoding::Bytes,
            "string" => Encoding::String,
            "array" => Encoding::Array(self.schema(attribute("items")?, namespace)?),
            "map" => Encoding::Map(self.schema(attribute("values")?, namespace)?),
            "record" | "error" | "enum" | "fixed" if schema.get("name").is_some() => {
                return self.define(kind, schema, namespace);
            }
            name => {
                let found = self.named.get(&full_name(name, namespace)).or(self.named.get(name));
                return found.copied().ok_or_else(|| AvroError::Undefined(name.to_owned()));
            }
        };
        let id = self.add(kind, Encoding::Null);
        self.types[id] = with_logical_type(encoding, schema);
        Ok(id)
    }

    fn define(&mut self, kind: &str, schema: &Value, namespace: &str) -> Result<TypeId, AvroError> {
        let name = schema.text("name").ok_or(AvroError::Attribute("name"))?;
        let name = full_name(name, schema.text("namespace").unwrap_or(namespace));
        // The name is defined before the fields, which can refer to it.
        let id = self.add(&name, Encoding::Record(Vec::new()));
        self.named.insert(name.clone(), id);
        let encoding = match kind {
            "fixed" => Encoding::Fixed(schema.integer("size").ok_or(AvroError::Attribute("size"))?),
            "enum" => Encoding::Enum(strings(schema.get("symbols")).ok_or(AvroError::Attribute("symbols"))?),
            _ => Encoding::Record(
                self.fields(schema, name.rsplit_once('.').map_or("", |(namespace, _)| namespace))?,
            ),
        };
        self.types[id] = with_logical_type(encoding, schema);
        Ok(id)
    }

    fn fields(&mut self, record: &Value, namespace: &str) -> Result<Vec<(Arc<Name>, TypeId)>, AvroError> {
        let Some(Value::List(fields)) = record.get("fields") else {
            return Err(AvroError::Attribute("fields"));
        };
        let names: HashSet<&str> = fields.iter().filter_map(|field| field.text("name")).collect();
        let field = |field: &Value| {
            let text = field.text("name").ok_or(AvroError::Attribute("name"))?.into();
            let mut aliases = strings(field.get("aliases")).unwrap_or_default();
            // An alias must not take the column of a field that still exists.
            aliases.retain(|alias| !names.contains(&**alias));
            let id = self.schema(field.get("type").ok_or(AvroError::Attribute("type"))?, namespace)?;
            Ok((Arc::new(Name { text, aliases, tag: None }), id))
        };
        fields.iter().map(field).collect()
    }

    fn union(&mut self, branches: &[Value], namespace: &str) -> Result<TypeId, AvroError> {
        let ids =
            branches.iter().map(|branch| self.schema(branch, namespace)).collect::<Result<Vec<_>, _>>()?;
        let encodings = || ids.iter().map(|id| &self.types[*id].encoding);
        if encodings().any(|encoding| matches!(encoding, Encoding::Union(..))) {
            return Err(AvroError::NestedUnion);
        }
        let is_struct = encodings().filter(|encoding| !matches!(encoding, Encoding::Null)).count() > 1;
        let short = |id: &TypeId| self.labels[*id].rsplit('.').next().unwrap_or_default();
        let is_ambiguous = ids.iter().map(short).collect::<HashSet<_>>().len() < ids.len();
        let name = |id: &TypeId| Name::plain(if is_ambiguous { &self.labels[*id] } else { short(id) });
        let branches = ids.iter().map(|id| (name(id), *id)).collect();
        Ok(self.add("union", Encoding::Union(branches, is_struct)))
    }
}

fn full_name(name: &str, namespace: &str) -> String {
    if name.contains('.') || namespace.is_empty() { name.to_owned() } else { format!("{namespace}.{name}") }
}

fn strings(list: Option<&Value>) -> Option<Vec<Box<str>>> {
    let Value::List(elements) = list? else { return None };
    elements
        .iter()
        .map(|element| if let Value::Text(text) = element { Some(text.clone()) } else { None })
        .collect()
}

/// As Avro specifies, a logical type that does not suit its encoding is ignored.
fn with_logical_type(encoding: Encoding, schema: &Value) -> AvroType {
    let of_connect = schema
        .text("connect.name")
        .and_then(|name| connect::logical_type(name, schema.get("connect.parameters")));
    let logical = of_connect.or_else(|| logical_type(schema)).filter(|shape| {
        matches!(
            (shape, &encoding),
            (Shape::Decimal { .. }, Encoding::Bytes | Encoding::Fixed(_))
                | (Shape::Temporal(..), Encoding::Int | Encoding::Long)
                | (Shape::VariableDecimal, Encoding::Record(_))
                | (Shape::Primitive(_), Encoding::String)
        )
    });
    AvroType { encoding, logical }
}

fn logical_type(schema: &Value) -> Option<Shape> {
    let (kind, unit) = match schema.text("logicalType")? {
        "decimal" => {
            return Some(Shape::Decimal {
                precision: schema.integer("precision")?,
                scale: schema.integer("scale").unwrap_or(0),
            });
        }
        "date" => (TimeKind::Date, DAY),
        "time-millis" => (TimeKind::Time, MILLISECOND),
        "time-micros" => (TimeKind::Time, MICROSECOND),
        "timestamp-millis" => (TimeKind::Timestamptz, MILLISECOND),
        "timestamp-micros" => (TimeKind::Timestamptz, MICROSECOND),
        "timestamp-nanos" => (TimeKind::Timestamptz, NANOSECOND),
        "local-timestamp-millis" => (TimeKind::Timestamp, MILLISECOND),
        "local-timestamp-micros" => (TimeKind::Timestamp, MICROSECOND),
        "local-timestamp-nanos" => (TimeKind::Timestamp, NANOSECOND),
        _ => return None,
    };
    Some(Shape::Temporal(kind, unit))
}
