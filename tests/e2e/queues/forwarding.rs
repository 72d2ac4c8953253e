//! Delayed delivery: the queue `timer` forwards the records of `later` to `tasks`.

#[cfg(target_os = "linux")]
mod clocks;
mod early;
mod quotas;

use std::collections::{BTreeMap, BTreeSet};

use caudal_broker::runtime::clock::Clock;
use caudal_client::NewRecord;
use caudal_harness::{Broker, Fixture, wait};
use caudal_proto::delay::{
    DELIVER_AT, DUE_HEADER, FORWARD_DELAY_MS, FORWARD_TO, RUNGS, SOURCE_HEADER, WAITING_CONFIG,
};
use caudal_proto::v1::queue_service_client::QueueServiceClient;
use caudal_tests::api::{Api, Stage};
use caudal_tests::http::wait_for_metric;
use tonic::transport::Channel;

use super::*;

const DEAD: &str = "errors.deadletterqueue.topic.name";
const WAITING: &str = "timer.waiting";
const DAY_MS: i64 = 86_400_000;

fn now_ms() -> i64 {
    Clock::start().wall_ms()
}

fn record(value: &str, headers: &[(&str, &str)]) -> v1::Record {
    let header = |(key, value): &(&str, &str)| v1::RecordHeader {
        key: key.to_string(),
        value: Some(value.to_string().into()),
    };
    v1::Record {
        value: Some(value.to_owned().into()),
        headers: headers.iter().map(header).collect(),
        ..Default::default()
    }
}

fn job(value: &str, due_ms: i64) -> v1::Record {
    record(value, &[(DELIVER_AT, &due_ms.to_string())])
}

fn header<'a>(record: &'a v1::Record, key: &str) -> &'a str {
    let found = record.headers.iter().find(|header| header.key == key);
    found.map_or("", |header| str::from_utf8(header.value()).unwrap())
}

fn value(record: &v1::Record) -> &str {
    str::from_utf8(record.value()).unwrap()
}

fn creation(settings: &[(&str, &str)]) -> v1::CreateQueueRequest {
    let settings = [(FORWARD_TO, "tasks"), (DEAD, "dead")].iter().chain(settings);
    v1::CreateQueueRequest {
        queue: "timer".into(),
        topics: vec!["later".into(), WAITING.into()],
        settings: settings.map(|(key, value)| (key.to_string(), value.to_string())).collect(),
        ..Default::default()
    }
}

fn alteration() -> v1::AlterQueueRequest {
    v1::AlterQueueRequest { queue: "timer".into(), ..Default::default() }
}

/// A connection to a broker.
struct Timer {
    api: Api,
    queues: QueueServiceClient<Channel>,
}

impl Timer {
    fn over(channel: Channel) -> Timer {
        Timer { api: Api::over(channel.clone()), queues: QueueServiceClient::new(channel) }
    }

    async fn with_topics(channel: Channel) -> Timer {
        let timer = Timer::over(channel);
        for topic in ["later", "tasks", "dead"] {
            timer.api.create(topic, 1, &[("retention.ms", "-1")]).await;
        }
        timer.api.create(WAITING, RUNGS, &WAITING_CONFIG).await;
        timer
    }

    async fn create(broker: &Broker, settings: &[(&str, &str)]) -> Timer {
        let mut timer = Timer::with_topics(broker.channel()).await;
        timer.queues.create_queue(creation(settings)).await.unwrap();
        timer
    }

    async fn send(&self, records: impl IntoIterator<Item = v1::Record>) {
        let records = v1::PlainRecords { records: records.into_iter().collect() };
        self.api.send("later", 0, v1::produce_item::Data::Records(records)).await.unwrap();
    }

    async fn annotate(&mut self, key: &str, value: &str) {
        let annotations = [(key.to_owned(), value.to_owned())].into();
        self.queues.alter_queue(v1::AlterQueueRequest { annotations, ..alteration() }).await.unwrap();
    }

    async fn until(&self, condition: impl Fn(&v1::QueueDescription) -> bool) -> v1::QueueDescription {
        wait::until_async("the forwarding queue has the expected state", async || {
            let request = v1::DescribeQueueRequest { queue: "timer".into(), with_finished: false };
            wait::that(self.queues.clone().describe_queue(request).await?.into_inner(), &condition)
        })
        .await
    }

