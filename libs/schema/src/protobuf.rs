//! Protobuf schemas and records.
//!
//! `protox` and `prost-reflect` compile schemas. `DynamicMessage` does not read records, because it can take hundreds of times
//! the size of a record before any limit applies.

mod bounds;
mod built_in;
mod compare;
mod decode;
mod encode;
mod maps;
mod model;
mod options;
mod print;
mod read;
mod resolve;
mod source;
mod wire;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;

pub use crate::binary::Reader;
use crate::binary::put_zigzag;
use crate::compatibility::POSITION_CHANGED;
use crate::error::alternatives;
use crate::limits::{SCHEMA_BYTES_MAX, element_memory};
use crate::{Incompatibility, Invalid, Payload, Reference, Row, SchemaError, Temporal, TimeType};
pub use maps::{MapForms, has_placeholders, spells_out_entries};
use model::Enum;
pub use model::{Field, Kind, Label, Message, MessageId, WellKnown};
pub use read::{Decoder, Occurrences};

/// The member that keeps, in their wire format, the fields that the schema does not declare.
pub const UNKNOWN_FIELDS: &str = "_unknown_fields";

/// A compiled `.proto` file.
#[derive(Debug, Default)]
pub struct Protobuf {
    package: String,
    messages: Vec<Message>,
    enums: Vec<Enum>,
    /// The messages at the top level of the file.
    roots: Vec<MessageId>,
    /// Message indexes count the entries of maps in a descriptor, but in a text only if it spells them out.
    counts_entries: bool,
    map_forms: Option<MapForms>,
    canonical: String,
    normalized: String,
    descriptor: Vec<u8>,
}

