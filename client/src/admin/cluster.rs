//! Administration of a cluster: its brokers, and where its partitions are.

use caudal_proto::rpc::Method;
use caudal_proto::{methods, v1 as wire};
use prost::Message;

use crate::admin::{Admin, Demotion, FormatLevel};
use crate::error::{Error, ErrorKind};

/// A cluster, as one of its brokers sees it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ClusterState {
    /// Its id.
    pub cluster_id: String,
    /// The controller: the leader of the control partition, if there is one.
    pub control_leader: Option<i32>,
    /// The broker that responded.
    pub node_id: i32,
    /// Its brokers, by number.
    pub nodes: Vec<NodeState>,
    /// `None` if the broker that responded does not report it.
    pub format_level: Option<FormatLevel>,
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

/// A partition, and the state of its replicas according to the last report of its leader.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartitionState {
    /// Its topic's name.
    pub topic: String,
    /// The partition number.
    pub partition: i32,
    /// Its leader, if there is one.
    pub leader_node: Option<i32>,
    /// The leader's epoch.
    pub leader_epoch: i32,
    /// Its replicas. The first one is the preferred leader.
    pub replicas: Vec<ReplicaState>,
    /// The first offset that readers may not see.
    pub high_watermark: i64,
    /// The brokers to which its replicas are moving; empty if it does not move, or only for automatic balancing.
    pub moving_to: Vec<i32>,
    /// Why it accepts no writes on the broker that responded; empty if it does.
    pub closed: String,
}

/// A partition, with its size on one broker.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct PartitionUsage {
    /// The partition and its replicas.
    pub state: PartitionState,
    /// The size of the replica on the broker that responded; 0 if it has none.
    pub bytes: u64,
    /// The rate limit of its move, if it is moving and has one.
    pub move_bytes_per_second: Option<u64>,
}

/// A replica of a partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplicaState {
    /// The broker that has it.
    pub node_id: i32,
    /// Its id, which is never used again.
    pub replica_id: u64,
    /// Whether it votes.
    pub voter: bool,
    /// Whether it has everything that was committed a moment ago.
    pub in_step: bool,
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
    /// repair has no verdict. They are normal for a moment, for example in a new topic. Brokers before release 0.8.0 report none.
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
    pub async fn cluster_state(&self) -> Result<ClusterState, Error> {
        let call = self.client().call(methods::DESCRIBE_CLUSTER, wire::DescribeClusterRequest {});
        let answer = call.await?;
        let level = FormatLevel { active: answer.format_level, supported: answer.supported_format_level };
        Ok(ClusterState {
            format_level: (level.active > 0).then_some(level),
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
    /// `Unsupported` if the broker's release does not report problems; or the call failed.
    pub async fn problems(&self) -> Result<Vec<Problem>, Error> {
        Ok(self.problem_report().await?.problems)
    }

    /// Conditions that need attention but do not make the cluster unhealthy, such as `budget-nearly-full`. Brokers before
    /// release 0.4.0 report none.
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

    /// How far each broker is with reading its disk in search of damage. With `begin`, they start again, unless an earlier
    /// request is still in progress.
    ///
    /// # Errors
    /// `Unsupported` if the broker's release cannot do this; or the call failed.
    pub async fn scrub(&self, begin: bool) -> Result<Vec<NodeScrub>, Error> {
        let call = self.client().call(methods::SCRUB, wire::ScrubRequest { begin, own: false });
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

    /// The location of the partitions of one topic, or of all topics; with `internal`, also of the brokers' own topics.
    ///
    /// # Errors
    /// `NotFound`, or the call failed.
    pub async fn partition_states(
        &self,
        topic: Option<&str>,
        internal: bool,
    ) -> Result<Vec<PartitionState>, Error> {
        let request = wire::ListPartitionsRequest { topic: topic.unwrap_or_default().to_owned(), internal };
        let call = self.client().call(methods::LIST_PARTITIONS, request);
        Ok(call.await?.partitions.into_iter().map(state).collect())
    }

    /// The partitions of all topics except internal ones, with their sizes on the broker at `address`, or else on any broker.
    ///
    /// # Errors
    /// `Unsupported` before release 0.3.0; or the call failed.
    pub async fn partition_usage(&self, address: Option<&str>) -> Result<Vec<PartitionUsage>, Error> {
        let call =
            self.call_broker(address, methods::LIST_PARTITIONS, wire::ListPartitionsRequest::default());
        let usage = |partition: wire::PartitionState| {
            let old = "the broker's release does not report the sizes of partitions: upgrade all brokers";
            Ok(PartitionUsage {
                bytes: partition.bytes.ok_or_else(|| Error::new(ErrorKind::Unsupported, old))?,
                move_bytes_per_second: partition.move_bytes_per_second,
                state: state(partition),
            })
        };
        call.await?.partitions.into_iter().map(usage).collect()
    }

    /// Starts to move a partition's replicas to these brokers; the first is the preferred leader. With `validate_only`, only
    /// checks whether that is possible. From format level 4 on, the move pins the partition: see [`Admin::pin_partitions`].
    ///
    /// # Errors
    /// `NotFound` or `Invalid`; `UnknownOutcome` if the broker was lost during the call.
    pub async fn move_partition(
        &self,
        topic: &str,
        partition: i32,
        to: &[i32],
        validate_only: bool,
    ) -> Result<(), Error> {
        let (topic, to) = (topic.to_owned(), to.to_vec());
        self.start_move(wire::MovePartitionRequest {
            topic,
            partition,
            to,
            validate_only,
            ..Default::default()
        })
        .await
    }

    /// As [`Admin::move_partition`], but the new replicas are sent at most `bytes_per_second` (4,096 or more). Records that are
    /// written during the move do not count against the limit. A broker before release 0.3.0 ignores the limit. This move
    /// does not pin the partition.
    ///
    /// # Errors
    /// As [`Admin::move_partition`]; `Unsupported` during an upgrade from such a release.
    pub async fn move_partition_at_rate(
        &self,
        topic: &str,
        partition: i32,
        to: &[i32],
        bytes_per_second: u64,
    ) -> Result<(), Error> {
        let (topic, to, bytes_per_second) = (topic.to_owned(), to.to_vec(), Some(bytes_per_second));
        self.start_move(wire::MovePartitionRequest {
            topic,
            partition,
            to,
            bytes_per_second,
            ..Default::default()
        })
        .await
    }

    async fn start_move(&self, request: wire::MovePartitionRequest) -> Result<(), Error> {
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

    /// Moves a broker's replicas to others, and then removes the broker permanently. With `validate_only`, only checks whether
    /// that is possible.
    ///
    /// # Errors
    /// `NotFound`; `Invalid` if the other brokers cannot take over.
    pub async fn remove_node(&self, node: i32, validate_only: bool) -> Result<(), Error> {
        let request = wire::RemoveNodeRequest { node_id: node, validate_only, allow_upgrade: false };
        self.client().call(methods::REMOVE_NODE, request).await.map(drop)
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

pub(super) fn state(state: wire::PartitionState) -> PartitionState {
    let replicas = state.replicas.into_iter().map(|replica| ReplicaState {
        node_id: replica.node_id,
        replica_id: replica.replica_id,
        voter: replica.voter,
        in_step: replica.in_step,
    });
    PartitionState {
        topic: state.topic,
        partition: state.partition,
        leader_node: state.leader_node,
        leader_epoch: state.leader_epoch,
        replicas: replicas.collect(),
        high_watermark: state.high_watermark,
        moving_to: state.moving_to,
        closed: state.closed,
    }
}
