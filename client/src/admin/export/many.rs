//! Opens the readers of many topics.

use std::sync::{Arc, Mutex};

use super::TopicExport;
use crate::admin::Admin;
use crate::clock;
use crate::config::TOPICS_PER_REQUEST;
use crate::error::Error;
use crate::metadata::Metadata;
use crate::offsets::by_name;
use crate::topic::TopicId;

impl Admin {
    /// Like [`Admin::export_from`] for each name and id, but finds the leaders of many topics with one request. A topic that
    /// does not exist fails when it is read.
    ///
    /// # Errors
    /// No broker could be reached.
    pub async fn export_from_each(&self, topics: &[(&str, TopicId)]) -> Result<Vec<TopicExport>, Error> {
        let mut exports = Vec::with_capacity(topics.len());
        for topics in topics.chunks(TOPICS_PER_REQUEST) {
            let references = topics.iter().map(|(name, _)| by_name(name)).collect();
            let response = self.client().get_metadata(references).await?;
            let mut metadata = Metadata::default();
            metadata.update(clock::now(), response);

            let leaders = Arc::new(Mutex::new(metadata));
            for &(name, id) in topics {
                exports.push(TopicExport { leaders: Arc::clone(&leaders), ..self.export_from(name, id) });
            }
        }
        Ok(exports)
    }
}
