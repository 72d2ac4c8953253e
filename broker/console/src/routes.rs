//! The table of routes, and the choice of a handler.

use std::pin::Pin;
use std::sync::Arc;

use bytes::Bytes;
use caudal_broker_api::RequestContext;
use caudal_broker_api::access::Needs;
use http::{Method, Request, StatusCode};

use crate::call::Call;
use crate::reply::{Failure, Outcome, Reply};
use crate::url::Parameters;
use crate::{Console, changes, pages};

/// A method and a path that the console responds to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Route {
    /// `GET` or `POST`.
    pub method: Method,
    /// The path below the prefix. `{topic}` stands for the name of a topic.
    pub path: &'static str,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// Only reads.
    Page,
    /// `GET` shows a form, and `POST` submits it. Both are rejected in read-only mode.
    Change,
}

type Handler = for<'a> fn(&'a Call) -> Pin<Box<dyn Future<Output = Outcome> + Send + 'a>>;

macro_rules! table {
    ($($kind:ident $path:literal => $handler:path,)*) => {
        &[$((Kind::$kind, $path, |call| Box::pin($handler(call))),)*]
    };
}

const TABLE: &[(Kind, &str, Handler)] = table! {
    Page "/" => pages::overview::page,
    Page "/topics" => pages::topics::page,
    Page "/topics/{topic}" => pages::records::list::page,
    Page "/topics/{topic}/tail" => pages::records::tail::poll,
    Page "/topics/{topic}/download" => pages::records::download::file,
    Page "/topics/{topic}/key" => pages::records::history::page,
    Page "/topics/{topic}/record" => pages::records::single::page,
    Page "/topics/{topic}/record/download" => pages::records::single::download,
    Page "/topics/{topic}/partitions" => pages::topic::partitions,
    Page "/topics/{topic}/groups" => pages::topic::groups,
    Page "/topics/{topic}/queues" => pages::queues::of_topic,
    Page "/topics/{topic}/settings" => pages::settings::page,
    Page "/groups" => pages::groups::page,
    Page "/group" => pages::group::page,
    Page "/queues" => pages::queues::page,
    Page "/queue" => pages::queue::page,
    Page "/queue/waiting" => pages::waiting::page,
    Page "/queue/dead-letters" => pages::dead_letters::page,
    Page "/webhooks" => pages::webhooks::page,
    Page "/schemas" => pages::schemas::list,
    Page "/schema" => pages::schemas::single,
    Page "/transactions" => pages::transactions::list,
    Page "/transaction" => pages::transactions::single,
    Page "/users" => pages::security::users,
    Page "/acls" => pages::security::acls,
    Page "/audit" => pages::audit::page,
    Change "/create-topic" => changes::create::handle,
    Change "/create-queue" => changes::create_queue::handle,
    Change "/schema/register" => changes::register::handle,
    Change "/topics/{topic}/produce" => changes::produce::handle,
    Change "/topics/{topic}/alter" => changes::alter::setting,
    Change "/topics/{topic}/add-partitions" => changes::alter::partitions,
    Change "/topics/{topic}/trim" => changes::trim::handle,
    Change "/topics/{topic}/delete" => changes::delete::topic,
    Change "/group/seek" => changes::seek::handle,
    Change "/group/delete" => changes::delete::group,
    Change "/queue/seek" => changes::queue::seek,
    Change "/queue/redrive" => changes::redrive::retry,
    Change "/queue/discard" => changes::redrive::discard,
    Change "/queue/delete" => changes::queue::delete,
    Change "/transaction/abort" => changes::delete::transaction,
};

/// Every route except those of the assets.
pub fn routes() -> impl Iterator<Item = Route> {
    TABLE.iter().flat_map(|(kind, path, _)| {
        let post = (*kind == Kind::Change).then_some(Method::POST);
        [Method::GET].into_iter().chain(post).map(|method| Route { method, path })
    })
}

/// The topic in `path` if it matches the pattern; empty if the pattern has no topic.
fn matches<'a>(pattern: &str, path: &'a str) -> Option<&'a str> {
    match pattern.split_once("{topic}") {
        None => (pattern == path).then_some(""),
        Some((before, after)) => {
            let topic = path.strip_prefix(before)?.strip_suffix(after)?;
            (!topic.is_empty() && !topic.contains('/')).then_some(topic)
        }
    }
}

pub(crate) async fn dispatch(
    console: &Console,
    context: &RequestContext,
    request: &Request<Bytes>,
) -> Outcome {
    let not_found = || Failure::new(StatusCode::NOT_FOUND, "the console has no page at this address");
    let path = request.uri().path().strip_prefix(&console.options.prefix).ok_or_else(not_found)?;
    let path = Some(path.trim_end_matches('/')).filter(|path| !path.is_empty()).unwrap_or("/");
    let found =
        TABLE.iter().find_map(|(kind, pattern, handler)| Some((*kind, matches(pattern, path)?, handler)));
    let (kind, topic, handler) = found.ok_or_else(not_found)?;
    let is_post = match (kind, request.method()) {
        (_, &Method::GET | &Method::HEAD) => false,
        (Kind::Change, &Method::POST) => true,
        (Kind::Change, _) => return Ok(Reply::WrongMethod("GET, POST")),
        (Kind::Page, _) => return Ok(Reply::WrongMethod("GET")),
    };
    if kind == Kind::Change && console.options.read_only {
        let message = "this console is read-only: use the caudal command, or set console.mode=full";
        return Err(Failure::new(StatusCode::FORBIDDEN, message));
    }
    let form = if is_post { &request.body()[..] } else { &[] };
    let call = Call {
        options: Arc::clone(&console.options),
        turns: Arc::clone(&console.turns),
        parameters: Parameters::parse(request.uri().query().unwrap_or_default(), form)?,
        topic: topic.to_owned(),
        is_post,
        context: context.needing(Needs::Login),
    };
    handler(&call).await
}

#[test]
fn each_path_matches_only_its_own_route() {
    for (_, own, _) in TABLE {
        // A topic may be named like a page.
        let path = own.replace("{topic}", "settings");
        let matching = TABLE.iter().filter(|(_, pattern, _)| matches(pattern, &path).is_some());
        assert_eq!(matching.map(|(_, pattern, _)| pattern).collect::<Vec<_>>(), [own]);
    }
}
