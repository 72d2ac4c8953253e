//! The order in which the addresses of a name are tried. The whole process shares what it learns about them.

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::sync::{Mutex, MutexGuard, PoisonError};

use tokio::time::Instant;

use super::ACCEPT_PATIENCE;

/// The most addresses that are remembered. Forgetting them only costs time.
const ADDRESSES_MAX: usize = 4096;

/// The attempts at each address since it last responded.
static UNANSWERED: Mutex<BTreeMap<SocketAddr, Attempts>> = Mutex::new(BTreeMap::new());

struct Attempts {
    first: Instant,
    last: Instant,
}

impl Attempts {
    /// The response to a recent attempt may be on its way. Without this, concurrent connections would avoid a healthy address.
    fn are_overdue(&self, now: Instant) -> bool {
        now.duration_since(self.first) >= ACCEPT_PATIENCE
    }
}

/// Keeps the resolver's order, except that IPv6 and IPv4 alternate, and that silent addresses take turns at the end.
pub(super) fn arrange(found: &[SocketAddr]) -> VecDeque<SocketAddr> {
    let mut addresses = alternate_families(found);
    if addresses.len() > 1 {
        let unanswered = unanswered();
        let now = Instant::now();
        addresses.sort_by_key(|address| {
            unanswered.get(address).filter(|it| it.are_overdue(now)).map(|it| it.last)
        });
    }
    addresses.into()
}

/// Also removes duplicates.
fn alternate_families(found: &[SocketAddr]) -> Vec<SocketAddr> {
    let (preferred, other): (Vec<SocketAddr>, Vec<SocketAddr>) =
        found.iter().partition(|address| address.is_ipv6() == found[0].is_ipv6());
    let mut addresses = Vec::new();
    for index in 0..found.len() {
        for address in preferred.get(index).into_iter().chain(other.get(index)) {
            if !addresses.contains(address) {
                addresses.push(*address);
            }
        }
    }
    addresses
}

pub(super) fn attempted(address: SocketAddr) {
    let mut unanswered = unanswered();
    if unanswered.len() == ADDRESSES_MAX && !unanswered.contains_key(&address) {
        unanswered.clear();
    }
    let now = Instant::now();
    unanswered.entry(address).or_insert(Attempts { first: now, last: now }).last = now;
}

/// Records that the server at this address has responded.
pub fn responded(address: SocketAddr) {
    unanswered().remove(&address);
}

pub(super) fn is_silent(address: &SocketAddr) -> bool {
    unanswered().get(address).is_some_and(|attempts| attempts.are_overdue(Instant::now()))
}

fn unanswered() -> MutexGuard<'static, BTreeMap<SocketAddr, Attempts>> {
    UNANSWERED.lock().unwrap_or_else(PoisonError::into_inner)
}
