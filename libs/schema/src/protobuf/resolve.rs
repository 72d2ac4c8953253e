//! Reads Protobuf into a [`Value`], with the names of a reader's schema. Messages match by name, and fields by number.

use std::borrow::Cow;

use super::compare::family;
use super::{
    Decoder, Field, Kind, Label, Message, MessageId, Occurrences, Protobuf, Reader, UNKNOWN_FIELDS, WellKnown,
};
use crate::binary::Budget;
use crate::value::{Member, Origin, Symbol, Value, text_or_bytes};
use crate::{Invalid, Payload, Scalar};

impl Protobuf {
    pub(crate) fn to_value<'a>(
        &'a self,
        payload: Payload<'a>,
        reader: &'a Protobuf,
    ) -> Result<Value<'a>, Invalid> {
        self.validate(payload)?;
        let (id, message) = self.select(payload)?;
        let read = reader.messages.iter().find(|read| read.name == self.messages[id].name);
        let decoder = Decoder::new(self, payload);
        Resolver { writer: self, reader, decoder, budget: Budget::of_tree() }.message(id, read, &[message], 0)
    }
}

struct Resolver<'a> {
    writer: &'a Protobuf,
    reader: &'a Protobuf,
    decoder: Decoder<'a>,
    /// Pays for the fields that the payload lacks.
    budget: Budget,
}

impl<'a> Resolver<'a> {
    fn message(
        &mut self,
        id: MessageId,
        read: Option<&'a Message>,
        parts: &[Reader<'a>],
        depth: usize,
    ) -> Result<Value<'a>, Invalid> {
        let written = &self.writer.messages[id];
        let found = self.decoder.occurrences(id, parts, depth)?;
        for field in &written.fields {
            self.decoder.enter(field, depth)?;
        }
        match (written.well_known, &written.fields[..]) {
            (Some(WellKnown::Wrapper | WellKnown::JsonContainer), [only]) => {
                self.field(only, None, &found.fields[0], depth + 1)
            }
            (Some(WellKnown::JsonValue), fields) => {
                match fields.iter().zip(&found.fields).find(|(_, found)| !found.is_empty()) {
                    Some((field, found)) if field.number > 1 => self.field(field, None, found, depth + 1),
                    _ => Ok(Value::Null),
                }
            }
            _ => {
                let read = read.filter(|read| self.numbers_agree(written, read));
                let record = self.record(written, read, &found, depth + 1)?;
                Ok(match self.decoder.single(written, &found) {
                    Some(single) => single.or(record),
                    None => record,
                })
            }
        }
    }

    /// If a number has incompatible types, the fields were renumbered, and only their names identify them.
    fn numbers_agree(&self, written: &Message, read: &Message) -> bool {
        written.fields.iter().all(|source| match read.field(source.number) {
            Some(field) if field.name != source.name => match (source.kind, field.kind) {
                (Kind::Message(_), Kind::Message(_)) if source.label == Label::Map => {
                    field.label == Label::Map
                }
                (Kind::Message(written), Kind::Message(_)) => {
                    self.counterpart(written, Some(field)).is_some()
                }
                (written, read) => family(written) == family(read),
            },
            _ => true,
        })
    }

