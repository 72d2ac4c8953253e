//! Keeps web pages from using their visitors' network access or client certificates.

use caudal_broker_api::errors::shown;
use caudal_broker_api::listener::is_own_host;
use tonic::Status;
use tonic::codegen::http::request::Parts;
use tonic::codegen::http::uri::Authority;
use tonic::codegen::http::{HeaderMap, Method};

use super::header;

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
    // Older browsers submit forms without an origin. This type, like all other methods that write, needs a preflight request.
    let media_type = header(&head.headers, "content-type").split(';').next().unwrap_or_default();
    if head.method == Method::POST && !media_type.trim().eq_ignore_ascii_case("application/json") {
        return Err(Status::invalid_argument(
            "a POST request needs the header Content-Type: application/json",
        ));
    }
    Ok(())
}
