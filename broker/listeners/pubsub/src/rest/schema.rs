//! Looks up the methods and fields of `pubsub.proto`.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use prost::Message;
use prost_types::{DescriptorProto, FieldDescriptorProto, FileDescriptorSet, MethodDescriptorProto};

pub(super) const DURATION: &str = ".google.protobuf.Duration";
pub(super) const TIMESTAMP: &str = ".google.protobuf.Timestamp";
pub(super) const FIELD_MASK: &str = ".google.protobuf.FieldMask";

#[derive(Default)]
struct Schema {
    /// By their gRPC paths.
    methods: BTreeMap<String, MethodDescriptorProto>,
    /// By their full names.
    messages: BTreeMap<String, DescriptorProto>,
}

static SCHEMA: LazyLock<Schema> = LazyLock::new(|| {
    let files = FileDescriptorSet::decode(crate::DESCRIPTORS);
    let mut schema = Schema::default();
    for file in files.expect("invariant: the build generated the descriptors").file {
        let package = file.package().to_owned();
        for mut service in file.service {
            for method in std::mem::take(&mut service.method) {
                schema.methods.insert(format!("/{package}.{}/{}", service.name(), method.name()), method);
            }
        }
        for mut message in file.message_type {
            let name = format!(".{package}.{}", message.name());
            for entry in std::mem::take(&mut message.nested_type) {
                schema.messages.insert(format!("{name}.{}", entry.name()), entry);
            }
            schema.messages.insert(name, message);
        }
    }
    schema
});

pub(super) fn method(path: &str) -> Option<&'static MethodDescriptorProto> {
    SCHEMA.methods.get(path)
}

pub(super) fn fields(type_name: &str) -> &'static [FieldDescriptorProto] {
    SCHEMA.messages.get(type_name).map(|message| message.field.as_slice()).unwrap_or_default()
}

/// JSON may use either spelling of a name.
pub(super) fn field(type_name: &str, name: &str) -> Option<&'static FieldDescriptorProto> {
    fields(type_name).iter().find(|field| field.json_name() == name || field.name() == name)
}

/// The keys and values of all maps are strings.
pub(super) fn is_map(field: &FieldDescriptorProto) -> bool {
    let options = SCHEMA.messages.get(field.type_name()).and_then(|message| message.options.as_ref());
    options.is_some_and(|options| options.map_entry())
}
