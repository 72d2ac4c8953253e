//! The workload of queues: writers, one queue with tiny limits, its receivers, and seeks.

use caudal_broker_queues::Rules;
use caudal_broker_queues::limits::LOST_SPANS_MAX;

use super::connection::{Connection, HOME};
use super::feeder::Feeder;
use super::receiver::Receiver;
use crate::broker::SHARDS;
use crate::faults::Fault;
use crate::rng::Rng;
use crate::runner::Workload;
use crate::runner::healing::Healing;
use crate::runner::scenario::Scenario;
use crate::world::World;

const RECEIVERS: [&str; 4] = ["a", "b", "c", "d"];

pub(crate) struct Chaos {
    connection: Connection,
    feeder: Feeder,
    receivers: [Receiver; RECEIVERS.len()],
    has_wrong_clocks: bool,
}

/// The remainder of the seed chooses among so many kinds of queues.
pub(super) const KINDS: u64 = 6;

fn rules(seed: u64) -> Rules {
    let (mut rng, kind) = (Rng::new(seed, "rules"), seed % KINDS);
    Rules {
        lease_ms: 1000,
        attempts: rng.below(5) as u32,
        backoff_min_ms: 100 * rng.below(3) as u32,
        backoff_max_ms: 500,
        ordered: kind < 4,
        late_acks: kind == 5,
        dead_letter_topic: if kind == 2 || (kind > 2 && rng.once_in(3)) { "" } else { "dead" }.into(),
        open_records_max: if kind % 2 == 0 { 8 } else { 40 },
        key_records_max: 2 + rng.below(4) as u32,
        lost_spans_max: if kind % 3 == 0 { LOST_SPANS_MAX } else { 3 },
        ..Rules::default()
    }
}

impl Chaos {
    pub(crate) fn new(world: World, scenario: &Scenario) -> Chaos {
        Chaos {
            connection: Connection::new(world, rules(scenario.seed)),
            feeder: Feeder::default(),
            receivers: Default::default(),
            has_wrong_clocks: scenario.has(Fault::WrongClock),
        }
    }
}

impl Workload for Chaos {
    fn cluster(&mut self) -> &mut dyn Healing {
        self
    }

    fn step(&mut self, at: usize) {
        let connection = &mut self.connection;
        let coordinator = connection.cluster.leaders(HOME).pop();
        let world = &mut connection.cluster.world;
        let rng = &mut connection.rng;
        let runs = !world.hosts[at].paused;
        match rng.below(200) {
            0..30 => world.produce(),
            30..38 => world.repeat(),
            38..53 if runs => world.pass(at, rng.below(u64::from(SHARDS)) as usize),
            53..61 if runs => world.sync(at),
            61..81 if runs => world.round_trip(at),
            81..95 => connection.send_late_copy(),
            95 => self.feeder.seek(connection),
            96..98 => world.trim(),
            98..100 => connection.transfer(at),
            100 if coordinator == Some(at) => world.crash(at),
            101..104 if coordinator == Some(at) && self.has_wrong_clocks => {
                world.set_clock(at);
                if world.hosts[at].ahead_ms != 0 {
                    connection.cluster.count("wrong clocks");
                }
            }
            _ => connection.cluster.pulses(1),
        }
        connection.cluster.world.deliver();
    }

    fn observe(&mut self) {
        let connection = &mut self.connection;
        let world = &mut connection.cluster.world;
        let checked = connection.history.follow(world);
        world.wrong.extend(checked.err());
        self.feeder.feed(connection);
        self.feeder.move_dead_letters(connection);
        for (name, receiver) in RECEIVERS.iter().zip(&mut self.receivers) {
            receiver.step(name, connection, &self.feeder.logs);
        }
    }
}

impl Healing for Chaos {
    fn world(&mut self) -> &mut World {
        &mut self.connection.cluster.world
    }

    /// The receivers are replaced, so their leases must expire.
    fn end_faults(&mut self) {
        self.receivers = Default::default();
    }

    fn calm_pulse(&mut self) {
        self.connection.cluster.pulses(1);
        self.observe();
    }

    fn settled(&mut self) -> Result<(), String> {
        if !self.feeder.read(&mut self.connection) {
            return Err("a partition stays unreadable".into());
        }
        self.connection.history.finish()?;
        let world = self.world();
        world.agreement.disagreement(&world.hosts).map_or(Ok(()), Err)
    }

    fn finish(&mut self) {
        let Connection { cluster, history, .. } = &mut self.connection;
        cluster.world.coverage.counts.add_all(history.model.events.clone());
        cluster.finish();
    }
}
