//! Serves HTTP/1.1 and HTTP/2 connections on a shard, for the Kinesis and schema registry listeners.

#![allow(missing_docs, reason = "internal to the broker: a comment gives a reason, and repeats no name")]

pub mod body;
mod limits;

use std::convert::Infallible;
use std::pin::pin;
use std::sync::Arc;

use caudal_broker_api::RequestContext;
use caudal_broker_api::access::ClientConnection;
use caudal_broker_api::listener::{Accepted, Connection, Serving, Task};
use hyper::body::Incoming;
use hyper::header::{CONNECTION, HeaderValue};
use hyper::http::request::Parts;
use hyper::service::service_fn;
use hyper::{Request, Response, Version};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto::Builder;
use tokio::sync::{Notify, watch};

pub use self::body::{BodyError, NextPart, Reply, ResponseBody};

pub trait Handler: Send + Sync {
    fn respond(
        self: Arc<Self>,
        client: Arc<ClientConnection>,
        request: Request<Incoming>,
    ) -> Task<Response<ResponseBody>>;
}

/// Ends when the broker shuts down and all connections are closed.
pub fn serve(
    protocol: &'static str,
    context: RequestContext,
    handler: Arc<dyn Handler>,
    mut connections: Accepted,
) -> Serving {
    Box::pin(async move {
        let context = Arc::new(context);
        let (all, mut stopping) = (watch::Sender::new(()), pin!(context.stopping()));
        while let Some(connection) = tokio::select! {
            connection = connections.recv() => connection.transpose()?,
            () = &mut stopping => None,
        } {
            let client = Arc::new(context.accept(protocol, &connection));
            tokio::spawn(Box::pin(serve_connection(
                Arc::clone(&handler),
                client,
                connection,
                Arc::clone(&context),
                all.subscribe(),
            )));
        }
        all.send_replace(());
        all.closed().await;
        Ok(())
    })
}

async fn serve_connection(
    handler: Arc<dyn Handler>,
    client: Arc<ClientConnection>,
    mut connection: Connection,
    context: Arc<RequestContext>,
    mut shutdown: watch::Receiver<()>,
) {
    connection.limit_http1_reads();
    let sizing = context.sizing();
    let redirected = Arc::new(Notify::new());
    let service = service_fn(|request: Request<Incoming>| -> Task<Result<_, Infallible>> {
        let is_http2 = request.version() == Version::HTTP_2;
        let responding = Arc::clone(&handler).respond(Arc::clone(&client), request);
        let context = Arc::clone(&context);
        let client = Arc::clone(&client);
        let redirected = Arc::clone(&redirected);
        Box::pin(async move {
            let mut response = responding.await;
            if context.should_reconnect(&client) {
                if is_http2 {
                    redirected.notify_one();
                } else {
                    response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
                }
            }
            Ok(response)
        })
    });
    let mut builder = Builder::new(TokioExecutor::new());
    builder
        .http1()
        .timer(TokioTimer::new())
        .header_read_timeout(limits::IDLE_TIME)
        .max_buf_size(limits::BUFFER_BYTES);
    builder
        .http2()
        .timer(TokioTimer::new())
        .initial_connection_window_size(sizing.window_bytes(limits::CONNECTION_WINDOW_BYTES))
        .max_frame_size(sizing.window_bytes(limits::FRAME_BYTES_MAX))
        .max_header_list_size(limits::HEADERS_BYTES_MAX)
        .max_concurrent_streams(limits::STREAMS_PER_CONNECTION_MAX)
        .max_pending_accept_reset_streams(limits::EARLY_RESETS_MAX)
        .keep_alive_interval(limits::PING_TIME)
        .keep_alive_timeout(limits::PING_TIME);
    let mut serving = pin!(builder.serve_connection(TokioIo::new(connection), service));
    // A connection that fails concerns only its client.
    tokio::select! {
        _ = &mut serving => return,
        _ = shutdown.changed() => serving.as_mut().graceful_shutdown(),
        () = redirected.notified() => serving.as_mut().graceful_shutdown(),
    }
    let _ = serving.await;
}

pub fn header<'a>(head: &'a Parts, name: &str) -> &'a str {
    head.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
}

/// HOST:PORT, which HTTP/2 sends as `:authority`.
pub fn host(head: &Parts) -> &str {
    head.uri.authority().map_or_else(|| header(head, "host"), |authority| authority.as_str())
}
