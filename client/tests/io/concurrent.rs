//! Concurrent handlers: keys keep their order, and no commit passes an unfinished record.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;

use caudal_client::{Client, Codec, Consumer, GroupConfig, Record, Start};
use caudal_proto::batch::Builder;
use tokio::sync::{mpsc, oneshot};

use crate::fake::{Cluster, State, soon};
use crate::groups::{GROUP, committed, join, next, quiet};

type Outcome = Result<(), Box<dyn std::error::Error + Send + Sync>>;

/// One partition with a record for each character, which is its key. `-` means no key.
async fn cluster(keys: &str) -> (Cluster, Client) {
    let cluster = Cluster::start(1).await;
    cluster.topic("t", 1);
    for keys in keys.as_bytes().chunks(7) {
        let mut builder = Builder::new();
        for key in keys.chunks(1) {
            builder.push(0, Some(key).filter(|key| key != b"-"), Some(&[0; 1000]), []).unwrap();
        }
        cluster.append("t", 0, &builder.finish(Codec::None, None).unwrap());
    }
    let client = cluster.client().await;
    (cluster, client)
}

fn eager() -> GroupConfig {
    GroupConfig::new(GROUP).auto_commit(Some(Duration::from_millis(2)))
}

/// A service whose handlers finish when the test says so.
struct Service {
    started: mpsc::Receiver<(i64, oneshot::Sender<Outcome>)>,
    running: BTreeMap<i64, oneshot::Sender<Outcome>>,
    cancel: oneshot::Sender<()>,
    task: tokio::task::JoinHandle<(Consumer, Outcome)>,
}

impl Service {
    fn start(mut consumer: Consumer, limit: usize) -> Service {
        let (report, started) = mpsc::channel(1000);
        let (cancel, cancelled) = oneshot::channel();
        let task = tokio::spawn(async move {
            let handler = |record: Record| {
                let (finish, finished) = oneshot::channel();
                report.try_send((record.offset, finish)).unwrap();
                async { finished.await? }
            };
            let outcome = tokio::select! {
                outcome = consumer.handle_concurrently(limit, handler) => outcome,
                _ = cancelled => Ok(()),
            };
            (consumer, outcome)
        });
        Service { started, running: BTreeMap::new(), cancel, task }
    }

    /// Checks which handlers start next.
    async fn starts(&mut self, offsets: impl IntoIterator<Item = i64>) {
        for expected in offsets {
            let (offset, finish) = soon("a handler starts", self.started.recv()).await.unwrap();
            assert_eq!(offset, expected);
            self.running.insert(offset, finish);
        }
    }

    fn finish(&mut self, offset: i64, outcome: Outcome) {
        self.running.remove(&offset).unwrap().send(outcome).unwrap();
    }
}

fn committed_offset(cluster: &Cluster) -> i64 {
    cluster.lock().groups[GROUP].offsets[&("t".to_owned(), 0)]
}

#[tokio::test]
async fn records_of_a_key_wait_for_each_other_and_commits_stop_at_the_first_gap() {
    let (cluster, client) = cluster("aab--c").await;
    let mut service = Service::start(join(&client, eager()).await, 4);
    service.starts([0, 2, 3, 4]).await;
    service.finish(0, Ok(()));
    service.starts([1]).await;
    service.finish(2, Ok(()));
    service.starts([5]).await;
    committed(&cluster, 0, 1).await;
    for (offset, commit) in [(1, 3), (5, 3), (3, 4), (4, 6)] {
        service.finish(offset, Ok(()));
        committed(&cluster, 0, commit).await;
    }
}

#[tokio::test]
async fn a_service_that_closes_after_a_failure_continues_at_the_failed_record() {
    let (cluster, client) = cluster(&"-".repeat(100)).await;
    let mut service = Service::start(join(&client, quiet()).await, 16);
    service.starts(0..16).await;
    for offset in 0..20 {
        service.finish(offset, Ok(()));
        service.starts([offset + 16]).await;
    }
    service.finish(20, Err("no stock".into()));
    for offset in 21..36 {
        service.finish(offset, Ok(()));
    }
    let (consumer, outcome) = soon("the failure", service.task).await.unwrap();
    assert_eq!(outcome.unwrap_err().to_string(), "no stock");
    consumer.close().await.unwrap();
    assert_eq!(committed_offset(&cluster), 20);
}

