//! The reports and the plan of `caudal cluster rebuild`, which operators copy between hosts (ADR 24).
//!
//! Encoded, each is a line that names its kind and version, a CRC-32, and a protobuf message.

use bytes::Bytes;
use caudal_broker_base::ids::{NodeId, Offset};
use caudal_broker_log::Voters;
use prost::Message;
use uuid::Uuid;

use crate::catalog::SnapshotError;
use crate::member::Member;

const REPORT: &str = "caudal rebuild report 1\n";
const PLAN: &str = "caudal rebuild plan 1\n";

/// The contents of one surviving data directory.
#[derive(Clone, PartialEq, Message)]
pub struct BrokerReport {
    #[prost(string, tag = "1")]
    pub cluster: String,
    #[prost(int32, tag = "2")]
    pub node: i32,
    #[prost(string, tag = "3")]
    pub node_uuid: String,
    /// Random. The new cluster id is derived from it, so that the same reports always give the same plan.
    #[prost(bytes = "vec", tag = "4")]
    pub nonce: Vec<u8>,
    #[prost(int64, tag = "5")]
    pub time_ms: i64,
    /// Absent if the broker has no usable metadata.
    #[prost(message, optional, tag = "6")]
    pub control: Option<LogReport>,
    /// A snapshot of the catalog after all entries of `control`. Those that are not known to be committed may have been acknowledged.
    #[prost(bytes = "bytes", tag = "7")]
    pub catalog: Bytes,
    /// The other partitions.
    #[prost(message, repeated, tag = "8")]
    pub logs: Vec<LogReport>,
}

/// One replica in a data directory.
#[derive(Clone, PartialEq, Message)]
pub struct LogReport {
    #[prost(bytes = "vec", tag = "1")]
    pub topic_id: Vec<u8>,
    #[prost(int32, tag = "2")]
    pub partition: i32,
    #[prost(uint64, tag = "3")]
    pub replica: u64,
    /// The broker has deleted this replica, and never creates it again.
    #[prost(bool, tag = "4")]
    pub removed: bool,
    /// It has lost no synced entries, so it may vote.
    #[prost(bool, tag = "5")]
    pub intact: bool,
    #[prost(uint64, tag = "6")]
    pub last_term: u64,
    /// 0 if it has no readable log.
    #[prost(uint64, tag = "7")]
    pub last_index: u64,
    #[prost(int64, tag = "8")]
    pub next_offset: i64,
    #[prost(int64, tag = "9")]
    pub append_time: i64,
    #[prost(message, required, tag = "10")]
    pub voters: Voters,
    /// The encoded head of a tiered log.
    #[prost(bytes = "bytes", tag = "11")]
    pub head: Bytes,
}

impl LogReport {
    /// The greater position is the newer log, as in a Raft election.
    pub fn position(&self) -> (u64, u64) {
        (self.last_term, self.last_index)
    }
}

/// What every survivor writes to its data directory.
#[derive(Clone, PartialEq, Message)]
pub struct RebuildPlan {
    #[prost(string, tag = "1")]
    pub old_cluster: String,
    #[prost(string, tag = "2")]
    pub new_cluster: String,
    /// The control log from which the catalog was taken.
    #[prost(message, required, tag = "3")]
    pub source: LogReport,
    /// A snapshot of the new catalog. Its brokers are the survivors, and the lost ones, which are being removed.
    #[prost(bytes = "bytes", tag = "4")]
    pub catalog: Bytes,
}

/// The effects of a plan, for the operator.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RebuildSummary {
    /// The broker with the newest metadata.
    pub source: NodeId,
    pub survivors: Vec<Member>,
    pub lost: Vec<Member>,
    /// Topics that have logs, but are missing from the metadata.
    pub unnamed_topics: Vec<String>,
    pub without_quorum: Vec<PartitionWithoutQuorum>,
    pub redirected: Vec<RedirectedMove>,
}

/// A partition that will need `caudal cluster recover`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartitionWithoutQuorum {
    pub topic: String,
    pub partition: i32,
    /// The broker with the newest log, and the end of that log; `None` if no log has survived.
    pub newest: Option<(NodeId, Offset)>,
}

/// A partition that was moving to a lost broker, and its new target.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RedirectedMove {
    pub topic: String,
    pub partition: i32,
    pub to: Vec<NodeId>,
}

/// Why no plan can be created or read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PlanError {
    #[error(
        "this is not a rebuild {kind} of this release: pass the file that `caudal cluster rebuild {command}` wrote"
    )]
    OtherFile { kind: &'static str, command: &'static str },
    #[error("the file is truncated or corrupt: copy it again")]
    Corrupt,
    #[error("the reports are from different clusters ({first} and {second}): pass only those of one cluster")]
    OtherCluster { first: String, second: String },
    #[error("there are several reports of node {node}: pass only the latest one")]
    Duplicate { node: NodeId },
    #[error(
        "none of these brokers has readable cluster metadata: add the report of another broker, or restore a backup \
         into a new cluster"
    )]
    NoMetadata,
    #[error(
        "node {node} is not a member of the cluster according to the newest surviving metadata: leave its report out"
    )]
    NotAMember { node: NodeId },
    #[error(
        "these brokers have a quorum of the control partition, so the cluster needs no rebuild: start them, and use \
         `caudal cluster recover` for partitions without a leader"
    )]
    QuorumIntact,
    #[error(transparent)]
    Catalog(#[from] SnapshotError),
}

impl BrokerReport {
    pub fn to_bytes(&self) -> Vec<u8> {
        seal(REPORT, self)
    }

    /// # Errors
    /// `OtherFile` or `Corrupt`.
    pub fn from_bytes(bytes: &[u8]) -> Result<BrokerReport, PlanError> {
        let other = PlanError::OtherFile { kind: "report", command: "inspect" };
        unseal(bytes.strip_prefix(REPORT.as_bytes()).ok_or(other)?)
    }
}

impl RebuildPlan {
    pub fn to_bytes(&self) -> Vec<u8> {
        seal(PLAN, self)
    }

    /// # Errors
    /// `OtherFile` or `Corrupt`.
    pub fn from_bytes(bytes: &[u8]) -> Result<RebuildPlan, PlanError> {
        let other = PlanError::OtherFile { kind: "plan", command: "plan" };
        unseal(bytes.strip_prefix(PLAN.as_bytes()).ok_or(other)?)
    }
}

/// The id of the cluster that is rebuilt from these reports, in any order.
pub(crate) fn new_cluster_id(reports: &[BrokerReport]) -> Uuid {
    let nonces = reports.iter().filter_map(|report| Uuid::from_slice(&report.nonce).ok());
    let sum = nonces.fold(0_u128, |sum, nonce| sum.wrapping_add(nonce.as_u128()));
    uuid::Builder::from_random_bytes(sum.to_be_bytes()).into_uuid()
}

fn seal(kind: &str, message: &impl Message) -> Vec<u8> {
    let body = message.encode_to_vec();
    [kind.as_bytes(), &crc32fast::hash(&body).to_le_bytes(), &body].concat()
}

fn unseal<M: Message + Default>(bytes: &[u8]) -> Result<M, PlanError> {
    let intact = bytes.split_first_chunk().filter(|(sum, body)| **sum == crc32fast::hash(body).to_le_bytes());
    intact.and_then(|(_, body)| M::decode(body).ok()).ok_or(PlanError::Corrupt)
}
