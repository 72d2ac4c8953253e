//! Logging in to the console and out of it, and the cookie of a session.

use caudal_broker_api::RequestContext;
use caudal_broker_api::access::Credentials;
use caudal_broker_api::errors::{AccessRefusal, Refusal};
use caudal_proto::secret::Secret;
use hyper::body::Incoming;
use hyper::header::{COOKIE, HeaderValue, SET_COOKIE, WWW_AUTHENTICATE};
use hyper::http::request::Parts;
use hyper::{Method, StatusCode};

use super::guards::is_proxied;
use super::headers::redirect;
use super::{ConsoleService, Page, Rejection, read_body};
use crate::limits::{LOGIN_FORM_BYTES_MAX, SESSION_COOKIE_MS};

const OTHER_BROKER: &str = "Your session belongs to another broker. Log in to this one too. If this recurs, make the proxy keep \
                            each session on one broker (sticky sessions).";
const UNMAPPED_CERTIFICATE: &str = "Your client certificate is not mapped to a user. Log in with a password, or ask an \
                                    administrator to map it; the broker's log has its subject.";

impl ConsoleService {
    /// The handle for the user of the session; without one, for that of the `Authorization` header or the client certificate.
    /// Its caller is anonymous if there is none of them.
    pub(super) async fn authenticate(
        &self,
        base: &RequestContext,
        client: &Credentials,
        head: &Parts,
    ) -> Result<RequestContext, Refusal> {
        match self.session(base, client, head) {
            Some(session) => client.resume(&session),
            None => client.bind(base).await,
        }
    }

    /// The login of the request's session, unless that has expired.
    pub(super) fn session(
        &self,
        base: &RequestContext,
        client: &Credentials,
        head: &Parts,
    ) -> Option<RequestContext> {
        let token = session_token(base, head).filter(|_| client.is_encrypted())?;
        self.sessions.find(token, base.clock().now().mono_ms)
    }

    /// The login form, in place of the page that was requested.
    pub(super) fn ask_for_login(
        &self,
        base: &RequestContext,
        client: &Credentials,
        head: &Parts,
        refusal: Option<&Refusal>,
    ) -> Page {
        let had_session = session_token(base, head).is_some();
        let has_ended = refusal.is_none_or(|refusal| matches!(refusal, Refusal::Access(_)));
        let mut message = match refusal {
            Some(Refusal::Access(AccessRefusal::NotAuthenticated { why })) if had_session => {
                format!("Your session has ended: {why}.")
            }
            Some(refusal) => explain(refusal).1,
            None if had_session => "Your session has expired, or the broker has restarted.".to_owned(),
            None if is_proxied(&head.headers) && cookie_after(head, &cookie_stem(base)).is_some() => {
                OTHER_BROKER.to_owned()
            }
            None if !client.is_empty() => UNMAPPED_CERTIFICATE.to_owned(),
            None => String::new(),
        };
        if !head.method.is_safe() {
            message.push_str(" Nothing was changed. Log in, and try again.");
        }

        // The login leads back with a GET, which shows the form of a change and never applies it.
        let next = head.uri.path_and_query().map_or("", |path| path.as_str());
        let status = refusal.map_or(StatusCode::UNAUTHORIZED, |refusal| explain(refusal).0);
        let page = self.login_form(status, "", next, message.trim_start());
        if had_session && has_ended { self.end_session(base, head, page) } else { page }
    }

    pub(super) async fn log_in(
        &self,
        base: &RequestContext,
        client: &Credentials,
        head: &Parts,
        body: Incoming,
    ) -> Result<Page, Rejection> {
        if head.method != Method::POST {
            let next = field(head.uri.query().unwrap_or_default().as_bytes(), "next");
            return Ok(self.login_form(StatusCode::OK, "", &next, ""));
        }
        let form = read_body(body, LOGIN_FORM_BYTES_MAX).await?;
        let (user, next) = (field(&form, "user"), field(&form, "next"));
        match client.log_in(base, user.trim(), Secret::new(field(&form, "password"))).await {
            Ok(context) => {
                let page = self.end_session(base, head, redirect(&destination(&self.home(), &next)));
                let token = self.sessions.open(user.trim(), context, base.clock().now().mono_ms);
                Ok(self.with_cookie(base, page, &token, SESSION_COOKIE_MS / 1000))
            }
            Err(refusal) => {
                let (status, message) = explain(&refusal);
                Ok(self.login_form(status, user.trim(), &next, &message))
            }
        }
    }

