//! Serves HTTP/1.1 and HTTP/2 connections.

mod body;
mod request;
mod signature;

use std::io;
use std::pin::pin;
use std::sync::Arc;

use caudal_broker_api::listener::{Accepted, Connection};
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto::Builder;
use tokio::sync::watch;

pub(crate) use self::request::Server;
use crate::{PROTOCOL, limits};

/// Ends when the broker shuts down and all connections are closed.
pub(crate) async fn serve(server: Arc<Server>, mut connections: Accepted) -> io::Result<()> {
    let (all, mut stopping) = (watch::Sender::new(()), pin!(server.context.stopping()));
    while let Some(connection) = tokio::select! {
        connection = connections.recv() => connection,
        () = &mut stopping => None,
    } {
        tokio::spawn(Box::pin(serve_connection(Arc::clone(&server), connection?, all.subscribe())));
    }
    all.send_replace(());
    all.closed().await;
    Ok(())
}

async fn serve_connection(server: Arc<Server>, connection: Connection, mut shutdown: watch::Receiver<()>) {
    let client = Arc::new(server.context.accept(PROTOCOL.name, &connection));
    let service = service_fn(move |request| Arc::clone(&server).respond(Arc::clone(&client), request));
    let mut builder = Builder::new(TokioExecutor::new());
    builder
        .http1()
        .timer(TokioTimer::new())
        .header_read_timeout(limits::IDLE_TIME)
        .max_buf_size(limits::BUFFER_BYTES);
    builder
        .http2()
        .timer(TokioTimer::new())
        .initial_connection_window_size(limits::CONNECTION_WINDOW_BYTES)
        .max_frame_size(limits::FRAME_BYTES_MAX)
        .max_header_list_size(limits::HEADERS_BYTES_MAX)
        .max_concurrent_streams(limits::STREAMS_PER_CONNECTION_MAX)
        .keep_alive_interval(limits::PING_TIME)
        .keep_alive_timeout(limits::PING_TIME);
    let mut serving = pin!(builder.serve_connection(TokioIo::new(connection), service));
    // A connection that fails concerns only its client.
    tokio::select! {
        _ = &mut serving => return,
        _ = shutdown.changed() => serving.as_mut().graceful_shutdown(),
    }
    let _ = serving.await;
}
