//! Every method that a broker passes to another one, while that one is frozen, killed or merely slow.

mod cases;

use std::collections::BTreeSet;

use caudal_proto::methods;
use caudal_proto::rpc::{self, Call, Idempotency, Method};
use caudal_proto::v1::Reason;
use tokio::task::JoinSet;
use tonic::metadata::MetadataMap;

use self::cases::Names;
use super::*;

/// How many failures are injected, each in a new cluster, until every call has met one: see [`Case::has_missed`].
const FAILURES_MAX: usize = 5;

/// A response other than the expected one.
#[derive(Debug)]
struct Unexpected {
    /// The name of its first error's reason.
    reason: Option<String>,
    description: String,
}

#[derive(Clone)]
struct Case {
    call: Call,
    show: fn(bytes::Bytes) -> String,
    /// The rejection with which a healthy cluster responds, if any.
    rejection: Option<Reason>,
}

fn case<Q: Message + 'static, R: Message + Default + std::fmt::Debug>(
    method: Method<Q, R>,
    request: Q,
) -> Case {
    let show = |response| format!("{:?}", rpc::decode::<R>(response).unwrap());
    Case { call: method.call(request), show, rejection: None }
}

impl Case {
    fn rejected(self, reason: Reason) -> Case {
        Case { rejection: Some(reason), ..self }
    }

    /// For a request that a broker may repeat although its method does not say so.
    fn repeatable(mut self) -> Case {
        self.call.is_repeatable = true;
        self
    }

    /// Whether a response is correct for another timing than the intended one, which the test cannot enforce: a broker counts
    /// as down after 300 ms. Such a response proves nothing, and any other fails the test at once.
    fn has_missed(&self, response: &Unexpected) -> bool {
        use Reason::{LeaderNotReady, NotCoordinator, NotLeader, TimedOut, UnknownOutcome};
        let is = |reason: Option<Reason>| response.reason == reason.map(|reason| format!("{reason:?}"));
        let went_to_the_successor = is(self.rejection);
        let went_to_the_target = is(Some(UnknownOutcome)) && !self.call.is_repeatable;
        let found_no_leader =
            [LeaderNotReady, NotCoordinator, NotLeader, TimedOut].map(Some).into_iter().any(is);
        went_to_the_successor || went_to_the_target || found_no_leader
    }

    /// Fails unless the first error in the response, or the lack of one, is as expected.
    async fn expect(self, channel: Channel, expected: Option<Reason>) -> Result<(), Unexpected> {
        let mut headers = MetadataMap::new();
        headers.insert("caudal-relay", "true".parse().unwrap());
        let (found, text) = match self.call.send(channel, headers, usize::MAX).await.map(self.show) {
            Ok(text) => {
                let error =
                    text.split_once("PartitionError { reason: ").and_then(|(_, it)| it.split_once(','));
                (error.map(|(reason, _)| reason.to_owned()), text)
            }
            Err(status) => {
                let reason = Reason::from_str_name(&reason(&status)).unwrap_or_default();
                (Some(format!("{reason:?}")), status.message().to_owned())
            }
        };
        if found == expected.map(|reason| format!("{reason:?}")) {
            return Ok(());
        }
        let description = format!("{}: expected {expected:?}, got: {text}", self.call.method.path);
        Err(Unexpected { reason: found, description })
    }
}

/// A cluster in which one broker, the target, leads everything that the cases name.
struct Scene {
    secured: Secured,
    names: Names,
    /// The target's position among the brokers.
    target: usize,
    /// A client of another broker.
    client: Grpc,
}

impl Scene {
    async fn start() -> Scene {
        let secured = Secured::start(3, &[]);
        let target = wait::until_async("there is a controller", async || {
            Ok(describe_cluster(&secured.operator()).await.control_leader.ok_or("none")?)
        })
        .await;
        let nodes = [target, target % 3 + 1, (target + 1) % 3 + 1];
        let client = secured.operator_at(secured.position(nodes[1]));
        for topic in cases::TOPICS {
            secured.place(topic, &[&nodes]).await;
        }
        let mut numbers = 0..;
        let mut name_on = async |node: i32| {
            wait::until_async("a name has the wanted coordinator", async || {
                let group_id = format!("name{}", numbers.next().unwrap());
                let request = v1::FindCoordinatorRequest { group_id: group_id.clone() };
                let found: v1::FindCoordinatorResponse = client.ask("FindCoordinator", request).await?;
                wait::equal(found.node_id, node).map(|()| group_id)
            })
            .await
        };
        let (group, queue, new) = (name_on(target).await, name_on(target).await, name_on(target).await);
        let names =
            Names { group, queue, new, absent: name_on(target).await, elsewhere: name_on(nodes[1]).await };
        let scene = Scene { target: secured.position(target), secured, names, client };
        for case in cases::setup(&scene.names) {
            // Some of these are served only by their coordinator.
            let mut brokers = (0..3).cycle().map(|at| scene.secured.operator_at(at));
            wait::until_async("the setup succeeds", async || {
                match case.clone().expect(brokers.next().unwrap().channel, None).await {
                    Err(error) if !error.reason.iter().any(|it| it.contains("Exists")) => Err(error.into()),
                    _ => Ok(()),
                }
            })
            .await;
        }
        scene
    }

