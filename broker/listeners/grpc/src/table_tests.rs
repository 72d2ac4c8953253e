//! Compares the table with the descriptors, and checks when its rows decode.

use std::pin::Pin;
use std::task::{Context, Poll, Waker};

use bytes::Bytes;
use http_body::Frame;
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::http::Request;

use super::{ROWS, find};
use crate::METHODS;

/// The path of each method in the descriptors, and whether it is a stream.
fn described() -> impl Iterator<Item = (String, bool)> {
    let methods = METHODS[..METHODS.len() - 1].iter();
    methods.map(|method| (format!("/caudal.v1.{}/{}", method.service, method.name), method.is_stream))
}

#[test]
fn every_method_has_exactly_one_row() {
    for (path, _) in described() {
        assert_eq!(ROWS.iter().filter(|row| row.path == path).count(), 1, "rows for {path}");
    }
    assert_eq!(ROWS.len(), described().count());
}

/// A request that sends these bytes and never ends.
struct Unfinished(Option<Bytes>);

impl http_body::Body for Unfinished {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        self.0.take().map_or(Poll::Pending, |bytes| Poll::Ready(Some(Ok(Frame::data(bytes)))))
    }
}

/// Otherwise a client that ends its request late would have a long message decoded on the shard's thread.
#[test]
fn a_message_is_decoded_in_the_step_that_completes_it() {
    for (path, _) in described().filter(|(_, is_stream)| !is_stream) {
        let invalid = Unfinished(Some(Bytes::from_static(&[0, 0, 0, 0, 1, 0xff])));
        let mut serving = find(&path).unwrap().serve(Request::new(Body::new(invalid)));
        let Poll::Ready(Ok(response)) = serving.as_mut().poll(&mut Context::from_waker(Waker::noop())) else {
            panic!("{path} waits for the end of the request");
        };
        let status = response.extensions().get::<Status>().unwrap();
        assert!(status.message().contains("failed to decode"), "{path}: {status}");
    }
}
