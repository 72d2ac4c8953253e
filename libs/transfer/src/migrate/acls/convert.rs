//! Converts one of Kafka's ACLs, or decides what its loss means. A grant is converted only if it applies to no more requests than in
//! Kafka, and a denial only if it applies to no fewer.

use std::net::IpAddr;

use caudal_client::administration::access::{Operation, Resource, Rule};
use caudal_transfer_kafka::Acl;

use crate::access::EVERY_USER;
use crate::migrate::limits::ACL_NAME_BYTES;

const LITERAL: i8 = 3;
const PREFIXED: i8 = 4;
const DENY: i8 = 2;
const ALLOW: i8 = 3;
const CLUSTER_NAME: &str = "kafka-cluster";

/// Why an ACL is not copied.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Omitted {
    /// It could never apply to a request in Caudal.
    Irrelevant(&'static str),
    /// It may apply, but Caudal cannot express it.
    Unsupported(&'static str),
}

use Omitted::{Irrelevant, Unsupported};

/// Anything that is not known to be a grant counts as a denial.
pub(super) fn is_denial(acl: &Acl) -> bool {
    acl.permission_type != ALLOW
}

pub(super) fn convert(acl: &Acl) -> Result<Rule, Omitted> {
    let resource = resource(acl).ok_or(Irrelevant("Caudal has no such type of resource"))?;
    let operation = operation(acl).ok_or(Irrelevant("Caudal has no such operation"))?;
    if ![LITERAL, PREFIXED].contains(&acl.pattern_type) || ![ALLOW, DENY].contains(&acl.permission_type) {
        return Err(Unsupported("its pattern type or permission type is unknown"));
    }
    let name = name(acl, resource)?;
    let mut rule = Rule::allow(user(acl)?, operation, resource, name);
    rule.prefixed = acl.pattern_type == PREFIXED && resource != Resource::Cluster;
    (rule.deny, rule.host) = (is_denial(acl), host(acl)?);
    Ok(rule)
}

fn resource(acl: &Acl) -> Option<Resource> {
    let all = [Resource::Topic, Resource::Group, Resource::Cluster, Resource::TransactionalId];
    all.into_iter().find(|resource| *resource as i8 == acl.resource_type)
}

fn operation(acl: &Acl) -> Option<Operation> {
    Operation::every().find(|operation| *operation as i8 == acl.operation)
}

fn is_storable(name: &str) -> bool {
    (1..=ACL_NAME_BYTES).contains(&name.len()) && !name.contains(char::is_control)
}

fn name(acl: &Acl, resource: Resource) -> Result<&str, Omitted> {
    let (name, is_prefix) = (acl.resource_name.as_str(), acl.pattern_type == PREFIXED);
    let is_all = name == "*" && !is_prefix;
    let is_topic_name =
        is_storable(name) && name.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c));
    match resource {
        Resource::Cluster
            if is_all || name == CLUSTER_NAME || (is_prefix && CLUSTER_NAME.starts_with(name)) =>
        {
            Ok("")
        }
        Resource::Cluster => Err(Irrelevant("it does not name the cluster")),
        _ if is_all => Ok(name),
        Resource::Topic if !is_topic_name && !name.is_empty() => {
            Err(Irrelevant("no topic can have such a name"))
        }
        Resource::Topic if name == "__audit" && !is_denial(acl) => {
            Err(Unsupported("it would open Caudal's audit log"))
        }
        _ if name == "*" || !is_storable(name) => {
            Err(Unsupported("Caudal does not accept this resource name"))
        }
        _ => Ok(name),
    }
}

fn user(acl: &Acl) -> Result<&str, Omitted> {
    match acl.principal.strip_prefix("User:") {
        None => Err(Unsupported("Caudal has only principals of the type User")),
        Some("ANONYMOUS") if is_denial(acl) => Err(Irrelevant("clients without a login have no permissions")),
        Some("ANONYMOUS") => Err(Unsupported("every client must log in")),
        Some(name)
            if is_storable(name) && !name.contains(':') && !name.starts_with('(') && name.trim() == name =>
        {
            Ok(name)
        }
        Some(_) => Err(Unsupported("Caudal does not accept this user name")),
    }
}

/// Kafka compares the host as text with Java's spelling of the client's address, and Caudal compares addresses.
fn host(acl: &Acl) -> Result<Option<String>, Omitted> {
    if acl.host == EVERY_USER {
        return Ok(None);
    }
    let address =
        acl.host.parse::<IpAddr>().map_err(|_| Unsupported("its host is not one IP address"))?.to_canonical();
    let in_java = match address {
        IpAddr::V4(address) => address.to_string(),
        IpAddr::V6(address) => address.segments().map(|segment| format!("{segment:x}")).join(":"),
    };
    if in_java != acl.host && !is_denial(acl) {
        return Err(Unsupported("Kafka does not match an address in this spelling"));
    }
    Ok(Some(address.to_string()))
}

/// An ACL in words, whatever its numbers are.
pub(super) fn describe(acl: &Acl) -> String {
    let operation =
        operation(acl).map_or_else(|| format!("operation {}", acl.operation), |it| it.name().to_owned());
    let resource = resource(acl)
        .map_or_else(|| format!("resource type {}", acl.resource_type), |it| it.name().to_owned());
    let effect = if is_denial(acl) { "deny" } else { "allow" };
    let prefix = if acl.pattern_type == PREFIXED { " prefix" } else { "" };
    let host = if acl.host == "*" { String::new() } else { format!(" from {:?}", acl.host) };
    format!("{effect} {:?} {operation} on {resource}{prefix} {:?}{host}", acl.principal, acl.resource_name)
}

/// Whether a name is a subject as Java spells it (RFC 2253). Kafka compares text, so no certificate matches another spelling.
pub(super) fn is_java_subject(name: &str) -> bool {
    const KEYS: [&str; 9] = ["CN", "OU", "O", "C", "L", "ST", "DC", "UID", "STREET"];
    let is_oid =
        |key: &str| key.contains('.') && key.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.');
    let unescaped = [r"\\", r"\,", r"\+", r"\ ", "\\\""]
        .iter()
        .fold(name.to_owned(), |text, escape| text.replace(escape, "_"));
    unescaped.split([',', '+']).all(|attribute| {
        let Some((key, value)) = attribute.split_once('=') else { return false };
        (KEYS.contains(&key) || is_oid(key)) && value.trim() == value && !value.contains('"')
    })
}
