//! The limits that all listeners share, with their reasons. Those of the crates below are re-exported.

pub use caudal_broker_runtime::limits::*;

/// The largest gRPC message that the broker accepts or sends.
pub const GRPC_MESSAGE_BYTES_MAX: usize = 64 * 1024 * 1024;

/// Partitions named in one produce or fetch request.
pub const ITEMS_PER_REQUEST_MAX: usize = 10_000;

/// Batch bytes that one produce stream may have sent and that the broker has not answered yet.
pub const PRODUCE_WINDOW_BYTES: u64 = BATCH_BYTES_CEILING as u64 + PRODUCE_GRANT_BYTES;

/// The same for all producers on one shard's connections, whatever protocol they speak, since these batches lie in memory. When
/// a few producers use it up, each of the others may still send its equal share.
pub const STREAMED_BYTES_MAX: u64 = 32 * 1024 * 1024;

/// The same with the least memory: two batches of the default maximum size.
pub const STREAMED_BYTES_MIN: u64 = 2 * 1024 * 1024;

/// A produce stream grants bytes in steps of this size. Steps are large enough to cost nothing, and small enough that a batch
/// of [`BATCH_BYTES_CEILING`] always fits once the stream's earlier ones are answered.
pub const PRODUCE_GRANT_BYTES: u64 = 2 * 1024 * 1024;

/// Batches that one produce stream may have in flight; until some are answered, the broker reads no more of them.
pub const PRODUCE_IN_FLIGHT_MAX: usize = 4096;

/// How long an import waits for the log to reach its `expected_end`. An importer overlaps only requests that take less.
pub const IMPORT_ORDER_WAIT_MS: u64 = 2_000;

/// Plain records in one item of a unary produce: the shard's thread encodes them.
pub const PLAIN_RECORDS_MAX: usize = 100_000;

/// Uncompressed batches up to this size are made into plain records by the shard's thread, once for each fetch.
pub const PLAIN_AT_ONCE_BYTES: usize = 4 * 1024;

/// The memory of the cache of decompressed batches.
pub const INFLATED_CACHE_BYTES_MAX: usize = 256 * 1024 * 1024;

/// A batch leaves that cache if it is not used for once to twice this time.
pub const INFLATED_CACHE_IDLE_MS: u64 = 10_000;

/// Bytes of batches in one fetch response.
pub const FETCH_BYTES_MAX: usize = 16 * 1024 * 1024;

/// After a read of this size, the next one of the same partition is begun before the client asks. So a fetch begins 64 at most.
pub const READ_AHEAD_FROM_BYTES: usize = FETCH_BYTES_MAX / 64;

/// A connection moves to a replay thread if it fetches this many bytes of old records at once. Less is not worth the move.
pub const REPLAY_FROM_BYTES: usize = 32 * 1024;

/// A fetch that has records reads no further partition after this long, if reads are waiting for the disk.
pub const FETCH_DISK_WAIT_MS: u64 = 500;

/// How long the result of a read ahead waits for its fetch.
pub const READ_AHEAD_KEPT_MS: u64 = 1_000;

/// The longest wait of a unary fetch.
pub const FETCH_WAIT_MS_MAX: u32 = 60_000;

/// How long the creation of a topic waits for the leaders of its partitions.
pub const CREATE_WAIT_MS: u64 = 5_000;

/// How long `DescribeBalancer` waits for the controller to examine the latest change. It begins a pass every second.
pub const BALANCER_WAIT_MS: u64 = 3_000;

/// The pause between two checks for that.
pub const BALANCER_CHECK_MS: u64 = 100;

/// A response names at most one more invalid record for this many bytes of a batch, so that a small compressed batch cannot cause
/// a large response.
pub const BATCH_BYTES_PER_RECORD_ERROR: usize = 16;

/// How long `SkipLostOffsets` waits for its result, which takes a synced file for each range. The SDK waits for 30 s.
pub const SKIP_LOST_WAIT_MS: u64 = 25_000;

/// How often it checks meanwhile.
pub const SKIP_LOST_CHECK_MS: u64 = 50;

/// How often `AcceptLoss` checks a recovery before the client must repeat it. The CLI divides its 10 s among the brokers.
pub const LOSS_RECOVERY_CHECKS: usize = 4;

