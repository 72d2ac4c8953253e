//! Parses the URL of a push endpoint.

use caudal_http::{host_and_port, parse_url, server_name};
use hyper::Uri;
use rustls::pki_types::ServerName;

use super::limits::URL_BYTES_MAX;

#[derive(Debug)]
pub(super) struct Target {
    /// Like `path`, it must not be logged.
    pub(super) uri: Uri,
    /// An IP address, or a name in lower case.
    pub(super) host: ServerName<'static>,
    pub(super) port: u16,
    /// For the `Host` header.
    pub(super) authority: String,
    /// Includes the query, which often has a secret: it must not be logged.
    pub(super) path: String,
}

impl Target {
    pub(super) fn parse(url: &str) -> Result<Target, &'static str> {
        let invalid =
            "expected https://HOST[:PORT]/PATH or http://HOST[:PORT]/PATH, without a user name or password";
        if url.len() > URL_BYTES_MAX {
            return Err("the URL is longer than 2,048 bytes");
        }
        let uri = parse_url(url).ok_or(invalid)?;
        let host = server_name(&uri).ok_or(invalid)?;
        let authority = uri.authority().ok_or(invalid)?.to_string();
        let path =
            uri.query().map_or_else(|| uri.path().to_owned(), |query| format!("{}?{query}", uri.path()));
        Ok(Target { host, port: host_and_port(&uri).1, authority, path, uri })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    #[test]
    fn only_http_urls_without_credentials_are_valid() {
        let target = Target::parse("https://Hooks.example?token=1#top").unwrap();
        assert_eq!((&*target.host.to_str(), target.port, &*target.path), ("hooks.example", 443, "/?token=1"));
        let target = Target::parse("http://[::1]:81/a").unwrap();
        assert_eq!((&*target.host.to_str(), &*target.authority, target.port), ("::1", "[::1]:81", 81));
        let long = format!("http://a/{}", "a".repeat(URL_BYTES_MAX));
        let invalid = "a.example|/a|ftp://a/|http://u:p@a/|http://a:80@b/|http://a:0/|http://a:99999/|http://a/\r\nx: y";
        for url in invalid.split('|').chain(["", "http://2130706433/", "http://[fe80::1%25lo]/", &long]) {
            assert!(Target::parse(url).is_err(), "{url}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn no_url_adds_credentials_or_lines_to_a_request(url in "http://a(\\PC|[a1:@/?#%\\[\\] \r\n]){0,6}") {
            if let Ok(Target { authority, path, .. }) = Target::parse(&url) {
                prop_assert!(url[7..].starts_with(&authority) && !authority.contains('@'));
                prop_assert!(path.starts_with('/') && !(authority + &path).contains([' ', '\r', '\n']));
            }
        }
    }
}
