//! Why an import fails.

use caudal_proto::batch;

/// Why an import fails.
#[derive(Debug, Clone, thiserror::Error)]
pub enum Error {
    /// A call to the target cluster failed.
    #[error(transparent)]
    Client(#[from] caudal_client::Error),
    /// The topic exists and is writable, so it may have records of its own.
    #[error(
        "topic {topic} already exists in the target cluster and is not in import mode; it was not changed: \
         leave it out, or delete it first"
    )]
    Occupied {
        /// The topic.
        topic: String,
    },
    /// The topic is being imported from somewhere else.
    #[error(
        "topic {topic} is being imported from another source ({source_id}); it was not changed: \
         finish that import, or delete the topic first"
    )]
    OtherSource {
        /// The topic.
        topic: String,
        /// Its `import.source`.
        source_id: String,
    },
    /// A batch of the source is damaged or malformed.
    #[error("{topic}/{partition}: the source's batch at offset {offset} cannot be imported: {cause}")]
    Batch {
        /// The topic.
        topic: String,
        /// The partition.
        partition: i32,
        /// The first offset of the batch.
        offset: i64,
        /// What is wrong with it.
        cause: batch::Error,
    },
    /// One record is larger than any batch that a broker stores.
    #[error(
        "{topic}/{partition}: the record at offset {offset} has {bytes} bytes, and a batch can have at most 16 MiB: \
         leave this topic out, or delete the source's records up to that offset"
    )]
    RecordTooLarge {
        /// The topic.
        topic: String,
        /// The partition.
        partition: i32,
        /// The record's offset.
        offset: i64,
        /// Its size without compression.
        bytes: usize,
    },
    /// The target lost records that it had imported, in a `cluster recover`. They must be read from the source again.
    #[error(
        "{topic}/{partition}: the target's log was recovered and now ends at offset {end}: \
         run the command again to copy the rest"
    )]
    Rewound {
        /// The topic.
        topic: String,
        /// The partition.
        partition: i32,
        /// Where the import must continue.
        end: i64,
    },
}
