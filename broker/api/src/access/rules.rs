//! Converts ACLs from and to gRPC messages.

use std::net::IpAddr;

use caudal_broker_base::refusal::Refusal;
use caudal_broker_base::rights::{Operation, ResourceType, Right};
use caudal_broker_state::{EVERY, Rule};
use caudal_proto::v1;

use crate::errors::{invalid, shown};

/// # Errors
/// The operation, the type of resource or the host is none.
pub fn parse(rule: &v1::AccessRule) -> Result<Rule, Refusal> {
    let allowing = Rule::allowing(&rule.user, right(rule.operation, rule.resource_type, &rule.name)?);
    Ok(Rule { prefixed: rule.prefixed, deny: rule.deny, host: host(&rule.host)?, ..allowing })
}

pub fn message(rule: &Rule) -> v1::AccessRule {
    v1::AccessRule {
        user: rule.user.to_string(),
        resource_type: rule.resource as i32,
        name: rule.name.to_string(),
        prefixed: rule.prefixed,
        operation: rule.operation as i32,
        deny: rule.deny,
        host: rule.host.map_or(String::new(), |host| host.to_string()),
    }
}

/// `None` for every address.
///
/// # Errors
/// It is no IP address.
pub fn host(text: &str) -> Result<Option<IpAddr>, Refusal> {
    if ["", EVERY].contains(&text) {
        return Ok(None);
    }
    let why = |_| {
        invalid(
            "host",
            format!("{:?} is not an IP address; ACLs do not support host names or ranges", shown(text)),
        )
    };
    Ok(Some(text.parse::<IpAddr>().map_err(why)?.to_canonical()))
}

pub(crate) fn right(operation: i32, resource: i32, name: &str) -> Result<Right<'_>, Refusal> {
    let unknown = |field, number| invalid(field, format!("{number} is not a valid value in an ACL"));
    Ok(Right {
        operation: Operation::of_number(operation).ok_or_else(|| unknown("operation", operation))?,
        resource: ResourceType::of_number(resource).ok_or_else(|| unknown("resource_type", resource))?,
        name,
    })
}
