//! Options from a configuration file. They have the names of the environment variables, which they override.

use std::path::Path;

use object_store::aws::AmazonS3ConfigKey;
use object_store::azure::AzureConfigKey;
use object_store::gcp::GoogleConfigKey;

use crate::OpenError;
use crate::providers::{INSTANCE_CREDENTIALS, problem};
use crate::url::Url;

/// Checks the form of a path or URL, without credentials.
///
/// # Errors
/// It is the URL of no supported bucket. The error does not repeat it.
pub fn check_url(text: &Path) -> Result<(), OpenError> {
    Url::parse(text).map(drop)
}

/// What is wrong with an option. Unknown names are errors, because a misspelled one could leave objects unencrypted.
pub fn option_problem(name: &str, value: &str) -> Option<&'static str> {
    let lower = name.to_ascii_lowercase();
    let is_known = match name.split('_').next() {
        Some("AWS") => name == "AWS_CA_BUNDLE" || lower.parse::<AmazonS3ConfigKey>().is_ok(),
        Some("GOOGLE") => lower.parse::<GoogleConfigKey>().is_ok(),
        Some("AZURE") => lower.parse::<AzureConfigKey>().is_ok(),
        _ => [INSTANCE_CREDENTIALS, "HTTPS_PROXY", "NO_PROXY"].contains(&name),
    };
    match is_known {
        true if value.is_empty() => None,
        true => problem(name, value),
        false => Some("is unknown: use the name of an environment variable, such as AWS_REGION"),
    }
}
