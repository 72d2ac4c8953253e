//! Drives the schedule and its controller against simulated volumes, in simulated time.

use std::collections::VecDeque;

use tokio::sync::mpsc;

use super::Class;
use super::controller::{Controller, DEPTH_MAX, FLOOR_RATE, SyncKind};
use super::schedule::{Key, Next, Schedule};
use crate::limits::LOAD_BLOCK_BYTES;

const SECOND: u64 = 1_000_000;
const MB: u64 = 1_000_000;

/// Serves requests in order, within a bandwidth of which it saves up `burst_us`.
#[derive(Debug, Clone, Copy)]
struct Volume {
    latency_us: u64,
    bytes_per_second: u64,
    burst_us: u64,
}

const GP3: Volume = Volume { latency_us: 1000, bytes_per_second: 125 * MB, burst_us: 50_000 };
const SLOW: Volume = Volume { latency_us: 4000, bytes_per_second: 40 * MB, burst_us: 50_000 };
const FAST: Volume = Volume { latency_us: 500, bytes_per_second: 1000 * MB, burst_us: 50_000 };
const NO_BURSTS: Volume = Volume { burst_us: 0, ..GP3 };
const LOCAL: Volume = Volume { latency_us: 50, bytes_per_second: 6000 * MB, burst_us: 0 };

/// Producers whose writes are synced together, one sync at a time.
#[derive(Clone, Copy)]
struct Producers {
    bytes_per_second: u64,
    /// They have no more than this in flight.
    sync_bytes_max: u64,
    is_direct: bool,
}

impl Producers {
    fn at(bytes_per_second: u64) -> Option<Producers> {
        Some(Producers { bytes_per_second, sync_bytes_max: 4 * MB, is_direct: false })
    }
}

struct World {
    volume: Volume,
    producers: Option<Producers>,
    /// These always have work.
    classes: Vec<Class>,
    schedule: Schedule,
    waiter: (mpsc::Sender<()>, mpsc::Receiver<()>),
    now_us: u64,
    busy_until_us: u64,
    loads: VecDeque<(u64, Key)>,
    /// The start, end and bytes of the sync in progress.
    sync: (u64, u64, u64),
    syncs: u64,
    /// The percentage of the time in which something other than the volume delays syncs, such as a lack of CPU time.
    noise_percent: u64,
    /// The percentage of the syncs that also write the file system's metadata.
    metadata_percent: u64,
}

/// What happened during one run.
struct Outcome {
    sync_p99_us: u64,
    /// In bytes per second, by class.
    rates: [u64; Class::ALL.len()],
    saturated_percent: u64,
    loads_max: usize,
}

impl Outcome {
    fn rate(&self, class: Class) -> u64 {
        self.rates[class as usize]
    }
}

/// A number that looks random (SplitMix64).
fn scramble(number: u64) -> u64 {
    let mixed = number.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    mixed ^ (mixed >> 31)
}

impl World {
    /// The producers have been writing for a second.
    fn new(volume: Volume, producers: Option<Producers>) -> World {
        let mut world = World {
            volume,
            producers,
            classes: Vec::new(),
            schedule: Schedule::default(),
            waiter: mpsc::channel(1),
            now_us: SECOND,
            busy_until_us: 0,
            loads: VecDeque::new(),
            sync: (SECOND, SECOND, 0),
            syncs: 0,
            noise_percent: 0,
            metadata_percent: 20,
        };
        world.run(1, &[]);
        world
    }

    /// When a request that is submitted now completes.
    fn submit(&mut self, bytes: u64) -> u64 {
        let start_us = self.busy_until_us.max(self.now_us - self.volume.burst_us);
        self.busy_until_us = start_us + bytes * SECOND / self.volume.bytes_per_second;
        self.busy_until_us.max(self.now_us) + self.volume.latency_us
    }

    /// Completes the sync in progress and begins the next. Returns the duration of the completed one.
    fn next_sync(&mut self, producers: Producers) -> u64 {
        let (start_us, end_us, bytes) = self.sync;
        let kind = if producers.is_direct { SyncKind::Direct(bytes.max(1).ilog2()) } else { SyncKind::Round };
        if bytes > 0 {
            self.schedule.controller.note_sync(self.now_us, kind, end_us - start_us);
            self.schedule.note_written(self.now_us, bytes);
        }
        let bytes =
            ((end_us - start_us) * producers.bytes_per_second / SECOND).clamp(1, producers.sync_bytes_max);
        self.syncs += 1;
        let metadata_us =
            if scramble(self.syncs) % 100 < self.metadata_percent { self.volume.latency_us } else { 0 };
        self.sync = (self.now_us, self.submit(bytes) + metadata_us + self.noise_us(), bytes);
        end_us - start_us
    }

