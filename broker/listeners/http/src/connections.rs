//! Accepts the connections of the HTTP listener, and bounds their number and time.

use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use caudal_broker_api::access::Credentials;
use caudal_broker_api::listener::{Acceptor, accept_client};
use caudal_broker_console::Download;
use caudal_broker_monitoring::Monitor;
use http_body_util::Either;
use hyper::body::Incoming;
use hyper::header::{AUTHORIZATION, CONNECTION, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::io::{AsyncReadExt, copy, sink};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::AbortHandle;
use tokio::time::{sleep, timeout};

use crate::console::{Chunks, ConsoleOptions, ConsoleService};
use crate::limits;
use crate::routes::{Routes, Whole, text};
use crate::thread::RuntimeThread;

/// The pause after `accept` failed, usually because there are no free descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// The threads of the HTTP listener and of the console.
#[derive(Debug)]
pub struct HttpThreads {
    http: RuntimeThread,
    console: Option<RuntimeThread>,
}

/// What a connection is doing. At the connection limit, the first of these is closed first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Activity {
    /// It is kept alive between two requests.
    Idle,
    Active,
    /// The console is applying a change. A browser resends a request whose connection closes, which would apply it twice.
    Changing,
}

/// What all connections share.
struct Server {
    acceptor: Acceptor,
    routes: Routes,
    console: Option<Arc<ConsoleService>>,
}

impl HttpThreads {
    /// Starts the threads. `listener` must be non-blocking; `console` is `None` if the console is off.
    ///
    /// # Errors
    /// The system cannot start a thread or its runtime.
    pub fn start(
        listener: std::net::TcpListener,
        monitor: &Arc<Monitor>,
        console: Option<ConsoleOptions>,
    ) -> io::Result<HttpThreads> {
        let start_console = |_| RuntimeThread::start("console", monitor, std::future::pending());
        let thread = console.as_ref().map(start_console).transpose()?;
        let service = |(options, thread): (_, &RuntimeThread)| {
            Arc::new(ConsoleService::new(options, Arc::clone(monitor), thread.runtime()))
        };
        let server = Server {
            acceptor: monitor.acceptor(),
            routes: Routes::new(Arc::clone(monitor)),
            console: console.zip(thread.as_ref()).map(service),
        };
        let http = RuntimeThread::start("HTTP", monitor, async move {
            if let Err(error) = accept(listener, Arc::new(server)).await {
                tracing::error!("cannot use the HTTP listener: {error}");
            }
        })?;
        Ok(HttpThreads { http, console: thread })
    }

    /// Closes all connections and ends the threads.
    ///
    /// # Errors
    /// A thread panicked.
    pub fn stop(self) -> std::thread::Result<()> {
        self.http.stop().and(self.console.map_or(Ok(()), RuntimeThread::stop))
    }
}

/// Serves until the future is dropped.
///
/// # Errors
/// The listener cannot be used.
async fn accept(listener: std::net::TcpListener, server: Arc<Server>) -> io::Result<()> {
    let listener = TcpListener::from_std(listener)?;
    let mut open: Vec<(AbortHandle, watch::Receiver<Activity>)> = Vec::new();
    loop {
        match accept_client(&listener).await {
            Ok((tcp, from)) => {
                open.retain(|(task, _)| !task.is_finished());
                if let Some(at) = to_close(open.iter().map(|(_, activity)| *activity.borrow())) {
                    open.remove(at).0.abort();
                }
                let (activity, watched) = watch::channel(Activity::Active);
                let task = tokio::spawn(Arc::clone(&server).serve(tcp, from, activity));
                open.push((task.abort_handle(), watched));
            }
            Err(error) => {
                tracing::warn!("cannot accept an HTTP connection: {error}; trying again");
                sleep(ACCEPT_PAUSE).await;
            }
        }
    }
}

/// The position of the connection that must make way for a new one, among the open ones from the oldest to the newest.
fn to_close(open: impl ExactSizeIterator<Item = Activity>) -> Option<usize> {
    let is_full = open.len() >= limits::HTTP_CONNECTIONS_MAX;
    open.enumerate().min_by_key(|(_, activity)| *activity).map(|(at, _)| at).filter(|_| is_full)
}

