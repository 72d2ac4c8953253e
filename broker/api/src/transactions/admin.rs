//! Lists, describes and aborts transactions, for operators.

use std::collections::BTreeSet;
use std::sync::Arc;

use caudal_broker_base::ids::{PartitionId, TopicId};
use caudal_broker_base::refusal::{GroupRefusal, Refusal};
use caudal_broker_base::rights::{Operation, Right};
use caudal_broker_state::{
    GroupReply, Producer, ProducerFrame, TransactionDescription, TransactionReply, TransactionRequest,
};

use crate::RequestContext;
use crate::errors::mismatched_reply;
use crate::records::PartitionHandle;
use crate::topics::coordinators::partitions;
use crate::topics::locate;

impl RequestContext {
    /// The transactional ids that this broker coordinates and the caller may describe, without their participants.
    ///
    /// # Errors
    /// This broker leads a coordinator partition that is not ready yet.
    pub async fn local_transactions(&self) -> Result<Vec<TransactionDescription>, Refusal> {
        self.coordinated_transactions().await.map(|(all, _)| all)
    }

    /// Also returns the coordinator partitions that were listed. A majority has confirmed that this broker leads each.
    pub(super) async fn coordinated_transactions(
        &self,
    ) -> Result<(Vec<TransactionDescription>, BTreeSet<PartitionId>), Refusal> {
        let is_led = |home: &PartitionId| self.views.leader(*home).0 == self.views.node();
        let mut homes: BTreeSet<PartitionId> = partitions(&self.views).into_iter().filter(is_led).collect();
        let mut all = Vec::new();
        for (home, refusal) in self.shards.not_led(homes.clone()).await {
            match refusal {
                Refusal::NotLeader { .. } => homes.remove(&home),
                refusal => return Err(refusal),
            };
        }
        for home in homes.clone() {
            match self.shards.list_transactions(home).await {
                Ok(GroupReply::Transaction(TransactionReply::Listed(listed))) => all.extend(listed),
                Ok(_) => return Err(mismatched_reply()),
                Err(Refusal::Group(GroupRefusal::NotCoordinator { .. })) => _ = homes.remove(&home),
                Err(refusal) => return Err(refusal),
            }
        }
        all.retain(|listed| self.may(Right::transactional_id(Operation::Describe, &listed.id)));
        all.sort_by(|one, other| one.id.cmp(&other.id));
        Ok((all, homes))
    }

    /// A transactional id, without the topics that the caller may not describe.
    ///
    /// # Errors
    /// The id is unknown, or another broker coordinates it.
    pub async fn describe_transaction(&self, id: &str) -> Result<TransactionDescription, Refusal> {
        let (allowed, id) = self.on_transactional_id(Operation::Describe, id)?;
        self.described(self.call(allowed, &id, TransactionRequest::Describe(Arc::clone(&id))).await?)
    }

    /// Aborts the open transaction of an id in all its partitions, and fences its producer. Returns the transaction as it was.
    ///
    /// # Errors
    /// The caller may not alter the cluster, nothing is open, or another broker coordinates the id.
    pub async fn abort_transaction(
        &self,
        id: &str,
        validate_only: bool,
    ) -> Result<TransactionDescription, Refusal> {
        let allowed = self.check(Right::cluster(Operation::Alter))?;
        let id = caudal_broker_state::transactional_id(id)?;
        let aborting = self.audited(|context| async move {
            let change = (!validate_only).then(|| format!("aborted the transaction of {id:?}"));
            Ok((
                change,
                context
                    .call(allowed, &id, TransactionRequest::Abort { id: Arc::clone(&id), validate_only })
                    .await?,
            ))
        });
        self.described(aborting.await?)
    }

    /// The last batch or marker of each producer of a partition, with its open transaction.
    ///
    /// # Errors
    /// The caller lacks the permission that its request needs on the topic, or another broker leads.
    pub async fn describe_producers(
        &self,
        partition: &PartitionHandle,
    ) -> Result<Vec<ProducerFrame>, Refusal> {
        let producers = self.shards.with(self.on_topic(partition.topic())?).producers(partition.id()).await;
        producers.map_err(|refusal| locate::addressed(&self.views, refusal))
    }

    /// Aborts a producer's open transaction in one partition only. This is for a transaction that its coordinator no longer
    /// knows: if the coordinator commits it later, it is committed in its other partitions and not in this one.
    ///
    /// # Errors
    /// The caller may not alter the cluster, the producer has nothing open with this epoch, or another broker leads.
    pub async fn abort_in_partition(
        &self,
        partition: &PartitionHandle,
        producer: Producer,
    ) -> Result<(), Refusal> {
        let (allowed, id) = (self.check(Right::cluster(Operation::Alter))?, partition.id());
        let change =
            [format!("aborted the transaction of producer {} in {}", producer.id, partition.0.place())];
        let aborting = self.audited(|context| async move {
            Ok((change, context.shards.with(allowed).abort_transaction(id, producer).await?))
        });
        aborting.await.map_err(|refusal| locate::addressed(&self.views, refusal))
    }

    fn described(&self, reply: TransactionReply) -> Result<TransactionDescription, Refusal> {
        let TransactionReply::Described(mut described) = reply else { return Err(mismatched_reply()) };
        let is_shown = |id: TopicId| {
            let topic = self.views.topic_by_id(id);
            id == TopicId::GROUPS
                || topic.is_some_and(|topic| self.may(Right::topic(Operation::Describe, &topic.name)))
        };
        described.participants.retain(|participant| is_shown(participant.topic));
        Ok(*described)
    }
}
