//! More shards: each record is in the shard of its key, so reading parents before children keeps each key in order.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;

use super::*;
use caudal_tests::kinesis::secured::{ORDERS, Secured, large};

#[tokio::test(flavor = "multi_thread")]
async fn a_put_that_a_growth_overtakes_on_any_broker_continues_in_the_new_shard() {
    let secured = Secured::start(3);
    secured.create_topic(ORDERS);
    for (broker, (parent, child)) in [(0, 2), (1, 4), (3, 7)].into_iter().enumerate() {
        // This hash key moves from partition 0 to partition 1.
        let entries = ["a", "b", "c"].map(|text| routed(u128::MAX / (broker as u128 + 1) - 1, &large(text)));
        let grow = async { secured.root.grow(broker + 2).await.unwrap() };
        let response = secured.put_around(broker, parent, &entries, grow).await;
        assert_eq!(column(&response["Records"], "ShardId"), [parent, child, child].map(shard_id));
        assert_eq!(secured.root.read(parent).await, ["a"]);
        assert_eq!(secured.root.read(child).await, ["b", "c"]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn growth_under_load_on_three_brokers_delivers_each_record_once_in_the_order_of_its_key() {
    let cluster = Fixture::new().setting(LISTEN).topic("orders --partitions 2").cluster(3);
    let clients: Vec<_> = cluster.brokers.iter().map(Client::to).collect();
    let (written, rounds) = (RefCell::new(BTreeMap::<_, Vec<_>>::new()), Cell::new(0));
    let (is_grown, writers) = (Cell::new(false), Cell::new(3));
    let write = async |writer: usize| {
        for round in (writer..).take_while(|_| !is_grown.get()) {
            let keys = || (0..12).map(|key| format!("{writer}.{key}"));
            let entries: Vec<_> = keys().map(|key| entry(&key, format!("{key} {round}"))).collect();
            let receipts = clients[round % 3].put(&entries).await;
            for (key, shard) in keys().zip(column(&receipts, "ShardId")) {
                written.borrow_mut().entry(key).or_default().push(format!("{round} {shard}"));
            }
            rounds.set(rounds.get() + 1);
        }
        writers.set(writers.get() - 1);
    };
    let grow = async {
        for step in 0..4 {
            rounds.set(0);
            wait::until_async("more puts succeed", async || wait::that(rounds.get(), |rounds| *rounds >= 12))
                .await;
            let request = caudal_proto::v1::AddPartitionsRequest {
                name: "orders".into(),
                count: 1,
                ..Default::default()
            };
            match step {
                0 | 2 => drop(
                    caudal_tests::api::Api::connect(&cluster.brokers[step])
                        .await
                        .topics
                        .add_partitions(request)
                        .await
                        .unwrap(),
                ),
                1 => drop(clients[1].grow(4).await.unwrap()),
                _ => is_grown.set(true),
            }
        }
    };
    let read = async {
        let (mut read, mut clients) = (BTreeMap::<_, Vec<_>>::new(), clients.iter().cycle());
        for shard in 0..2 + 3 + 4 + 5 {
            let (mut iterator, mut is_done) =
                (clients.next().unwrap().iterator(shard, "TRIM_HORIZON").await, false);
            while iterator.is_string() && !is_done {
                is_done = writers.get() == 0;
                for text in clients.next().unwrap().drain(&mut iterator).await {
                    let (key, round) = text.split_once(' ').unwrap();
                    read.entry(key.to_owned()).or_default().push(format!("{round} {}", shard_id(shard)));
                }
            }
        }
        read
    };
    // The waits of `grow` bound all loops: the writers stop after it, and the reader after them.
    let (read, ..) = tokio::join!(read, grow, write(0), write(1), write(2));
    assert_eq!(read, written.take());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_closes_the_shards_so_that_later_checkpoints_skip_nothing() {
    let (stage, client) = start(1).await;
    client.put_texts(&["old"]).await;
    // The next record must get a later timestamp.
    wait::pause_async(Duration::from_millis(5)).await;
    client.put_texts(&["parent"]).await;
    let page = client.get(&client.iterator(0, "TRIM_HORIZON").await).await.unwrap();
    let seconds = page["Records"][1]["ApproximateArrivalTimestamp"].as_f64().unwrap();
    let until = format!(" --until {:.0}", seconds * 1000.0 - 1.0);
    client.grow(2).await.unwrap();
    client.put_texts(&["child"]).await;
    let backup = stage.path("backup");
    stage.ok(format!("backup create {}", backup.display()));
    let checkpoint = &client.put_texts(&["lost", "too"]).await[1]["SequenceNumber"];
    for (flags, expected) in [("", ["old parent", "child"]), (&until, ["old", ""])] {
        client.ok("DeleteStream", json!({})).await;
        stage.ok(format!("backup restore {} --topic orders{flags}", backup.display()));
        client.put_texts(&["new"]).await;
        assert_eq!([client.read(0).await.join(" "), client.read(1).await.join(" ")], expected);
        let resumed = client.iterator_at(1, "AFTER_SEQUENCE_NUMBER", checkpoint).await.unwrap();
        assert_eq!(client.get(&resumed).await.unwrap()["ChildShards"][0]["ShardId"], shard_id(3));
        assert_eq!(client.read(3).await, ["new"]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_grown_stream_is_updating_until_every_old_partition_has_a_leader() {
    let mut cluster = Fixture::new().setting(LISTEN).topic("orders --partitions 3 --replicas 1").cluster(3);
    let client = Client::to(&cluster.brokers[0]);
    client.put(&[0, 1 << 127, u128::MAX].map(|hash| routed(hash, "old"))).await;
    cluster.brokers[0].ok("topic add-partitions orders -n 1");
    cluster.brokers[2].kill().unwrap();
    let status = async || -> Outcome {
        Ok(client.call("DescribeStream", json!({})).await?["StreamDescription"]["StreamStatus"].take())
    };
    wait::until_async("the stream is updating", async || wait::equal(status().await?, "UPDATING")).await;
    cluster.brokers[2].restart().unwrap();
    cluster.wait_until_usable();
    assert_eq!(client.put_texts(&["new"]).await[0]["ShardId"], shard_id(3));
    assert_eq!(status().await.unwrap(), "ACTIVE");
    for shard in 0..3 {
        assert_eq!(client.read(shard).await, ["old"]);
    }
}
