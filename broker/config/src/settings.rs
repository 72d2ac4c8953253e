//! The effective value of each key, and its source.

use std::collections::BTreeMap;

use caudal_broker_state::{Effect, TOPIC_KEYS};

use super::keys::{self, CONSOLE_MODE};
use super::{Config, TOPIC, webhook};

/// The source of a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Source {
    /// The built-in default.
    Default,
    /// The configuration file.
    File,
    /// `key=value` on the command line, which overrides the file.
    Set,
    /// The broker has found it on this machine.
    Found,
    /// It follows from `node.host`.
    Host,
}

/// A key with its effective value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Setting {
    /// Its name, with the section before the dot.
    pub key: String,
    /// Its value as text; `None` if it is not set and has no default.
    pub value: Option<String>,
    /// The source of the value.
    pub source: Source,
}

/// The values that were given, by key.
pub(super) type Given = BTreeMap<String, (String, Source)>;

/// Every key of a configuration that was read from `given`.
pub(super) fn in_force(config: &Config, given: &Given) -> Vec<Setting> {
    let own = keys::all().map(|key| match given.get(key.name) {
        Some((value, source)) => {
            Setting { key: key.name.to_owned(), value: Some(value.clone()), source: *source }
        }
        None => {
            let default =
                if key.name == CONSOLE_MODE { Some(config.console_mode().as_str()) } else { key.default };
            Setting { key: key.name.to_owned(), value: default.map(str::to_owned), source: Source::Default }
        }
    });
    let topics = TOPIC_KEYS.iter().filter_map(|key| {
        let name = format!("{TOPIC}{}", key.name);
        let source = given.get(&name).map(|(_, source)| *source);
        // The others have no effect unless they are set.
        let shown = source.is_some() || matches!(key.effect, Effect::Acts(_));
        let value = config.topic.resolve(key.name).map_or(key.default.to_owned(), |set| set.value);
        shown.then_some(Setting { key: name, value: Some(value), source: source.unwrap_or(Source::Default) })
    });
    let webhooks = given.iter().filter(|(key, _)| key.starts_with(webhook::SECTION));
    let webhooks = webhooks.map(|(key, (value, source))| Setting {
        key: key.clone(),
        value: Some(value.clone()),
        source: *source,
    });
    own.chain(webhooks).chain(topics).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_key_says_what_is_in_force_and_from_where() {
        let file =
            "shards = 3\n[log]\nlevel = \"warn\"\n[topic]\nretention.ms = \"7d\"\nsegment.bytes = \"64MiB\"";
        let sets = ["log.level=debug", "topic.segment.bytes=32MiB"].map(str::to_owned);
        let (_, settings) = Config::explain(Some(file), &sets).unwrap();
        let of = |key: &str| {
            let found = settings.iter().find(|setting| setting.key == key).unwrap_or_else(|| panic!("{key}"));
            (found.value.as_deref(), found.source)
        };
        assert_eq!(of("shards"), (Some("3"), Source::File));
        assert_eq!(of("log.level"), (Some("debug"), Source::Set));
        assert_eq!(of("log.format"), (Some("text"), Source::Default));
        assert_eq!(of("grpc.advertise"), (None, Source::Default));
        assert_eq!(of("topic.retention.ms"), (Some("604800000"), Source::File), "the default, and said");
        assert_eq!(of("topic.segment.bytes"), (Some("33554432"), Source::Set));
        assert_eq!(of("topic.durability"), (Some("synced"), Source::Default));
    }

    #[test]
    fn a_home_is_where_its_sign_stands() {
        let home = std::env::home_dir().expect("tests run with a home");
        let dir =
            |text: &str| Config::parse(None, &[format!("data.dir={text}")]).map(|config| config.data_dir);
        assert_eq!(dir("~/caudal").unwrap(), home.join("caudal"));
        assert_eq!(dir("~").unwrap(), home);
        assert_eq!(dir("./~/a~").unwrap(), std::path::Path::new("./~/a~"));
        assert!(dir("~somebody/caudal").unwrap_err().to_string().contains("full path"));
    }
}
