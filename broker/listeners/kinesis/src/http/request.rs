//! One request: checks its origin and signature, parses it, runs its operation and counts the outcome.

use std::sync::Arc;

use caudal_broker_api::RequestContext;
use caudal_broker_api::access::{ClientConnection, Needs, RequestSignature};
use caudal_broker_api::budget::RequestSlot;
use caudal_broker_api::errors::shown;
use caudal_broker_api::listener::{OK, Task, is_own_host, outcome_number};
use caudal_broker_transport::{Handler, ResponseBody, body, header, host};
use hyper::body::Incoming;
use hyper::header::{CONTENT_TYPE, HeaderValue};
use hyper::http::request::Parts;
use hyper::http::uri::Authority;
use hyper::{Method, Request, Response, StatusCode};

use super::other_service::{self, XML_CONTENT_TYPE};
use super::signature::{self, Signature};
use crate::error::{Kind, Result};
use crate::limits::{BODY_BYTES_MAX, INLINE_BYTES_MAX, PUT_BODY_BYTES_MAX};
use crate::operations::{self, Call, OPERATIONS, Operation, Reply};
use crate::stream::{Streams, Updates};
use crate::wire::{Document, Encoding, events};

/// For the ARNs in the response to an unsigned request.
const DEFAULT_REGION: &str = "us-east-1";

/// The listener on one of the broker's threads.
pub(crate) struct Server {
    context: RequestContext,
    /// The names under which requests without a verified signature are served.
    hosts: Vec<String>,
    updates: Arc<Updates>,
    /// The position of [`operations::methods`] among the broker's counters.
    first_counter: usize,
}

impl Handler for Server {
    fn respond(
        self: Arc<Self>,
        client: Arc<ClientConnection>,
        request: Request<Incoming>,
    ) -> Task<Response<ResponseBody>> {
        Box::pin(async move {
            let ((head, mut incoming), since) = (request.into_parts(), self.context.clock().micros());
            let is_cbor = header(&head, "content-type").starts_with("application/x-amz-cbor");
            let encoding = if is_cbor { Encoding::Cbor } else { Encoding::Json };
            let (index, result) = match operation(&head) {
                Ok(index) => {
                    let result =
                        self.serve(&client, &OPERATIONS[index], &head, encoding, &mut incoming).await;
                    (index, result.map_err(|error| error.within(OPERATIONS[index].errors)))
                }
                Err(error) => (OPERATIONS.len(), Err(error)),
            };
            let is_stream = result.as_ref().is_ok_and(ResponseBody::is_event_stream);
            let outcome = result.as_ref().map_or_else(|error| outcome_number(error.reason), |_| OK);
            let micros = (!is_stream).then(|| self.context.clock().micros() - since);
            self.context.meter().requests.count(self.first_counter + index, outcome, micros);
            let mut content_type = if is_stream { events::CONTENT_TYPE } else { encoding.content_type() };
            let (status, body) = match result {
                Ok(body) => (StatusCode::OK, body),
                Err(error) => {
                    body::discard(incoming).await;
                    let status = match error.kind {
                        Kind::InternalFailure => StatusCode::INTERNAL_SERVER_ERROR,
                        Kind::ServiceUnavailable => StatusCode::SERVICE_UNAVAILABLE,
                        _ => StatusCode::BAD_REQUEST,
                    };
                    let xml = other_service::xml_error(&head);
                    if xml.is_some() {
                        content_type = XML_CONTENT_TYPE;
                    }
                    let bytes = xml.unwrap_or_else(|| error.encode(encoding));
                    (status, ResponseBody::new(Reply { bytes, next: None }, None))
                }
            };
            let mut response = Response::new(body);
            *response.status_mut() = status;
            response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
            response.headers_mut().insert("x-amzn-requestid", since.into());
            response
        })
    }
}

impl Server {
    pub(crate) fn new(context: RequestContext, hosts: Vec<String>, updates: Arc<Updates>) -> Server {
        let methods = context.meter().requests.methods().iter();
        let first_counter = methods.take_while(|method| method.service != operations::SERVICE).count();
        Server { context, hosts, updates, first_counter }
    }

