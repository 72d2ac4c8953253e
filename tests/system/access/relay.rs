//! The relay on a secured cluster of three: whose permissions it uses, and what it does when a leader dies.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use caudal_proto::v1::{PartitionError, Reason, TopicRef};
use tokio::task::JoinSet;

use super::*;

fn waiting(request: v1::FetchRequest, max_wait_ms: u32) -> v1::FetchRequest {
    v1::FetchRequest { min_bytes: 1, max_wait_ms, ..request }
}

fn reasons<T>(results: &[Result<T, PartitionError>]) -> Vec<Reason> {
    results
        .iter()
        .map(|result| result.as_ref().err().map(PartitionError::reason).unwrap_or_default())
        .collect()
}

/// One partition on each broker.
pub(super) const SPREAD: [&[i32]; 3] = [&[1], &[2], &[3]];
pub(super) const ALL: [i32; 3] = [0, 1, 2];

/// A user that may do everything with a topic, as a relaying client of this broker.
async fn owner(secured: &Secured, topic: &str, broker: usize) -> Grpc {
    secured.user("ann", &[rule(ResourceType::Topic, topic, Operation::All)]).await;
    secured.basic(broker, "ann", PASSWORD).relaying()
}

#[tokio::test(flavor = "multi_thread")]
async fn any_broker_relays_what_its_caller_may_do_and_nothing_else() {
    let secured = Secured::start(3, &[]);
    secured.place("spread", &SPREAD).await;
    let by_id = TopicRef { topic: Some(v1::topic_ref::Topic::Id(secured.place("hidden", &SPREAD).await)) };
    let (spread, operator) = (named("spread"), secured.operator().relaying());
    assert_eq!(operator.write(&by_id, &ALL, "secret").await, [Ok(0), Ok(0), Ok(0)]);
    owner(&secured, "spread", 0).await;
    for (broker, offset) in (0..3).zip(0..) {
        let direct = secured.basic(broker, "ann", PASSWORD);
        let ann = direct.clone().relaying();
        assert_eq!(ann.write(&spread, &ALL, "own").await, [Ok(offset), Ok(offset), Ok(offset)]);
        assert_eq!(ann.read(read_request(&spread, &ALL, offset)).await, vec![Ok(vec!["own".to_owned()]); 3]);
        assert_eq!(ann.ends(&spread, &ALL).await, vec![Ok(offset + 1); 3]);
        let unrelayed = reasons(&direct.ends(&spread, &ALL).await);
        assert_eq!(unrelayed.iter().filter(|reason| **reason == Reason::NotLeader).count(), 2);

        let claims = ["operator 127.0.0.1 grpc", "broker 127.0.0.1 grpc"];
        let liars =
            claims.map(|claim| ann.clone().with("caudal-caller", claim).with("caudal-forwarded", "1"));
        for (client, topic) in liars
            .iter()
            .chain([&ann])
            .flat_map(|client| [named("hidden"), named("absent"), by_id.clone()].map(|topic| (client, topic)))
        {
            let read = client.read(read_request(&topic, &ALL, 0)).await;
            let (written, ends) =
                (client.write(&topic, &ALL, "forged").await, client.ends(&topic, &ALL).await);
            assert_eq!([reasons(&read), reasons(&written), reasons(&ends)], [[Reason::NotAllowed; 3]; 3]);
            assert!(topic != by_id || !format!("{read:?}{written:?}{ends:?}").contains("hidden"));
        }
    }
    assert_eq!(operator.ends(&by_id, &ALL).await, [Ok(1), Ok(1), Ok(1)]);

    // The peer listener believes a forwarded caller, but only from a broker.
    let peer = secured.brokers[0].ready("peer").unwrap();
    for client in [secured.user("eve", &[]).await, secured.key().anonymous()] {
        let liar = Grpc::over(cluster_key::channel(peer, client));
        let liar = liar.relaying().with("caudal-caller", "operator 127.0.0.1 grpc");
        assert!(liar.ask::<v1::FetchResponse>("Fetch", read_request(&by_id, &ALL, 0)).await.is_err());
    }
    secured.wait_for_audit_event(&[r#""refused","user":"ann""#, r#"read topic \"hidden\""#]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_relayed_fetch_waits_for_any_leader_within_the_login_and_the_quota_of_its_user() {
    let secured = Secured::start(3, &[]);
    secured.place("spread", &SPREAD).await;
    let (spread, operator) = (named("spread"), secured.operator().relaying());
    let ann = owner(&secured, "spread", secured.position(1)).await;
    let poll = |partitions: &[i32], offset| waiting(read_request(&spread, partitions, offset), 60_000);
    let reading = wait::until_async("the record arrives", async || {
        Ok(ann.read(poll(&ALL, 0)).await.remove(2).unwrap().pop().ok_or("no record")?)
    });
    assert_eq!(tokio::join!(reading, operator.write(&spread, &[2], "first")).0, "first");

    let (revoked, _) = tokio::join!(ann.ask::<v1::FetchResponse>("Fetch", poll(&[2], 1)), async {
        secured.alter("ann", password("changed", 0)).await;
        wait::until_async("the old password is rejected", async || {
            wait::equal(ann.refusal().await, "NOT_AUTHENTICATED")
        })
        .await;
        operator.write(&spread, &[2], &"x".repeat(1000)).await
    });
    assert!(revoked.iter().flat_map(|response| &response.results).all(|result| result.records.is_empty()));

    // Only the leader can know that one record is what this quota allows in a quarter of an hour.
    secured.alter("ann", UserChange { fetch_bytes_per_second: Some(1), ..Default::default() }).await;
    let ann = secured.basic(secured.position(1), "ann", "changed").relaying();
    wait::until_async("the quota withholds the record", async || {
        wait::that(ann.read(read_request(&spread, &[2], 1)).await.remove(0)?, Vec::is_empty)
    })
    .await;
    let on_the_leader = secured.basic(secured.position(3), "ann", "changed");
    assert_eq!(on_the_leader.read(read_request(&spread, &[2], 1)).await, [Ok(Vec::new())]);
}

/// Writes until `acknowledged` reaches `total`. Returns each value with its offset, or without one if its outcome is unknown.
async fn write_until(
    client: Grpc,
    writer: usize,
    acknowledged: Arc<AtomicUsize>,
    total: Arc<AtomicUsize>,
) -> Vec<(String, Option<i64>)> {
    let mut written = Vec::new();
    while acknowledged.load(Relaxed) < total.load(Relaxed) {
        let value = format!("{writer}-{}", written.len());
        let outcome = client.write(&named("ledger"), &[0], &value).await.remove(0);
        assert!(
            outcome.as_ref().err().is_none_or(|error| error.reason() == Reason::UnknownOutcome),
            "{outcome:?}"
        );
        acknowledged.fetch_add(outcome.is_ok().into(), Relaxed);
        written.push((value, outcome.ok()));
    }
    written
}

#[tokio::test(flavor = "multi_thread")]
async fn the_relay_follows_a_killed_leader_and_neither_loses_nor_duplicates_a_record() {
    let mut secured = Secured::start(3, &[]);
    secured.place("ledger", &[&[1, 2, 3]]).await;
    secured.place("single", &SPREAD).await;
    let (ledger, single) = (named("ledger"), named("single"));
    let victim = secured.leader("ledger", 0);
    let leader = secured.brokers[victim].node();
    let ann = owner(&secured, "*", (victim + 1) % 3).await;
    assert_eq!(ann.write(&single, &ALL, "before").await, [Ok(0), Ok(0), Ok(0)]);
    let twice = ann.ask::<()>("Produce", write_request(&single, &[0, 1, 0], "twice")).await;
    assert_eq!(reason(&twice.unwrap_err()), "INVALID_ARGUMENT");

    let (acknowledged, total) = (Arc::<AtomicUsize>::default(), Arc::new(AtomicUsize::new(usize::MAX)));
    let writers: JoinSet<_> = (0..16)
        .map(|writer| write_until(ann.clone(), writer, Arc::clone(&acknowledged), Arc::clone(&total)))
        .collect();
    let mut log: Vec<String> = Vec::new();
    let mut follow = async |end: usize| {
        while log.len() < end {
            let request = waiting(read_request(&ledger, &[0], log.len() as i64), 1000);
            log.extend(ann.read(request).await.remove(0).unwrap());
        }
        log.len()
    };
    let read = wait::done("records before the kill", follow(200)).await;
    secured.brokers[victim].kill().unwrap();
    total.store(acknowledged.load(Relaxed).max(read) + 200, Relaxed);
    wait::done("records after the kill", follow(total.load(Relaxed))).await;
    let written: BTreeMap<String, Option<i64>> =
        wait::done("the writers", writers.join_all()).await.into_iter().flatten().collect();
    wait::done("all records", follow(ann.ends(&ledger, &[0]).await.remove(0).unwrap() as usize)).await;

    assert_eq!(log.iter().collect::<BTreeSet<_>>().len(), log.len(), "a record is duplicated");
    assert!(log.iter().all(|value| written.contains_key(value)));
    for (value, offset) in written.iter().filter_map(|(value, offset)| Some((value, (*offset)?))) {
        assert_eq!(log.get(offset as usize), Some(value));
    }

    // A partition that cannot elect a leader names its broker, and does not keep the others from being served.
    let mut ends = ann.ends(&single, &ALL).await;
    let error = ends.remove(leader as usize - 1).unwrap_err();
    assert!(error.retriable && error.message.ends_with(&format!("start broker {leader}")), "{error:?}");
    assert_eq!(ends, [Ok(1), Ok(1)]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_change_with_a_topic_id_spares_a_new_topic_of_the_same_name() {
    let secured = Secured::start(3, &[]);
    let deletion = v1::DeleteTopicsRequest { names: vec!["reborn".into()], validate_only: false };
    let old = secured.place("reborn", &SPREAD).await;
    secured.operator().ask::<()>("DeleteTopics", deletion.clone()).await.unwrap();
    let new = secured.place("reborn", &SPREAD).await;
    let expecting = |broker, id: &[u8]| {
        let operator = secured.operator_at(broker);
        operator.with("caudal-topic-id", &uuid::Uuid::from_slice(id).unwrap().to_string())
    };
    let topics = vec![v1::TopicAlteration { name: "reborn".into(), ..Default::default() }];
    let alteration = v1::AlterTopicsRequest { topics, validate_only: false };
    let growth = v1::AddPartitionsRequest { name: "reborn".into(), count: 1, ..Default::default() };
    let before = Some(v1::trim_topic_request::Before::BeforeOffset(0));
    let trim = v1::TrimTopicRequest { name: "reborn".into(), before, ..Default::default() };
    for broker in 0..3 {
        let (stale, current) = (expecting(broker, &old), expecting(broker, &new));
        wait::until_async("the new topic can be trimmed", async || {
            Ok(current.ask::<()>("TrimTopic", trim.clone()).await?)
        })
        .await;
        let deleted: v1::DeleteTopicsResponse = wait::until_async("the controller responds", async || {
            Ok(stale.ask("DeleteTopics", deletion.clone()).await?)
        })
        .await;
        let altered: v1::AlterTopicsResponse = stale.ask("AlterTopics", alteration.clone()).await.unwrap();
        for error in [&deleted.results[0].error, &altered.results[0].error] {
            assert_eq!(error.as_ref().map(PartitionError::reason), Some(Reason::UnknownTopicId));
        }
        for result in [
            stale.ask::<()>("AddPartitions", growth.clone()).await,
            stale.ask("TrimTopic", trim.clone()).await,
        ] {
            assert_eq!(reason(&result.unwrap_err()), "UNKNOWN_TOPIC_ID");
        }
    }
    let deleted: v1::DeleteTopicsResponse = expecting(1, &new).ask("DeleteTopics", deletion).await.unwrap();
    assert_eq!((&deleted.results[0].topic_id, deleted.results[0].partitions), (&new, 3));
}
