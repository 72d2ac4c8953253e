//! HTTP/2 by hand: requests that no client library would send, and answers that nobody takes.

use std::io::{Read, Write};
use std::net::TcpStream;

use caudal_harness::wait::PATIENCE;

/// What a client says first.
pub const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

/// The largest frame that the broker takes.
const FRAME_BYTES_MAX: usize = 1 << 20;

const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const CANCEL: u32 = 8;
const ACK: u8 = 1;
const END_STREAM: u8 = 1;
const END_HEADERS: u8 = 4;

/// What is said on one connection.
pub struct Said {
    bytes: Vec<u8>,
    streams: u32,
}

impl Said {
    /// What follows the first words, in which both say their settings.
    pub fn hello() -> Said {
        let mut said = Said { bytes: Vec::new(), streams: 0 };
        said.frame(SETTINGS, ACK, 0, &[]);
        said
    }

    /// Calls a method, and says no more. The stream's number.
    pub fn call(&mut self, path: &str) -> u32 {
        let text = |text: &str| [&[u8::try_from(text.len()).unwrap()], text.as_bytes()].concat();
        let fields = [
            (":method", "POST"),
            (":scheme", "http"),
            (":path", path),
            (":authority", "x"),
            ("content-type", "application/grpc"),
            ("te", "trailers"),
        ];
        let fields = fields.iter().flat_map(|(name, value)| [vec![0], text(name), text(value)].concat());
        let stream = 2 * self.streams + 1;
        self.streams += 1;
        self.frame(HEADERS, END_HEADERS, stream, &fields.collect::<Vec<_>>());
        stream
    }

    /// Calls a method with a whole message.
    pub fn ask(&mut self, path: &str, message: &[u8]) {
        let stream = self.call(path);
        self.frame(DATA, END_STREAM, stream, &prefixed(message.len(), message));
    }

    /// Calls a method with the first bytes of a message that is longer.
    pub fn begin(&mut self, path: &str, message_bytes: usize, begun: &[u8]) {
        let stream = self.call(path);
        for part in prefixed(message_bytes, begun).chunks(FRAME_BYTES_MAX) {
            self.frame(DATA, 0, stream, part);
        }
    }

    /// Calls a method, and cancels the call at once.
    pub fn cancel(&mut self, path: &str) {
        let stream = self.call(path);
        self.frame(RST_STREAM, 0, stream, &CANCEL.to_be_bytes());
    }

    /// Says it to a broker. Returns whether the last call gets a response before the connection is closed.
    pub fn is_answered_by(&self, address: &str) -> bool {
        let mut connection = TcpStream::connect(address).unwrap();
        connection.set_read_timeout(Some(PATIENCE)).unwrap();
        connection.write_all(&self.with_preface()).unwrap();

        let last = 2 * self.streams - 1;
        let mut head = [0; 9];
        while connection.read_exact(&mut head).is_ok() {
            if head[3] == HEADERS && head[5..] == last.to_be_bytes() {
                return true;
            }
            let length = u32::from_be_bytes([0, head[0], head[1], head[2]]);
            if connection.read_exact(&mut vec![0; length as usize]).is_err() {
                break;
            }
        }
        false
    }

    fn frame(&mut self, kind: u8, flags: u8, stream: u32, payload: &[u8]) {
        let length = u32::try_from(payload.len()).unwrap().to_be_bytes();
        self.bytes.extend([&length[1..], &[kind, flags], &stream.to_be_bytes()[..], payload].concat());
    }

    /// All bytes of the connection, for a client that does not wait for the broker's settings.
    pub fn with_preface(&self) -> Vec<u8> {
        [PREFACE, &[0, 0, 0, SETTINGS, 0, 0, 0, 0, 0], &self.bytes].concat()
    }

    /// Says it to a broker, as far as that listens, and reads no answer.
    pub fn to(&self, address: &str) -> TcpStream {
        let mut connection = TcpStream::connect(address).unwrap();
        connection.set_read_timeout(Some(PATIENCE)).unwrap();
        connection.set_write_timeout(Some(PATIENCE)).unwrap();
        connection.write_all(&[PREFACE, &[0, 0, 0, SETTINGS, 0, 0, 0, 0, 0]].concat()).unwrap();
        // The broker's settings: before them a stream takes little.
        connection.read_exact(&mut [0; 9]).unwrap();
        // It may be closed before all is written.
        let _closed = connection.write_all(&self.bytes);
        connection
    }
}

fn prefixed(length: usize, message: &[u8]) -> Vec<u8> {
    [&[0], &u32::try_from(length).unwrap().to_be_bytes()[..], message].concat()
}
