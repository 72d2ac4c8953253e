//! Compiles `.proto` files and descriptors. It never reads the file system.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::panic::{AssertUnwindSafe, catch_unwind};

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use prost::Message;
use prost_reflect::{DescriptorPool, FileDescriptor};
use prost_types::FileDescriptorProto;
use protox::file::{File, FileResolver, GoogleFileResolver};

use super::bounds::{self, Elements};
use super::{Protobuf, Reader, built_in, wire};
use crate::limits::{PROTO_LOCATIONS_MAX, PROTO_PUBLIC_IMPORTS_MAX};
use crate::{Format, Invalid, Reference, SchemaError};

/// The registry does not name the file that a record refers to.
const ROOT: &str = "(schema)";

/// The numbers of two fields of a file descriptor.
const NAME: u32 = 1;
const SOURCE_CODE_INFO: u32 = 9;

pub(super) fn invalid(problem: impl Display) -> SchemaError {
    SchemaError::invalid(Format::Protobuf, problem)
}

/// `prost-reflect` panics on some descriptors that no compiler produces.
pub(super) fn guarded(compile: &dyn Fn() -> Result<Protobuf, SchemaError>) -> Result<Protobuf, SchemaError> {
    catch_unwind(AssertUnwindSafe(compile))
        .unwrap_or_else(|_| Err(invalid("an option or a default is malformed")))
}

pub(super) fn compile(
    text: &str,
    references: &[Reference<'_>],
    is_strict: bool,
) -> Result<FileDescriptor, SchemaError> {
    if text.trim().is_empty() {
        return Err(invalid("it is empty"));
    }
    let references = [references, &[Reference { name: ROOT, text }]].concat();
    let (pool, elements) = (DescriptorPool::new(), Elements::new(is_strict));
    let mut compiler = Compiler { references, pool, exports: BTreeMap::new(), elements, is_strict };
    compiler.add(ROOT)?;
    Ok(compiler.pool.get_file_by_name(ROOT).expect("invariant: the file was compiled"))
}

/// The bytes of a Base64 descriptor. Every declaration in a text has a character that Base64 lacks.
pub(super) fn descriptor(text: &str) -> Option<Vec<u8>> {
    BASE64_STANDARD.decode(text.trim()).ok()
}

/// The descriptor, with the name that Confluent's clients expect.
pub(super) fn serialized(file: &FileDescriptor) -> Result<Vec<u8>, SchemaError> {
    renamed(&file.encode_to_vec(), "default").map_err(invalid)
}

/// Replaces the name of an encoded file and removes its source locations. Decoding it would lose custom options.
fn renamed(file: &[u8], name: &str) -> Result<Vec<u8>, Invalid> {
    let (mut reader, mut out) = (Reader::new(file), Vec::new());
    prost::encoding::string::encode(NAME, &name.to_owned(), &mut out);
    while !reader.rest.is_empty() {
        let start = reader.rest;
        let (number, wire_type) = wire::key(&mut reader)?;
        wire::content(&mut reader, Some(number), wire_type, 0)?;
        if !matches!(number, NAME | SOURCE_CODE_INFO) {
            out.extend_from_slice(&start[..start.len() - reader.rest.len()]);
        }
    }
    Ok(out)
}

struct Compiler<'a> {
    references: Vec<Reference<'a>>,
    pool: DescriptorPool,
    /// For each file, the number of paths through its public imports. `None` while its imports are being added.
    exports: BTreeMap<String, Option<usize>>,
    elements: Elements,
    is_strict: bool,
}

/// A parsed file, and its bytes if it was a descriptor.
type Opened = Box<(FileDescriptorProto, Option<Vec<u8>>)>;

impl Compiler<'_> {
    /// Adds a file after its imports, and returns its entry in `exports`.
    fn add(&mut self, name: &str) -> Result<usize, SchemaError> {
        if let Some(known) = self.exports.get(name) {
            return known
                .ok_or_else(|| invalid(format_args!("{name:?} imports itself, directly or indirectly")));
        }
        self.exports.insert(name.to_owned(), None);
        let (opened, mut exports) = (self.open(name)?, 0);
        for (at, import) in opened.0.dependency.iter().enumerate() {
            if opened.0.dependency[..at].contains(import) {
                return Err(invalid(format_args!("{import:?} is imported twice")));
            }
            exports +=
                (1 + self.add(import)?) * usize::from(opened.0.public_dependency.contains(&(at as i32)));
        }
        if exports.max(opened.0.public_dependency.len()) > PROTO_PUBLIC_IMPORTS_MAX {
            return Err(invalid(format_args!(
                "it has more than {PROTO_PUBLIC_IMPORTS_MAX} direct or indirect public imports"
            )));
        }
        self.link(&opened)?;
        self.exports.insert(name.to_owned(), Some(exports));
        Ok(exports)
    }

    fn link(&mut self, opened: &Opened) -> Result<(), SchemaError> {
        let linked = match &**opened {
            (_, Some(bytes)) => self.pool.decode_file_descriptor_proto(&bytes[..]),
            (file, None) => self.pool.add_file_descriptor_proto(file.clone()),
        };
        // Only the debug format has the line and the column.
        linked.map_err(|error| invalid(format_args!("{error:?}")))
    }

    fn open(&mut self, name: &str) -> Result<Opened, SchemaError> {
        // First, so that no reference can redefine a well-known type.
        if name.starts_with("google/protobuf/")
            && let Ok(file) = GoogleFileResolver::new().open_file(name)
        {
            return Ok(Box::new((file.into(), None)));
        }
        let built_in = built_in::text(name);
        let given =
            self.references.iter().rfind(|reference| reference.name == name).map(|reference| reference.text);
        let Some(text) = given.or(built_in.as_deref()) else {
            return Err(invalid(format_args!(
                "the import {name:?} was not found; add a reference with that name"
            )));
        };
        let opened = match descriptor(text) {
            Some(bytes) => self.decode(name, &bytes)?,
            None => self.parse(name, text.trim_start_matches('\u{feff}'))?,
        };
        if self.is_strict {
            bounds::check_file(&opened.0)?;
        }
        Ok(opened)
    }

    fn decode(&mut self, name: &str, bytes: &[u8]) -> Result<Opened, SchemaError> {
        let bytes = renamed(bytes, name).map_err(bounds::not_descriptor)?;
        self.elements.scan_descriptor(&bytes)?;
        let file = FileDescriptorProto::decode(&bytes[..]).map_err(bounds::not_descriptor)?;
        if file.syntax() == "editions" { Err(bounds::editions()) } else { Ok(Box::new((file, Some(bytes)))) }
    }

    fn parse(&mut self, name: &str, text: &str) -> Result<Opened, SchemaError> {
        let uses_meta = self.elements.scan_text(text)?;
        let mut file: FileDescriptorProto =
            File::from_source(name, text).map_err(|error| invalid(format_args!("{error:?}")))?.into();
        file.source_code_info.take_if(|info| info.location.len() > PROTO_LOCATIONS_MAX);
        // Confluent's registry accepts its options without their import.
        if uses_meta && !file.dependency.iter().any(|import| import.ends_with("meta.proto")) {
            file.dependency.push(built_in::META.to_owned());
        }
        Ok(Box::new((file, None)))
    }
}
