//! The annotations of topics: named values, such as Pub/Sub labels, that do not affect records.

use std::collections::BTreeMap;

use caudal_proto::{methods, v1 as wire};

use super::Admin;
use crate::error::Error;

impl Admin {
    /// The annotations of all topics that have any and that the caller may describe, by topic name.
    ///
    /// # Errors
    /// The call failed.
    pub async fn topic_annotations(&self) -> Result<BTreeMap<String, BTreeMap<String, String>>, Error> {
        let request = wire::GetTopicAnnotationsRequest::default();
        let annotated = self.client().call(methods::GET_TOPIC_ANNOTATIONS, request).await?.topics;
        Ok(annotated.into_iter().map(|topic| (topic.name, topic.annotations.into_iter().collect())).collect())
    }

    /// Sets these annotations of a topic, and keeps its others. An empty value removes an annotation.
    ///
    /// # Errors
    /// `NotFound`, `Denied`; `Invalid` if a size limit is exceeded; or the call failed.
    pub async fn annotate_topic(
        &self,
        name: &str,
        annotations: &BTreeMap<String, String>,
    ) -> Result<(), Error> {
        let set = annotations.clone().into_iter().collect();
        let request = wire::AnnotateTopicRequest { name: name.to_owned(), set, ..Default::default() };
        self.client().call(methods::ANNOTATE_TOPIC, request).await.map(drop)
    }
}
