//! The table of metric families: name, kind and meaning. `docs/reference/metrics.md` has the same for operators, and when to act.

/// The kind of a family.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// It only rises, from the broker's start on.
    Counter,
    /// It rises and falls.
    Gauge,
    /// Durations, in buckets.
    Histogram,
}

/// A family of metrics.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Family {
    /// Its name; for a histogram without `_bucket`, `_sum` and `_count`.
    pub name: &'static str,
    /// Its kind.
    pub kind: Kind,
    /// What it means.
    pub help: &'static str,
}

macro_rules! families {
    ($($constant:ident $kind:ident $name:literal $help:literal;)*) => {
        $(
            #[doc = $help]
            pub const $constant: Family = Family { name: $name, kind: Kind::$kind, help: $help };
        )*

        /// All of them, in the order of the page.
        pub const ALL: &[Family] = &[$($constant),*];
    };
}

families! {
    BUILD Gauge "caudal_build_info" "The running release; always 1";
    BROKER Gauge "caudal_broker_info" "The identity of this broker; always 1 once it belongs to a cluster";
    UPTIME Gauge "caudal_uptime_seconds" "Time since the broker started";
    READY Gauge "caudal_ready" "1 if /readyz returns 200";
    TLS_EXPIRY Gauge "caudal_tls_certificate_expiry_timestamp_seconds" "Expiry time of the certificate presented to clients, as Unix time";
    CPU Counter "process_cpu_seconds_total" "User and system CPU time of the process";
    RESIDENT Gauge "process_resident_memory_bytes" "Resident memory, including mapped segment pages";
    ANONYMOUS Gauge "caudal_process_anonymous_bytes" "Resident memory that is not backed by a file";
    OPEN_FILES Gauge "process_open_fds" "Open file descriptors";
    OPEN_FILES_MAX Gauge "process_max_fds" "Maximum number of open file descriptors";
    THREADS Gauge "caudal_process_threads" "Threads of the process";
    DISK_SIZE Gauge "caudal_disk_size_bytes" "Size of the file system that holds the data directory";
    DISK_FREE Gauge "caudal_disk_free_bytes" "Space available to the broker on that file system";
    DISK_SATURATED Counter "caudal_disk_saturated_seconds_total" "Time during which the volume was the limit: syncs were far slower than at their best, or background work was throttled";
    BACKGROUND_BYTES Counter "caudal_disk_background_bytes_total" "Bytes that background work has read from the volume, or that compaction has written to it";
    BACKGROUND_WAIT Counter "caudal_disk_background_wait_seconds_total" "Time during which background work of a class was waiting for its turn at the volume";
    BACKGROUND_LIMIT Gauge "caudal_disk_background_limit_bytes" "Bytes per second to which background work is throttled; 0 if it is not";
    BUDGET_USED Gauge "caudal_budget_used" "Usage of a budget that users share; the fullest one, if this broker has several";
    BUDGET_LIMIT Gauge "caudal_budget_limit" "Size of that budget";
    PROBLEMS Gauge "caudal_problems" "Current problems of this broker, by kind; caudal cluster health describes them";
    CLOCK_AHEAD Gauge "caudal_clock_ahead_seconds" "How far a broker's clock is ahead of the time that this broker uses; negative if it is behind";
    SCRUB_READ Counter "caudal_scrub_read_bytes_total" "Bytes of local logs that the scrub has checked for corruption";
    SCRUB_DAMAGE Counter "caudal_scrub_damage_total" "Damaged ranges found by the scrub";
    LOG_SIZE Gauge "caudal_log_size_bytes" "Total size of the entries in all local logs, and of the discarded logs";
    DISCARDED_SIZE Gauge "caudal_discarded_bytes" "Size of the discarded logs, which are kept until other copies are verified";

    PRODUCED_RECORDS Counter "caudal_topic_produced_records_total" "Records written, excluding duplicates";
    PRODUCED_BYTES Counter "caudal_topic_produced_bytes_total" "Bytes of the batches written, as sent by producers";
    FETCHED_RECORDS Counter "caudal_topic_fetched_records_total" "Records in the batches sent to consumers";
    FETCHED_BYTES Counter "caudal_topic_fetched_bytes_total" "Bytes of the batches sent to consumers";
    VALIDATION_FAILURES Counter "caudal_topic_validation_failures_total" "Batches with a record that failed schema validation";

    REQUESTS Counter "caudal_requests_total" "Requests completed and streams opened, by outcome: OK or the error reason";
    WEBHOOK_DELIVERIES Counter "caudal_webhook_deliveries_total" "Deliveries to an endpoint of signed webhooks, by outcome: OK or the error reason";
    REQUEST_SECONDS Histogram "caudal_request_duration_seconds" "Request latency, including the requested wait of Fetch; streams are excluded";
    BATCHES Counter "caudal_batches_total" "Batches produced through requests and streams, by outcome: OK or the error reason";
    COMMIT_SECONDS Histogram "caudal_commit_duration_seconds" "Time from the arrival of an acks=all batch at its partition's shard to its acknowledgement";
    ROUND_SECONDS Histogram "caudal_disk_round_duration_seconds" "Duration of one piece of disk work: a sync of the journal or of a segment, or the creation and deletion of files";
    JOURNAL_ENABLED Gauge "caudal_journal_enabled" "1 if small writes to several partitions share one sync";
    JOURNAL_BYTES Gauge "caudal_journal_bytes" "Bytes that a start after a crash would replay";
    JOURNAL_WRITES Counter "caudal_journal_writes_total" "Segment syncs that the journal has replaced";
    JOURNAL_OVERFLOWS Counter "caudal_journal_overflows_total" "Small writes that needed a sync of their own, because the journal or the disk was full";
    KAFKA_SECONDS Histogram "caudal_kafka_request_duration_seconds" "Latency of Kafka requests, including the waits that clients requested";
    KAFKA_CONNECTIONS Gauge "caudal_kafka_connections" "Connections of Kafka clients, by the client software that they report";
    OPEN_REQUESTS Gauge "caudal_open_requests" "Open requests and streams";
    CONNECTIONS Gauge "caudal_connections" "Open client connections";
    ACCEPTED Counter "caudal_connections_accepted_total" "Accepted client connections";
    STALLED Counter "caudal_stalled_total" "Connections closed because the client stopped reading from its socket or from a response";

    NODES Gauge "caudal_nodes" "Brokers in the cluster";
    NODE_UP Gauge "caudal_node_up" "1 if this broker receives messages from the other broker";
    DEMOTED Gauge "caudal_demoted" "1 if this broker is demoted for this reason, including the quiet period afterwards";
    DEMOTED_PEERS Gauge "caudal_demoted_peers" "Other brokers that are demoted for this reason, and may not respond to a scrape";
    FAULTY_LINKS Gauge "caudal_faulty_links" "Broken or slow links between running brokers, as far as this broker knows";
    CONTROL_LEADER Gauge "caudal_control_leader" "1 if this broker is the controller (the leader of the control partition)";
    REPLICAS Gauge "caudal_replicas" "Local replicas by state: live, opening or closed";
    LEADERS Gauge "caudal_leaders" "Partitions that this broker leads and serves";
    LEADERLESS Gauge "caudal_leaderless_partitions" "Local replicas without a known leader";
    OFFLINE Gauge "caudal_offline_partitions" "Partitions of the whole cluster that have no leader; 0 unless this broker is the controller";
    UNDER_REPLICATED Gauge "caudal_under_replicated_partitions" "Partitions led by this broker that have an out-of-sync replica";
    ELECTIONS_BEGUN Counter "caudal_elections_begun_total" "Elections started by local replicas";
    ELECTIONS_WON Counter "caudal_elections_won_total" "Elections won by local replicas";
    ELECTIONS_LOST Counter "caudal_leaderships_lost_total" "Times that a local replica lost leadership";

    PEER_CONNECTIONS Gauge "caudal_peer_connections" "Connections to the other broker; one per shard is expected";
    PEER_ENVELOPES Gauge "caudal_peer_queue_envelopes" "Messages queued for the other broker";
    PEER_BYTES Gauge "caudal_peer_queue_bytes" "Bytes of the messages queued for the other broker";
    PEER_DROPPED Counter "caudal_peer_dropped_messages_total" "Messages dropped because there was no connection or the queue was full; Raft resends them";
    BACKLOG_DROPPED Counter "caudal_peer_backlog_dropped_total" "Messages from other brokers dropped because a shard's queue was full";

    BALANCER_MODE Gauge "caudal_balancer_mode" "1 for the current mode of the balancer: manual, repair or full";
    BALANCER_PAUSED Gauge "caudal_balancer_paused" "1 if the balancer is paused";
    BALANCER_MOVES Gauge "caudal_balancer_moves" "Partition moves in progress, by reason; 0 except on the controller";
    BALANCER_QUEUED Gauge "caudal_balancer_queued_moves" "Moves that start when others have finished; 0 except on the controller";
    BALANCER_REMAINING Gauge "caudal_balancer_remaining_bytes" "Bytes that running and queued moves have yet to copy; 0 except on the controller";
    BALANCER_WAITS Gauge "caudal_balancer_waits" "Causes for which the balancer waits, by kind; reported by the controller";
    BALANCER_BLOCKED Gauge "caudal_balancer_blocked" "1 on the controller if repair or balancing waits for an operator";

    MEMORY_SETTING Gauge "caudal_memory_setting_bytes" "The value of memory_bytes, which the budgets share";
    MEMORY Gauge "caudal_memory_bytes" "Usage of each memory budget";
    MEMORY_LIMIT Gauge "caudal_memory_limit_bytes" "Size of each memory budget";
    QUEUE Gauge "caudal_queue_length" "Calls queued at the shards, and reads waiting for a thread";
    QUEUE_LIMIT Gauge "caudal_queue_limit" "Capacity of each queue";
    PRODUCERS Gauge "caudal_producers" "Producers whose state is kept, summed over all partitions";
    DAMAGED_RANGES Gauge "caudal_damaged_ranges" "Offset ranges known to be damaged, found at start-up or by a read";
    DAMAGED_OFFSETS Gauge "caudal_damaged_offsets" "Offsets in the damaged ranges";
    LOST_OFFSETS Gauge "caudal_lost_offsets" "Offsets that no replica has, and whose loss has not been accepted";

    HIGH_WATERMARK Gauge "caudal_partition_high_watermark" "The high watermark known to this broker: the first offset that consumers cannot read yet";
    LOG_START Gauge "caudal_partition_log_start" "The log start offset: the first offset that consumers can read";
    PARTITION_SIZE Gauge "caudal_partition_size_bytes" "Size of the entries in the partition's local log";
    REPLICA_LAG Gauge "caudal_replica_lag_entries" "Log entries (a batch is one entry) that the follower is not known to have synced; reported by the leader";
    REPLICA_IN_STEP Gauge "caudal_replica_in_step" "1 if the follower is reachable and has everything that was committed a second ago; reported by the leader";

    DIRTY_BYTES Gauge "caudal_compaction_dirty_bytes" "Size of the records of a compacted topic's local replicas that are not cleaned yet";
    CLEAN_BYTES Gauge "caudal_compaction_clean_bytes" "Size of the clean files of a compacted topic's local replicas";
    LAST_CLEANING Gauge "caudal_compaction_last_cleaning_timestamp_seconds" "Time of the latest cleaning of any of a compacted topic's local replicas, as Unix time";
    STUCK_PARTITIONS Gauge "caudal_compaction_stuck_partitions" "Local replicas that cannot be cleaned; caudal cluster health gives the reasons";
    CLEANER_READ Counter "caudal_compaction_read_bytes_total" "Bytes of batches that the cleaner has read";
    CLEANER_REMOVED Counter "caudal_compaction_removed_records_total" "Records that the cleaner has removed";

    REMOTE_BYTES Gauge "caudal_remote_bytes" "Size of a topic in remote storage";
    REMOTE_PENDING Gauge "caudal_remote_pending_bytes" "Size of a topic's records that are not uploaded yet";
    REMOTE_LAG Gauge "caudal_remote_upload_lag_seconds" "Longest time that a record of a topic has been waiting for its upload";
    REMOTE_MISSING Gauge "caudal_remote_missing_objects" "Objects of a topic that are known to be missing or damaged";
    REMOTE_UPLOADS Counter "caudal_remote_uploads_total" "Objects uploaded";
    REMOTE_UPLOADED Counter "caudal_remote_uploaded_bytes_total" "Bytes uploaded";
    REMOTE_UPLOAD_FAILURES Counter "caudal_remote_upload_failures_total" "Failed uploads and deletions";
    REMOTE_DOWNLOADS Counter "caudal_remote_downloads_total" "Requests to remote storage for reads";
    REMOTE_DOWNLOADED Counter "caudal_remote_downloaded_bytes_total" "Bytes downloaded";
    REMOTE_DOWNLOAD_FAILURES Counter "caudal_remote_download_failures_total" "Failed downloads";
    REMOTE_CACHE Gauge "caudal_remote_cache_bytes" "Memory that holds downloaded records";

    UNFINISHED_TRANSACTIONS Gauge "caudal_transactions_unfinished" "Transactions that this broker coordinates, and that are open or wait for their markers";
    OLDEST_TRANSACTION Gauge "caudal_transaction_oldest_age_seconds" "Age of the oldest unfinished transaction that this broker coordinates, or that is open in a partition which it leads; 0 if there is none";

    GROUPS Gauge "caudal_groups" "Consumer groups that this broker coordinates";
    GROUP_MEMBERS Gauge "caudal_group_members" "Members of a consumer group that this broker coordinates";
    GROUP_LAG_RECORDS Gauge "caudal_group_lag_records" "Consumer lag: records in the partition that the group has not committed";
    GROUP_LAG_SECONDS Gauge "caudal_group_lag_seconds" "Age of the oldest record that the group has not committed, since the leader appended it; 0 if there is no lag";
    GROUP_NO_COMMIT Gauge "caudal_group_no_commit" "1 if the group has no committed offset in the partition, so that its lag counts from the log start";

    QUEUES Gauge "caudal_queues" "Queues, including share groups, that this broker coordinates";
    QUEUE_LAG Gauge "caudal_queue_lag_records" "Records that the queue has not finished, including those that it has not read yet";
    QUEUE_DEAD_LETTERS Gauge "caudal_queue_dead_letters" "The queue's dead letters that have not been redriven or discarded, including those from before a restore";
    QUEUE_DEAD_LETTERS_EXPIRY Gauge "caudal_queue_dead_letters_expiry_timestamp_seconds" "When the oldest waiting dead letter reaches the retention time of its topic; absent if none will";
    QUEUE_DEAD_LETTERS_EXPIRED Gauge "caudal_queue_dead_letters_expired" "Dead letters that retention or a trim deleted while they waited, since the last redrive; an estimate if the topic is shared";
    QUEUE_FORWARD_WAITING Gauge "caudal_queue_forward_waiting" "Records that wait in a forwarding queue until they are due";
    QUEUE_FORWARD_LATE Gauge "caudal_queue_forward_late_seconds" "How long ago a forwarding queue should have moved or delivered its most overdue record";
    QUEUE_FORWARD_BLOCKED Gauge "caudal_queue_forward_blocked" "1 if a forwarding queue cannot forward records, or its waiting topic can lose them";
    QUEUE_EARLY Counter "caudal_queue_early_records_total" "Records that a queue without delays made available before the time in their deliver-at header, as counted by this broker";
    QUEUE_PARKED_KEYS Gauge "caudal_queue_parked_keys" "Keys of an ordered queue with so many unfinished records that their further ones stay in the log";
    QUEUE_DELIVERIES Counter "caudal_queue_deliveries_total" "Records delivered since the queue was created, including redeliveries";
    QUEUE_OPEN Gauge "caudal_queue_open_records" "Unfinished records that the queue has read, by state: ready, leased, delayed or dead";
    QUEUE_OUTCOMES Counter "caudal_queue_outcomes_total" "Records since the queue was created, by outcome: accepted, released, expired, dead_lettered, dropped or removed";
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn names_are_as_prometheus_wants_them() {
        let names: BTreeSet<&str> = ALL.iter().map(|family| family.name).collect();
        assert_eq!(names.len(), ALL.len(), "no name twice");
        for Family { name, kind, help } in ALL {
            let plain = name.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'_');
            assert!(plain && (name.starts_with("caudal_") || name.starts_with("process_")), "{name}");
            assert_eq!(*kind == Kind::Counter, name.ends_with("_total"), "{name}");
            assert!(*kind != Kind::Histogram || name.ends_with("_seconds"), "{name}");
            assert!(!help.ends_with('.') && !help.contains('\n'), "{name}");
        }
    }
}
