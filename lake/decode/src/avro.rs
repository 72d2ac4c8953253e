//! Converts Avro records to values, and their schemas to shapes.

use std::collections::HashSet;
use std::sync::Arc;

use caudal_schema::avro::{self, Encoding, Step, Type, TypeId, Visitor};
use caudal_schema::{Reference, Scalar, SchemaError};
use iceberg::spec::PrimitiveType;

use crate::connect;
use crate::json::JsonParser;
use crate::limits::COLUMNS_MAX;
use crate::names::Name;
use crate::shape::{Decoded, Expansion, Shape};
use crate::time::{DAY, MICROSECOND, MILLISECOND, NANOSECOND, TimeKind};
use crate::undecodable::Undecodable;
use crate::value::Value;

/// What a type means for a table.
#[derive(Debug)]
struct Mapping {
    /// The fields of a record, or the branches of a union in which more than one is not null. Such a union becomes a struct.
    members: Option<Vec<(Arc<Name>, TypeId)>>,
    logical: Option<Shape>,
}

/// A compiled schema.
#[derive(Debug)]
pub(crate) struct Avro {
    pub(crate) schema: avro::Avro,
    /// One for each type of the schema.
    mappings: Vec<Mapping>,
    shape: Shape,
    /// The full name of the root type.
    pub(crate) name: Option<String>,
}

impl Avro {
    pub(crate) fn compile(text: &str, references: &[Reference]) -> Result<Avro, SchemaError> {
        let schema = avro::Avro::parse_registered(text, references)?;
        let types = schema.types();
        let mappings: Vec<_> =
            types.iter().map(|one| Mapping { members: members(types, one), logical: logical(one) }).collect();
        let shape = shape(types, &mappings, schema.root(), &mut Expansion::default());
        Ok(Avro { schema, mappings, shape, name: full_name(text) })
    }

    pub(crate) fn validate(&self, payload: &[u8]) -> Result<(), Undecodable> {
        Ok(self.schema.read(payload, &mut ())?)
    }

    pub(crate) fn decode(&self, payload: &[u8]) -> Result<Decoded, Undecodable> {
        let mut builder = Builder { avro: self, open: Vec::new(), root: Value::Null };
        self.schema.read(payload, &mut builder)?;
        self.shape.convert(&mut builder.root);
        Ok(Decoded { value: Some(builder.root), shape: Some(self.shape.clone()) })
    }
}

struct Builder<'a> {
    avro: &'a Avro,
    /// The unfinished values. A union that is not a struct has none.
    open: Vec<Value>,
    root: Value,
}

impl Builder<'_> {
    fn add(&mut self, id: TypeId, mut value: Value) {
        if let Some(logical) = &self.avro.mappings[id].logical {
            logical.convert(&mut value);
        }
        match self.open.last_mut() {
            Some(Value::List(items)) => items.push(value),
            Some(Value::Object(members)) => {
                members.last_mut().expect("invariant: a step precedes it").1 = value
            }
            _ => self.root = value,
        }
    }
}

impl Visitor for Builder<'_> {
    const KEEPS_VALUES: bool = true;
    const IS_TOLERANT: bool = true;

    fn scalar(&mut self, id: TypeId, value: Scalar) {
        self.add(id, value.into());
    }

    fn open(&mut self, id: TypeId) {
        self.open.push(match &self.avro.schema.types()[id].encoding {
            Encoding::Union(_) if self.avro.mappings[id].members.is_none() => return,
            Encoding::Union(_) => Value::Object(Vec::with_capacity(1)),
            Encoding::Record(fields) => Value::Object(Vec::with_capacity(fields.len().min(COLUMNS_MAX))),
            Encoding::Array(_) => Value::List(Vec::new()),
            _ => Value::Object(Vec::new()),
        });
    }

    fn step(&mut self, id: TypeId, step: Step) {
        let Some(Value::Object(members)) = self.open.last_mut() else { return };
        let name = match (step, &self.avro.mappings[id].members) {
            (Step::Key(key), _) => Name::plain(key),
            (Step::Field(_), Some(declared)) => declared[members.len()].0.clone(),
            (Step::Branch(at), Some(declared)) => declared[at].0.clone(),
            _ => return,
        };
        members.push((name, Value::Null));
    }

    fn close(&mut self, id: TypeId) {
        let is_union = matches!(self.avro.schema.types()[id].encoding, Encoding::Union(_));
        match self.open.pop_if(|_| !is_union || self.avro.mappings[id].members.is_some()) {
            Some(Value::Object(branch)) if is_union && branch[0].1 == Value::Null => {
                self.add(id, Value::Null)
            }
            Some(value) => self.add(id, value),
            None => {}
        }
    }
}

