//! The HTTP listener and its thread. Each connection has one request, which is answered or closed in time.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use caudal_broker_api::listener::Acceptor;
use caudal_broker_api::monitoring::{Credentials, Monitor};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::oneshot;
use tokio::task::AbortHandle;
use tokio::time::{sleep, timeout};

use super::routes::Routes;
use crate::limits;

/// The pause after `accept` failed, usually because there are no free descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// The thread of the HTTP listener.
#[derive(Debug)]
pub struct HttpThread {
    stop: oneshot::Sender<()>,
    thread: JoinHandle<()>,
}

impl HttpThread {
    /// Starts the thread. `listener` must be non-blocking.
    ///
    /// # Errors
    /// The system cannot start the thread or its runtime.
    pub fn start(listener: std::net::TcpListener, state: Arc<Monitor>) -> io::Result<HttpThread> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let (stop, stopped) = oneshot::channel();
        let needed = state.needs("the HTTP thread");
        let work = async move {
            let _needed = needed;
            tokio::select! {
                _ = stopped => {}
                ended = serve(listener, state) => {
                    if let Err(error) = ended {
                        tracing::error!("cannot use the HTTP listener: {error}");
                    }
                }
            }
        };
        let thread = std::thread::Builder::new().name("http".to_owned()).spawn(move || {
            runtime.block_on(work);
            // A disk that does not answer must not delay the end of the process.
            runtime.shutdown_background();
        })?;
        Ok(HttpThread { stop, thread })
    }

    /// Closes all connections and ends the thread.
    ///
    /// # Errors
    /// The thread panicked.
    pub fn stop(self) -> std::thread::Result<()> {
        // The thread may have ended by itself.
        let _ = self.stop.send(());
        self.thread.join()
    }
}

/// Serves until the future is dropped.
///
/// # Errors
/// The listener cannot be used.
async fn serve(listener: std::net::TcpListener, state: Arc<Monitor>) -> io::Result<()> {
    let listener = TcpListener::from_std(listener)?;
    let acceptor = Arc::new(state.acceptor());
    let routes = Arc::new(Routes::new(state));
    let mut open: VecDeque<AbortHandle> = VecDeque::new();
    loop {
        match listener.accept().await {
            Ok((stream, from)) => {
                open.retain(|one| !one.is_finished());
                if open.len() >= limits::HTTP_CONNECTIONS_MAX
                    && let Some(oldest) = open.pop_front()
                {
                    oldest.abort();
                }
                let answered = tokio::spawn(answer(stream, from, Arc::clone(&acceptor), Arc::clone(&routes)));
                open.push_back(answered.abort_handle());
            }
            Err(error) => {
                tracing::warn!("cannot accept an HTTP connection: {error}; trying again");
                sleep(ACCEPT_PAUSE).await;
            }
        }
    }
}

/// Answers one request.
async fn answer(tcp: TcpStream, from: SocketAddr, acceptor: Arc<Acceptor>, routes: Arc<Routes>) {
    let stream = match timeout(Duration::from_millis(limits::HTTP_HEAD_MS), acceptor.accept(tcp)).await {
        Ok(Ok(stream)) => stream,
        Ok(Err(error)) => return tracing::debug!(%from, "an HTTP connection ended as it began: {error}"),
        Err(_) => return tracing::debug!(%from, "an HTTP connection took too long to begin"),
    };
    let connected = Credentials::of(from.ip(), &stream);
    let service = service_fn(move |request: hyper::Request<hyper::body::Incoming>| {
        let authorization = request.headers().get(hyper::header::AUTHORIZATION).cloned();
        let client = connected.with_header(authorization);
        let routes = Arc::clone(&routes);
        async move {
            Ok::<_, std::convert::Infallible>(routes.answer(request.method(), request.uri(), &client).await)
        }
    });
    let connection = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(Duration::from_millis(limits::HTTP_HEAD_MS))
        .max_buf_size(limits::HTTP_HEAD_BYTES_MAX)
        .max_headers(limits::HTTP_HEADERS_MAX)
        .keep_alive(false)
        .serve_connection(TokioIo::new(stream), service);
    match timeout(Duration::from_millis(limits::HTTP_CONNECTION_MS), connection).await {
        Ok(Ok(())) => {}
        Ok(Err(error)) => tracing::debug!("an HTTP connection ended: {error}"),
        Err(_) => tracing::debug!("an HTTP connection took too long"),
    }
}
