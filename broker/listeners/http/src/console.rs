//! Serves the console: runs each request on the console's thread, through the guards and the login, to its page.

mod download;
mod guards;
mod headers;
mod login;
mod sessions;

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use caudal_broker_api::RequestContext;
use caudal_broker_api::access::{Credentials, Needs, Quota};
use caudal_broker_console::{Console, FORM_BYTES_MAX, Options, Visitor};
use caudal_broker_monitoring::Monitor;
use http_body::Body;
use http_body_util::{BodyExt, LengthLimitError, Limited};
use hyper::body::Incoming;
use hyper::http::request::Parts;
use hyper::{Method, Request, Response, StatusCode};
use tokio::runtime::Handle;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot, watch};
use tokio::time::{sleep, timeout};

pub(crate) use self::download::Chunks;
use self::headers::redirect;
use self::sessions::Sessions;
use crate::connections::Activity;
use crate::limits::{CONSOLE_REQUEST_MS, CONSOLE_REQUESTS_MAX};

type Page = Response<Bytes>;

/// The settings of a console that is not off.
#[derive(Debug, Clone)]
pub struct ConsoleOptions {
    /// Begins with a slash, and does not end with one.
    pub path: String,
    pub read_only: bool,
    /// Whether the operator has set `console.mode`.
    pub is_explicit: bool,
    /// The host names that are accepted unless logins are required.
    pub hosts: Vec<String>,
    pub logins: Logins,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Logins {
    /// The broker has no cluster key.
    Unavailable,
    /// The same, and `security.disabled` says that this is intended even if the cluster has users.
    Disabled,
    Optional,
    Required,
}

impl Logins {
    fn are_possible(self) -> bool {
        matches!(self, Logins::Optional | Logins::Required)
    }
}

pub(crate) struct ConsoleService {
    options: ConsoleOptions,
    pages: Console,
    monitor: Arc<Monitor>,
    /// That of the console's thread.
    runtime: Handle,
    /// Without a caller. Set by the first request after startup.
    context: OnceLock<RequestContext>,
    sessions: Sessions<RequestContext>,
    in_memory: Arc<Semaphore>,
}

/// Why a request does not reach its page.
#[derive(Debug)]
struct Rejection {
    status: StatusCode,
    title: &'static str,
    message: String,
}

impl Rejection {
    fn new(status: StatusCode, title: &'static str, message: impl Into<String>) -> Rejection {
        Rejection { status, title, message: message.into() }
    }
}

impl ConsoleService {
    pub(crate) fn new(options: ConsoleOptions, monitor: Arc<Monitor>, runtime: Handle) -> ConsoleService {
        ConsoleService {
            pages: Console::new(Options { prefix: options.path.clone(), read_only: options.read_only }),
            options,
            monitor,
            runtime,
            context: OnceLock::new(),
            sessions: Sessions::default(),
            in_memory: Arc::new(Semaphore::new(CONSOLE_REQUESTS_MAX)),
        }
    }

    /// Whether a request is for the console. `/` redirects to it.
    pub(crate) fn serves<B>(&self, request: &Request<B>) -> bool {
        match request.uri().path() {
            "/" => matches!(*request.method(), Method::GET | Method::HEAD),
            path => self.route(path).is_some(),
        }
    }