fn members(types: &[Type], of: &Type) -> Option<Vec<(Arc<Name>, TypeId)>> {
    match &of.encoding {
        Encoding::Record(fields) => {
            let names: HashSet<&str> = fields.iter().map(|field| &*field.name).collect();
            let member = |field: &avro::Field| {
                // An alias must not take the column of a field that still exists.
                let aliases =
                    field.aliases.iter().map(|alias| &**alias).filter(|alias| !names.contains(alias));
                let name =
                    Name { text: (*field.name).into(), aliases: aliases.map(Box::from).collect(), tag: None };
                (Arc::new(name), field.type_id)
            };
            Some(fields.iter().map(member).collect())
        }
        Encoding::Union(ids) if not_null(types, ids).count() > 1 => {
            let is_ambiguous =
                ids.iter().map(|id| types[*id].short_name()).collect::<HashSet<_>>().len() < ids.len();
            let name =
                |branch: &Type| Name::plain(if is_ambiguous { &branch.name } else { branch.short_name() });
            Some(ids.iter().map(|id| (name(&types[*id]), *id)).collect())
        }
        _ => None,
    }
}

fn not_null(types: &[Type], branches: &[TypeId]) -> impl Iterator<Item = TypeId> {
    branches.iter().copied().filter(|id| !matches!(types[*id].encoding, Encoding::Null))
}

/// The shape of the values that [`Builder`] builds, in which logical types have already been converted.
fn shape(types: &[Type], mappings: &[Mapping], id: TypeId, expansion: &mut Expansion) -> Shape {
    let inner = |id: &TypeId, expansion: &mut Expansion| shape(types, mappings, *id, expansion);
    if let Some(column) = mappings[id].logical.as_ref().and_then(Shape::column_type) {
        return Shape::Primitive(column);
    }
    if let Some(members) = &mappings[id].members {
        return expansion.of_struct(id, members, inner);
    }
    Shape::Primitive(match &types[id].encoding {
        Encoding::Union(branches) if let Some(only) = not_null(types, branches).next() => {
            return inner(&only, expansion);
        }
        // A struct without fields has no column.
        Encoding::Null | Encoding::Union(_) | Encoding::Record(_) => return Shape::of_fields(Vec::new()),
        Encoding::Array(item) => {
            return expansion.nested(|expansion| Shape::List(inner(item, expansion).into()));
        }
        Encoding::Map(item) => {
            return expansion.nested(|expansion| Shape::Map(inner(item, expansion).into()));
        }
        Encoding::Boolean => PrimitiveType::Boolean,
        Encoding::Int => PrimitiveType::Int,
        Encoding::Long => PrimitiveType::Long,
        Encoding::Float => PrimitiveType::Float,
        Encoding::Double => PrimitiveType::Double,
        Encoding::Bytes | Encoding::Fixed(_) => PrimitiveType::Binary,
        Encoding::String | Encoding::Enum { .. } => PrimitiveType::String,
    })
}

/// As Avro specifies, a logical type that does not suit its encoding is ignored.
fn logical(of: &Type) -> Option<Shape> {
    let schema = JsonParser::default().parse(of.attributes.as_ref()?.as_bytes()).ok()?;
    let of_connect = schema
        .text("connect.name")
        .and_then(|name| connect::logical_type(name, schema.get("connect.parameters")));
    of_connect.or_else(|| logical_type(&schema)).filter(|shape| {
        matches!(
            (shape, &of.encoding),
            (Shape::Decimal { .. }, Encoding::Bytes | Encoding::Fixed(_))
                | (Shape::Temporal(..), Encoding::Int | Encoding::Long)
                | (Shape::VariableDecimal, Encoding::Record(_))
                | (Shape::Primitive(_), Encoding::String)
        )
    })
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

fn full_name(schema: &str) -> Option<String> {
    let schema = JsonParser::default().parse(schema.as_bytes()).ok()?;
    let name = schema.text("name")?;
    let namespace = schema.text("namespace").filter(|namespace| !namespace.is_empty() && !name.contains('.'));
    Some(namespace.map_or_else(|| name.to_owned(), |namespace| format!("{namespace}.{name}")))
}