/// The pause between those checks.
pub const LOSS_RECOVERY_CHECK_MS: u64 = 200;

/// Threads that validate batches against schemas. Each holds one decompressed batch.
pub const VALIDATING_AT_ONCE: usize = 8;

/// Those of them that one user may hold. With little memory, there are fewer in the same proportion.
pub const VALIDATING_PER_USER: usize = 6;

/// A topic's rejected records are logged at most once in this time.
pub const REJECTION_LOG_MS: u64 = 10_000;

/// Pairs of a topic and an HTTP status that are logged in that time.
pub const REJECTION_LOG_KINDS_MAX: usize = 100;

/// Threads that read the schema registry, and as many that check schemas.
pub const REGISTRY_THREADS: usize = 4;

/// The topics that health names because they lack a schema.
pub const SCHEMA_WARNINGS_MAX: usize = 100;

/// How long the validation of one batch may take: less than the request timeout of Kafka's clients.
pub const VALIDATION_SECONDS_MAX: u64 = 20;

/// How long validation does not contact the registry after it was unavailable.
pub const VALIDATION_RETRY_MS: u64 = 1000;

/// The invalid records of a batch that are reported. More than a Pub/Sub or Kinesis request has entries.
pub const VIOLATIONS_MAX: usize = 1024;

/// How long one request may look up timestamps on a thread of the reader pool: each may inflate a batch. Clients wait for five
/// seconds, and then ask again for what is left.
pub const TIMES_MS_MAX: u64 = 2_000;

/// Longer ones are no safer: SCRAM hashes them first.
pub const PASSWORD_BYTES_MAX: usize = 1024;

/// Salts that a broker draws, and those that it shows for unknown users.
pub const SALT_BYTES: usize = 24;

/// How long a token from `Authenticate` opens requests.
pub const TOKEN_MS: u64 = 60 * 60 * 1000;

/// What a broker receives ahead of the client for a call that it has passed to another broker.
pub(crate) const PASSAGE_STREAM_WINDOW_BYTES: u32 = 1024 * 1024;

/// The same for all calls of one client connection to one broker.
pub(crate) const PASSAGE_CONNECTION_WINDOW_BYTES: u32 = 4 * PASSAGE_STREAM_WINDOW_BYTES;

/// The largest HTTP/2 frame of their responses.
pub(crate) const PASSAGE_FRAME_BYTES_MAX: u32 = 256 * 1024;

/// How far the clock of an OpenID provider may differ from the cluster's time.
pub const OIDC_LEEWAY_MS: i64 = 30_000;

/// The longest remaining lifetime of a token that is signed with a user's key. Google's clients use one hour.
pub const KEY_TOKEN_MS_MAX: i64 = 12 * 60 * 60 * 1000;

/// The size of a user's RSA key. A larger key would make forged tokens expensive to reject.
pub const USER_KEY_BITS: std::ops::RangeInclusive<u32> = 2048..=4096;

/// The encoding of such a key, which is checked before it is parsed.
pub const USER_KEY_BYTES_MAX: usize = 1024;

/// How long a token with an unknown key waits for a fetch of the provider's keys; less than [`LOGIN_MS`].
pub const OIDC_FETCH_WAIT_MS: u64 = 8_000;

/// Signing keys in a key set: a token without `kid` is tried with each.
pub const OIDC_KEYS_MAX: usize = 256;

/// A connection that has proven no user for this long is closed.
pub const LOGIN_MS: u64 = 10_000;

/// How far the date of a SigV4 signature may be from the broker's time, as on AWS.
pub const SIGNATURE_SKEW_MS_MAX: u64 = 15 * 60 * 1000;

/// The same for the signature of a webhook, as in the libraries of Stripe and Standard Webhooks.
pub const WEBHOOK_SKEW_MS_MAX: u64 = 5 * 60 * 1000;

/// The secrets of one webhook endpoint. A wrong signature costs one HMAC of the body for each.
pub const WEBHOOK_SECRETS_MAX: usize = 8;

/// Wrong signatures are not slowed down, so a secret must be too long to guess.
pub const WEBHOOK_SECRET_BYTES_MIN: usize = 16;

