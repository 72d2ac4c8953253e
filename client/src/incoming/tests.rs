//! What prost has written is read, however it is cut into frames.

use std::collections::VecDeque;
use std::task::Waker;

use bytes::Bytes;
use caudal_proto::v1::FetchBatches;
use caudal_proto::v1::fetch_service_client::FetchServiceClient;
use http_body::Frame;
use proptest::prelude::*;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use tonic::codegen::http::HeaderMap;

use super::*;

struct Scripted(VecDeque<Frame<Bytes>>);

impl http_body::Body for Scripted {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        Poll::Ready(self.0.pop_front().map(Ok))
    }
}

/// All messages of a body, and the code of the error that ends them.
fn read(data: Vec<Bytes>, status: Option<Status>) -> (Vec<FetchBatches>, Option<Code>) {
    let trailers = status.map(|status| {
        let mut trailers = HeaderMap::new();
        status.add_header(&mut trailers).unwrap();
        Frame::trailers(trailers)
    });
    let frames = data.into_iter().map(Frame::data).chain(trailers).collect();
    let mut incoming = Incoming::new(Body::new(Scripted(frames)));
    let (mut messages, mut code) = (Vec::new(), None);
    while let Poll::Ready(Some(next)) =
        Pin::new(&mut incoming).poll_next(&mut Context::from_waker(Waker::noop()))
    {
        assert_eq!(code, None, "nothing follows an error");
        match next {
            Ok(message) => messages.push(message),
            Err(status) => code = Some(status.code()),
        }
    }
    (messages, code)
}

fn message(batches: Vec<Vec<u8>>) -> FetchBatches {
    FetchBatches {
        next_offset: 300,
        batches: batches.into_iter().map(Bytes::from).collect(),
        ..Default::default()
    }
}

fn encoded(messages: &[FetchBatches]) -> Bytes {
    let one = |message: &FetchBatches| {
        let length = u32::try_from(message.encoded_len()).unwrap();
        [&[0][..], &length.to_be_bytes(), &message.encode_to_vec()].concat()
    };
    messages.iter().flat_map(one).collect()
}

/// Frames of these sizes, and one with the rest.
fn cut(mut bytes: Bytes, sizes: &[usize]) -> Vec<Bytes> {
    let mut frames: Vec<Bytes> = sizes.iter().map(|size| bytes.split_to(bytes.len().min(*size))).collect();
    frames.push(bytes);
    frames
}

fn sizes() -> impl Strategy<Value = Vec<usize>> {
    prop::collection::vec(prop_oneof![0..7usize, 0..3000usize], 0..20)
}

proptest! {
    #[test]
    fn messages_are_read_as_they_were_however_they_are_cut(
        lists in prop::collection::vec(prop::collection::vec(prop::collection::vec(any::<u8>(), 0..2500), 0..3), 0..4),
        sizes in sizes(),
    ) {
        let messages: Vec<_> = lists.into_iter().map(message).chain([FetchBatches::default()]).collect();
        prop_assert!(read(cut(encoded(&messages), &sizes), Some(Status::ok(""))) == (messages, None));
    }

    #[test]
    fn any_bytes_mean_what_they_mean_to_prost(bytes in prop::collection::vec(any::<u8>(), 0..40), sizes in sizes()) {
        let length = u32::try_from(bytes.len()).unwrap();
        let framed = [&[0][..], &length.to_be_bytes(), &bytes].concat();
        let expected = match FetchBatches::decode(&bytes[..]) {
            Ok(message) => (vec![message], None),
            Err(_) => (Vec::new(), Some(Code::Internal)),
        };
        prop_assert_eq!(read(cut(framed.into(), &sizes), None), expected);
    }
}

#[test]
fn a_batch_in_a_frame_of_its_own_is_not_copied() {
    let bytes = encoded(&[message(vec![vec![7; 5000]])]);
    let at = bytes.iter().position(|byte| *byte == 7).unwrap();
    let frames = cut(bytes, &[at, 5000]);
    let arrived = frames[1].as_ptr();
    assert_eq!(read(frames, None).0[0].batches[0].as_ptr(), arrived);
}

#[test]
fn an_error_follows_the_messages_before_it() {
    let whole = vec![message(vec![vec![7; 10]])];
    let bytes = encoded(&whole);
    let followed = |rest: &[u8], status| read(vec![bytes.clone(), rest.to_vec().into()], status);
    assert_eq!(followed(&[], Some(Status::unavailable(""))), (whole.clone(), Some(Code::Unavailable)));
    for end in 1..bytes.len() {
        assert_eq!(followed(&bytes[..end], None), (whole.clone(), Some(Code::Internal)), "cut at {end}");
    }
    assert_eq!(followed(&[1, 0, 0, 0, 0], None), (whole.clone(), Some(Code::Internal)), "compressed");
    assert_eq!(followed(&[0, 255, 0, 0, 0], None), (whole, Some(Code::OutOfRange)));
}

#[test]
fn tiny_frames_take_little_more_memory_than_their_bytes() {
    let mut frames = Frames::default();
    (0..100_000).for_each(|_| frames.push(Bytes::from_static(b"x")));
    assert!(frames.count() <= 100 && frames.remaining() == 100_000);
}

/// Answers the first request of one HTTP/2 connection as a proxy does whose broker is away.
async fn unavailable(listener: TcpListener) -> std::io::Result<()> {
    const SETTINGS: &[u8] = b"\0\0\0\x04\0\0\0\0\0";
    const STATUS_503: &[u8] = b"\0\0\x05\x01\x05\0\0\0\x01\x08\x03503";
    let (mut socket, _) = listener.accept().await?;
    socket.write_all(SETTINGS).await?;
    socket.read_exact(&mut [0; 24]).await?;
    loop {
        let mut head = [0; 9];
        socket.read_exact(&mut head).await?;
        socket.read_exact(&mut vec![0; usize::from(u16::from_be_bytes([head[1], head[2]]))]).await?;
        if head[3] == 1 {
            socket.write_all(STATUS_503).await?;
        }
    }
}

#[tokio::test]
async fn the_status_of_a_proxy_keeps_its_meaning() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let connection = crate::connection::Connection::lazy(&listener.local_addr().unwrap().to_string());
    tokio::spawn(unavailable(listener));
    let channel = Channel::new(connection, Default::default());
    let call = |channel| async { FetchServiceClient::new(channel).fetch_stream(tokio_stream::empty()).await };
    let refused = Incoming::open(channel, call).await.map(drop).unwrap_err();
    assert!(refused.code() == Code::Unavailable && refused.message().contains("503"), "{refused:?}");
}
