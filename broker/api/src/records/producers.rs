//! Ids of idempotent producers.

use caudal_proto::v1;

use super::forward::{self, Failed, ForwardHeaders, answered};
use super::{RequestContext, mismatched_reply};
use crate::refusal::Refusal;
use crate::state::{Reply, Request};

/// Gives a producer a new id and epoch, or the next epoch of the id that it has.
///
/// # Errors
/// The producer is fenced, no broker decides at the moment, or the leader's answer is lost.
pub async fn init(
    context: &RequestContext,
    headers: ForwardHeaders,
    continue_from: Option<(i64, i16)>,
) -> Result<(i64, i16), Failed> {
    let allowed = context.on_producer()?;
    if let Some(leader) = context.decider_elsewhere(&headers)? {
        let (producer_id, producer_epoch) = continue_from.map(|(id, epoch)| (id, i32::from(epoch))).unzip();
        let asked = v1::InitProducerRequest { producer_id, producer_epoch };
        let told = answered(forward::produce(leader).init_producer(headers.on(asked))).await?;
        let epoch = i16::try_from(told.producer_epoch);
        let why = |_| Refusal::Internal { why: format!("epoch {} is none", told.producer_epoch) };
        return Ok((told.producer_id, epoch.map_err(why)?));
    }
    match context.shards.with(allowed).control(Request::InitProducer { continue_from }).await? {
        Reply::InitProducer(given) => Ok(given?),
        _ => Err(mismatched_reply().into()),
    }
}
