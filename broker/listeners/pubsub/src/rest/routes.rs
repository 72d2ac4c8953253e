//! Maps the HTTP method and the path of a REST request to a gRPC method.

use percent_encoding::percent_decode_str;
use tonic::codegen::http::Method;
use tonic::codegen::http::request::Parts;

use crate::dispatch::{IAM, PACKAGE};

pub(super) struct Route {
    /// The path of the gRPC method.
    pub(super) method: String,
    /// The field of the request that takes the resource name.
    pub(super) field: &'static str,
    pub(super) resource: String,
    pub(super) query: String,
}

impl Route {
    pub(super) fn of(head: &Parts) -> Option<Route> {
        let path = percent_decode_str(head.uri.path()).decode_utf8_lossy();
        let (project, within) = path.strip_prefix("/v1/projects/")?.split_once('/')?;
        let (resource, pattern) = match within.split_once('/') {
            Some((collection, rest)) => {
                let (id, action) = rest.split_at(rest.find(['/', ':']).unwrap_or(rest.len()));
                (format!("projects/{project}/{collection}/{id}"), format!("{collection}/*{action}"))
            }
            None => (format!("projects/{project}"), within.to_owned()),
        };
        // Java's HttpURLConnection cannot send PATCH.
        let verb = match head.headers.get("x-http-method-override") {
            Some(verb) if head.method == Method::POST && verb == "PATCH" => "PATCH",
            _ => head.method.as_str(),
        };
        let (method, field) = match pattern.rsplit(':').next() {
            Some(name @ ("getIamPolicy" | "setIamPolicy" | "testIamPermissions")) => {
                (format!("{IAM}{name}"), "")
            }
            _ => method(verb, &pattern).map(|(name, field)| (format!("{PACKAGE}{name}"), field))?,
        };
        Some(Route { method, field, resource, query: head.uri.query().unwrap_or_default().to_owned() })
    }
}

fn method(verb: &str, pattern: &str) -> Option<(&'static str, &'static str)> {
    Some(match (verb, pattern) {
        ("GET", "topics") => ("Publisher/ListTopics", "project"),
        ("PUT", "topics/*") => ("Publisher/CreateTopic", "name"),
        ("GET", "topics/*") => ("Publisher/GetTopic", "topic"),
        ("PATCH", "topics/*") => ("Publisher/UpdateTopic", "topic.name"),
        ("DELETE", "topics/*") => ("Publisher/DeleteTopic", "topic"),
        ("GET", "topics/*/subscriptions") => ("Publisher/ListTopicSubscriptions", "topic"),
        ("GET", "topics/*/snapshots") => ("Publisher/ListTopicSnapshots", "topic"),
        ("POST", "topics/*:publish") => ("Publisher/Publish", "topic"),
        ("GET", "subscriptions") => ("Subscriber/ListSubscriptions", "project"),
        ("PUT", "subscriptions/*") => ("Subscriber/CreateSubscription", "name"),
        ("GET", "subscriptions/*") => ("Subscriber/GetSubscription", "subscription"),
        ("PATCH", "subscriptions/*") => ("Subscriber/UpdateSubscription", "subscription.name"),
        ("DELETE", "subscriptions/*") => ("Subscriber/DeleteSubscription", "subscription"),
        ("POST", "subscriptions/*:pull") => ("Subscriber/Pull", "subscription"),
        ("POST", "subscriptions/*:acknowledge") => ("Subscriber/Acknowledge", "subscription"),
        ("POST", "subscriptions/*:modifyAckDeadline") => ("Subscriber/ModifyAckDeadline", "subscription"),
        ("POST", "subscriptions/*:modifyPushConfig") => ("Subscriber/ModifyPushConfig", "subscription"),
        ("POST", "subscriptions/*:seek") => ("Subscriber/Seek", "subscription"),
        ("POST", "subscriptions/*:detach") => ("Publisher/DetachSubscription", "subscription"),
        ("GET", "snapshots") => ("Subscriber/ListSnapshots", "project"),
        ("PUT", "snapshots/*") => ("Subscriber/CreateSnapshot", "name"),
        ("GET", "snapshots/*") => ("Subscriber/GetSnapshot", "snapshot"),
        ("PATCH", "snapshots/*") => ("Subscriber/UpdateSnapshot", "snapshot.name"),
        ("DELETE", "snapshots/*") => ("Subscriber/DeleteSnapshot", "snapshot"),
        _ if pattern.starts_with("schemas") => ("SchemaService", ""),
        _ => return None,
    })
}
