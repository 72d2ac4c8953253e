//! The fields of every new struct with their types, and the new error reason.

use caudal_client::*;

/// Does not compile if a field is missing or has another type.
macro_rules! structs {
    ($($name:ident { $($field:ident: $type:ty),* $(,)? })*) => { $($(
        const _: fn($name) -> $type = |value| value.$field;
    )*)* };
}

structs! {
    DeadLetter {
        record: Record, topic: String, partition: i32, offset: i64, delivery_count: u32, message: String,
        reason: Option<String>,
    }
    RemotePreview { contents: RemoteVerification, retained_start: i64, problem: Option<String> }
    RemoteSchemas { export: Option<SchemaExport>, lost: bool, warnings: Vec<String> }
    SaslPlaintext { addresses: Vec<String>, mechanisms: Vec<String> }
}

const _: Reason = Reason::WrongCluster;