/// The signatures of one delivery that are compared. A sender has one for each of its secrets.
pub const WEBHOOK_SIGNATURES_MAX: usize = 16;

/// An event's id or type, and the name or the value of a vendor's header.
pub const WEBHOOK_TEXT_BYTES_MAX: usize = 256;

/// The vendor's headers that a record keeps. Senders have about ten, and a Pub/Sub client can publish at most 100 again.
pub const WEBHOOK_VENDOR_HEADERS_MAX: usize = 32;

/// A body up to this size is verified on the shard's thread.
pub const WEBHOOK_INLINE_BYTES_MAX: usize = 32 * 1024;

/// Anybody can send a body that is not verified yet, so the large ones get only this fraction of the memory for requests.
pub const WEBHOOK_UNVERIFIED_DIVISOR: usize = 4;

/// How often the files of secrets are read, and the endpoints' topics and users are looked up.
pub const WEBHOOK_CHECK_MS: u64 = 1_000;

/// A message of SCRAM: a name, nonces and a proof. The broker keeps several copies of the first until the second comes.
pub const SCRAM_MESSAGE_BYTES_MAX: usize = 1024;

/// Passwords that are derived at a time: each takes a core for a millisecond.
pub const DERIVATIONS_AT_ONCE: usize = 4;

/// The pause after the first wrong password from one address for one name; it doubles with each further one.
pub const GUESS_PAUSE_FIRST_MS: u64 = 50;

/// The longest such pause: a client with the right password still logs in within [`LOGIN_MS`].
pub const GUESS_PAUSE_MS_MAX: u64 = 2_000;

/// Attempts that would wait longer for their turn are told to try again: the SDK takes a silent broker for dead.
pub const GUESS_WAIT_MS_MAX: u64 = 400;

/// Pairs of address and name whose wrong passwords are remembered.
pub const GUESSERS_MAX: usize = 10_000;

/// The different wrong passwords that are remembered for each of them, so that a repetition is not taken for a new guess.
pub const WRONG_PASSWORDS_MAX: usize = 8;

/// The logins that one connection remembers. A proxy sends the requests of many users over it.
pub const LOGINS_PER_CONNECTION_MAX: usize = 256;

/// How often ended logins, overdue connections and events for the audit trail are looked for.
pub const ACCESS_TICK_MS: u64 = 250;

/// How long the answer to a change of users or rules waits for brokers that have not applied it.
pub const ACCESS_APPLIED_WAIT_MS: u64 = 2_000;

/// A user may use at once what its quota allows in this time.
pub const QUOTA_BURST_MS: u64 = 1_000;

/// A write request above its quota is rejected after this time. After [`RELAY_MS`], its outcome would be reported as unknown.
pub const QUOTA_PRODUCE_WAIT_MS: u64 = RELAY_MS - 5_000;

/// A fetch above its quota is answered without records after this time, well before clients give up.
pub const QUOTA_FETCH_WAIT_MS: u64 = 1_000;

/// Equal logins and refusals within this time become one event with a count.
pub const AUDIT_FOLD_MS: u64 = 10_000;

/// Different logins and refusals within that time; further ones are counted as lost.
pub const AUDIT_FOLDED_MAX: usize = 2_000;

/// Events that wait for the audit topic. Half of the room is kept for changes.
pub const AUDIT_WAITING_MAX: usize = 20_000;

/// Events in one batch, in bytes: well below the default of `max.message.bytes`.
pub const AUDIT_BATCH_BYTES: usize = 256 * 1024;

/// Characters of what an event says.
pub const AUDIT_TEXT_CHARS_MAX: usize = 2_000;

/// Clients that are listed as served only because `security.require` is false.
pub const TOLERATED_MAX: usize = 1_000;

/// How long such a client stays in the list after its last request.
pub const TOLERATED_MS: u64 = 10 * 60 * 1000;

/// Bytes of incompletely received gRPC messages of one shard: they lie in memory.
pub const INCOMPLETE_BYTES_MAX: usize = 512 * 1024 * 1024;

/// The same for one client (one address), on all shards and listeners. The largest Kafka request has 100 MiB, and others may
/// arrive beside it.
pub const INCOMPLETE_BYTES_PER_CLIENT_MAX: usize = 160 * 1024 * 1024;

