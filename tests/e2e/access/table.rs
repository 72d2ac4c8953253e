//! Every call of every listener: with only its rights, with every right but one of them, without a user, and without TLS.

use std::collections::{BTreeMap, BTreeSet};

use Operation::{All, Alter, AlterConfigs, Create, Delete, Describe, DescribeConfigs, Read, Write};
use bytes::Bytes;
use caudal_kafka::messages::*;
use caudal_kafka::{Api, ErrorCode, Output, read_response};
use caudal_tests::access::queues::{QUEUE, creation, on_queue, receive};
use caudal_tests::kafka::client::{fetch_request, produce_request};
use caudal_tests::keys;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use super::*;

mod grpc_queues;
mod grpc_schemas;
mod grpc_transactions;

/// Users that have a set of rules, each made once.
struct Users<'a>(&'a Secured, BTreeMap<String, ClientConfig>);

impl Users<'_> {
    /// A user with only these rights, and then for each of them one with all others.
    async fn around(&mut self, rights: &[AccessRule]) -> Vec<(ClientConfig, Option<ResourceType>)> {
        let mut users = vec![(self.with(rights).await, None)];
        for lacked in rights {
            let mut rules = vec![on_topic(All), on_group(All), on_queue(All), denying(lacked.clone())];
            // Some rights on the cluster stand for those on all topics or groups.
            let needs_cluster = rights.iter().any(|right| right.resource_type() == ResourceType::Cluster);
            rules.extend(needs_cluster.then(|| on_cluster(All)));
            users.push((self.with(&rules).await, Some(lacked.resource_type())));
        }
        users
    }

    async fn with(&mut self, rules: &[AccessRule]) -> ClientConfig {
        let key = format!("{rules:?}");
        if !self.1.contains_key(&key) {
            let user = self.0.user(&format!("user{}", self.1.len()), rules).await;
            self.1.insert(key.clone(), user);
        }
        self.1[&key].clone()
    }
}

/// Any protobuf message, as its bytes.
#[derive(Clone, Debug, Default)]
struct Raw(Vec<u8>);

impl Message for Raw {
    fn encode_raw(&self, to: &mut impl bytes::BufMut) {
        to.put_slice(&self.0);
    }

    fn merge_field(
        &mut self,
        _: u32,
        _: prost::encoding::WireType,
        rest: &mut impl bytes::Buf,
        _: prost::encoding::DecodeContext,
    ) -> Result<(), prost::DecodeError> {
        self.0.extend(rest.copy_to_bytes(rest.remaining()));
        Ok(())
    }

    fn encoded_len(&self) -> usize {
        self.0.len()
    }

    fn clear(&mut self) {
        self.0.clear();
    }
}

