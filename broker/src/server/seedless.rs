//! Guards a broker whose seeds name no other broker.
//!
//! On an empty disk such a broker founds a cluster, even if it was a member of one before. The other members still connect to its
//! address, which is the only sign of that mistake.

use std::net::IpAddr;

use uuid::Uuid;

use super::begin::is_loopback;
use crate::limits::{SEEDLESS_EXITS_MS, SEEDLESS_UNCONFIRMED_MS, STRANGER_CHECK_MS, STRANGER_WARNING_MS};
use crate::log::Home;
use crate::runtime::clock::Clock;
use crate::runtime::net::peers::{Me, Stranger, Transport};
use crate::runtime::views::Views;
use crate::runtime::views::problems::ProblemKind;

const NO_SEEDS: &str = "its seeds name no other broker, so on an empty disk it would found a second cluster: add the other \
                        brokers to its cluster.seeds, and restart it";

/// The broker has founded a cluster at the address of another cluster's member.
#[derive(Debug, thiserror::Error)]
#[error(
    "this broker has no seeds and no data, but a broker at {host} expects a member of cluster {cluster} at its \
     address: if its disk is not mounted, mount it; if the disk is lost, start this broker with an empty data.dir and \
     that cluster's brokers in cluster.seeds; leave the other brokers' data directories as they are"
)]
pub struct SecondCluster {
    cluster: Uuid,
    host: IpAddr,
}

pub(super) struct Seedless {
    clock: Clock,
    started_ms: u64,
    is_on_loopback: bool,
}

impl Seedless {
    /// `None` if the seeds name another broker. A founder may be its own seed under another name than it advertises.
    pub(super) fn new(seeds: &[String], me: &Me, home: &Home, clock: Clock) -> Option<Seedless> {
        let is_founded_as =
            |seed| home.founders.iter().any(|(uuid, address)| *uuid == me.uuid && address == seed);
        let is_seedless = seeds.iter().all(|seed| *seed == me.peer_address || is_founded_as(seed));
        let is_on_loopback = is_loopback(&me.peer_address);
        is_seedless.then(|| Seedless { clock, started_ms: clock.now().mono_ms, is_on_loopback })
    }

    /// Until when topics are not created automatically. A broker on loopback is for development, and must not be delayed.
    pub(super) fn unconfirmed_until_ms(seedless: Option<&Seedless>) -> u64 {
        seedless.filter(|it| !it.is_on_loopback).map_or(0, |it| it.started_ms + SEEDLESS_UNCONFIRMED_MS)
    }

    /// Keeps the warnings up to date. Returns when the broker must exit.
    pub(super) async fn watch(&self, transport: &Transport, views: &Views) -> SecondCluster {
        loop {
            let now_ms = self.clock.now().mono_ms;
            let stranger = transport.last_stranger().filter(|it| now_ms < it.mono_ms + STRANGER_WARNING_MS);
            if let Some(Stranger { cluster, host, .. }) = stranger
                && now_ms < self.started_ms + SEEDLESS_EXITS_MS
                && views.is_blank()
            {
                return SecondCluster { cluster, host };
            }
            let has_peers = views.topics_are_known() && views.catalog().members().len() > 1;
            views.problems.note(ProblemKind::NoSeeds, "", has_peers.then(|| NO_SEEDS.to_owned()));
            views.problems.note(ProblemKind::OtherCluster, "", stranger.map(warning));
            tokio::time::sleep(std::time::Duration::from_millis(STRANGER_CHECK_MS)).await;
        }
    }
}

fn warning(Stranger { cluster, host, .. }: Stranger) -> String {
    format!(
        "a broker at {host} expects a member of cluster {cluster} at this broker's address: if this broker was that \
         member and started on an empty disk, it serves a second cluster; stop its clients, and save what they wrote"
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::server::formation::alone;

    fn at(address: &str) -> Me {
        let (uuid, peer_address) = (Uuid::from_u128(1), address.to_owned());
        Me {
            uuid,
            boot: uuid,
            peer_address,
            kafka_address: String::new(),
            follower_fetching: false,
            level: 1,
        }
    }

    fn seedless(seeds: &[&str], me: &Me) -> Option<Seedless> {
        let seeds: Vec<String> = seeds.iter().map(|seed| (*seed).to_owned()).collect();
        Seedless::new(&seeds, me, &alone(me.uuid, "alias:1".to_owned()), Clock::start())
    }

    #[test]
    fn a_broker_that_is_its_only_seed_counts_as_seedless() {
        let is_seedless = |seeds: &[&str]| seedless(seeds, &at("own:1")).is_some();
        assert!(is_seedless(&[]) && is_seedless(&["own:1"]) && is_seedless(&["alias:1"]));
        assert!(!is_seedless(&["other:1"]) && !is_seedless(&["own:1", "other:1"]));
    }

    #[test]
    fn automatic_topic_creation_waits_except_on_loopback() {
        let waits = |me: Me| Seedless::unconfirmed_until_ms(seedless(&[], &me).as_ref()) > 0;
        assert!(waits(at("own:1")) && !waits(at("127.0.0.1:1")));
    }
}
