//! Log starts, log ends and other offsets of many partitions, from their leaders.

use caudal_broker_base::ids::PartitionId;
use caudal_proto::v1::list_offsets_item::At;
use caudal_proto::{methods, v1};
use futures_util::future::join_all;

use super::list_offsets::{self, Times};
use crate::RequestContext;
use crate::errors::partition_error;
use crate::limits::GROUP_PLACES_PER_CALL;
use crate::remote::{Leaders, Policy};
use crate::topics::locate;

/// An offset that a leader found, or why it is not known.
pub(crate) type FoundOffset = Result<v1::ListOffsetsResult, v1::PartitionError>;

/// Looks up offsets as the broker, in the order of `places`. A leader that does not respond fails only its own partitions.
pub(crate) async fn find(context: &RequestContext, places: &[(PartitionId, At)]) -> Vec<FoundOffset> {
    let calls: Vec<_> = places.chunks(GROUP_PLACES_PER_CALL).map(|some| find_some(context, some)).collect();
    join_all(calls).await.into_iter().flatten().collect()
}

async fn find_some(context: &RequestContext, places: &[(PartitionId, At)]) -> Vec<FoundOffset> {
    let send = |leader, indexes: Vec<usize>| async move {
        let some: Vec<_> = indexes.into_iter().map(|at| places[at]).collect();
        let Some(leader) = leader else { return Ok(find_here(context, some).await) };
        let item = |(id, at): (PartitionId, At)| v1::ListOffsetsItem {
            topic: Some(locate::identified(id.topic)),
            partition: Some(id.partition),
            at: Some(at),
        };
        let request = v1::ListOffsetsRequest { items: some.into_iter().map(item).collect() };
        let results = context.as_broker().call_broker(leader, methods::LIST_OFFSETS, request).await?.results;
        Ok(results.into_iter().map(|mut result| result.error.take().map_or(Ok(result), Err)).collect())
    };
    let partitions = &Vec::from_iter(places.iter().map(|(id, _)| *id));
    let leaders = Leaders::<_, FoundOffset> {
        context,
        partitions,
        policy: Policy::QUERY,
        send,
        error: |it| it.as_ref().err(),
    };
    let found = leaders.all().await.into_iter().zip(partitions);
    found.map(|(found, id)| found.map_err(|failed| context.leader_error(*id, &failed))?).collect()
}

/// Unlike `ListOffsets`, this does not confirm the leaderships, which takes a round trip for each partition.
async fn find_here(context: &RequestContext, places: Vec<(PartitionId, At)>) -> Vec<FoundOffset> {
    let lookups = places.iter().filter_map(|(id, at)| Some((context.views.partition(*id)?, *at)));
    context.prepare_lookups(lookups.collect()).await;
    let (mut found, mut times) = (Vec::with_capacity(places.len()), Times::default());
    for (id, at) in places {
        let one =
            async { list_offsets::find(context, &locate::view(&context.views, id)?, at, &mut times).await };
        found.push(one.await.map_err(|refusal| partition_error(&refusal)));
    }
    found
}
