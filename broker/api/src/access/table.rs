//! The right that each call of each listener needs. Checks take it from here, so this table is what holds.

use caudal_kafka::Api;

use crate::rights::Operation::{
    self, Alter, AlterConfigs, Create, Delete, Describe, DescribeConfigs, Read, Write,
};

const HEALTH: &str = "grpc.health.v1.Health";

/// What a call needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Needs {
    /// Neither TLS nor a user.
    Nothing,
    /// Any user.
    Login,
    /// The operation on each topic that it names. Lists leave the other topics out.
    Topic(Operation),
    /// The right to write some topic.
    Producer,
    /// The first operation on its group, and the second on each of its topics.
    Group(Operation, Operation),
    /// The operation on the cluster, whichever topics it names.
    Cluster(Operation),
    /// The same, also with `security.require=false`: a user or rule that a stranger made would outlast that setting.
    Access(Operation),
}

/// For the path of a gRPC method; `None` if there is no such method.
pub fn of_grpc(path: &str) -> Option<Needs> {
    let (service, method) = path.strip_prefix('/')?.split_once('/')?;
    Some(match method {
        "Check" if service == HEALTH => Needs::Nothing,
        // It would let strangers hold the places of requests.
        "Watch" if service == HEALTH => Needs::Login,
        "Authenticate" => Needs::Nothing,
        "DescribeCluster" | "ServerReflectionInfo" => Needs::Login,
        "Fetch" | "FetchStream" => Needs::Topic(Read),
        "Produce" | "ProduceStream" => Needs::Topic(Write),
        "InitProducer" => Needs::Producer,
        "GetMetadata" | "ListTopics" | "DescribeTopics" | "ListPartitions" | "ListOffsets" => {
            Needs::Topic(Describe)
        }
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
        "ListProblems" | "Scrub" => Needs::Cluster(Describe),
        "MovePartition" | "CancelMove" | "TransferLeader" | "DrainNode" | "RemoveNode"
        | "RecoverPartition" => Needs::Cluster(Alter),
        "ListUsers" | "ListRules" | "ExplainAccess" | "DescribeSecurity" => Needs::Access(Describe),
        "CreateUser" | "AlterUser" | "DeleteUser" | "AlterRules" => Needs::Access(Alter),
        _ => return None,
    })
}

/// For a request of Kafka's protocol; `None` if it is not offered.
pub fn of_kafka(api: Api) -> Option<Needs> {
    Some(match api {
        Api::ApiVersions | Api::SaslHandshake | Api::SaslAuthenticate => Needs::Nothing,
        Api::DescribeCluster => Needs::Login,
        Api::Fetch => Needs::Topic(Read),
        Api::Produce => Needs::Topic(Write),
        Api::InitProducerId => Needs::Producer,
        Api::Metadata | Api::ListOffsets | Api::OffsetForLeaderEpoch => Needs::Topic(Describe),
        Api::CreateTopics => Needs::Topic(Create),
        Api::CreatePartitions => Needs::Topic(Alter),
        Api::DeleteTopics | Api::DeleteRecords => Needs::Topic(Delete),
        Api::DescribeConfigs => Needs::Topic(DescribeConfigs),
        Api::AlterConfigs | Api::IncrementalAlterConfigs => Needs::Topic(AlterConfigs),
        Api::JoinGroup
        | Api::SyncGroup
        | Api::Heartbeat
        | Api::LeaveGroup
        | Api::ConsumerGroupHeartbeat
        | Api::OffsetCommit => Needs::Group(Read, Read),
        Api::FindCoordinator
        | Api::OffsetFetch
        | Api::ListGroups
        | Api::DescribeGroups
        | Api::ConsumerGroupDescribe => Needs::Group(Describe, Describe),
        Api::DeleteGroups | Api::OffsetDelete => Needs::Group(Delete, Read),
        Api::DescribeLogDirs | Api::DescribeQuorum | Api::ListPartitionReassignments => {
            Needs::Cluster(Describe)
        }
        Api::ListConfigResources => Needs::Cluster(DescribeConfigs),
        Api::ElectLeaders | Api::AlterPartitionReassignments => Needs::Cluster(Alter),
        Api::DescribeAcls | Api::DescribeClientQuotas | Api::DescribeUserScramCredentials => {
            Needs::Access(Describe)
        }
        Api::CreateAcls | Api::DeleteAcls | Api::AlterClientQuotas | Api::AlterUserScramCredentials => {
            Needs::Access(Alter)
        }
        _ => return None,
    })
}

/// For the path of an HTTP page; `None` if there is no such page.
pub fn of_http(path: &str) -> Option<Needs> {
    match path {
        "/healthz" | "/readyz" => Some(Needs::Nothing),
        "/metrics" => Some(Needs::Cluster(Describe)),
        _ => None,
    }
}