#[tokio::test]
async fn earlier_records_finish_after_a_failure_and_the_earliest_error_is_returned() {
    let (_cluster, client) = cluster("aabb").await;
    let mut service = Service::start(join(&client, quiet()).await, 4);
    service.starts([0, 2]).await;
    service.finish(2, Err("later".into()));
    service.finish(0, Ok(()));
    service.starts([1]).await;
    service.finish(1, Err("earlier".into()));
    let (mut consumer, outcome) = soon("the failure", service.task).await.unwrap();
    assert_eq!(outcome.unwrap_err().to_string(), "earlier");
    assert_eq!(next(&mut consumer).await, (0, 1));
}

#[tokio::test]
async fn a_commit_after_a_cancellation_omits_the_unfinished_records() {
    let (cluster, client) = cluster("abcde").await;
    let mut service = Service::start(join(&client, quiet().auto_commit(None)).await, 3);
    service.starts(0..3).await;
    service.finish(0, Ok(()));
    service.finish(2, Ok(()));
    service.starts(3..5).await;
    drop(service.cancel);
    let (mut consumer, _) = soon("the cancellation", service.task).await.unwrap();
    consumer.commit().await.unwrap();
    assert_eq!(committed_offset(&cluster), 1);
    assert_eq!(next(&mut consumer).await, (0, 1));
    consumer.commit().await.unwrap();
    assert_eq!(committed_offset(&cluster), 2);
}

#[tokio::test]
async fn a_handler_that_panics_skips_no_record() {
    let (cluster, client) = cluster("abcde").await;
    let mut consumer = join(&client, quiet()).await;
    let handler = |record: Record| async move {
        assert_ne!(record.offset, 3);
        Outcome::Ok(())
    };
    let task = tokio::spawn(async move { consumer.handle_concurrently(4, handler).await });
    assert!(soon("the panic", task).await.unwrap_err().is_panic());
    cluster.until("the member leaves", |state| state.groups[GROUP].members.is_empty()).await;
    assert_eq!(committed_offset(&cluster), 3);
}

#[tokio::test]
async fn a_revoked_partition_waits_for_its_running_handlers_and_starts_no_others() {
    let (cluster, client) = cluster("abac").await;
    let mut service = Service::start(join(&client, quiet()).await, 8);
    service.starts([0, 1, 3]).await;
    cluster.group(GROUP, |group| group.give_away("t", 0));
    let has_noticed = |state: &State| state.fetch_messages.iter().any(|it| it.starts_with("Unsubscribe("));
    cluster.until("the member notices the revocation", has_noticed).await;
    for offset in [3, 0, 1] {
        service.finish(offset, Ok(()));
    }
    let is_released = |state: &State| state.groups[GROUP].members.values().all(|it| it.releasing.is_empty());
    cluster.until("the partition is released", is_released).await;
    assert_eq!(committed_offset(&cluster), 2);
    assert!(service.started.is_empty());
}

#[tokio::test]
async fn a_handler_of_a_lost_assignment_blocks_its_key_but_commits_nothing() {
    let (cluster, client) = cluster("aab").await;
    let mut service = Service::start(join(&client, quiet()).await, 8);
    service.starts([0, 2]).await;
    service.finish(2, Ok(()));
    cluster.expire(GROUP);
    service.starts([2]).await;
    service.finish(0, Ok(()));
    service.starts([0]).await;
    drop(service.cancel);
    soon("the cancellation", service.task).await.unwrap().0.close().await.unwrap();
    assert_eq!(committed_offset(&cluster), 0);
}

#[tokio::test]
async fn a_consumer_without_a_group_reads_ahead_by_its_buffer_and_returns_at_its_stop() {
    let (_cluster, client) = cluster(&("a".repeat(200) + "b")).await;
    let mut consumer = client.consumer().buffer_bytes(64 << 10).build().await.unwrap();
    consumer.assign_until("t", 0, Start::Start, 201).await.unwrap();
    let started = RefCell::new(Vec::new());
    let handler = async |record: Record| {
        started.borrow_mut().push(record.offset);
        tokio::time::sleep(Duration::from_millis(1)).await;
        Outcome::Ok(())
    };
    assert!(consumer.handle_concurrently(0, handler).await.is_err());
    soon("the stop", consumer.handle_concurrently(4, handler)).await.unwrap();
    let mut started = started.take();
    assert!(started.iter().position(|offset| *offset == 200) > Some(200 - 66), "{started:?}");
    started.retain(|offset| *offset != 200);
    assert_eq!(started, Vec::from_iter(0..200));
}
