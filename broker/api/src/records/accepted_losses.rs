//! Takes readers past lost records, once an operator has accepted the loss.

use caudal_broker_base::refusal::Refusal;
use caudal_broker_log::{OffsetRange, ReadError, Reader};
use caudal_proto::v1;

/// The offsets at which a read has failed, if they are lost and consumers may skip them.
pub(super) fn skippable(reader: &Reader, error: &ReadError) -> Option<OffsetRange> {
    let lost = match error {
        ReadError::Damaged { first, last } => {
            OffsetRange { first: *first, last: reader.lost_at(*first)?.last.min(*last) }
        }
        ReadError::Bucket(refusal) => match **refusal {
            Refusal::DataDamaged { first, last } => OffsetRange { first, last },
            _ => return None,
        },
        _ => return None,
    };
    reader.accepted_loss(lost)
}

/// Turns the error for an accepted loss into a gap, for readers whose own clients cannot be told which offsets to skip.
pub fn skip_accepted_loss(result: &mut v1::FetchResult) {
    let Some(error) = &result.error else { return };
    if error.reason() != v1::Reason::DataDamaged || !error.metadata.contains_key("accepted") {
        return;
    }
    if let Some(last) = error.metadata.get("last_offset").and_then(|last| last.parse::<i64>().ok()) {
        result.error = None;
        result.next_offset = Some(last.saturating_add(1));
    }
}