/// Above this, a client's requests to the Kafka listener use its reserve, or else are read one at a time, so that the largest
/// one still fits.
pub const INCOMPLETE_BYTES_TOGETHER: usize = 60 * 1024 * 1024;

/// A reserve for messages of at most [`SHORT_MESSAGE_BYTES`]. Other clients at the same address may have
/// used up the rest, and heartbeats of group members must get through.
pub const INCOMPLETE_BYTES_FOR_SHORT: usize = 16 * 1024 * 1024;

/// See [`INCOMPLETE_BYTES_FOR_SHORT`].
pub const SHORT_MESSAGE_BYTES: usize = 64 * 1024;

/// The least memory for the requests of one client. A proxy is one client, and less would reject its ordinary load.
pub const REQUEST_BYTES_PER_CLIENT_MIN: usize = 30 * 1024 * 1024;

/// The largest request that may use a reserve. By default, producers send about 1 MiB at most.
pub const ORDINARY_REQUEST_BYTES: usize = 2 * 1024 * 1024;

/// How far such requests may exceed the limits of their client, shard and broker, so that larger ones are throttled first.
pub const INCOMPLETE_BYTES_FOR_ORDINARY: usize = 32 * 1024 * 1024;

/// The reserve for such Kafka requests of one client. Each takes its whole size at once, so it never waits for another one.
pub const REQUEST_RESERVE_BYTES_PER_CLIENT: usize = 128 * 1024 * 1024;

/// The same for all clients of a broker.
pub const REQUEST_RESERVE_BYTES: usize = 4 * REQUEST_RESERVE_BYTES_PER_CLIENT;

/// The reserve for the responses of a client that has reached [`RESPONSE_BYTES_PER_CLIENT_MAX`].
pub const RESPONSE_RESERVE_BYTES_PER_CLIENT: usize = 128 * 1024 * 1024;

/// A connection that holds this much of the reserve waits, so that its streams cannot take all of it.
pub const RESPONSE_RESERVE_BYTES_PER_CONNECTION: usize = 2 * 1024 * 1024;

/// Replaces [`FETCH_BYTES_MAX`] for responses from the reserve. The first batch is always sent whole.
pub const REDUCED_FETCH_BYTES: usize = 512 * 1024;

/// Requests and streams that one shard serves at a time.
pub const REQUESTS_PER_SHARD_MAX: usize = 32 * 1024;

/// The same for one client: an idle stream takes some 30 KB.
pub const REQUESTS_PER_CLIENT_MAX: usize = REQUESTS_PER_SHARD_MAX / 4;

/// What an open request or stream counts against the broker's memory.
pub const OPEN_REQUEST_BYTES: usize = 32 * 1024;

/// While that memory is full, a connection may still have this many requests, which are all that a Kafka connection needs.
pub const REQUESTS_PER_CONNECTION_RESERVED: usize = 2;

/// And a client may have this many on each shard.
pub const REQUESTS_PER_CLIENT_RESERVED: usize = 16;

/// How long a shard works on long requests before it serves others, in µs.
pub const TURN_MICROS: u64 = 200;

/// How often it then looks at its sockets and runs what is ready: a short request passes about as many tasks.
pub const REST_ROUNDS: usize = 12;

/// A busy shard ends that rest after this many µs, so that long requests go on.
pub const REST_MICROS: u64 = 3 * TURN_MICROS;

/// The same for partitions that are read or described.
pub const STEP_ITEMS: usize = 64;

/// Offsets that one call asks a leader for; more are split into several calls, which run at the same time.
pub const GROUP_PLACES_PER_CALL: usize = 250;

/// How long a list or a description waits for another broker; after that the response says what is missing.
pub const QUERY_MS: u64 = 3_000;

/// The same for a replica's losses: it reads the segments around them. An acceptance waits twice, within a client's 30 s.
pub const LOSSES_QUERY_MS: u64 = 10_000;

/// Partitions whose log ends are cached for commits, at 32 bytes each. Those of further partitions are asked for again.
pub const GROUP_ENDS_KNOWN_MAX: usize = 200_000;

/// How long the controller may take to confirm that a topic does not exist.
pub const CONFIRM_MISSING_MS: u64 = 2_000;

