//! Keeps web pages from using their visitors' network access or client certificates.

use caudal_broker_api::errors::shown;
use caudal_broker_api::listener::is_own_host;
use tonic::Status;
use tonic::codegen::http::request::Parts;
use tonic::codegen::http::uri::Authority;
use tonic::codegen::http::{HeaderMap, Method};

use super::header;

/// The media types that a request may have.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Content {
    Json,
    JsonLines,
}

impl Content {
    pub(super) fn of(headers: &HeaderMap) -> Option<Content> {
        let media_type = header(headers, "content-type").split(';').next().unwrap_or_default();
        match media_type.trim().to_ascii_lowercase().strip_prefix("application/")? {
            "x-ndjson" | "jsonl" => Some(Content::JsonLines),
            "json" | "cloudevents+json" | "vnd.api+json" => Some(Content::Json),
            _ => None,
        }
    }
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
    // Older browsers submit forms without an origin. These types, like all other methods that write, need a preflight request.
    if head.method == Method::POST && Content::of(&head.headers).is_none() {
        return Err(Status::invalid_argument(
            "a POST request needs the header Content-Type: application/json, or application/x-ndjson for JSON Lines",
        ));
    }
    Ok(())
}
