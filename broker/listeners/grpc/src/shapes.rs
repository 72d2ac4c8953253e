//! The structure of the services' messages, from their compiled schema. It is enough to estimate the memory of an encoded
//! message without decoding it.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use bytes::Bytes;
use prost::Message;
use prost_types::field_descriptor_proto::{Label, Type};
use prost_types::{DescriptorProto, FieldDescriptorProto, FileDescriptorSet};

/// The schema is not that deep.
const DEPTH_MAX: usize = 8;

/// The shapes of `caudal.v1`.
pub(crate) static SHAPES: LazyLock<Shapes> = LazyLock::new(|| {
    let files = FileDescriptorSet::decode(caudal_proto::BARE_DESCRIPTORS);
    Shapes::of(&files.expect("invariant: the build made the descriptors"))
});

/// The index of a message type.
pub(crate) type ShapeId = usize;

/// The request of a method.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Taken {
    /// Its message type.
    pub shape: ShapeId,
    /// Whether the client sends a stream of them.
    pub is_stream: bool,
}

/// What a field with a length prefix becomes in memory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Part {
    /// A message; in a list it takes its own allocation.
    Message(ShapeId, Listed),
    /// A string: it is copied.
    Text(Listed),
    /// Packed numbers.
    Numbers,
    /// A slice of the encoded message, or an unknown field.
    Slice,
}

/// Whether a field is repeated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Listed {
    /// It is repeated.
    Yes,
    /// It occurs once.
    No,
}

/// One message type.
#[derive(Debug, Default)]
struct Shape {
    /// Its size when decoded, without its lists and strings.
    bytes: usize,
    parts: BTreeMap<u32, Part>,
}

/// All message types of the services.
#[derive(Debug, Default)]
pub(crate) struct Shapes {
    shapes: Vec<Shape>,
    requests: BTreeMap<String, Taken>,
}

impl Shapes {
    /// The request of the method at a path; `None` if there is no such method.
    pub(crate) fn request(&self, path: &str) -> Option<Taken> {
        self.requests.get(path).copied()
    }

    /// What a field of a message becomes in memory.
    pub(crate) fn part(&self, of: ShapeId, field: u32) -> Part {
        self.shapes.get(of).and_then(|shape| shape.parts.get(&field)).copied().unwrap_or(Part::Slice)
    }

    /// The memory of one decoded message, about, without its lists and strings.
    pub(crate) fn bytes(&self, of: ShapeId) -> usize {
        self.shapes.get(of).map_or(0, |shape| shape.bytes)
    }

    pub(crate) fn of(files: &FileDescriptorSet) -> Shapes {
        let mut described = BTreeMap::new();
        for file in &files.file {
            name_all(&format!(".{}", file.package()), &file.message_type, &mut described);
        }
        let places: BTreeMap<&str, ShapeId> = described.keys().map(String::as_str).zip(0..).collect();
        let parts = |message: &DescriptorProto| {
            let fields = message.field.iter();
            fields
                .filter_map(|field| Some((u32::try_from(field.number()).ok()?, part(field, &places)?)))
                .collect()
        };
        let shape = |message: &&DescriptorProto| Shape {
            bytes: memory(message, &described, 0),
            parts: parts(message),
        };
        let mut requests = BTreeMap::new();
        for file in &files.file {
            for service in &file.service {
                for method in &service.method {
                    let path = format!("/{}.{}/{}", file.package(), service.name(), method.name());
                    let taken =
                        |shape: &ShapeId| Taken { shape: *shape, is_stream: method.client_streaming() };
                    requests.extend(places.get(method.input_type()).map(taken).map(|taken| (path, taken)));
                }
            }
        }
        Shapes { shapes: described.values().map(shape).collect(), requests }
    }
}

/// Adds a file's message types, and those within them, by the names that fields use.
fn name_all<'a>(
    within: &str,
    messages: &'a [DescriptorProto],
    named: &mut BTreeMap<String, &'a DescriptorProto>,
) {
    for message in messages {
        let name = format!("{within}.{}", message.name());
        name_all(&name, &message.nested_type, named);
        named.insert(name, message);
    }
}

fn part(field: &FieldDescriptorProto, places: &BTreeMap<&str, ShapeId>) -> Option<Part> {
    let listed = if field.label() == Label::Repeated { Listed::Yes } else { Listed::No };
    match field.r#type() {
        Type::Message => places.get(field.type_name()).map(|place| Part::Message(*place, listed)),
        Type::String => Some(Part::Text(listed)),
        Type::Bytes => None,
        _ => (listed == Listed::Yes).then_some(Part::Numbers),
    }
}

/// The size of a decoded message. A single message field lies within it; of a oneof only one alternative does.
fn memory(message: &DescriptorProto, all: &BTreeMap<String, &DescriptorProto>, depth: usize) -> usize {
    let mut alternatives: BTreeMap<i32, usize> = BTreeMap::new();
    let mut sum = 0;
    for field in &message.field {
        let bytes = match field.r#type() {
            _ if field.label() == Label::Repeated => size_of::<Vec<()>>(),
            Type::String => size_of::<String>(),
            Type::Bytes => size_of::<Bytes>(),
            Type::Message if depth < DEPTH_MAX => {
                all.get(field.type_name()).map_or(0, |inner| memory(inner, all, depth + 1))
            }
            _ => size_of::<u64>(),
        };
        match field.oneof_index {
            Some(one) => {
                let largest = alternatives.entry(one).or_default();
                *largest = bytes.max(*largest);
            }
            None => sum += bytes,
        }
    }
    // Each alternative has a tag.
    sum + alternatives.values().map(|largest| largest + size_of::<u64>()).sum::<usize>()
}

#[cfg(test)]
mod tests {
    use caudal_proto::v1;

    use super::*;

    #[test]
    fn a_message_takes_about_what_is_said() {
        let stream = SHAPES.request("/caudal.v1.ProduceService/ProduceStream").unwrap();
        let produce = SHAPES.request("/caudal.v1.ProduceService/Produce").unwrap();
        assert_eq!((stream.is_stream, produce.is_stream), (true, false));
        let produce = produce.shape;
        assert_eq!(SHAPES.request("/caudal.v1.ProduceService/Guess"), None);
        let within = |of, field| match SHAPES.part(of, field) {
            Part::Message(inner, listed) => (inner, listed),
            other => panic!("{other:?}"),
        };
        let (item, listed) = within(produce, 2);
        assert_eq!(listed, Listed::Yes);
        let (plain, listed) = within(item, 4);
        assert_eq!(listed, Listed::No);
        let (record, _) = within(plain, 1);
        let (header, _) = within(record, 3);
        for (told, is) in [
            (SHAPES.bytes(produce), size_of::<v1::ProduceRequest>()),
            (SHAPES.bytes(item), size_of::<v1::ProduceItem>()),
            (SHAPES.bytes(record), size_of::<v1::Record>()),
            (SHAPES.bytes(header), size_of::<v1::RecordHeader>()),
        ] {
            assert!(told >= is * 3 / 4 && told <= is * 2, "{told} bytes are said, and it has {is}");
        }
        assert_eq!(SHAPES.part(header, 1), Part::Text(Listed::No));
        assert_eq!(SHAPES.part(item, 3), Part::Slice);
    }
}
