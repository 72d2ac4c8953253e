//! Decodes Avro.
//!
//! `apache-avro` is not used here: it allocates whatever length a record claims, recurses without a limit, and drops the
//! attributes in which Debezium declares its types.

mod schema;

use std::sync::Arc;

use iceberg::spec::PrimitiveType;

use crate::binary::{Budget, Reader};
use crate::json::JsonParser;
use crate::names::Name;
use crate::shape::{Decoded, Expansion, Shape};
use crate::undecodable::Undecodable;
use crate::value::Value;
pub(crate) use schema::AvroError;

/// The position of a type in [`Avro::types`].
type TypeId = usize;

#[derive(Debug)]
enum Encoding {
    Null,
    Boolean,
    Int,
    Long,
    Float,
    Double,
    Bytes,
    String,
    Fixed(i32),
    Enum(Vec<Box<str>>),
    Array(TypeId),
    Map(TypeId),
    Record(Vec<(Arc<Name>, TypeId)>),
    /// The branches, and whether more than one of them is not null. Such a union becomes a struct.
    Union(Vec<(Arc<Name>, TypeId)>, bool),
}

#[derive(Debug)]
struct AvroType {
    encoding: Encoding,
    logical: Option<Shape>,
}

/// A compiled schema.
#[derive(Debug)]
pub(crate) struct Avro {
    types: Vec<AvroType>,
    root: TypeId,
    shape: Shape,
    /// The full name of the root type.
    pub(crate) name: Option<String>,
}

impl Avro {
    /// Compiles a schema. It may use the named types of `references`, each of which may use those before it.
    pub(crate) fn compile<'a>(
        text: &str,
        references: impl Iterator<Item = &'a str>,
    ) -> Result<Avro, AvroError> {
        let (types, root) = schema::parse(text, references)?;
        Ok(Avro { shape: shape(&types, root, &mut Expansion::default()), types, root, name: full_name(text) })
    }

    pub(crate) fn decode(&self, payload: &[u8]) -> Result<Decoded, Undecodable> {
        let mut reader = Reader::new(payload);
        let mut value = match &self.types[self.root] {
            // Confluent's serializers write this schema's values without a length.
            AvroType { encoding: Encoding::Bytes, logical: None } => {
                Value::Binary(reader.take(payload.len())?.rest.into())
            }
            _ => self.value(self.root, &mut reader, &mut Budget::new(payload), 0)?,
        };
        if !reader.rest.is_empty() {
            return Err(reader.mismatch("extra bytes"));
        }
        self.shape.convert(&mut value);
        Ok(Decoded { value: Some(value), shape: Some(self.shape.clone()) })
    }

    fn value(
        &self,
        id: TypeId,
        reader: &mut Reader,
        budget: &mut Budget,
        depth: usize,
    ) -> Result<Value, Undecodable> {
        budget.value(depth)?;
        let mut member = |(name, id): &(Arc<Name>, TypeId), reader: &mut Reader| {
            budget.spend(name.text.len())?;
            Ok((name.clone(), self.value(*id, reader, budget, depth + 1)?))
        };
        let mut value = match &self.types[id].encoding {
            Encoding::Record(fields) => {
                Value::Object(fields.iter().map(|field| member(field, reader)).collect::<Result<_, _>>()?)
            }
            Encoding::Union(branches, is_struct) => match member(choose(branches, reader)?, reader)? {
                (name, value) if *is_struct && value != Value::Null => Value::Object(vec![(name, value)]),
                (_, value) => value,
            },
            Encoding::Array(item) => {
                Value::List(blocks(reader, |reader| self.value(*item, reader, budget, depth + 1))?)
            }
            Encoding::Map(item) => Value::Object(blocks(reader, |reader| {
                Ok((Name::plain(sized(reader)?.text()?), self.value(*item, reader, budget, depth + 1)?))
            })?),
            Encoding::Enum(symbols) => {
                let symbol = choose(symbols, reader)?;
                budget.spend(symbol.len())?;
                Value::Text(symbol.clone())
            }
            Encoding::Null => Value::Null,
            Encoding::Boolean => Value::Bool(match reader.array()? {
                [byte @ (0 | 1)] => byte == 1,
                _ => return Err(reader.mismatch("an invalid boolean")),
            }),
            Encoding::Int | Encoding::Long => Value::Long(reader.zigzag()?),
            Encoding::Float => Value::Float(f32::from_le_bytes(reader.array()?)),
            Encoding::Double => Value::Double(f64::from_le_bytes(reader.array()?)),
            Encoding::Bytes => Value::Binary(sized(reader)?.rest.into()),
            Encoding::String => Value::Text(sized(reader)?.text()?.into()),
            Encoding::Fixed(size) => Value::Binary(reader.take(*size)?.rest.into()),
        };
        if let Some(logical) = &self.types[id].logical {
            logical.convert(&mut value);
        }
        Ok(value)
    }
}

