//! The settings of the schema registry.

use super::Config;
use super::keys::{Key, Kind};
use super::settings::{Given, Source};
use super::values::{listen, size_in};

pub(super) const SECTION: &str = "registry.";

pub(super) const LISTEN: &str = "registry.listen";

const SIZES: std::ops::RangeInclusive<u64> = (1 << 20)..=(1 << 30);

pub(super) const KEYS: &[Key] = &[
    Key {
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
    },
    Key {
        name: "registry.private_subjects",
        kind: Kind::Boolean,
        default: Some("true"),
        example: "",
        doc: "Whether every subject has the ACLs of the topic that the part before its last dash names, or else its whole name. \
          Otherwise every user can read the subjects that do not end in -key or -value. Set it alike on all brokers.",
        set: |config, text| {
            config.registry.has_private_subjects = text.parse().map_err(|_| "expected true or false")?;
            Ok(())
        },
    },
    Key {
        name: "registry.max_bytes",
        kind: Kind::Size,
        default: Some("67108864"),
        example: "",
        doc: "The size of all schemas, above which new subjects are rejected. Imports and small subjects have a reserve of a quarter \
          more. Every broker keeps them in memory.",
        set: |config, text| size_in(text, SIZES).map(|bytes| config.registry.bytes = bytes as usize),
    },
    Key {
        name: "registry.cache_bytes",
        kind: Kind::Size,
        default: Some("67108864"),
        example: "",
        doc: "The memory for compiled schemas. Validation is slow if the schemas in use do not fit. Unless it is \
              set, it is at most 1/64 of memory_bytes.",
        set: |config, text| size_in(text, SIZES).map(|bytes| config.registry.cache_bytes = bytes as usize),
    },
];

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
