//! The table of endpoints.

use caudal_broker_api::errors::shown;
use caudal_broker_api::listener::{Method, Task};
use hyper::http::request::Parts;
use percent_encoding::percent_decode_str;

use crate::call::Call;
use crate::error::{Error, Result};
use crate::{schemas, settings, subjects};

pub(crate) const SERVICE: &str = "Registry";

/// How a request is counted, in the order of [`methods`].
#[derive(Clone, Copy)]
pub(crate) enum Kind {
    Read,
    Register,
    Check,
    Delete,
    Configure,
    Other,
}

pub fn methods() -> Vec<Method> {
    let method =
        |name| Method { service: SERVICE.to_owned(), name: format!("registry.{name}"), is_stream: false };
    ["Read", "Register", "Check", "Delete", "Configure", "other"].map(method).into()
}

pub(crate) struct Route {
    method: &'static str,
    /// `*` is a parameter.
    path: &'static str,
    pub(crate) kind: Kind,
    pub(crate) serve: fn(Call) -> Task<Result<String>>,
}

macro_rules! routes {
    ($($method:ident $path:literal $kind:ident $serve:path;)*) => {
        &[$(Route { method: stringify!($method), path: $path, kind: Kind::$kind, serve: |call| Box::pin($serve(call)) }),*]
    };
}

const ROUTES: &[Route] = routes! {
    GET "/" Read schemas::root;
    GET "/contexts" Read schemas::contexts;
    GET "/schemas" Read schemas::list;
    GET "/schemas/types" Read schemas::types;
    GET "/schemas/ids/*" Read schemas::by_id;
    GET "/schemas/ids/*/schema" Read schemas::text_by_id;
    GET "/schemas/ids/*/subjects" Read schemas::subjects;
    GET "/schemas/ids/*/versions" Read schemas::versions;
    GET "/schemas/guids/*" Read schemas::by_guid;
    GET "/subjects" Read subjects::list;
    POST "/subjects/*" Read subjects::lookup;
    DELETE "/subjects/*" Delete subjects::delete;
    GET "/subjects/*/metadata" Read subjects::by_metadata;
    GET "/subjects/*/versions" Read subjects::versions;
    POST "/subjects/*/versions" Register subjects::register;
    GET "/subjects/*/versions/*" Read subjects::version;
    DELETE "/subjects/*/versions/*" Delete subjects::delete;
    GET "/subjects/*/versions/*/schema" Read subjects::text;
    GET "/subjects/*/versions/*/referencedby" Read subjects::referenced_by;
    POST "/compatibility/subjects/*/versions" Check subjects::check;
    POST "/compatibility/subjects/*/versions/*" Check subjects::check;
    GET "/config" Read settings::config;
    PUT "/config" Configure settings::set_config;
    DELETE "/config" Configure settings::clear_config;
    GET "/config/*" Read settings::config;
    PUT "/config/*" Configure settings::set_config;
    DELETE "/config/*" Configure settings::clear_config;
    GET "/mode" Read settings::mode;
    PUT "/mode" Configure settings::set_mode;
    DELETE "/mode" Configure settings::clear_mode;
    GET "/mode/*" Read settings::mode;
    PUT "/mode/*" Configure settings::set_mode;
    DELETE "/mode/*" Configure settings::clear_mode;
};

fn segments(path: &str) -> std::str::Split<'_, char> {
    path.trim_matches('/').split('/')
}

/// The route of a request, and the decoded parameters in its path. Clients probe for features, and expect 404 for a missing one.
pub(crate) fn find(head: &Parts) -> Result<(&'static Route, Vec<String>)> {
    let path = head.uri.path();
    let has_path = |route: &&Route| {
        let mut rest = segments(path);
        segments(route.path).all(|wanted| rest.next().is_some_and(|it| wanted == "*" || wanted == it))
            && rest.next().is_none()
    };
    let Some(route) = ROUTES.iter().filter(has_path).find(|route| head.method == route.method) else {
        let status = if ROUTES.iter().any(|route| has_path(&route)) { 405 } else { 404 };
        let request = shown(&format!("{} {path}", head.method));
        return Err(Error::new(status, format!("the schema registry does not support {request}")));
    };
    let decode = |(_, text)| match percent_decode_str(text).decode_utf8() {
        Ok(text) => Ok(text.into_owned()),
        Err(_) => Err(Error::new(400, "the path is not valid UTF-8")),
    };
    let parameters = segments(route.path).zip(segments(path)).filter(|(wanted, _)| *wanted == "*");
    Ok((route, parameters.map(decode).collect::<Result<_>>()?))
}
