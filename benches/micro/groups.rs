//! Consumer groups: a large one shared out anew, and rounds of commits and heartbeats among many small ones.

mod settings;

use std::hint::black_box;
use std::sync::Arc;

use caudal_broker::ids::{NodeId, Offset, PartitionId, TopicId};
use caudal_broker::state::{
    Assignor, Beat, Catalog, Command, Commit, GroupCommand, GroupPlan, GroupRequest, GroupRound, Groups,
    GroupsContext, NewMember, NewOffset, Subscription, TopicSpec, TopicValues,
};
use caudal_proto::name::GroupName;
use criterion::{BatchSize, BenchmarkId, Criterion, Throughput, criterion_group, criterion_main};
use uuid::Uuid;

/// Partitions of each topic.
const PARTITIONS: usize = 100;

/// Topics `t0` to `t9` with [`PARTITIONS`] each.
fn catalog() -> Catalog {
    let member = NewMember {
        uuid: Uuid::from_u128(1),
        address: String::new(),
        peer_address: String::new(),
        rack: None,
        level: 1,
        name: None,
    };
    let mut catalog = Catalog::default();
    catalog.apply(Command::Found { members: vec![member] });
    let topic = |at| TopicSpec {
        id: topic(at),
        name: format!("t{at}"),
        partitions: vec![vec![NodeId(1)]; PARTITIONS],
        values: TopicValues::default(),
        pinned: false,
        has_default_replicas: false,
        rejects_collision: false,
    };
    catalog.apply(Command::CreateTopics { topics: (0..10).map(topic).collect(), if_not_exists: false });
    catalog
}

fn topic(at: u128) -> TopicId {
    TopicId(Uuid::from_u128(0x7000 + at))
}

fn join(group: &str, member: usize, topics: &[usize], assignor: Assignor) -> GroupRequest {
    let topics = topics.iter().map(|at| Arc::from(format!("t{at}"))).collect();
    GroupRequest::Beat(Beat {
        group: GroupName::new(group).expect("a name"),
        member: format!("member-{member:036}").into(),
        epoch: 0,
        instance: None,
        rack: None,
        client: "client".into(),
        host: "192.0.2.1".into(),
        subscription: Some(Subscription { topics, ..Default::default() }),
        assignor: Some(assignor),
        owned: None,
        session_timeout_ms: None,
        rebalance_timeout_ms: None,
        polled_ms_ago: None,
    })
}

fn plan(groups: &Groups, catalog: &Catalog, request: GroupRequest) -> GroupCommand {
    match groups.plan(request, &GroupsContext { topics: catalog, now_ms: 0 }) {
        GroupPlan::Propose(command) => command,
        GroupPlan::Answer(answer) => panic!("nothing to do: {answer:?}"),
    }
}

fn round(commands: Vec<GroupCommand>) -> GroupRound {
    GroupRound { time_ms: 0, commands }
}

/// 1,000 members, 1,000 partitions, and one member more.
fn one_large_group(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("groups/one more of 1,000 members");
    let catalog = catalog();
    let all: Vec<usize> = (0..10).collect();
    let cases = [
        ("sticky", Assignor::Sticky, 10),
        ("uniform", Assignor::Uniform, 10),
        ("range", Assignor::Range, 10),
        ("sticky, 10 subscriptions", Assignor::Sticky, 5),
    ];
    for (name, assignor, wanted) in cases {
        let mut groups = Groups::default();
        let topics =
            |member: usize| -> Vec<usize> { (0..wanted).map(|at| (member + at) % all.len()).collect() };
        let joins = (0..1_000).map(|at| plan(&groups, &catalog, join("g", at, &topics(at), assignor)));
        let joins = joins.collect();
        groups.apply(round(joins));
        let joins = round(vec![plan(&groups, &catalog, join("g", 1_000, &topics(0), assignor))]);
        group.bench_function(BenchmarkId::from_parameter(name), |bencher| {
            let fresh = || (groups.clone(), joins.clone());
            bencher.iter_batched_ref(
                fresh,
                |(groups, joins)| groups.apply(std::mem::take(joins)),
                BatchSize::LargeInput,
            );
        });
    }
    group.finish();
}

/// As many groups with one member and all partitions of a topic each, more than a coordinator has when 10,000 are spread
/// over all of them.
const SMALL_GROUPS: usize = 1_000;

/// What one coordinator does for [`SMALL_GROUPS`].
fn many_small_groups(criterion: &mut Criterion) {
    let catalog = catalog();
    let mut groups = Groups::default();
    for at in 0..SMALL_GROUPS {
        let joins = plan(&groups, &catalog, join(&format!("group-{at}"), at, &[at % 10], Assignor::Sticky));
        groups.apply(round(vec![joins]));
    }
    let commit = |at: usize| {
        let id = PartitionId { topic: topic(at as u128 % 10), partition: at as i32 % PARTITIONS as i32 };
        let metadata = Arc::default();
        GroupRequest::Commit(Commit {
            group: GroupName::new(&format!("group-{at}")).expect("a name"),
            member: Some((format!("member-{at:036}").into(), 1)),
            offsets: vec![NewOffset { partition: id, offset: Offset(5), leader_epoch: 1, metadata }],
        })
    };
    let requests: Vec<GroupRequest> = (0..SMALL_GROUPS).map(commit).collect();
    let commits = round(requests.iter().map(|one| plan(&groups, &catalog, one.clone())).collect());
    let bytes = commits.encode();
    let mut group = criterion.benchmark_group("groups/a commit in each of 1,000 groups");
    group.throughput(Throughput::Elements(SMALL_GROUPS as u64));
    group.bench_function("plan", |bencher| {
        let run = |requests: Vec<GroupRequest>| {
            requests.into_iter().map(|one| plan(&groups, &catalog, one)).collect::<Vec<_>>()
        };
        bencher.iter_batched(|| requests.clone(), run, BatchSize::LargeInput);
    });
    group.bench_function("encode", |bencher| bencher.iter(|| black_box(&commits).encode()));
    group.bench_function("decode", |bencher| bencher.iter(|| GroupRound::decode(black_box(&bytes))));
    group.bench_function("apply", |bencher| {
        let mut groups = groups.clone();
        bencher.iter_batched(|| commits.clone(), |commits| groups.apply(commits), BatchSize::LargeInput);
    });
    group.finish();
    let mut group = criterion.benchmark_group("groups/1,000 groups");
    group.bench_function("snapshot", |bencher| bencher.iter(|| groups.snapshot()));
    group.bench_function("nothing is outdated", |bencher| {
        let mut groups = groups.clone();
        let context = GroupsContext { topics: &catalog, now_ms: 0 };
        while !groups.outdated(&context, Some(i64::MAX)).is_empty() {}
        bencher.iter(|| groups.outdated(black_box(&context), Some(i64::MAX)));
    });
    group.finish();
}

criterion_group! { name = benches; config = settings::short(); targets = one_large_group, many_small_groups }
criterion_main!(benches);
