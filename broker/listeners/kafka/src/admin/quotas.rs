//! `DescribeClientQuotas` and `AlterClientQuotas`: the byte rates of users. Client ids and addresses have no quotas.

use std::sync::Arc;

use caudal_broker_api::RequestContext;
use caudal_broker_api::access::{Access, Quota, User};
use caudal_broker_api::errors::{AccessRefusal, Failed, Refusal, invalid};
use caudal_kafka::RequestHeader;
use caudal_kafka::messages::alter_client_quotas as alter;
use caudal_kafka::messages::describe_client_quotas::{Entity, Entry, Request, Response, Value};
use caudal_proto::v1;

use super::outcome;
use crate::Kafka;

const USER: &str = "user";
const PRODUCED: &str = "producer_byte_rate";
const FETCHED: &str = "consumer_byte_rate";
/// How a filter matches names.
const EXACT: i8 = 0;
const ANY: i8 = 2;

/// A broker without a key answers with an empty list, as Kafka does where no quota is set.
pub(crate) async fn describe(kafka: &Kafka, _: &RequestHeader, request: Request) -> Response {
    let is_wanted = |user: &User| match &request.components[..] {
        [] => !request.strict,
        [of] if of.entity_type == USER => {
            of.match_type == ANY || (of.match_type == EXACT && of.r#match.as_deref() == Some(&user.name))
        }
        _ => false,
    };
    let entries = |access: Arc<Access>| {
        access.users().filter(|user| is_wanted(user)).filter_map(|user| entry(user)).collect()
    };
    let (entries, error_code, error_message) = outcome(match kafka.context.users_and_acls() {
        Err(Refusal::Access(AccessRefusal::SecurityDisabled)) => Ok(Vec::new()),
        access => access.map(entries),
    });
    Response { entries: Some(entries), error_code, error_message, ..Response::default() }
}

fn entry(user: &User) -> Option<Entry> {
    let value = |(key, quota): (&str, Quota)| {
        Some(Value { key: key.into(), value: *user.quotas.get(&quota)? as f64 })
    };
    let values: Vec<_> = [(PRODUCED, Quota::ProduceBytes), (FETCHED, Quota::FetchBytes)]
        .into_iter()
        .filter_map(value)
        .collect();
    let entity = vec![Entity { entity_type: USER.into(), entity_name: Some((&*user.name).into()) }];
    (!values.is_empty()).then_some(Entry { entity, values })
}

pub(crate) async fn alter(kafka: &Kafka, _: &RequestHeader, request: alter::Request) -> alter::Response {
    let mut entries = Vec::with_capacity(request.entries.len());
    for entry in request.entries {
        let ((), error_code, error_message) =
            outcome(alter_one(&kafka.context, &entry, request.validate_only).await);
        entries.push(alter::EntryResult { error_code, error_message, entity: entry.entity });
        kafka.context.end_step().await;
    }
    alter::Response { entries, ..Default::default() }
}

async fn alter_one(
    context: &RequestContext,
    entry: &alter::Entry,
    validate_only: bool,
) -> Result<(), Failed> {
    let access = context.users_and_acls()?;
    let name = match &entry.entity[..] {
        [Entity { entity_type, entity_name: Some(name) }] if entity_type == USER => name.to_string(),
        _ => return Err(invalid("entity", "quotas can be set only for a named user").into()),
    };
    access.named(&name).map_err(Refusal::from)?;
    let mut change = v1::UserChange::default();
    for op in &entry.ops {
        let limit = if op.remove { 0 } else { op.value as u64 };
        match &*op.key {
            _ if limit == 0 && !op.remove => {
                return Err(invalid("value", "a rate must be at least 1").into());
            }
            PRODUCED => change.produce_bytes_per_second = Some(limit),
            FETCHED => change.fetch_bytes_per_second = Some(limit),
            _ => {
                return Err(invalid(
                    "key",
                    format!("expected {PRODUCED} or {FETCHED}; `caudal user alter` sets the other quotas"),
                )
                .into());
            }
        }
    }
    if !validate_only {
        context.alter_user(v1::AlterUserRequest { name, change: Some(change) }).await?;
    }
    Ok(())
}
