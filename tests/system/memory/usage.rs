//! Measures a broker's anonymous memory and its socket buffers.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use caudal_harness::Broker;

/// The cgroup that `cgroup.sh` has created for the broker under test.
pub(super) fn cgroup() -> Option<PathBuf> {
    std::env::var_os("CAUDAL_TEST_CGROUP").map(PathBuf::from)
}

/// The highest usage during a load, in MiB.
#[derive(Debug, Default)]
pub(super) struct Peak {
    pub(super) anonymous: u64,
    pub(super) sockets: u64,
    pub(super) sum: u64,
}

impl Peak {
    pub(super) fn record(&mut self, anonymous_bytes: u64, socket_bytes: u64) {
        self.anonymous = self.anonymous.max(anonymous_bytes >> 20);
        self.sockets = self.sockets.max(socket_bytes >> 20);
        self.sum = self.sum.max((anonymous_bytes + socket_bytes) >> 20);
    }
}

/// The broker's ends of its clients' connections.
pub(super) struct Sockets {
    /// As `/proc/net/tcp` prints them.
    addresses: Vec<String>,
}

impl Sockets {
    pub(super) fn of(broker: &Broker) -> Sockets {
        let mut addresses = Vec::new();
        for address in super::LISTENERS.iter().filter_map(|listener| broker.ready(listener)) {
            let address: std::net::SocketAddrV4 = address.parse().unwrap();
            addresses.push(format!(
                "{:08X}:{:04X}",
                u32::from_ne_bytes(address.ip().octets()),
                address.port()
            ));
        }
        Sockets { addresses }
    }

    /// What the cgroup is charged. Without one, the queued bytes, which omit the kernel's overhead.
    pub(super) fn bytes(&self) -> u64 {
        cgroup().map_or_else(|| self.queues().iter().sum(), |cgroup| charged_bytes(&cgroup))
    }

    /// The bytes in both queues of each socket.
    pub(super) fn queues(&self) -> Vec<u64> {
        let mut queues = Vec::new();
        let table = std::fs::read_to_string("/proc/net/tcp").unwrap();
        // The table repeats rows if connections are opened while it is read.
        let mut seen = BTreeSet::new();
        for line in table.lines() {
            let fields: Vec<&str> = line.split_ascii_whitespace().take(5).collect();
            if self.addresses.iter().any(|address| address == fields[1])
                && seen.insert((fields[1], fields[2]))
            {
                queues.push(fields[4].split(':').map(|bytes| u64::from_str_radix(bytes, 16).unwrap()).sum());
            }
        }
        queues
    }
}

fn charged_bytes(cgroup: &Path) -> u64 {
    if let Ok(version_1) = std::fs::read_to_string(cgroup.join("memory.kmem.tcp.usage_in_bytes")) {
        return version_1.trim().parse().unwrap();
    }
    let statistics = std::fs::read_to_string(cgroup.join("memory.stat")).unwrap();
    statistics.lines().find_map(|line| line.strip_prefix("sock ")).unwrap().parse().unwrap()
}