/// How long a forwarded request may take: the client gives up before.
pub const FORWARD_MS: u64 = 30_000;

/// Concurrent calls of `caudal remote` on one broker. Each has threads of its own, and may hold a whole object in memory.
pub const REMOTE_ADMIN_CALLS_MAX: usize = 4;

/// How long a forwarded request waits for a leader. The SDK gives each of three brokers 10 s, and must hear that it may retry.
pub const ELECTION_WAIT_MS: u64 = 5_000;

/// Calls in progress on a connection to another broker, which accepts twice as many. Further calls open another connection.
pub const CALLS_PER_CONNECTION_MAX: usize = 512;

/// How long an isolated or withdrawn broker keeps an HTTP connection at least. A client that has no other broker must not need a
/// login for each request.
pub const RECONNECT_MS: u64 = 5_000;

/// How often a connection that is to be closed is checked for open requests.
pub const IDLE_CHECK_MS: u64 = 50;

/// A broker that has been down for this long is not waited for. One that is merely slow counts as down for a shorter time.
pub const DEAD_AFTER_MS: u64 = 5_000;

/// How often a call to another broker checks that.
pub const DEAD_CHECK_MS: u64 = 250;

/// How long a broker must seem to have exited before its `Consume` members are removed. If a firewall only makes it seem so, that
/// broker notices the coordinator's silence meanwhile, and stops sending records.
pub const ORPHAN_WAIT_MS: u64 = 500;

/// How many of those members are removed at a time from the groups of one partition.
pub const ORPHANS_AT_ONCE: usize = 64;

/// How long a gRPC request is relayed through elections. Most take less than a second.
pub const RELAY_MS: u64 = 20_000;

/// The pause between two attempts to reach a leader.
pub const RELAY_PAUSE_MS: u64 = 50;

/// How often a broker reads the schema registry's log without a request, and so how long it may miss a deletion.
pub const SCHEMAS_POLL_MS: u64 = 1_000;

/// How long a broker relies on its copy of the schema registry, from the start of the catch-up that obtained a lease.
pub const SCHEMAS_LEASE_MS: u64 = 1_000;

/// When the leader regards such a lease as expired. The difference allows for clocks that run at different rates.
pub const SCHEMAS_LEASE_EXPIRY_MS: u64 = SCHEMAS_LEASE_MS + SCHEMAS_LEASE_MS / 10;

/// The pause between two renewals of that lease.
pub const SCHEMAS_RENEWAL_MS: u64 = SCHEMAS_LEASE_MS / 3;

/// How long a broker renews it after the last request that needed it.
pub const SCHEMAS_LEASE_IDLE_MS: u64 = 60_000;

/// How long a request waits for the schema registry's log. It outlasts an election.
pub const SCHEMAS_WAIT_MS: u64 = ELECTION_WAIT_MS + 1_000;

/// The pause between two exports of the schema registry to remote storage, unless the upload interval is shorter.
pub const SCHEMAS_EXPORT_MS: u64 = 10_000;

/// One read of the schema registry's log.
pub const SCHEMAS_READ_BYTES: usize = 1024 * 1024;

/// How long a request waits for this broker to apply a change that the controller has made.
pub const CATALOG_WAIT_MS: u64 = 3_000;

/// The longest wait of a relayed long poll.
pub const RELAY_POLL_MS_MAX: u32 = 25_000;

/// Long polls that a broker relays at a time; further ones wait.
pub const RELAY_POLLS_MAX: usize = 512;

/// The same for one client.
pub const RELAY_POLLS_PER_CLIENT_MAX: usize = RELAY_POLLS_MAX / 4;

/// The time between two samples of the statistics.
pub const HISTORY_STEP_MS: u32 = 10_000;

/// Samples that are kept: an hour.
pub const HISTORY_SAMPLES: usize = 360;

/// Topics whose history a broker keeps, at 5,760 bytes each.
pub const HISTORY_TOPICS_MAX: usize = 100;

/// Groups whose history a broker keeps, at 2,880 bytes each.
pub const HISTORY_GROUPS_MAX: usize = 250;

