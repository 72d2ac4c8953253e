//! Checks batches that clients send, as far as that needs no partition's state.

use bytes::Bytes;
use caudal_broker_base::refusal::Refusal;
use caudal_broker_node::{Batch, BatchTransaction, Now};
use caudal_broker_runtime::views::partition_view::PartitionView;
use caudal_broker_state::{Quota, TopicConfig};
use caudal_proto::batch::{self, Codec, Header};

use caudal_broker_base::rights::Operation;

use super::append::Transaction;
use super::corrections::Corrections;
use super::key_rules::KeyRules;
use crate::shards::Admitted;
use crate::{RequestContext, limits};

/// Checks a batch as far as that needs no partition's state, and compresses it as its topic wants. Without `corrections`, a
/// largest timestamp that is too small is an error.
///
/// # Errors
/// A missing right, what `check_form`, [`KeyRules`] and `inflate_and_check` refuse, and a batch that readers could not inflate.
pub(crate) async fn admitted(
    context: &RequestContext,
    view: &PartitionView,
    bytes: Bytes,
    corrections: Option<&mut Corrections>,
    transaction: Option<Transaction<'_>>,
) -> Result<Admitted, Refusal> {
    let authorize = |Transaction { id, adds }| {
        Ok::<_, Refusal>(BatchTransaction { id: context.on_transactional_id(Operation::Write, id)?.1, adds })
    };
    let transaction = transaction.map(authorize).transpose()?;
    let Admitted { batch, allowed } = checked(context, view, bytes, corrections).await?;
    // As in Kafka, the id of a request does not matter for a batch that is not transactional.
    let transaction = transaction.filter(|_| batch.header.is_transactional());
    if batch.header.is_transactional() && transaction.is_none() {
        return Err(Refusal::TransactionsUnsupported);
    }
    Ok(Admitted { batch: Batch { transaction, ..batch }, allowed })
}

async fn checked(
    context: &RequestContext,
    view: &PartitionView,
    bytes: Bytes,
    corrections: Option<&mut Corrections>,
) -> Result<Admitted, Refusal> {
    let allowed = context.on_topic(&view.topic)?;
    context.security.charge(&context.caller, Quota::ProduceBytes, bytes.len() as u64);
    let (config, now) = (view.with_config(|config| *config), context.clock.now());
    let batch = match corrections {
        Some(corrections) => {
            fits(view, bytes.len())?;
            let (header, bytes) = corrections.check(context, bytes).await?;
            check_header(view, header, bytes, now)?
        }
        None => check_form(view, bytes, now)?,
    };
    if config.validation.is_enabled() {
        match Box::pin(context.validate_batch(view.id.topic, &batch.bytes)).await {
            Err(rejection @ (Refusal::SchemaViolation { .. } | Refusal::InvalidArgument { .. })) => {
                return Ok(Admitted { batch: unless_repeated(batch, rejection)?, allowed });
            }
            validated => validated?,
        }
    }

    let rules = KeyRules::of(context, view, &config);
    let placed_by = rules.as_ref().and_then(KeyRules::partitioner);
    let rules = rules.filter(KeyRules::needs_keys);
    let hides_keys = rules.is_some() && batch.header.codec() != Ok(Codec::None);
    let checked = if hides_keys || must_inflate(&config, &batch.header) {
        let work = move || {
            let batch = check_keys(rules.as_ref(), batch)?;
            if batch.rejection.is_some() { Ok(batch) } else { inflate_and_check(batch, &config, now) }
        };
        // Boxed, like every rare step here: each batch pays for the size of this future.
        let inflated = Box::pin(context.inflating.run(context.caller.address, work)).await?;
        inflated.and_then(|batch| fits(view, batch.bytes.len()).map(|()| batch))
    } else {
        context.inflating.check(context.caller.address, &batch.bytes).await?;
        check_keys(rules.as_ref(), batch)
    };

    let rejection = checked.as_ref().map_or_else(Some, |batch| batch.rejection.as_deref());
    if let Some(rejection @ Refusal::MisplacedKey { .. }) = rejection {
        context.log_misplaced_key(view.id.topic, rejection);
    }
    Ok(Admitted { batch: Batch { placed_by, ..checked? }, allowed })
}

