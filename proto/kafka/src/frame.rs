//! Frames and headers: where a request begins and ends, what it asks for, and to which request a response belongs.

use bytes::{Bytes, BytesMut};
use bytestring::ByteString;

use crate::api::Api;
use crate::error::Error;
use crate::field::Field;
use crate::message::{Request, Response};
use crate::reader::Reader;
use crate::writer::Output;

/// The longest frame with records, in bytes.
pub const PRODUCE_FRAME_MAX: usize = 100 << 20;

/// The size of the largest other frame, in bytes. Members of a group may send large assignments.
pub const FRAME_MAX: usize = 16 << 20;

/// The largest number of list elements and tagged fields in a request. Each takes time to read and to answer.
pub const REQUEST_ELEMENTS_MAX: usize = 100_000;

/// The size of the length before a frame.
const LENGTH_BYTES: usize = 4;

/// The size of a header without a client id: API, version, number, and an empty length.
const HEADER_MIN: usize = 10;

/// The first bytes of other protocols.
const OTHER_PROTOCOLS: &[(&[u8], &str)] = &[
    (b"\x16\x03", "TLS"),
    (b"PRI ", "HTTP/2 or gRPC"),
    (b"GET ", "HTTP"),
    (b"POST", "HTTP"),
    (b"PUT ", "HTTP"),
    (b"HEAD", "HTTP"),
    (b"OPTI", "HTTP"),
    (b"DELE", "HTTP"),
    (b"CONN", "HTTP"),
];

/// The size of the request at the beginning of `received`, including its length field; `None` if there are too few bytes to
/// tell. The caller need not reserve memory before they have arrived.
///
/// # Errors
/// The peer speaks another protocol, or the request is too long or too short.
pub fn request_size(received: &[u8]) -> Result<Option<usize>, Error> {
    let Some((length, rest)) = received.split_first_chunk::<LENGTH_BYTES>() else { return Ok(None) };
    if let Some((_, protocol)) = OTHER_PROTOCOLS.iter().find(|(start, _)| length.starts_with(start)) {
        return Err(Error::Protocol { protocol });
    }
    let bytes = i32::from_be_bytes(*length);
    let size = usize::try_from(bytes).unwrap_or(0);
    let key = rest.first_chunk().map(|key| i16::from_be_bytes(*key));
    let max = if key.is_none_or(|key| key == Api::Produce as i16) { PRODUCE_FRAME_MAX } else { FRAME_MAX };
    if !(HEADER_MIN..=max).contains(&size) {
        return Err(Error::FrameSize { bytes, min: HEADER_MIN, max });
    }
    Ok(key.map(|_| LENGTH_BYTES + size))
}

/// The `acks` of the `Produce` request at the beginning of `received`, which may be incomplete. `None` for any other request, or
/// if there are too few bytes to tell.
pub fn produce_acks(received: &[u8]) -> Option<i16> {
    let (header, body) = RequestHeader::read(Bytes::copy_from_slice(received.get(LENGTH_BYTES..)?)).ok()?;
    let mut body = Reader::of_request(body, header.version, header.api.is_flexible(header.version));
    if header.version >= 3 {
        body.field::<Option<ByteString>>("transactional_id").ok()?;
    }
    body.field("acks").ok().filter(|_| header.api == Api::Produce)
}

/// Takes the request at the beginning of `received`, without its length field and without a copy, as soon as it is complete.
///
/// # Errors
/// See [`request_size`].
pub fn next_request(received: &mut BytesMut) -> Result<Option<Bytes>, Error> {
    match request_size(received)? {
        Some(size) if size <= received.len() => {
            Ok(Some(received.split_to(size).freeze().slice(LENGTH_BYTES..)))
        }
        _ => Ok(None),
    }
}

/// The header of a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RequestHeader {
    /// The API.
    pub api: Api,
    /// The version of the request, and of the response that the client expects.
    pub version: i16,
    /// The number of the request on its connection. The response must contain it.
    pub correlation_id: i32,
    /// The name that the client has given itself.
    pub client_id: Option<ByteString>,
}

