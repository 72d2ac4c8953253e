//! Transactions, in the versions of old clients and in those of KIP-890.

mod budgets;
mod ends;
mod import;
mod offsets;
mod operators;
mod readers;
mod validation;

use caudal_harness::wait;
use caudal_kafka::ErrorCode;
use caudal_kafka::messages::{describe_transactions, fetch};
use caudal_tests::kafka::client::Client;
use caudal_tests::kafka::transactions::producer::TEMPORARY;
use caudal_tests::kafka::transactions::{COMMITTED, UNCOMMITTED, fetch, values};

/// Waits until the last stable offset is at least `end`, and returns what a reader of committed records then gets.
async fn read_committed(client: &mut Client, partition: i32, end: i64) -> Vec<String> {
    wait::until_async("the last stable offset advances", async || {
        wait::that(fetch(client, partition, COMMITTED).await.last_stable_offset, |offset| *offset >= end)?;
        let result = fetch(client, partition, COMMITTED).await;
        wait::equal(result.error_code, ErrorCode::NONE)?;
        Ok(values(&result))
    })
    .await
}

async fn describe(client: &mut Client, id: &str) -> describe_transactions::Transaction {
    let request = describe_transactions::Request { transactional_ids: vec![id.into()] };
    let is_final = |response: &describe_transactions::Response| {
        !TEMPORARY.contains(&response.transaction_states[0].error_code)
    };
    client.ask_until("the coordinator is available", 0, &request, is_final).await.transaction_states.remove(0)
}

/// Waits until all markers of a transaction are written, and returns its state.
async fn completed(client: &mut Client, id: &str) -> String {
    wait::until_async("the transaction is complete", async || {
        let described = describe(client, id).await;
        assert_eq!(described.error_code, ErrorCode::NONE);
        wait::that(described.transaction_state.to_string(), |state| state.starts_with("Complete"))
    })
    .await
}