    async fn serve(
        &self,
        client: &ClientConnection,
        operation: &Operation,
        head: &Parts,
        encoding: Encoding,
        incoming: &mut Incoming,
    ) -> Result<ResponseBody> {
        let (context, body, region) = self.authenticate(client, operation, head, incoming).await?;
        let request = match body.len() > INLINE_BYTES_MAX {
            true => context.offload(move || Document::parse(encoding, body)).await??,
            false => Document::parse(encoding, body)?,
        };
        if request.get("DryRun").flag()? {
            return Err(request.get("DryRun").invalid("is not supported; nothing was done"));
        }
        let slot = slot(&context);
        slot.holds(request.memory())?;
        if !operation.is_put() {
            slot.builds(0).await;
        }
        let progress = context.watch_progress(client);
        let streams = Streams::new(context, Arc::clone(&self.updates));
        let reply = (operation.run)(Call { streams, request, region: region.to_owned() }).await?;
        slot.holds(0)?;
        slot.shrinks_to(0);
        Ok(ResponseBody::new(reply, Some((slot, progress))))
    }

    /// Returns the caller's handle, the body and the region. The key and the date are checked before the body is read.
    async fn authenticate<'h>(
        &self,
        client: &ClientConnection,
        operation: &Operation,
        head: &'h Parts,
        incoming: &mut Incoming,
    ) -> Result<(RequestContext, Vec<u8>, &'h str)> {
        let signature = Signature::parse(head, operation.api);
        let claim = signature.as_ref().map(Signature::claim).map_err(|why| *why);
        let unverified =
            self.context.begin_signed_request(client, Needs::Topic(operation.needs), claim).await?;
        if !unverified.needs_signature() {
            self.reject_browsers(head)?;
        }
        let (context, slot) = (unverified.context(), slot(unverified.context()));
        let max = if operation.is_put() { PUT_BODY_BYTES_MAX } else { BODY_BYTES_MAX };
        let body = body::read(incoming, max, &slot, context.watch_progress(client)).await?;
        let region = signature.as_ref().map_or(DEFAULT_REGION, |signature| signature.region);
        let Some(signature) = signature.ok().filter(|_| unverified.needs_signature()) else {
            return Ok((unverified.verify(client, None).await?, body, region));
        };
        let (hash, body) = match body.len() > INLINE_BYTES_MAX {
            true => context.offload(move || (signature::sha256(&body), body)).await?,
            false => (signature::sha256(&body), body),
        };
        let string_to_sign = &signature.string_to_sign(head, &hash);
        let signed = RequestSignature { scope: signature.scope, string_to_sign, hex: signature.hex };
        Ok((unverified.verify(client, Some(signed)).await?, body, region))
    }

    /// No preflight request succeeds, so only a page that has rebound its own name gets this far.
    fn reject_browsers(&self, head: &Parts) -> Result<()> {
        if head.headers.contains_key("origin") || head.headers.contains_key("sec-fetch-site") {
            return Err(Kind::AccessDenied.error("requests from web pages are not allowed"));
        }
        if host(head).parse::<Authority>().is_ok_and(|authority| is_own_host(authority.host(), &self.hosts)) {
            return Ok(());
        }
        Err(Kind::AccessDenied.error(format!(
            "Kinesis is not served at {:?}: use the broker's IP address, or add the name to http.hosts",
            shown(host(head))
        )))
    }
}

fn slot(context: &RequestContext) -> Arc<RequestSlot> {
    Arc::clone(context.slot().expect("invariant: a request that has begun has a slot"))
}

/// The position of the request's operation in [`OPERATIONS`].
fn operation(head: &Parts) -> Result<usize> {
    let is_call =
        head.method == Method::POST && head.uri.path() == "/" && head.uri.query().is_none_or(str::is_empty);
    operations::find(if is_call { header(head, "x-amz-target") } else { "" })
}