    /// The message type of the reader's field, if it is a version of the written one.
    fn counterpart(&self, written: MessageId, field: Option<&Field>) -> Option<&'a Message> {
        let Kind::Message(id) = field?.kind else { return None };
        let read = &self.reader.messages[id];
        let written = &self.writer.messages[written];
        (read.name == written.name || (read.is_map_entry && written.is_map_entry)).then_some(read)
    }

    fn record(
        &mut self,
        written: &'a Message,
        read: Option<&'a Message>,
        found: &Occurrences<'a>,
        depth: usize,
    ) -> Result<Value<'a>, Invalid> {
        let mut members = Vec::new();
        for (source, found) in written.fields.iter().zip(&found.fields) {
            let field = read.and_then(|read| read.field(source.number));
            if found.is_empty() && matches!(source.label, Label::Optional | Label::Required) {
                members.push(match field {
                    Some(field) => self.unset(self.reader, field)?,
                    None => self.unset(self.writer, source)?,
                });
                continue;
            }
            let origin = if read.is_some() && field.is_none() { Origin::WriterOnly } else { Origin::Written };
            let mut member =
                member(field.unwrap_or(source), origin, self.field(source, field, found, depth)?);
            if member.name != *source.name {
                member.written_name = Some(&source.name);
                member.aliases.push(&source.json_name);
            }
            members.push(member);
        }
        for field in read.iter().flat_map(|read| &read.fields) {
            // Undeclared fields may hold this one's value, so its default could be wrong.
            if written.field(field.number).is_none() && found.unknown.is_empty() {
                members.push(self.unset(self.reader, field)?);
            }
        }
        if !found.unknown.is_empty() {
            members.push(Member {
                name: Cow::Borrowed(UNKNOWN_FIELDS),
                written_name: None,
                aliases: Vec::new(),
                origin: Origin::Written,
                value: Scalar::Bytes(&found.unknown).into(),
            });
        }
        Ok(Value::Record(members))
    }

    /// The member for an absent field of `schema`. Its value is null if the field has no default.
    fn unset(&mut self, schema: &'a Protobuf, field: &'a Field) -> Result<Member<'a>, Invalid> {
        let mut decoder = Decoder::new(schema, Payload::bare(schema.canonical.as_bytes()));
        let scalar = match field.label {
            Label::Implicit => decoder.scalar(field, &[])?,
            _ => decoder.absent(field)?,
        };
        let value = match (field.label, field.kind, scalar) {
            (Label::List, ..) => Value::Array(Vec::new()),
            (Label::Map, ..) => Value::Map(Vec::new()),
            (_, Kind::Enum(id), Scalar::Text(name)) => {
                let number = schema.enums[id].numbers.get(name).map(|number| i64::from(*number));
                Value::Symbol(Box::new(Symbol { name, fallback: None, number }))
            }
            _ => borrowed(scalar),
        };
        self.budget.spend(size_of::<Member<'_>>())?;
        Ok(member(field, Origin::Unset, value))
    }

    fn field(
        &mut self,
        source: &Field,
        field: Option<&Field>,
        found: &[Reader<'a>],
        depth: usize,
    ) -> Result<Value<'a>, Invalid> {
        let label = field.unwrap_or(source).label;
        match (source.label, source.kind) {
            (Label::Map, Kind::Message(id)) => {
                let entry = &self.writer.messages[id].fields;
                let read = self.counterpart(id, field).and_then(|entry| entry.field(2));
                let mut entries = Vec::new();
                for one in found.chunks(1) {
                    let found = self.decoder.occurrences(id, one, depth)?.fields;
                    let key = match self.item(&entry[0], None, &found[0], depth + 1)? {
                        Value::Text(key) => key,
                        other => other.to_json()?.into(),
                    };
                    entries.push((key, self.item(&entry[1], read, &found[1], depth + 1)?));
                }
                Ok(Value::Map(entries))
            }
            (Label::List, _) => {
                let items = found.chunks(1).map(|one| self.item(source, field, one, depth + 1));
                let items = Value::Array(items.collect::<Result<_, _>>()?);
                // A reader with a single value takes the last one.
                let is_single = label == Label::Implicit || (label == Label::Optional && !found.is_empty());
                Ok(if is_single { items.or(self.item(source, field, found, depth)?) } else { items })
            }
            // The field has become a list. Reading it again instead of cloning it keeps nested copies within the budget.
            _ if label == Label::List => {
                let mut items = Vec::new();
                if !found.is_empty() {
                    items.push(self.item(source, field, found, depth)?);
                }
                Ok(self.item(source, field, found, depth)?.or(Value::Array(items)))
            }
            _ => self.item(source, field, found, depth),
        }
    }

    fn item(
        &mut self,
        source: &Field,
        field: Option<&Field>,
        found: &[Reader<'a>],
        depth: usize,
    ) -> Result<Value<'a>, Invalid> {
        if let Kind::Message(id) = source.kind {
            return self.message(id, self.counterpart(id, field), found, depth);
        }
        let scalar = self.decoder.narrowed(source, found)?;
        let read = field.map(|field| field.kind);
        let number = match (source.kind, scalar) {
            (Kind::Enum(id), Scalar::Text(name)) => self.writer.enums[id].numbers.get(name).copied(),
            (_, Scalar::Long(number)) => number.try_into().ok(),
            (_, Scalar::Unsigned(number)) => number.try_into().ok(),
            (_, Scalar::Bool(value)) => Some(value.into()),
            _ => None,
        };
        let read_name = match (read, number) {
            (Some(Kind::Enum(id)), Some(number)) => {
                self.reader.enums[id].symbols.get(&number).map(|name| &**name)
            }
            _ => None,
        };
        let number = number.map(i64::from);
        let value = borrowed(scalar);
        Ok(match (source.kind, read, scalar, read_name) {
            (Kind::Enum(_), _, Scalar::Text(written), _) => {
                let name = read_name.unwrap_or(written);
                Value::Symbol(Box::new(Symbol { name, fallback: Some(written), number }))
            }
            (.., Some(name)) => value.or(Value::Text(name.into())),
            (Kind::String, Some(Kind::Bytes), ..) | (Kind::Bytes, Some(Kind::String), ..) => {
                text_or_bytes(value)
            }
            (_, Some(read), Scalar::Bool(flag), _) if read != Kind::Bool => {
                value.or(Value::Long(flag.into()))
            }
            (_, Some(Kind::Bool), Scalar::Long(_) | Scalar::Unsigned(_), _) => {
                value.or(Value::Bool(number != Some(0)))
            }
            _ => value,
        })
    }
}

fn member<'a>(field: &'a Field, origin: Origin, value: Value<'a>) -> Member<'a> {
    let aliases = if field.json_name == field.name { Vec::new() } else { vec![&*field.json_name] };
    Member { name: Cow::Borrowed(&field.name), written_name: None, aliases, origin, value }
}

fn borrowed(scalar: Scalar<'_>) -> Value<'_> {
    match scalar {
        Scalar::Text(text) => Value::Text(text.into()),
        Scalar::Bytes(bytes) => Value::Bytes(bytes.into()),
        other => other.into(),
    }
}
