//! A request for each method that a broker passes on. They are sent together, so none affects the response to another.

use caudal_proto::methods::*;
use caudal_proto::v1::seek_group_request::To;

use super::*;

/// A broker serves these itself, or redirects the client. `CoordinateQueue` carries the other methods of queues, and `Publish`,
/// `Consume` and `Read` consist of other methods. `Scan` is the part of `Get` that a leader serves.
pub(super) const NEVER_FORWARDED: &str = "
    Authenticate ListUsers ListUserKeys ListRules ExplainAccess DescribeSecurity ExportCredentials
    DescribeCluster ListPartitions ListTopics GetTopicAnnotations ListImports Import FetchStream ProduceStream
    FindCoordinator ConsumerSession Publish PublishStream Consume Read Scan CoordinateQueue
    FindTransactionCoordinator InitTransactions ProduceInTransaction CommitOffsetsInTransaction EndTransaction
    FetchStableOffsets CoordinateSchemas DescribeKafkaSettings";

pub(super) const READ: &str = "read";
pub(super) const WRITTEN: &str = "written";
pub(super) const GROWN: &str = "grown";
pub(super) const TOPICS: [&str; 3] = [READ, WRITTEN, GROWN];
const ABSENT: &str = "absent";

/// The target coordinates all except the last.
#[derive(Default)]
pub(super) struct Names {
    /// Also a transactional id.
    pub(super) group: String,
    pub(super) queue: String,
    pub(super) new: String,
    pub(super) absent: String,
    pub(super) elsewhere: String,
}

fn seek(group: &str, to: To) -> v1::SeekGroupRequest {
    with!(v1::SeekGroupRequest {
        group_id: group,
        topics: [with!(v1::TopicPartitions { topic: READ })],
        to: to
    })
}

fn create_queue(name: &str) -> Case {
    case(CREATE_QUEUE, with!(v1::CreateQueueRequest { queue: name, topics: [READ.to_owned()] }))
}

pub(super) fn setup(Names { group, queue, elsewhere, .. }: &Names) -> Vec<Case> {
    vec![
        case(PRODUCE, produce(READ)),
        case(PRODUCE, produce(READ)),
        case(SEEK_GROUP, seek(group, To::Offset(0))),
        case(SEEK_GROUP, seek(elsewhere, To::Offset(0))),
        case(
            INIT_TRANSACTIONS,
            with!(v1::InitTransactionsRequest { transactional_id: group, timeout_ms: 1000_u32 }),
        ),
        create_queue(queue),
    ]
}

pub(super) fn all(names: &Names) -> Vec<Case> {
    [on_topics(), on_the_cluster(), on_users(), on_groups(names), on_queues(names), on_schemas()].concat()
}

fn on_topics() -> Vec<Case> {
    let fetch = with!(v1::FetchItem { topic: named(READ), partition: 0 });
    let at = v1::list_offsets_item::At::Offset(0);
    let lookup = with!(v1::ListOffsetsItem { topic: named(READ), partition: 0, at: at });
    let new = |name: &str| [with!(v1::NewTopic { name: name, replicas: 1 })];
    let before = v1::trim_topic_request::Before::BeforeOffset(0);
    let annotation = || [("test.key".to_owned(), "value".to_owned())];
    let mut comparison =
        case(ANNOTATE_TOPIC, with!(v1::AnnotateTopicRequest { name: READ, expected: annotation() }));
    comparison.call.is_repeatable = false;
    vec![
        case(PRODUCE, produce(WRITTEN)),
        case(INIT_PRODUCER, Default::default()).repeatable(),
        case(FETCH, with!(v1::FetchRequest { items: [fetch] })),
        case(GET, caudal_tests::keys::get_request(READ, "key")),
        case(LIST_OFFSETS, with!(v1::ListOffsetsRequest { items: [lookup] })),
        case(GET_METADATA, v1::GetMetadataRequest { topics: vec![named(ABSENT)] })
            .rejected(Reason::UnknownTopic),
        case(DESCRIBE_TOPICS, v1::DescribeTopicsRequest { names: vec![ABSENT.into()] })
            .rejected(Reason::UnknownTopic),
        case(CREATE_TOPICS, with!(v1::CreateTopicsRequest { topics: new("first") })),
        case(CREATE_TOPICS, with!(v1::CreateTopicsRequest { topics: new("second"), if_not_exists: true }))
            .repeatable(),
        case(DELETE_TOPICS, with!(v1::DeleteTopicsRequest { names: [TOPIC.to_owned()] })),
        case(
            ALTER_TOPICS,
            with!(v1::AlterTopicsRequest { topics: [with!(v1::TopicAlteration { name: READ })] }),
        ),
        case(ADD_PARTITIONS, with!(v1::AddPartitionsRequest { name: GROWN, count: 1 })),
        case(TRIM_TOPIC, with!(v1::TrimTopicRequest { name: READ, before: before })),
        case(ANNOTATE_TOPIC, with!(v1::AnnotateTopicRequest { name: READ, set: annotation() })),
        comparison,
    ]
}

