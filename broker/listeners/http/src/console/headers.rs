//! The headers that browsers send, and those that protect each response of the console.

use bytes::Bytes;
use hyper::header::{HeaderMap, HeaderValue, LOCATION};
use hyper::{Response, StatusCode};

use super::Page;

const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
                      form-action 'self'; frame-ancestors 'none'; base-uri 'none'";

const PROTECTIONS: [(&str, &str); 6] = [
    ("content-security-policy", POLICY),
    ("x-content-type-options", "nosniff"),
    ("cache-control", "no-store"),
    // With `no-referrer`, the console's own forms would be sent with `Origin: null`.
    ("referrer-policy", "same-origin"),
    ("cross-origin-resource-policy", "same-origin"),
    ("x-frame-options", "DENY"),
];

/// Adds the protective headers. Those that the page has set are kept: assets may be cached.
pub(super) fn protect(mut page: Page) -> Page {
    for (name, value) in PROTECTIONS {
        page.headers_mut().entry(name).or_insert(HeaderValue::from_static(value));
    }
    page
}

/// A header's value; empty if it is not ASCII.
pub(super) fn text<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    headers.get(name).map(|value| value.to_str().unwrap_or_default())
}

/// Whether a browser is loading a page. It sends `Sec-Fetch-*` only over HTTPS and to loopback.
pub(super) fn is_navigation(headers: &HeaderMap) -> bool {
    match text(headers, "sec-fetch-mode") {
        Some(mode) => mode == "navigate",
        None => headers.contains_key("upgrade-insecure-requests"),
    }
}

pub(super) fn redirect(location: &str) -> Page {
    let mut page = Response::new(Bytes::new());
    *page.status_mut() = StatusCode::SEE_OTHER;
    page.headers_mut().extend(HeaderValue::try_from(location).map(|location| (LOCATION, location)));
    page
}
