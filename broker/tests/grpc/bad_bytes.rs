//! Batches that lie, and bytes that are no batch: refused each with its reason, and the log stays as it was.

use bytes::{Bytes, BytesMut};
use caudal_proto::batch::Codec;
use caudal_proto::v1::{self, Reason};

use crate::broker::{Broker, batch, named, values};

/// A good batch with some bytes changed, and its checksum made good again.
fn lying(change: impl Fn(&mut [u8])) -> Bytes {
    let mut bytes = BytesMut::from(&batch(&[b"a", b"b"], Codec::None)[..]);
    change(&mut bytes);
    let crc = crc32c::crc32c(&bytes[21..]);
    bytes[17..21].copy_from_slice(&crc.to_be_bytes());
    bytes.freeze()
}

#[tokio::test]
async fn a_batch_that_lies_is_refused_and_leaves_no_trace() {
    let folder = tempfile::tempdir().unwrap();
    let running = Broker::start(folder.path());
    let mut clients = running.clients().await;
    clients.create("t", 1, &[]).await;
    let good = batch(&[b"a", b"b"], Codec::None);
    let mut bad_checksum = BytesMut::from(&good[..]);
    bad_checksum[61] ^= 1;
    let cases = [
        ("no bytes", Bytes::new(), Reason::CorruptBatch),
        (
            "18 bytes that claim gigabytes",
            Bytes::from_static(b"\0\0\0\0\0\0\0\0\x7f\xff\xff\xff\0\0\0\0\x02\x7f"),
            Reason::CorruptBatch,
        ),
        ("cut short", good.slice(..good.len() - 1), Reason::CorruptBatch),
        ("two batches", [&good[..], &good[..]].concat().into(), Reason::CorruptBatch),
        ("checksum", bad_checksum.freeze(), Reason::CorruptBatch),
        ("length", lying(|b| b[8..12].copy_from_slice(&i32::MAX.to_be_bytes())), Reason::CorruptBatch),
        ("magic", lying(|b| b[16] = 1), Reason::UnsupportedBatchFormat),
        ("codec", lying(|b| b[22] = 5), Reason::UnsupportedCodec),
        ("empty", lying(|b| b[57..61].fill(0)), Reason::InvalidRecordCount),
        ("count", lying(|b| b[57..61].copy_from_slice(&9i32.to_be_bytes())), Reason::InvalidRecordCount),
        ("control", lying(|b| b[22] |= 0x20), Reason::TransactionsUnsupported),
        (
            "from 2300",
            lying(|b| b[35..43].copy_from_slice(&10_413_792_000_000_i64.to_be_bytes())),
            Reason::InvalidTimestamp,
        ),
    ];
    for (what, bytes, reason) in cases {
        let error = clients.produce("t", bytes).await.expect_err(what);
        assert_eq!(error.reason(), reason, "{what}: {}", error.message);
        assert!(!error.retriable, "{what}");
    }
    assert_eq!(clients.fetch("t", 0, v1::FetchFormat::Batches).await.high_watermark, 0);
    assert_eq!(clients.produce("t", good).await.unwrap().base_offset, 0);
}

#[tokio::test]
async fn compressed_batches_come_back_as_they_went_in() {
    let folder = tempfile::tempdir().unwrap();
    let running = Broker::start(folder.path());
    let mut clients = running.clients().await;
    clients.create("t", 1, &[]).await;
    for (offset, codec) in
        [Codec::None, Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd].into_iter().enumerate()
    {
        let sent = batch(&[b"compressible compressible compressible"], codec);
        clients.produce("t", sent.clone()).await.unwrap();
        let fetched = clients.fetch("t", offset as i64, v1::FetchFormat::Batches).await;
        // All but the offset and the epoch, which the broker stamps outside the checksum.
        assert_eq!(fetched.batches[0][16..], sent[16..], "{codec:?}");
        let records = clients.fetch("t", offset as i64, v1::FetchFormat::Records).await;
        assert_eq!(values(&records), ["compressible compressible compressible"], "{codec:?}");
    }
}

#[tokio::test]
async fn what_readers_could_not_inflate_is_refused_in_a_call_and_in_a_stream() {
    let folder = tempfile::tempdir().unwrap();
    let running = Broker::start(folder.path());
    let mut clients = running.clients().await;
    clients.create("t", 1, &[]).await;
    let value = b"compressible ".repeat(100);
    let mut zstd_as_gzip = BytesMut::from(&batch(&[&value], Codec::Zstd)[..]);
    zstd_as_gzip[22] = Codec::Gzip as u8;
    let crc = crc32c::crc32c(&zstd_as_gzip[21..]);
    zstd_as_gzip[17..21].copy_from_slice(&crc.to_be_bytes());
    let zeros = vec![0; 80 << 20];
    let cases = [
        (batch(&[&zeros], Codec::Zstd), Reason::BatchInflatesTooLarge),
        (batch(&[&zeros], Codec::Gzip), Reason::BatchInflatesTooLarge),
        (zstd_as_gzip.freeze(), Reason::CorruptBatch),
    ];
    for (bytes, reason) in &cases {
        let error = clients.produce("t", bytes.clone()).await.unwrap_err();
        assert_eq!(error.reason(), *reason, "{}", error.message);
        assert!(*reason != Reason::BatchInflatesTooLarge || error.metadata["limit"] == "67108864");
    }
    let sends =
        (1..).zip(cases.iter().map(|(bytes, _)| bytes.clone()).chain([batch(&[b"good"], Codec::Gzip)]));
    let sends = sends.map(|(sequence, batch)| {
        let send = v1::ProduceSend { sequence, topic: named("t"), partition: Some(0), batch };
        v1::produce_stream_request::Message::Send(send)
    });
    let open = v1::produce_stream_request::Message::Open(v1::ProduceOpen::default());
    let requests: Vec<_> = std::iter::once(open)
        .chain(sends)
        .map(|message| v1::ProduceStreamRequest { message: Some(message) })
        .collect();
    let mut answers =
        clients.produce.produce_stream(tokio_stream::iter(requests)).await.unwrap().into_inner();
    let mut told = Vec::new();
    while let Some(answer) = answers.message().await.unwrap() {
        if let Some(v1::produce_stream_response::Message::Result(result)) = answer.message {
            told.push(match result.result.unwrap() {
                v1::produce_send_result::Result::Receipt(receipt) => Ok(receipt.base_offset),
                v1::produce_send_result::Result::Error(error) => Err(error.reason()),
            });
        }
    }
    let wanted: Vec<_> = cases.iter().map(|(_, reason)| Err(*reason)).chain([Ok(0)]).collect();
    assert_eq!(told, wanted);
}
