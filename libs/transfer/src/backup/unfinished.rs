//! Finds the topics whose restore has begun but not finished. Consumers can read them, although they lack records.

use caudal_client::Admin;
use caudal_client::administration::storage::IMPORT_SOURCE;

use super::limits::ITEMS_PER_REQUEST;
use super::restore::{SOURCE_PREFIX, resume};

/// A topic that a restore has created, and has not made writable yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnfinishedRestore {
    /// Its name.
    pub topic: String,
    /// The flags with which `caudal backup restore` continues.
    pub resume: String,
}

/// The topics whose restore is running or was interrupted, among those whose settings the user may describe.
///
/// # Errors
/// A whole request failed.
pub async fn unfinished_restores(admin: &Admin) -> Result<Vec<UnfinishedRestore>, caudal_client::Error> {
    let mut found = Vec::new();
    for topics in admin.list_topics(false).await?.chunks(ITEMS_PER_REQUEST) {
        let names: Vec<&str> = topics.iter().map(|topic| topic.name.as_str()).collect();
        // A topic may have been deleted since it was listed.
        for topic in admin.describe_topics(&names).await?.into_iter().filter_map(|(_, topic)| topic.ok()) {
            let source = topic.configs.iter().find(|config| config.key == IMPORT_SOURCE);
            if let Some(source) = source.filter(|source| source.value.starts_with(SOURCE_PREFIX)) {
                found.push(UnfinishedRestore { topic: topic.name, resume: resume(&source.value) });
            }
        }
    }
    Ok(found)
}
