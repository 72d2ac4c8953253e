//! Administration of a cluster: its brokers, and where its partitions are.

use caudal_proto::rpc::Method;
use caudal_proto::{methods, v1 as wire};
use prost::Message;

use crate::admin::{Admin, Demotion, FormatLevel, MoveOptions, RunMode};
use crate::error::{Error, ErrorKind};

/// A cluster, as one of its brokers sees it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ClusterDescription {
    /// Its id.
    pub cluster_id: String,
    /// The controller: the leader of the control partition, if there is one.
    pub control_leader: Option<i32>,
    /// The broker that responded.
    pub node_id: i32,
    /// Its brokers, by number.
    pub nodes: Vec<NodeState>,
    /// Its format level.
    pub format_level: FormatLevel,
}

/// A broker of a cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct NodeState {
    /// Its node id.
    pub node_id: i32,
    /// HOST:PORT of its gRPC listener; empty until the broker has reported it.
    pub address: String,
    /// HOST:PORT of its peer listener.
    pub peer_address: String,
    /// The location of its machine; empty if it is not configured.
    pub rack: String,
    /// Whether the broker that responded can reach it.
    pub up: bool,
    /// It hands its leaderships to other brokers, and gets no new replicas.
    pub draining: bool,
    /// Its replicas move to other brokers, and then it is removed.
    pub removing: bool,
    /// The number of partitions that it leads.
    pub leaders: u32,
    /// Replicas that it has.
    pub replicas: u32,
    /// Its `node.name`.
    pub name: Option<String>,
    /// The new broker that has its peer address or name, and takes over its replicas.
    pub replaced_by: Option<i32>,
    /// The newest format level that it supported when it last ran.
    pub supported_format_level: Option<u32>,
    /// Why it is demoted, if it is.
    pub demotion: Option<Demotion>,
}

/// A problem that a broker has found on itself.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Problem {
    /// The broker.
    pub node_id: i32,
    /// The kind of problem, for scripts: `disk-full`. New kinds may be added.
    pub kind: String,
    /// What has the problem: a directory, or a partition. Empty if it is the broker itself.
    pub subject: String,
    /// The problem, its effect and what can be done, for people.
    pub text: String,
}

/// What all reachable brokers report about themselves, from one request.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ProblemReport {
    /// As [`Admin::problems`].
    pub problems: Vec<Problem>,
    /// As [`Admin::warnings`].
    pub warnings: Vec<Problem>,
    /// Replicas that are not known to be healthy yet: `behind` if one has not caught up since it was opened, and `damaged` if its
    /// repair has no verdict. They are normal for a moment, for example in a new topic.
    pub pending: Vec<Problem>,
}

fn problem(wire::Problem { node_id, kind, subject, text }: wire::Problem) -> Problem {
    Problem { node_id, kind, subject, text }
}

/// How much of its disk a broker has read in search of damage.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct NodeScrub {
    /// The broker.
    pub node_id: i32,
    /// It is reading now. Brokers do this regularly on their own.
    pub runs: bool,
    /// It was started by a request.
    pub asked: bool,
    /// How many bytes this run has read; if none is in progress, the last one.
    pub bytes_read: u64,
    /// About how many bytes there are to read.
    pub bytes_total: u64,
    /// How many damaged regions were found. [`Admin::problem_report`] lists those that are not repaired yet.
    pub damaged: u64,
    /// Why this broker's progress is unknown, or why it could not verify every log; empty otherwise.
    pub error: String,
}

impl Admin {
    /// The cluster and its brokers, as one of them sees it.
    ///
    /// # Errors
    /// The call failed.
    pub async fn describe_cluster(&self) -> Result<ClusterDescription, Error> {
        let call = self.client().call(methods::DESCRIBE_CLUSTER, wire::DescribeClusterRequest {});
        let answer = call.await?;
        Ok(ClusterDescription {
            format_level: FormatLevel {
                active: answer.format_level,
                supported: answer.supported_format_level,
            },
            cluster_id: answer.cluster_id,
            control_leader: answer.control_leader,
            node_id: answer.node_id,
            nodes: answer.nodes.into_iter().map(node_state).collect(),
        })
    }

