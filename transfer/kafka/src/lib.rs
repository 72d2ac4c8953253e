//! The Kafka client with which a migration reads its source.
