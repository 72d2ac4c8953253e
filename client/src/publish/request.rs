//! Builds the request of a `Publish` call.

use bytes::Bytes;
use caudal_proto::v1;

use crate::error::{Error, ErrorKind};
use crate::record::{NewHeader, PublishRecord};

pub(super) struct Publication {
    pub(super) request: v1::PublishRequest,
    pub(super) records: usize,
    /// How many of the records have an id.
    pub(super) ids: usize,
}

impl Publication {
    /// With a version, the write is conditional. Returns `None` if there are no records.
    pub(super) fn new<'a>(
        records: impl Iterator<Item = PublishRecord<'a>>,
        version: Option<&str>,
    ) -> Result<Option<Publication>, Error> {
        let mut records = records.peekable();
        let Some(first) = records.peek() else { return Ok(None) };
        let topic = first.record.topic.to_owned();
        let records: Vec<v1::Record> =
            records.map(|record| encode(&topic, record)).collect::<Result<_, _>>()?;

        let count = records.len();
        let ids = records.iter().filter(|record| record.id.is_some()).count();
        let request = match version {
            Some(version) => {
                let write = v1::ConditionalWrite { topic, records, version: version.to_owned() };
                v1::PublishRequest { conditional: Some(write), ..Default::default() }
            }
            None => v1::PublishRequest { topic, records, conditional: None },
        };
        Ok(Some(Publication { request, records: count, ids }))
    }
}

fn encode(topic: &str, PublishRecord { record, id }: PublishRecord<'_>) -> Result<v1::Record, Error> {
    let invalid = |message: String| Err(Error::new(ErrorKind::Invalid, message));
    if record.topic.is_empty() {
        return invalid("the topic's name is empty".to_owned());
    }
    if record.topic != topic {
        return invalid(format!("cannot publish to {topic:?} and {:?} in one call", record.topic));
    }
    if let Some(partition) = record.partition {
        return invalid(format!(
            "cannot publish to partition {partition}: omit the partition, or use a producer"
        ));
    }

    let header = |header: &NewHeader<'_>| v1::RecordHeader {
        key: header.key.to_owned(),
        value: header.value.map(Bytes::copy_from_slice),
    };
    Ok(v1::Record {
        key: record.key.map(Bytes::copy_from_slice),
        value: record.value.map(Bytes::copy_from_slice),
        headers: record.headers.iter().map(header).collect(),
        timestamp_ms: record.timestamp_ms,
        id: id.map(str::to_owned),
    })
}