/// A sample is shown only when it is this old, because a sum would lack the brokers that have not taken theirs yet.
pub const HISTORY_SETTLE_MS: i64 = 500;

/// How long the statistics wait for the free space of a disk; after that they leave it out.
pub const STATISTICS_DISK_WAIT_MS: u64 = 1_000;

/// How long a request for records waits for their repair; then it is answered without them, and the client asks again.
pub const REPAIR_WAIT_MS: u64 = 10_000;

/// Partitions of one fetch or stream that download from the remote store at a time: about as many bytes as fit into a response.
pub const DOWNLOADS_PER_READER_MAX: usize = 16;

/// How long a long poll holds back an error of the remote store. Kafka's clients would otherwise retry without a pause.
pub const REMOTE_ERROR_PAUSE_MS: u64 = 500;

/// How long the searches by time of one request wait for repairs; less than another broker waits for the response.
pub const TIMES_REPAIR_WAIT_MS: u64 = 2_500;

/// The pause before such a search is repeated.
pub const TIMES_REPAIR_PAUSE_MS: u64 = 250;

/// Groups that are described at a time on the connections of one shard: a large one takes milliseconds of its time.
pub const DESCRIBING_AT_ONCE: usize = 8;

/// The same for one client.
pub const DESCRIBING_AT_ONCE_PER_CLIENT: usize = 2;

/// Bytes of one produce call that are under way together. The records of all others wait for the sync that carries them.
pub const PRODUCE_CALL_BYTES_AT_ONCE: u64 = 4 * 1024 * 1024;

/// Memory that the description of one partition takes, about.
pub const PARTITION_TOLD_BYTES: usize = 200;

/// Partitions that the answer to such a request describes; a topic that is named twice counts twice.
pub const PARTITIONS_TOLD_MAX: usize = 200_000;

/// An answer that describes more partitions waits until its client has read enough of its other answers.
pub const PARTITIONS_TOLD_UNCOUNTED: usize = 2_000;

/// How long a health check waits for the shards' budgets. A stalled broker must still report its problems in time.
pub const USAGE_WAIT_MS: u64 = 500;

/// Problems that a broker reports about itself at a time.
pub const PROBLEMS_TOLD_MAX: usize = 1000;

/// Characters of a client's name that a group keeps.
pub const CLIENT_NAME_CHARS_MAX: usize = 100;

/// Groups named in one request.
pub const GROUPS_PER_REQUEST_MAX: usize = 10_000;

/// The least age of the earlier observation that a group's progress is compared with: members commit every few seconds.
pub const GROUP_COMPARED_MS: u64 = 5_000;

/// Time between the two observations of a group that has no earlier one.
pub const GROUP_LOOK_AGAIN_MS: u64 = 2_000;

/// Time between two surveys of the groups that a broker coordinates, for its metrics.
pub const GROUP_LOOK_MS: u64 = 5_000;

/// Partitions in one such survey: each of the two lag metrics has as many series.
pub const GROUP_LOOK_PARTITIONS_MAX: usize = 20_000;

/// Groups in one such survey; those with members come first.
pub const GROUPS_LOOKED_AT_MAX: usize = 1_000;

/// How long a metrics page waits for a shard or the disk thread; after that it leaves their figures out.
pub const HTTP_WAIT_MS: u64 = 2_000;

/// Inputs in a shard's mailbox; when it is full, senders wait.
pub const SHARD_INBOX_MAX: usize = 16 * 1024;

/// The first compressed batches of a connection are inflated to verify their largest timestamp. If none of these is wrong, the
/// client is trusted: whether it sets that field depends on its library.
pub const VERIFIED_BATCHES: u32 = 100;

/// Partitions whose next batch does not fit into the rest of a response, before the others are not looked at any more.
pub const FETCH_MISSES_MAX: usize = 16;

/// A fetch reads no further partition after it has passed this many bytes of aborted batches.
pub const FETCH_OMITTED_BYTES_MAX: usize = 16 * 1024 * 1024;

/// How many offsets at the end of a partition are read to learn whether a consumer's lag is only markers and aborted records.
pub const OMITTED_OFFSETS_SCANNED_MAX: i64 = 100_000;

/// The same if they must be downloaded from the remote store, which may happen for every scrape.
pub const OMITTED_OFFSETS_DOWNLOADED_MAX: i64 = 100;

