//! Connects to the cluster. As for `caudal`, an option takes precedence over the profile, and the profile over the environment.

use std::net::Ipv6Addr;
use std::time::Duration;

use caudal_client::{Client, ClientConfig, ErrorKind, Profile};

use crate::args::Global;
use crate::duration::parse_duration;
use crate::failure::Failure;

const DEFAULT_HOST: &str = "127.0.0.1";
const DEFAULT_PORT: u16 = 7171;
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);

pub(crate) async fn connect(global: &Global) -> Result<Client, Failure> {
    let profile = global.profile.as_deref().map_or_else(Profile::from_env, Profile::named)?;
    let environment = std::env::var("CAUDAL_BROKERS").ok().filter(|brokers| !brokers.is_empty());
    let brokers = global.brokers.as_deref().or(profile.brokers()).or(environment.as_deref());
    let is_default = brokers.is_none();
    let timeout = profile.timeout().map(parse_duration).transpose();
    let timeout = timeout.map_err(|error| Failure::failed(error).about("invalid timeout in the profile"))?;
    let mut config = ClientConfig::new(brokers.unwrap_or(DEFAULT_HOST));
    config.brokers = config.brokers.iter().map(|address| with_port(address)).collect();
    config.request_timeout = global.timeout.or(timeout).unwrap_or(DEFAULT_TIMEOUT);
    config.connect_timeout = config.connect_timeout.min(config.request_timeout);
    config.client_id = concat!("caudal-lake/", env!("CARGO_PKG_VERSION")).to_owned();
    let mut client = Client::from_profile(profile).config(config);
    if let Some(path) = &global.cluster_key {
        client = client.cluster_key_file(path);
    }
    client.connect().await.map_err(|error| match error.kind() {
        ErrorKind::Unreachable if is_default => Failure::from(error)
            .about("using the default broker (pass -b HOST or --profile NAME for another)"),
        _ => error.into(),
    })
}

/// Adds the default port to a host. The SDK reports what is wrong with anything else.
fn with_port(address: &str) -> String {
    match address.trim_matches(['[', ']']).parse::<Ipv6Addr>() {
        Ok(ip) => format!("[{ip}]:{DEFAULT_PORT}"),
        Err(_) if address.contains(':') || address.parse::<u16>().is_ok() => address.to_owned(),
        Err(_) => format!("{address}:{DEFAULT_PORT}"),
    }
}

#[test]
fn only_a_host_without_a_port_gets_the_default_port() {
    let completed = ["h", "::1", "[::1]", "h:1", "[::1]:1", "7171"].map(with_port);
    assert_eq!(completed, ["h:7171", "[::1]:7171", "[::1]:7171", "h:1", "[::1]:1", "7171"]);
}