impl Server {
    async fn serve(self: Arc<Self>, tcp: TcpStream, from: SocketAddr, activity: watch::Sender<Activity>) {
        let head_time = Duration::from_millis(limits::HTTP_HEAD_MS);
        // A failure only costs latency.
        let _ = tcp.set_nodelay(true);
        let mut stream = match timeout(head_time, self.acceptor.accept(tcp)).await {
            Ok(Ok(stream)) => stream,
            Ok(Err(error)) => return tracing::debug!(%from, "an HTTP connection ended as it began: {error}"),
            Err(_) => return tracing::debug!(%from, "an HTTP connection took too long to begin"),
        };
        let connected = Credentials::of(from.ip(), &stream);
        let service = service_fn(|request: Request<Incoming>| {
            let client = connected.with_header(request.headers().get(AUTHORIZATION).cloned());
            async { Ok::<_, Infallible>(self.respond(request, client, &activity).await) }
        });
        let connection = async {
            http1::Builder::new()
                .timer(TokioTimer::new())
                .header_read_timeout(head_time)
                .max_buf_size(limits::HTTP_HEAD_BYTES_MAX)
                .max_headers(limits::HTTP_HEADERS_MAX)
                .serve_connection(TokioIo::new(&mut stream), service)
                .await?;
            if *activity.borrow() == Activity::Idle {
                // Closing with unread bytes of a rejected form would reset the connection, and the browser would lose the page.
                let _ = copy(&mut stream.take(limits::HTTP_DISCARDED_BYTES_MAX), &mut sink()).await;
            }
            hyper::Result::Ok(())
        };
        let mut changes = activity.subscribe();
        let stalled = async {
            while timeout(Duration::from_millis(limits::HTTP_STEP_MS), changes.changed()).await.is_ok() {}
        };
        tokio::select! {
            ended = connection => {
                if let Err(error) = ended {
                    tracing::debug!("an HTTP connection ended: {error}");
                }
            }
            () = stalled => tracing::debug!("an HTTP connection took too long"),
        }
    }

    async fn respond(
        &self,
        request: Request<Incoming>,
        client: Credentials,
        activity: &watch::Sender<Activity>,
    ) -> Response<Either<Whole, Chunks>> {
        activity.send_replace(Activity::Active);
        // The library checks its limit only while a head is incomplete.
        if head_bytes(&request) > limits::HTTP_HEAD_BYTES_MAX {
            let why = "the request's header is too large: delete the cookies for this host\n";
            return closing(text(StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE, why)).map(Either::Left);
        }
        if let Some(console) = self.console.as_ref().filter(|console| console.serves(&request)) {
            let mut response = console.respond(request, client, activity.clone()).await;
            if let Some(rest) = response.extensions_mut().remove::<Download>() {
                // The connection stays active to its end, so it serves no further request.
                return closing(
                    response.map(|first| Either::Right(console.stream(first, rest, activity.clone()))),
                );
            }
            activity.send_replace(Activity::Idle);
            return response.map(|page| Either::Left(page.into()));
        }
        // Simple probes read until the connection closes.
        closing(self.routes.answer(request.method(), request.uri(), &client).await).map(Either::Left)
    }
}

fn head_bytes(request: &Request<Incoming>) -> usize {
    let headers = request.headers().iter().map(|(name, value)| name.as_str().len() + value.len());
    request.uri().path_and_query().map_or(0, |path| path.as_str().len()) + headers.sum::<usize>()
}

fn closing<B>(mut response: Response<B>) -> Response<B> {
    response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_idle_connection_is_closed_first_and_a_change_last() {
        let mut open = [Activity::Active; limits::HTTP_CONNECTIONS_MAX];
        assert_eq!(to_close(open[1..].iter().copied()), None);
        open[0] = Activity::Changing;
        assert_eq!(to_close(open.iter().copied()), Some(1));
        (open[5], open[9]) = (Activity::Idle, Activity::Idle);
        assert_eq!(to_close(open.iter().copied()), Some(5));
    }
}