/// A batch that the broker builds is closed at this size, because every read of one of its records decodes it from the start.
pub const SPLIT_BATCH_BYTES: usize = 1024 * 1024;

/// The same in records.
pub const SPLIT_BATCH_RECORDS: usize = 4096;

/// How long a request about the end of partitions waits for the commit of records that are already acknowledged.
pub const ACKNOWLEDGED_WAIT_MS: u64 = 2_000;

/// The least time between two log messages about certificates, or about OIDC tokens, that authenticate no user.
pub const SUBJECT_LOG_MS: u64 = 10_000;

/// Keys in one `Get`.
pub const GET_KEYS_MAX: usize = 1_000;

/// Their total size. Every leader receives all of them.
pub const GET_KEY_BYTES_MAX: usize = 1024 * 1024;

/// The records in the response to a `Get`.
pub const GET_BYTES_MAX: usize = FETCH_BYTES_MAX;

/// What one broker scans for a `Get`, after decompression.
pub const GET_SCAN_BYTES_MAX: usize = 1024 * 1024 * 1024;

/// The same in time. It is well below [`RELAY_MS`], so that the client learns of the limit, and not of a timeout.
pub const GET_SCAN_MS: u64 = 10_000;

/// How often a broker that serves gets for an indexed topic checks that all its keys are in their own partitions.
pub const ROUTE_CHECK_MS: u64 = 1_000;

/// The same while the index is being built.
pub const ROUTE_RETRY_MS: u64 = 100;

/// What one broker scans for a `Read` before it reports its progress.
pub const SCAN_STEP_BYTES: usize = 32 * 1024 * 1024;

/// The same in time.
pub const SCAN_STEP_MS: u64 = 500;

/// The records that such a step returns. The last one may exceed it. It fits the reserve for responses.
pub const SCAN_PAGE_BYTES: usize = REDUCED_FETCH_BYTES;

/// The batches that a scan reads from the log at a time.
pub const SCAN_READ_BYTES: usize = 256 * 1024;

/// The offsets in the first window of a backward scan. Windows grow only while they are small in bytes, so that a response
/// with one large record does not cost a scan of many.
pub const SCAN_WINDOW_OFFSETS: i64 = 1;

/// A backward scan abandons a larger window for a smaller one, because it can stop only between windows.
pub const SCAN_WINDOW_BYTES_MAX: usize = 8 * 1024 * 1024;

/// How long a `Read` waits for new records before it sends an empty response.
pub const SCAN_WAIT_MS: u64 = 5_000;

/// How long a `Read` scans without a match before it sends its cursor.
pub const READ_PROGRESS_MS: u64 = 1_000;

/// The records in one response of a `Read`. The last one may exceed it; gRPC clients accept 4 MiB by default.
pub const READ_RESPONSE_BYTES: usize = 1024 * 1024;

/// The records that a `Read` holds to merge partitions by timestamp. Beyond this, it sends them without waiting.
pub const READ_BUFFER_BYTES_MAX: usize = 4 * 1024 * 1024;

/// The pause between two checks of whether a committed transaction has its markers, which usually take one commit.
pub const COMMIT_POLL_MS: u64 = 2;

/// What a leader scans for the ids of one batch where its index lacks them. Beyond that, the write waits for the index.
pub const ID_SCAN_BYTES_MAX: usize = 64 * 1024 * 1024;

/// How long a leader repeats the lookups for a guarded batch before its sender must try again.
pub const GUARDED_WAIT_MS: u64 = 2_000;

/// The pause while such a batch waits for an index, a transaction or the first id of its topic.
pub const GUARDED_PAUSE_MS: u64 = 10;

/// For how long after a conditional write the keys of all batches of its partition are hashed.
pub const CONDITIONS_MS: u64 = 60_000;

/// How far before a topic's first id its window begins, because the brokers' clocks differ.
pub const FIRST_ID_MARGIN_MS: i64 = 5_000;

/// Records of this size are copied into batches in one step,
pub const SPLIT_STEP_BYTES: usize = 128 * 1024;

/// and each counts this much in addition.
pub const SPLIT_RECORD_BYTES: usize = 64;
