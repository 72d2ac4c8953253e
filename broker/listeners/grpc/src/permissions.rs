//! The permission that each gRPC method requires. The broker checks what this table says.

use caudal_broker_api::access::Needs;
use caudal_broker_api::access::Operation::{Alter, AlterConfigs, Create, Delete, Describe, Read, Write};

const HEALTH: &str = "grpc.health.v1.Health";

/// For the path of a gRPC method; `None` if there is no such method.
pub(crate) fn of(path: &str) -> Option<Needs> {
    let (service, method) = path.strip_prefix('/')?.split_once('/')?;
    Some(match method {
        "Check" if service == HEALTH => Needs::Nothing,
        // It would let strangers hold the places of requests.
        "Watch" if service == HEALTH => Needs::Login,
        "Authenticate" => Needs::Nothing,
        "DescribeCluster" | "ServerReflectionInfo" => Needs::Login,
        "Fetch" | "FetchStream" => Needs::Topic(Read),
        "Produce" | "ProduceStream" | "ProduceInTransaction" => Needs::Topic(Write),
        "InitProducer" => Needs::Producer,
        "GetMetadata" | "ListTopics" | "DescribeTopics" | "ListPartitions" | "ListOffsets" => {
            Needs::Topic(Describe)
        }
        // The broker leaves out the groups and the brokers that the caller may not describe, too.
        "GetStatistics" => Needs::Topic(Describe),
        "CreateTopics" => Needs::Topic(Create),
        "AddPartitions" => Needs::Topic(Alter),
        "DeleteTopics" | "TrimTopic" => Needs::Topic(Delete),
        "AlterTopics" => Needs::Topic(AlterConfigs),
        "ConsumerSession" | "ConsumerGroupHeartbeat" | "CommitOffsets" | "SeekGroup" => {
            Needs::Group(Read, Read)
        }
        "FindCoordinator" | "FetchOffsets" | "ListGroups" | "DescribeGroup" | "ExplainGroup" => {
            Needs::Group(Describe, Describe)
        }
        "DeleteGroups" | "DeleteOffsets" => Needs::Group(Delete, Read),
        // The broker checks the permission on the transactional id in addition to what this table says.
        "FindTransactionCoordinator"
        | "InitTransactions"
        | "EndTransaction"
        | "ListTransactions"
        | "DescribeTransaction" => Needs::Login,
        "CommitOffsetsInTransaction" => Needs::Group(Read, Read),
        "FetchStableOffsets" => Needs::Group(Describe, Describe),
        "AbortTransaction" => Needs::Cluster(Alter),
        // The broker checks the permission to alter the cluster in addition to these two.
        "Import" => Needs::Topic(Write),
        "ImportOffsets" => Needs::Group(Read, Read),
        "ListImports" => Needs::Topic(Describe),
        // A user who may change users can replace any password, too.
        "ExportCredentials" => Needs::Access(Alter),
        "ListProblems" | "Scrub" => Needs::Cluster(Describe),
        "MovePartition" | "CancelMove" | "TransferLeader" | "DrainNode" | "RemoveNode"
        | "RecoverPartition" | "SkipLostOffsets" => Needs::Cluster(Alter),
        "ListUsers" | "ListRules" | "ExplainAccess" | "DescribeSecurity" => Needs::Access(Describe),
        "CreateUser" | "AlterUser" | "DeleteUser" | "AlterRules" => Needs::Access(Alter),
        "AnnotateTopic" => Needs::Topic(AlterConfigs),
        "GetTopicAnnotations" => Needs::Topic(Describe),
        "ListUserKeys" => Needs::Access(Describe),
        "CreateUserKey" | "RevokeUserKey" => Needs::Access(Alter),
        // The broker checks the permissions on the queue and on its topics.
        "CreateQueue" | "AlterQueue" | "DeleteQueue" | "ListQueues" | "DescribeQueue" | "SeekQueue"
        | "Receive" | "Settle" | "CoordinateQueue" => Needs::Login,
        _ => return None,
    })
}