type GrpcCall = (&'static str, Vec<AccessRule>, Vec<Raw>);

fn call(method: &'static str, rights: &[AccessRule], request: impl Message) -> GrpcCall {
    stream(method, rights, &[request])
}

fn stream(method: &'static str, rights: &[AccessRule], requests: &[impl Message]) -> GrpcCall {
    (method, rights.to_vec(), requests.iter().map(|request| Raw(request.encode_to_vec())).collect())
}

fn commit() -> v1::CommitOffsetsRequest {
    with!(v1::CommitOffsetsRequest { group_id: GROUP, offsets: [with!(v1::OffsetToCommit { topic: TOPIC })] })
}

fn grpc_on_topics() -> Vec<GrpcCall> {
    use v1::produce_stream_request::Message::{Open, Send};
    let [read, write, describe, delete] =
        [Read, Write, Describe, Delete].map(|operation| [on_topic(operation)]);
    let send = with!(v1::ProduceSend { sequence: 1_u64, topic: named(TOPIC), partition: 0, batch: record() });
    let sends = [Open(Default::default()), Send(send)]
        .map(|message| with!(v1::ProduceStreamRequest { message: message }));
    let published = with!(v1::PublishRequest { topic: TOPIC, records: [v1::Record::default()] });
    let fetched = with!(v1::FetchItem { topic: named(TOPIC), partition: 0 });
    let scanned = with!(v1::ScanItem { topic: named(TOPIC), partition: 0 });
    let at = with!(v1::ListOffsetsItem {
        topic: named(TOPIC),
        partition: 0,
        at: v1::list_offsets_item::At::Offset(0)
    });
    let (new, altered) = (with!(v1::NewTopic { name: TOPIC }), with!(v1::TopicAlteration { name: TOPIC }));
    let before = v1::trim_topic_request::Before::BeforeOffset(0);
    vec![
        call("Publish", &write, published.clone()),
        call("PublishStream", &write, published),
        call("Produce", &write, produce(TOPIC)),
        stream("ProduceStream", &write, &sends),
        call("InitProducer", &write, ()),
        call("Fetch", &read, with!(v1::FetchRequest { items: [fetched] })),
        stream("FetchStream", &read, &subscribe(&[TOPIC])),
        call("Get", &read, keys::get_request(TOPIC, "key")),
        call("Read", &read, keys::whole_topic()),
        call("Scan", &read, with!(v1::ScanRequest { items: [scanned], mode: v1::ScanMode::Forward })),
        call("ListOffsets", &describe, with!(v1::ListOffsetsRequest { items: [at] })),
        call("GetMetadata", &describe, with!(v1::GetMetadataRequest { topics: [named(TOPIC)] })),
        call("ListTopics", &describe, ()),
        call("ListPartitions", &describe, ()),
        call("GetStatistics", &describe, with!(v1::GetStatisticsRequest { topics: true })),
        call("DescribeTopics", &describe, with!(v1::DescribeTopicsRequest { names: [TOPIC.to_owned()] })),
        call("CreateTopics", &[on_topic(Create)], with!(v1::CreateTopicsRequest { topics: [new] })),
        call("AlterTopics", &[on_topic(AlterConfigs)], with!(v1::AlterTopicsRequest { topics: [altered] })),
        call("AnnotateTopic", &[on_topic(AlterConfigs)], with!(v1::AnnotateTopicRequest { name: TOPIC })),
        call(
            "GetTopicAnnotations",
            &describe,
            with!(v1::GetTopicAnnotationsRequest { names: [TOPIC.to_owned()] }),
        ),
        call("AddPartitions", &[on_topic(Alter)], with!(v1::AddPartitionsRequest { name: TOPIC, count: 1 })),
        call("TrimTopic", &delete, with!(v1::TrimTopicRequest { name: TOPIC, before: before })),
        call(
            "DeleteTopics",
            &delete,
            with!(v1::DeleteTopicsRequest { names: [TOPIC.to_owned()], validate_only: true }),
        ),
    ]
}

fn grpc_on_groups() -> Vec<GrpcCall> {
    let (read, describe) = ([on_group(Read), on_topic(Read)], [on_group(Describe), on_topic(Describe)]);
    let delete = [on_group(Delete), on_topic(Read)];
    let group = || with!(v1::DescribeGroupRequest { group_id: GROUP });
    let topics = || [with!(v1::TopicPartitions { topic: TOPIC })];
    let wanted = || with!(v1::Subscription { topics: [TOPIC.to_owned()] });
    let join = v1::consumer_session_request::Message::Join(with!(v1::SessionJoin {
        group_id: GROUP,
        subscription: wanted()
    }));
    let open = v1::consume_request::Message::Open(caudal_tests::stream_service::reading(0));
    let to = v1::seek_group_request::To::Offset(0);
    vec![
        call("FindCoordinator", &describe[..1], group()),
        call("CommitOffsets", &read, commit()),
        call("SeekGroup", &read, with!(v1::SeekGroupRequest { group_id: GROUP, topics: topics(), to: to })),
        call("FetchOffsets", &describe, group()),
        call("ListGroups", &describe[..1], ()),
        call("DescribeGroup", &describe, group()),
        // Without the topic, the text says that the lag in it is unknown.
        call("ExplainGroup", &describe, group()),
        call(
            "DeleteOffsets",
            &delete,
            with!(v1::DeleteOffsetsRequest { group_id: GROUP, topics: topics(), validate_only: true }),
        ),
        call("DeleteGroups", &delete[..1], with!(v1::DeleteGroupsRequest { group_ids: [GROUP.to_owned()] })),
        call("Consume", &read, with!(v1::ConsumeRequest { message: open })),
        call("ConsumerSession", &read, with!(v1::ConsumerSessionRequest { message: join })),
        call(
            "ConsumerGroupHeartbeat",
            &read,
            with!(v1::ConsumerGroupHeartbeatRequest { group_id: GROUP, subscription: wanted() }),
        ),
    ]
}

fn grpc_of_transfers() -> Vec<GrpcCall> {
    let offsets = with!(v1::ImportOffsetsRequest { group_id: GROUP, offsets: commit().offsets });
    vec![
        call(
            "Import",
            &[on_cluster(Alter), on_topic(Write)],
            with!(v1::ImportRequest { topic: named(TOPIC), partition: 0 }),
        ),
        call("ImportOffsets", &[on_cluster(Alter), on_group(Read), on_topic(Read)], offsets),
        call(
            "ListImports",
            &[on_topic(Describe)],
            with!(v1::ListImportsRequest { topics: [TOPIC.to_owned()] }),
        ),
        call("ExportCredentials", &[on_cluster(Alter)], ()),
    ]
}

fn grpc_on_the_cluster() -> Vec<GrpcCall> {
    let looks = "ListProblems Scrub MoveRate ListUsers ListUserKeys ListRules ExplainAccess DescribeSecurity"
        .split(' ');
    let changes =
        "DrainNode RemoveNode UpgradeCluster CreateUser AlterUser DeleteUser CreateUserKey RevokeUserKey AlterRules"
            .split(' ');
    let changes = changes.chain("ConfigureBalancer PinPartitions CancelRemoval HoldBalancer".split(' '));
    let moves =
        "MovePartition CancelMove TransferLeader RecoverPartition SkipLostOffsets AcceptLoss".split(' ');
    let mut calls = vec![
        call("DescribeCluster", &[], ()),
        call("ListOutdatedNodes", &[], ()),
        call("DescribeKafkaSettings", &[on_cluster(DescribeConfigs)], ()),
        call("ThrottleMoves", &[on_cluster(AlterConfigs)], ()),
        call("ListRemoteTopics", &[on_cluster(Describe)], ()),
        call("RecoverRemoteTopic", &[on_cluster(Alter)], ()),
        call("InspectRemotePartition", &[on_cluster(Alter)], ()),
        call("GetRemoteSchemas", &[on_cluster(Alter)], ()),
        call(
            "VerifyRemotePartition",
            &[on_cluster(Alter)],
            with!(v1::VerifyRemotePartitionRequest { topic: TOPIC }),
        ),
        call("DescribeLosses", &[on_cluster(Describe)], with!(v1::DescribeLossesRequest { topic: TOPIC })),
        call("DescribeBalancer", &[on_cluster(Describe)], ()),
        call("MoveRate", &[on_cluster(Alter)], with!(v1::MoveRateRequest { reset: true })),
        call("Scrub", &[on_cluster(Alter)], with!(v1::ScrubRequest { begin: true })),
    ];
    calls.extend(looks.map(|method| call(method, &[on_cluster(Describe)], ())));
    calls.extend(changes.map(|method| call(method, &[on_cluster(Alter)], ())));
    calls.extend(
        moves.map(|method| call(method, &[on_cluster(Alter)], with!(v1::CancelMoveRequest { topic: TOPIC }))),
    );
    calls
}

/// The texts in as many answers as there are requests, or in the status.
async fn heard(client: &Grpc, (method, _, requests): &GrpcCall) -> String {
    let answers = async {
        let answers = client.open::<Raw, _>(method, tokio_stream::iter(requests.clone())).await?;
        answers.take(requests.len()).collect::<Result<Vec<Raw>, Status>>().await
    };
    match wait::done(method, answers).await {
        Ok(answers) => answers.iter().map(|answer| String::from_utf8_lossy(&answer.0)).collect(),
        Err(status) => format!("{} {}", reason(&status), status.message()),
    }
}

/// A broker whose group has committed an offset.
async fn with_a_group() -> Secured {
    let secured = Secured::start(1, &[]);
    wait::until_async("the offset is committed", async || {
        Ok(secured.operator().ask::<()>("CommitOffsets", commit()).await?)
    })
    .await;
    secured
}

#[tokio::test(flavor = "multi_thread")]
async fn every_grpc_call_needs_its_rights_and_no_others() {
    let secured = with_a_group().await;
    let mut users = Users(&secured, BTreeMap::new());
    let calls = [
        grpc_transactions::calls(&secured).await,
        grpc_queues::calls(&secured).await,
        grpc_schemas::calls(&secured).await,
        grpc_on_topics(),
        grpc_on_groups(),
        grpc_on_the_cluster(),
        grpc_of_transfers(),
    ]
    .concat();
    // No permission allows CoordinateQueue or CoordinateSchemas, which have their own test.
    let tried: BTreeSet<&str> = calls
        .iter()
        .map(|call| call.0)
        .chain(["Authenticate", "CoordinateQueue", "CoordinateSchemas", "unknown"])
        .collect();
    assert_eq!(tried, caudal_broker::grpc::METHODS.iter().map(|method| &*method.name).collect());
    assert!(secured.plaintext().ask::<()>("/grpc.health.v1.Health/Check", ()).await.is_ok());
    for path in ["/grpc.health.v1.Health/Watch", "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo"]
    {
        assert_eq!(reason(&secured.plaintext().ask::<()>(path, ()).await.unwrap_err()), "TLS_REQUIRED");
    }
    for call @ (method, rights, _) in &calls {
        // These leave out what their caller may not see.
        let listed = match *method {
            "ListTopics" | "ListPartitions" | "GetStatistics" | "FetchOffsets" | "FetchStableOffsets"
            | "DescribeGroup" | "DescribeQueue" => TOPIC,
            "ListTransactions" => grpc_transactions::ID,
            "ListSubjects" | "ExportSchemas" => TOPIC,
            "ListGroups" => GROUP,
            "ListQueues" => QUEUE,
            _ => "",
        };
        for (user, lacks) in users.around(rights).await {
            let heard = heard(&secured.grpc(0, user), call).await;
            let is_served = heard.contains(listed)
                && !heard.contains("may not")
                && !heard.contains("authentication failed");
            assert_eq!(is_served, lacks.is_none(), "{method} without a right on {lacks:?}: {heard:?}");
        }
        assert!(heard(&secured.anonymous(0), call).await.starts_with("NOT_AUTHENTICATED"), "{method}");
        assert!(heard(&secured.plaintext(), call).await.starts_with("TLS_REQUIRED"), "{method}");
    }
}

struct KafkaCall {
    api: Api,
    rights: Vec<AccessRule>,
    request: Vec<u8>,
    /// The answer as text.
    show: Box<dyn Fn(Bytes) -> String>,
}

fn ask<R: caudal_kafka::Request<Response: std::fmt::Debug>>(
    version: i16,
    rights: &[AccessRule],
    request: R,
) -> KafkaCall {
    let mut output = Output::default();
    output.request(version, 1, "test", &request);
    let show = Box::new(move |frame| format!("{:?}", read_response::<R::Response>(version, frame).unwrap()));
    KafkaCall { api: R::API, rights: rights.to_vec(), request: output.take().concat(), show }
}

fn one<T: Default>() -> Vec<T> {
    vec![T::default()]
}

fn kafka_on_topics() -> Vec<KafkaCall> {
    let [write, describe, configure] = [Write, Describe, AlterConfigs].map(|operation| [on_topic(operation)]);
    let epochs = with!(offset_for_leader_epoch::Topic { topic: TOPIC, partitions: one() });
    let some = with!(incremental_alter_configs::Resource { resource_type: 2_i8, resource_name: TOPIC });
    let all = with!(alter_configs::Resource { resource_type: 2_i8, resource_name: TOPIC });
    let shown = with!(describe_configs::Resource { resource_type: 2_i8, resource_name: TOPIC });
    let (new, more) = (
        with!(create_topics::Topic { name: TOPIC }),
        with!(create_partitions::Topic { name: TOPIC, count: 2 }),
    );
    let paged = with!(describe_topic_partitions::Topic { name: TOPIC });
    let trimmed = with!(delete_records::Topic { name: TOPIC, partitions: one() });
    vec![
        ask(9, &write, produce_request(TOPIC, -1, &[(0, record())])),
        ask(4, &write, init_producer_id::Request::default()),
        ask(12, &[on_topic(Read)], fetch_request(TOPIC, 0, 0, 0)),
        ask(9, &describe, metadata::Request { topics: None, ..Default::default() }),
        ask(0, &describe, with!(describe_topic_partitions::Request { topics: [paged] })),
        ask(
            7,
            &describe,
            with!(list_offsets::Request {
                topics: [with!(list_offsets::Topic { name: TOPIC, partitions: one() })]
            }),
        ),
        ask(4, &describe, with!(offset_for_leader_epoch::Request { topics: [epochs] })),
        ask(7, &[on_topic(Create)], with!(create_topics::Request { topics: [new] })),
        ask(3, &[on_topic(Alter)], with!(create_partitions::Request { topics: [more] })),
        ask(4, &[on_topic(DescribeConfigs)], with!(describe_configs::Request { resources: [shown] })),
        ask(2, &configure, with!(alter_configs::Request { resources: [all] })),
        ask(1, &configure, with!(incremental_alter_configs::Request { resources: [some] })),
        ask(2, &[on_topic(Delete)], with!(delete_records::Request { topics: [trimmed] })),
        ask(5, &[on_topic(Delete)], with!(delete_topics::Request { topic_names: vec![TOPIC.into()] })),
    ]
}

fn kafka_on_groups() -> Vec<KafkaCall> {
    let (read, describe) = ([on_group(Read), on_topic(Read)], [on_group(Describe), on_topic(Describe)]);
    let delete = [on_group(Delete), on_topic(Read)];
    let committed = with!(offset_commit::Topic { name: TOPIC, partitions: one() });
    let fetched = with!(offset_fetch::Topic { name: TOPIC, partition_indexes: one() });
    let deleted = with!(offset_delete::Topic { name: TOPIC, partitions: one() });
    vec![
        ask(3, &describe[..1], with!(find_coordinator::Request { key: GROUP })),
        ask(8, &read, with!(offset_commit::Request { group_id: GROUP, topics: [committed] })),
        ask(7, &describe, with!(offset_fetch::Request { group_id: GROUP, topics: vec![fetched] })),
        ask(4, &describe[..1], list_groups::Request::default()),
        ask(5, &describe[..1], with!(describe_groups::Request { groups: vec![GROUP.into()] })),
        ask(5, &read[..1], with!(join_group::Request { group_id: GROUP, session_timeout_ms: 10_000 })),
        ask(3, &read[..1], with!(sync_group::Request { group_id: GROUP })),
        ask(3, &read[..1], with!(heartbeat::Request { group_id: GROUP })),
        ask(3, &read[..1], with!(leave_group::Request { group_id: GROUP })),
        ask(
            0,
            &[on_group(Read), on_topic(Describe)],
            with!(consumer_group_heartbeat::Request {
                group_id: GROUP,
                subscribed_topic_names: vec![TOPIC.into()]
            }),
        ),
        ask(0, &describe[..1], with!(consumer_group_describe::Request { group_ids: vec![GROUP.into()] })),
        ask(0, &delete, with!(offset_delete::Request { group_id: GROUP, topics: [deleted] })),
        ask(2, &delete[..1], with!(delete_groups::Request { groups_names: vec![GROUP.into()] })),
    ]
}

fn kafka_on_the_cluster() -> Vec<KafkaCall> {
    let [describe, alter, configs] =
        [Describe, Alter, DescribeConfigs].map(|operation| [on_cluster(operation)]);
    let broker = with!(describe_configs::Resource { resource_type: 4_i8, resource_name: "1" });
    let moved = with!(alter_replica_log_dirs::Topic { name: TOPIC, partitions: one() });
    let directory = with!(alter_replica_log_dirs::LogDir { topics: [moved] });
    vec![
        ask(0, &[], describe_cluster::Request::default()),
        ask(3, &[], create_delegation_token::Request::default()),
        ask(2, &[], renew_delegation_token::Request::default()),
        ask(2, &[], expire_delegation_token::Request::default()),
        ask(3, &[], describe_delegation_token::Request::default()),
        ask(2, &alter, with!(alter_replica_log_dirs::Request { dirs: [directory] })),
        ask(4, &describe, describe_log_dirs::Request::default()),
        ask(1, &describe, describe_quorum::Request::default()),
        ask(0, &describe, list_partition_reassignments::Request::default()),
        ask(3, &describe, describe_acls::Request::default()),
        ask(1, &describe, describe_client_quotas::Request::default()),
        ask(0, &describe, describe_user_scram_credentials::Request::default()),
        ask(1, &configs, list_config_resources::Request::default()),
        ask(4, &configs, with!(describe_configs::Request { resources: [broker] })),
        ask(2, &alter, elect_leaders::Request::default()),
        ask(0, &alter, alter_partition_reassignments::Request::default()),
        ask(3, &alter, with!(create_acls::Request { creations: one() })),
        ask(3, &alter, with!(delete_acls::Request { filters: one() })),
        ask(1, &alter, with!(alter_client_quotas::Request { entries: one() })),
        ask(0, &alter, with!(alter_user_scram_credentials::Request { deletions: one() })),
    ]
}

impl KafkaCall {
    /// `None` if the connection is closed.
    async fn heard(&self, mut client: Client<impl AsyncRead + AsyncWrite + Unpin>) -> Option<String> {
        client.io.write_all(&self.request).await.unwrap();
        client.frame().await.map(&self.show)
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn every_kafka_request_needs_its_rights_and_no_others() {
    let secured = with_a_group().await;
    let mut users = Users(&secured, BTreeMap::new());
    let calls: Vec<_> =
        [kafka_on_groups(), kafka_on_the_cluster(), kafka_on_topics()].into_iter().flatten().collect();
    let tried = calls
        .iter()
        .map(|call| call.api)
        .chain(kafka_transactions::APIS)
        .chain(kafka_share::APIS)
        .chain([Api::ApiVersions, Api::SaslHandshake, Api::SaslAuthenticate]);
    let offered = secured.kafka(0, secured.key().anonymous()).await.versions().await.api_keys;
    assert_eq!(
        BTreeSet::from_iter(tried.map(|api| api as i16)),
        offered.iter().map(|api| api.api_key).collect()
    );
    for call @ KafkaCall { api, .. } in &calls {
        for (user, lacks) in users.around(&call.rights).await {
            if *api == Api::DeleteTopics {
                // The previous user may have deleted it, and a missing topic needs no permission to delete.
                secured.operator().create(&[TOPIC]).await.unwrap();
            }
            let heard = call.heard(secured.kafka(0, user).await).await.unwrap();
            let codes = [
                (ErrorCode::TOPIC_AUTHORIZATION_FAILED, ResourceType::Topic),
                (ErrorCode::GROUP_AUTHORIZATION_FAILED, ResourceType::Group),
                (ErrorCode::CLUSTER_AUTHORIZATION_FAILED, ResourceType::Cluster),
            ];
            let refused_on =
                codes.into_iter().find(|(code, _)| heard.contains(&format!("{code:?}"))).map(|(_, on)| on);
            let is_right = match (api, lacks) {
                (Api::Metadata, _) => heard.contains(TOPIC) == lacks.is_none(),
                (Api::ListGroups, _) => heard.contains(GROUP) == lacks.is_none(),
                (Api::InitProducerId, Some(_)) => refused_on == Some(ResourceType::Cluster),
                _ => refused_on == lacks,
            };
            assert!(is_right, "{api:?} without a right on {lacks:?}: {heard}");
        }
        assert_eq!(call.heard(secured.kafka(0, secured.key().anonymous()).await).await, None, "{api:?}");
        assert_eq!(call.heard(Client::connect(&secured.brokers[0]).await).await, None, "{api:?}");
    }
}

async fn get(
    mut io: impl AsyncRead + AsyncWrite + Unpin,
    path: &str,
    authorization: Option<String>,
) -> String {
    let header = authorization.map_or(String::new(), |value| format!("Authorization: {value}\r\n"));
    io.write_all(format!("GET {path} HTTP/1.1\r\nHost: broker\r\n{header}\r\n").as_bytes()).await.unwrap();
    let mut answer = Vec::new();
    wait::done("the response", io.read_to_end(&mut answer)).await.unwrap();
    String::from_utf8(answer).unwrap().split_off("HTTP/1.1 ".len())
}

#[tokio::test(flavor = "multi_thread")]
async fn metrics_need_their_right_and_probes_need_nothing() {
    let secured = Secured::start(1, &[]);
    let address = secured.brokers[0].ready("http").unwrap();
    let plain = async |path, login| get(TcpStream::connect(address).await.unwrap(), path, login).await;
    let over_tls = async |client, path, login| {
        get(cluster_key::connect(address, client).await.unwrap(), path, login).await
    };
    let (prometheus, ann) =
        (secured.user("prometheus", &[on_cluster(Describe)]).await, secured.user("ann", &[]).await);
    let login = |password| Some(basic("prometheus", password));
    assert_eq!(&over_tls(prometheus, "/metrics", None).await[..3], "200");
    assert_eq!(&over_tls(ann.clone(), "/metrics", None).await[..3], "403");
    for (login, code) in [(login(PASSWORD), "200"), (login("wrong"), "401"), (None, "401")] {
        assert_eq!(&over_tls(secured.key().anonymous(), "/metrics", login.clone()).await[..3], code);
        assert!(plain("/metrics", login).await.contains("requires TLS"));
    }
    assert_eq!((&plain("/healthz", None).await[..3], &plain("/readyz", None).await[..3]), ("200", "200"));
    secured
        .operator()
        .ask::<()>("DrainNode", v1::DrainNodeRequest { node_id: 1, drain: true })
        .await
        .unwrap();
    wait::until_async("the broker is drained", async || {
        wait::contains(over_tls(ann.clone(), "/readyz", None).await, "drained")
    })
    .await;
    let probe = plain("/readyz", None).await;
    assert!(probe.starts_with("503") && !probe.contains("drained"), "{probe}");
}
