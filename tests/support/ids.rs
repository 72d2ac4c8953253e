//! Publishes records with ids and conditions. A record is written as `KEY=VALUE#ID`, where the key and the id are optional.

use caudal_proto::v1;
use tonic::Status;

use crate::access::{Grpc, TOPIC};
use crate::keys::get_request;

pub fn identified(text: &str) -> v1::Record {
    let (text, id) = text.split_once('#').map_or((text, None), |(text, id)| (text, Some(id.to_owned())));
    let (key, value) = text.split_once('=').map_or((None, text), |(key, value)| (Some(key), value));
    let key = key.map(|key| key.to_owned().into());
    v1::Record { key, value: (value != "NULL").then(|| value.to_owned().into()), id, ..Default::default() }
}

/// Records are separated by spaces.
pub fn publish_request(records: &str) -> v1::PublishRequest {
    let records = records.split(' ').map(identified).collect();
    v1::PublishRequest { topic: TOPIC.to_owned(), records, conditional: None }
}

/// The positions as `PARTITION:OFFSET`, with `*` after each duplicate.
pub fn positions_text(response: &v1::PublishResponse) -> String {
    let text = |it: &v1::RecordPosition| {
        format!("{}:{}{}", it.partition, it.offset, if it.duplicate { "*" } else { "" })
    };
    response.positions.iter().map(text).collect::<Vec<_>>().join(" ")
}

impl Grpc {
    /// Returns the [positions](positions_text).
    pub async fn publish_ids(&self, records: &str) -> Result<String, Status> {
        let response: v1::PublishResponse = self.ask("Publish", publish_request(records)).await?;
        assert!(response.ids_checked);
        Ok(positions_text(&response))
    }

    pub async fn publish_if(&self, version: &str, records: &str) -> Result<v1::PublishResponse, Status> {
        let v1::PublishRequest { topic, records, .. } = publish_request(records);
        let conditional = Some(v1::ConditionalWrite { topic, records, version: version.to_owned() });
        self.ask("Publish", v1::PublishRequest { conditional, ..Default::default() }).await
    }

    /// The value and the version of a key; both are empty if it has no record.
    pub async fn versioned(&self, key: &str) -> Result<(String, String), Status> {
        let mut response: v1::GetResponse = self.ask("Get", get_request(TOPIC, key)).await?;
        let latest = response.results.remove(0).latest.unwrap_or_default();
        let value = latest.record.and_then(|record| record.value).unwrap_or_default();
        Ok((String::from_utf8(value.to_vec()).unwrap(), latest.version))
    }
}
