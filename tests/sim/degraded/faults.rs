//! The ways in which a broker or a link can half work. Brokers are named by their host numbers.

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fault {
    Cut(usize, usize),
    /// Nothing from the first broker reaches the second.
    OneWay(usize, usize),
    /// The first broker cannot connect to the second, but responds on the second one's connections.
    Firewall(usize, usize),
    /// Its links lose every full packet, as with a wrong MTU.
    DropsLarge(usize),
    /// Each of its connections sends 4 kB/s.
    Throttled(usize),
    /// Its entries queue for five seconds, while its other connections get their share of the uplink.
    Congested(usize),
    /// Its links lose a quarter of their packets.
    Lossy(usize),
    /// Its disk finishes nothing, and blocks this shard, or all of them.
    Frozen(usize, Option<usize>),
    /// It runs for a ninth of the time.
    Starved(usize),
    Suspended(usize),
    /// Its syncs take up to this many milliseconds.
    SlowSyncs(usize, u64),
}

impl Fault {
    /// Whether it drops the packets of a connection that `dialer` has opened.
    pub(super) fn cuts(self, from: usize, to: usize, dialer: usize) -> bool {
        match self {
            Fault::Cut(one, other) => (one, other) == (from, to) || (other, one) == (from, to),
            Fault::OneWay(one, other) => (one, other) == (from, to),
            Fault::Firewall(one, other) => dialer == one && (other == to || other == from),
            _ => false,
        }
    }

    pub(super) fn stops_process(self, at: usize, now_ms: u64) -> bool {
        self == Fault::Suspended(at) || (self == Fault::Starved(at) && now_ms / 100 % 9 != 2 * at as u64)
    }

    pub(super) fn blocks_shard(self, at: usize, shard: usize) -> bool {
        self == Fault::Frozen(at, None) || self == Fault::Frozen(at, Some(shard))
    }

    pub(super) fn delays_sync(self, at: usize, now_ms: u64) -> bool {
        match self {
            Fault::Frozen(host, _) => host == at,
            Fault::SlowSyncs(host, ms) => host == at && !now_ms.is_multiple_of(ms),
            _ => false,
        }
    }
}
