//! Unfinished transactions.

use std::fmt;

use caudal_broker_node::ShardStats;

use super::{Writer, f};

pub(super) fn write(stats: &[ShardStats], now_ms: i64, writer: &mut Writer<'_>) -> fmt::Result {
    let unfinished: u64 = stats.iter().map(|shard| shard.unfinished_transactions).sum();
    let oldest = stats.iter().filter_map(|shard| shard.oldest_transaction_ms).min();
    let age_ms = oldest.map_or(0, |started_ms| now_ms.saturating_sub(started_ms).max(0));
    writer.one(&f::UNFINISHED_TRANSACTIONS, unfinished as f64)?;
    writer.one(&f::OLDEST_TRANSACTION, age_ms as f64 / 1e3)
}
