//! The fields of every new struct with their types.

use caudal_client::*;

/// Does not compile if a field is missing or has another type.
macro_rules! structs {
    ($($name:ident { $($field:ident: $type:ty),* $(,)? })*) => { $($(
        const _: fn($name) -> $type = |value| value.$field;
    )*)* };
}

structs! {
    Demotion { reason: String, is_recovering: bool }
    NodeMoveRate { node_id: i32, bytes_per_second: u64, configured_bytes_per_second: u64, error: Option<String> }
    ReplicaMove { topic: String, partition: i32, from: Vec<i32>, to: Vec<i32>, bytes: u64, in_progress: bool }
    ReplicationProgress { finished: usize, remaining: usize, down_nodes: Vec<i32> }
}