impl RequestHeader {
    /// Reads the header of a request. Also returns the rest of the frame, for [`RequestHeader::body`].
    ///
    /// # Errors
    /// The API or its version is not supported, or the header is malformed.
    pub fn read(frame: Bytes) -> Result<(Self, Bytes), Error> {
        let bytes = frame.len() as i32;
        let mut head = Reader::new(frame, 0, false);
        let numbers = (i16::read(&mut head), i16::read(&mut head), i32::read(&mut head));
        let (Ok(key), Ok(version), Ok(correlation_id)) = numbers else {
            return Err(Error::FrameSize { bytes, min: HEADER_MIN, max: FRAME_MAX });
        };
        let api = Api::from_key(key).ok_or(Error::UnknownApi { key })?;
        if !api.versions().contains(&version) {
            return Err(Error::UnsupportedVersion { api, version, correlation_id });
        }
        // The client id has a length of 2 bytes in every version. Flexible versions have tagged fields after it.
        let malformed = |misread| Error::Malformed { api, version, misread };
        let client_id = head.field("client_id").map_err(malformed)?;
        let mut rest = Reader::of_request(head.rest(), version, api.is_flexible(version));
        rest.tagged(|_, _| Ok(())).map_err(malformed)?;
        Ok((Self { api, version, correlation_id, client_id }, rest.rest()))
    }

    /// Reads the request after the header. Bytes after its last field are ignored, as Kafka does: librdkafka sends three
    /// when it asks for all topics.
    ///
    /// # Errors
    /// [`Error::Malformed`].
    pub fn body<R: Request>(&self, body: Bytes) -> Result<R, Error> {
        debug_assert_eq!(self.api, R::API, "the request is one of another API");
        let Self { api, version, .. } = *self;
        R::read(&mut Reader::of_request(body, version, api.is_flexible(version)))
            .map_err(|misread| Error::Malformed { api, version, misread })
    }
}

impl Output {
    /// Appends the response to a request with this version and number.
    pub fn response<R: Response>(&mut self, version: i16, correlation_id: i32, response: &R) {
        self.frame(version, R::API.is_flexible(version), |to| {
            correlation_id.write(to);
            // A client that does not know any version yet must be able to read it.
            if R::API != Api::ApiVersions {
                to.tags();
            }
            response.write(to);
        });
    }

    /// Appends a request, as a client would.
    pub fn request<R: Request>(&mut self, version: i16, correlation_id: i32, client_id: &str, request: &R) {
        self.frame(version, R::API.is_flexible(version), |to| {
            (R::API as i16).write(to);
            version.write(to);
            correlation_id.write(to);
            (client_id.len() as i16).write(to);
            to.bytes().extend_from_slice(client_id.as_bytes());
            to.tags();
            request.write(to);
        });
    }
}

/// Reads a response, as a client would, from a frame without its length field. Returns the number of the request, and the
/// response.
///
/// # Errors
/// [`Error::Malformed`].
pub fn read_response<R: Response>(version: i16, frame: Bytes) -> Result<(i32, R), Error> {
    let flexible = R::API.is_flexible(version) && R::API != Api::ApiVersions;
    let mut head = Reader::new(frame, version, flexible);
    let mut read = || {
        let correlation_id = head.field("correlation_id")?;
        head.tagged(|_, _| Ok(()))?;
        Ok(correlation_id)
    };
    let correlation_id = read().map_err(|misread| Error::Malformed { api: R::API, version, misread })?;
    let from = Reader::new(head.rest(), version, R::API.is_flexible(version));
    Ok((correlation_id, message(R::API, from)?))
}

/// Reads a message that uses all of the remaining bytes.
fn message<T: Field>(api: Api, mut from: Reader) -> Result<T, Error> {
    let version = from.version();
    let message = T::read(&mut from).and_then(|message| from.end().map(|()| message));
    message.map_err(|misread| Error::Malformed { api, version, misread })
}
