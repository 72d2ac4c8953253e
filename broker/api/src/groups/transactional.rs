//! `CommitOffsetsInTransaction` and `FetchStableOffsets`: the offsets of transactions, as gRPC messages.

use caudal_broker_base::refusal::Refusal;
use caudal_broker_base::rights::Operation;
use caudal_broker_state::{Commit, Producer};
use caudal_proto::v1;

use super::{coordinator, ends, requests, responses};
use crate::RequestContext;
use crate::errors::{Failed, check_count, invalid};
use crate::limits::GROUP_OFFSETS_PER_REQUEST_MAX;
use crate::topics::messages;
use crate::transactions::TransactionalCommit;

impl RequestContext {
    /// Checks offsets as an ordinary commit does, and adds all or none of them to the producer's transaction.
    ///
    /// # Errors
    /// An offset is invalid; see also [`RequestContext::commit_offsets_in_transaction`].
    pub async fn commit_named_offsets_in_transaction(
        &self,
        request: &v1::CommitOffsetsInTransactionRequest,
        producer: Producer,
    ) -> Result<(), Failed> {
        check_count("offsets", request.offsets.len(), GROUP_OFFSETS_PER_REQUEST_MAX)?;
        if request.offsets.is_empty() {
            return Err(invalid("offsets", "at least one offset is required").into());
        }
        let (id, group) = (&*request.transactional_id, coordinator::group(&request.group_id)?);
        self.on_transactional_id(Operation::Write, id)?;
        self.on_group(group.as_str())?;
        let offsets = request.offsets.iter().map(|offset| requests::offset(self, offset));
        let offsets = offsets.collect::<Result<Vec<_>, _>>()?;
        if let Some((partition, error)) = ends::check(self, &offsets).await.pop_first() {
            let (_, topic) = messages::topic(&self.views, partition.topic);
            return Err(Failed::Partition(Box::new(error), format!("{topic}:{}", partition.partition)));
        }
        let member = (!request.member_id.is_empty())
            .then(|| (request.member_id.as_str().into(), request.member_epoch));
        let commit = Commit { group, member, offsets };
        let commit = TransactionalCommit { id, producer, adds: true, instance: None, commit };
        Ok(self.commit_offsets_in_transaction(commit).await?)
    }

    /// The offsets that a group has committed, and the partitions whose offsets are pending.
    ///
    /// # Errors
    /// A partition does not exist, or another broker coordinates the group.
    pub async fn fetch_stable_offsets(
        &self,
        request: &v1::FetchOffsetsRequest,
    ) -> Result<v1::FetchStableOffsetsResponse, Refusal> {
        let group = coordinator::group(&request.group_id)?;
        let stable = self.stable_offsets(&group, requests::partitions(self, &request.topics)?).await?;
        Ok(v1::FetchStableOffsetsResponse {
            offsets: responses::committed(&self.views, &stable.offsets),
            pending: messages::partitions(&self.views, &stable.pending),
        })
    }
}
