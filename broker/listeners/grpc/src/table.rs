//! Every gRPC method, with the permission that it requires and its handler. The broker checks what this table says.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::LazyLock;
use std::task::{Context, Poll};

use caudal_broker_api::access::Needs::{self, Access, Cluster, Group, Login, Nothing, Producer, Topic};
use caudal_broker_api::access::Operation::{
    Alter, AlterConfigs, Create, Delete, Describe, DescribeConfigs, Read, Write,
};
use caudal_broker_api::errors::Failed;
use caudal_broker_api_queues::QueueContext;
use caudal_proto::methods::*;
use tonic::body::Body;
use tonic::codegen::{Service, http};
use tonic::service::Routes;

use crate::row::{Row, Serving, framed, server_stream, stream, supervised, unary, with_headers};
use crate::{
    access, consume, fetch, groups, produce, publish, publish_stream, read, reflection, transactions,
};

static ROWS: LazyLock<Vec<Row>> = LazyLock::new(|| {
    vec![
        // Records.
        with_headers(PUBLISH, Topic(Write), publish::publish),
        framed(PUBLISH_STREAM, Topic(Write), publish_stream::publish_stream),
        supervised(CONSUME, Group(Read, Read), consume::consume),
        with_headers(PRODUCE, Topic(Write), produce::produce),
        stream(PRODUCE_STREAM, Topic(Write), produce::produce_stream),
        unary(INIT_PRODUCER, Producer, produce::init_producer),
        with_headers(FETCH, Topic(Read), fetch::fetch).returning_records(),
        stream(FETCH_STREAM, Topic(Read), fetch::fetch_stream).returning_records(),
        with_headers(LIST_OFFSETS, Topic(Describe), fetch::list_offsets),
        with_headers(GET, Topic(Read), read::get).returning_records(),
        server_stream(READ, Topic(Read), read::read).returning_records(),
        unary(SCAN, Topic(Read), async |api, it| api.scan_partitions(it).await).returning_records(),
        // Topics.
        unary(GET_METADATA, Topic(Describe), async |api, it| api.metadata(it).await),
        unary(CREATE_TOPICS, Topic(Create), async |api, it| api.create_topics(it).await),
        unary(DELETE_TOPICS, Topic(Delete), async |api, it| api.delete_topics(it).await),
        unary(LIST_TOPICS, Topic(Describe), async |api, it| ok(api.list_topics(it.internal))),
        unary(DESCRIBE_TOPICS, Topic(Describe), async |api, it| api.describe_topics(&it.names).await),
        unary(ALTER_TOPICS, Topic(AlterConfigs), async |api, it| api.alter_topics(it).await),
        unary(ADD_PARTITIONS, Topic(Alter), async |api, it| api.add_partitions(it).await),
        unary(GET_TOPIC_ANNOTATIONS, Topic(Describe), async |api, it| api.topic_annotations(&it.names)),
        unary(ANNOTATE_TOPIC, Topic(AlterConfigs), async |api, it| api.annotate_topic(it).await),
        unary(TRIM_TOPIC, Topic(Delete), async |api, it| api.trim_topic(it).await),
        // Consumer groups.
        unary(FIND_COORDINATOR, Group(Describe, Describe), groups::find_coordinator),
        stream(CONSUMER_SESSION, Group(Read, Read), groups::consumer_session),
        with_headers(CONSUMER_GROUP_HEARTBEAT, Group(Read, Read), groups::consumer_group_heartbeat),
        with_headers(COMMIT_OFFSETS, Group(Read, Read), groups::commit_offsets),
        with_headers(FETCH_OFFSETS, Group(Describe, Describe), groups::fetch_offsets),
        unary(LIST_GROUPS, Group(Describe, Describe), async |api, it| api.list_groups(it).await),
        unary(DESCRIBE_GROUP, Group(Describe, Describe), async |api, it| api.describe_group(it).await),
        unary(EXPLAIN_GROUP, Group(Describe, Describe), async |api, it| api.explain_group(it).await),
        unary(SEEK_GROUP, Group(Read, Read), async |api, it| api.seek_group(it).await),
        unary(DELETE_GROUPS, Group(Delete, Read), async |api, it| api.delete_groups(it).await),
        unary(DELETE_OFFSETS, Group(Delete, Read), async |api, it| api.delete_offsets(it).await),
        // Transactions. The broker also checks the permission on the transactional id.
        unary(FIND_TRANSACTION_COORDINATOR, Login, transactions::find_transaction_coordinator),
        unary(INIT_TRANSACTIONS, Login, transactions::init_transactions),
        unary(PRODUCE_IN_TRANSACTION, Topic(Write), transactions::produce_in_transaction),
        unary(COMMIT_OFFSETS_IN_TRANSACTION, Group(Read, Read), transactions::commit_offsets_in_transaction),
        unary(END_TRANSACTION, Login, transactions::end_transaction),
        unary(FETCH_STABLE_OFFSETS, Group(Describe, Describe), async |api, it| {
            api.fetch_stable_offsets(&it).await
        }),
        unary(LIST_TRANSACTIONS, Login, async |api, it| api.list_transactions(it).await),
        unary(DESCRIBE_TRANSACTION, Login, async |api, it| api.describe_at_coordinator(it).await),
        unary(ABORT_TRANSACTION, Cluster(Alter), async |api, it| api.abort_at_coordinator(it).await),
        // Queues. The broker checks the permissions on the queue and on its topics.
        unary(CREATE_QUEUE, Login, async |api, it| QueueContext::new(&api).create_queue(it).await),
        unary(ALTER_QUEUE, Login, async |api, it| QueueContext::new(&api).alter_queue(it).await),
        unary(DELETE_QUEUE, Login, async |api, it| QueueContext::new(&api).delete_queue(it).await),
        unary(LIST_QUEUES, Login, async |api, it| QueueContext::new(&api).list_queues(it).await),
        unary(DESCRIBE_QUEUE, Login, async |api, it| QueueContext::new(&api).describe_queue(it).await),
        unary(SEEK_QUEUE, Login, async |api, it| QueueContext::new(&api).seek_queue(it).await),
        unary(LIST_WAITING_JOBS, Login, async |api, it| QueueContext::new(&api).list_waiting_jobs(it).await),
        unary(RECEIVE, Login, async |api, it| {
            QueueContext::new(&api).receive(it).await.map(|received| received.response)
        })
        .returning_records(),
        unary(SETTLE, Login, async |api, it| QueueContext::new(&api).settle(it).await),
        unary(COORDINATE_QUEUE, Login, async |api, it| QueueContext::new(&api).coordinate_queue(it).await),
        // Schemas. The broker checks the permissions on each subject's topic.
        unary(LIST_SUBJECTS, Login, async |api, it| api.list_subjects(it).await),
        unary(GET_SCHEMA, Login, async |api, it| api.get_schema(it).await),
        unary(REGISTER_SCHEMA, Login, async |api, it| api.register_schema(it).await),
        unary(CHECK_SCHEMA, Login, async |api, it| api.check_schema(it).await),
        unary(DELETE_SCHEMAS, Login, async |api, it| api.delete_schemas(it).await),
        unary(CONFIGURE_SCHEMAS, Login, async |api, it| api.configure_schemas(it).await),
        unary(EXPORT_SCHEMAS, Login, async |api, it| api.export_schemas(it).await),
        unary(IMPORT_SCHEMAS, Login, async |api, it| api.import_schemas(it).await),
        unary(GET_REMOTE_SCHEMAS, Cluster(Alter), async |api, it| api.get_remote_schemas(it).await),
        unary(COORDINATE_SCHEMAS, Login, async |api, it| api.coordinate_schemas(it).await),
        // Transfer. `Import` and `ImportOffsets` also require the permission to alter the cluster.
        unary(IMPORT, Topic(Write), async |api, it| api.import(it).await),
        unary(IMPORT_OFFSETS, Group(Read, Read), async |api, it| api.import_offsets(it).await),
        unary(LIST_IMPORTS, Topic(Describe), async |api, it| api.list_imports(it)),
        // A user who may change users can replace any password, too.
        unary(EXPORT_CREDENTIALS, Access(Alter), async |api, _| api.export_credentials().await),
        // The cluster.
        unary(DESCRIBE_CLUSTER, Login, async |api, _| ok(api.describe_cluster())),
        unary(DESCRIBE_KAFKA_SETTINGS, Cluster(DescribeConfigs), async |api, _| {
            ok(api.describe_kafka_settings())
        }),
        unary(LIST_OUTDATED_NODES, Login, async |api, _| api.list_outdated_nodes().await),
        unary(LIST_PROBLEMS, Cluster(Describe), async |api, it| api.list_problems(it.own).await),
        // The broker also leaves out the groups and brokers that the caller may not describe.
        unary(GET_STATISTICS, Topic(Describe), async |api, it| api.statistics(it).await),
        unary(SCRUB, Cluster(Describe), async |api, it| api.scrub(it).await),
        unary(LIST_PARTITIONS, Topic(Describe), async |api, it| api.list_partitions(it)),
        unary(MOVE_PARTITION, Cluster(Alter), async |api, it| api.move_partition(it).await.map(empty)),
        unary(CANCEL_MOVE, Cluster(Alter), async |api, it| api.cancel_move(it).await.map(empty)),
        unary(TRANSFER_LEADER, Cluster(Alter), async |api, it| api.transfer_leader(it).await.map(empty)),
        unary(RECOVER_PARTITION, Cluster(Alter), async |api, it| api.recover_partition(it).await),
        unary(SKIP_LOST_OFFSETS, Cluster(Alter), async |api, it| api.skip_lost_offsets(it).await),
        unary(DESCRIBE_LOSSES, Cluster(Describe), async |api, it| api.describe_losses(it).await),
        unary(ACCEPT_LOSS, Cluster(Alter), async |api, it| api.accept_loss(it).await),
        unary(LIST_REMOTE_TOPICS, Cluster(Describe), async |api, _| api.list_remote_topics().await),
        unary(RECOVER_REMOTE_TOPIC, Cluster(Alter), async |api, it| api.recover_remote_topic(it).await),
        unary(VERIFY_REMOTE_PARTITION, Cluster(Alter), async |api, it| api.verify_remote_partition(it).await),
        unary(INSPECT_REMOTE_PARTITION, Cluster(Alter), async |api, it| api.inspect_remote(it).await),
        unary(MOVE_RATE, Cluster(Describe), async |api, it| api.move_rate(it).await),
        unary(THROTTLE_MOVES, Cluster(AlterConfigs), async |api, it| api.throttle_moves(it).await.map(empty)),
        unary(DRAIN_NODE, Cluster(Alter), async |api, it| api.drain_node(it).await.map(empty)),
        unary(REMOVE_NODE, Cluster(Alter), async |api, it| api.remove_node(it).await),
        unary(CANCEL_REMOVAL, Cluster(Alter), async |api, it| api.cancel_removal(it).await),
        unary(DESCRIBE_BALANCER, Cluster(Describe), async |api, _| api.describe_balancer().await),
        unary(CONFIGURE_BALANCER, Cluster(Alter), async |api, it| api.configure_balancer(it).await),
        unary(PIN_PARTITIONS, Cluster(Alter), async |api, it| api.pin_partitions(it).await),
        unary(HOLD_BALANCER, Cluster(Alter), async |api, _| api.hold_balancer().await.map(empty)),
        unary(UPGRADE_CLUSTER, Cluster(Alter), async |api, it| api.upgrade_cluster(it).await),
        // Users and ACLs.
        stream(AUTHENTICATE, Nothing, access::authenticate),
        unary(CREATE_USER, Access(Alter), async |api, it| api.create_user(it).await),
        unary(ALTER_USER, Access(Alter), async |api, it| api.alter_user(it).await),
        unary(DELETE_USER, Access(Alter), async |api, it| api.delete_user(it).await),
        unary(LIST_USERS, Access(Describe), async |api, _| api.list_users()),
        unary(CREATE_USER_KEY, Access(Alter), async |api, it| api.create_user_key(it).await),
        unary(LIST_USER_KEYS, Access(Describe), async |api, _| api.list_user_keys()),
        unary(REVOKE_USER_KEY, Access(Alter), async |api, it| api.revoke_user_key(it).await),
        unary(ALTER_RULES, Access(Alter), async |api, it| api.alter_rules(it).await),
        unary(LIST_RULES, Access(Describe), async |api, it| api.list_rules(&it.user)),
        unary(EXPLAIN_ACCESS, Access(Describe), async |api, it| api.explain_access(&it)),
        unary(DESCRIBE_SECURITY, Access(Describe), async |api, _| ok(api.describe_security())),
    ]
});

