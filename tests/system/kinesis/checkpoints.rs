//! A sequence number names the same record after a restore or a migration, and never another record.

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn a_recreated_stream_rejects_the_sequence_numbers_of_its_predecessors() {
    let (stage, client) = start(1).await;
    let mut old = client.put_texts(&["old"; 100]).await[99]["SequenceNumber"].take();
    for is_native in [false, true] {
        client.ok("DeleteStream", json!({"EnforceConsumerDeletion": true})).await;
        match is_native {
            true => drop(stage.ok("topic create orders")),
            false => drop(client.ok("CreateStream", json!({"ShardCount": 1})).await),
        }
        let new = client.put_texts(&["new"; 120]).await[99]["SequenceNumber"].take();
        let consumer = client.register("app").await;
        for kind in ["AT_SEQUENCE_NUMBER", "AFTER_SEQUENCE_NUMBER"] {
            assert_fails(client.iterator_at(0, kind, &old).await, "InvalidArgument", "recreated");
            let position = json!({"Type": kind, "SequenceNumber": old});
            assert_fails(client.subscribe(&consumer, 0, position).await, "InvalidArgument", "recreated");
        }
        assert_eq!(client.resume(0, &new).await.unwrap().len(), 20);
        old = new;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_keeps_its_numbers_and_rejects_those_of_lost_shards() {
    let (stage, client) = start(1).await;
    let kept = client.checkpoint("a").await;
    client.put_texts(&["b"]).await;
    let backup = stage.path("backup");
    stage.ok(format!("backup create {}", backup.display()));
    client.grow(2).await.unwrap();
    let mut lost = client.checkpoint("lost").await;
    for _ in 0..2 {
        client.ok("DeleteStream", json!({})).await;
        stage.ok(format!("backup restore {} --topic orders", backup.display()));
        let new = client.checkpoint("c").await;
        assert!(new.as_str() > kept.as_str());
        assert_eq!(client.resume(0, &kept).await.unwrap(), ["b"]);
        assert_fails(client.resume(1, &lost).await, "InvalidArgument", "sequence number");
        lost = new;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn consumers_resume_at_their_checkpoints_after_a_cutover_or_a_failover() {
    for is_planned in [true, false] {
        let ((source, original), target) = (start(1).await, Stage::with(&[LISTEN]).await);
        let copy = Client::to(&target.broker);
        let from = format!(
            "--from {} --source-brokers {}",
            source.broker.ready("kafka").unwrap(),
            source.broker.address()
        );
        let migrate = |arguments: &str| target.ok(format!("migrate {arguments} {from}"));
        let parent = original.checkpoint("a").await;
        original.put_texts(&["b"]).await;
        original.ok("AddTagsToStream", json!({"Tags": {"team": "web"}})).await;
        migrate("--once");
        assert_eq!(copy.resume(0, &parent).await.unwrap(), ["b"]);
        assert_fails(copy.call("PutRecord", entry("k", "")).await, "InvalidArgument", "import");

        original.ok("RemoveTagsFromStream", json!({"TagKeys": ["team"]})).await;
        let consumer = original.register("app").await;
        original.grow(2).await.unwrap();
        let child = original.checkpoint("c").await;
        if !is_planned {
            migrate("--once");
        }
        let last = original.checkpoint("d").await;
        if is_planned {
            migrate("finish --quiet-period 1s");
        } else {
            assert_fails(copy.resume(1, &last).await, "InternalFailure", "migrated");
            target.ok("migrate finish --force --yes");
        }
        copy.put_texts(&["e"]).await;
        assert_eq!(copy.resume(0, &parent).await.unwrap(), ["b"]);
        assert_eq!(copy.resume(1, &child).await.unwrap().concat(), if is_planned { "d" } else { "" });
        let position = json!({"Type": "AFTER_SEQUENCE_NUMBER", "SequenceNumber": last});
        let end = copy.subscribe(&consumer, 1, position).await.unwrap().news().await.unwrap();
        assert_eq!(column(&end["ChildShards"], "ShardId"), [shard_id(3)]);
        assert_eq!(copy.read(3).await, ["e"]);
        assert_eq!(copy.ok("ListTagsForStream", json!({})).await["Tags"], json!([]));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn checkpoints_survive_a_migration_that_does_not_copy_the_shards() {
    let ((source, original), target) = (start(1).await, Stage::with(&[LISTEN]).await);
    let (first, second) = (original.checkpoint("a").await, original.checkpoint("b").await);
    for step in ["--once", "finish --quiet-period 1s"] {
        target.ok(format!("migrate {step} --from {}", source.broker.ready("kafka").unwrap()));
    }
    let copy = Client::to(&target.broker);
    let without_epoch = |next: u64| json!(format!("1{next:031}"));
    for (checkpoint, next) in [(&first, second), (&without_epoch(1), without_epoch(2))] {
        let iterator = copy.iterator_at(0, "AFTER_SEQUENCE_NUMBER", checkpoint).await.unwrap();
        let page = copy.ok("GetRecords", json!({"ShardIterator": iterator})).await;
        assert_eq!(page["Records"][0]["SequenceNumber"], next);
    }
    assert_eq!(copy.checkpoint("c").await, without_epoch(3));
}
