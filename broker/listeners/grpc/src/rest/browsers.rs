//! Keeps web pages from using their visitors' network access or client certificates.

use caudal_broker_api::errors::shown;
use caudal_broker_api::listener::is_own_host;
use tonic::Status;
use tonic::codegen::http::request::Parts;
use tonic::codegen::http::uri::Authority;
use tonic::codegen::http::{HeaderMap, Method};

use super::{header, records};

/// The media types that a web page cannot send without a preflight request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Content {
    Json,
    JsonLines,
}

impl Content {
    pub(super) fn of(headers: &HeaderMap) -> Option<Content> {
        // A browser might read a list, such as `text/plain,a+json`, as a type that needs no preflight request.
        let is_name = |name: &str| name.chars().all(|c| c.is_ascii_alphanumeric() || "!#$&-^_.+".contains(c));
        match media_type(headers).to_ascii_lowercase().split_once('/')? {
            ("application", "x-ndjson" | "jsonl") => Some(Content::JsonLines),
            ("application", "json") => Some(Content::Json),
            (kind, subtype) if subtype.ends_with("+json") && is_name(kind) && is_name(subtype) => {
                Some(Content::Json)
            }
            _ => None,
        }
    }
}

pub(super) fn media_type(headers: &HeaderMap) -> &str {
    header(headers, "content-type").split(';').next().unwrap_or_default().trim()
}

pub(super) fn has_media_type(headers: &HeaderMap, expected: &str) -> bool {
    media_type(headers).eq_ignore_ascii_case(expected)
}

/// A header which suggests that a browser has sent the request. Old browsers omit those of [`is_browser`].
pub(super) fn sign_of_browser(headers: &HeaderMap) -> Option<&str> {
    for (name, value) in headers {
        let is_sign = match name.as_str() {
            "origin" | "referer" => true,
            "user-agent" => {
                value.as_bytes().starts_with(b"Mozilla/") || value.as_bytes().starts_with(b"Opera/")
            }
            // Node.js sends this one, but a browser never sends it alone.
            "sec-fetch-mode" => false,
            other => other.starts_with("sec-fetch-"),
        };
        if is_sign {
            return Some(name.as_str());
        }
    }
    None
}

pub(super) fn is_browser(headers: &HeaderMap) -> bool {
    headers.contains_key("origin") || headers.contains_key("sec-fetch-site")
}

pub(super) fn reject(head: &Parts, is_encrypted: bool, hosts: &[String]) -> Result<(), Status> {
    if is_browser(&head.headers) {
        return Err(Status::permission_denied("requests from web browsers are not allowed"));
    }
    // After DNS rebinding, a page's GET has neither of those headers. With TLS, the certificate does not match its name.
    let host = head.uri.authority().map_or_else(|| header(&head.headers, "host"), Authority::as_str);
    if !is_encrypted && !host.parse::<Authority>().is_ok_and(|it| is_own_host(it.host(), hosts)) {
        return Err(Status::permission_denied(format!(
            "the REST API is not served at {:?}: use the broker's IP address, or add the name to http.hosts",
            shown(host)
        )));
    }
    // Older browsers submit forms without an origin. JSON, like all other methods that write, needs a preflight request.
    let needs_no_preflight = head.method == Method::POST && Content::of(&head.headers).is_none();
    if !needs_no_preflight {
        return Ok(());
    }
    if records::posted_topic(head).is_none() {
        return Err(Status::invalid_argument(
            "a POST request needs the header Content-Type: application/json",
        ));
    }
    match sign_of_browser(&head.headers) {
        Some(name) => Err(Status::permission_denied(format!(
            "requests from web browsers are not allowed, and the header {name} suggests one: remove it, or send JSON"
        ))),
        None => Ok(()),
    }
}
