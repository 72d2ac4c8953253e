//! The server that a URL names.

use hyper::Uri;
use rustls::pki_types::ServerName;

/// Parses an HTTP or HTTPS URL that has a valid host and port, and no credentials.
pub fn parse_url(text: &str) -> Option<Uri> {
    let uri: Uri = text.parse().ok()?;
    let host = uri.host().filter(|_| matches!(uri.scheme_str(), Some("http" | "https")))?;

    // Anything else in the authority is a credential or an invalid port.
    let expected = uri.port_u16().map_or_else(|| host.to_owned(), |port| format!("{host}:{port}"));
    let is_valid = uri.authority()?.as_str() == expected && uri.port_u16() != Some(0);
    (is_valid && server_name(&uri).is_some()).then_some(uri)
}

/// The host without brackets, and the port, which defaults to that of the scheme.
pub fn host_and_port(uri: &Uri) -> (&str, u16) {
    let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
    let default_port = if uri.scheme_str() == Some("https") { 443 } else { 80 };
    (host, uri.port_u16().unwrap_or(default_port))
}

/// The host as an IP address, or as a name in lower case.
pub fn server_name(uri: &Uri) -> Option<ServerName<'static>> {
    ServerName::try_from(host_and_port(uri).0.to_ascii_lowercase()).ok()
}

#[test]
fn a_url_without_a_port_has_that_of_its_scheme() {
    for (url, host, port) in
        [("https://a/b", "a", 443), ("http://a", "a", 80), ("https://[::1]:9/", "::1", 9)]
    {
        assert_eq!(host_and_port(&parse_url(url).unwrap()), (host, port));
    }
}
