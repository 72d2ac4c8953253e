//! Protobuf's wire format, and the validation of a message in one pass.

use prost::encoding::WireType;

use super::{Decoder, Field, Kind, Label, MessageId, Protobuf};
use crate::binary::Reader;
use crate::limits::DEPTH_MAX;
use crate::{Allowance, Invalid, Payload, Problem};

pub(super) const FIELD_NUMBER_MAX: u32 = (1 << 29) - 1;

pub(super) fn key(reader: &mut Reader<'_>) -> Result<(u32, WireType), Invalid> {
    let key = reader.varint()?;
    let number = u32::try_from(key >> 3).ok().filter(|number| *number > 0);
    number.zip(WireType::try_from(key & 7).ok()).ok_or_else(|| reader.malformed("an invalid field tag"))
}

/// Takes the bytes of one value, without a length or the end of a group. A group must end with `number`, if that is given.
pub(super) fn content<'a>(
    reader: &mut Reader<'a>,
    number: Option<u32>,
    wire_type: WireType,
    depth: usize,
) -> Result<Reader<'a>, Invalid> {
    let mut start = *reader;
    match wire_type {
        _ if depth > DEPTH_MAX => Err(Problem::TooDeep.into()),
        _ if number > Some(FIELD_NUMBER_MAX) => Err(reader.malformed("an invalid field tag")),
        WireType::ThirtyTwoBit => reader.take(4),
        WireType::SixtyFourBit => reader.take(8),
        WireType::LengthDelimited => reader.varint().and_then(|length| reader.take(length)),
        WireType::Varint => reader.varint().and_then(|_| start.take(start.rest.len() - reader.rest.len())),
        WireType::StartGroup => loop {
            let length = start.rest.len() - reader.rest.len();
            match key(reader)? {
                (end, WireType::EndGroup) if number.is_none_or(|number| number == end) => {
                    return start.take(length);
                }
                (inner, wire_type) => content(reader, number.map(|_| inner), wire_type, depth + 1)?,
            };
        },
        WireType::EndGroup => Err(reader.malformed("the end of a group that did not begin")),
    }
}

impl Protobuf {
    /// Undeclared fields are valid. A declared field with another wire type is not, because consumers would silently skip it.
    pub fn validate(&self, payload: Payload<'_>) -> Result<(), Invalid> {
        self.validate_within(payload, &Allowance::unlimited())
    }

    pub(crate) fn validate_within(&self, payload: Payload<'_>, allowance: &Allowance) -> Result<(), Invalid> {
        // The selection may pass every message type.
        allowance.spend(self.messages.len())?;
        let (id, message) = self.select(payload)?;
        if self.scan(id, message, 0, allowance)? {
            return Ok(());
        }

        // The rest is rare, and its cost depends on the schema, so no limited allowance is enough.
        allowance.spend(usize::MAX)?;
        // A message can occur in several parts, which only together need to have its required fields.
        self.check_required(&mut Decoder::new(self, payload), id, &[message], 0)
    }

    /// Returns whether it is certain that no required field is missing.
    fn scan(
        &self,
        id: MessageId,
        whole: Reader<'_>,
        depth: usize,
        allowance: &Allowance,
    ) -> Result<bool, Invalid> {
        // Nested groups are read once for each level.
        allowance.spend(whole.rest.len())?;
        let (message, mut reader) = (&self.messages[id], whole);
        let (mut present, mut is_complete) = (0_u128, true);
        while !reader.rest.is_empty() {
            let before = whole.rest.len() - reader.rest.len();
            let (number, wire_type) = key(&mut reader)?;
            let Some(field) = message.field(number) else {
                content(&mut reader, Some(number), wire_type, depth)?;
                continue;
            };
            is_complete &= self
                .scan_field(field, wire_type, &mut reader, depth, allowance)
                .map_err(|error| locate(error, field, &whole.rest[..before]))?;
            if let Ok(bit @ ..128) = message.required.binary_search(&number) {
                present |= 1 << bit;
            }
        }
        Ok(is_complete && present.count_ones() as usize == message.required.len())
    }

    fn scan_field(
        &self,
        field: &Field,
        wire_type: WireType,
        reader: &mut Reader<'_>,
        depth: usize,
        allowance: &Allowance,
    ) -> Result<bool, Invalid> {
        if wire_type != field.wire_type && !field.is_packed_as(wire_type) {
            return Err(reader.malformed("a value of another type"));
        }
        let mut value = content(reader, Some(field.number), wire_type, depth)?;
        match field.kind {
            Kind::Message(id) => return self.scan(id, value, depth + 1, allowance),
            Kind::String => _ = value.text()?,
            _ => {
                while wire_type != field.wire_type && !value.rest.is_empty() {
                    content(&mut value, None, field.wire_type, depth)?;
                }
            }
        }
        Ok(true)
    }

    fn check_required<'a>(
        &self,
        decoder: &mut Decoder<'a>,
        id: MessageId,
        parts: &[Reader<'a>],
        depth: usize,
    ) -> Result<(), Invalid> {
        for (field, found) in
            self.messages[id].fields.iter().zip(decoder.occurrences(id, parts, depth)?.fields)
        {
            decoder.enter(field, 0)?;
            let checked = match field.kind {
                _ if found.is_empty() && field.label == Label::Required => Err(Invalid::missing_field()),
                Kind::Message(id) if field.is_repeated() => {
                    found.chunks(1).enumerate().try_for_each(|(at, one)| {
                        self.check_required(decoder, id, one, depth + 1).map_err(|error| error.in_item(at))
                    })
                }
                Kind::Message(id) if !found.is_empty() => self.check_required(decoder, id, &found, depth + 1),
                _ => Ok(()),
            };
            checked.map_err(|error| error.in_field(&field.name))?;
        }
        Ok(())
    }
}

/// Adds a field to the path of an error. The position in a list is the number of occurrences in the bytes `before` it.
#[cold]
fn locate(mut error: Invalid, field: &Field, before: &[u8]) -> Invalid {
    if field.is_repeated() && !field.is_numeric() {
        let (mut reader, mut index) = (Reader::new(before), 0);
        while let Ok((number, wire_type)) = key(&mut reader)
            && content(&mut reader, None, wire_type, 0).is_ok()
        {
            index += usize::from(number == field.number);
        }
        error = error.in_item(index);
    }
    error.in_field(&field.name)
}