    /// Waits until only this many records are unfinished, and their rungs hold them all.
    async fn rests_with(&self, waiting: i64) -> v1::QueueDescription {
        let rests = |it: &v1::QueueForwarding| it.waiting == Some(waiting) && it.late_ms == Some(0);
        self.until(|it| it.lag == Some(0) && it.forwarding.as_ref().is_some_and(rests)).await
    }

    async fn has_problem(&self, why: &str) -> v1::QueueDescription {
        self.until(|it| it.findings.iter().any(|finding| finding.is_problem && finding.message.contains(why)))
            .await
    }

    async fn read(&self, topic: &str) -> Vec<v1::Record> {
        let mut records = Vec::new();
        loop {
            let fetched = self.api.fetch_now(topic, 0, records.len() as i64, v1::FetchFormat::Records).await;
            if fetched.records.is_empty() {
                return records;
            }
            records.extend(fetched.records.into_iter().filter_map(|it| it.record));
        }
    }

    /// The sorted values in the target, none of which was early.
    async fn delivered(&self) -> Vec<String> {
        let mut values = Vec::new();
        for record in self.read("tasks").await {
            assert!(
                record.timestamp_ms() >= header(&record, DUE_HEADER).parse::<i64>().unwrap(),
                "{record:?}"
            );
            values.push(value(&record).to_owned());
        }
        values.sort();
        values
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn due_records_are_delivered_and_waiting_ones_are_neither_lag_nor_in_memory() {
    let broker = Fixture::new().broker();
    let timer = Timer::create(&broker, &[]).await;
    let due_ms = now_ms() + 3500;
    timer.send(vec![job("distant", due_ms + 30 * DAY_MS); 5000]).await;
    let headers = [(DUE_HEADER, "1"), (DELIVER_AT, &due_ms.to_string()), ("trace", "7")];
    timer
        .send([
            v1::Record { key: Some("k".into()), ..record("soon", &headers) },
            job("past", due_ms - DAY_MS),
        ])
        .await;
    let description = timer.rests_with(5000).await;
    assert_eq!(description.counts, Some(v1::QueueCounts::default()));
    assert_eq!(
        Vec::from_iter(description.findings.iter().map(|it| (&*it.kind, it.is_problem))),
        [("waiting", false)]
    );
    assert_eq!(timer.delivered().await, ["past", "soon"]);
    let soon = timer.read("tasks").await.into_iter().find(|it| it.key() == b"k").unwrap();
    let expected =
        record("", &[("trace", "7"), (DUE_HEADER, &due_ms.to_string()), (SOURCE_HEADER, "later:0:5000")]);
    assert_eq!(soon.headers, expected.headers);
    for (name, expected) in [
        ("forward_waiting", 5000.0),
        ("forward_late_seconds", 0.0),
        ("forward_blocked", 0.0),
        ("lag_records", 0.0),
    ] {
        wait_for_metric(&broker, &format!("caudal_queue_{name}{{queue=\"timer\"}}"), Some(expected));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn no_record_is_lost_or_early_when_the_coordinator_is_killed() {
    let mut cluster = Fixture::new().cluster(3);
    let timer = Timer::create(&cluster.brokers[0], &[("share.record.lock.duration.ms", "2000")]).await;
    cluster.wait_until_usable();
    let input = Timer::over(cluster.brokers[cluster.leader("later", 0)].channel());
    let start_ms = now_ms();
    input.send((0..1000).map(|number| job(&number.to_string(), start_ms + 5 * number))).await;
    let coordinator = timer.until(|it| it.totals.unwrap().accepted > 0).await.coordinator;
    let killed = cluster.brokers.iter().position(|broker| broker.node() == coordinator).unwrap();
    cluster.brokers.remove(killed).kill().unwrap();
    let survivors = [0, 1].map(|index| Timer::over(cluster.brokers[index].channel()));
    survivors[0].rests_with(0).await;
    wait::until_async("the target's leader has every record", async || {
        let values = [survivors[0].delivered().await, survivors[1].delivered().await].concat();
        wait::equal(BTreeSet::from_iter(values).len(), 1000)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_forwarder_does_not_wait_for_the_leases_of_a_killed_one() {
    let mut stage = Stage::new().await;
    let mut timer = Timer::with_topics(stage.channel()).await;
    // The forwarder of a standby's copy leases nothing, so the test can take its place.
    let standby = v1::CreateQueueRequest {
        annotations: [("caudal.migrate.source".into(), "elsewhere".into())].into(),
        ..creation(&[("share.record.lock.duration.ms", "3600000")])
    };
    timer.queues.create_queue(standby).await.unwrap();
    timer.send([job("due", now_ms() - DAY_MS)]).await;
    let as_forwarder = v1::ReceiveRequest { receiver: "(forwarder)".into(), ..request("timer", 1) };
    assert_eq!(timer.queues.receive(as_forwarder).await.unwrap().get_ref().leased.len(), 1);

    stage.crash().await;
    let mut timer = Timer::over(stage.channel());
    timer.annotate("caudal.migrate.source", "").await;
    timer.rests_with(0).await;
    assert_eq!(timer.delivered().await, ["due"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn undeliverable_records_become_dead_letters_with_reasons_and_can_be_redriven() {
    let broker = Fixture::new().broker();
    let timer = Timer::create(&broker, &[]).await;
    broker.ok("topic alter tasks -c max.message.bytes=2000");
    let due_ms = now_ms() + 2500;
    let large = noise(5000);
    let seconds = record("seconds", &[(DELIVER_AT, "1795593600")]);
    timer.send([job("a", due_ms), job(&large, due_ms), seconds, record("none", &[]), job("b", due_ms)]).await;
    timer.api.send_values(WAITING, 0, &["direct"]).await;
    timer.rests_with(0).await;
    assert_eq!(timer.delivered().await, ["a", "b"]);
    let letters = timer.read("dead").await;
    let reasons =
        BTreeMap::from_iter(letters.iter().map(|it| (value(it), header(it, "__dlq.errors.reason"))));
    for (value, why) in [
        (&*large, "topic tasks rejected"),
        ("seconds", "13 digits"),
        ("none", "no header deliver-at"),
        ("direct", "input topic"),
    ] {
        assert!(reasons[value].contains(why), "{}", reasons[value]);
    }
    broker.ok("topic alter tasks -c max.message.bytes=20000");
    broker.ok("queue redrive timer");
    timer.rests_with(0).await;
    assert!(timer.delivered().await.contains(&large));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fixed_delay_applies_to_committed_records_without_a_time() {
    let broker = Fixture::new().broker();
    let timer = Timer::create(&broker, &[(FORWARD_DELAY_MS, "1000")]).await;
    let client = caudal_tests::sdk::connect(&broker).await;
    let mut producer = client.transactional_producer("p").build().await.unwrap();
    producer.begin().unwrap();
    producer.send(NewRecord::to("later").value("aborted")).await.unwrap();
    producer.flush().await.unwrap();
    producer.abort().await.unwrap();
    producer.begin().unwrap();
    producer.send(NewRecord::to("later").value("committed")).await.unwrap();
    producer.commit().await.unwrap();
    let old = v1::Record { timestamp_ms: Some(1_500_000_000_000), ..record("old", &[]) };
    timer.send([old, job("own time", now_ms() + DAY_MS)]).await;
    wait::until_async("both arrive", async || wait::equal(timer.delivered().await, ["committed", "old"]))
        .await;
    timer.rests_with(1).await;
    assert!(timer.read("tasks").await.iter().any(|it| header(it, DUE_HEADER) == "1500000001000"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_filter_and_a_rewind_apply_only_to_the_input_and_a_seek_to_the_end_cancels_everything() {
    let broker = Fixture::new().broker();
    // The copies in the rungs no longer have this header.
    let mut timer = Timer::create(&broker, &[("filter", "attributes:\"deliver-at\"")]).await;
    timer
        .send([job("soon", now_ms() + 2000), record("skipped", &[]), job("distant", now_ms() + DAY_MS)])
        .await;
    timer.rests_with(1).await;
    for (anchor, waiting) in [(v1::SeekAnchor::Start, 2), (v1::SeekAnchor::End, 0)] {
        let to = Some(v1::QueuePosition { to: Some(v1::queue_position::To::Anchor(anchor.into())) });
        timer
            .queues
            .seek_queue(v1::SeekQueueRequest { queue: "timer".into(), to, validate_only: false })
            .await
            .unwrap();
        assert_eq!(timer.rests_with(waiting).await.totals.unwrap().dead_lettered, 0);
        assert_eq!(timer.delivered().await, ["soon", "soon"]);
    }
    let deletion = v1::DeleteQueueRequest { queue: "timer".into(), validate_only: false };
    timer.queues.delete_queue(deletion).await.unwrap();
    timer.queues.create_queue(creation(&[])).await.unwrap();
    timer.rests_with(1).await;
    assert_eq!(timer.delivered().await.len(), 3, "a new queue reads the input, but not the old rungs");
}

#[tokio::test(flavor = "multi_thread")]
async fn unsafe_settings_and_other_receivers_are_rejected() {
    let broker = Fixture::new().broker();
    let mut timer = Timer::with_topics(broker.channel()).await;
    let mut requests = Vec::new();
    for (key, value, why) in [
        (FORWARD_TO, "later", "would loop"),
        (FORWARD_TO, "dead", "dead letter topic"),
        (FORWARD_TO, "missing", "missing"),
        (FORWARD_DELAY_MS, "-1", "from 0 to"),
        (DEAD, "", "invalid records"),
        ("order", "key", "has no order"),
        ("share.delivery.count.limit", "5", "without limit"),
        ("share.isolation.level", "read_uncommitted", "only committed"),
    ] {
        requests.push((creation(&[(key, value)]), why));
    }
    timer.api.create("short.waiting", 1, &WAITING_CONFIG).await;
    timer.api.create("expiring.waiting", RUNGS, &[]).await;
    for (queue, why) in [("short", "19 partitions"), ("expiring", "retention.ms=-1")] {
        let topics = vec!["later".into(), format!("{queue}.waiting")];
        requests.push((v1::CreateQueueRequest { queue: queue.into(), topics, ..creation(&[]) }, why));
    }
    for (request, why) in requests {
        let status = timer.queues.create_queue(request).await.unwrap_err();
        assert!(status.message().contains(why), "{status}");
    }
    timer.queues.create_queue(creation(&[])).await.unwrap();
    for (request, why) in [
        (v1::AlterQueueRequest { reset: vec![FORWARD_TO.into()], ..alteration() }, "create another queue"),
        (v1::AlterQueueRequest { remove_topics: vec![WAITING.into()], ..alteration() }, "must also read"),
    ] {
        let status = timer.queues.alter_queue(request).await.unwrap_err();
        assert!(status.message().contains(why), "{status}");
    }
    let status = timer.queues.receive(request("timer", 1)).await.unwrap_err();
    assert!(status.message().contains("to topic \"tasks\""), "{status}");
    assert!(
        broker
            .fails("topic alter --yes timer.waiting -c retention.ms=1d", 1)
            .contains("could lose waiting records")
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_standby_is_quiet_but_a_blocked_forwarder_is_reported_and_loses_nothing() {
    let broker = Fixture::new().broker();
    let mut timer = Timer::create(&broker, &[]).await;
    timer.annotate("caudal.migrate.source", "elsewhere").await;
    timer.send([job("due", now_ms())]).await;
    wait_for_metric(&broker, "caudal_queue_lag_records{queue=\"timer\"}", Some(1.0));
    assert!(timer.until(|_| true).await.findings.iter().all(|it| !it.is_problem));
    broker.ok("topic delete tasks --yes");
    timer.annotate("caudal.migrate.source", "").await;
    assert!(timer.has_problem("does not exist").await.forwarding.unwrap().late_ms > Some(0));
    timer.api.create("tasks", 1, &[("import.source", "backup")]).await;
    wait::until("health warns", || {
        wait::contains(broker.json("cluster health").to_string(), "its topics is in import mode")
    });
    wait_for_metric(&broker, "caudal_queue_forward_blocked{queue=\"timer\"}", Some(1.0));
    broker.ok("topic delete tasks --yes");
    timer.api.create("tasks", 1, &[]).await;
    timer.rests_with(0).await;
    assert_eq!(timer.delivered().await, ["due"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn records_are_forwarded_with_the_permissions_of_the_user_who_set_the_target() {
    let broker = Fixture::new().secured().broker();
    let mut timer = Timer::with_topics(broker.key().operator(broker.address())).await;
    timer.queues.create_queue(creation(&[])).await.unwrap();
    let id = broker.json("user create ann --no-password")["user"]["id"].as_u64().unwrap();
    let login = broker.key().client(caudal_net::authority::Role::User(id));
    let mut ann = QueueServiceClient::new(caudal_harness::cluster_key::channel(broker.address(), login));
    for topic in ["later", WAITING, "dead"] {
        broker.ok(format!("access allow ann all {topic} --group timer"));
    }
    let set = |key: &str, value: &str| v1::AlterQueueRequest {
        set: [(key.into(), value.into())].into(),
        ..alteration()
    };
    for request in [set(FORWARD_TO, "tasks"), set(FORWARD_DELAY_MS, "0")] {
        assert_eq!(ann.alter_queue(request).await.unwrap_err().code(), tonic::Code::PermissionDenied);
    }
    broker.ok("access allow ann write tasks");
    assert_eq!(ann.alter_queue(set(FORWARD_TO, "tasks")).await.unwrap().get_ref().owner, "ann");
    broker.ok("access revoke ann write tasks");
    timer.send([job("due", now_ms())]).await;
    timer.has_problem("needs write on the target").await;
    timer.until(|it| it.forwarding.as_ref().unwrap().late_ms > Some(1500)).await;
    assert!(timer.delivered().await.is_empty());
    broker.ok("access allow ann write tasks");
    timer.rests_with(0).await;
    assert_eq!(timer.delivered().await, ["due"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn rungs_are_trimmed_to_their_earlier_positions_and_never_beyond_a_waiting_record() {
    const TRIM: &str = "caudal.forward.trim";
    let mut stage = Stage::new().await;
    let mut timer = Timer::create(&stage, &[]).await;
    timer.api.send_values(WAITING, 0, &["a", "b", "c"]).await;
    timer.send([job("distant", now_ms() + 30 * DAY_MS)]).await;
    let rung = timer.rests_with(1).await.partitions.into_iter().find(|it| it.topic == WAITING).unwrap();
    let id = u128::from_be_bytes(rung.topic_id[..].try_into().unwrap());
    let noted = format!("{id:032x} {} 2{}", now_ms() - DAY_MS, " 1".repeat(RUNGS as usize - 1));
    timer.annotate(TRIM, &noted).await;
    // A forwarder checks the annotation when it starts.
    stage.crash().await;
    let timer = Timer::over(stage.channel());
    let current = format!(" 3{}", " 0".repeat(RUNGS as usize - 1));
    timer.until(|it| it.queue.as_ref().unwrap().annotations[TRIM].ends_with(&current)).await;
    assert_eq!(timer.api.offset(WAITING, 0, v1::OffsetAnchor::Start).await, 2);
    assert_eq!(timer.api.offset(WAITING, RUNGS - 1, v1::OffsetAnchor::Start).await, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_record_keeps_its_partition_if_the_target_has_as_many_and_otherwise_goes_by_its_key() {
    let broker = Fixture::new().broker();
    let timer = Timer::create(&broker, &[]).await;
    let keys = Vec::from_iter((0..20).map(|number| number.to_string()));
    let mut expected = [0; 3];
    for topic in ["tasks", "later"] {
        broker.ok(format!("topic add-partitions {topic} -n 2"));
        timer.api.wait_until_led(topic).await;
        timer
            .send(
                keys.iter()
                    .map(|key| v1::Record { key: Some(key.clone().into()), ..job("", now_ms() + 500) }),
            )
            .await;
        timer.rests_with(0).await;
        for key in &keys {
            let by_key = caudal_proto::partitioner::Partitioner::Murmur2.partition(key.as_bytes(), 3);
            expected[if topic == "later" { 0 } else { by_key as usize }] += 1;
        }
        for (partition, count) in (0..).zip(expected) {
            assert_eq!(timer.api.offset("tasks", partition, v1::OffsetAnchor::End).await, count);
        }
    }
}
