//! Ids of idempotent producers.

use caudal_broker_base::ids::PartitionId;
use caudal_broker_base::refusal::Refusal;
use caudal_broker_state::{Reply, Request};
use caudal_proto::{methods, v1};

use crate::RequestContext;
use crate::errors::{Failed, mismatched_reply};
use crate::remote::decode;

impl RequestContext {
    /// Gives a producer a new id and epoch, or the next epoch of the id that it has.
    ///
    /// # Errors
    /// The producer is fenced, no broker decides at the moment, or the leader's answer is lost.
    pub async fn init_producer(&self, continue_from: Option<(i64, i16)>) -> Result<(i64, i16), Failed> {
        let allowed = self.on_producer()?;
        let (producer_id, producer_epoch) = continue_from.map(|(id, epoch)| (id, i32::from(epoch))).unzip();
        let mut call = methods::INIT_PRODUCER.call(v1::InitProducerRequest { producer_id, producer_epoch });
        // An unused id does no harm.
        call.is_repeatable = continue_from.is_none();
        if let Some(response) = self.forward_call(PartitionId::CONTROL, call).await? {
            let told: v1::InitProducerResponse = decode(response)?;
            let epoch = i16::try_from(told.producer_epoch);
            let why =
                |_| Refusal::Internal { why: format!("invalid producer epoch {}", told.producer_epoch) };
            return Ok((told.producer_id, epoch.map_err(why)?));
        }
        match self.shards.with(allowed).control(Request::InitProducer { continue_from }).await? {
            Reply::InitProducer(given) => Ok(given?),
            _ => Err(mismatched_reply().into()),
        }
    }
}