    /// It changes every 70 ms.
    fn noise_us(&self) -> u64 {
        let hash = scramble(self.now_us / 70_000);
        if hash % 100 < self.noise_percent { 500 + hash / 100 % 3000 } else { 0 }
    }

    /// Starts what may start. Returns when the rate allows more.
    fn start_loads(&mut self) -> u64 {
        loop {
            for class in &self.classes {
                if !self.schedule.has_backlog(*class) {
                    self.schedule.add_permit(self.now_us, *class, 32 * LOAD_BLOCK_BYTES, &self.waiter.0);
                }
            }
            match self.schedule.next(self.now_us) {
                Next::Start(key, _) => {
                    let done_us = self.submit(LOAD_BLOCK_BYTES);
                    self.loads.push_back((done_us, key));
                }
                Next::WaitUs(us) => return self.now_us + us,
                Next::Nothing => return u64::MAX,
            }
        }
    }

    fn run(&mut self, seconds: u64, classes: &[Class]) -> Outcome {
        self.classes = classes.to_vec();
        let end_us = self.now_us + seconds * SECOND;
        let bytes_before = Class::ALL.map(|class| self.schedule.stats(self.now_us, class).bytes);
        let saturated_before_us = self.schedule.controller.saturated_us();
        let mut durations_us = Vec::new();
        let mut loads_max = 0;
        while self.now_us < end_us {
            while let Some((_, key)) = self.loads.pop_front_if(|(done_us, _)| *done_us <= self.now_us) {
                self.schedule.finish(key);
            }
            if let Some(producers) = self.producers.filter(|_| self.sync.1 <= self.now_us) {
                durations_us.push(self.next_sync(producers));
            }
            let allowed_us = self.start_loads();
            loads_max = loads_max.max(self.loads.len());
            let load_us = self.loads.front().map_or(u64::MAX, |(done_us, _)| *done_us);
            let sync_us = self.producers.map_or(u64::MAX, |_| self.sync.1);
            self.now_us = allowed_us.min(load_us).min(sync_us).min(end_us);
        }
        durations_us.sort_unstable();
        let bytes = |class| self.schedule.stats(self.now_us, class).bytes - bytes_before[class as usize];
        Outcome {
            sync_p99_us: durations_us.get(durations_us.len() * 99 / 100).copied().unwrap_or(0),
            rates: Class::ALL.map(|class| bytes(class) / seconds),
            saturated_percent: (self.schedule.controller.saturated_us() - saturated_before_us) * 100
                / (seconds * SECOND),
            loads_max,
        }
    }
}

#[test]
fn a_replay_gets_most_of_any_volume_and_hardly_delays_syncs() {
    for volume in [GP3, SLOW, FAST] {
        for is_direct in [false, true] {
            let producers =
                Producers::at(volume.bytes_per_second / 10).map(|it| Producers { is_direct, ..it });
            let mut world = World::new(volume, producers);
            let alone = world.run(2, &[]);
            let beside = world.run(30, &[Class::Replay]);
            let (p99_us, rate) = (beside.sync_p99_us, beside.rate(Class::Replay));
            assert!(p99_us <= alone.sync_p99_us * 3 / 2, "{volume:?}, {is_direct}: {p99_us} µs");
            assert!(rate >= volume.bytes_per_second * 7 / 10, "{volume:?}, {is_direct}: {rate} B/s");
            assert_eq!(alone.saturated_percent, 0);
            assert!(beside.saturated_percent >= 80, "{volume:?}: {}", beside.saturated_percent);
        }
    }
}

#[test]
fn without_bursts_a_sync_waits_for_about_one_block() {
    let mut world = World::new(NO_BURSTS, Producers::at(10 * MB));
    let alone = world.run(2, &[]);
    let beside = world.run(30, &[Class::Replay]);
    let block_us = LOAD_BLOCK_BYTES * SECOND / NO_BURSTS.bytes_per_second;
    assert!(beside.sync_p99_us <= alone.sync_p99_us + 3 * block_us / 2, "{} µs", beside.sync_p99_us);
    assert!(beside.rate(Class::Replay) >= 30 * MB, "{} B/s", beside.rate(Class::Replay));
}

