//! Rejects files on which the Protobuf libraries would overflow the stack or spend too much time or memory.

use std::fmt::Display;

use prost_reflect::{Kind, MessageDescriptor, ReflectMessage};
use prost_types::field_descriptor_proto::{Label, Type};
use prost_types::{DescriptorProto, EnumDescriptorProto, FileDescriptorProto};

use super::source::invalid;
use super::{Reader, wire};
use crate::SchemaError;
use crate::limits::{NAME_BYTES_MAX, PROTO_DEPTH_MAX, PROTO_ELEMENTS_MAX, PROTO_RANGES_MAX};

pub(super) fn editions() -> SchemaError {
    invalid("editions are not supported; use the syntax proto2 or proto3")
}

pub(super) fn not_descriptor(error: impl Display) -> SchemaError {
    invalid(format_args!("it is neither a .proto file nor a Base64 file descriptor: {error}"))
}

fn too_deep() -> SchemaError {
    invalid(format_args!("it is nested more than {PROTO_DEPTH_MAX} levels deep"))
}

/// The number of declarations and options that a schema and its references may still have.
pub(super) struct Elements(usize);

impl Elements {
    pub(super) fn new(is_limited: bool) -> Elements {
        Elements(if is_limited { PROTO_ELEMENTS_MAX } else { usize::MAX })
    }

    fn count(&mut self, elements: usize) -> Result<(), SchemaError> {
        let exceeded =
            || invalid(format_args!("it has more than {PROTO_ELEMENTS_MAX} declarations and options"));
        self.0 = self.0.checked_sub(elements).ok_or_else(exceeded)?;
        Ok(())
    }

    /// Checks a text before it is parsed. Returns whether it uses one of Confluent's options.
    pub(super) fn scan_text(&mut self, mut text: &str) -> Result<bool, SchemaError> {
        let (mut open, mut dots, mut letters, mut uses_meta) = (Vec::new(), 0, 0, false);
        let mut is_in_option = false;
        while let Some(start) = text.bytes().position(|byte| b"{[<}]>/\"'#;,.=:()".contains(&byte)) {
            let (before, found, rest) = (&text[..start], text.as_bytes()[start], &text[start + 1..]);
            let after = |from: usize, end| rest[from..].split_once(end).map_or("", |(_, after)| after);
            text = rest;
            match found {
                // The closing bracket is two characters further in ASCII.
                b'{' | b'[' | b'<' => open.push(found + 2),
                b'}' | b']' | b'>' => _ = open.pop_if(|closing| *closing == found),
                b'/' if rest.starts_with('/') => text = after(1, "\n"),
                b'/' if rest.starts_with('*') => {
                    text = after(1, "*/");
                    if rest[..rest.len() - text.len()].contains("/*") {
                        return Err(invalid("/* is not allowed within a comment"));
                    }
                }
                b'"' | b'\'' => text = after_string(rest, found),
                b'#' => text = after(0, "\n"),
                b'=' if open.is_empty() && before.trim() == "edition" => return Err(editions()),
                b'(' => {
                    uses_meta |= ["file", "message", "field", "enum", "enum_value"]
                        .iter()
                        .any(|kind| is_meta(rest, kind))
                }
                // Each part of an option's name can be a nested message.
                b'.' => {
                    dots += 1;
                    self.count(is_in_option.into())?;
                }
                b')' => is_in_option = true,
                _ => {}
            }
            // The parser copies some names for each field. A declaration has at most three.
            letters += before.split_ascii_whitespace().map(str::len).sum::<usize>();
            if letters > 4 * NAME_BYTES_MAX {
                return Err(invalid(format_args!("a full name is longer than {NAME_BYTES_MAX} bytes")));
            }
            if b"{[<;,:".contains(&found) {
                (dots, letters, is_in_option) = (0, 0, false);
                self.count(1)?;
            }
            if open.len().max(dots) > PROTO_DEPTH_MAX {
                return Err(too_deep());
            }
        }
        Ok(uses_meta)
    }

    /// Checks a descriptor before it is decoded.
    pub(super) fn scan_descriptor(&mut self, file: &[u8]) -> Result<(), SchemaError> {
        self.scan(&FileDescriptorProto::default().descriptor(), Reader::new(file), 0)
    }

    fn scan(
        &mut self,
        message: &MessageDescriptor,
        mut reader: Reader<'_>,
        depth: usize,
    ) -> Result<(), SchemaError> {
        // The innermost message has fields, which have options.
        if depth > PROTO_DEPTH_MAX + 2 {
            return Err(too_deep());
        }
        while !reader.rest.is_empty() {
            let (number, wire_type) = wire::key(&mut reader).map_err(not_descriptor)?;
            let content = wire::content(&mut reader, Some(number), wire_type, 0).map_err(not_descriptor)?;
            let field = message.get_field(number);
            // The type of a custom option is not known yet. It may consist of many small messages.
            self.count(field.as_ref().map_or(1 + content.rest.len() / 8, |field| field.is_list().into()))?;
            match field.map(|field| field.kind()) {
                Some(Kind::Message(inner)) if inner.name() == "UninterpretedOption" => {
                    return Err(invalid(
                        "the descriptor has uninterpreted options; register the .proto file instead",
                    ));
                }
                Some(Kind::Message(inner)) => self.scan(&inner, content, depth + 1)?,
                _ => {}
            }
        }
        Ok(())
    }
}

