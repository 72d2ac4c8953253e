//! Every shard learns of each broker that comes up or goes down, once.

use std::sync::Arc;

use caudal_broker_base::ids::{NodeId, PartitionId};
use caudal_proto::peer::{Class, Envelope};
use tokio::net::TcpListener;
use uuid::Uuid;

use super::puppet::{Puppet, hello};
use super::rig::{Broker, message};
use crate::limits::{PEER_CALM_MS, PEER_CHECK_MS, PEER_SILENCE_MS, PEER_SILENCE_MS_MAX, PEER_TWIN_MS};
use crate::mail::mailbox::{Mail, Mailbox};
use crate::mail::peer_event::PeerEvent;
use crate::mail::peer_event::PeerEvent::{Down, Up};
use crate::net::peers::liveness::Liveness;

const NODE: NodeId = NodeId(2);
const FIRST: Uuid = Uuid::from_u128(1);
const SECOND: Uuid = Uuid::from_u128(2);

/// A table, a time, and the events of two shards.
struct Watch {
    liveness: Arc<Liveness>,
    mailboxes: Arc<[Mailbox]>,
    now: u64,
}

impl Watch {
    fn new() -> Watch {
        let mailboxes: Arc<[Mailbox]> = (0..2).map(|_| Mailbox::default()).collect();
        let watch = Watch { liveness: Arc::new(Liveness::new(Arc::clone(&mailboxes))), mailboxes, now: 1000 };
        watch.liveness.expect(NODE, watch.now);
        watch.liveness.check(watch.now);
        watch
    }

    /// Lets time pass, with all regular checks.
    fn pass(&mut self, ms: u64) {
        let end = self.now + ms;
        while self.now < end {
            self.now = end.min(self.now + PEER_CHECK_MS);
            self.liveness.check(self.now);
        }
    }

    fn enter(&self, boot: Uuid, class: Class) -> Option<crate::net::peers::liveness::Stream> {
        self.liveness.enter(NODE, boot, class, "127.0.0.1:1", self.now).ok()
    }

    fn hear(&self, boot: Uuid) -> bool {
        self.liveness.heard(NODE, boot, self.now)
    }

    /// The events of both shards since the last call.
    fn told(&self) -> Vec<PeerEvent> {
        let told = self.mailboxes.iter().map(|mailbox| {
            let mail = mailbox.take().into_iter();
            mail.filter_map(|mail| if let Mail::Peer(event) = mail { Some(event) } else { None }).collect()
        });
        let told: Vec<Vec<PeerEvent>> = told.collect();
        assert_eq!(told[0], told[1]);
        told[0].clone()
    }
}

#[test]
fn silence_is_told_once_and_so_is_its_end() {
    let mut watch = Watch::new();
    let _stream = watch.enter(FIRST, Class::Control);
    for _ in 0..3 {
        assert!(watch.hear(FIRST));
        watch.pass(PEER_SILENCE_MS);
    }
    assert_eq!(watch.told(), [Up(NODE)]);
    watch.pass(10 * PEER_SILENCE_MS);
    assert_eq!(watch.told(), [Down(NODE)]);
    watch.hear(FIRST);
    watch.hear(FIRST);
    assert_eq!(watch.told(), [Up(NODE)]);
}

#[test]
fn a_broker_that_was_only_slow_gets_more_time_until_it_is_calm() {
    let mut watch = Watch::new();
    let _stream = watch.enter(FIRST, Class::Control);
    watch.hear(FIRST);
    let slow = |watch: &mut Watch, ms: u64| {
        watch.told();
        watch.pass(ms);
        watch.hear(FIRST);
        watch.told().len()
    };
    assert_eq!(slow(&mut watch, 2 * PEER_SILENCE_MS), 2, "down and up");
    assert_eq!(slow(&mut watch, 2 * PEER_SILENCE_MS), 0);
    for _ in 0..9 {
        slow(&mut watch, PEER_SILENCE_MS_MAX - 1);
    }
    assert_eq!(slow(&mut watch, PEER_SILENCE_MS_MAX), 0);
    assert_eq!(slow(&mut watch, 2 * PEER_SILENCE_MS_MAX), 2, "never more than that");
    for _ in 0..5 * PEER_CALM_MS / PEER_SILENCE_MS {
        slow(&mut watch, PEER_SILENCE_MS);
    }
    assert_eq!(slow(&mut watch, 2 * PEER_SILENCE_MS), 2);
}

#[test]
fn a_broker_that_was_started_again_was_not_slow() {
    let mut watch = Watch::new();
    let stream = watch.enter(FIRST, Class::Control);
    watch.hear(FIRST);
    drop(stream);
    let _stream = watch.enter(SECOND, Class::Control);
    watch.hear(SECOND);
    assert_eq!(watch.told(), [Up(NODE), Down(NODE), Up(NODE)]);
    watch.pass(2 * PEER_SILENCE_MS);
    assert_eq!(watch.told(), [Down(NODE)]);
}

#[test]
fn one_that_was_never_heard_is_down_after_a_while() {
    let mut watch = Watch::new();
    watch.pass(PEER_SILENCE_MS);
    assert_eq!(watch.told(), []);
    watch.pass(PEER_SILENCE_MS);
    assert_eq!(watch.told(), [Down(NODE)]);
}

