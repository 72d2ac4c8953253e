//! gRPC calls whose messages are arbitrary bytes.

use bytes::Bytes;
use caudal_proto::v1::OffsetAnchor;
use tonic::transport::Channel;

use crate::api::Stage;

/// Asserts that partition 0 of the topic `t` accepts a record.
pub async fn still_serves(stage: &Stage) {
    let before = stage.api.offset("t", 0, OffsetAnchor::End).await;
    assert_eq!(stage.api.send_values("t", 0, &["x"]).await.base_offset, before);
}

/// Calls a method with any bytes as its message, which must be refused.
pub async fn call(stage: &Stage, path: &'static str, message: Vec<u8>) -> tonic::Status {
    let endpoint = Channel::from_shared(stage.broker.uri()).unwrap();
    match ask(&endpoint.connect().await.unwrap(), path, message.into()).await {
        Ok(answer) => panic!("{path}: {answer:?}"),
        Err(status) => status,
    }
}

/// Calls a method with any bytes as its message.
pub async fn ask(channel: &Channel, path: &'static str, message: Bytes) -> Result<Bytes, tonic::Status> {
    let mut grpc = tonic::client::Grpc::new(channel.clone()).max_decoding_message_size(64 << 20);
    grpc.ready().await.map_err(|error| tonic::Status::unavailable(error.to_string()))?;
    let path = tonic::codegen::http::uri::PathAndQuery::from_static(path);
    grpc.unary(tonic::Request::new(message), path, Raw).await.map(tonic::Response::into_inner)
}

/// A codec that sends bytes as they are.
#[derive(Clone, Default)]
struct Raw;

impl tonic::codec::Codec for Raw {
    type Encode = Bytes;
    type Decode = Bytes;
    type Encoder = Raw;
    type Decoder = Raw;
    fn encoder(&mut self) -> Raw {
        Raw
    }
    fn decoder(&mut self) -> Raw {
        Raw
    }
}

impl tonic::codec::Encoder for Raw {
    type Item = Bytes;
    type Error = tonic::Status;
    fn encode(&mut self, item: Bytes, to: &mut tonic::codec::EncodeBuf<'_>) -> Result<(), tonic::Status> {
        bytes::BufMut::put_slice(to, &item);
        Ok(())
    }
}

impl tonic::codec::Decoder for Raw {
    type Item = Bytes;
    type Error = tonic::Status;
    fn decode(&mut self, from: &mut tonic::codec::DecodeBuf<'_>) -> Result<Option<Bytes>, tonic::Status> {
        Ok(Some(bytes::Buf::copy_to_bytes(from, bytes::Buf::remaining(from))))
    }
}
