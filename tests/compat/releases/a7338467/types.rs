//! The fields of every new struct with their types.

use caudal_client::*;

/// Does not compile if a field is missing or has another type.
macro_rules! structs {
    ($($name:ident { $($field:ident: $type:ty),* $(,)? })*) => { $($(
        const _: fn($name) -> $type = |value| value.$field;
    )*)* };
}

structs! {
    Discarded { dead_letter_topic: String, records: u64 }
    QueueForwarding { target: String, waiting: Option<i64>, late_ms: Option<i64>, problem: Option<String> }
}
