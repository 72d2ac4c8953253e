//! Members of a group: how they join, stay, change their subscription, and leave.

use std::sync::mpsc;
use std::time::Duration;

use caudal_client::{ErrorKind, GroupConfig, OutOfRange, Reason, Start, Subscription};
use tokio::runtime::Builder;

use crate::fake::{State, soon};
use crate::groups::{GROUP, cluster, committed, join, next, quiet, write};

#[test]
fn a_member_lives_while_the_application_blocks_its_only_thread() {
    let far = Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    let (cluster, _) = far.block_on(cluster(1));
    let here = Builder::new_current_thread().enable_all().build().unwrap();
    here.block_on(async {
        let client = cluster.client().await;
        let mut consumer = join(&client, quiet().session_timeout(Duration::from_secs(4))).await;
        assert_eq!(next(&mut consumer).await, (0, 0));
        let (told, long_after) = mpsc::sync_channel(1);
        let watched = cluster.clone();
        far.spawn(async move {
            // More heartbeats than one session timeout contains.
            watched.until("it says that it lives", |state| state.groups[GROUP].pings.len() > 15).await;
            told.send(()).unwrap();
        });
        long_after.recv().unwrap();
        assert!(cluster.lock().groups[GROUP].pings.last() > Some(&200), "and that nobody asks for records");
        consumer.commit().await.unwrap();
        assert_eq!(next(&mut consumer).await, (0, 1));
    });
    assert_eq!(cluster.lock().groups[GROUP].heard.iter().filter(|word| word.starts_with("join")).count(), 1);
}

#[tokio::test]
async fn who_waits_for_records_is_not_taken_for_stuck() {
    let (cluster, client) = cluster(1).await;
    let mut consumer = join(&client, quiet().poll_timeout(Duration::from_millis(100))).await;
    let reading = tokio::spawn(async move {
        loop {
            assert!(consumer.next().await.unwrap().unwrap().offset < 6);
        }
    });
    // On a busy machine the member may leave before the application waits for records. It must not leave after that.
    let (mut leaves, mut earlier) = (0, 0);
    let stays = |state: &State| {
        let group = &state.groups[GROUP];
        let left = group.heard.iter().filter(|message| *message == "leave").count();
        if std::mem::replace(&mut leaves, left) != left {
            earlier = group.pings.len();
        }
        group.pings[earlier..].ends_with(&[0; 3])
    };
    cluster.until("three heartbeats of one session report a waiting application", stays).await;
    assert!(!reading.is_finished());
}

#[tokio::test]
async fn a_broker_that_is_cut_off_keeps_nobody_from_the_coordinator() {
    let (cluster, client) = cluster(1).await;
    cluster.lock().cut_off = Some(0);
    cluster.move_coordinator(GROUP, 2, false);
    assert_eq!(next(&mut join(&client, quiet()).await).await, (0, 0));
}

#[tokio::test]
async fn an_application_that_asks_for_nothing_for_too_long_makes_room_until_it_asks() {
    let (_cluster, client) = cluster(1).await;
    let mut stuck = join(&client, quiet().poll_timeout(Duration::from_millis(200))).await;
    assert_eq!(next(&mut stuck).await, (0, 0));
    let mut other = join(&client, quiet()).await;
    assert_eq!(next(&mut other).await, (0, 0), "it was at hand, and is not handled");
    assert_eq!(stuck.commit().await.unwrap_err().kind(), ErrorKind::Fenced);
    assert!(stuck.try_next().unwrap().is_none());
    other.commit().await.unwrap();
    soon("closing", other.close()).await.unwrap();
    assert_eq!(next(&mut stuck).await, (0, 1), "it is a member again");
}

#[tokio::test]
async fn an_application_that_asks_while_its_member_is_leaving_is_a_member_again() {
    let (cluster, client) = cluster(1).await;
    cluster.group(GROUP, |group| group.farewells = Some(Vec::new()));
    let mut stuck = join(&client, quiet().poll_timeout(Duration::from_millis(50))).await;
    assert_eq!(next(&mut stuck).await, (0, 0));
    cluster.until("it leaves", |state| state.groups[GROUP].members.is_empty()).await;
    assert!(stuck.try_next().unwrap().is_none());
    // The members of one client share a thread. So when another one has joined, the first one has noticed the request.
    let _other = join(&client, GroupConfig::new("other")).await;
    cluster.group(GROUP, |group| group.farewells = None);
    assert_eq!(next(&mut stuck).await, (0, 0));
}

