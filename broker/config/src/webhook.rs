//! The settings of signed webhooks: one section `[webhook.NAME]` for each endpoint.

use std::path::PathBuf;

use caudal_proto::name::TopicName;

use super::error::unknown;
use super::file::Value;
use super::keys::Kind;
use super::values::{label, not_blank, path};
use super::{Config, ConfigError};
use crate::limits::WEBHOOK_NAME_BYTES_MAX;

pub(super) const SECTION: &str = "webhook.";

/// The keys, as the error for an unknown one suggests them.
pub(super) const KEYS: [&str; 4] =
    ["webhook.NAME.scheme", "webhook.NAME.secrets_file", "webhook.NAME.topic", "webhook.NAME.user"];

/// The part of `config/broker.toml`. It is commented out, because there is no endpoint by default.
pub(super) const REFERENCE: &str = "\
# One section for each endpoint of signed webhooks, which the gRPC port serves at /v1/webhooks/NAME. The scheme is
# stripe, github, shopify or standard. The file has one secret per line, and is reloaded when it changes. The user,
# whose ACLs and quotas apply, is required if there is a cluster key. See docs/guides/webhooks.md.
# [webhook.payments]
# scheme = \"stripe\"
# secrets_file = \"/etc/caudal/payments.secrets\"
# topic = \"payments\"
# user = \"stripe\"
";

/// One endpoint. The scheme is looked up, and the file is read, when the broker starts.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Webhook {
    pub scheme: String,
    pub secrets_file: PathBuf,
    pub topic: String,
    /// It has no effect without a cluster key.
    pub user: Option<String>,
}

/// Stores the value of a key that begins with [`SECTION`], and returns it as text.
pub(super) fn set(config: &mut Config, key: &str, value: &Value) -> Result<String, ConfigError> {
    let Some((name, field)) = key[SECTION.len()..].rsplit_once('.') else { return Err(unknown(key)) };
    let store: fn(&mut Webhook, &str) -> Result<(), String> = match field {
        "scheme" => |webhook, text| not_blank(text).map(|scheme| webhook.scheme = scheme.to_owned()),
        "secrets_file" => |webhook, text| secrets_file(text).map(|file| webhook.secrets_file = file),
        "topic" => |webhook, text| topic(text).map(|topic| webhook.topic = topic),
        "user" => |webhook, text| label(text).map(|user| webhook.user = Some(user)),
        _ => return Err(unknown(key)),
    };
    let invalid = |why| {
        // It may be a secret in the place of its file.
        let value = if field == "secrets_file" { "…".to_owned() } else { value.shown() };
        ConfigError::Value { key: key.to_owned(), value, why }
    };
    check_name(name).map_err(invalid)?;
    let text = value.of(Kind::Text).map_err(invalid)?;
    store(config.webhooks.entry(name.to_owned()).or_default(), &text).map_err(invalid)?;
    Ok(text)
}

/// The name is a segment of the endpoint's URL.
fn check_name(name: &str) -> Result<(), String> {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_');
    if (1..=WEBHOOK_NAME_BYTES_MAX).contains(&name.len()) && name.bytes().all(is_allowed) {
        return Ok(());
    }
    Err(format!("the name of an endpoint must have 1 to {WEBHOOK_NAME_BYTES_MAX} letters, digits, - or _"))
}

fn secrets_file(text: &str) -> Result<PathBuf, String> {
    if text.starts_with("whsec_") {
        return Err("this is a secret: save it in a file, and give the path of that file".to_owned());
    }
    path(text)
}

fn topic(text: &str) -> Result<String, String> {
    text.parse::<TopicName>().map(|_| text.to_owned()).map_err(|error| error.to_string())
}

/// Checks that each endpoint has the settings that it needs.
pub(super) fn check(config: &Config) -> Result<(), ConfigError> {
    for (name, webhook) in &config.webhooks {
        let missing = [
            ("scheme", webhook.scheme.is_empty()),
            ("secrets_file", webhook.secrets_file.as_os_str().is_empty()),
            ("topic", webhook.topic.is_empty()),
            ("user", webhook.user.is_none() && config.security.key.is_some()),
        ];
        if let Some((field, _)) = missing.into_iter().find(|(_, is_missing)| *is_missing) {
            return Err(ConfigError::IncompleteWebhook { key: format!("{SECTION}{name}.{field}") });
        }
    }
    Ok(())
}
