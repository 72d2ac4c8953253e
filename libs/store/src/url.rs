//! Tells URLs from paths, and parses the URLs of buckets.

use std::path::Path;

use object_store::path::Path as Key;

use crate::OpenError;

/// The scheme, if the text is a URL rather than a path. One slash is enough, because tools that normalise paths drop the other.
pub fn url_scheme(text: &Path) -> Option<&str> {
    let bytes = text.as_os_str().as_encoded_bytes();
    let scheme = str::from_utf8(&bytes[..bytes.windows(2).position(|pair| pair == b":/")?]).ok()?;
    let is_scheme = scheme.starts_with(|first: char| first.is_ascii_alphabetic())
        && scheme.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'+');
    is_scheme.then_some(scheme)
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Provider {
    S3,
    Google,
    Azure,
}

impl Provider {
    /// Of its environment variables.
    pub(crate) fn prefix(self) -> &'static str {
        match self {
            Provider::S3 => "AWS_",
            Provider::Google => "GOOGLE_",
            Provider::Azure => "AZURE_",
        }
    }
}

/// `SCHEME://BUCKET/PREFIX`. As in the providers' own tools, the prefix is not percent-encoded.
#[derive(Debug)]
pub(crate) struct Url<'a> {
    pub(crate) provider: Provider,
    pub(crate) bucket: &'a str,
    pub(crate) prefix: Key,
}

impl Url<'_> {
    /// `None` for a path. An error does not repeat the URL, which may contain a password.
    pub(crate) fn parse(text: &Path) -> Result<Option<Url<'_>>, OpenError> {
        let Some(scheme) = url_scheme(text) else { return Ok(None) };
        let provider = match scheme.to_ascii_lowercase().as_str() {
            "s3" => Provider::S3,
            "gs" => Provider::Google,
            "az" => Provider::Azure,
            _ => return Err(OpenError::Scheme { scheme: scheme.to_owned() }),
        };
        let invalid = || OpenError::Url { scheme: scheme.to_owned() };
        let rest =
            text.to_str().and_then(|text| text[scheme.len()..].strip_prefix("://")).ok_or_else(invalid)?;
        let (bucket, prefix) = rest.split_once('/').unwrap_or((rest, ""));
        if bucket.contains([':', '@']) || rest.contains(['?', '#']) {
            return Err(OpenError::SettingsInUrl);
        }
        if !is_name(bucket) {
            return Err(invalid());
        }
        Ok(Some(Url { provider, bucket, prefix: Key::parse(prefix).map_err(|_| invalid())? }))
    }
}

/// Whether the name of a bucket, a region or an account can be part of a host name.
pub(crate) fn is_name(text: &str) -> bool {
    text.starts_with(|first: char| first.is_ascii_alphanumeric())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte))
}
