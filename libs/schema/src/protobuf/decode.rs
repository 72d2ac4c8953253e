//! Converts Protobuf to JSON. Fields have the names of the schema, zeros are shown, and 64-bit integers are numbers.

use super::{
    Decoder, Field, Kind, Label, Message, MessageId, Occurrences, Protobuf, Reader, UNKNOWN_FIELDS, WellKnown,
};
use crate::binary::unzigzag;
use crate::decimal::Decimal;
use crate::output::Output;
use crate::time::{SECOND, Temporal};
use crate::value::Value;
use crate::{Invalid, Payload, Scalar};

impl Protobuf {
    pub(crate) fn to_json(&self, payload: Payload<'_>, out: Output) -> Result<String, Invalid> {
        self.validate(payload)?;
        let (id, message) = self.select(payload)?;
        let mut printer = Printer { schema: self, decoder: Decoder::new(self, payload), out };
        printer.message(id, &[message], 0)?;
        printer.out.finish()
    }
}

struct Printer<'a> {
    schema: &'a Protobuf,
    decoder: Decoder<'a>,
    out: Output,
}

impl<'a> Printer<'a> {
    fn message(&mut self, id: MessageId, parts: &[Reader<'a>], depth: usize) -> Result<(), Invalid> {
        let message = &self.schema.messages[id];
        let found = self.decoder.occurrences(id, parts, depth)?;
        message.fields.iter().try_for_each(|field| self.decoder.enter(field, depth))?;
        let mut fields = message.fields.iter().zip(&found.fields);
        match (message.well_known, &message.fields[..]) {
            _ if self.out.is_full => return Ok(()),
            (Some(WellKnown::Wrapper | WellKnown::JsonContainer), [only]) => {
                return self.field(only, &found.fields[0], depth + 1);
            }
            (Some(WellKnown::JsonValue), _) => match fields.find(|(_, found)| !found.is_empty()) {
                Some((field, found)) if field.number > 1 => return self.field(field, found, depth + 1),
                _ => self.out.raw("null"),
            },

            _ => match self.decoder.single(message, &found) {
                Some(value) => value.print(&mut self.out),
                None => return self.object(message, &found, depth + 1),
            },
        }
        Ok(())
    }

    fn object(&mut self, message: &Message, found: &Occurrences<'a>, depth: usize) -> Result<(), Invalid> {
        self.out.raw("{");
        for (field, found) in message.fields.iter().zip(&found.fields) {
            if !found.is_empty() || !matches!(field.label, Label::Optional | Label::Required) {
                self.out.key(&field.name);
                self.field(field, found, depth)?;
            }
        }
        if !found.unknown.is_empty() {
            self.out.key(UNKNOWN_FIELDS);
            self.out.scalar(Scalar::Bytes(&found.unknown));
        }
        self.out.raw("}");
        Ok(())
    }

    fn field(&mut self, field: &Field, found: &[Reader<'a>], depth: usize) -> Result<(), Invalid> {
        if !field.is_repeated() {
            return self.item(field, found, depth);
        }
        let is_list = field.label == Label::List;
        self.out.raw(if is_list { "[" } else { "{" });
        for one in found.chunks(1) {
            if let (Label::Map, Kind::Message(id)) = (field.label, field.kind) {
                let (entry, found) =
                    (&self.schema.messages[id].fields, self.decoder.occurrences(id, one, depth)?.fields);
                self.key(&entry[0], &found[0])?;
                self.item(&entry[1], &found[1], depth + 1)?;
            } else {
                self.out.item();
                self.item(field, one, depth + 1)?;
            }
        }
        self.out.raw(if is_list { "]" } else { "}" });
        Ok(())
    }

    fn item(&mut self, field: &Field, found: &[Reader<'a>], depth: usize) -> Result<(), Invalid> {
        match field.kind {
            Kind::Message(id) => self.message(id, found, depth),
            _ => self.decoder.narrowed(field, found).map(|value| self.out.scalar(value)),
        }
    }

    fn key(&mut self, field: &Field, found: &[Reader<'a>]) -> Result<(), Invalid> {
        match self.decoder.narrowed(field, found)? {
            Scalar::Text(key) => self.out.key(key),
            other => {
                let mut key = Output::new(usize::MAX);
                key.scalar(other);
                self.out.key(&key.finish()?);
            }
        }
        Ok(())
    }
}

impl<'a> Decoder<'a> {
    /// A timestamp, a duration or a decimal as one value, unless it is out of range.
    pub(super) fn single(&mut self, message: &Message, found: &Occurrences<'a>) -> Option<Value<'a>> {
        let well_known = message.well_known.filter(|_| found.unknown.is_empty())?;
        let values =
            message.fields.iter().zip(&found.fields).map(|(field, found)| self.narrowed(field, found).ok());
        match (well_known, &values.collect::<Option<Vec<_>>>()?[..]) {
            (WellKnown::Timestamp, &[Scalar::Long(seconds), Scalar::Long(nanos @ 0..1_000_000_000)]) => {
                Some(Value::Text(
                    Temporal::Timestamp.format(i128::from(seconds) * SECOND + i128::from(nanos))?.into(),
                ))
            }
            (
                WellKnown::Duration,
                &[Scalar::Long(seconds), Scalar::Long(nanos @ -999_999_999..1_000_000_000)],
            ) => {
                let total = i128::from(seconds) * SECOND + i128::from(nanos);
                let text = Decimal::from_bytes(&total.to_be_bytes(), 9)?.to_string();
                Some(Value::Text(format!("{}s", text.trim_end_matches('0').trim_end_matches('.')).into()))
            }
            (WellKnown::Decimal, &[Scalar::Bytes(unscaled), _, Scalar::Long(scale)]) => {
                Some(Value::Decimal(Decimal::from_bytes(unscaled, scale.try_into().ok()?)?.to_string()))
            }
            _ => None,
        }
    }

    /// As Protobuf specifies, a 32-bit field ignores the upper bits of a larger value.
    pub(super) fn narrowed(&mut self, field: &Field, found: &[Reader<'a>]) -> Result<Scalar<'a>, Invalid> {
        let Some(mut last) = found.last().copied() else { return self.scalar(field, found) };
        Ok(match field.kind {
            Kind::Int32 => Scalar::Long((last.varint()? as i32).into()),
            Kind::Uint32 => Scalar::Unsigned((last.varint()? as u32).into()),
            Kind::Sint32 => Scalar::Long(unzigzag((last.varint()? as u32).into())),
            _ => self.scalar(field, found)?,
        })
    }
}