impl Protobuf {
    pub(crate) fn parse(text: &str, references: &[Reference<'_>]) -> Result<Protobuf, SchemaError> {
        source::guarded(&|| {
            let mut file = source::compile(text, references, true)?;
            let mut canonical = print::file(&file, false);
            if canonical.len() > SCHEMA_BYTES_MAX {
                return Err(SchemaError::TooLarge);
            }
            // The canonical form is what gets stored, so it must compile. Text is also checked more thoroughly than descriptors.
            if canonical != text {
                drop(file);
                file = source::compile(&canonical, references, true)?;
                canonical = print::file(&file, false);
            }
            let (normalized, descriptor) = (print::file(&file, true), source::serialized(&file)?);
            let (counts_entries, map_forms) =
                (maps::counts_entries(text), MapForms::of(&file, text, &canonical, references));
            Ok(Protobuf {
                counts_entries,
                map_forms,
                canonical,
                normalized,
                descriptor,
                ..model::build(&file)
            })
        })
    }

    /// Compiles a schema that some registry has accepted. It tolerates faults that do not prevent reading.
    /// The caller bounds the size of the texts.
    pub fn parse_registered(text: &str, references: &[Reference<'_>]) -> Result<Protobuf, SchemaError> {
        let counts_entries = maps::counts_entries(text);
        source::guarded(&|| {
            Ok(Protobuf { counts_entries, ..model::build(&source::compile(text, references, false)?) })
        })
    }

    /// The file's message types, and the imported ones that those use.
    pub fn messages(&self) -> &[Message] {
        &self.messages
    }

    /// The message type of a payload, and the message.
    pub fn select<'a>(&self, payload: Payload<'a>) -> Result<(MessageId, Reader<'a>), Invalid> {
        let whole = Reader::new(payload.bytes);
        if let Some(indexes) = payload.message_indexes {
            return Ok((self.follow(&mut Reader::new(indexes)).ok_or_else(|| unknown_index(whole))?, whole));
        }
        let (mut rest, mut probe) = (whole, whole);
        match (self.follow(&mut rest), self.roots.first()) {
            (Some(id), _) => Ok((id, rest)),
            // KafkaJS omits the indexes. Those of up to three levels never begin like a field.
            (None, Some(first)) if wire::key(&mut probe).is_ok() => Ok((*first, whole)),
            _ => Err(unknown_index(whole)),
        }
    }

    /// Reads a path of positions, from the file to a nested message. An empty path selects the first message.
    fn follow(&self, indexes: &mut Reader<'_>) -> Option<MessageId> {
        let count = if indexes.rest.is_empty() { 0 } else { u64::try_from(indexes.zigzag().ok()?).ok()? };
        let (mut selected, mut choices) = (*self.roots.first()?, &self.roots);
        for _ in 0..count {
            let index = usize::try_from(indexes.zigzag().ok()?).ok()?;
            let is_declared = |id: &&MessageId| !self.messages[**id].is_map_entry;
            let with_entries = || choices.get(index).filter(is_declared);
            let without = || choices.iter().filter(is_declared).nth(index);
            selected = *if self.counts_entries {
                with_entries().or_else(without)
            } else {
                without().or_else(with_entries)
            }?;
            choices = &self.messages[selected].nested;
        }
        Some(selected)
    }

    /// The messages that this file declares, outermost first.
    fn declared(&self) -> Vec<MessageId> {
        let (mut ids, mut next) = (self.roots.clone(), 0);
        while let Some(&id) = ids.get(next) {
            ids.extend(self.messages[id].nested.iter().filter(|id| !self.messages[**id].is_map_entry));
            next += 1;
        }
        ids
    }

    /// The name of a message without this file's package.
    fn local_name(&self, id: MessageId) -> &str {
        let name = &*self.messages[id].name;
        name.strip_prefix(&self.package).and_then(|rest| rest.strip_prefix('.')).unwrap_or(name)
    }

    /// The message with this name, or else the first one, and its encoded indexes.
    pub(crate) fn find(&self, name: Option<&str>) -> Result<(MessageId, Vec<u8>), Invalid> {
        let first = *self.roots.first().ok_or_else(|| Invalid::mismatch("the schema declares no message"))?;
        let Some(name) = name.map(|name| name.trim_start_matches('.')) else { return Ok((first, vec![0])) };
        let declared = self.declared();
        let Some(&id) =
            declared.iter().find(|id| *self.messages[**id].name == *name || self.local_name(**id) == name)
        else {
            let known = alternatives(&mut declared.iter().map(|id| self.local_name(*id)));
            return Err(Invalid::mismatch(format_args!("the schema has no message {name:?}; use {known}")));
        };
        let (mut indexes, mut choices) = (Vec::new(), &self.roots);
        let parts = self.local_name(id).split('.').filter(|_| id != first);
        put_zigzag(parts.clone().count() as i64, &mut indexes);
        for part in parts {
            let counted = choices
                .iter()
                .map(|id| &self.messages[*id])
                .filter(|it| self.counts_entries || !it.is_map_entry);
            let found =
                counted.enumerate().find(|(_, message)| message.name.rsplit('.').next() == Some(part));
            let (at, message) = found.expect("invariant: the name of a message is the path to it");
            put_zigzag(at as i64, &mut indexes);
            choices = &message.nested;
        }
        Ok((id, indexes))
    }

    pub(crate) fn record_name(&self, payload: Payload<'_>) -> Option<&str> {
        self.select(payload).ok().map(|(id, _)| &*self.messages[id].name)
    }

    pub(crate) fn row(&self, message: Option<&str>) -> Row {
        let Ok((id, _)) = self.find(message) else { return Row::default() };
        let message = &self.messages[id];
        let time_type = |field: &Field| match field.kind {
            Kind::Message(id) if self.messages[id].well_known == Some(WellKnown::Timestamp) => {
                Some(TimeType { kind: Temporal::Timestamp, unit_nanos: None })
            }
            _ => None,
        };

        let mut fields: Vec<_> =
            message.fields.iter().map(|field| (field.name.to_string(), time_type(field))).collect();
        for (name, at) in &message.positions {
            let field = &message.fields[*at];
            if *name != field.name {
                fields.push((name.to_string(), time_type(field)));
            }
        }
        Row { fields, is_closed: true }
    }

    pub(crate) fn record_names(&self) -> Vec<&str> {
        self.declared().into_iter().map(|id| &*self.messages[id].name).collect()
    }

    /// A value without message indexes has the type of the first message.
    pub(crate) fn position_conflicts(&self, old: &Protobuf) -> Vec<Incompatibility> {
        let [new, old] = [self, old].map(|file| file.roots.first().map_or("", |id| file.local_name(*id)));
        let problem = format!(
            "the first message is {new} in the new schema, but {old} in the old one; add messages at the end"
        );
        Vec::from_iter((new != old).then(|| Incompatibility::new(POSITION_CHANGED, "", problem)))
    }

    pub(crate) fn map_forms(&self) -> Option<&MapForms> {
        self.map_forms.as_ref()
    }

    /// For a text that spells out entries: one with the same message indexes that `protoc` compiles.
    pub(crate) fn portable(&self) -> Option<&str> {
        self.map_forms.as_ref().map_or(Some(&self.canonical), |forms| forms.with_placeholders.as_deref())
    }

    pub(crate) fn memory(&self) -> usize {
        let fields = self
            .messages
            .iter()
            .flat_map(|message| message.positions.keys().chain(&message.oneofs).chain([&message.name]));
        let symbols = self.enums.iter().flat_map(|symbols| symbols.numbers.keys().chain([&symbols.name]));
        let defaults = self.messages.iter().flat_map(|message| &message.fields).filter_map(|field| {
            let default = field.default.as_ref()?;
            default.as_str().map(str::len).or(default.as_bytes().map(|bytes| bytes.len()))
        });
        let forms = [self.canonical.capacity(), self.normalized.capacity(), self.descriptor.capacity()];
        let forms = forms.into_iter().chain(self.map_forms.as_ref().map(MapForms::memory));
        fields.chain(symbols).map(|name| element_memory(name)).chain(defaults).chain(forms).sum()
    }

    pub(crate) fn canonical(&self) -> &str {
        &self.canonical
    }

    pub(crate) fn normalized(&self) -> String {
        self.normalized.clone()
    }

    pub(crate) fn serialized(&self) -> String {
        BASE64_STANDARD.encode(&self.descriptor)
    }
}

fn unknown_index(payload: Reader<'_>) -> Invalid {
    payload.malformed("an unknown message index")
}
