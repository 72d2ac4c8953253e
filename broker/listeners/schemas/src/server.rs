//! One request: finds its route, checks its login and origin, and counts its outcome.

use std::sync::Arc;

use caudal_broker_api::RequestContext;
use caudal_broker_api::access::{ClientConnection, Needs};
use caudal_broker_api::errors::shown;
use caudal_broker_api::listener::{OK, Task, is_own_host, outcome_number};
use caudal_broker_transport::{Handler, Reply, ResponseBody, body, host};
use hyper::body::Incoming;
use hyper::header::{CONTENT_TYPE, HeaderValue, ORIGIN, WWW_AUTHENTICATE, X_CONTENT_TYPE_OPTIONS};
use hyper::http::request::Parts;
use hyper::http::uri::Authority;
use hyper::{Method, Request, Response, StatusCode};
use serde_json::json;

use crate::call::Call;
use crate::error::{Error, Result};
use crate::limits::BODY_BYTES_MAX;
use crate::routes::{self, Kind, Route};

/// The listener on one of the broker's threads.
pub(crate) struct Server {
    context: RequestContext,
    /// The names under which requests without a login are served.
    hosts: Vec<String>,
    /// The position of [`routes::methods`] among the broker's counters.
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
            let (kind, result) = match routes::find(&head) {
                Ok((route, path)) => {
                    (route.kind, self.serve(&client, route, path, &head, &mut incoming).await)
                }
                Err(error) => (Kind::Other, Err(error)),
            };
            let outcome = result.as_ref().map_or_else(|error| outcome_number(error.reason), |_| OK);
            let micros = self.context.clock().micros() - since;
            self.context.meter().requests.count(self.first_counter + kind as usize, outcome, Some(micros));
            let (status, body) = match result {
                Ok(body) => (StatusCode::OK, body),
                Err(error) => {
                    body::discard(incoming).await;
                    let bytes =
                        json!({"error_code": error.code, "message": error.message}).to_string().into_bytes();
                    (error.status(), ResponseBody::new(Reply { bytes, next: None }, None))
                }
            };
            let mut response = Response::new(body);
            *response.status_mut() = status;
            let headers = response.headers_mut();
            headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/vnd.schemaregistry.v1+json"));
            headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
            if status == StatusCode::UNAUTHORIZED && client.is_encrypted() {
                headers.insert(WWW_AUTHENTICATE, HeaderValue::from_static("Basic realm=\"caudal\""));
            }
            response
        })
    }
}

impl Server {
    pub(crate) fn new(context: RequestContext, hosts: Vec<String>) -> Server {
        let methods = context.meter().requests.methods().iter();
        let first_counter = methods.take_while(|method| method.service != routes::SERVICE).count();
        Server { context, hosts, first_counter }
    }

    async fn serve(
        &self,
        client: &ClientConnection,
        route: &Route,
        path: Vec<String>,
        head: &Parts,
        incoming: &mut Incoming,
    ) -> Result<ResponseBody> {
        let context = self.context.begin_request(client, Needs::Login, &head.headers).await?;
        self.check_origin(&context, head)?;
        let slot = Arc::clone(context.slot().expect("invariant: a request that has begun has a slot"));
        let body = body::read(incoming, BODY_BYTES_MAX, &slot, context.watch_progress(client)).await?;
        slot.builds(0).await;
        let progress = context.watch_progress(client);
        let query = head.uri.query().unwrap_or_default().to_owned();
        let response = (route.serve)(Call { context, path, query, body }).await?;
        slot.holds(0)?;
        slot.shrinks_to(0);
        Ok(ResponseBody::new(Reply { bytes: response.into_bytes(), next: None }, Some((slot, progress))))
    }

    /// A web page can send a form here, or rebind its own name to this broker to read responses.
    fn check_origin(&self, context: &RequestContext, head: &Parts) -> Result<()> {
        if head.method != Method::GET && head.headers.contains_key(ORIGIN) {
            return Err(Error::new(403, "web pages cannot change the schema registry"));
        }
        let is_own = host(head).parse::<Authority>().is_ok_and(|it| is_own_host(it.host(), &self.hosts));
        if is_own || context.caller_name().is_some() {
            return Ok(());
        }
        Err(Error::new(
            403,
            format!(
                "the schema registry is not served at {:?}: use the broker's IP address, or add the name to http.hosts",
                shown(host(head))
            ),
        ))
    }
}