#[tokio::test]
async fn what_the_coordinator_refuses_is_told_and_can_be_mended() {
    let (cluster, client) = cluster(1).await;
    let bad = client.consumer().group(quiet()).subscribe(Subscription::matching("(")).build();
    let error = soon("a refusal", bad).await.unwrap_err();
    assert_eq!((error.kind(), error.reason()), (ErrorKind::Invalid, Some(Reason::InvalidPattern)), "{error}");

    let mut consumer = join(&client, quiet()).await;
    assert_eq!(next(&mut consumer).await, (0, 0));
    consumer.subscribe(Subscription::matching("(")).unwrap();
    let error = loop {
        if let Err(error) = soon("an error", consumer.next()).await {
            break error;
        }
    };
    assert_eq!(error.reason(), Some(Reason::InvalidPattern));
    assert!(soon("an error", consumer.next()).await.is_err(), "as long as it is so");
    consumer.subscribe(Subscription::matching("t.*")).unwrap();
    write(&cluster, 0, 3);
    let mut last = (0, 0);
    while last != (0, 8) {
        // The error may be returned once more before the new subscription is known.
        if let Ok(Some(record)) = soon("a record", consumer.next()).await {
            last = (record.partition, record.offset);
        }
    }
}

#[tokio::test]
async fn other_topics_can_be_wanted_at_any_time() {
    let (cluster, client) = cluster(1).await;
    cluster.topic("u", 1);
    let mut consumer = join(&client, quiet()).await;
    assert_eq!(next(&mut consumer).await, (0, 0));
    cluster.append("u", 0, &crate::fake::batch(&["x"], caudal_client::Codec::None));
    consumer.subscribe(["u"]).unwrap();
    let record = loop {
        let record = soon("a record", consumer.next()).await.unwrap().unwrap();
        if &*record.topic == "u" {
            break record;
        }
    };
    assert_eq!((record.offset, consumer.assignment().len()), (0, 1));
}

#[tokio::test]
async fn a_place_that_was_chosen_by_the_end_or_a_time_is_committed_before_anything_is_read() {
    let (cluster, client) = cluster(1).await;
    let consumer = join(&client, quiet().begin(Start::End)).await;
    committed(&cluster, 0, 6).await;
    // The member ends without a message, and records arrive while the group has no member.
    cluster.expire(GROUP);
    drop(consumer);
    cluster.until("it is gone", |state| state.groups[GROUP].members.is_empty()).await;
    write(&cluster, 0, 3);
    let mut heir = join(&client, quiet().begin(Start::End)).await;
    assert_eq!(next(&mut heir).await, (0, 6));
}

#[tokio::test]
async fn a_committed_offset_that_is_trimmed_away_is_told_or_passed_over() {
    let (cluster, client) = cluster(1).await;
    cluster.group(GROUP, |group| group.offsets.insert(("t".to_owned(), 0), 1));
    cluster.lock().topics.get_mut("t").unwrap().partitions[0].log.start = 3;
    let mut consumer = join(&client, quiet()).await;
    let error = soon("an error", consumer.next()).await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::OutOfRange, "{error}");
    drop(consumer);
    let building = client.consumer().group(quiet()).subscribe(["t"]).out_of_range(OutOfRange::Start).build();
    let mut consumer = soon("a member", building).await.unwrap();
    assert_eq!(next(&mut consumer).await, (0, 3));
}