fn is_meta(option: &str, kind: &str) -> bool {
    let rest = option.strip_prefix("confluent.").and_then(|rest| rest.strip_prefix(kind));
    rest.is_some_and(|rest| rest.starts_with("_meta)"))
}

fn after_string(text: &str, quote: u8) -> &str {
    let mut is_escaped = false;
    let end = text.bytes().position(|byte| {
        let is_end = byte == b'\n' || byte == quote && !is_escaped;
        is_escaped = byte == b'\\' && !is_escaped;
        is_end
    });
    end.map_or("", |end| &text[end + 1..])
}

/// Checks a parsed file before its names are resolved.
pub(super) fn check_file(file: &FileDescriptorProto) -> Result<(), SchemaError> {
    let scope = file.package().split_terminator('.').try_fold(0, check_name)?;
    for service in &file.service {
        let scope = check_name(scope, service.name())?;
        service.method.iter().try_for_each(|method| check_name(scope, method.name()).map(drop))?;
    }
    file.extension.iter().try_for_each(|field| check_name(scope, field.name()).map(drop))?;
    file.enum_type.iter().try_for_each(|symbols| check_enum(scope, symbols))?;
    file.message_type.iter().try_for_each(|message| check_message(scope, message))
}

/// Returns the length of the full name, given that of its scope.
fn check_name(scope: usize, name: &str) -> Result<usize, SchemaError> {
    if scope + name.len() > NAME_BYTES_MAX {
        return Err(invalid(format_args!("a full name is longer than {NAME_BYTES_MAX} bytes: {name}")));
    }
    if name.is_empty() || !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_') {
        return Err(invalid(format_args!("{name:?} is not a valid name")));
    }
    Ok(scope + name.len() + 1)
}

fn check_message(outer: usize, message: &DescriptorProto) -> Result<(), SchemaError> {
    let scope = check_name(outer, message.name())?;
    message
        .field
        .iter()
        .chain(&message.extension)
        .try_for_each(|field| check_name(scope, field.name()).map(drop))?;
    message.oneof_decl.iter().try_for_each(|oneof| check_name(scope, oneof.name()).map(drop))?;
    message.enum_type.iter().try_for_each(|symbols| check_enum(scope, symbols))?;
    let reserved = message.reserved_range.iter().map(|range| (range.start(), range.end()));
    let ranges = reserved.chain(message.extension_range.iter().map(|range| (range.start(), range.end())));
    check_ranges(message.name(), ranges.map(|(start, end)| (start, end.saturating_sub(1))).collect())?;
    if is_map_entry(message) && !is_valid_entry(message) {
        return Err(invalid(format_args!(
            "the map entry {} must have only a scalar key and a value",
            message.name()
        )));
    }
    message.nested_type.iter().try_for_each(|nested| check_message(scope, nested))
}

fn is_map_entry(message: &DescriptorProto) -> bool {
    message.options.as_ref().is_some_and(|options| {
        let enabled =
            options.uninterpreted_option.iter().filter(|option| option.identifier_value() == "true");
        options.map_entry()
            || enabled
                .flat_map(|option| option.name.first())
                .any(|part| !part.is_extension && part.name_part == "map_entry")
    })
}

fn is_valid_entry(entry: &DescriptorProto) -> bool {
    let [key, value] = &entry.field[..] else { return false };
    (key.number(), value.number(), key.label(), value.label()) == (1, 2, Label::Optional, Label::Optional)
        && key.type_name().is_empty()
        && !matches!(key.r#type(), Type::Float | Type::Double | Type::Bytes)
        && entry.nested_type.is_empty()
        && entry.enum_type.is_empty()
}

fn check_enum(scope: usize, symbols: &EnumDescriptorProto) -> Result<(), SchemaError> {
    check_name(scope, symbols.name())?;
    symbols.value.iter().try_for_each(|value| check_name(scope, value.name()).map(drop))?;
    check_ranges(
        symbols.name(),
        symbols.reserved_range.iter().map(|range| (range.start(), range.end())).collect(),
    )
}

/// The library compares every number with every range, and keeps an error for each match.
fn check_ranges(name: &str, mut ranges: Vec<(i32, i32)>) -> Result<(), SchemaError> {
    ranges.sort_unstable();
    if ranges.len() > PROTO_RANGES_MAX {
        Err(invalid(format_args!("{name} has more than {PROTO_RANGES_MAX} reserved or extension ranges")))
    } else if ranges.windows(2).any(|pair| pair[0].1 >= pair[1].0) {
        Err(invalid(format_args!("{name} has reserved or extension ranges that overlap")))
    } else {
        Ok(())
    }
}
