//! The settings of tiered storage.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use super::keys::{Key, Kind};
use super::parse_duration;
use super::values::{boolean, path, size_in};
use crate::limits::{REMOTE_CACHE_BYTES, UPLOAD_INTERVAL_MS};

pub(super) const SECTION: &str = "remote";
pub(super) const OPTIONS: &str = "remote.options";
const URL: &str = "remote.url";
const HIDDEN: &str = "(hidden)";

/// `remote.*`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Remote {
    /// A directory or the URL of a bucket.
    pub url: Option<PathBuf>,
    pub options: RemoteOptions,
    pub cache_bytes: u64,
    pub upload_interval: Duration,
    pub checks_before_delete: bool,
}

/// Values by the name of their environment variable. They may be credentials, so formatting shows only the names.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct RemoteOptions(pub BTreeMap<String, String>);

impl fmt::Debug for RemoteOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.keys().map(|name| format!("{name}={HIDDEN}")).collect::<Vec<_>>().join(","))
    }
}

pub(super) const KEYS: &[Key] = &[
    Key {
        name: URL,
        kind: Kind::Text,
        default: None,
        example: "s3://bucket/prefix",
        doc: "Where topics with remote.storage.enable keep their history: an s3://, gs:// or az:// URL, or an \
              existing directory that all brokers share. The default, remote/ in the data directory, serves \
              only a single broker. See docs/guides/tiered-storage.md.",
        set: |config, text| {
            let url = path(text)?;
            caudal_store::check_url(&url).map_err(|error| error.to_string())?;
            config.remote.url = Some(url);
            Ok(())
        },
    },
    Key {
        name: OPTIONS,
        kind: Kind::List,
        default: None,
        example: "AWS_REGION=eu-west-1,AWS_SERVER_SIDE_ENCRYPTION=aws:kms",
        doc: "The bucket's region, endpoint, encryption and credentials, as NAME=VALUE. They override the \
              environment variables of the same names. The broker never displays the values.",
        set: |config, text| options(text).map(|options| config.remote.options = options),
    },
    Key {
        name: "remote.cache_bytes",
        kind: Kind::Size,
        default: Some("268435456"),
        example: "",
        doc: "The memory for records that were downloaded from remote storage. Unless it is set, it is at most \
              a sixteenth of memory_bytes.",
        set: |config, text| size_in(text, REMOTE_CACHE_BYTES).map(|bytes| config.remote.cache_bytes = bytes),
    },
    Key {
        name: "remote.upload_interval",
        kind: Kind::Text,
        default: Some("5m"),
        example: "",
        doc: "How long records wait for their upload if a partition has less than 32 MiB of them. It bounds \
              what the loss of all brokers costs. A shorter interval creates more objects.",
        set: |config, text| {
            let interval =
                Some(parse_duration(text)?).filter(|it| UPLOAD_INTERVAL_MS.contains(&it.as_millis()));
            config.remote.upload_interval = interval.ok_or("expected a duration from 100ms to 1d")?;
            Ok(())
        },
    },
    Key {
        name: "remote.check_before_delete",
        kind: Kind::Boolean,
        default: Some("true"),
        example: "",
        doc: "Whether a replica checks the objects before local retention deletes its copy of their records. It uploads a \
              missing or damaged object again, or else keeps its copy, even if the disk fills. With false, such records are lost.",
        set: |config, text| boolean(text).map(|on| config.remote.checks_before_delete = on),
    },
];

/// An invalid value as an error may show it.
pub(super) fn redact(key: &str, value: String) -> String {
    if key == OPTIONS || key == URL && value.contains(['@', '?', '#']) { HIDDEN.to_owned() } else { value }
}

fn options(text: &str) -> Result<RemoteOptions, String> {
    // Keys in base64 may end in `=`, but have no underscore: they are not taken for names, which errors repeat.
    let is_name =
        |name: &str| name.contains('_') && name.bytes().all(|it| it.is_ascii_alphanumeric() || it == b'_');
    let mut options: Vec<(String, String)> = Vec::new();
    for item in text.split(',').map(str::trim).filter(|item| !item.is_empty()) {
        match (item.split_once('=').filter(|(name, _)| is_name(name.trim())), options.last_mut()) {
            (Some((name, value)), _) => {
                options.push((name.trim().to_ascii_uppercase(), value.trim().to_owned()))
            }
            (None, Some((name, hosts))) if name == "NO_PROXY" && !item.contains('=') => {
                hosts.extend([",", item])
            }
            (None, _) => return Err("expected a list of NAME=VALUE, such as AWS_REGION=eu-west-1".to_owned()),
        }
    }
    for (name, value) in &options {
        if let Some(problem) = caudal_store::option_problem(name, value) {
            return Err(format!("the option {name} {problem}"));
        }
    }
    Ok(RemoteOptions(options.into_iter().collect()))
}

#[cfg(test)]
mod tests {
    use super::super::Config;
    use super::super::tests::with;

    const SECRET: &str = "DummySecretDummy";

    #[test]
    fn options_are_parsed_but_never_displayed() {
        let file = format!("[remote]\noptions = ['aws_secret_access_key = {SECRET}==', 'NO_PROXY=a,b']");
        let (config, settings) = Config::explain(Some(&file), &[]).unwrap();
        assert_eq!(config.remote.options.0["AWS_SECRET_ACCESS_KEY"], format!("{SECRET}=="));
        assert_eq!(config.remote.options.0["NO_PROXY"], "a,b");
        let shown = format!("{config:?} {settings:?}");
        assert!(shown.contains("AWS_SECRET_ACCESS_KEY=(hidden)") && !shown.contains(SECRET), "{shown}");
    }

    #[test]
    fn errors_name_the_mistake_without_the_credentials() {
        for (setting, expected) in [
            ("remote.options=AWS_SECRET_KEYY=%", "AWS_SECRET_KEYY is unknown"),
            ("remote.options=AWS_REGION=a,%==", "NAME=VALUE"),
            ("remote.options=AWS_ENDPOINT=http://user:%@host", "without credentials"),
            ("remote.url=s3://user:%@bucket", "has a user"),
            ("remote.url=https://host/container?sig=%", "not supported"),
            ("remote.upload_interval=1ms", "100ms to 1d"),
        ] {
            let error = with(&[&setting.replace('%', SECRET)]).unwrap_err();
            assert!(error.contains(expected) && !error.to_lowercase().contains("dummy"), "{error}");
        }
    }
}
