//! Parses `pubsub.push.allow`: the destinations of push subscriptions.

use std::net::IpAddr;

use super::values::is_host_name;

/// One entry of the list.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PushDestination {
    pub host: PushHost,
    /// `None` is every port.
    pub port: Option<u16>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PushHost {
    /// In lower case, without a final dot.
    Name(String),
    /// The addresses that share the first `prefix` bits with this one.
    Network { address: IpAddr, prefix: u32 },
}

pub(super) fn destinations(text: &str) -> Result<Vec<PushDestination>, String> {
    let parse = |entry| {
        destination(entry).ok_or_else(|| {
            format!(
                "invalid entry \"{entry:.300}\": expected HOST:PORT or NETWORK:PORT, where PORT may be *, such as \
                 hooks.example.com:443, 10.1.0.0/16:* or [fd00::/8]:8080"
            )
        })
    };
    text.split(',').map(str::trim).filter(|entry| !entry.is_empty()).map(parse).collect()
}

fn destination(entry: &str) -> Option<PushDestination> {
    let (host, port) = entry.rsplit_once(':')?;
    let port = if port == "*" { None } else { Some(port.parse().ok().filter(|port| *port > 0)?) };
    let bracketed = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
    let network = bracketed.unwrap_or(host);
    let (address, prefix) =
        network.split_once('/').map_or((network, None), |(left, right)| (left, Some(right)));
    let host = match address.parse::<IpAddr>() {
        // An IPv4-mapped network would never match, because such addresses are compared as IPv4.
        Ok(address) if address.is_ipv6() != bracketed.is_some() || address != address.to_canonical() => {
            return None;
        }
        Ok(address) => {
            let bits = if address.is_ipv6() { 128 } else { 32 };
            let prefix = prefix.map_or(Ok(bits), str::parse).ok().filter(|prefix| *prefix <= bits)?;
            PushHost::Network { address, prefix }
        }
        Err(_) if is_host_name(host) && host.contains(char::is_alphabetic) => {
            PushHost::Name(host.trim_end_matches('.').to_ascii_lowercase())
        }
        Err(_) => return None,
    };
    Some(PushDestination { host, port })
}