    /// Calls the broker at `address`, or else any broker.
    pub(super) async fn call_broker<Q: Message + 'static, R: Message + Default>(
        &self,
        address: Option<&str>,
        method: Method<Q, R>,
        request: Q,
    ) -> Result<R, Error> {
        let client = self.client();
        let Some(address) = address else { return client.call(method, request).await };
        let limit = client.config().request_timeout;
        let call =
            async { client.call_at(address, client.connection(address).await?, method, request).await };
        let late = |_| Error::new(ErrorKind::TimedOut, format!("{address} did not respond within {limit:?}"));
        tokio::time::timeout(limit, call).await.map_err(late)?
    }

    /// The problems that all reachable brokers have found on themselves.
    ///
    /// # Errors
    /// The call failed.
    pub async fn problems(&self) -> Result<Vec<Problem>, Error> {
        Ok(self.problem_report().await?.problems)
    }

    /// Conditions that need attention but do not make the cluster unhealthy, such as `budget-nearly-full`.
    ///
    /// # Errors
    /// As for [`Admin::problems`].
    pub async fn warnings(&self) -> Result<Vec<Problem>, Error> {
        Ok(self.problem_report().await?.warnings)
    }

    /// The problems, the warnings, and the replicas whose state is not known yet.
    ///
    /// # Errors
    /// As for [`Admin::problems`].
    pub async fn problem_report(&self) -> Result<ProblemReport, Error> {
        let call = self.client().call(methods::LIST_PROBLEMS, wire::ListProblemsRequest { own: false });
        let response = call.await?;
        let convert = |list: Vec<wire::Problem>| list.into_iter().map(problem).collect();
        Ok(ProblemReport {
            problems: convert(response.problems),
            warnings: convert(response.warnings),
            pending: convert(response.pending),
        })
    }

    /// Makes each broker read its disk in search of damage, unless an earlier request is still in progress.
    ///
    /// # Errors
    /// The call failed.
    pub async fn start_scrub(&self) -> Result<Vec<NodeScrub>, Error> {
        self.call_scrub(wire::ScrubRequest { begin: true, own: false }).await
    }

    /// The progress of each broker's scrub.
    ///
    /// # Errors
    /// The call failed.
    pub async fn scrub_status(&self) -> Result<Vec<NodeScrub>, Error> {
        self.call_scrub(wire::ScrubRequest::default()).await
    }

    async fn call_scrub(&self, request: wire::ScrubRequest) -> Result<Vec<NodeScrub>, Error> {
        let call = self.client().call(methods::SCRUB, request);
        let nodes = call.await?.nodes.into_iter().map(|node| NodeScrub {
            node_id: node.node_id,
            runs: node.runs,
            asked: node.asked,
            bytes_read: node.bytes_read,
            bytes_total: node.bytes_total,
            damaged: node.damaged,
            error: node.error,
        });
        Ok(nodes.collect())
    }

    /// Starts to move a partition's replicas to these brokers; the first is the preferred leader. Unless the move has a
    /// [rate](MoveOptions::at_rate), it pins the partition: see [`Admin::pin_partitions`].
    ///
    /// # Errors
    /// `NotFound` or `Invalid`; `UnknownOutcome` if the broker was lost during the call.
    pub async fn move_partition(
        &self,
        topic: &str,
        partition: i32,
        to: &[i32],
        options: impl Into<MoveOptions>,
    ) -> Result<(), Error> {
        let MoveOptions { mode, bytes_per_second } = options.into();
        let request = wire::MovePartitionRequest {
            topic: topic.to_owned(),
            partition,
            to: to.to_vec(),
            validate_only: mode == RunMode::ValidateOnly,
            bytes_per_second,
            ..Default::default()
        };
        self.client().call(methods::MOVE_PARTITION, request).await.map(drop)
    }

    /// Cancels a move: the partition's replicas go back to where they were.
    ///
    /// # Errors
    /// `NotFound`; `Invalid` if the partition does not move.
    pub async fn cancel_move(&self, topic: &str, partition: i32) -> Result<(), Error> {
        let request = wire::CancelMoveRequest { topic: topic.to_owned(), partition };
        self.client().call(methods::CANCEL_MOVE, request).await.map(drop)
    }

    /// Starts to transfer a partition's leadership to a broker whose replica is up to date.
    ///
    /// # Errors
    /// `NotFound`; `Invalid` if that replica cannot lead.
    pub async fn transfer_leader(&self, topic: &str, partition: i32, node: i32) -> Result<(), Error> {
        let request = wire::TransferLeaderRequest { topic: topic.to_owned(), partition, node_id: node };
        self.client().call(methods::TRANSFER_LEADER, request).await.map(drop)
    }

    /// With `drain`, the broker hands its leaderships to others and gets no new replicas. Without it, the broker may lead and
    /// get replicas again.
    ///
    /// # Errors
    /// `NotFound`.
    pub async fn drain_node(&self, node: i32, drain: bool) -> Result<(), Error> {
        let request = wire::DrainNodeRequest { node_id: node, drain };
        self.client().call(methods::DRAIN_NODE, request).await.map(drop)
    }
}

fn node_state(node: wire::NodeDescription) -> NodeState {
    NodeState {
        node_id: node.node_id,
        address: node.address,
        peer_address: node.peer_address,
        rack: node.rack,
        up: node.up,
        draining: node.draining,
        removing: node.removing,
        leaders: node.leaders,
        replicas: node.replicas,
        name: non_empty(node.name),
        replaced_by: node.replaced_by,
        supported_format_level: Some(node.supported_format_level).filter(|level| *level > 0),
        demotion: non_empty(node.demotion).map(|reason| Demotion { reason, is_recovering: node.recovering }),
    }
}

pub(super) fn non_empty(text: String) -> Option<String> {
    (!text.is_empty()).then_some(text)
}