fn full_name(schema: &str) -> Option<String> {
    let schema = JsonParser::default().parse(schema.as_bytes()).ok()?;
    let name = schema.text("name")?;
    let namespace = schema.text("namespace").filter(|namespace| !namespace.is_empty() && !name.contains('.'));
    Some(namespace.map_or_else(|| name.to_owned(), |namespace| format!("{namespace}.{name}")))
}

fn sized<'a>(reader: &mut Reader<'a>) -> Result<Reader<'a>, Undecodable> {
    let length = reader.zigzag()?;
    reader.take(length)
}

fn choose<'a, T>(choices: &'a [T], reader: &mut Reader) -> Result<&'a T, Undecodable> {
    let chosen = usize::try_from(reader.zigzag()?).ok().and_then(|index| choices.get(index));
    chosen.ok_or_else(|| reader.mismatch("an unknown union branch or enum symbol"))
}

/// The items of an array or a map. Nothing is reserved for the count that a block claims.
fn blocks<T>(
    reader: &mut Reader,
    mut item: impl FnMut(&mut Reader) -> Result<T, Undecodable>,
) -> Result<Vec<T>, Undecodable> {
    let mut items = Vec::new();
    loop {
        let count = reader.zigzag()?;
        match count {
            0 => return Ok(items),
            // The size of the block follows.
            ..0 => _ = reader.zigzag()?,
            1.. => {}
        }
        for _ in 0..count.unsigned_abs() {
            items.push(item(reader)?);
        }
    }
}

/// The shape of the values that [`Avro::value`] returns, in which logical types have already been converted.
fn shape(types: &[AvroType], id: TypeId, expansion: &mut Expansion) -> Shape {
    if let Some(column) = types[id].logical.as_ref().and_then(Shape::column_type) {
        return Shape::Primitive(column);
    }
    Shape::Primitive(match &types[id].encoding {
        Encoding::Record(fields) | Encoding::Union(fields, true) => {
            return expansion.of_struct(id, fields, |field, expansion| shape(types, *field, expansion));
        }
        Encoding::Union(branches, false)
            if let Some((_, only)) =
                branches.iter().find(|(_, id)| !matches!(types[*id].encoding, Encoding::Null)) =>
        {
            return shape(types, *only, expansion);
        }
        // A struct without fields has no column.
        Encoding::Null | Encoding::Union(..) => return Shape::of_fields(Vec::new()),
        Encoding::Array(item) => {
            return expansion.nested(|expansion| Shape::List(shape(types, *item, expansion).into()));
        }
        Encoding::Map(item) => {
            return expansion.nested(|expansion| Shape::Map(shape(types, *item, expansion).into()));
        }
        Encoding::Boolean => PrimitiveType::Boolean,
        Encoding::Int => PrimitiveType::Int,
        Encoding::Long => PrimitiveType::Long,
        Encoding::Float => PrimitiveType::Float,
        Encoding::Double => PrimitiveType::Double,
        Encoding::Bytes | Encoding::Fixed(_) => PrimitiveType::Binary,
        Encoding::String | Encoding::Enum(_) => PrimitiveType::String,
    })
}
