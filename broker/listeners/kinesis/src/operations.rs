//! The table of operations, with the permission that each needs on its topic and the error types that it declares.

use std::sync::Arc;

use caudal_broker_api::access::Operation as Permission;
use caudal_broker_api::errors::shown;
use caudal_broker_api::listener::{Method, Task};
use caudal_broker_api::topics::Topic;
pub(crate) use caudal_broker_transport::{NextPart, Reply};

use crate::error::{Kind, Model, Result};
use crate::limits::PAGE_LIMIT;
use crate::stream::Streams;
use crate::wire::{Document, Writer};
use crate::{account, admin, consumers, describe, firehose, monitoring, names, put, read, subscribe, tags};

pub(crate) const SERVICE: &str = "Kinesis";

// The APIs, as they are named in signatures and metrics.
const KINESIS: &str = "kinesis";
const FIREHOSE: &str = "firehose";

pub(crate) struct Operation {
    pub(crate) api: &'static str,
    name: &'static str,
    pub(crate) needs: Permission,
    pub(crate) errors: Model,
    pub(crate) run: fn(Call) -> Task<Result<Reply>>,
}

macro_rules! operations {
    ($($api:ident $name:ident $needs:ident $errors:ident $run:path;)*) => {
        pub(crate) static OPERATIONS: &[Operation] = &[$(Operation {
            api: $api,
            name: stringify!($name),
            needs: Permission::$needs,
            errors: Model::$errors,
            run: |call| Box::pin($run(call)),
        }),*];
    };
}

operations! {
    KINESIS PutRecords Write Data put::records;
    KINESIS PutRecord Write Data put::record;
    KINESIS GetRecords Read Data read::get_records;
    KINESIS GetShardIterator Read Data read::get_iterator;
    KINESIS SubscribeToShard Read Control subscribe::subscribe;
    KINESIS CreateStream Create Control admin::create;
    KINESIS DeleteStream Delete Control admin::delete;
    KINESIS UpdateShardCount Alter Control admin::update_shard_count;
    KINESIS IncreaseStreamRetentionPeriod AlterConfigs Control admin::increase_retention;
    KINESIS DecreaseStreamRetentionPeriod AlterConfigs Control admin::decrease_retention;
    KINESIS UpdateStreamMode AlterConfigs Control admin::update_mode;
    KINESIS UpdateMaxRecordSize AlterConfigs Control admin::update_max_record_size;
    KINESIS EnableEnhancedMonitoring AlterConfigs Control monitoring::enable;
    KINESIS DisableEnhancedMonitoring AlterConfigs Control monitoring::disable;
    KINESIS DescribeLimits Describe Lookup account::limits;
    KINESIS DescribeAccountSettings Describe Lookup account::settings;
    KINESIS DescribeStream Describe Lookup describe::stream;
    KINESIS DescribeStreamSummary Describe Lookup describe::summary;
    KINESIS ListStreams Describe Lookup describe::list_streams;
    KINESIS ListShards Describe Control describe::list_shards;
    KINESIS AddTagsToStream AlterConfigs Control tags::add;
    KINESIS RemoveTagsFromStream AlterConfigs Control tags::remove;
    KINESIS ListTagsForStream Describe Lookup tags::list;
    KINESIS TagResource AlterConfigs Control tags::add;
    KINESIS UntagResource AlterConfigs Control tags::remove;
    KINESIS ListTagsForResource Describe Control tags::list;
    KINESIS RegisterStreamConsumer Read Control consumers::register;
    KINESIS DeregisterStreamConsumer Read Lookup consumers::deregister;
    KINESIS DescribeStreamConsumer Describe Lookup consumers::describe;
    KINESIS ListStreamConsumers Describe Control consumers::list;
    FIREHOSE PutRecordBatch Write FirehosePut firehose::put_batch;
    FIREHOSE PutRecord Write FirehosePut firehose::put_record;
    FIREHOSE DescribeDeliveryStream Describe FirehoseLookup firehose::describe;
    FIREHOSE ListDeliveryStreams Describe FirehoseLookup firehose::list;
}

impl Operation {
    pub(crate) fn is_put(&self) -> bool {
        self.needs == Permission::Write
    }
}

/// The methods whose requests are counted: one for each operation, and one for all that are not supported.
pub fn methods() -> Vec<Method> {
    let method = |(api, name)| Method {
        service: SERVICE.to_owned(),
        name: format!("{api}.{name}"),
        is_stream: name == "SubscribeToShard",
    };
    OPERATIONS
        .iter()
        .map(|operation| (operation.api, operation.name))
        .chain([(KINESIS, "other")])
        .map(method)
        .collect()
}

/// The error for a request to another service. It is also sent as XML, without escaping.
pub(crate) const NOT_KINESIS: &str = "this port of Caudal serves only Kinesis Data Streams and Firehose (expected POST / with \
    X-Amz-Target: Kinesis_20131202.OPERATION or Firehose_20150804.OPERATION); to reach S3 or another service under `caudal dev`, \
    pass --keep-env AWS_ENDPOINT_URL, and --keep-env for each variable of your region and credentials";

/// The position in [`OPERATIONS`] of the operation that an `X-Amz-Target` names.
pub(crate) fn find(target: &str) -> Result<usize> {
    let (api, name) = match target.split_once('.') {
        Some(("Kinesis_20131202", name)) => (KINESIS, name),
        Some(("Firehose_20150804", name)) => (FIREHOSE, name),
        _ => return Err(Kind::UnknownOperation.error(NOT_KINESIS)),
    };
    OPERATIONS.iter().position(|operation| operation.name == name && operation.api == api).ok_or_else(|| {
        let (kind, advice) = match name {
            "CreateDeliveryStream" | "UpdateDestination" => {
                (Kind::InvalidArgument, "create a topic, and deliver it with caudal-lake")
            }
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

impl From<Writer> for Reply {
    fn from(writer: Writer) -> Reply {
        Reply { bytes: writer.finish(), next: None }
    }
}
