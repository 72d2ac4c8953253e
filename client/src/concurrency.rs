//! Sends independent requests together, so that they share their round trips.

use std::vec;

use futures_util::stream::{self, Buffered, Collect, Iter, StreamExt};

use crate::config::CONCURRENT_REQUESTS_MAX;

type Responses<F> = Collect<Buffered<Iter<vec::IntoIter<F>>>, Vec<<F as Future>::Output>>;

/// The responses, in the order of the requests.
///
/// The iterator is not a part of the future, because its closures would keep the compiler from proving that callers are `Send`.
pub(crate) fn concurrently<F: Future>(requests: impl IntoIterator<Item = F>) -> Responses<F> {
    stream::iter(Vec::from_iter(requests)).buffered(CONCURRENT_REQUESTS_MAX).collect()
}
