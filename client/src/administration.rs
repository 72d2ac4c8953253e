//! The arguments and results of the methods of [`Admin`](crate::Admin), by subject.

pub use crate::admin::RunMode;

/// Topics, partitions, their settings and their offsets.
pub mod topics {
    pub use crate::admin::{
        CommittedEnds, GrowthOptions, PartitionScope, PartitionSize, PartitionState, ReplicaState,
        TopicBuilder, TopicSize,
    };
    pub use crate::topic::{
        ConfigChange, ConfigEntry, ConfigSource, CreateOptions, CreatedTopic, DeletedTopic, Each,
        EachPartition, KeyIndexState, ListedOffset, NewTopic, OffsetSpec, PartitionCompaction,
        PartitionDescription, TopicAlteration, TopicDescription, TopicId, TopicSummary, TrimBefore,
        TrimmedPartition,
    };
}

/// Consumer groups and their committed offsets.
pub mod groups {
    pub use crate::admin::{
        CommittedOffset, DeletedGroup, GroupDescription, GroupExplanation, GroupKind, GroupList, GroupMember,
        GroupPartition, GroupState, GroupSummary, SeekTo, SoughtPartition, TopicGroups, TopicPartitions,
    };
}

/// Queues and dead letters.
pub mod queues {
    pub use crate::admin::{
        DeadLetter, Discarded, Queue, QueueAlteration, QueueBuilder, QueueCounts, QueueDescription,
        QueueFinding, QueueForwarding, QueueHolder, QueueList, QueueOffset, QueueOwner, QueuePartition,
        QueuePosition, QueueReport, QueueTopic, QueueTotals, RedriveBuilder, Redriven, WaitingJob,
        WaitingJobs,
    };
}

/// Open and recent transactions.
pub mod transactions {
    pub use crate::admin::{TransactionDescription, TransactionList, TransactionState};
}

/// Brokers, health, the placement of replicas, and recovery.
pub mod cluster {
    pub use crate::admin::{
        BalancerChange, BalancerMode, BalancerMove, BalancerNode, BalancerState, BalancerStatus,
        BalancerWait, ClusterDescription, Demotion, FormatLevel, HiddenTransaction, MoveOptions, MoveReason,
        NodeMoveRate, NodeScrub, NodeState, PartitionLosses, Pin, PinScope, Problem, ProblemReport, Recovery,
        Removal, ReplicaCondition, ReplicaMove, ReplicaRemains, Replication, ReplicationProgress,
    };
}

/// Users, credentials, ACLs and quotas.
pub mod access {
    pub use crate::admin::{
        AccessExplanation, AlteredRules, BrokerSecurity, Credential, Operation, Quota, Resource, Rule,
        SaslPlaintext, ToleratedClient, User, UserBuilder, UserKey,
    };
    pub use caudal_proto::secret::Secret;
}

/// Exports, imports and tiered storage.
pub mod storage {
    pub use crate::admin::{
        ExportedBatches, IMPORT_SOURCE, ImportedLog, PartitionStorage, PreviewDepth, RecoveredTopic,
        RejectedOffset, RemoteOffsets, RemotePreview, RemoteRecovery, RemoteTopic, RemoteTopics,
        RemoteVerification, TopicExport, TopicImport,
    };
}

/// Subjects and schemas, for the methods of [`SchemaRegistry`](crate::SchemaRegistry).
pub mod schemas {
    pub use crate::admin::schemas::{
        Deletion, ImportedSchemas, RegisteredSchema, RemoteSchemas, ResolvedSchema, SchemaCheck,
        SchemaDefinition, SchemaExport, SchemaImport, SchemaIncompatibility, SchemaReference,
        SchemaRegistration, SchemaSettings, SchemaSubject, SchemaVersion, SubjectList,
    };
}
