//! The HTTP server of the catalog and of the metrics.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::Full;
use hyper::StatusCode;
use hyper::header::{CONTENT_TYPE, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::net::TcpListener;
use tokio::sync::Semaphore;

use crate::failure::Failure;

/// Further connections wait, so that clients cannot use up the file descriptors that the tables need.
const CONNECTIONS_MAX: usize = 128;

/// A connection is closed if it sends no complete request for this long.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);

const PAUSE_AFTER_ERROR: Duration = Duration::from_millis(100);

/// No route reads a body.
pub(crate) type Request = hyper::Request<()>;
pub(crate) type Response = hyper::Response<Full<Bytes>>;

pub(crate) async fn bind(purpose: &str, address: Option<String>) -> Result<Option<TcpListener>, Failure> {
    let Some(address) = address else { return Ok(None) };
    let failure = |error| {
        Failure::failed(format!("cannot serve {purpose} at {address}: {error}; specify a free HOST:PORT"))
    };
    let listener = TcpListener::bind(&address).await.map_err(failure)?;
    tracing::info!("serving {purpose} at http://{}", listener.local_addr().map_err(failure)?);
    Ok(Some(listener))
}

pub(crate) async fn serve<F>(listener: TcpListener, respond: impl Fn(Request) -> F + Clone + Send + 'static)
where
    F: Future<Output = Response> + Send,
{
    let connections = Arc::new(Semaphore::new(CONNECTIONS_MAX));
    while let Ok(permit) = connections.clone().acquire_owned().await {
        let Ok((stream, _)) = listener.accept().await else {
            tokio::time::sleep(PAUSE_AFTER_ERROR).await;
            continue;
        };
        let respond = respond.clone();
        let service = service_fn(move |request: hyper::Request<_>| {
            let response = respond(request.map(drop));
            async { Ok::<_, Infallible>(response.await) }
        });
        tokio::spawn(async move {
            let mut builder = http1::Builder::new();
            builder.timer(TokioTimer::new()).header_read_timeout(IDLE_TIMEOUT);
            // An error concerns only this client.
            let _ = builder.serve_connection(TokioIo::new(stream), service).await;
            drop(permit);
        });
    }
}

pub(crate) fn response(status: StatusCode, content_type: &'static str, body: String) -> Response {
    let mut response = Response::new(body.into());
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}
