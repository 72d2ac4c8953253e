//! The HTTP/1.1 client for buckets, key sets, push endpoints and schema registries.
//!
//! It connects through [`caudal_net::dial`], and follows no redirects. The caller limits the time of a request.

mod client;
mod url;

use std::{error, io};

use bytes::Bytes;
pub use client::{Client, Connection};
use http_body_util::{BodyExt, LengthLimitError, Limited};
use hyper::body::Incoming;
pub use hyper_util::client::proxy::matcher::Matcher as Proxies;
pub use url::{host_and_port, parse_url, server_name};

/// Why a request failed. [`root_cause`] has the useful message.
pub type Error = Box<dyn error::Error + Send + Sync>;

/// Reads a whole body.
///
/// # Errors
/// The connection failed, or the body is larger than `bytes_max`.
pub async fn read_body(body: Incoming, bytes_max: usize) -> Result<Bytes, Error> {
    match Limited::new(body, bytes_max).collect().await {
        Ok(body) => Ok(body.to_bytes()),
        Err(error) if error.is::<LengthLimitError>() => {
            Err(format!("the response is larger than {bytes_max} bytes").into())
        }
        Err(error) => Err(error),
    }
}

/// The innermost error. It is a [`rustls::Error`] if TLS failed.
pub fn root_cause<'a>(error: &'a (dyn error::Error + 'static)) -> &'a (dyn error::Error + 'static) {
    // The `source` of an I/O error skips the error that it wraps.
    match error.downcast_ref::<io::Error>().and_then(io::Error::get_ref) {
        Some(wrapped) => root_cause(wrapped),
        None => error.source().map_or(error, root_cause),
    }
}
