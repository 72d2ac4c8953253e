//! Rejects the requests that another website makes a browser send, and those that reach an open console by accident.

use caudal_broker_api::listener::is_own_host;
use hyper::StatusCode;
use hyper::header::HeaderMap;
use hyper::http::request::Parts;
use hyper::http::uri::Authority;

use super::headers::{is_navigation, redirect, text};
use super::{ConsoleOptions, Logins, Page, Rejection};

/// Reverse proxies add at least one of these, unless they are configured not to.
const PROXY_HEADERS: [&str; 6] =
    ["forwarded", "x-forwarded-for", "x-forwarded-host", "x-forwarded-proto", "x-real-ip", "via"];

pub(super) fn check(options: &ConsoleOptions, head: &Parts) -> Result<(), Rejection> {
    let authority = authority(&head.headers)?;
    if options.logins != Logins::Required {
        check_host(authority.host(), &options.hosts)?;
        if is_proxied(&head.headers) && !options.is_explicit {
            let message = "This request came through a proxy, and the console requires no login. To let everybody who can \
                           reach the proxy use it, set console.mode to full or read-only.";
            return Err(Rejection::new(StatusCode::FORBIDDEN, "The console is not published", message));
        }
    }
    if !is_own(head, &authority) {
        let message = "This request came from another website, and nothing was changed. If it came from the console through \
                       a proxy, make the proxy forward the Host header unchanged.";
        return Err(Rejection::new(StatusCode::FORBIDDEN, "Cross-site request rejected", message));
    }
    Ok(())
}

/// The response to a plaintext request that needs a login.
pub(super) fn upgrade_to_https(head: &Parts) -> Result<Page, Rejection> {
    // A script may not follow a redirect to another origin, and a proxy that terminates TLS would be redirected forever.
    if !head.method.is_safe() || !is_navigation(&head.headers) || is_proxied(&head.headers) {
        let message =
            "This broker accepts logins only over TLS. Use https://, also from a proxy to the broker.";
        return Err(Rejection::new(StatusCode::FORBIDDEN, "HTTPS is required", message));
    }
    let path = head.uri.path_and_query().map_or("/", |path| path.as_str());
    Ok(redirect(&format!("https://{}{path}", authority(&head.headers)?)))
}

fn authority(headers: &HeaderMap) -> Result<Authority, Rejection> {
    let host = text(headers, "host").filter(|host| !host.contains('@'));
    host.and_then(|host| host.parse().ok()).ok_or_else(|| {
        Rejection::new(StatusCode::BAD_REQUEST, "Invalid request", "The Host header is missing or invalid.")
    })
}

fn check_host(host: &str, allowed: &[String]) -> Result<(), Rejection> {
    let name = host.trim_end_matches('.');
    if is_own_host(host, allowed) {
        return Ok(());
    }
    let message = format!(
        "The console is not served under the name {name}. Use the broker's IP address, or add the name to the setting http.hosts."
    );
    Err(Rejection::new(StatusCode::FORBIDDEN, "Unknown host name", message))
}

pub(super) fn is_proxied(headers: &HeaderMap) -> bool {
    PROXY_HEADERS.iter().any(|name| headers.contains_key(*name))
}

/// Against CSRF. Another site may link to a page, and nothing else. Another port of the same host is another site.
fn is_own(head: &Parts, authority: &Authority) -> bool {
    match (text(&head.headers, "sec-fetch-site"), text(&head.headers, "origin")) {
        (Some("same-origin"), _) => true,
        (Some(site), _) => head.method.is_safe() && (site == "none" || is_navigation(&head.headers)),
        (None, Some(origin)) => {
            origin.split_once("://").is_some_and(|(_, host)| host.eq_ignore_ascii_case(authority.as_str()))
        }
        // A browser sends one of the two with every change.
        (None, None) => true,
    }
}

#[cfg(test)]
mod tests {
    use hyper::Request;

    use super::*;

    fn head(method: &str, headers: &[(&str, &str)]) -> Parts {
        let request = Request::builder().method(method).uri("/ui/topics?a=b");
        let request = headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
        request.body(()).unwrap().into_parts().0
    }

    fn options(logins: Logins) -> ConsoleOptions {
        let (path, hosts) = ("/ui".to_owned(), vec!["b1.example.org".to_owned()]);
        ConsoleOptions { path, read_only: false, is_explicit: false, hosts, logins }
    }

    #[test]
    fn without_required_logins_only_names_that_no_website_controls_are_accepted() {
        let accepts = |logins, host| check(&options(logins), &head("GET", &[("host", host)])).is_ok();
        for logins in [Logins::Unavailable, Logins::Disabled, Logins::Optional] {
            for host in ["localhost:7173", "10.0.0.1", "[::1]:1", "[::ffff:1.2.3.4]", "B1.example.org.:443"] {
                assert!(accepts(logins, host), "{host}");
            }
            for host in
                ["example.org", "127.0.0.1.example.org", "x.b1.example.org", "org.", "a.b@localhost", ""]
            {
                assert!(!accepts(logins, host), "{host}");
            }
        }
        assert!(accepts(Logins::Required, "example.org"));
        assert!(check(&options(Logins::Required), &head("GET", &[])).is_err());
    }

    #[test]
    fn another_site_may_only_link_to_a_page() {
        let (site, navigate) = ("sec-fetch-site", ("sec-fetch-mode", "navigate"));
        for (method, headers, is_accepted) in [
            ("POST", &[(site, "same-origin"), ("origin", "https://proxy")][..], true),
            ("POST", &[("origin", "http://h:1")], true),
            ("POST", &[], true),
            ("GET", &[(site, "cross-site"), navigate], true),
            ("GET", &[(site, "none")], true),
            ("GET", &[(site, "same-site"), ("sec-fetch-mode", "no-cors")], false),
            ("POST", &[(site, "same-site"), navigate, ("origin", "http://h:1")], false),
            ("POST", &[(site, "cross-site"), navigate], false),
            ("POST", &[(site, "none"), navigate], false),
            ("POST", &[("origin", "http://h:2")], false),
            ("POST", &[("origin", "null")], false),
            ("DELETE", &[("origin", "http://h:1.example.org")], false),
        ] {
            let head = head(method, &[headers, &[("host", "h:1")]].concat());
            assert_eq!(check(&options(Logins::Required), &head).is_ok(), is_accepted, "{method} {headers:?}");
        }
    }

    #[test]
    fn only_a_direct_navigation_is_redirected_to_https() {
        let (host, navigate) = (("host", "h:1"), ("upgrade-insecure-requests", "1"));
        let redirected = upgrade_to_https(&head("GET", &[host, navigate])).unwrap();
        assert_eq!(redirected.headers()["location"], "https://h:1/ui/topics?a=b");
        assert!(upgrade_to_https(&head("GET", &[host])).is_err());
        assert!(upgrade_to_https(&head("POST", &[host, navigate])).is_err());
        assert!(upgrade_to_https(&head("GET", &[host, navigate, ("x-forwarded-proto", "https")])).is_err());
    }
}
