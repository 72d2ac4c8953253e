//! The messages of a schema, in a form that is smaller and quicker to search than a descriptor pool.

use std::collections::BTreeMap;
use std::sync::Arc;

use prost::encoding::WireType;
use prost_reflect::{
    EnumDescriptor, FieldDescriptor, FileDescriptor, Kind as Declared, MessageDescriptor, Value,
};

use super::Protobuf;

/// The position of a message type in [`Protobuf::messages`].
pub type MessageId = usize;

/// Messages that stand for a single value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WellKnown {
    /// `google.protobuf.Timestamp`.
    Timestamp,
    /// `google.protobuf.Duration`.
    Duration,
    /// `confluent.type.Decimal`.
    Decimal,
    /// `StringValue` and the like.
    Wrapper,
    /// `Struct` and `ListValue`, whose only field is a JSON object or array.
    JsonContainer,
    /// `Value`, which has a field for each type of JSON.
    JsonValue,
}

/// The type of a field.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(missing_docs, reason = "these are the types of Protobuf's specification")]
pub enum Kind {
    Bool,
    Int32,
    Int64,
    Uint32,
    Uint64,
    Sint32,
    Sint64,
    Fixed32,
    Fixed64,
    Sfixed32,
    Sfixed64,
    Float,
    Double,
    String,
    Bytes,
    Enum(usize),
    Message(MessageId),
}

/// How many values a field has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Label {
    /// One, which is the type's default if it is absent.
    Implicit,
    /// One or none.
    Optional,
    /// One, which must be present.
    Required,
    /// Any number.
    List,
    /// Any number of messages with a key and a value.
    Map,
}

/// A field of a message.
#[derive(Debug)]
pub struct Field {
    /// Its name in the schema.
    pub name: Arc<str>,
    /// Its number on the wire.
    pub number: u32,
    /// The type of each value.
    pub kind: Kind,
    /// How many values it has.
    pub label: Label,
    pub(super) json_name: Arc<str>,
    pub(super) wire_type: WireType,
    pub(super) is_packed: bool,
    /// The position in [`Message::oneofs`].
    pub(super) oneof: Option<usize>,
    /// What proto2 declares. For an enum it is the symbol.
    pub(super) default: Option<Box<Value>>,
}

impl Field {
    pub(super) fn is_repeated(&self) -> bool {
        matches!(self.label, Label::List | Label::Map)
    }

    pub(super) fn is_numeric(&self) -> bool {
        !matches!(self.wire_type, WireType::LengthDelimited | WireType::StartGroup)
    }

    /// Whether an occurrence with this wire type is a packed list.
    pub(super) fn is_packed_as(&self, wire_type: WireType) -> bool {
        wire_type == WireType::LengthDelimited && self.label == Label::List && self.is_numeric()
    }
}

/// A message type.
#[derive(Debug)]
pub struct Message {
    /// Its full name.
    pub name: Arc<str>,
    /// In the order of their numbers.
    pub fields: Vec<Field>,
    /// What it stands for.
    pub well_known: Option<WellKnown>,
    /// The position of each field, by its name and by its JSON name.
    pub(super) positions: BTreeMap<Arc<str>, usize>,
    /// The numbers of the required fields, in order.
    pub(super) required: Vec<u32>,
    pub(super) oneofs: Vec<Arc<str>>,
    pub(super) nested: Vec<MessageId>,
    pub(super) is_map_entry: bool,
}

impl Message {
    pub(super) fn position(&self, number: u32) -> Option<usize> {
        self.fields.binary_search_by_key(&number, |field| field.number).ok()
    }

    /// The field with this number.
    pub fn field(&self, number: u32) -> Option<&Field> {
        self.position(number).map(|at| &self.fields[at])
    }
}

#[derive(Debug)]
pub(super) struct Enum {
    pub(super) name: Arc<str>,
    pub(super) symbols: BTreeMap<i32, Arc<str>>,
    pub(super) numbers: BTreeMap<Arc<str>, i32>,
}

/// The position of each message and each enum, by full name.
type Ids = BTreeMap<Arc<str>, usize>;

