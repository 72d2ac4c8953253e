//! `DescribeAcls`, `CreateAcls`, `DeleteAcls`: the rules that `caudal access` shows and changes too.

use std::collections::BTreeMap;

use bytestring::ByteString;
use caudal_broker_api::RequestContext;
use caudal_broker_api::access::{EVERY, ResourceType, Rule, parse_host, parse_rule, rule_message};
use caudal_broker_api::errors::{Failed, Refusal, invalid};
use caudal_kafka::RequestHeader;
use caudal_kafka::messages::delete_acls::Filter;
use caudal_kafka::messages::{create_acls, delete_acls, describe_acls};
use caudal_proto::v1;

use super::outcome;
use crate::Kafka;
use crate::limits::RULES_PER_REQUEST_MAX;

/// In a filter, for each of its numbers.
const ANY: i8 = 1;
/// Types of patterns. A filter with the first one finds all rules that apply to a name.
const MATCH: i8 = 2;
const LITERAL: i8 = 3;
const PREFIXED: i8 = 4;
const DENY: i8 = 2;
const ALLOW: i8 = 3;
const CLUSTER_NAME: &str = "kafka-cluster";
const USER: &str = "User:";

pub(crate) async fn describe(
    kafka: &Kafka,
    _: &RequestHeader,
    request: describe_acls::Request,
) -> describe_acls::Response {
    let filter = Filter {
        resource_type_filter: request.resource_type_filter,
        resource_name_filter: request.resource_name_filter,
        pattern_type_filter: request.pattern_type_filter,
        principal_filter: request.principal_filter,
        host_filter: request.host_filter,
        operation: request.operation,
        permission_type: request.permission_type,
    };
    let (found, error_code, error_message) = outcome(matching(&kafka.context, &filter));
    let mut resources: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for acl in found.iter().map(acl) {
        let delete_acls::Acl { principal, host, operation, permission_type, .. } = acl;
        let of = resources.entry((acl.resource_type, acl.resource_name, acl.pattern_type)).or_default();
        of.push(describe_acls::Acl { principal, host, operation, permission_type });
    }
    let resource = |((resource_type, resource_name, pattern_type), acls)| describe_acls::Resource {
        resource_type,
        resource_name,
        pattern_type,
        acls,
    };
    describe_acls::Response {
        error_code,
        error_message,
        resources: resources.into_iter().map(resource).collect(),
        ..Default::default()
    }
}

/// Each rule is refused on its own; the others are added together.
pub(crate) async fn create(
    kafka: &Kafka,
    _: &RequestHeader,
    request: create_acls::Request,
) -> create_acls::Response {
    let (context, mut results) = (&kafka.context, Vec::new());
    let access = context.users_and_acls();
    for some in request.creations.chunks(RULES_PER_REQUEST_MAX) {
        let valid = |acl| {
            let (access, rule) = (access.clone()?, rule(acl)?);
            access.check_rule(&rule).map(|()| rule_message(&rule))
        };
        let checked: Vec<Result<_, Refusal>> = some.iter().map(valid).collect();
        let add: Vec<_> = checked.iter().flatten().cloned().collect();
        let added = outcome(alter(context, Vec::new(), add).await);
        results.extend(checked.into_iter().map(|checked| {
            let ((), error_code, error_message) =
                if checked.is_ok() { added.clone() } else { outcome(checked.map(drop)) };
            create_acls::AclResult { error_code, error_message }
        }));
        kafka.context.end_step().await;
    }
    create_acls::Response { results, ..Default::default() }
}

pub(crate) async fn delete(
    kafka: &Kafka,
    _: &RequestHeader,
    request: delete_acls::Request,
) -> delete_acls::Response {
    let mut filter_results = Vec::new();
    for filter in &request.filters {
        let (matching_acls, error_code, error_message) = outcome(deleted(&kafka.context, filter).await);
        filter_results.push(delete_acls::FilterResult { error_code, error_message, matching_acls });
        kafka.context.end_step().await;
    }
    delete_acls::Response { filter_results, ..Default::default() }
}

