//! Unpacks an aggregate of the Kinesis Producer Library: a magic number, a protobuf message, and the message's MD5 digest.
//!
//! A generated decoder would allocate all records before their number can be checked.

use std::ops::Range;

use crate::hash_space::hash;

const MAGIC: [u8; 4] = [0xf3, 0x89, 0x9a, 0xc2];

/// The positions of a record's key and data in a buffer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Record {
    pub(crate) key: Range<usize>,
    pub(crate) data: Range<usize>,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Unpacked {
    Records(Vec<Record>),
    TooMany,
}

/// Unpacks the end of `buffer`, from `start`. `None` unless it is a valid aggregate with at least one record.
pub(crate) fn unpack(buffer: &[u8], start: usize, records_max: usize) -> Option<Unpacked> {
    let (message, digest) = buffer[start..].strip_prefix(&MAGIC)?.split_last_chunk()?;
    if hash(message) != u128::from_be_bytes(*digest) {
        return None;
    }
    let mut rest = start + MAGIC.len()..buffer.len() - digest.len();
    let (mut keys, mut records) = (Vec::new(), Vec::new());
    while !rest.is_empty() {
        match field(buffer, &mut rest)? {
            (1, Value::Bytes(key)) => keys.push(key),
            (3, Value::Bytes(record)) => records.push(record),
            _ => {}
        }
        if keys.len().max(records.len()) > records_max {
            return Some(Unpacked::TooMany);
        }
    }
    let records: Vec<_> = records.into_iter().map(|at| record(buffer, at, &keys)).collect::<Option<_>>()?;
    (!records.is_empty()).then_some(Unpacked::Records(records))
}

fn record(buffer: &[u8], mut rest: Range<usize>, keys: &[Range<usize>]) -> Option<Record> {
    let (mut key, mut data) = (None, None);
    while !rest.is_empty() {
        match field(buffer, &mut rest)? {
            (1, Value::Number(index)) => key = keys.get(index).cloned(),
            (3, Value::Bytes(bytes)) => data = Some(bytes),
            _ => {}
        }
    }
    Some(Record { key: key?, data: data? })
}

/// The wire types that aggregates use.
enum Value {
    Number(usize),
    Bytes(Range<usize>),
}

/// Takes the next field, and returns its number and value.
fn field(buffer: &[u8], rest: &mut Range<usize>) -> Option<(usize, Value)> {
    let mut bytes = &buffer[rest.clone()];
    let mut varint = || prost::decode_length_delimiter(&mut bytes).ok();
    let (tag, number) = (varint()?, varint()?);
    rest.start = rest.end - bytes.len();
    match tag & 7 {
        0 => Some((tag >> 3, Value::Number(number))),
        2 if number <= bytes.len() => {
            rest.start += number;
            Some((tag >> 3, Value::Bytes(rest.start - number..rest.start)))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;
    use prost::Message;

    use super::*;

    #[derive(Message)]
    struct Aggregate {
        #[prost(string, repeated, tag = 1)]
        keys: Vec<String>,
        #[prost(string, repeated, tag = 2)]
        hash_keys: Vec<String>,
        #[prost(message, repeated, tag = 3)]
        records: Vec<Part>,
    }

    #[derive(Message)]
    struct Part {
        #[prost(uint64, required, tag = 1)]
        key: u64,
        #[prost(bytes, required, tag = 3)]
        data: Vec<u8>,
    }

    fn sealed(message: &[u8]) -> Vec<u8> {
        [b"key", &MAGIC[..], message, &hash(message).to_be_bytes()].concat()
    }

    proptest! {
        #![proptest_config(crate::seeded())]

        #[test]
        fn only_intact_aggregates_are_unpacked(
            keys: [String; 3],
            parts in vec((0..3_usize, vec(any::<u8>(), 0..140)), 1..6),
            at: proptest::sample::Index,
            flip in 1..=255_u8,
        ) {
            let records = parts.iter().map(|(key, data)| Part { key: *key as u64, data: data.clone() }).collect();
            let mut message = Aggregate { keys: keys.to_vec(), hash_keys: vec!["1".into()], records }.encode_to_vec();
            let mut buffer = sealed(&message);
            let Some(Unpacked::Records(records)) = unpack(&buffer, 3, 9) else { panic!("not unpacked") };
            let read = records.into_iter().map(|record| (&buffer[record.key], &buffer[record.data]));
            prop_assert!(read.eq(parts.iter().map(|(key, data)| (keys[*key].as_bytes(), &data[..]))));
            prop_assert_eq!(unpack(&buffer, 3, parts.len() - 1), Some(Unpacked::TooMany));
            *at.get_mut(&mut buffer[3..]) ^= flip;
            prop_assert_eq!(unpack(&buffer, 3, 9), None);
            *at.get_mut(&mut message) ^= flip;
            if let Some(Unpacked::Records(records)) = unpack(&sealed(&message), 3, 9) {
                prop_assert!(records.iter().all(|record| record.key.end.max(record.data.end) <= 7 + message.len()));
            }
        }
    }
}
