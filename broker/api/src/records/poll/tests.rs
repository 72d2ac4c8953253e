//! Which partitions a waiting poll reads again. The test publishes their state in place of a shard.

use std::pin::{Pin, pin};
use std::task::{self, Context, Waker};

use caudal_broker_base::ids::{NodeId, PartitionId, ShardId, Term, TopicId};
use caudal_broker_node::Published;
use caudal_broker_runtime::net::tls::Mode;
use caudal_broker_runtime::views::partition_view::PartitionView;

use super::*;
use crate::access::Security;
use crate::server::detached;

const SHARD: ShardId = ShardId(0);

fn leading() -> Published {
    Published {
        leader: None,
        epoch: Term(1),
        ready: true,
        high_watermark: Offset(0),
        last_stable: Offset(0),
        committed: Offset(0),
        served_end: Offset(0),
        log_start: Offset(0),
        current: true,
        replicas: Arc::from([]),
        closed: None,
        quarantined: false,
    }
}

fn following() -> Published {
    Published { leader: Some(NodeId(2)), ready: false, ..leading() }
}

/// A poll of empty partitions, few enough to be read in one step.
fn poll_of(context: &RequestContext) -> Poll<'_> {
    let item = |partition| {
        let id = PartitionId { topic: TopicId(uuid::Uuid::from_u128(7)), partition };
        let view = PartitionView::new(id, "t".into(), Arc::default(), Arc::default(), (SHARD, 1));
        view.publish(leading());
        Item { view: Ok(PartitionHandle(Arc::new(view))), offset: Offset(0), epoch: Some(1), max_bytes: 1 }
    };
    Poll {
        context,
        items: (0..).take(limits::STEP_ITEMS - 1).map(item).collect(),
        max_wait: Duration::from_secs(3600),
        min_bytes: 1,
        max_bytes: 1,
        sizes: Sizes::Exact,
        visibility: Visibility::ALL,
        quota_wait: Duration::ZERO,
        ahead: None,
        stops_in_aborted: true,
        skips_accepted_losses: false,
        reads_followers: false,
    }
}

fn view(item: &Item) -> &PartitionView {
    &item.view.as_ref().unwrap().0
}

/// The positions of the rejected items; `None` while the poll waits.
fn rejected(running: Pin<&mut impl Future<Output = Vec<PollResult>>>) -> Option<Vec<usize>> {
    let task::Poll::Ready(results) = running.poll(&mut Context::from_waker(Waker::noop())) else {
        return None;
    };
    Some((0..results.len()).filter(|at| matches!(results[*at], PollResult::Refused(_))).collect())
}

#[tokio::test]
async fn only_partitions_that_woke_the_poll_are_read_again() {
    let context = detached().unwrap();
    let poll = poll_of(&context);
    let mut running = pin!(poll.run());
    assert_eq!(rejected(running.as_mut()), None);
    // From here on, every read leaves an error as its trace.
    for item in &poll.items {
        view(item).publish(following());
    }
    view(&poll.items[7]).wake(SHARD);
    view(&poll.items[40]).wake(SHARD);
    assert_eq!(rejected(running), Some(vec![7, 40]));
}

#[tokio::test]
async fn no_change_is_missed_after_wake_ups_without_a_result() {
    let changes: [fn(&PartitionView); 4] = [
        |view| assert!(view.publish(following())),
        |view| assert!(view.publish(Published { epoch: Term(2), ..leading() })),
        |view| assert!(view.publish(Published { closed: Some("failed".into()), ..leading() })),
        PartitionView::close,
    ];
    let context = detached().unwrap();
    for (change, changed) in changes.into_iter().flat_map(|change| [3, 4, 5].map(|at| (change, at))) {
        let poll = poll_of(&context);
        let mut running = pin!(poll.run());
        assert_eq!(rejected(running.as_mut()), None);
        for (at, ready) in [(3, true), (4, false), (3, false), (3, true), (3, true)] {
            view(&poll.items[at]).publish(Published { ready, ..leading() });
            view(&poll.items[at]).wake(SHARD);
            assert_eq!(rejected(running.as_mut()), None);
        }
        change(view(&poll.items[changed]));
        view(&poll.items[changed]).wake(SHARD);
        assert_eq!(rejected(running), Some(vec![changed]));
    }
}

#[tokio::test]
async fn a_partition_without_a_leader_or_with_an_error_is_not_idle() {
    let (context, watcher) = (detached().unwrap(), Watcher::new());
    let item = poll_of(&context).items.remove(0);
    let is_idle = [leading(), Published { ready: false, ..leading() }, following()].map(|state| {
        view(&item).publish(state);
        item.watch_if_idle(&context, Visibility::ALL, &watcher, 0).is_some()
    });
    assert_eq!(is_idle, [true, false, false]);
}

#[tokio::test]
async fn a_partition_is_idle_only_at_the_end_that_its_reader_may_see() {
    let context = detached().unwrap();
    let mut item = poll_of(&context).items.remove(0);
    view(&item).publish(Published { last_stable: Offset(1), high_watermark: Offset(2), ..leading() });
    for offset in 0..4 {
        item.offset = Offset(offset);
        assert_eq!(item.is_idle(&context, Visibility::COMMITTED_RECORDS), offset == 1);
        assert_eq!(item.is_idle(&context, Visibility::ALL), offset == 2);
    }
}

#[tokio::test]
async fn an_empty_partition_needs_permission_too() {
    let context = detached().unwrap();
    let security =
        Security::new(Mode::Required, &context.about, Arc::clone(&context.views), context.clock, None, 1);
    let context = context.with_parts(|parts| parts.security = Arc::new(security));
    let results = Poll { min_bytes: 0, ..poll_of(&context) }.run().await;
    assert!(results.iter().all(|result| matches!(result, PollResult::Refused(Refusal::Access(_)))));
}
