//! Requests for other AWS services, which arrive because `AWS_ENDPOINT_URL` applies to all of them.
//!
//! An SDK shows the message of an error only if it has the format of the service that it called.

use std::sync::Once;

use caudal_broker_transport::header;
use hyper::Method;
use hyper::http::request::Parts;

use crate::operations::NOT_KINESIS;

pub(super) const XML_CONTENT_TYPE: &str = "application/xml";

/// The error for a service that uses XML. Returns `None` for other requests, whose clients understand the error of Kinesis.
pub(super) fn xml_error(head: &Parts) -> Option<Vec<u8>> {
    if !header(head, "x-amz-target").is_empty() {
        return None;
    }
    let error =
        format!("<Error><Code>UnknownOperationException</Code><Message>{NOT_KINESIS}</Message></Error>");
    let authorization = header(head, "authorization");
    // Anonymous and presigned requests for S3 have no such header, but their path names a bucket.
    if authorization.contains("/s3/aws4_request") || (authorization.is_empty() && head.uri.path() != "/") {
        if head.method == Method::HEAD && !authorization.is_empty() {
            // The response has no body, and downloads begin with such a request.
            static LOGGED: Once = Once::new();
            LOGGED.call_once(|| tracing::warn!("rejected a request for S3: {NOT_KINESIS}"));
        }
        return Some(error.into_bytes());
    }
    // The query protocol of STS, SNS and others.
    let is_query = header(head, "content-type").starts_with("application/x-www-form-urlencoded");
    is_query.then(|| format!("<ErrorResponse>{error}</ErrorResponse>").into_bytes())
}
