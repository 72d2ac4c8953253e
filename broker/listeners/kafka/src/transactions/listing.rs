//! `ListTransactions` and `DescribeTransactions`: the transactional ids that this broker coordinates.

use std::collections::{BTreeMap, BTreeSet};

use bytestring::ByteString;
use caudal_broker_api::groups::unquoted_pattern;
use caudal_broker_api::topics::TopicId;
use caudal_broker_api::transactions::{TransactionDescription, TransactionState};
use caudal_kafka::messages::{describe_transactions, list_transactions};
use caudal_kafka::{ErrorCode, RequestHeader};
use regex::bytes::{Regex, RegexBuilder};

use super::codes::of_coordinator;
use crate::Kafka;
use crate::limits::{GROUP_PATTERN_BYTES_MAX, GROUP_PATTERN_COMPILED_BYTES_MAX};

/// States of Kafka that no transaction has here.
const UNUSED_STATES: [&str; 2] = ["Dead", "PrepareEpochFence"];

/// Lists the ids that pass all filters. An empty or negative filter is not applied.
pub(crate) async fn list(
    kafka: &Kafka,
    header: &RequestHeader,
    request: list_transactions::Request,
) -> list_transactions::Response {
    use list_transactions::{Response, Transaction};
    let rejected = |error_code| Response { error_code, ..Response::default() };
    let pattern = match request.transactional_id_pattern.as_deref().filter(|it| !it.is_empty()).map(compile) {
        Some(None) => return rejected(ErrorCode::INVALID_REGULAR_EXPRESSION),
        pattern => pattern.flatten(),
    };
    let all = match kafka.context.local_transactions().await {
        Ok(all) => all,
        Err(refusal) => return rejected(of_coordinator(&refusal, header.api, header.version)),
    };
    let states: BTreeSet<&str> = request.state_filters.iter().map(|state| &**state).collect();
    let producers: BTreeSet<i64> = request.producer_id_filters.into_iter().collect();
    let (now_ms, duration_ms) = (kafka.context.clock().now().wall_ms, request.duration_filter);
    let (mut response, mut steps) = (Response::default(), kafka.context.steps());
    for TransactionDescription { id, producer, state, started_ms, .. } in all {
        steps.item().await;
        if (states.is_empty() || states.contains(state.name()))
            && (producers.is_empty() || producers.contains(&producer.id))
            && (duration_ms < 0 || started_ms.is_some_and(|started_ms| now_ms - started_ms >= duration_ms))
            && pattern.as_ref().is_none_or(|pattern| pattern.is_match(id.as_bytes()))
        {
            response.transaction_states.push(Transaction {
                transactional_id: (&*id).into(),
                producer_id: producer.id,
                transaction_state: state.name().into(),
            });
        }
    }
    let is_known = |name: &str| {
        UNUSED_STATES.contains(&name) || TransactionState::ALL.iter().any(|it| it.name() == name)
    };
    response.unknown_state_filters =
        states.into_iter().filter(|name| !is_known(name)).map(Into::into).collect();
    response
}

/// A pattern that the whole id must match; `None` if it is invalid or exceeds the limits of a subscription's pattern.
fn compile(pattern: &str) -> Option<Regex> {
    if pattern.len() > GROUP_PATTERN_BYTES_MAX {
        return None;
    }
    let (pattern, limit) = (unquoted_pattern(pattern), GROUP_PATTERN_COMPILED_BYTES_MAX);
    let build = |text: &str| {
        RegexBuilder::new(text).unicode(false).size_limit(limit).dfa_size_limit(limit).build().ok()
    };
    // A pattern that closes the parentheses itself must not pass.
    build(&pattern)?;
    build(&format!(r"\A(?:{pattern})\z"))
}

/// Describes each id once, even if the request repeats it: it may have thousands of partitions.
pub(crate) async fn describe(
    kafka: &Kafka,
    header: &RequestHeader,
    request: describe_transactions::Request,
) -> describe_transactions::Response {
    use describe_transactions::{Response, Transaction};
    let (mut response, mut steps) = (Response::default(), kafka.context.steps());
    for transactional_id in request.transactional_ids.into_iter().collect::<BTreeSet<ByteString>>() {
        steps.item().await;
        let result = match kafka.context.describe_transaction(&transactional_id).await {
            Ok(described) => transaction(kafka, &described),
            Err(refusal) => {
                let error_code = of_coordinator(&refusal, header.api, header.version);
                Transaction { error_code, ..Transaction::default() }
            }
        };
        response.transaction_states.push(Transaction { transactional_id, ..result });
    }
    response
}

fn transaction(kafka: &Kafka, described: &TransactionDescription) -> describe_transactions::Transaction {
    use describe_transactions::{Topic, Transaction};
    let mut topics: BTreeMap<TopicId, Vec<i32>> = BTreeMap::new();
    // `Metadata` hides the topic of groups, so tools could not look it up.
    for participant in described.participants.iter().filter(|it| it.topic != TopicId::GROUPS) {
        topics.entry(participant.topic).or_default().push(participant.partition);
    }
    let named =
        |(id, partitions)| Some(Topic { topic: (&*kafka.context.topic_name(id)?).into(), partitions });
    Transaction {
        transaction_state: described.state.name().into(),
        transaction_timeout_ms: i32::try_from(described.timeout_ms).unwrap_or(i32::MAX),
        transaction_start_time_ms: described.started_ms.unwrap_or(-1),
        producer_id: described.producer.id,
        producer_epoch: described.producer.epoch,
        topics: topics.into_iter().filter_map(named).collect(),
        ..Transaction::default()
    }
}