#[test]
fn a_backlog_shrinks_whenever_the_volume_allows_it() {
    let mut growing = Vec::new();
    for (burst_us, noise_percent) in [(0, 0), (0, 50), (5_000, 15), (50_000, 0), (50_000, 50)] {
        for classes in [
            &[Class::Replay][..],
            &[Class::Upload],
            &[Class::CatchUp],
            &[Class::Replay, Class::Compaction, Class::Scrub],
        ] {
            let volume = Volume { bytes_per_second: 30 * MB, burst_us, ..GP3 };
            let mut world = World::new(volume, Producers::at(11 * MB));
            world.noise_percent = noise_percent;
            let outcome = world.run(30, classes);
            if outcome.rate(classes[0]) < 13 * MB {
                growing.push((burst_us, noise_percent, classes, outcome.rate(classes[0])));
            }
        }
    }
    assert_eq!(growing, []);
}

#[test]
fn a_backlog_yields_while_it_cannot_shrink_and_shrinks_again_afterwards() {
    let volume = Volume { bytes_per_second: 30 * MB, ..NO_BURSTS };
    for (volume_megabytes, written_megabytes, seconds) in [(30, 11, 2), (50, 18, 60)] {
        let mut world = World::new(volume, Producers::at(18 * MB));
        world.run(10, &[Class::Replay]);
        assert_eq!(world.schedule.falling_behind(), None);
        world.volume.bytes_per_second = volume_megabytes * MB;
        world.producers = Producers::at(written_megabytes * MB);
        world.run(seconds, &[Class::Replay]);
        let rate = world.run(10, &[Class::Replay]).rate(Class::Replay);
        assert!(rate > written_megabytes * MB, "{volume_megabytes}: {rate} B/s");
    }
}

#[test]
fn a_disk_that_keeps_its_syncs_quick_is_not_limited() {
    let outcome = World::new(LOCAL, Producers::at(100 * MB)).run(6, &[Class::Replay]);
    assert!(outcome.rate(Class::Replay) >= 5500 * MB, "{} B/s", outcome.rate(Class::Replay));
    assert_eq!(outcome.saturated_percent, 0);
}

#[test]
fn delays_that_background_work_does_not_cause_take_little_from_it() {
    for volume in [GP3, FAST, LOCAL] {
        for (noise_percent, percent_min) in [(3, 80), (15, 70), (50, 40)] {
            let mut world = World::new(volume, Producers::at(volume.bytes_per_second / 20));
            world.noise_percent = noise_percent;
            world.run(3, &[]);
            let rate = world.run(12, &[Class::Replay]).rate(Class::Replay);
            assert!(
                rate * 100 >= volume.bytes_per_second * percent_min,
                "{volume:?}, {noise_percent} %: {rate} B/s"
            );
        }
    }
}

#[test]
fn a_mixture_of_quick_and_slow_syncs_is_not_taken_for_a_queue() {
    for metadata_percent in [25, 50, 75] {
        let mut world = World::new(GP3, Producers::at(5 * MB));
        world.metadata_percent = metadata_percent;
        let alone = world.run(3, &[]);
        let beside = world.run(20, &[Class::Replay]);
        let (p99_us, rate) = (beside.sync_p99_us, beside.rate(Class::Replay));
        assert!(
            rate >= 105 * MB && p99_us <= 2 * alone.sync_p99_us,
            "{metadata_percent} %: {p99_us} µs, {rate} B/s"
        );
    }
}

#[test]
fn without_producers_only_the_queue_is_bounded() {
    let mut world = World::new(GP3, Producers::at(100 * MB));
    assert!(world.run(10, &[Class::Replay]).rate(Class::Replay) < 40 * MB);
    world.producers = None;
    world.run(1, &[Class::Replay]);
    let outcome = world.run(5, &[Class::Replay]);
    assert!(outcome.rate(Class::Replay) >= 124 * MB, "{} B/s", outcome.rate(Class::Replay));
    assert_eq!((outcome.loads_max, outcome.saturated_percent), (DEPTH_MAX, 0));
}

#[test]
fn the_limit_follows_the_producers_up_and_down() {
    let mut world = World::new(GP3, Producers::at(10 * MB));
    for megabytes in [10, 80, 10] {
        world.producers = Producers::at(megabytes * MB);
        world.run(10, &[Class::Replay]);
        let outcome = world.run(20, &[Class::Replay]);
        let spare = GP3.bytes_per_second - megabytes * MB;
        assert!(
            outcome.rate(Class::Replay) >= spare * 7 / 10,
            "{megabytes}: {}",
            outcome.rate(Class::Replay)
        );
        assert!(outcome.sync_p99_us <= 5 * GP3.latency_us, "{megabytes}: {} µs", outcome.sync_p99_us);
    }
}