/// Rejects a batch, or leaves that to its partition, which alone knows whether it repeats one that was valid when it was stored.
fn unless_repeated(batch: Batch, rejection: Refusal) -> Result<Batch, Refusal> {
    if !batch.header.has_producer() {
        return Err(rejection);
    }
    Ok(Batch { rejection: Some(Box::new(rejection)), ..batch })
}

fn check_keys(rules: Option<&KeyRules>, batch: Batch) -> Result<Batch, Refusal> {
    match rules.map_or(Ok(None), |rules| rules.check(&batch.bytes)) {
        Err(rejection @ Refusal::MisplacedKey { .. }) => unless_repeated(batch, rejection),
        checked => checked.map(|marks| Batch { marks, ..batch }),
    }
}

/// Whether the batch must be inflated: the topic checks each record's timestamp, or wants another codec.
fn must_inflate(config: &TopicConfig, header: &Header) -> bool {
    limits_age(config) || config.compression.is_some_and(|codec| header.codec() != Ok(codec))
}

fn limits_age(config: &TopicConfig) -> bool {
    !config.append_time && config.timestamp_before_ms < i64::MAX
}

/// The part that inflates the batch, and would delay other requests on the shard's thread.
fn inflate_and_check(batch: Batch, config: &TopicConfig, now: Now) -> Result<Batch, Refusal> {
    if limits_age(config) {
        let oldest = now.wall_ms.saturating_sub(config.timestamp_before_ms);
        for record in batch::records(&batch.bytes, limits::INFLATE_BYTES_MAX)? {
            let timestamp_ms = record?.timestamp;
            // -1: the record has no timestamp.
            if timestamp_ms < oldest && timestamp_ms != -1 {
                return Err(Refusal::InvalidTimestamp { timestamp_ms, now_ms: now.wall_ms });
            }
        }
    }
    let wanted = config.compression.filter(|codec| batch.header.codec() != Ok(*codec));
    let Some(codec) = wanted else { return Ok(batch) };
    let bytes = batch::recompress(&batch.bytes, codec, limits::INFLATE_BYTES_MAX)?;
    // Compressed records are checked for the first time now that they are inflated.
    let (header, bytes) = batch::check_and_correct(bytes, None)?;
    Ok(Batch { header, bytes, ..batch })
}

/// Checks the size of a batch against its topic's limit.
///
/// # Errors
/// The batch is too large.
pub(crate) fn fits(view: &PartitionView, bytes: usize) -> Result<(), Refusal> {
    let limit = view.with_config(|config| config.max_message_bytes);
    if bytes <= limit {
        return Ok(());
    }
    let (size, limit) = (bytes as u64, limit as u64);
    Err(Refusal::MessageTooLarge { topic: view.topic.to_string(), size, limit })
}

/// Checks size, form, checksum, kind and timestamp.
fn check_form(view: &PartitionView, bytes: Bytes, now: Now) -> Result<Batch, Refusal> {
    fits(view, bytes.len())?;
    check_header(view, batch::check(&bytes)?, bytes, now)
}