    pub(super) fn log_out(&self, base: &RequestContext, head: &Parts) -> Page {
        self.end_session(base, head, redirect(&format!("{}/login", self.options.path)))
    }

    fn login_form(&self, status: StatusCode, user: &str, next: &str, message: &str) -> Page {
        let message = Some(message).filter(|message| !message.is_empty());
        let mut page = self.pages.login_page(status, user, &destination(&self.home(), next), message);
        if status == StatusCode::UNAUTHORIZED {
            // `Basic` would make the browser show its own dialog.
            page.headers_mut().insert(WWW_AUTHENTICATE, HeaderValue::from_static("Bearer realm=\"caudal\""));
        }
        page
    }

    fn end_session(&self, base: &RequestContext, head: &Parts, page: Page) -> Page {
        if let Some(token) = session_token(base, head) {
            self.sessions.close(token);
        }
        self.with_cookie(base, page, "", 0)
    }

    fn with_cookie(&self, base: &RequestContext, mut page: Page, token: &str, seconds: u64) -> Page {
        let (name, path) = (cookie_name(base), &self.options.path);
        // `Strict` would show the login form to a user who follows a permalink from another site.
        let cookie =
            format!("{name}={token}; Path={path}; Max-Age={seconds}; Secure; HttpOnly; SameSite=Lax");
        let cookie = HeaderValue::try_from(cookie).expect("invariant: console.path is printable ASCII");
        page.headers_mut().insert(SET_COOKIE, cookie);
        page
    }
}

/// Cookies ignore ports, so brokers on one host need different names.
fn cookie_name(context: &RequestContext) -> String {
    format!("{}{}", cookie_stem(context), context.node())
}

/// The beginning that the cookies of all brokers of the cluster share.
fn cookie_stem(context: &RequestContext) -> String {
    format!("__Secure-caudal-{:.8}-", context.cluster_id())
}

fn session_token<'a>(context: &RequestContext, head: &'a Parts) -> Option<&'a str> {
    cookie_after(head, &format!("{}=", cookie_name(context)))
}

/// The rest of the first cookie that begins with `prefix`.
fn cookie_after<'a>(head: &'a Parts, prefix: &str) -> Option<&'a str> {
    // The cookies of other applications on the host may contain any bytes.
    let cookies =
        head.headers.get_all(COOKIE).iter().flat_map(|line| line.as_bytes().split(|byte| *byte == b';'));
    cookies
        .filter_map(|cookie| str::from_utf8(cookie).ok())
        .find_map(|cookie| cookie.trim().strip_prefix(prefix))
}

fn field(form: &[u8], name: &str) -> String {
    let found = form_urlencoded::parse(form).find(|(key, _)| key == name);
    found.map(|(_, value)| value.into_owned()).unwrap_or_default()
}

/// Where a login leads: to `next` only if that is a page of the console.
fn destination(home: &str, next: &str) -> String {
    let is_page = next.starts_with(home) && next.bytes().all(|byte| byte.is_ascii_graphic());
    if is_page { next } else { home }.to_owned()
}

/// The status and the message for credentials that were not accepted.
fn explain(refusal: &Refusal) -> (StatusCode, String) {
    match refusal {
        Refusal::Access(AccessRefusal::NotAuthenticated { why }) => {
            (StatusCode::UNAUTHORIZED, format!("Login failed: {why}."))
        }
        Refusal::Access(refusal) => (StatusCode::FORBIDDEN, format!("Login failed: {refusal}.")),
        Refusal::StaleMetadata | Refusal::OidcUnavailable => {
            (StatusCode::SERVICE_UNAVAILABLE, format!("Login failed: {refusal}."))
        }
        Refusal::Throttled { .. } => (
            StatusCode::TOO_MANY_REQUESTS,
            "Too many failed logins. Wait a few seconds, and try again.".to_owned(),
        ),
        _ => (
            StatusCode::SERVICE_UNAVAILABLE,
            "The broker has not loaded its users yet. Try again.".to_owned(),
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_login_leads_only_to_a_page_of_the_console() {
        assert_eq!(destination("/ui/", "/ui/topics?q=a%20b"), "/ui/topics?q=a%20b");
        for next in ["", "/metrics", "//example.org/ui/", "https://example.org/ui/", "/uix", "/ui/\r\nX: y"] {
            assert_eq!(destination("/ui/", next), "/ui/", "{next}");
        }
    }
}
