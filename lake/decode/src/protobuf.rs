//! Compiles Protobuf schemas, and finds the message type and the shape of a record.

mod source;
mod wire;

use std::collections::HashMap;
use std::sync::{Arc, OnceLock};

use iceberg::spec::PrimitiveType;
use prost_reflect::{FieldDescriptor, FileDescriptor, Kind, MessageDescriptor};

use crate::binary::{Budget, Reader};
use crate::names::{Name, Tag};
use crate::shape::{Decoded, Expansion, Shape};
use crate::undecodable::Undecodable;
pub(crate) use source::ProtoError;

/// Messages that stand for a single value.
#[derive(Debug, Clone, Copy)]
enum WellKnown {
    Timestamp,
    Decimal,
    Wrapper,
    /// `Struct` and `ListValue`, whose only field is a JSON object or array.
    JsonContainer,
    /// `Value`, which has a field for each type of JSON.
    JsonValue,
}

#[derive(Debug)]
struct Message {
    /// Distinguishes the messages of a schema.
    id: usize,
    fields: Vec<(Arc<Name>, FieldDescriptor)>,
    /// The position in `fields` of each field number.
    positions: HashMap<u32, usize>,
    /// For each field, the position of the first member of its `oneof`, if it is in one.
    oneofs: Vec<Option<usize>>,
    well_known: Option<WellKnown>,
    shape: OnceLock<Shape>,
}

impl Message {
    fn new(id: usize, descriptor: &MessageDescriptor) -> Message {
        let name = |field: &FieldDescriptor| Name {
            text: field.name().into(),
            aliases: Vec::new(),
            tag: Some(Tag { message: descriptor.full_name().into(), number: field.number() }),
        };
        let fields: Vec<_> = descriptor.fields().map(|field| (Arc::new(name(&field)), field)).collect();
        let well_known = match descriptor.full_name() {
            "google.protobuf.Timestamp" => Some(WellKnown::Timestamp),
            "google.protobuf.Struct" | "google.protobuf.ListValue" => Some(WellKnown::JsonContainer),
            "google.protobuf.Value" => Some(WellKnown::JsonValue),
            "confluent.type.Decimal" => Some(WellKnown::Decimal),
            _ if descriptor.parent_file().name() == "google/protobuf/wrappers.proto" => {
                Some(WellKnown::Wrapper)
            }
            _ => None,
        };
        let positions: HashMap<_, _> =
            fields.iter().enumerate().map(|(at, (_, field))| (field.number(), at)).collect();
        let oneof = |field: &FieldDescriptor| {
            let first = field.containing_oneof()?.fields().next()?;
            positions.get(&first.number()).copied()
        };
        let oneofs = fields.iter().map(|(_, field)| oneof(field)).collect();
        Message { id, fields, positions, oneofs, well_known, shape: OnceLock::new() }
    }
}

/// A compiled `.proto` file.
#[derive(Debug)]
pub(crate) struct Protobuf {
    file: FileDescriptor,
    /// By full name, including those of imported files.
    messages: HashMap<String, Message>,
    /// Message indexes count the messages in the text, which includes the entries of maps only if it spells them out.
    has_entry_messages: bool,
}

impl Protobuf {
    /// Compiles a file. `imports` are the names and texts of the files that it needs.
    pub(crate) fn compile(text: &str, imports: Vec<(String, String)>) -> Result<Protobuf, ProtoError> {
        let file = source::compile(text, imports)?;
        let all = file.parent_pool().all_messages().enumerate();
        let messages =
            all.map(|(id, message)| (message.full_name().to_owned(), Message::new(id, &message))).collect();
        Ok(Protobuf { file, messages, has_entry_messages: text.contains("map_entry") })
    }

    /// Decodes a record. The indexes that select its message type precede the payload, unless they are in a header.
    pub(crate) fn decode(&self, indexes: Option<&[u8]>, payload: &[u8]) -> Result<Decoded, Undecodable> {
        let mut reader = Reader::new(payload);
        let message = match indexes {
            Some(indexes) => self.select(&mut Reader::new(indexes))?,
            None => self.select(&mut reader)?,
        };
        let mut value =
            wire::Decoder { schema: self, budget: Budget::new(payload) }.message(message, &[reader], 0)?;
        let shape = message.shape.get_or_init(|| self.shape(message, &mut Expansion::default()));
        shape.convert(&mut value);
        Ok(Decoded { value: Some(value), shape: Some(shape.clone()) })
    }

    /// Reads a path of positions, from the file to a nested message. An empty path selects the first message.
    fn select(&self, indexes: &mut Reader) -> Result<&Message, Undecodable> {
        let count = if indexes.rest.is_empty() { 0 } else { indexes.zigzag()? };
        let mut selected = self.file.messages().next().filter(|_| count >= 0);
        for level in 0..count {
            let index = usize::try_from(indexes.zigzag()?).unwrap_or(usize::MAX);
            selected = match level {
                0 => self.file.messages().nth(index),
                _ => selected.and_then(|outer| {
                    outer
                        .child_messages()
                        .filter(|inner| self.has_entry_messages || !inner.is_map_entry())
                        .nth(index)
                }),
            };
        }
        Ok(self.message(&selected.ok_or_else(|| indexes.mismatch("an unknown message index"))?))
    }

    fn message(&self, descriptor: &MessageDescriptor) -> &Message {
        &self.messages[descriptor.full_name()]
    }

    fn shape(&self, message: &Message, expansion: &mut Expansion) -> Shape {
        match (message.well_known, &message.fields[..]) {
            (Some(WellKnown::Timestamp), _) => Shape::Primitive(PrimitiveType::Timestamptz),
            (Some(WellKnown::Decimal), _) => Shape::VariableDecimal,
            (Some(WellKnown::JsonContainer | WellKnown::JsonValue), _) => Shape::Json,
            (Some(WellKnown::Wrapper), [(_, only)]) => self.item_shape(only, expansion),
            _ => expansion.of_struct(message.id, &message.fields, |field, expansion| match field.kind() {
                Kind::Message(entry)
                    if field.is_map()
                        && let Some(value) = entry.get_field(2) =>
                {
                    expansion.nested(|expansion| Shape::Map(self.item_shape(&value, expansion).into()))
                }
                _ if field.is_list() => {
                    expansion.nested(|expansion| Shape::List(self.item_shape(field, expansion).into()))
                }
                _ => self.item_shape(field, expansion),
            }),
        }
    }

    fn item_shape(&self, field: &FieldDescriptor, expansion: &mut Expansion) -> Shape {
        Shape::Primitive(match field.kind() {
            Kind::Message(message) => return self.shape(self.message(&message), expansion),
            Kind::Bool => PrimitiveType::Boolean,
            Kind::Int32 | Kind::Sint32 | Kind::Sfixed32 => PrimitiveType::Int,
            Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 | Kind::Uint32 | Kind::Fixed32 => PrimitiveType::Long,
            Kind::Uint64 | Kind::Fixed64 => PrimitiveType::Decimal { precision: 20, scale: 0 },
            Kind::Float => PrimitiveType::Float,
            Kind::Double => PrimitiveType::Double,
            Kind::String | Kind::Enum(_) => PrimitiveType::String,
            Kind::Bytes => PrimitiveType::Binary,
        })
    }
}
