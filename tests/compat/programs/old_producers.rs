//! A Kafka producer that knows only Produce 0 to 2, and sends its requests without asking for the broker's versions.

use std::io::{Read, Write};
use std::net::TcpStream;

use caudal_harness::Fixture;
use caudal_harness::wait::PATIENCE;

const TIMESTAMP_MS: i64 = 1_700_000_000_000;

/// The bytes after their length, which has 32 bits.
fn sized(bytes: &[u8]) -> Vec<u8> {
    [&(bytes.len() as i32).to_be_bytes(), bytes].concat()
}

/// A message set with one uncompressed message. Format v1 adds the timestamp.
fn message_set(format: u8, value: &str) -> Vec<u8> {
    let mut message = vec![format, 0];
    if format == 1 {
        message.extend(TIMESTAMP_MS.to_be_bytes());
    }
    message.extend(sized(b"key"));
    message.extend(sized(value.as_bytes()));

    let checked = [crc32fast::hash(&message).to_be_bytes().as_slice(), &message].concat();
    [0_i64.to_be_bytes().as_slice(), &sized(&checked)].concat()
}

/// A request for partition 0 of `logs`, with the correlation id 7 and `acks=-1`.
fn request(version: i16, set: &[u8]) -> Vec<u8> {
    let mut request = vec![0, 0];
    request.extend(version.to_be_bytes());
    request.extend(b"\0\0\0\x07\0\x05nginx");
    request.extend((-1_i16).to_be_bytes());
    request.extend(120_000_i32.to_be_bytes());
    request.extend(b"\0\0\0\x01\0\x04logs\0\0\0\x01\0\0\0\0");
    request.extend(sized(set));
    sized(&request)
}

/// The response without an error. Version 1 adds the throttle time, and version 2 the append time before it.
fn response(version: i16, offset: i64) -> Vec<u8> {
    let mut response = b"\0\0\0\x07\0\0\0\x01\0\x04logs\0\0\0\x01\0\0\0\0\0\0".to_vec();
    response.extend(offset.to_be_bytes());
    if version >= 2 {
        response.extend((-1_i64).to_be_bytes());
    }
    if version >= 1 {
        response.extend(0_i32.to_be_bytes());
    }
    sized(&response)
}

#[test]
fn message_sets_are_stored_and_confirmed_in_the_version_of_their_request() {
    let broker = Fixture::new().listener("kafka").topic("logs -c retention.ms=-1").broker();
    let mut stream = TcpStream::connect(broker.ready("kafka").unwrap()).unwrap();
    stream.set_read_timeout(Some(PATIENCE)).unwrap();
    for (version, format) in [(0, 0), (1, 0), (2, 1)] {
        stream.write_all(&request(version, &message_set(format, &format!("v{version}")))).unwrap();
        let expected = response(version, version.into());
        let mut found = vec![0; expected.len()];
        stream.read_exact(&mut found).unwrap();
        assert_eq!(found, expected, "version {version}");
    }

    assert_eq!(broker.ok("consume logs -e -f %k=%v,"), "key=v0,key=v1,key=v2,");
    assert_eq!(broker.ok("consume logs -o 2 -e -f %d"), TIMESTAMP_MS.to_string());
}
