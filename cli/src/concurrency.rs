//! Sends independent requests together, so that they share their round trips.

use futures_util::{Stream, StreamExt, stream};

/// A broker allows 1,024 streams per connection.
pub(crate) const CONCURRENT_REQUESTS_MAX: usize = 128;

/// The responses, in the order of the requests.
pub(crate) async fn concurrently<F: Future>(requests: impl IntoIterator<Item = F>) -> Vec<F::Output> {
    responses(requests).collect().await
}

/// The same as a stream. Its reader must not wait for anything else, because the requests run only while it is polled.
pub(crate) fn responses<F: Future>(requests: impl IntoIterator<Item = F>) -> impl Stream<Item = F::Output> {
    stream::iter(requests).buffered(CONCURRENT_REQUESTS_MAX)
}
