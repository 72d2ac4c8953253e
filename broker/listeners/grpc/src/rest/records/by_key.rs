//! Reads by key: `GET /v1/topics/TOPIC/keys/KEY`, and `GET /v1/topics/TOPIC/records` with a key or as an event stream.

use std::io::Write as _;
use std::sync::Arc;

use bytes::Bytes;
use caudal_broker_api::RequestContext;
use caudal_broker_api::access::ClientConnection;
use caudal_broker_api::errors::{Refusal, invalid, shown};
use caudal_broker_api::topics::topic_ref;
use caudal_proto::rpc::MethodInfo;
use caudal_proto::{methods, v1};
use percent_encoding::percent_decode_str;
use serde_json::json;
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::http::request::Parts;
use tonic::codegen::http::{Method, Response, StatusCode};

use super::json::{Entry, Writer};
use super::{Query, events, failed, read};
use crate::limits::{HTTP_BODY_BYTES_MAX, HTTP_HISTORY_MS};
use crate::rest::{header, json_body, response, set_etag};
use crate::status::for_http;

/// A request, with the name of its topic.
pub(in crate::rest) enum KeyRead<'a> {
    /// The key is percent-encoded.
    Latest(&'a str, &'a str),
    History(&'a str),
    Events(&'a str),
}

impl<'a> KeyRead<'a> {
    /// `None` if the request is for another route.
    pub(in crate::rest) fn of(head: &'a Parts) -> Option<KeyRead<'a>> {
        let path = head.uri.path().strip_prefix("/v1/topics/").filter(|_| head.method == Method::GET)?;
        let (topic, resource) = path.split_once('/')?;
        if let Some(key) = resource.strip_prefix("keys/") {
            return Some(KeyRead::Latest(topic, key));
        }

        let mut parameters = form_urlencoded::parse(head.uri.query().unwrap_or_default().as_bytes());
        match resource {
            "records" if events::is_requested(&head.headers) => Some(KeyRead::Events(topic)),
            "records" if parameters.any(|(name, _)| name == "key") => Some(KeyRead::History(topic)),
            _ => None,
        }
    }

    /// The gRPC method whose counters apply.
    pub(in crate::rest) fn method(&self) -> MethodInfo {
        match self {
            KeyRead::Latest(..) => methods::GET.info,
            KeyRead::History(_) | KeyRead::Events(_) => methods::READ.info,
        }
    }

    pub(in crate::rest) async fn serve(
        self,
        context: &RequestContext,
        client: &Arc<ClientConnection>,
        head: &Parts,
    ) -> Result<Response<Body>, Status> {
        let query = head.uri.query().unwrap_or_default();
        match self {
            KeyRead::Latest(..) if !query.is_empty() => {
                Err(failed(invalid("query", "this route has no parameters; in a key, write ? as %3F")))
            }
            KeyRead::Latest(topic, key) => latest(context, client, (topic, key), head).await,
            KeyRead::History(topic) => {
                Ok(response(json_body(context, client, history(context, topic, query).await?)))
            }
            KeyRead::Events(topic) => events::serve(context, client, topic, head).await,
        }
    }
}

async fn latest(
    context: &RequestContext,
    client: &Arc<ClientConnection>,
    (name, key): (&str, &str),
    head: &Parts,
) -> Result<Response<Body>, Status> {
    let key = Bytes::from_iter(percent_decode_str(key));
    let request = v1::GetRequest { topic: name.to_owned(), keys: vec![key.clone()], max_scan_bytes: 0 };
    let latest = context.get_latest(request).await.map_err(for_http)?.results.remove(0).latest;
    let unknown =
        || Refusal::UnknownKey { topic: name.to_owned(), key: shown(&String::from_utf8_lossy(&key)) };
    let latest = latest.ok_or_else(|| failed(unknown()))?;

    let version = latest.version.clone();
    let etag = format!("\"{version}\"");
    let mut known = header(&head.headers, "if-none-match").split(',').map(str::trim);
    let mut response = if known.any(|tag| tag == "*" || tag.trim_start_matches("W/") == etag) {
        let mut unchanged = response(Body::empty());
        *unchanged.status_mut() = StatusCode::NOT_MODIFIED;
        unchanged
    } else {
        let topic = context.find_topic(topic_ref(name)).await.map_err(failed)?;
        let entry = Entry::stored(latest);
        let writer = Writer::new(context, &topic, std::slice::from_ref(&entry)).await;
        let mut document = context.offload(move || writer.into_document(&entry)).await.map_err(failed)?;
        document.push(b'\n');
        response(json_body(context, client, document))
    };

    set_etag(&mut response, Some(&version));
    Ok(response)
}

/// Some records of a key.
#[derive(Default)]
struct Page {
    entries: Vec<Entry>,
    /// The position after each entry, because the response may have no room for all of them.
    cursors: Vec<String>,
    /// The position after the page, and the state of the read there.
    last: v1::ReadResponse,
}

async fn history(context: &RequestContext, name: &str, query: &str) -> Result<Vec<u8>, Status> {
    let query = Query::parse(query, &["key", "cursor", "limit", "order"]).map_err(failed)?;
    let newest_first = match query.text("order") {
        None | Some("oldest") => false,
        Some("newest") => true,
        Some(_) => return Err(failed(invalid("order", "expected oldest or newest"))),
    };
    let request = v1::ReadRequest {
        topic: name.to_owned(),
        key: query.text("key").map(|key| key.to_owned().into()),
        newest_first,
        cursor: query.text("cursor").unwrap_or_default().to_owned(),
        max_records: read::records_limit(&query).map_err(failed)? as u64,
        ..Default::default()
    };

    let page = read_page(context, request).await?;
    let topic = context.find_topic(topic_ref(name)).await.map_err(failed)?;
    let writer = Writer::new(context, &topic, &page.entries).await;
    context.offload(move || page_document(writer, page)).await.map_err(failed)
}

/// Reads until the page is full or has caught up. It waits neither for open transactions nor for the whole of a long scan.
async fn read_page(context: &RequestContext, request: v1::ReadRequest) -> Result<Page, Status> {
    let deadline_micros = context.clock().micros() + HTTP_HISTORY_MS * 1000;
    let mut read = context.begin_topic_read(request).await.map_err(for_http)?;
    let mut page = Page::default();
    let mut bytes = 0;
    loop {
        page.last = match read.next_response(1).await {
            Ok(response) => response,
            // The request for the next page gets the error.
            Err(_) if !page.entries.is_empty() => return Ok(page),
            Err(error) => return Err(for_http(error)),
        };
        if let Some(entry) = page.last.records.pop().map(Entry::stored) {
            bytes += entry.bytes() + page.last.cursor.len();
            page.entries.push(entry);
            page.cursors.push(page.last.cursor.clone());
        }

        let is_late = context.clock().micros() >= deadline_micros;
        if read.is_finished() || page.last.held_back || bytes > HTTP_BODY_BYTES_MAX || is_late {
            context.slot().inspect(|slot| slot.built(bytes));
            return Ok(page);
        }
    }
}

fn page_document(mut writer: Writer, mut page: Page) -> Vec<u8> {
    let mut out = br#"{"records":["#.to_vec();
    for (at, entry) in page.entries.iter().enumerate() {
        if out.len() > HTTP_BODY_BYTES_MAX {
            page.last = v1::ReadResponse { cursor: page.cursors.swap_remove(at - 1), ..Default::default() };
            break;
        }
        out.extend((at > 0).then_some(b','));
        writer.write(entry, &mut out);
    }

    let v1::ReadResponse { cursor, caught_up, held_back, .. } = page.last;
    let errors = json!(writer.errors);
    let _ = writeln!(
        out,
        r#"],"cursor":"{cursor}","caught_up":{caught_up},"held_back":{held_back},"decode_errors":{errors}}}"#
    );
    out
}
