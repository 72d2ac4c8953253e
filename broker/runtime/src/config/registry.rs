//! The address of the schema registry's listener.

use super::Config;
use super::keys::{Key, Kind};
use super::settings::{Given, Source};
use super::values::listen;

pub(super) const LISTEN: &str = "registry.listen";

pub(super) const KEYS: &[Key] = &[Key {
    name: LISTEN,
    kind: Kind::Text,
    default: Some("127.0.0.1:7174"),
    example: "",
    doc: "The address of the schema registry's REST API: IP:PORT. An empty value disables it. If this is not set \
          and the port is in use, the broker starts without this listener.",
    set: |config, text| {
        config.registry_listen = Some(text).filter(|text| !text.is_empty()).map(listen).transpose()?;
        Ok(())
    },
}];

/// The default port yields to the listeners that are bound after it.
pub(super) fn yield_port(config: &mut Config, given: &mut Given) {
    let taken = [config.peer_listen.port(), config.http_listen.port()];
    if config.registry_by_default && config.registry_listen.take_if(|it| taken.contains(&it.port())).is_some()
    {
        given.insert(LISTEN.to_owned(), (String::new(), Source::Default));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn address(sets: &[&str]) -> Option<String> {
        let sets: Vec<String> = sets.iter().map(|set| (*set).to_owned()).collect();
        Config::load(None, &sets).unwrap().registry_listen.map(|it| it.to_string())
    }

    #[test]
    fn the_default_follows_the_host_and_breaks_no_older_configuration() {
        assert_eq!(address(&["node.host=127.0.0.7"]).unwrap(), "127.0.0.7:7174");
        assert_eq!(address(&["node.host=127.0.0.7", "grpc.listen=127.0.0.1:1"]).unwrap(), "127.0.0.1:7174");
        assert_eq!(address(&["http.listen=127.0.0.1:7174"]), None);
        assert_eq!(address(&["registry.listen="]), None);
    }
}