#[test]
fn a_backlog_of_writes_that_background_work_has_caused_is_no_new_baseline() {
    for is_direct in [false, true] {
        let mut world = World::new(GP3, Producers::at(110 * MB).map(|it| Producers { is_direct, ..it }));
        world.run(5, &[Class::Replay]);
        let outcome = world.run(20, &[Class::Replay]);
        let (p99_us, rate) = (outcome.sync_p99_us, outcome.rate(Class::Replay));
        assert!(p99_us <= 10 * GP3.latency_us && rate >= 10 * MB, "{is_direct}: {p99_us} µs, {rate} B/s");
    }
}

#[test]
fn no_class_starves_when_producers_alone_saturate_the_volume() {
    let mut world = World::new(GP3, Producers::at(10 * MB));
    world.producers = Producers::at(500 * MB);
    world.run(1, &[]);
    assert!(world.run(5, &[]).saturated_percent >= 80);
    let classes = [Class::CatchUp, Class::Upload, Class::Replay, Class::Compaction, Class::Scrub];
    let outcome = world.run(60, &classes);
    let rates = classes.map(|class| outcome.rate(class));
    let total: u64 = rates.iter().sum();
    assert!((4 * FLOOR_RATE..GP3.bytes_per_second / 2).contains(&total), "{rates:?}");
    for (class, rate) in classes.into_iter().zip(rates) {
        let share = total * class.weight() / classes.map(Class::weight).iter().sum::<u64>();
        assert!(rate.abs_diff(share) <= share / 5, "{rates:?}");
    }
}

#[test]
fn overlapping_syncs_of_a_new_size_count_as_saturation_once() {
    let mut controller = Controller::default();
    controller.note_sync(SECOND, SyncKind::Round, 1000);
    for tenth in 1..=100 {
        controller.note_sync(2 * SECOND + tenth * SECOND / 10, SyncKind::Direct(22), SECOND);
    }
    assert_eq!(controller.saturated_us(), 10_900_000);
}

#[test]
fn urgent_work_takes_all_that_is_spare_and_starves_no_other_class() {
    let mut world = World::new(GP3, Producers::at(100 * MB));
    let outcome = world.run(20, &[Class::Urgent, Class::Scrub]);
    assert!(outcome.rate(Class::Urgent) >= 23 * MB, "{}", outcome.rate(Class::Urgent));
    assert!(outcome.rate(Class::Scrub) >= FLOOR_RATE / 20, "{}", outcome.rate(Class::Scrub));
}

#[test]
fn a_live_consumer_passes_reads_that_wait_for_the_rate() {
    let mut world = World::new(GP3, Producers::at(100 * MB));
    world.run(5, &[Class::Replay]);
    while world.start_loads() == u64::MAX || !world.loads.is_empty() {
        world.run(1, &[Class::Replay]);
        assert!(world.now_us < 100 * SECOND, "the replay never waits for the rate");
    }
    world.schedule.add_permit(world.now_us, Class::Tail, 4096, &world.waiter.0);
    assert!(matches!(world.schedule.next(world.now_us), Next::Start(..)));
    assert_eq!(world.schedule.stats(world.now_us, Class::Tail).bytes, 4096);
}

#[test]
fn a_throttled_scrub_is_no_saturation() {
    let outcome = World::new(GP3, Producers::at(50 * MB)).run(20, &[Class::Scrub]);
    assert!(outcome.rate(Class::Scrub) < 80 * MB && outcome.saturated_percent == 0);
}

#[test]
fn the_scrub_seldom_tests_the_limit_again() {
    let cuts_in_a_minute = |class| {
        let mut world = World::new(GP3, Producers::at(80 * MB));
        world.run(10, &[class]);
        let mut rates = Vec::new();
        for _ in 0..60 {
            assert!(world.run(1, &[class]).rate(class) >= 15 * MB, "{class:?} starves");
            rates.push(world.schedule.controller.rate(world.now_us));
        }
        rates.windows(2).filter(|pair| pair[1] < pair[0]).count()
    };
    let cuts = [Class::Scrub, Class::Replay].map(cuts_in_a_minute);
    assert!(3 * cuts[0] < cuts[1], "{cuts:?}");
}

#[test]
fn work_whose_caller_has_given_up_is_dropped() {
    let mut schedule = Schedule::default();
    let (waiter, caller) = mpsc::channel(1);
    schedule.add_permit(0, Class::Replay, 3 * LOAD_BLOCK_BYTES, &waiter);
    assert!(matches!(schedule.next(10), Next::Start(..)));
    drop(caller);
    assert!(matches!(schedule.next(30), Next::Nothing));
    let stats = schedule.stats(50, Class::Replay);
    assert_eq!((stats.bytes, stats.waited_us), (LOAD_BLOCK_BYTES, 30));
}
