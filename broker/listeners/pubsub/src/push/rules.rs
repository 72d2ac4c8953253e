//! Decides which addresses a push may connect to. Nothing here uses the network.

use std::net::{IpAddr, Ipv4Addr};

use caudal_broker_api::access::{PushDestination, PushHost};

use super::target::Target;

/// `pubsub.push.allow`.
#[derive(Debug, Clone)]
pub(super) struct Rules(pub(super) Vec<PushDestination>);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Scope {
    Public,
    /// Needs a listed network: the owner of a listed name could point it anywhere.
    Private,
    /// Link-local addresses, where clouds serve credentials, and addresses that name no single host.
    Forbidden,
}

impl Rules {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Rejects a target that is not allowed whatever its name resolves to.
    pub(super) fn check_target(&self, target: &Target) -> Result<(), &'static str> {
        let is_possible = match target.host.to_str().parse() {
            Ok(address) => self.allows(target, address, &[]),
            Err(_) => self.hosts(target.port).any(|host| match host {
                PushHost::Name(name) => is_named(target, name),
                PushHost::Network { .. } => true,
            }),
        };
        is_possible.then_some(()).ok_or(
            "the broker setting pubsub.push.allow does not allow this host and port: use another endpoint, or ask \
             the operator",
        )
    }

    /// `address` is what the target resolved to. `brokers` are the addresses at which a broker listens on the target's port.
    pub(super) fn allows(&self, target: &Target, address: IpAddr, brokers: &[IpAddr]) -> bool {
        let address = address.to_canonical();
        let scope = scope(address);
        if scope == Scope::Forbidden || brokers.iter().any(|broker| broker.to_canonical() == address) {
            return false;
        }
        self.hosts(target.port).any(|host| match host {
            PushHost::Name(name) => scope == Scope::Public && is_named(target, name),
            // An operator who writes 0.0.0.0/0 means the internet.
            PushHost::Network { address: network, prefix } => {
                (scope == Scope::Public || *prefix > 0) && contains(*network, *prefix, address)
            }
        })
    }

    fn hosts(&self, port: u16) -> impl Iterator<Item = &PushHost> {
        self.0
            .iter()
            .filter(move |entry| entry.port.is_none_or(|listed| listed == port))
            .map(|entry| &entry.host)
    }
}

fn is_named(target: &Target, name: &str) -> bool {
    target.host.to_str().trim_end_matches('.') == name
}

fn contains(network: IpAddr, prefix: u32, address: IpAddr) -> bool {
    match (network, address) {
        (IpAddr::V4(a), IpAddr::V4(b)) => (a.to_bits() ^ b.to_bits()).leading_zeros() >= prefix,
        (IpAddr::V6(a), IpAddr::V6(b)) => (a.to_bits() ^ b.to_bits()).leading_zeros() >= prefix,
        _ => false,
    }
}

fn scope(address: IpAddr) -> Scope {
    match address {
        IpAddr::V4(address) => match address.octets() {
            [0 | 224..=239 | 255, ..] | [169, 254, ..] => Scope::Forbidden,
            // The metadata services of Alibaba Cloud and Azure that are not link-local.
            [100, 100, 100, 200] | [168, 63, 129, 16] => Scope::Forbidden,
            [10 | 127, ..] | [172, 16..=31, ..] | [192, 168, ..] => Scope::Private,
            // Carrier-grade NAT and reserved ranges, which container networks use.
            [100, 64..=127, ..] | [192, 0, 0, _] | [198, 18 | 19, ..] | [240..=254, ..] => Scope::Private,
            _ => Scope::Public,
        },
        IpAddr::V6(address) => match address.segments() {
            [0, 0, 0, 0, 0, 0, 0, 1] => Scope::Private,
            [0 | 0xfe80..=0xfebf | 0xff00..=0xffff, ..] => Scope::Forbidden,
            // The metadata services of AWS and Google Cloud.
            [0xfd00, 0xec2, ..] | [0xfd20, 0xce, 0, ..] => Scope::Forbidden,
            // NAT64 and 6to4 lead to the IPv4 address that they contain.
            [0x64, 0xff9b, 0, 0, 0, 0, high, low] | [0x2002, high, low, ..] => {
                scope(Ipv4Addr::from_bits(u32::from(high) << 16 | u32::from(low)).into())
            }
            // Teredo and other special assignments.
            [0x2001, 0..=0x1ff, ..] => Scope::Private,
            [0x2000..=0x3fff, ..] => Scope::Public,
            _ => Scope::Private,
        },
    }
}