async fn deleted(context: &RequestContext, filter: &Filter) -> Result<Vec<delete_acls::Acl>, Failed> {
    let mut found = matching(context, filter)?;
    // Denials go last: between two commands nothing is allowed that is not allowed before or after.
    found.sort_by_key(|rule| rule.deny);
    for some in found.chunks(RULES_PER_REQUEST_MAX) {
        alter(context, some.iter().map(rule_message).collect(), Vec::new()).await?;
    }
    Ok(found.iter().map(acl).collect())
}

async fn alter(
    context: &RequestContext,
    remove: Vec<v1::AccessRule>,
    add: Vec<v1::AccessRule>,
) -> Result<(), Failed> {
    if remove.is_empty() && add.is_empty() {
        return Ok(());
    }
    context.alter_rules(v1::AlterRulesRequest { remove, add }).await.map(drop)
}

fn matching(context: &RequestContext, filter: &Filter) -> Result<Vec<Rule>, Refusal> {
    let access = context.users_and_acls()?;
    // No ACL has a host that is not an address.
    let Ok(host) = filter.host_filter.as_deref().map(parse_host).transpose() else { return Ok(Vec::new()) };
    let is = |wanted: i8, number: i8| wanted == ANY || wanted == number;
    let is_wanted = |rule: &&Rule| {
        let (name, pattern, permission) = in_kafkas_words(rule);
        let is_match = filter.pattern_type_filter == MATCH;
        is(filter.resource_type_filter, rule.resource as i8)
            && is(filter.operation, rule.operation as i8)
            && is(filter.permission_type, permission)
            && (is_match || is(filter.pattern_type_filter, pattern))
            && filter
                .resource_name_filter
                .as_deref()
                .is_none_or(|wanted| wanted == name || (is_match && rule.covers(wanted)))
            && filter
                .principal_filter
                .as_deref()
                .is_none_or(|wanted| wanted.strip_prefix(USER) == Some(&rule.user))
            && host.is_none_or(|host| host == rule.host)
    };
    Ok(access.rules().all().filter(is_wanted).cloned().collect())
}

/// The name of a rule's resource, the type of its pattern, and its permission.
fn in_kafkas_words(rule: &Rule) -> (&str, i8, i8) {
    let name = if rule.resource == ResourceType::Cluster { CLUSTER_NAME } else { &rule.name };
    (name, if rule.prefixed { PREFIXED } else { LITERAL }, if rule.deny { DENY } else { ALLOW })
}

fn acl(rule: &Rule) -> delete_acls::Acl {
    let (name, pattern_type, permission_type) = in_kafkas_words(rule);
    delete_acls::Acl {
        resource_type: rule.resource as i8,
        resource_name: name.into(),
        pattern_type,
        principal: format!("{USER}{}", rule.user).into(),
        host: rule.host.map_or(ByteString::from_static(EVERY), |host| host.to_string().into()),
        operation: rule.operation as i8,
        permission_type,
        ..Default::default()
    }
}

fn rule(acl: &create_acls::Acl) -> Result<Rule, Refusal> {
    if ![LITERAL, PREFIXED].contains(&acl.resource_pattern_type)
        || ![ALLOW, DENY].contains(&acl.permission_type)
    {
        return Err(invalid(
            "creations",
            "the pattern type must be LITERAL or PREFIXED, and the permission type ALLOW or DENY",
        ));
    }
    let user = acl.principal.strip_prefix(USER).ok_or_else(|| invalid("principal", "expected User:NAME"))?;
    let is_cluster = acl.resource_type == ResourceType::Cluster as i8 && acl.resource_name == CLUSTER_NAME;
    parse_rule(&v1::AccessRule {
        user: user.to_owned(),
        resource_type: acl.resource_type.into(),
        name: if is_cluster { String::new() } else { acl.resource_name.to_string() },
        prefixed: acl.resource_pattern_type == PREFIXED,
        operation: acl.operation.into(),
        deny: acl.permission_type == DENY,
        host: acl.host.to_string(),
    })
}
