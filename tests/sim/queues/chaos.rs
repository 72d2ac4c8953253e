//! One seeded run: writers, one queue with tiny limits, its receivers, seeks, and the faults of the simulator.

use caudal_broker_queues::Rules;
use caudal_broker_queues::limits::LOST_SPANS_MAX;

use super::connection::{Connection, HOME};
use super::feeder::Feeder;
use super::receiver::Receiver;
use crate::broker::SHARDS;
use crate::rng::Rng;
use crate::transactions::cluster::Cluster;
use crate::world::World;

const RECEIVERS: [&str; 4] = ["a", "b", "c", "d"];

/// Tenths of a second in which the queue must drain after the faults have ended.
const HEALING_PULSES: usize = 1800;

struct Chaos {
    connection: Connection,
    feeder: Feeder,
    receivers: [Receiver; RECEIVERS.len()],
}

/// Any six consecutive seeds have every kind of queue.
fn rules(seed: u64) -> Rules {
    let (mut rng, kind) = (Rng::new(seed, "rules"), seed % 6);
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

/// Returns the cluster after healing. Its world lists what went wrong.
pub(super) fn run(seed: u64, brokers: usize, steps: u64) -> Cluster {
    let mut connection = Connection::new(World::new(seed, brokers), rules(seed));
    connection.cluster.world.network.faulty = true;
    let mut chaos = Chaos { connection, feeder: Feeder::default(), receivers: Default::default() };
    for _ in 0..steps {
        if chaos.connection.cluster.world.wrong.is_empty() {
            chaos.disturb();
            chaos.work();
        }
    }
    chaos.heal();
    let Connection { mut cluster, history, .. } = chaos.connection;
    if cluster.world.wrong.is_empty() {
        cluster.world.wrong.extend(history.finish().err());
    }
    cluster.counts.extend(history.model.events);
    cluster.counts.insert("sent snapshots", cluster.snapshots.get());
    cluster
}

impl Chaos {
    fn disturb(&mut self) {
        let connection = &mut self.connection;
        let coordinator = connection.cluster.leaders(HOME).pop();
        let (world, rng) = (&mut connection.cluster.world, &mut connection.rng);
        world.steps += 1;
        let at = rng.below(world.hosts.len() as u64) as usize;
        let host = &world.hosts[at];
        if host.broker.is_none()
            && (world.founders == 1 || (host.down_until <= world.steps && rng.once_in(4)))
        {
            world.start(at);
        }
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
            100..102 if world.founders > 3 => world.operate(),
            102..107 => world.fault(),
            107 if coordinator == Some(at) => world.crash(at),
            108..111 if coordinator == Some(at) && world.founders > 1 => {
                world.set_clock(at);
                if world.hosts[at].ahead_ms != 0 {
                    connection.cluster.count("wrong clocks");
                }
            }
            111 => connection.cluster.reconnect(),
            112 => world.resume(),
            _ => connection.cluster.pulses(1),
        }
    }

    fn work(&mut self) {
        let connection = &mut self.connection;
        let world = &mut connection.cluster.world;
        world.deliver();
        (0..world.hosts.len()).for_each(|at| world.take_replies(at));
        let checked = world.agreement.check(&world.hosts).and_then(|()| connection.history.follow(world));
        world.wrong.extend(checked.err());
        if world.founders > 3 {
            world.switch_off();
        }
        self.feeder.feed(connection);
        self.feeder.move_dead_letters(connection);
        for (name, receiver) in RECEIVERS.iter().zip(&mut self.receivers) {
            receiver.step(name, connection, &self.feeder.logs);
        }
    }

    /// The faults end, and the receivers are replaced: what they hold must expire.
    fn heal(&mut self) {
        self.receivers = Default::default();
        let world = &mut self.connection.cluster.world;
        world.network.faulty = false;
        world.resume();
        for at in 0..world.hosts.len() {
            let host = &mut world.hosts[at];
            host.fs.set_quota(None);
            (host.ahead_ms, host.slow_until) = (0, 0);
            if host.planned {
                world.crash(at);
            }
        }
        for pulse in 0..HEALING_PULSES {
            let has_read_all = self.feeder.read(&mut self.connection);
            let Connection { cluster, history, .. } = &mut self.connection;
            if !cluster.world.wrong.is_empty()
                || (has_read_all && pulse > 20 && history.model.unfinished().is_empty())
            {
                return;
            }
            if pulse % 10 == 0 {
                cluster.help();
            }
            cluster.pulses(1);
            self.work();
        }
        if !self.feeder.read(&mut self.connection) {
            self.connection.cluster.world.wrong.push("a partition stays unreadable".into());
        }
    }
}