#[cfg(test)]
mod tests {
    use caudal_broker_api::listener::Config;
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    fn rules(list: &str) -> Option<Rules> {
        Config::parse(None, &[format!("pubsub.push.allow={list}")])
            .ok()
            .map(|config| Rules(config.push_allow))
    }

    /// Whether `hooks.example:443` is allowed if it resolves to this address. A broker has that port at 10.9.9.9.
    fn allows(list: &str, address: &str) -> bool {
        let target = Target::parse("https://HOOKS.example./push").unwrap();
        rules(list).unwrap().allows(&target, address.parse().unwrap(), &[[10, 9, 9, 9].into()])
    }

    const ALL_NETWORKS: &str = "0.0.0.0/1:*, 128.0.0.0/1:*, [::/1]:*, [8000::/1]:*";
    const INTERNET: &str = "hooks.example:443, 0.0.0.0/0:*, [::/0]:*";

    #[test]
    fn a_public_address_needs_a_listed_name_or_network_and_port() {
        for address in ["203.0.113.5", "::ffff:203.0.113.5", "2001:db8::5"] {
            for list in ["hooks.example:443", "Hooks.example:*", "0.0.0.0/0:443,[2001:db8::/32]:443"] {
                assert!(allows(list, address), "{list} {address}");
            }
            for list in
                ["", "hooks.example:80", "example:443", "203.0.113.4:*,[2001:db9::/32]:*", "0.0.0.0/0:80"]
            {
                assert!(!allows(list, address), "{list} {address}");
            }
        }
    }

    #[test]
    fn a_private_address_needs_a_listed_network() {
        let private = "127.0.0.1 127.9.0.1 10.0.0.1 172.31.0.1 192.168.0.1 100.64.0.1 240.0.0.1 ::1 fd12::1 \
                       ::ffff:10.0.0.1 64:ff9b::10.0.0.1 2002:a00:1::";
        for address in private.split(' ') {
            assert!(!allows(INTERNET, address) && allows(ALL_NETWORKS, address), "{address}");
        }
    }

    #[test]
    fn link_local_addresses_and_brokers_are_never_allowed() {
        let never = "169.254.169.254 ::ffff:169.254.0.1 64:ff9b::169.254.0.1 fe80::1 fd00:ec2::254 100.100.100.200 \
                     0.0.0.0 :: ::127.0.0.1 224.0.0.1 ff02::1 10.9.9.9 ::ffff:10.9.9.9";
        for address in never.split(' ') {
            assert!(!allows(&format!("{INTERNET},{ALL_NETWORKS}"), address), "{address}");
        }
    }

    #[test]
    fn a_url_that_cannot_be_allowed_is_rejected_without_resolving_it() {
        let rules = rules("hooks.example:443,10.0.0.0/8:80").unwrap();
        let passes = |url| rules.check_target(&Target::parse(url).unwrap()).is_ok();
        assert_eq!(["https://hooks.example", "http://b.example", "http://10.0.0.1"].map(passes), [true; 3]);
        assert_eq!(["https://b.example", "https://10.0.0.1", "http://[::1]"].map(passes), [false; 3]);
    }

    #[test]
    fn invalid_entries_are_rejected() {
        let invalid = "a.example a:0 a:65536 *:443 https://a:443 10.0.0.0/33:* 10.0.0:* ::1:80 [a]:1 a/8:1 \
                       [::ffff:10.0.0.1]:1";
        invalid.split(' ').for_each(|list| assert!(rules(list).is_none(), "{list}"));
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn a_network_allows_exactly_the_addresses_with_its_prefix(host: u16, prefix in 16..=32_u32, bit in 0..16_u32) {
            let network = Ipv4Addr::from_bits(10 << 24 | u32::from(host));
            let other = Ipv4Addr::from_bits(network.to_bits() ^ 1 << bit);
            prop_assert_eq!(allows(&format!("{network}/{prefix}:443"), &other.to_string()), bit < 32 - prefix);
        }
    }
}