#[tokio::test]
async fn who_comes_back_under_its_name_finds_everything_as_it_was() {
    let (cluster, client) = cluster(2).await;
    let config = || quiet().instance_id("worker-1");
    let mut before = join(&client, config()).await;
    let mut other = join(&client, quiet().instance_id("worker-2")).await;
    let had = next(&mut before).await.0;
    next(&mut other).await;
    soon("closing", before.close()).await.unwrap();
    assert!(cluster.lock().groups[GROUP].heard.contains(&"leave returns".to_owned()));
    let mut after = join(&client, config()).await;
    assert_eq!(next(&mut after).await, (had, 0), "it was not handled");
    assert_eq!(other.assignment().len(), 1);

    // Two processes with one instance id: the newer one gets the partitions.
    let mut twin = join(&client, config()).await;
    assert_eq!(next(&mut twin).await.0, had);
    let error = loop {
        if let Err(error) = soon("an error", after.next()).await {
            break error;
        }
    };
    assert_eq!((error.kind(), error.reason()), (ErrorKind::Fenced, Some(Reason::FencedInstance)));

    soon("leaving for good", twin.leave()).await.unwrap();
    assert!(cluster.lock().groups[GROUP].heard.contains(&"leave".to_owned()));
    cluster.until("others go on", |state| state.groups[GROUP].members.len() == 1).await;
}

#[tokio::test]
async fn a_topic_that_is_deleted_leaves_the_others_with_their_readers() {
    let (cluster, client) = cluster(1).await;
    cluster.topic("tt", 1);
    cluster.append("tt", 0, &crate::fake::batch(&["x"], caudal_client::Codec::None));
    let building = client.consumer().group(quiet()).subscribe(Subscription::matching("t.*")).build();
    let mut consumer = soon("a member", building).await.unwrap();
    for _ in 0..7 {
        next(&mut consumer).await;
    }
    for again in [false, true] {
        cluster.lock().topics.remove("tt");
        if again {
            cluster.topic("tt", 1);
        }
        // The brokers report it before the coordinator does.
        cluster.news.notify_waiters();
        write(&cluster, 0, 3);
        for _ in 0..3 {
            let record = soon("a record", consumer.next()).await.unwrap().unwrap();
            assert_eq!(&*record.topic, "t");
        }
    }
    cluster.group(GROUP, |group| {
        group.offsets.clear();
        group.tell_all();
    });
    cluster.append("tt", 0, &crate::fake::batch(&["new"], caudal_client::Codec::None));
    let record = soon("a record", consumer.next()).await.unwrap().unwrap();
    assert_eq!((&*record.topic, record.offset), ("tt", 0), "one of the same name is another topic");
}

#[tokio::test]
async fn a_topic_that_was_created_again_begins_anew() {
    let (cluster, client) = cluster(1).await;
    let mut consumer = join(&client, quiet()).await;
    for offset in 0..4 {
        assert_eq!(next(&mut consumer).await, (0, offset));
    }
    consumer.commit().await.unwrap();
    cluster.topic("t", 1);
    write(&cluster, 0, 3);
    cluster.group(GROUP, |group| {
        group.offsets.clear();
        group.tell_all();
    });
    let has_begun = |state: &State| state.groups[GROUP].offsets.get(&("t".to_owned(), 0)) == Some(&0);
    while !has_begun(&cluster.lock()) {
        let _ = consumer.try_next();
        tokio::task::yield_now().await;
    }
}

#[tokio::test]
async fn partitions_are_chosen_by_the_application_or_by_the_group() {
    let (_cluster, client) = cluster(1).await;
    let refused = |error: caudal_client::Error, says: &str| {
        assert!(error.kind() == ErrorKind::Invalid && error.message().contains(says), "{error}");
    };
    refused(client.consumer().group(GROUP).build().await.unwrap_err(), "subscribe");
    refused(client.consumer().subscribe(["t"]).build().await.unwrap_err(), "group");
    refused(client.consumer().group("").subscribe(["t"]).build().await.unwrap_err(), "name");
    let mut alone = client.consumer().build().await.unwrap();
    refused(alone.commit().await.unwrap_err(), "not in a group");
    refused(alone.subscribe(["t"]).unwrap_err(), "not in a group");
    alone.close().await.unwrap();
    let mut member = join(&client, GroupConfig::new(GROUP)).await;
    refused(member.assign("t", 0, Start::Start).await.unwrap_err(), "the group assigns");
    refused(member.unassign("t", 0).await.unwrap_err(), "the group assigns");
    assert_eq!(next(&mut member).await, (0, 0));
    member.pause("t", 0).await.unwrap();
    assert!(member.try_next().unwrap().is_none());
    member.resume("t", 0).await.unwrap();
    assert_eq!(next(&mut member).await, (0, 1));
}