/// Keeps only the types that the file's own messages reach: many schemas may import one large library.
pub(super) fn build(file: &FileDescriptor) -> Protobuf {
    let (mut messages, mut enums, mut ids) = (Vec::new(), Vec::new(), Ids::new());
    let mut pending: Vec<_> = file.messages().map(Declared::Message).collect();
    while let Some(kind) = pending.pop() {
        match kind {
            Declared::Message(message) if !ids.contains_key(message.full_name()) => {
                ids.insert(message.full_name().into(), messages.len());
                pending.extend(
                    message
                        .child_messages()
                        .map(Declared::Message)
                        .chain(message.fields().map(|it| it.kind())),
                );
                messages.push(message);
            }
            Declared::Enum(symbols) if !ids.contains_key(symbols.full_name()) => {
                ids.insert(symbols.full_name().into(), enums.len());
                enums.push(enumeration(&symbols));
            }
            _ => {}
        }
    }
    Protobuf {
        package: file.package_name().to_owned(),
        messages: messages.iter().map(|descriptor| message(descriptor, &ids)).collect(),
        enums,
        roots: file.messages().map(|message| ids[message.full_name()]).collect(),
        ..Protobuf::default()
    }
}

fn enumeration(descriptor: &EnumDescriptor) -> Enum {
    let (mut symbols, mut numbers) = (BTreeMap::new(), BTreeMap::new());
    for value in descriptor.values() {
        numbers.insert(value.name().into(), value.number());
        symbols.extend(
            descriptor.get_value(value.number()).map(|symbol| (symbol.number(), symbol.name().into())),
        );
    }
    Enum { name: descriptor.full_name().into(), symbols, numbers }
}

fn message(descriptor: &MessageDescriptor, ids: &Ids) -> Message {
    let fields: Vec<_> = descriptor.fields().map(|descriptor| field(&descriptor, ids)).collect();
    let mut positions = BTreeMap::new();
    positions.extend(fields.iter().map(|field| field.json_name.clone()).zip(0..));
    positions.extend(fields.iter().map(|field| field.name.clone()).zip(0..));
    let well_known = match descriptor.full_name() {
        "google.protobuf.Timestamp" => Some(WellKnown::Timestamp),
        "google.protobuf.Duration" => Some(WellKnown::Duration),
        "google.protobuf.Struct" | "google.protobuf.ListValue" => Some(WellKnown::JsonContainer),
        "google.protobuf.Value" => Some(WellKnown::JsonValue),
        "confluent.type.Decimal" => Some(WellKnown::Decimal),
        _ if descriptor.parent_file().name() == "google/protobuf/wrappers.proto" => Some(WellKnown::Wrapper),
        _ => None,
    };
    Message {
        name: descriptor.full_name().into(),
        required: fields
            .iter()
            .filter(|field| field.label == Label::Required)
            .map(|field| field.number)
            .collect(),
        oneofs: descriptor.oneofs().map(|oneof| oneof.name().into()).collect(),
        nested: descriptor.child_messages().map(|nested| ids[nested.full_name()]).collect(),
        is_map_entry: descriptor.is_map_entry(),
        fields,
        well_known,
        positions,
    }
}

fn field(descriptor: &FieldDescriptor, ids: &Ids) -> Field {
    let kind = match descriptor.kind() {
        Declared::Bool => Kind::Bool,
        Declared::Int32 => Kind::Int32,
        Declared::Int64 => Kind::Int64,
        Declared::Uint32 => Kind::Uint32,
        Declared::Uint64 => Kind::Uint64,
        Declared::Sint32 => Kind::Sint32,
        Declared::Sint64 => Kind::Sint64,
        Declared::Fixed32 => Kind::Fixed32,
        Declared::Fixed64 => Kind::Fixed64,
        Declared::Sfixed32 => Kind::Sfixed32,
        Declared::Sfixed64 => Kind::Sfixed64,
        Declared::Float => Kind::Float,
        Declared::Double => Kind::Double,
        Declared::String => Kind::String,
        Declared::Bytes => Kind::Bytes,
        Declared::Enum(symbols) => Kind::Enum(ids[symbols.full_name()]),
        Declared::Message(message) => Kind::Message(ids[message.full_name()]),
    };
    let label = match descriptor {
        field if field.is_map() => Label::Map,
        field if field.is_list() => Label::List,
        // The key and the value of a map entry always have a default.
        field if !field.supports_presence() || field.parent_message().is_map_entry() => Label::Implicit,
        field if field.is_required() => Label::Required,
        _ => Label::Optional,
    };
    let proto = descriptor.field_descriptor_proto();
    let default = proto.default_value.as_ref().map(|text| match kind {
        Kind::Enum(_) => Value::String(text.clone()),
        _ => descriptor.default_value(),
    });
    Field {
        name: descriptor.name().into(),
        json_name: descriptor.json_name().into(),
        number: descriptor.number(),
        kind,
        label,
        wire_type: if descriptor.is_group() { WireType::StartGroup } else { descriptor.kind().wire_type() },
        is_packed: descriptor.is_packed(),
        oneof: proto.oneof_index.filter(|_| !proto.proto3_optional()).map(|at| at as usize),
        default: default.map(Box::new),
    }
}