fn on_the_cluster() -> Vec<Case> {
    let recovery = with!(v1::RecoverPartitionRequest { topic: ABSENT, accept_loss: true });
    let transfer = with!(v1::TransferLeaderRequest { topic: READ, node_id: 9 });
    vec![
        case(LIST_OUTDATED_NODES, Default::default()),
        case(LIST_PROBLEMS, Default::default()),
        case(GET_STATISTICS, with!(v1::GetStatisticsRequest { topics: true })),
        case(SCRUB, Default::default()),
        case(MOVE_RATE, Default::default()),
        case(MOVE_PARTITION, with!(v1::MovePartitionRequest { topic: READ, to: [9] }))
            .rejected(Reason::UnknownNode),
        case(CANCEL_MOVE, with!(v1::CancelMoveRequest { topic: READ })).rejected(Reason::NoMove),
        case(TRANSFER_LEADER, transfer).rejected(Reason::InvalidArgument),
        case(UPGRADE_CLUSTER, Default::default()),
        case(THROTTLE_MOVES, Default::default()),
        case(DRAIN_NODE, with!(v1::DrainNodeRequest { node_id: 1 })),
        case(REMOVE_NODE, with!(v1::RemoveNodeRequest { node_id: 9 })).rejected(Reason::UnknownNode),
        case(CANCEL_REMOVAL, with!(v1::CancelRemovalRequest { node_id: 9 })).rejected(Reason::UnknownNode),
        case(DESCRIBE_BALANCER, Default::default()),
        case(CONFIGURE_BALANCER, Default::default()),
        case(PIN_PARTITIONS, Default::default()),
        case(LIST_REMOTE_TOPICS, Default::default()),
        case(RECOVER_REMOTE_TOPIC, Default::default()).rejected(Reason::InvalidArgument),
        case(INSPECT_REMOTE_PARTITION, Default::default()).rejected(Reason::InvalidArgument),
        case(GET_REMOTE_SCHEMAS, Default::default()).rejected(Reason::InvalidArgument),
        case(VERIFY_REMOTE_PARTITION, with!(v1::VerifyRemotePartitionRequest { topic: READ }))
            .rejected(Reason::InvalidArgument),
        case(HOLD_BALANCER, Default::default()),
        case(RECOVER_PARTITION, recovery).rejected(Reason::UnknownTopic),
        case(SKIP_LOST_OFFSETS, with!(v1::SkipLostOffsetsRequest { topic: READ, accept_loss: true })),
        case(DESCRIBE_LOSSES, with!(v1::DescribeLossesRequest { topic: READ })),
        case(ACCEPT_LOSS, with!(v1::AcceptLossRequest { topic: READ })).rejected(Reason::InvalidArgument),
    ]
}

fn on_users() -> Vec<Case> {
    let key = with!(v1::CreateUserKeyRequest { user: ABSENT, kind: "kinesis", seed: vec![7_u8; 32] });
    let of_absent = [
        case(ALTER_USER, with!(v1::AlterUserRequest { name: ABSENT })),
        case(DELETE_USER, with!(v1::DeleteUserRequest { name: ABSENT })),
        case(CREATE_USER_KEY, key),
        case(REVOKE_USER_KEY, with!(v1::RevokeUserKeyRequest { user: ABSENT })),
    ];
    let mut cases = Vec::from(of_absent.map(|case| case.rejected(Reason::UnknownUser)));
    cases.push(case(CREATE_USER, with!(v1::CreateUserRequest { name: "new" })));
    cases.push(case(ALTER_RULES, Default::default()));
    cases
}

