//! The table of operations, with the permission that each needs on its topic.

use std::sync::Arc;

use caudal_broker_api::access::Operation as Permission;
use caudal_broker_api::errors::shown;
use caudal_broker_api::listener::{Method, Task};
use caudal_broker_api::topics::Topic;

use crate::error::{Kind, Result};
use crate::limits::PAGE_LIMIT;
use crate::stream::Streams;
use crate::wire::{Document, Writer};
use crate::{account, admin, consumers, describe, monitoring, names, put, read, subscribe, tags};

pub(crate) const SERVICE: &str = "Kinesis";

pub(crate) struct Operation {
    name: &'static str,
    pub(crate) needs: Permission,
    pub(crate) run: fn(Call) -> Task<Result<Reply>>,
}

macro_rules! operations {
    ($($name:ident $needs:ident $run:path;)*) => {
        pub(crate) static OPERATIONS: &[Operation] =
            &[$(Operation { name: stringify!($name), needs: Permission::$needs, run: |call| Box::pin($run(call)) }),*];
    };
}

operations! {
    PutRecords Write put::records;
    PutRecord Write put::record;
    GetRecords Read read::get_records;
    GetShardIterator Read read::get_iterator;
    SubscribeToShard Read subscribe::subscribe;
    CreateStream Create admin::create;
    DeleteStream Delete admin::delete;
    UpdateShardCount Alter admin::update_shard_count;
    IncreaseStreamRetentionPeriod AlterConfigs admin::increase_retention;
    DecreaseStreamRetentionPeriod AlterConfigs admin::decrease_retention;
    UpdateStreamMode AlterConfigs admin::update_mode;
    UpdateMaxRecordSize AlterConfigs admin::update_max_record_size;
    EnableEnhancedMonitoring AlterConfigs monitoring::enable;
    DisableEnhancedMonitoring AlterConfigs monitoring::disable;
    DescribeLimits Describe account::limits;
    DescribeAccountSettings Describe account::settings;
    DescribeStream Describe describe::stream;
    DescribeStreamSummary Describe describe::summary;
    ListStreams Describe describe::list_streams;
    ListShards Describe describe::list_shards;
    AddTagsToStream AlterConfigs tags::add;
    RemoveTagsFromStream AlterConfigs tags::remove;
    ListTagsForStream Describe tags::list;
    TagResource AlterConfigs tags::add;
    UntagResource AlterConfigs tags::remove;
    ListTagsForResource Describe tags::list;
    RegisterStreamConsumer Read consumers::register;
    DeregisterStreamConsumer Read consumers::deregister;
    DescribeStreamConsumer Describe consumers::describe;
    ListStreamConsumers Describe consumers::list;
}

impl Operation {
    pub(crate) fn is_put(&self) -> bool {
        self.needs == Permission::Write
    }
}

/// The methods whose requests are counted: one for each operation, and one for all that are not supported.
pub fn methods() -> Vec<Method> {
    let method = |name| Method {
        service: SERVICE.to_owned(),
        name: format!("kinesis.{name}"),
        is_stream: name == "SubscribeToShard",
    };
    OPERATIONS.iter().map(|operation| operation.name).chain(["other"]).map(method).collect()
}

/// The position of an operation in [`OPERATIONS`].
pub(crate) fn find(name: &str) -> Result<usize> {
    OPERATIONS.iter().position(|operation| operation.name == name).ok_or_else(|| {
        let (kind, advice) = match name {
            "SplitShard" => (Kind::InvalidArgument, "use UpdateShardCount to add shards"),
            "MergeShards" => (Kind::InvalidArgument, "the number of shards can only increase"),
            "StartStreamEncryption" | "StopStreamEncryption" => {
                (Kind::InvalidArgument, "encrypt the brokers' disks instead")
            }
            _ if name.ends_with("ResourcePolicy") => (Kind::InvalidArgument, "use ACLs instead"),
            _ => (Kind::UnknownOperation, "see docs/guides/kinesis.md for the supported operations"),
        };
        kind.error(format!("{} is not supported by Caudal: {advice}", shown(name)))
    })
}

/// An authenticated request.
pub(crate) struct Call {
    pub(crate) streams: Streams,
    pub(crate) request: Document,
    /// For the ARNs in the response.
    pub(crate) region: String,
}

impl Call {
    /// The topic of the stream that the request names.
    pub(crate) async fn topic(&self) -> Result<Arc<Topic>> {
        self.streams.topic(names::stream(&self.request)?).await
    }

    pub(crate) fn arn(&self, topic: &Topic) -> String {
        format!("arn:aws:kinesis:{}:000000000000:stream/{}", self.region, topic.name)
    }

    /// How many items to return: what this field requests, and at most `max`.
    pub(crate) fn limit(&self, field: &'static str, max: usize) -> Result<usize> {
        let requested = self.request.get(field).optional(|limit| limit.integer(PAGE_LIMIT))?;
        Ok(requested.map_or(max, |limit| max.min(limit as usize)))
    }

    pub(crate) fn writer(&self) -> Writer {
        Writer::new(self.request.encoding)
    }
}

/// A response, or the next message of an event stream.
pub(crate) struct Reply {
    pub(crate) bytes: Vec<u8>,
    pub(crate) next: Option<NextPart>,
}

/// Runs only when the client has read the previous part.
pub(crate) type NextPart = Task<Reply>;

impl From<Writer> for Reply {
    fn from(writer: Writer) -> Reply {
        Reply { bytes: writer.finish(), next: None }
    }
}
