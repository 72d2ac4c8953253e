//! Compiles the text of `.proto` files. It never reads the file system.

use std::collections::HashMap;

use prost_reflect::FileDescriptor;
use protox::Compiler;
use protox::file::{ChainFileResolver, File, FileResolver, GoogleFileResolver};

use crate::limits::PROTO_DEPTH_MAX;

/// The registry does not name the file that a record refers to.
const ROOT: &str = "(schema)";

/// Files that Confluent's registry knows without a reference: the path, the package and the declarations.
const BUILT_IN: &[(&str, &str, &str)] = &[
    (
        "confluent/meta.proto",
        "confluent",
        "import 'google/protobuf/descriptor.proto';
         message Meta { string doc = 1; map<string, string> params = 2; repeated string tags = 3; }
         extend google.protobuf.FileOptions { Meta file_meta = 1088; }
         extend google.protobuf.MessageOptions { Meta message_meta = 1088; }
         extend google.protobuf.FieldOptions { Meta field_meta = 1088; }
         extend google.protobuf.EnumOptions { Meta enum_meta = 1088; }
         extend google.protobuf.EnumValueOptions { Meta enum_value_meta = 1088; }",
    ),
    (
        "confluent/type/decimal.proto",
        "confluent.type",
        "message Decimal { bytes value = 1; uint32 precision = 2; int32 scale = 3; }",
    ),
    (
        "google/type/date.proto",
        "google.type",
        "message Date { int32 year = 1; int32 month = 2; int32 day = 3; }",
    ),
    (
        "google/type/latlng.proto",
        "google.type",
        "message LatLng { double latitude = 1; double longitude = 2; }",
    ),
    (
        "google/type/money.proto",
        "google.type",
        "message Money { string currency_code = 1; int64 units = 2; int32 nanos = 3; }",
    ),
    (
        "google/type/timeofday.proto",
        "google.type",
        "message TimeOfDay { int32 hours = 1; int32 minutes = 2; int32 seconds = 3; int32 nanos = 4; }",
    ),
];

/// Why a schema is invalid.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ProtoError {
    #[error("the Protobuf schema is nested more than {PROTO_DEPTH_MAX} levels deep")]
    TooDeep,
    #[error("the Protobuf schema does not compile: {0}")]
    Invalid(#[from] protox::Error),
}

struct Texts(HashMap<String, String>);

impl FileResolver for Texts {
    fn open_file(&self, name: &str) -> Result<File, protox::Error> {
        File::from_source(name, self.0.get(name).ok_or_else(|| protox::Error::file_not_found(name))?)
    }
}

pub(super) fn compile(text: &str, imports: Vec<(String, String)>) -> Result<FileDescriptor, ProtoError> {
    let built_in = BUILT_IN.iter().map(|(path, package, body)| {
        ((*path).to_owned(), format!("syntax = 'proto3'; package {package}; {body}"))
    });
    let texts: HashMap<_, _> = built_in.chain(imports).chain([(ROOT.to_owned(), text.to_owned())]).collect();
    if texts.values().any(|text| depth(text) > PROTO_DEPTH_MAX) {
        return Err(ProtoError::TooDeep);
    }
    let mut resolver = ChainFileResolver::new();
    // First, so that no reference can redefine a well-known type.
    resolver.add(GoogleFileResolver::new());
    resolver.add(Texts(texts));
    let pool = Compiler::with_file_resolver(resolver).open_file(ROOT)?.descriptor_pool();
    Ok(pool.get_file_by_name(ROOT).expect("invariant: the file was compiled"))
}

/// The deepest nesting of brackets outside comments and strings.
fn depth(mut text: &str) -> usize {
    let (mut open, mut deepest) = (Vec::new(), 0);
    while let Some(start) = text.find(['{', '[', '<', '}', ']', '>', '/', '"', '\'']) {
        let (found, rest) = (text.as_bytes()[start], &text[start + 1..]);
        let after = |from: usize, end| rest[from..].split_once(end).map_or("", |(_, after)| after);
        text = rest;
        match found {
            // The closing bracket is two characters further in ASCII.
            b'{' | b'[' | b'<' => open.push(found + 2),
            b'}' | b']' | b'>' => _ = open.pop_if(|closing| *closing == found),
            b'/' if rest.starts_with('/') => text = after(1, "\n"),
            b'/' if rest.starts_with('*') => text = after(1, "*/"),
            b'/' => {}
            quote => {
                let mut is_escaped = false;
                let end = rest.bytes().position(|byte| {
                    let is_end = byte == b'\n' || byte == quote && !is_escaped;
                    is_escaped = byte == b'\\' && !is_escaped;
                    is_end
                });
                text = end.map_or("", |end| &rest[end + 1..]);
            }
        }
        deepest = deepest.max(open.len());
    }
    deepest
}