#[test]
fn who_slept_himself_gives_the_others_their_time() {
    let mut watch = Watch::new();
    let _stream = watch.enter(FIRST, Class::Control);
    watch.hear(FIRST);
    watch.now += 100 * PEER_SILENCE_MS;
    watch.liveness.check(watch.now);
    watch.pass(PEER_SILENCE_MS);
    assert_eq!(watch.told(), [Up(NODE)]);
    watch.pass(PEER_SILENCE_MS);
    assert_eq!(watch.told(), [Down(NODE)]);
}

#[test]
fn the_end_of_the_last_control_stream_is_the_end_of_the_process() {
    let watch = Watch::new();
    let (to, from) = (watch.enter(FIRST, Class::Control), watch.enter(FIRST, Class::Control));
    let appends = watch.enter(FIRST, Class::Appends);
    watch.hear(FIRST);
    drop(appends);
    drop(to);
    assert_eq!(watch.told(), [Up(NODE)]);
    drop(from);
    watch.liveness.refused(NODE);
    assert_eq!(watch.told(), [Down(NODE)]);
}

#[test]
fn a_refused_connection_counts_where_there_is_no_stream() {
    let watch = Watch::new();
    let stream = watch.enter(FIRST, Class::Control);
    watch.hear(FIRST);
    watch.liveness.refused(NODE);
    assert_eq!(watch.told(), [Up(NODE)]);
    drop(stream);
    assert_eq!(watch.told(), [Down(NODE)]);
    let other = Watch::new();
    other.liveness.refused(NODE);
    assert_eq!(other.told(), [Down(NODE)]);
}

#[test]
fn the_streams_of_an_old_process_say_nothing_of_the_new_one() {
    let mut watch = Watch::new();
    let old = watch.enter(FIRST, Class::Control);
    watch.hear(FIRST);
    watch.pass(PEER_TWIN_MS - 1);
    assert!(watch.enter(SECOND, Class::Control).is_none());
    watch.pass(1);
    // The old process was silent for long: its machine was cut off.
    let new = watch.enter(SECOND, Class::Control);
    assert!(new.is_some());
    assert!(!watch.hear(FIRST) && watch.hear(SECOND));
    assert_eq!(watch.told(), [Up(NODE), Down(NODE), Up(NODE)]);
    drop(old);
    assert_eq!(watch.told(), []);
    drop(new);
    assert_eq!(watch.told(), [Down(NODE)]);
}

#[test]
fn a_process_that_has_ended_makes_room_for_the_next_at_once() {
    let watch = Watch::new();
    let old = watch.enter(FIRST, Class::Control);
    watch.hear(FIRST);
    assert!(watch.enter(SECOND, Class::Bulk).is_none());
    drop(old);
    assert!(watch.enter(SECOND, Class::Bulk).is_some());
}

#[test]
fn who_is_no_member_any_more_is_down_and_forgotten() {
    let mut watch = Watch::new();
    let stream = watch.enter(FIRST, Class::Control);
    watch.hear(FIRST);
    watch.liveness.retain(|node| node != NODE);
    assert!(!watch.hear(FIRST));
    drop(stream);
    watch.pass(2 * PEER_SILENCE_MS);
    assert_eq!(watch.told(), [Up(NODE), Down(NODE)]);
}

#[tokio::test]
async fn a_connection_that_ends_and_one_that_is_silent_are_noticed_by_every_shard() {
    let mut broker = Broker::start_at(1, "127.0.0.1:0".parse().unwrap(), 2);
    for keep in [false, true] {
        let mut puppet = Puppet::admitted(broker.address, &hello(2, 1, Class::Control)).await;
        puppet.say(&Envelope::default()).await;
        for shard in 0..2 {
            broker.until_event(shard, &Up(NODE)).await;
        }
        let silent = keep.then_some(puppet);
        for shard in 0..2 {
            broker.until_event(shard, &Down(NODE)).await;
        }
        if let Some(mut silent) = silent {
            silent.say(&Envelope::default()).await;
            broker.until_event(0, &Up(NODE)).await;
        }
    }
}

#[tokio::test]
async fn a_broker_that_has_nothing_to_say_says_that_it_lives_and_what_its_clock_shows() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let mut broker = Broker::start(1);
    broker.connect(&[(2, listener.local_addr().unwrap())]);
    loop {
        let (mut puppet, class) = Puppet::answer(&listener, &hello(2, 1, Class::Unspecified)).await;
        if class == Class::Control {
            for _ in 0..5 {
                let Envelope { wall_ms, .. } = puppet.hear().await;
                let late_ms = broker.transport.clock.wall_ms() - wall_ms.expect("the time");
                assert!((0..60_000).contains(&late_ms), "{late_ms}");
            }
            return;
        }
    }
}

#[tokio::test]
async fn what_another_broker_s_clock_shows_is_known_and_a_released_one_says_nothing_of_it() {
    let mut broker = Broker::start(1);
    let mut puppet = Puppet::admitted(broker.address, &hello(2, 1, Class::Control)).await;
    puppet.say(&Envelope::default()).await;
    broker.until_event(0, &Up(NODE)).await;
    assert_eq!(broker.transport.clock.ahead().len(), 1, "its own");
    let hour_ms = 60 * 60 * 1000;
    let wall_ms = Some(broker.transport.clock.wall_ms() + 2 * hour_ms);
    puppet
        .say(&Envelope { wall_ms, messages: vec![message(PartitionId::CONTROL, 3)], ..Default::default() })
        .await;
    broker.messages(0, 2).await;
    let [(None, own), (Some(NODE), other)] = broker.transport.clock.ahead()[..] else { panic!("two clocks") };
    assert!(other - own > hour_ms, "{own} {other}");
}
