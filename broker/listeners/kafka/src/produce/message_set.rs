//! Converts the message sets of `Produce` 0 to 2 to record batches, so that no other code knows formats 0 and 1.
//!
//! A set is a sequence of messages. Each has these fields, with their sizes in bytes:
//!
//! ```text
//! offset 8 | length 4 | CRC-32 of the rest 4 | format 1 | attributes 1 | timestamp 8, in format 1 | key 4 + n | value 4 + n
//! ```

use bytes::{Buf, Bytes};
use caudal_broker_api::RequestContext;
use caudal_broker_api::errors::Refusal;
use caudal_broker_api::records::PartitionHandle;
use caudal_proto::batch::{Builder, Codec, Error, Lie};

/// A record batch has the number of its format at the same position.
const FORMAT_AT: usize = 16;

const CODEC_BITS: u8 = 0b111;

const NO_TIMESTAMP: i64 = -1;

#[derive(Debug, PartialEq, Eq)]
struct Message<'a> {
    timestamp: i64,
    key: Option<&'a [u8]>,
    value: Option<&'a [u8]>,
}

pub(super) fn is_message_set(records: &[u8]) -> bool {
    matches!(records.get(FORMAT_AT), Some(0 | 1))
}

/// Whether [`convert`] has failed because of a compressed message.
pub(super) fn is_compressed(refusal: &Refusal) -> bool {
    matches!(refusal, Refusal::Batch(Error::Magic { magic: 0 | 1 }))
}

/// Returns one batch with all messages of the set. Those without a timestamp get the broker's time.
///
/// # Errors
/// A message is malformed or compressed, or the batch is too large for the partition.
pub(super) async fn convert(
    context: &RequestContext,
    partition: &PartitionHandle,
    mut set: &[u8],
) -> Result<Bytes, Refusal> {
    let now_ms = context.clock().wall_ms();
    let mut builder = Builder::new();
    let mut steps = context.steps();
    while !set.is_empty() {
        steps.item().await;
        let Message { timestamp, key, value } = take_message(&mut set, builder.len() as u32)?;
        let timestamp = if timestamp == NO_TIMESTAMP { now_ms } else { timestamp };
        // Checked before the copy, because a request can be much larger than a batch.
        partition.check_size(builder.size_after(timestamp, key, value, []))?;
        builder.push(timestamp, key, value, [])?;
    }
    // The budgets count a batch's length, so it must not keep the builder's spare capacity.
    Ok(Bytes::copy_from_slice(&builder.finish(Codec::None, None)?))
}

/// Removes the first message from `set`. `record` is its index, for errors.
fn take_message<'a>(set: &mut &'a [u8], record: u32) -> Result<Message<'a>, Error> {
    let malformed = |lie| Error::Record { record, lie };
    let truncated = |_| malformed(Lie::Ends);
    // The broker assigns the offsets.
    set.try_get_i64().map_err(truncated)?;
    let mut body = take_nullable(set).and_then(|body| body.ok_or(Lie::NegativeLength)).map_err(malformed)?;
    let stored = body.try_get_u32().map_err(truncated)?;
    let computed = crc32fast::hash(body);
    if stored != computed {
        return Err(Error::Checksum { stored, computed });
    }
    let magic = body.try_get_i8().map_err(truncated)?;
    let codec = body.try_get_u8().map_err(truncated)? & CODEC_BITS;
    let timestamp = match (magic, codec) {
        (0, 0) => NO_TIMESTAMP,
        (1, 0) => body.try_get_i64().map_err(truncated)?,
        // Compression requires format 2.
        _ => return Err(Error::Magic { magic }),
    };
    let key = take_nullable(&mut body).map_err(malformed)?;
    let value = take_nullable(&mut body).map_err(malformed)?;
    if !body.is_empty() {
        return Err(malformed(Lie::Slack { bytes: body.len() }));
    }
    Ok(Message { timestamp, key, value })
}

fn take_nullable<'a>(from: &mut &'a [u8]) -> Result<Option<&'a [u8]>, Lie> {
    let length = from.try_get_i32().map_err(|_| Lie::Ends)?;
    if length == -1 {
        return Ok(None);
    }
    let length = usize::try_from(length).map_err(|_| Lie::NegativeLength)?;
    let (bytes, rest) = from.split_at_checked(length).ok_or(Lie::Ends)?;
    *from = rest;
    Ok(Some(bytes))
}

#[cfg(test)]
mod tests {
    use bytes::BufMut;
    use proptest::collection::vec;
    use proptest::option;
    use proptest::prelude::*;
    use proptest::sample::Index;

    use super::*;

    fn body(format: u8, message: &Message<'_>) -> Vec<u8> {
        let mut body = vec![format, 0];
        if format == 1 {
            body.put_i64(message.timestamp);
        }
        for field in [message.key, message.value] {
            body.put_i32(field.map_or(-1, |bytes| bytes.len() as i32));
            body.put_slice(field.unwrap_or_default());
        }
        body
    }

    fn framed(body: &[u8]) -> Vec<u8> {
        let mut set = vec![0; 8];
        set.put_u32(4 + body.len() as u32);
        set.put_u32(crc32fast::hash(body));
        set.put_slice(body);
        set
    }

    proptest! {
        #[test]
        fn a_message_is_read_exactly_or_rejected(
            timestamp in option::of(any::<i64>()),
            key in option::of(vec(any::<u8>(), 0..8)),
            value in option::of(vec(any::<u8>(), 0..40)),
            following in vec(any::<u8>(), 0..40),
            at in any::<Index>(),
            bit in 0..8u8,
        ) {
            let message = Message { timestamp: timestamp.unwrap_or(-1), key: key.as_deref(), value: value.as_deref() };
            let mut fields = body(u8::from(timestamp.is_some()), &message);
            let mut one = framed(&fields);
            let set = [one.as_slice(), following.as_slice()].concat();
            let mut rest = set.as_slice();
            prop_assert_eq!(take_message(&mut rest, 0), Ok(message));
            prop_assert_eq!(rest, following.as_slice());
            prop_assert!(take_message(&mut &one[..at.index(one.len())], 0).is_err());

            // Any changed bit after the offset is detected.
            let position = 8 + at.index(one.len() - 8);
            one[position] ^= 1 << bit;
            prop_assert!(take_message(&mut one.as_slice(), 0).is_err());

            // With a matching checksum, an accepted message accounts for all bits except unused attributes.
            let position = at.index(fields.len());
            fields[position] ^= 1 << bit;
            let changed = framed(&fields);
            if let Ok(message) = take_message(&mut changed.as_slice(), 0) {
                fields[1] &= CODEC_BITS;
                prop_assert_eq!(body(fields[0], &message), fields);
            }
        }
    }
}
