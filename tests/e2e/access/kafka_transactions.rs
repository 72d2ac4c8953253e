//! The permissions of Kafka's transactional requests: with only those that they need, with all but one, and without a user.

use Operation::{All, Alter, Describe, Read, Write};
use caudal_kafka::messages::*;
use caudal_kafka::{Api, ErrorCode, Request};
use caudal_proto::batch::{Builder, Codec, Producer};
use caudal_tests::batches::{ATTRIBUTES, WHEN, forged};
use caudal_tests::kafka::client::produce_request;

use super::*;

/// The requests that only this file tests.
pub(super) const APIS: [Api; 8] = [
    Api::AddPartitionsToTxn,
    Api::AddOffsetsToTxn,
    Api::TxnOffsetCommit,
    Api::EndTxn,
    Api::ListTransactions,
    Api::DescribeTransactions,
    Api::DescribeProducers,
    Api::WriteTxnMarkers,
];

const ID: &str = "invoices-1";

fn on_id(operation: Operation) -> AccessRule {
    rule(ResourceType::TransactionalId, ID, operation)
}

struct Checker {
    secured: Secured,
    users: usize,
    checked: Vec<Api>,
}

impl Checker {
    async fn client(&mut self, rules: &[AccessRule]) -> Client<TlsStream<TcpStream>> {
        self.users += 1;
        self.secured.kafka(0, self.secured.user(&format!("user{}", self.users), rules).await).await
    }

    /// The request passes with `needed`, and is rejected with the right code if any one of them is denied.
    async fn check<R: Request<Response: std::fmt::Debug>>(
        &mut self,
        version: i16,
        needed: &[AccessRule],
        request: R,
    ) {
        let codes = [
            (ErrorCode::TOPIC_AUTHORIZATION_FAILED, ResourceType::Topic),
            (ErrorCode::GROUP_AUTHORIZATION_FAILED, ResourceType::Group),
            (ErrorCode::CLUSTER_AUTHORIZATION_FAILED, ResourceType::Cluster),
            (ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED, ResourceType::TransactionalId),
        ];
        for denied in [None].into_iter().chain(needed.iter().map(Some)) {
            let all_but = |rule: &AccessRule| {
                vec![on_topic(All), on_group(All), on_id(All), on_cluster(All), denying(rule.clone())]
            };
            let mut client = self.client(&denied.map_or_else(|| needed.to_vec(), all_but)).await;
            let response = format!("{:?}", client.ask(version, &request).await);
            let missing = codes.iter().find(|(code, _)| response.contains(&format!("{code:?}")));
            assert_eq!(
                missing.map(|it| it.1),
                denied.map(AccessRule::resource_type),
                "{:?}: {response}",
                R::API
            );
        }
        let mut anonymous = self.secured.kafka(0, self.secured.key().anonymous()).await;
        anonymous.send(version, &request).await;
        assert_eq!(anonymous.frame().await, None, "{:?}", R::API);
        self.checked.push(R::API);
    }

    async fn check_producers(&mut self) {
        let (write, transactional_id) = ([on_id(Write), on_topic(Write)], || ID.into());
        let mut builder = Builder::new();
        builder.push(WHEN, None, Some(b"x"), []).unwrap();
        let batch =
            builder.finish(Codec::None, Some(Producer { id: 1 << 62, epoch: 0, sequence: 0 })).unwrap();
        let produce = produce_request(TOPIC, -1, &[(0, forged(&batch, ATTRIBUTES, &0x10_i16.to_be_bytes()))]);
        self.check(12, &write, produce::Request { transactional_id: Some(transactional_id()), ..produce })
            .await;
        let add = add_partitions_to_txn::Request {
            v3_and_below_transactional_id: transactional_id(),
            v3_and_below_topics: vec![add_partitions_to_txn::Topic {
                name: TOPIC.into(),
                partitions: vec![0],
            }],
            ..Default::default()
        };
        self.check(3, &write, add).await;
        let read = [on_id(Write), on_group(Read), on_topic(Read)];
        let add = add_offsets_to_txn::Request {
            transactional_id: transactional_id(),
            group_id: GROUP.into(),
            ..Default::default()
        };
        self.check(3, &read[..2], add).await;
        let partitions = vec![txn_offset_commit::Partition::default()];
        let commit = txn_offset_commit::Request {
            transactional_id: transactional_id(),
            group_id: GROUP.into(),
            topics: vec![txn_offset_commit::Topic { name: TOPIC.into(), partitions, ..Default::default() }],
            ..Default::default()
        };
        self.check(5, &read, commit).await;
        self.check(
            5,
            &write[..1],
            end_txn::Request { transactional_id: transactional_id(), ..Default::default() },
        )
        .await;
    }

    async fn check_operators(&mut self) {
        let find = find_coordinator::Request { key: ID.into(), key_type: 1, ..Default::default() };
        self.check(3, &[on_id(Describe)], find).await;
        self.check(
            0,
            &[on_id(Describe)],
            describe_transactions::Request { transactional_ids: vec![ID.into()] },
        )
        .await;
        self.check(0, &[], list_transactions::Request::default()).await;
        let topics = vec![describe_producers::Topic { name: TOPIC.into(), partition_indexes: vec![0] }];
        self.check(0, &[on_topic(Read)], describe_producers::Request { topics }).await;
        let topics = vec![write_txn_markers::Topic { name: TOPIC.into(), partition_indexes: vec![0] }];
        let markers = vec![write_txn_markers::Marker { topics, ..Default::default() }];
        self.check(1, &[on_cluster(Alter)], write_txn_markers::Request { markers }).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn every_transactional_request_needs_its_permissions_and_no_others() {
    let mut checker = Checker { secured: Secured::start(1, &[]), users: 0, checked: Vec::new() };
    let init = init_producer_id::Request {
        transactional_id: Some(ID.into()),
        transaction_timeout_ms: 60_000,
        ..Default::default()
    };
    checker.check(5, &[on_id(Write)], init.clone()).await;
    let owner = checker.secured.user("owner", &[on_id(Write)]).await;
    wait::until_async("the transactional id exists", async || {
        let response = checker.secured.kafka(0, owner.clone()).await.ask(5, &init).await;
        wait::equal(response.error_code, ErrorCode::NONE)
    })
    .await;
    checker.check_producers().await;
    checker.check_operators().await;
    assert!(APIS.iter().all(|api| checker.checked.contains(api)));

    for (rules, visible) in [(vec![on_id(Describe)], 1), (vec![on_topic(All), on_group(All)], 0)] {
        let mut client = checker.client(&rules).await;
        let listed = wait::until_async("the coordinators are available", async || {
            let listed = client.ask(0, &list_transactions::Request::default()).await;
            wait::that(listed, |listed| listed.error_code != ErrorCode::COORDINATOR_NOT_AVAILABLE)
        })
        .await;
        assert_eq!((listed.error_code, listed.transaction_states.len()), (ErrorCode::NONE, visible));
    }
}
