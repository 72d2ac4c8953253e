//! Writes an envelope without copying its large entries. A leader sends each entry once per follower.

use std::io::{self, IoSlice};
use std::mem::take;

use bytes::{BufMut, Bytes, BytesMut};
use caudal_proto::body::put_length;
use caudal_proto::peer::{Entry, Envelope};
use prost::Message;
use prost::encoding::message;
use tokio::io::{AsyncWrite, AsyncWriteExt};

use super::frame::{self, WRITE_BYTES_KEPT};

/// Smaller entries are copied: a slice of their own would cost more.
const REFERENCED_BYTES_MIN: usize = 4096;

const ENVELOPE_MESSAGES: u32 = 1;
const MESSAGE_ENTRIES: u32 = 16;
const ENTRY_DATA: u32 = 5;

/// As [`frame::write`]. The envelope is unchanged afterwards, even if the write is cancelled.
pub(super) async fn write(
    stream: &mut (impl AsyncWrite + Unpin),
    envelope: &mut Envelope,
    buffer: &mut BytesMut,
) -> io::Result<()> {
    if !envelope.messages.iter().flat_map(|message| &message.entries).any(is_large) {
        return frame::write(stream, envelope, buffer).await;
    }
    buffer.clear();
    buffer.put_u32(u32::try_from(envelope.encoded_len()).map_err(|_| io::ErrorKind::FileTooLarge)?);
    let omitted = encode(envelope, buffer);
    let (mut slices, mut from) = (Vec::with_capacity(2 * omitted.len() + 1), 0);
    for (position, data) in &omitted {
        slices.extend([IoSlice::new(&buffer[from..*position]), IoSlice::new(data)]);
        from = *position;
    }
    slices.push(IoSlice::new(&buffer[from..]));
    let mut rest = &mut slices[..];
    while !rest.is_empty() {
        match stream.write_vectored(rest).await? {
            0 => return Err(io::ErrorKind::WriteZero.into()),
            written => IoSlice::advance_slices(&mut rest, written),
        }
    }
    if buffer.capacity() > WRITE_BYTES_KEPT {
        *buffer = BytesMut::new();
    }
    stream.flush().await
}

fn is_large(entry: &Entry) -> bool {
    entry.data.len() >= REFERENCED_BYTES_MIN
}

/// Encodes everything except the data of large entries, and returns those with their positions in `out`. Protobuf allows fields
/// in any order, so each level is encoded without its nested field, which then follows.
fn encode(envelope: &mut Envelope, out: &mut BytesMut) -> Vec<(usize, Bytes)> {
    let (mut messages, mut omitted) = (take(&mut envelope.messages), Vec::new());
    envelope.encode_raw(out);
    for one in &mut messages {
        put_length(ENVELOPE_MESSAGES, one.encoded_len(), out);
        let entries = take(&mut one.entries);
        one.encode_raw(out);
        for entry in &entries {
            if is_large(entry) {
                put_length(MESSAGE_ENTRIES, entry.encoded_len(), out);
                Entry { data: Bytes::new(), context: entry.context.clone(), ..*entry }.encode_raw(out);
                put_length(ENTRY_DATA, entry.data.len(), out);
                omitted.push((out.len(), entry.data.clone()));
            } else {
                message::encode(MESSAGE_ENTRIES, entry, out);
            }
        }
        one.entries = entries;
    }
    envelope.messages = messages;
    omitted
}

#[cfg(test)]
mod tests {
    use caudal_proto::peer;
    use tokio::io::AsyncReadExt;

    use super::*;

    #[tokio::test]
    async fn every_mix_of_entry_sizes_is_decoded_as_it_was_sent() {
        const SIZES: [usize; 4] = [0, REFERENCED_BYTES_MIN - 1, REFERENCED_BYTES_MIN, 20_000];
        // A small pipe splits every slice.
        let ((mut sender, mut receiver), mut buffer) = (tokio::io::duplex(1000), BytesMut::new());
        for mix in 0..256 {
            let entry = |index: u64| {
                let data = vec![index as u8; SIZES[(mix >> (2 * index)) & 3]].into();
                Entry { index, term: 3, r#type: 1, context: "context".into(), data }
            };
            let message = |indexes: std::ops::Range<u64>| peer::Message {
                term: 3,
                written: 9,
                entries: indexes.map(entry).collect(),
                ..Default::default()
            };
            let messages = [0..3, 0..0, 3..4].map(message).into();
            let expected = Envelope { messages, wall_ms: Some(7), ..Default::default() };
            let (mut sent, mut frame) = (expected.clone(), vec![0; 4 + expected.encoded_len()]);
            tokio::try_join!(write(&mut sender, &mut sent, &mut buffer), receiver.read_exact(&mut frame))
                .unwrap();
            assert_eq!(frame[..4], (expected.encoded_len() as u32).to_be_bytes());
            assert!(sent == expected && Envelope::decode(&frame[4..]).unwrap() == expected, "{mix}");
        }
    }
}