fn on_groups(Names { group, absent, elsewhere, .. }: &Names) -> Vec<Case> {
    let topics = [with!(v1::TopicPartitions { topic: WRITTEN })];
    let offsets = [with!(v1::OffsetToCommit { topic: READ })];
    let import = with!(v1::ImportOffsetsRequest { group_id: group, offsets: offsets });
    let stranger =
        with!(v1::ConsumerGroupHeartbeatRequest { group_id: group, member_id: "m", member_epoch: 1 });
    let abort = with!(v1::AbortTransactionRequest { transactional_id: group });
    vec![
        case(CONSUMER_GROUP_HEARTBEAT, stranger).rejected(Reason::UnknownMember).repeatable(),
        case(COMMIT_OFFSETS, with!(v1::CommitOffsetsRequest { group_id: group })).repeatable(),
        case(FETCH_OFFSETS, with!(v1::FetchOffsetsRequest { group_id: group })),
        case(LIST_GROUPS, Default::default()),
        case(DESCRIBE_GROUP, with!(v1::DescribeGroupRequest { group_id: group })),
        case(DESCRIBE_GROUP, with!(v1::DescribeGroupRequest { group_id: elsewhere })),
        case(EXPLAIN_GROUP, with!(v1::ExplainGroupRequest { group_id: group })),
        case(SEEK_GROUP, seek(group, To::Shift(1))),
        // This one only reads from the target.
        case(SEEK_GROUP, seek(elsewhere, To::Group(group.clone()))).repeatable(),
        case(DELETE_OFFSETS, with!(v1::DeleteOffsetsRequest { group_id: group, topics: topics })),
        case(DELETE_GROUPS, with!(v1::DeleteGroupsRequest { group_ids: [absent.clone()] }))
            .rejected(Reason::UnknownGroup),
        case(IMPORT_OFFSETS, import).rejected(Reason::NotImporting),
        case(LIST_TRANSACTIONS, Default::default()),
        case(DESCRIBE_TRANSACTION, with!(v1::DescribeTransactionRequest { transactional_id: group })),
        case(ABORT_TRANSACTION, abort).rejected(Reason::InvalidTransactionState),
    ]
}

/// A queue's coordinator recognises a repeated request.
fn on_queues(Names { queue, new, absent, .. }: &Names) -> Vec<Case> {
    let start = with!(v1::QueuePosition { to: v1::queue_position::To::Anchor(v1::SeekAnchor::Start.into()) });
    let cases = [
        create_queue(new),
        case(ALTER_QUEUE, with!(v1::AlterQueueRequest { queue: queue, reset: ["late.acks".to_owned()] })),
        case(DELETE_QUEUE, with!(v1::DeleteQueueRequest { queue: absent })).rejected(Reason::UnknownQueue),
        case(LIST_QUEUES, Default::default()),
        case(DESCRIBE_QUEUE, with!(v1::DescribeQueueRequest { queue: queue })),
        case(SEEK_QUEUE, with!(v1::SeekQueueRequest { queue: queue, to: start })),
        case(LIST_WAITING_JOBS, with!(v1::ListWaitingJobsRequest { queue: queue })),
        case(RECEIVE, with!(v1::ReceiveRequest { queue: queue, receiver: "receiver", max_records: 1_u32 })),
        case(SETTLE, with!(v1::SettleRequest { queue: queue })),
    ];
    cases.map(Case::repeatable).into()
}

/// Without a log, these wait for the controller to confirm that. `registry/cluster.rs` has the failures of the log's leader.
fn on_schemas() -> Vec<Case> {
    let by_id = with!(v1::GetSchemaRequest { schema: v1::get_schema_request::Schema::Id(1) });
    vec![
        case(LIST_SUBJECTS, Default::default()),
        case(EXPORT_SCHEMAS, Default::default()),
        case(IMPORT_SCHEMAS, Default::default()),
        case(CONFIGURE_SCHEMAS, Default::default()),
        case(GET_SCHEMA, by_id).rejected(Reason::UnknownSchema),
        case(CHECK_SCHEMA, with!(v1::CheckSchemaRequest { subject: ABSENT })).rejected(Reason::InvalidSchema),
        case(REGISTER_SCHEMA, with!(v1::RegisterSchemaRequest { subject: ABSENT }))
            .rejected(Reason::InvalidSchema),
        case(DELETE_SCHEMAS, with!(v1::DeleteSchemasRequest { subject: ABSENT }))
            .rejected(Reason::UnknownSubject)
            .repeatable(),
    ]
}
