//! `POST` and `GET /v1/topics/TOPIC/records`: writes and reads JSON, as `Produce` and `Fetch` do for gRPC clients.

mod by_key;
mod condition;
mod documents;
mod events;
mod headers;
mod idempotency_key;
mod json;
mod prepared;
mod read;
mod request;
mod write;

use std::collections::BTreeMap;
use std::str::FromStr;

use caudal_broker_api::access::{Needs, Operation};
use caudal_broker_api::errors::{Failed, Refusal, invalid, shown};
use caudal_broker_api::listener::GrpcMethod;
use caudal_proto::methods;
use tonic::Status;
use tonic::codegen::http::Method;
use tonic::codegen::http::request::Parts;

pub(super) use self::by_key::KeyRead;
use self::request::Request;
pub(super) use self::write::response as write_response;
use super::{Call, Handler, Reply};
use crate::counted;
use crate::limits::{HTTP_POST_BYTES_MAX, JSON_GROWTH};
use crate::status::for_http;

fn topic(head: &Parts) -> Option<&str> {
    head.uri.path().strip_prefix("/v1/topics/")?.strip_suffix("/records")
}

/// `None` unless the request writes records.
pub(super) fn posted_topic(head: &Parts) -> Option<&str> {
    topic(head).filter(|_| head.method == Method::POST)
}

/// `None` if the request is for another route.
pub(super) fn call(head: &Parts) -> Option<Call> {
    let topic = topic(head)?;
    let (method, operation, serve): (_, _, Handler) = match head.method {
        Method::POST => {
            // An error is reported only after the login.
            let request = Request::parse(topic, head);
            let serve: Handler = Box::new(|context, body| {
                Box::pin(async move { write::serve(context, request.map_err(failed)?, body).await })
            });
            (methods::PRODUCE.info, Operation::Write, serve)
        }
        Method::GET => {
            let topic = topic.to_owned();
            let query = head.uri.query().unwrap_or_default().to_owned();
            (
                methods::FETCH.info,
                Operation::Read,
                Box::new(|context, _| {
                    Box::pin(async { read::serve(context, topic, query).await.map(Reply::plain) })
                }),
            )
        }
        _ => return None,
    };
    let request_bytes_max = HTTP_POST_BYTES_MAX / JSON_GROWTH;
    let guard = GrpcMethod { needs: Needs::Topic(operation), request_bytes_max, returns_records: false };
    Some(Call { counter: counted::method(method.path), method: guard, serve })
}

fn failed(failed: impl Into<Failed>) -> Status {
    for_http(failed.into().error())
}

/// The parameters of a request.
struct Query(BTreeMap<String, String>);

impl Query {
    /// A misspelt or repeated parameter is an error: ignoring it could send records to other partitions.
    fn parse(query: &str, known: &[&str]) -> Result<Query, Refusal> {
        let mut parameters = BTreeMap::new();
        for (name, value) in form_urlencoded::parse(query.as_bytes()) {
            if !known.contains(&&*name) {
                let why = format!("there is no parameter {:?}; use {}", shown(&name), known.join(", "));
                return Err(invalid("query", why));
            }
            // The parser has replaced the bytes, so different keys would become equal.
            if value.contains(char::REPLACEMENT_CHARACTER) {
                return Err(invalid(&name, "it is not UTF-8"));
            }
            if parameters.insert(name.to_string(), value.into_owned()).is_some() {
                return Err(invalid(&name, "it is given twice"));
            }
        }
        Ok(Query(parameters))
    }

    fn text(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    fn number<T: FromStr>(&self, name: &str) -> Result<Option<T>, Refusal> {
        let parse = |text: &str| {
            let number = text.parse().ok().filter(|_| !text.starts_with('-'));
            number.ok_or_else(|| {
                invalid(name, format!("expected an integer, 0 or more, but found {:?}", shown(text)))
            })
        };
        self.text(name).map(parse).transpose()
    }
}
