//! The rules for changing a Protobuf schema, as Confluent documents them. Messages match by name, and fields by number.

use std::collections::BTreeMap;

use super::{Field, Kind, Label, Message, Protobuf};
use crate::Incompatibility;
use crate::comparison::Comparison;

impl Protobuf {
    pub(crate) fn incompatibilities(&self, writer: &Protobuf) -> Vec<Incompatibility> {
        let mut comparison = Comparison::default();
        if self.package != writer.package {
            let problem = format!(
                "the package is {:?} in the reader, but {:?} in the writer",
                self.package, writer.package
            );
            comparison.report("PACKAGE_CHANGED", "", &problem);
        }
        let mut known = BTreeMap::new();
        known.extend(self.declared().into_iter().map(|id| (self.local_name(id), id)));
        for id in writer.declared() {
            let name = writer.local_name(id);
            match known.get(name) {
                Some(read) => comparison.require(name, *read, id),
                None => comparison.report(
                    "MESSAGE_REMOVED",
                    "",
                    &format!("the message {name} is missing from the reader"),
                ),
            }
        }
        let mut rules = Rules { reader: self, writer, comparison };
        while let Some((read, written)) = rules.comparison.next_pair() {
            rules.message(&self.messages[read], &writer.messages[written]);
            rules.oneofs(&self.messages[read], &writer.messages[written]);
        }
        rules.comparison.finish()
    }

    fn describe(&self, field: &Field) -> String {
        let name = match field.kind {
            _ if field.label == Label::Map => "a map".to_owned(),
            Kind::Message(id) => self.messages[id].name.to_string(),
            Kind::Enum(id) => self.enums[id].name.to_string(),
            kind => format!("{kind:?}").to_lowercase(),
        };
        if field.label == Label::List { format!("repeated {name}") } else { name }
    }
}

struct Rules<'a> {
    reader: &'a Protobuf,
    writer: &'a Protobuf,
    comparison: Comparison<'a>,
}

impl<'a> Rules<'a> {
    fn message(&mut self, read: &'a Message, written: &Message) {
        self.comparison.spend(read.fields.len() + written.fields.len());
        for field in &read.fields {
            let source = written.field(field.number);
            if field.label == Label::Required && source.is_none_or(|source| source.label != Label::Required) {
                self.comparison.report(
                    "REQUIRED_FIELD_ADDED",
                    &field.name,
                    "it is required in the reader, but not in the writer",
                );
            }
            if let Some(source) = source
                && let Some(rule) = self.broken_rule(field, source)
            {
                let (read, written) = (self.reader.describe(field), self.writer.describe(source));
                let problem = format!(
                    "number {} is {written} in the writer, but {read} in the reader; use a new field number",
                    field.number
                );
                self.comparison.report(rule, &field.name, &problem);
            }
        }
        for source in &written.fields {
            if source.label == Label::Required && read.field(source.number).is_none() {
                let problem = "it is required in the writer, but missing from the reader";
                self.comparison.report("REQUIRED_FIELD_REMOVED", &source.name, problem);
            }
        }
    }

    fn broken_rule(&mut self, field: &'a Field, source: &Field) -> Option<&'static str> {
        match (field.kind, source.kind) {
            (Kind::Message(read), Kind::Message(written)) if field.wire_type == source.wire_type => {
                // The entry of a map is named after its field, which may be renamed.
                let are_maps = field.label == Label::Map && source.label == Label::Map;
                if !are_maps && self.reader.local_name(read) != self.writer.local_name(written) {
                    return Some("FIELD_NAMED_TYPE_CHANGED");
                }
                self.comparison.require(&field.name, read, written);
                None
            }
            (Kind::Message(_), _) | (_, Kind::Message(_)) => Some("FIELD_KIND_CHANGED"),
            (read, written) if family(read) != family(written) => Some("FIELD_SCALAR_KIND_CHANGED"),
            _ if field.is_numeric() && field.is_repeated() != source.is_repeated() => {
                Some("FIELD_NUMERIC_LABEL_CHANGED")
            }
            _ => None,
        }
    }

    fn oneofs(&mut self, read: &Message, written: &Message) {
        // For each of the reader's oneofs, the first of its fields that the writer has.
        let mut firsts = vec![None; read.oneofs.len()];
        let mut known = BTreeMap::new();
        known.extend(read.oneofs.iter().map(|name| &**name).zip(0_usize..));
        for source in &written.fields {
            let oneof = read.field(source.number).and_then(|field| field.oneof);
            if let Some(name) = source.oneof.map(|at| &*written.oneofs[at])
                && known.get(name).is_some_and(|at| Some(*at) != oneof)
            {
                let problem = format!("it is in the oneof {name} in the writer, but not in the reader");
                self.comparison.report("ONEOF_FIELD_REMOVED", &source.name, &problem);
            }
            let Some(oneof) = oneof else { continue };
            let first: &Field = firsts[oneof].get_or_insert(source);
            let rule = match (first.oneof, source.oneof) {
                (None, None) if first.number != source.number => "MULTIPLE_FIELDS_MOVED_TO_ONEOF",
                (first, this) if first != this => "FIELD_MOVED_TO_EXISTING_ONEOF",
                _ => continue,
            };
            let problem = format!(
                "the writer allows it together with `{}`, but the reader has both in the oneof {}",
                first.name, read.oneofs[oneof]
            );
            self.comparison.report(rule, &source.name, &problem);
        }
    }
}

/// The same type for all that can replace each other.
pub(super) fn family(kind: Kind) -> Kind {
    match kind {
        Kind::Bool | Kind::Int32 | Kind::Uint32 | Kind::Uint64 | Kind::Enum(_) => Kind::Int64,
        Kind::Sint32 => Kind::Sint64,
        Kind::Sfixed32 => Kind::Fixed32,
        Kind::Sfixed64 => Kind::Fixed64,
        Kind::String => Kind::Bytes,
        other => other,
    }
}
