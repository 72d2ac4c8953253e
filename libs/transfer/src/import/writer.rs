//! Sends batches to a topic in import mode, and turns on its ids before the first batch that has any.
//!
//! The source's settings cannot decide that: its first id may arrive after they were read.

use std::sync::Arc;

use bytes::Bytes;
use caudal_client::administration::storage::{ImportedLog, TopicImport};
use caudal_client::administration::topics::TopicAlteration;
use caudal_client::{Client, Error};
use caudal_proto::batch::Header;
use tokio::sync::OnceCell;

use crate::ids;

/// Shared by the importers of a topic.
#[derive(Debug, Clone)]
pub(super) struct TopicWriter {
    client: Client,
    pub(super) topic: Arc<str>,
    pub(super) import: TopicImport,
    ids_enabled: Arc<OnceCell<()>>,
}

impl TopicWriter {
    pub(super) async fn open(client: &Client, topic: &str, source: &str) -> Result<TopicWriter, Error> {
        let import = client.admin().import_into(topic, source).await?;
        Ok(TopicWriter { client: client.clone(), topic: topic.into(), import, ids_enabled: Arc::default() })
    }

    pub(super) async fn append(
        &self,
        partition: i32,
        expected_end: i64,
        batches: &[Bytes],
    ) -> Result<ImportedLog, Error> {
        if batches.iter().any(|batch| Header::parse(batch).is_ok_and(|header| header.has_ids())) {
            self.ids_enabled.get_or_try_init(|| self.enable_ids()).await?;
        }
        self.import.append(partition, expected_end, batches).await
    }

    async fn enable_ids(&self) -> Result<(), Error> {
        let mut alteration = TopicAlteration::new(&*self.topic);
        alteration.set.insert(ids::SINCE.to_owned(), ids::ALWAYS.to_owned());
        let results = self.client.admin().alter_topics(vec![alteration], false).await?;
        results.into_iter().try_for_each(|(_, result)| result.map(drop))
    }
}
