//! The records of the registry's log. Keys are text, and values are Protobuf messages.

use caudal_proto::v1;
use prost::Message;

use crate::limits::ENTRY_BYTES;

/// `None` is a tombstone.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Record {
    Schema(i32, Option<SchemaValue>),
    Version(String, i32, Option<Version>),
    /// The empty subject stands for the registry.
    Settings(String, Option<v1::SchemaSettings>),
    /// The last record of every batch.
    Counter(Counter),
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct SchemaValue {
    #[prost(message, required, tag = "1")]
    pub(crate) definition: v1::SchemaDefinition,
    #[prost(bytes = "vec", tag = "2")]
    pub(crate) guid: Vec<u8>,
    /// Its text may not be in canonical form.
    #[prost(bool, tag = "3")]
    pub(crate) is_imported: bool,
}

#[derive(Clone, Copy, PartialEq, Message)]
pub(crate) struct Version {
    #[prost(int32, tag = "1")]
    pub(crate) id: i32,
    #[prost(bool, tag = "2")]
    pub(crate) deleted: bool,
}

#[derive(Clone, Copy, PartialEq, Message)]
pub(crate) struct Counter {
    #[prost(int32, tag = "1")]
    pub(crate) highest_id: i32,
    #[prost(bool, tag = "2")]
    pub(crate) following: bool,
}

pub(crate) fn schema_bytes(definition: &v1::SchemaDefinition) -> usize {
    ENTRY_BYTES + definition.encoded_len() + size_of_val(&definition.references[..])
}

impl Record {
    pub(crate) fn encode(&self) -> (String, Option<Vec<u8>>) {
        fn value(value: Option<&impl Message>) -> Option<Vec<u8>> {
            value.map(Message::encode_to_vec)
        }
        match self {
            Record::Schema(id, it) => (format!("schema/{id}"), value(it.as_ref())),
            Record::Version(subject, number, it) => {
                (format!("version/{number}/{subject}"), value(it.as_ref()))
            }
            Record::Settings(subject, it) => (format!("settings/{subject}"), value(it.as_ref())),
            Record::Counter(it) => ("counter/".to_owned(), value(Some(it))),
        }
    }

    pub(crate) fn decode(key: &[u8], bytes: Option<&[u8]>) -> Option<Record> {
        fn value<M: Message + Default>(bytes: Option<&[u8]>) -> Result<Option<M>, prost::DecodeError> {
            bytes.map(M::decode).transpose()
        }
        Some(match str::from_utf8(key).ok()?.split_once('/')? {
            ("schema", id) => Record::Schema(id.parse().ok()?, value(bytes).ok()?),
            ("version", place) => {
                let (number, subject) = place.split_once('/')?;
                Record::Version(subject.to_owned(), number.parse().ok()?, value(bytes).ok()?)
            }
            ("settings", subject) => Record::Settings(subject.to_owned(), value(bytes).ok()?),
            ("counter", "") => Record::Counter(value(bytes).ok()??),
            _ => return None,
        })
    }
}