    /// The numbers that the writes without idempotence increase: records, partitions, and a committed offset.
    async fn counts(&self) -> [i64; 3] {
        wait::until_async("the counts are available", async || {
            let records = self.client.clone().relaying().fetch(cases::WRITTEN).await;
            wait::equal(records.error, None)?;
            let request = v1::GetMetadataRequest { topics: vec![named(cases::GROWN)] };
            let metadata: v1::GetMetadataResponse = self.client.ask("GetMetadata", request).await?;
            let request = v1::DescribeGroupRequest { group_id: self.names.group.clone() };
            let group: v1::DescribeGroupResponse = self.client.ask("DescribeGroup", request).await?;
            let added = metadata.topics[0].partitions.len() as i64 - 1;
            Ok([records.high_watermark, added, group.partitions[0].committed_offset.ok_or(&group)?])
        })
        .await
    }
}

async fn describe_cluster(client: &Grpc) -> v1::DescribeClusterResponse {
    client.ask("DescribeCluster", ()).await.unwrap()
}

#[derive(Clone, Copy, PartialEq)]
enum Failure {
    Frozen,
    Killed,
}

/// Makes the calls that have not passed yet during one failure. Returns the responses of those that missed it.
async fn call_during(failure: Failure, passed: &mut BTreeSet<usize>) -> Vec<String> {
    let mut scene = Scene::start().await;
    let mut cases = cases::all(&scene.names);
    if failure == Failure::Killed {
        // A broker that knows of no controller sends these clients to another broker at once.
        cases.retain(|case| {
            case.rejection != Some(Reason::UnknownTopic)
                || case.call.method.idempotency != Idempotency::NoSideEffects
        });
    }
    // This opens the connections to the target, without which no write could arrive there. Records have one of their own.
    assert_eq!(scene.counts().await, [0; 3]);
    case(methods::PRODUCE, produce(cases::READ)).expect(scene.client.channel.clone(), None).await.unwrap();
    let target = &mut scene.secured.brokers[scene.target];
    match failure {
        Failure::Frozen => target.pause().unwrap(),
        Failure::Killed => drop(target.kill().unwrap()),
    }
    let mut calls = JoinSet::new();
    for (index, case) in cases.into_iter().enumerate().filter(|(index, _)| !passed.contains(index)) {
        // Had such a write been repeated, the new leader would have responded.
        let is_lost = failure == Failure::Frozen && !case.call.is_repeatable;
        let expected = if is_lost { Some(Reason::UnknownOutcome) } else { case.rejection };
        let response = case.clone().expect(scene.client.channel.clone(), expected);
        calls.spawn(async move { (index, case, response.await) });
    }
    let mut missed = Vec::new();
    for (index, case, result) in wait::done("all responses", calls.join_all()).await {
        if let Err(response) = result {
            assert!(case.has_missed(&response), "{response:?}");
            missed.push(response.description);
        } else {
            passed.insert(index);
        }
    }
    if failure == Failure::Frozen {
        target.go_on().unwrap();
        wait::until_async("all brokers are up", async || {
            wait::that(describe_cluster(&scene.client).await.nodes, |nodes| nodes.iter().all(|node| node.up))
        })
        .await;
    }
    let counts = scene.counts().await;
    assert!(counts.iter().all(|count| *count <= 1), "a write was applied twice: {counts:?}");
    missed
}

async fn check(failure: Failure) {
    let mut passed = BTreeSet::new();
    for _ in 0..FAILURES_MAX {
        let missed = call_during(failure, &mut passed).await;
        if missed.is_empty() {
            return;
        }
        eprintln!("{missed:#?}");
    }
    panic!("some calls did not get the expected response during any of {FAILURES_MAX} failures");
}

#[test]
fn every_method_has_a_case_or_is_never_forwarded() {
    let name = |method: &rpc::MethodInfo| method.path.rsplit('/').next().unwrap();
    let cases = cases::all(&Names::default());
    let covered =
        cases.iter().map(|case| name(&case.call.method)).chain(cases::NEVER_FORWARDED.split_whitespace());
    assert_eq!(covered.collect::<BTreeSet<_>>(), methods::ALL.iter().map(name).collect());
}

#[tokio::test(flavor = "multi_thread")]
async fn reads_outlast_a_frozen_leader_and_writes_are_not_repeated() {
    check(Failure::Frozen).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn every_call_waits_for_the_successor_of_a_killed_leader() {
    check(Failure::Killed).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_that_is_briefly_down_fails_no_write() {
    let secured = Secured::start(3, &[]);
    secured.place(cases::WRITTEN, &[&[2]]).await;
    let client = secured.operator_at(secured.position(1));
    let leader = &secured.brokers[secured.position(2)];
    let write =
        || tokio::spawn(case(methods::PRODUCE, produce(cases::WRITTEN)).expect(client.channel.clone(), None));
    wait::done("the first write", write()).await.unwrap().unwrap();
    leader.pause().unwrap();
    let before = write();
    wait::until_async("the leader is down", async || {
        wait::that(describe_cluster(&client).await.nodes, |nodes| {
            nodes.iter().any(|it| it.node_id == 2 && !it.up)
        })
    })
    .await;
    let during = write();
    // Long enough for both calls to check on their leader.
    wait::pause_async(std::time::Duration::from_millis(600)).await;
    leader.go_on().unwrap();
    for write in [before, during] {
        wait::done("the write", write).await.unwrap().unwrap();
    }
    assert_eq!(client.relaying().fetch(cases::WRITTEN).await.high_watermark, 3);
}
