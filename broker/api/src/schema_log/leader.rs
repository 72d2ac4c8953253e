//! What the leader of the registry's log and the controller do for other brokers. No request between brokers appends to the log.

use std::collections::BTreeSet;
use std::time::Duration;

use caudal_broker_base::ids::{NodeId, Offset, PartitionId, TopicId};
use caudal_broker_state::{Reply, Request};
use caudal_proto::v1::coordinate_schemas_request::Action;
use caudal_proto::v1::{CoordinateSchemasRequest, CoordinateSchemasResponse};
use caudal_proto::{batch, methods, v1};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;

use crate::cluster::control;
use crate::errors::{Failed, Refusal, invalid};
use crate::limits::{ELECTION_WAIT_MS, SCHEMAS_READ_BYTES, SCHEMAS_WAIT_MS};
use crate::records::{Item, PartitionHandle, Poll, PollResult, Sizes, convert};
use crate::remote::{Policy, Repeat};
use crate::schemas::LOG;
use crate::topics::{locate, topic_id_bytes};
use crate::{Boxed, RequestContext};

const POLICY: Policy = Policy::new(
    Repeat::OnNewLeader,
    Duration::from_millis(SCHEMAS_WAIT_MS),
    Duration::from_millis(ELECTION_WAIT_MS),
);

impl RequestContext {
    /// Calls the leader of a partition, as the broker itself.
    pub(crate) fn call_registry(
        &self,
        id: PartitionId,
        action: Action,
        wants_lease: bool,
    ) -> Boxed<'_, Result<CoordinateSchemasResponse, Failed>> {
        Box::pin(async move {
            let broker = &self.as_broker();
            let lease_holder = wants_lease.then(|| self.node());
            let request = &CoordinateSchemasRequest { action: Some(action), lease_holder };
            let attempt = |other| async move {
                match other {
                    Some(leader) => {
                        broker.call_broker(leader, methods::COORDINATE_SCHEMAS, request.clone()).await
                    }
                    None => Ok(broker.coordinate_schemas(request.clone()).await?),
                }
            };
            broker.at_leader(id, POLICY, attempt).await
        })
    }

    /// # Errors
    /// The caller is not a broker, or this broker is not the leader.
    pub fn coordinate_schemas(
        &self,
        request: CoordinateSchemasRequest,
    ) -> Boxed<'_, Result<CoordinateSchemasResponse, Refusal>> {
        Box::pin(async move {
            self.check_broker()?;
            let (broker, mut response) = (self.as_broker(), CoordinateSchemasResponse::default());
            match request.action.ok_or_else(|| invalid("action", "an action is required"))? {
                Action::ReadFrom(offset) => {
                    let leased =
                        request.lease_holder.is_some_and(|node| self.grant_schema_lease(NodeId(node)));
                    response = CoordinateSchemasResponse { leased, ..broker.read_log(offset).await? };
                }
                Action::EndLease(_) => self.areas.schemas.lease.revoke(),
                Action::Create(_) => broker.change_catalog(Request::CreateSchemasTopic).await?,
                Action::RaiseIdFloor(id) => broker.change_catalog(Request::RaiseSchemaIdFloor(id)).await?,
                Action::ConfirmAbsent(_) => {
                    broker.confirm_leadership(PartitionId::CONTROL).await?;
                    if self.has_schemas() {
                        return Err(Refusal::LeaderNotReady);
                    }
                    // It needs no record, because the log's first leader waits for it to expire.
                    response.leased = request.lease_holder.is_some();
                }
                Action::EpochOf(topic) => {
                    let topic = TopicId::from_slice(&topic)
                        .ok_or_else(|| invalid("epoch_of", "expected a topic id"))?;
                    response.epoch =
                        locate::view(&self.views, PartitionId { topic, partition: 0 })?.state().epoch.0;
                }
            }
            Ok(response)
        })
    }

    async fn change_catalog(&self, request: Request) -> Result<(), Refusal> {
        match control::decide(self, self.on_cluster()?, request).await? {
            Reply::Done(result) => result,
            Reply::CreateTopics(results) => results.into_iter().try_for_each(|(_, result)| result.map(drop)),
            _ => Err(crate::errors::mismatched_reply()),
        }
    }

    /// Returns this leader's epoch once a majority of the voters has reported the same. A leader that was paused or cut off may
    /// not know of its successor, and would deny that the successor's schemas exist.
    async fn confirm_leadership(&self, id: PartitionId) -> Result<u64, Refusal> {
        let state = locate::view(&self.views, id)?.state();
        let (epoch, topic) = (state.epoch.0, self.views.topic_by_id(id.topic).filter(|_| state.ready));
        let placement =
            topic.as_ref().and_then(|topic| topic.partitions.first()).ok_or(Refusal::LeaderNotReady)?;
        let quorums = match self.views.status(id).and_then(|status| status.voters) {
            Some(known) => [known.voters, known.voters_outgoing],
            None => [placement.replicas.iter().map(|(_, replica)| replica.0).collect(), Vec::new()],
        };
        let mut votes = FuturesUnordered::new();
        for (node, replica) in
            placement.all().filter(|(_, replica)| quorums.iter().any(|it| it.contains(&replica.0)))
        {
            let action = Some(Action::EpochOf(topic_id_bytes(id.topic)));
            let request = CoordinateSchemasRequest { action, lease_holder: None };
            votes.push(async move {
                let agrees = node.0 == self.node()
                    || self
                        .query(node, methods::COORDINATE_SCHEMAS, request)
                        .await
                        .is_ok_and(|it| it.epoch == epoch);
                agrees.then_some(replica.0)
            });
        }
        let mut agreed = BTreeSet::new();
        while let Some(vote) = votes.next().await {
            agreed.extend(vote);
            if quorums.iter().all(|all| {
                all.is_empty() || 2 * all.iter().filter(|it| agreed.contains(*it)).count() > all.len()
            }) {
                return Ok(epoch);
            }
        }
        Err(Refusal::LeaderNotReady)
    }

    async fn read_log(&self, from: i64) -> Result<CoordinateSchemasResponse, Refusal> {
        let epoch = self.confirm_leadership(LOG).await?;
        let view = PartitionHandle(locate::view(&self.views, LOG)?);
        let (offset, end) = (view.log_start().max(Offset(from)), view.high_watermark().0);
        let mut response = CoordinateSchemasResponse { next_offset: end, end, epoch, ..Default::default() };
        if offset.0 >= end {
            return Ok(response);
        }
        let poll = Poll {
            context: self,
            items: vec![Item { view: Ok(view), offset, epoch: None, max_bytes: SCHEMAS_READ_BYTES }],
            max_wait: Duration::ZERO,
            min_bytes: 0,
            max_bytes: SCHEMAS_READ_BYTES,
            sizes: Sizes::About,
            visibility: convert::visibility(v1::Isolation::default().into())?,
            quota_wait: Duration::ZERO,
            ahead: None,
            stops_in_aborted: true,
            skips_accepted_losses: false,
            reads_followers: false,
        };
        match poll.run().await.pop() {
            Some(PollResult::Batches(batches)) => {
                let last = batches.last().ok_or(Refusal::LeaderNotReady)?;
                response.next_offset = batch::Header::parse(last)?.last_offset() + 1;
                response.batches = batches;
            }
            Some(PollResult::Gap { next, .. }) => response.next_offset = next.0,
            Some(PollResult::Refused(refusal)) => return Err(refusal),
            _ => return Err(Refusal::LeaderNotReady),
        }
        Ok(response)
    }
}
