//! `FetchService`: the unary long poll. Offsets and streams have their own files.

use caudal_proto::v1;
use tonic::{Request, Status, Streaming};

use super::answers::Answers;
use super::status::status;
use super::{fetch_stream, own_body};
use crate::call::{Reply, relay_patience, reply, split};
use crate::limits::REDUCED_FETCH_BYTES;

pub(crate) async fn fetch(request: Request<v1::FetchRequest>) -> Reply<v1::FetchResponse> {
    let (patience, (context, mut request)) = (relay_patience(&request)?, split(request));
    let reduced = REDUCED_FETCH_BYTES as u32;
    // A limit of 0 stands for the broker's.
    if context.slot().is_some_and(|slot| slot.is_budget_full()) && !(1..=reduced).contains(&request.max_bytes)
    {
        request.max_bytes = reduced;
        request.min_bytes = request.min_bytes.min(reduced);
    }
    let answer = match patience {
        Some(patience) => context.relay_fetch(request, patience).await,
        None => context.fetch(request).await,
    };
    let mut answer = answer.map_err(|refusal| status(&refusal))?;
    // Concurrent fetches may have filled the budget meanwhile. A few full responses would fill the reserve too.
    if context.slot().is_some_and(|slot| slot.is_budget_full() && slot.answer_bytes() == 0) {
        reduce(&mut answer);
    }
    Ok(own_body::response(v1::FetchResponse::default(), tokio_stream::once(Ok(answer))))
}

/// Leaves the batches that begin after [`REDUCED_FETCH_BYTES`] to the client's next request.
fn reduce(response: &mut v1::FetchResponse) {
    let mut bytes = 0;
    // A client continues at `next_offset` if it is set, so such a result must stay complete.
    for result in response.results.iter_mut().filter(|result| result.next_offset.is_none()) {
        result.batches.retain(|batch| {
            let fits = bytes < REDUCED_FETCH_BYTES;
            bytes += batch.len();
            fits
        });
    }
}

pub(crate) fn fetch_stream(
    request: Request<Streaming<v1::FetchStreamRequest>>,
) -> Reply<tokio_stream::Empty<Result<v1::FetchStreamResponse, Status>>> {
    let (context, requests) = split(request);
    let answers = Answers::of(move |outlet| fetch_stream::serve(context, requests, outlet));
    Ok(own_body::response(tokio_stream::empty(), answers))
}

pub(crate) async fn list_offsets(request: Request<v1::ListOffsetsRequest>) -> Reply<v1::ListOffsetsResponse> {
    let (patience, (context, request)) = (relay_patience(&request)?, split(request));
    reply(match patience {
        Some(patience) => context.relay_list_offsets(request, patience).await,
        None => context.list_offsets(request).await,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reduced_response_keeps_its_first_batches_and_its_gaps() {
        let result = |sizes: &[usize], next_offset| v1::FetchResult {
            batches: sizes.iter().map(|size| vec![0; *size].into()).collect(),
            next_offset,
            ..Default::default()
        };
        let results =
            vec![result(&[9, REDUCED_FETCH_BYTES, 9], None), result(&[9], None), result(&[9], Some(7))];
        let mut response = v1::FetchResponse { results };
        reduce(&mut response);
        assert_eq!(Vec::from_iter(response.results.iter().map(|result| result.batches.len())), [2, 0, 1]);
    }
}
