//! The fields of every new struct with their types, and the variants of the new enums.

use std::collections::BTreeMap;
use std::time::Duration;

use caudal_client::*;

/// Takes each struct apart: it does not compile if a field is missing or has another type.
macro_rules! structs {
    ($($name:ident { $($field:ident: $type:ty),* $(,)? })*) => { $($(
        const _: fn($name) -> $type = |value| value.$field;
    )*)* };
}

structs! {
    BalancerChange {
        mode: Option<BalancerMode>, paused: Option<bool>, dead_after: Option<Duration>,
        bytes_per_second: Option<u64>,
    }
    BalancerMove {
        topic: String, partition: i32, from: Vec<i32>, to: Vec<i32>, reason: String, bytes: u64,
        copied_bytes: u64, blocked: Option<String>,
    }
    BalancerNode {
        node_id: i32, down_for: Option<Duration>, disk_bytes: Option<u64>, disk_used_bytes: Option<u64>,
    }
    BalancerStatus {
        mode: BalancerMode, paused: bool, dead_after: Duration, bytes_per_second: u64, state: String,
        moves: Vec<BalancerMove>, queued_moves: u64, remaining_bytes: u64, waits: Vec<BalancerWait>,
        nodes: Vec<BalancerNode>, pinned_partitions: u64,
    }
    BalancerWait {
        kind: String, text: String, needs_operator: bool, partitions: u64, remaining: Option<Duration>,
    }
    FormatLevel { active: u32, supported: u32 }
    ImportedSchemas { schemas: u32, versions: u32, settings: u32 }
    NodeDetails {
        state: NodeState, is_controller: bool, name: Option<String>, replaced_by: Option<i32>,
        supported_format_level: Option<u32>,
    }
    PartitionPlacement {
        state: PartitionState, move_reason: Option<String>, move_bytes_per_second: Option<u64>,
        pin: Option<String>,
    }
    PartitionStorage {
        partition: i32, local_start: i64, local_bytes: u64, remote_end: i64, remote_bytes: u64,
        pending_bytes: u64, upload_lag: Duration, failing: bool,
    }
    QueueOwner { name: String, push_host: Option<String>, problem: Option<String> }
    RecoveredTopic { name: String, partitions: i32, replicas: i32, existed: bool }
    RegisteredSchema { id: i32, guid: Option<[u8; 16]>, definition: SchemaDefinition }
    RemoteOffsets { start: i64, end: i64, recovered_end: i64 }
    RemoteRecovery {
        name: Option<String>, replicas: Option<i32>, configs: BTreeMap<String, String>, force: bool,
        validate_only: bool,
    }
    RemoteTopic {
        name: String, id: String, partitions: i32, state: String, store_id: Option<String>,
        last_active_ms: Option<i64>, updated_ms: Option<i64>, problem: Option<String>,
    }
    RemoteTopics { url: String, topics: Vec<RemoteTopic> }
    RemoteVerification {
        offsets: RemoteOffsets, objects: u64, bytes: u64, damage: Vec<(String, Option<(i64, i64)>)>,
    }
    Removal {
        retired: bool, blocked_by: Vec<i32>, excluded: Vec<i32>, retry_after: Option<Duration>,
        warning: Option<String>,
    }
    ResolvedSchema {
        schema: RegisteredSchema, version: Option<SchemaVersion>, dependencies: Vec<(String, String)>,
    }
    SchemaCheck { compatibility: String, incompatibilities: Vec<SchemaIncompatibility> }
    SchemaDefinition { format: String, text: String, references: Vec<SchemaReference>, metadata: String }
    SchemaExport {
        schemas: Vec<RegisteredSchema>, subjects: Vec<SchemaSubject>, settings: SchemaSettings,
        highest_id: i32, hidden: u32, following: bool, revision: i64,
    }
    SchemaIncompatibility { version: i32, rule: String, path: String, problem: String }
    SchemaReference { name: String, subject: String, version: i32 }
    SchemaRegistration { id: i32, version: i32, created: bool }
    SchemaSettings { compatibility: Option<String>, mode: Option<String>, normalize: Option<bool> }
    SchemaSubject { name: String, versions: Vec<SchemaVersion>, settings: SchemaSettings }
    SchemaVersion { version: i32, id: i32, deleted: bool, format: String }
    SubjectList {
        subjects: Vec<SchemaSubject>, settings: SchemaSettings, hidden: u32, highest_id: i32, following: bool,
        revision: i64,
    }
}

const _: [BalancerMode; 3] = [BalancerMode::Manual, BalancerMode::Repair, BalancerMode::Full];

const _: [Reason; 7] = {
    use Reason::*;
    [
        IncompatibleSchema,
        InvalidSchema,
        RemoteUnavailable,
        SchemaConflict,
        SchemaViolation,
        UnknownSchema,
        UnknownSubject,
    ]
};

/// Programs share these between tasks.
const _: () = {
    const fn is_shared<T: Send + Sync + 'static>() {}
    is_shared::<(SchemaRegistry, SchemaImport<'static>)>();
};
