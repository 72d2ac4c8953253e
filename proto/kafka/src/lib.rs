//! Kafka's network protocol: frames, headers and messages. Nothing here depends on the broker.
//!
//! A request arrives as a frame: [`next_request`] takes it from the bytes of a socket, [`RequestHeader::read`] reads what it
//! asks for, and [`RequestHeader::body`] reads the request itself. The response is written to an [`Output`]:
//!
//! ```
//! use bytes::BytesMut;
//! use caudal_kafka::messages::{api_versions, metadata};
//! use caudal_kafka::{Api, Error, ErrorCode, Output, RequestHeader, next_request};
//!
//! fn answer_all(received: &mut BytesMut, output: &mut Output) -> Result<(), Error> {
//!     while let Some(frame) = next_request(received)? {
//!         let (header, body) = match RequestHeader::read(frame) {
//!             // A client newer than the broker asks in its own version first, and reads version 0.
//!             Err(Error::UnsupportedVersion { api: Api::ApiVersions, correlation_id, .. }) => {
//!                 let error_code = ErrorCode::UNSUPPORTED_VERSION;
//!                 let response = api_versions::Response { error_code, ..api_versions::Response::of(Api::ALL) };
//!                 output.response(0, correlation_id, &response);
//!                 continue;
//!             }
//!             read => read?,
//!         };
//!         match header.api {
//!             Api::Metadata => {
//!                 let request: metadata::Request = header.body(body)?;
//!                 let topics = request.topics.iter().flatten().map(|topic| metadata::TopicResult {
//!                     error_code: ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
//!                     name: topic.name.clone(),
//!                     ..Default::default()
//!                 });
//!                 let response = metadata::Response { topics: topics.collect(), ..Default::default() };
//!                 output.response(header.version, header.correlation_id, &response);
//!             }
//!             _ => {}
//!         }
//!     }
//!     Ok(())
//! }
//! ```
//!
//! No input makes this crate panic, or use much more memory than the input itself. Text and records are slices of the frame.
//! Copy what you keep longer than the request, because a slice keeps the whole frame in memory.

pub mod messages;

mod api;
mod error;
mod error_code;
mod field;
mod frame;
mod message;
mod reader;
mod writer;

#[cfg(test)]
mod tests;

pub use api::Api;
pub use error::{Error, Flaw, Misread};
pub use error_code::ErrorCode;
pub use field::{Field, Nullable, Records};
pub use frame::{
    FRAME_MAX, PRODUCE_FRAME_MAX, REQUEST_ELEMENTS_MAX, RequestHeader, next_request, produce_acks,
    read_response, request_size,
};
pub use message::{Request, Response};
pub use reader::Reader;
pub use writer::{Output, Writer};
