//! Avro schemas and records.
//!
//! `apache-avro` is not used: it allocates whatever length a record claims, recurses without a limit, and drops the
//! attributes in which Debezium declares its types.

mod compare;
mod decode;
mod encode;
mod logical;
mod parse;
mod positions;
mod read;
mod resolve;
mod resolve_json;

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::error::alternatives;
use crate::json::{self, Json};
use crate::limits::element_memory;
use crate::{Row, TimeType};
use logical::Logical;
pub use positions::Overlap;
pub use read::{Step, Visitor};

/// The position of a type in [`Avro::types`].
pub type TypeId = usize;

/// How the values of a type are encoded.
#[derive(Debug, Default)]
#[expect(missing_docs, reason = "these are the types of Avro's specification")]
pub enum Encoding {
    #[default]
    Null,
    Boolean,
    Int,
    Long,
    Float,
    Double,
    Bytes,
    String,
    Fixed(i32),
    Enum {
        symbols: Vec<Arc<str>>,
        has_default: bool,
    },
    Array(TypeId),
    Map(TypeId),
    Record(Vec<Field>),
    Union(Vec<TypeId>),
}

/// A field of a record.
#[derive(Debug)]
pub struct Field {
    /// Its name.
    pub name: Arc<str>,
    /// Its former names.
    pub aliases: Vec<Arc<str>>,
    /// Its type.
    pub type_id: TypeId,
    /// As JSON. Like Confluent's registry, the parser accepts a default of the wrong type.
    default: Option<Box<str>>,
}

/// A type of a schema.
#[derive(Debug, Default)]
pub struct Type {
    /// The full name, or a word such as `long` or `array`.
    pub name: Arc<str>,
    /// How its values are encoded.
    pub encoding: Encoding,
    /// A JSON object with the attributes that do not affect the encoding, such as `logicalType`.
    pub attributes: Option<Box<str>>,
    /// As they were written, so possibly relative to the type's namespace.
    aliases: Vec<Arc<str>>,
    logical: Option<Logical>,
    /// The position of an enum's default.
    default_symbol: Option<usize>,
    /// The position of each field, symbol or branch.
    positions: BTreeMap<Arc<str>, usize>,
}

impl Type {
    /// The name without its namespace.
    pub fn short_name(&self) -> &str {
        split_name(&self.name).1
    }

    /// Empty unless it is a record.
    fn fields(&self) -> &[Field] {
        if let Encoding::Record(fields) = &self.encoding { fields } else { &[] }
    }

    fn is_named(&self) -> bool {
        matches!(self.encoding, Encoding::Record(_) | Encoding::Enum { .. } | Encoding::Fixed(_))
    }

    /// Whether it is a union with several branches other than null. In JSON, its values are wrapped in their type's name.
    fn is_tagged(&self) -> bool {
        matches!(&self.encoding, Encoding::Union(branches) if branches.len() > 1 + usize::from(self.is_nullable()))
    }

    fn is_nullable(&self) -> bool {
        match self.encoding {
            Encoding::Null => true,
            Encoding::Union(_) => self.positions.contains_key("null"),
            _ => false,
        }
    }
}

/// A parsed Avro schema.
#[derive(Debug)]
pub struct Avro {
    types: Vec<Type>,
    root: TypeId,
    /// The number of fields in all records.
    fields: usize,
    canonical: String,
}

impl Avro {
    /// All types, including those of references.
    pub fn types(&self) -> &[Type] {
        &self.types
    }

    /// The type of a payload.
    pub fn root(&self) -> TypeId {
        self.root
    }

    pub(crate) fn name(&self) -> Option<&str> {
        Some(&self.types[self.root]).filter(|root| root.is_named()).map(|root| &*root.name)
    }

    /// The branches of a union, or else the type itself.
    fn branches<'a>(&'a self, id: &'a TypeId) -> impl Iterator<Item = &'a Type> {
        let ids = match &self.types[*id].encoding {
            Encoding::Union(branches) => branches.as_slice(),
            _ => std::slice::from_ref(id),
        };
        ids.iter().map(|id| &self.types[*id])
    }

    pub(crate) fn row(&self) -> Row {
        let mut row = Row { fields: Vec::new(), is_closed: true };
        for branch in self.branches(&self.root) {
            row.is_closed &= matches!(branch.encoding, Encoding::Record(_) | Encoding::Null);
            for field in branch.fields() {
                row.fields.push((field.name.to_string(), self.time_type(field.type_id)));
            }
        }
        row
    }

    /// The type as which an integer would be written, if that is a time. In a union, it is the first numeric branch.
    pub(crate) fn time_type(&self, id: TypeId) -> Option<TimeType> {
        let is_numeric =
            |kind: &&Type| matches!(kind.encoding, Encoding::Int | Encoding::Long | Encoding::Double);
        let logical = self.branches(&id).find(is_numeric)?.logical?;
        match logical {
            Logical::Temporal(kind, unit) => Some(TimeType { kind, unit_nanos: Some(unit) }),
            Logical::Decimal { .. } | Logical::Uuid => None,
        }
    }

    pub(crate) fn memory(&self) -> usize {
        let of_names = |names: &[Arc<str>]| names.iter().map(|name| element_memory(name)).sum::<usize>();
        let mut bytes = self.canonical.capacity();
        for one in &self.types {
            bytes += size_of::<Type>() + element_memory(&one.name) + of_names(&one.aliases);
            bytes += one.attributes.as_deref().map_or(0, str::len);
            bytes += one.positions.keys().map(|name| element_memory(name)).sum::<usize>();
            if let Encoding::Record(fields) = &one.encoding {
                for field in fields {
                    bytes += of_names(&field.aliases) + field.default.as_deref().map_or(0, str::len);
                }
            }
        }
        bytes
    }

    pub(crate) fn canonical(&self) -> &str {
        &self.canonical
    }

    pub(crate) fn normalized(&self) -> String {
        let Ok(mut schema) = json::parse(self.canonical.as_bytes()) else { return self.canonical.clone() };
        sort_attributes(&mut schema);
        schema.to_string()
    }

    /// Confluent's serializers write the values of the schema `bytes` without a length.
    fn is_raw(&self) -> bool {
        matches!(self.types[self.root], Type { encoding: Encoding::Bytes, logical: None, .. })
    }

    /// The name of a type, or the names of a union's first branches.
    fn describe(&self, id: TypeId) -> String {
        match &self.types[id].encoding {
            Encoding::Union(branches) if branches.is_empty() => "an empty union".to_owned(),
            Encoding::Union(branches) => alternatives(&mut branches.iter().map(|id| &*self.types[*id].name)),
            _ => self.types[id].name.to_string(),
        }
    }
}

/// Sorts the objects within the values of attributes. The canonical form keeps their order, on which Kafka Connect relies.
fn sort_attributes(schema: &mut Json<'_>) {
    match schema {
        Json::Array(items) => items.iter_mut().for_each(sort_attributes),
        Json::Object(members) => members.iter_mut().for_each(|(name, value)| match &**name {
            "type" | "fields" | "items" | "values" => sort_attributes(value),
            _ => value.sort(),
        }),
        _ => {}
    }
}

/// The namespace and the rest.
fn split_name(name: &str) -> (&str, &str) {
    name.rsplit_once('.').unwrap_or(("", name))
}

fn full_name(name: &str, namespace: &str) -> String {
    if name.contains('.') || namespace.is_empty() { name.to_owned() } else { format!("{namespace}.{name}") }
}