/// Checks kind and timestamp.
fn check_header(view: &PartitionView, header: Header, bytes: Bytes, now: Now) -> Result<Batch, Refusal> {
    if header.is_control() {
        return Err(Refusal::TransactionsUnsupported);
    }
    if !view.with_config(|config| config.takes_newest(header.max_timestamp, now.latest_ms)) {
        return Err(Refusal::InvalidTimestamp { timestamp_ms: header.max_timestamp, now_ms: now.wall_ms });
    }
    // The partition copies a small batch when it appends it, but a transaction's first batches may wait long for that.
    let may_wait = header.is_transactional() && bytes.len() < limits::COPY_BELOW_BYTES;
    let bytes = if may_wait { Bytes::copy_from_slice(&bytes) } else { bytes };
    Ok(Batch::new(header, bytes))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use caudal_broker_base::ids::{PartitionId, ShardId, TopicId};
    use caudal_proto::batch::Builder;

    use super::*;

    const NOW: Now = Now::at(1_000_000, 0);

    fn view(max_message_bytes: usize) -> PartitionView {
        view_of(TopicConfig { max_message_bytes, ..TopicConfig::default() })
    }

    fn view_of(config: TopicConfig) -> PartitionView {
        let id = PartitionId { topic: TopicId(uuid::Uuid::from_u128(7)), partition: 0 };
        PartitionView::new(id, "t".into(), Arc::new(config), Arc::default(), (ShardId(0), 1))
    }

    fn of_one_record(timestamp: i64) -> Bytes {
        let mut builder = Builder::new();
        builder.push(timestamp, None, Some(b"x"), std::iter::empty()).unwrap();
        builder.finish(Codec::None, None).unwrap()
    }

    #[test]
    fn a_batch_is_checked_in_order() {
        let bytes = of_one_record(0);
        let size = bytes.len();
        assert_eq!(check_form(&view(size), bytes.clone(), NOW).unwrap().bytes, bytes);
        let too_large =
            Refusal::MessageTooLarge { topic: "t".to_owned(), size: size as u64, limit: size as u64 - 1 };
        assert_eq!(check_form(&view(size - 1), bytes.clone(), NOW).unwrap_err(), too_large);
        assert!(matches!(check_form(&view(size), bytes.slice(1..), NOW), Err(Refusal::Batch(_))));
        assert!(matches!(check_form(&view(size), Bytes::new(), NOW), Err(Refusal::Batch(_))));
    }

    #[test]
    fn a_batch_may_lie_one_hour_ahead_and_not_more() {
        let latest = NOW.wall_ms + limits::TIMESTAMP_AHEAD_MS_DEFAULT;
        assert!(check_form(&view(1000), of_one_record(latest), NOW).is_ok());
        assert_eq!(
            check_form(&view(1000), of_one_record(latest + 1), NOW).unwrap_err(),
            Refusal::InvalidTimestamp { timestamp_ms: latest + 1, now_ms: NOW.wall_ms }
        );
        assert!(check_form(&view(1000), of_one_record(0), NOW).is_ok());
        let far = TopicConfig { timestamp_after_ms: i64::MAX, ..TopicConfig::default() };
        assert!(check_form(&view_of(far), of_one_record(i64::MAX), NOW).is_ok());
        // The leader's time replaces any other.
        let by_leader = TopicConfig { append_time: true, ..TopicConfig::default() };
        assert!(check_form(&view_of(by_leader), of_one_record(i64::MAX), NOW).is_ok());
    }

    #[test]
    fn a_record_may_lie_as_far_back_as_its_topic_says() {
        let config = TopicConfig { timestamp_before_ms: 1000, ..TopicConfig::default() };
        let batch = |timestamps: [i64; 2], codec| {
            let mut builder = Builder::new();
            for timestamp in timestamps {
                builder.push(timestamp, None, Some(&[b'x'; 100]), std::iter::empty()).unwrap();
            }
            let bytes = builder.finish(codec, None).unwrap();
            Batch::new(batch::check(&bytes).unwrap(), bytes)
        };
        let oldest = NOW.wall_ms - 1000;
        for codec in [Codec::None, Codec::Gzip] {
            assert!(must_inflate(&config, &batch([oldest, oldest], codec).header));
            assert!(inflate_and_check(batch([NOW.wall_ms, oldest], codec), &config, NOW).is_ok());
            assert_eq!(
                inflate_and_check(batch([NOW.wall_ms, oldest - 1], codec), &config, NOW).unwrap_err(),
                Refusal::InvalidTimestamp { timestamp_ms: oldest - 1, now_ms: NOW.wall_ms }
            );
        }
        assert!(inflate_and_check(batch([-1, -1], Codec::None), &config, NOW).is_ok(), "without a time");
    }

    #[test]
    fn a_batch_is_compressed_as_its_topic_says() {
        let config = |compression| TopicConfig { compression, ..TopicConfig::default() };
        let mut builder = Builder::new();
        builder.push(1, None, Some(&[b'x'; 1000]), std::iter::empty()).unwrap();
        let bytes = builder.finish(Codec::Gzip, None).unwrap();
        let header = batch::check(&bytes).unwrap();
        assert!(!must_inflate(&config(None), &header) && !must_inflate(&config(Some(Codec::Gzip)), &header));
        assert!(must_inflate(&config(Some(Codec::None)), &header));
        let stored = inflate_and_check(Batch::new(header, bytes), &config(Some(Codec::None)), NOW).unwrap();
        assert_eq!((stored.header.codec(), stored.bytes.len() > 1000), (Ok(Codec::None), true));
    }
}