    /// The part of a path below the console's.
    fn route<'a>(&self, path: &'a str) -> Option<&'a str> {
        path.strip_prefix(&self.options.path).filter(|rest| rest.is_empty() || rest.starts_with('/'))
    }

    fn home(&self) -> String {
        format!("{}/", self.options.path)
    }

    /// Runs a request on the console's thread. If the client disconnects, a read is cancelled and a change is completed.
    pub(crate) async fn respond(
        self: &Arc<Self>,
        request: Request<Incoming>,
        client: Credentials,
        activity: watch::Sender<Activity>,
    ) -> Page {
        let (service, is_read) = (Arc::clone(self), request.method().is_safe());
        let (mut sender, receiver) = oneshot::channel();
        self.runtime.spawn(async move {
            let work = service.process(request, &client, &activity);
            let outcome = tokio::select! {
                outcome = timeout(Duration::from_millis(CONSOLE_REQUEST_MS), work) => outcome,
                () = sender.closed(), if is_read => return,
            };
            drop(sender.send(outcome.unwrap_or_else(|_| Err(timed_out(is_read)))));
        });
        let outcome = receiver.await.unwrap_or_else(|_| {
            let message = "The console failed to process the request. See the broker's log.";
            Err(Rejection::new(StatusCode::INTERNAL_SERVER_ERROR, "Internal error", message))
        });
        let error_page =
            |Rejection { status, title, message }| self.pages.error_page(status, title, &message);
        headers::protect(outcome.unwrap_or_else(error_page))
    }

    async fn process(
        &self,
        request: Request<Incoming>,
        client: &Credentials,
        activity: &watch::Sender<Activity>,
    ) -> Result<Page, Rejection> {
        let (head, body) = request.into_parts();
        if let Some(asset) = self.pages.asset(head.uri.path()).filter(|_| head.method.is_safe()) {
            return Ok(asset);
        }
        guards::check(&self.options, &head)?;
        let route = match self.route(head.uri.path()) {
            None | Some("") => return Ok(redirect(&self.home())),
            Some(route) => route,
        };
        let is_login = matches!(route, "/login" | "/logout") && self.options.logins.are_possible();
        if !client.is_encrypted() && (is_login || self.options.logins == Logins::Required) {
            return guards::upgrade_to_https(&head);
        }
        let base = self.context()?;
        match route {
            "/login" if is_login => return self.log_in(base, client, &head, body).await,
            "/logout" if is_login && head.method == Method::POST => return Ok(self.log_out(base, &head)),
            "/login" => return Ok(redirect(&self.home())),
            _ => {}
        }
        let context = match self.authenticate(base, client, &head).await {
            Ok(context) if context.must_log_in() => return Ok(self.ask_for_login(base, client, &head, None)),
            Ok(context) => context,
            Err(refusal) => return Ok(self.ask_for_login(base, client, &head, Some(&refusal))),
        };
        if let Some(delay) = context.quota_delay(Quota::Requests) {
            sleep(delay).await;
        }
        self.page(context, client, head, body, activity).await
    }

    /// The handle without a caller, if the broker may serve clients.
    fn context(&self) -> Result<&RequestContext, Rejection> {
        let Some(shared) = self.monitor.serving() else {
            let message = "The broker is starting or shutting down. Reload this page, or open the console of another broker.";
            return Err(Rejection::new(StatusCode::SERVICE_UNAVAILABLE, "The broker is not ready", message));
        };
        let context = self.context.get_or_init(|| shared.for_own_thread());
        if self.options.logins == Logins::Unavailable && context.cluster_has_users() {
            let message = "The cluster has users, but this broker has no cluster key, so it cannot check logins. \
                           Restart it with the key, or open the console of another broker.";
            return Err(Rejection::new(StatusCode::FORBIDDEN, "The cluster has been secured", message));
        }
        Ok(context)
    }

    /// The page for a request that has passed the guards and the login.
    async fn page(
        &self,
        mut context: RequestContext,
        client: &Credentials,
        head: Parts,
        body: Incoming,
        activity: &watch::Sender<Activity>,
    ) -> Result<Page, Rejection> {
        // The semaphore is never closed.
        let permit = Arc::clone(&self.in_memory).acquire_owned().await.ok();
        let body = read_body(body, FORM_BYTES_MAX).await?;
        if let Err(refusal) = context.admit(Needs::Login) {
            return Ok(self.ask_for_login(&context, client, &head, Some(&refusal)));
        }
        if !head.method.is_safe() {
            activity.send_replace(Activity::Changing);
        }
        let visitor = match context.caller_name() {
            Some(name) => {
                Visitor::User { name, has_session: self.session(&context, client, &head).is_some() }
            }
            None if self.options.logins.are_possible() => Visitor::Anonymous,
            None => Visitor::Open,
        };
        let page = self.pages.handle(context, &visitor, Request::from_parts(head, body)).await;
        Ok(page.map(|bytes| Bytes::from_owner(Counted { bytes, _permit: permit })))
    }
}

/// A page that holds its permit until it has been written to the socket.
struct Counted {
    bytes: Bytes,
    _permit: Option<OwnedSemaphorePermit>,
}

impl AsRef<[u8]> for Counted {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

async fn read_body(body: Incoming, bytes_max: usize) -> Result<Bytes, Rejection> {
    let too_large = || {
        let message = format!("The form exceeds the limit of {} KiB. Nothing was changed.", bytes_max / 1024);
        Rejection::new(StatusCode::PAYLOAD_TOO_LARGE, "The form is too large", message)
    };
    if body.size_hint().lower() > bytes_max as u64 {
        return Err(too_large());
    }
    match Limited::new(body, bytes_max).collect().await {
        Ok(collected) => Ok(collected.to_bytes()),
        Err(error) if error.is::<LengthLimitError>() => Err(too_large()),
        Err(error) => {
            let message = format!("The form did not arrive completely ({error}). Nothing was changed.");
            Err(Rejection::new(StatusCode::BAD_REQUEST, "The form is incomplete", message))
        }
    }
}

fn timed_out(is_read: bool) -> Rejection {
    let advice = match is_read {
        true => "Reload this page to try again.",
        false => "The change may still have been applied: check that before you repeat it.",
    };
    let message = format!("The request did not complete within {} s. {advice}", CONSOLE_REQUEST_MS / 1000);
    Rejection::new(StatusCode::GATEWAY_TIMEOUT, "The request timed out", message)
}
