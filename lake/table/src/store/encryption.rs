//! The encryption that a catalog or a table's properties require. No file is written without it.

use caudal_store::Settings;
use iceberg::spec::TableMetadata;

use crate::error::Error;
use crate::rest::Secret;
use crate::table::Entry;

const TYPE: &str = "s3.sse.type";
const KEY: &str = "s3.sse.key";
const KMS_KEY_VARIABLE: &str = "AWS_SSE_KMS_KEY_ID";

/// The settings that cannot be applied, each with the beginning of the URLs that it concerns.
const UNSUPPORTED: [(&str, &str); 3] =
    [("encryption.key-id", ""), ("gcs.encryption-key", "gs:"), ("gcs.kms-key-name", "gs:")];

/// The variables that take the place of those in the environment.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Encryption(Vec<(&'static str, Secret)>);

impl Encryption {
    /// The encryption for one directory of a table.
    pub(super) fn of(
        location: &str,
        table: &TableMetadata,
        entry: Option<&Entry>,
    ) -> Result<Encryption, Error> {
        let config = entry.map(Entry::config).unwrap_or_default();
        let is_set = |value: &&str| !value.is_empty() && !value.eq_ignore_ascii_case("none");
        let of_table = |key: &str| table.properties().get(key).map(|value| value.trim()).filter(is_set);
        let of_catalog = |key: &str| config.at(location).secret(key).map(Secret::expose).filter(is_set);
        let setting = |key: &str| of_table(key).or(of_catalog(key));
        let invalid = |key, reason: &str| {
            Err(Error::Setting { url: table.location().to_owned(), key, reason: reason.to_owned() })
        };
        for (key, start) in UNSUPPORTED {
            if location.starts_with(start) && setting(key).is_some() {
                return invalid(key, "caudal-lake does not support this encryption");
            }
        }
        if !location.starts_with("s3") {
            return Ok(Encryption::default());
        }
        let key = setting(KEY);
        let (method, key_variable, key) = match setting(TYPE).map(str::to_ascii_lowercase).as_deref() {
            None if key.is_some() => return invalid(KEY, "s3.sse.type names no encryption"),
            None => return Ok(Encryption::default()),
            // S3 rejects this method together with a key from the environment.
            Some("s3") => ("AES256", KMS_KEY_VARIABLE, Some("")),
            Some("kms") => ("aws:kms", KMS_KEY_VARIABLE, key),
            Some("dsse-kms") => ("aws:kms:dsse", KMS_KEY_VARIABLE, key),
            // The key would encrypt the only file that contains it.
            Some("custom") if entry.is_none() => return invalid(TYPE, "a custom key needs a REST catalog"),
            Some("custom") if key.is_none() => return invalid(TYPE, "custom needs s3.sse.key"),
            Some("custom") => ("sse-c", "AWS_SSE_CUSTOMER_KEY_BASE64", key),
            Some(_) => return invalid(TYPE, "the supported types are none, s3, kms, dsse-kms and custom"),
        };
        let mut variables = vec![("AWS_SERVER_SIDE_ENCRYPTION", method.into())];
        variables.extend(key.map(|key| (key_variable, key.into())));
        Ok(Encryption(variables))
    }

    pub(super) fn apply(&self, settings: Settings) -> Settings {
        let variables = self.0.iter().map(|(name, value)| ((*name).to_owned(), value.expose().to_owned()));
        settings.with_options(&variables.collect())
    }
}
