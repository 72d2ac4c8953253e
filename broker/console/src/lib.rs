//! The web console: every page and action, rendered on the server.
//!
//! The HTTP listener checks the host, the origin and the login, and passes the request to [`Console::handle`] with a
//! [`RequestContext`] that is bound to the user.
//!
//! | module | contents |
//! |---|---|
//! | `routes`, `call`, `reply` | the table of routes, a request as handlers see it, and what they return |
//! | `pages` | the handlers that only read |
//! | `changes` | the forms, their dry runs and their equivalent commands |
//! | `scan` | the bounded search through partitions, and the read of a key's history |
//! | `view` | the layout, tables, charts and record values |
//!
//! # Invariants
//! * The console has no identity of its own: every call of the broker has the permissions of the user.
//! * All HTML is built by `maud`, which escapes text. Pages have no inline scripts or styles.
//! * The console keeps no state between requests. Positions in a topic are part of the URL.

mod assets;
mod call;
mod changes;
mod encoded;
mod escapes;
mod json;
mod limits;
mod pages;
mod reply;
mod routes;
mod scan;
mod url;
mod view;

use std::sync::Arc;

use bytes::Bytes;
use caudal_broker_api::RequestContext;
use http::{Request, Response, StatusCode};

pub use self::limits::FORM_BYTES_MAX;
pub use self::pages::records::download::Download;
pub use self::routes::{Route, routes};

/// The settings of the console.
#[derive(Debug, Clone)]
pub struct Options {
    /// The path below which the console is served, without a final slash: `/ui`.
    pub prefix: String,
    /// Rejects all changes, and does not offer them.
    pub read_only: bool,
}

/// The sender of a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Visitor {
    /// The broker has no logins.
    Open,
    /// The broker accepts logins, but does not require them.
    Anonymous,
    /// An authenticated user.
    User {
        /// The name of the user.
        name: String,
        /// Otherwise the credential is a certificate or a header, which no logout can end.
        has_session: bool,
    },
}

/// The console of one broker.
#[derive(Debug)]
pub struct Console {
    options: Arc<Options>,
    turns: Arc<scan::Turns>,
}

impl Console {
    /// A console with these settings.
    pub fn new(options: Options) -> Console {
        Console { options: Arc::new(options), turns: Arc::new(scan::Turns::new()) }
    }

    /// Responds to a request whose path includes the prefix. `context` is bound to the visitor.
    ///
    /// If the response has a [`Download`] as an extension, its body is only the beginning of the file.
    pub async fn handle(
        &self,
        context: RequestContext,
        visitor: &Visitor,
        request: Request<Bytes>,
    ) -> Response<Bytes> {
        let frame = view::layout::Frame {
            options: &self.options,
            visitor,
            node: context.node(),
            cluster: context.cluster_id(),
            security_path: pages::security::permitted_tabs(&context).next().map(|(_, path)| path),
        };
        let reply = routes::dispatch(self, &context, &request).await;
        reply.unwrap_or_else(|failure| failure.into_page(&self.options).into()).into_response(&frame)
    }

    /// The stylesheet, script or icon at a path that includes the prefix. Assets need no login.
    pub fn asset(&self, path: &str) -> Option<Response<Bytes>> {
        assets::response(path.strip_prefix(&self.options.prefix)?)
    }

    /// The login form. It posts `user`, `password` and `next` to `login` below the prefix.
    pub fn login_page(
        &self,
        status: StatusCode,
        user: &str,
        next: &str,
        error: Option<&str>,
    ) -> Response<Bytes> {
        reply::html(status, view::entrance::login(&self.options, user, next, error))
    }

    /// An error page that reveals nothing about the cluster.
    pub fn error_page(&self, status: StatusCode, title: &str, message: &str) -> Response<Bytes> {
        reply::html(status, view::entrance::error(&self.options, title, message))
    }
}