/// The full names of the services in the table.
pub(crate) static SERVICES: LazyLock<BTreeSet<&str>> =
    LazyLock::new(|| ROWS.iter().filter_map(|row| row.path.split('/').nth(1)).collect());

pub(crate) fn find(path: &str) -> Option<&'static Row> {
    static BY_PATH: LazyLock<BTreeMap<&str, &Row>> =
        LazyLock::new(|| ROWS.iter().map(|row| (row.path, row)).collect());
    BY_PATH.get(path).copied()
}

/// Serves the table, and passes other paths to the standard services.
#[derive(Clone)]
pub(crate) struct Router(pub(crate) Routes);

impl Service<http::Request<Body>> for Router {
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = Serving;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<Body>) -> Serving {
        match find(request.uri().path()) {
            Some(row) => row.serve(request),
            None => match reflection::services_for(request.uri().path()) {
                Some(mut services) => Box::pin(services.call(request)),
                None => Box::pin(self.0.call(request)),
            },
        }
    }
}

/// The permission for a path that has no row.
pub(crate) fn needs_without_row(path: &str) -> Needs {
    match path {
        "/grpc.health.v1.Health/Check" => Nothing,
        // Without a login, anybody could occupy request slots with it.
        "/grpc.health.v1.Health/Watch" => Login,
        _ if path.ends_with("/ServerReflectionInfo") => Login,
        // An unknown method is for users who could give themselves any permission.
        _ => Cluster(Alter),
    }
}

fn ok<R>(response: R) -> Result<R, Failed> {
    Ok(response)
}

fn empty<R: Default>((): ()) -> R {
    R::default()
}

#[cfg(test)]
#[path = "table_tests.rs"]
mod tests;
