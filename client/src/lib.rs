//! The Caudal SDK for services. Everything starts with a [`Client`], which connects to a cluster and builds the others.
//!
//! # Write records
//! A [`Producer`] batches, compresses and retries. By default each record is written only once, and synced on a majority.
//!
//! ```no_run
//! use caudal_client::{Client, NewRecord};
//!
//! # async fn run() -> Result<(), caudal_client::Error> {
//! let client = Client::connect("127.0.0.1:7171").await?;
//! let producer = client.producer().build().await?;
//! let delivery = producer.send(NewRecord::to("orders").key("17").value("paid")).await?;
//! println!("written at offset {:?}", delivery.await?.offset);
//! producer.close().await
//! # }
//! ```
//!
//! # Read them in a group
//! The instances of a [`Consumer`] with the same group share the partitions, and handle each record at least once.
//!
//! ```no_run
//! # async fn run(client: caudal_client::Client) -> Result<(), caudal_client::Error> {
//! let mut consumer = client.consumer().group("billing").subscribe(["orders"]).build().await?;
//! consumer.control().stop_when(tokio::signal::ctrl_c());
//! while let Some(record) = consumer.next().await? {
//!     println!("{:?}", record.value);
//! }
//! consumer.close().await
//! # }
//! ```
//!
//! # Work on a queue
//! A [`QueueReceiver`] shares a queue with any number of workers. A message that fails is retried, and blocks no other.
//!
//! ```no_run
//! # async fn send(record: &caudal_client::Record) -> Result<(), std::io::Error> { Ok(()) }
//! # async fn run(client: caudal_client::Client) -> Result<(), caudal_client::Error> {
//! let receiver = client.queue_receiver("mail").build().await?;
//! receiver.control().stop_when(tokio::signal::ctrl_c());
//! let working = receiver.handle_concurrently(16, async |message| {
//!     match send(message.record()).await {
//!         Ok(()) => message.accept(),
//!         Err(error) => message.release_with(error),
//!     };
//! });
//! working.await.and(receiver.close().await)
//! # }
//! ```
//!
//! # Where to look next
//! | to | see |
//! |---|---|
//! | connect with credentials, or before the cluster is up | [`Profile`], [`ClientBuilder`], [`ClientBuilder::wait_for_cluster`] |
//! | read the latest record of a key, or its history | [`Client::get`], [`Client::history`] |
//! | store a retried record once, or write only if a key is unchanged | [`Client::publish`], [`Client::publish_if`], [`Client::update`] |
//! | keep the latest value of each key in memory, with the feature `schemas` | `Client::table` |
//! | shut down gracefully | [`Control`] |
//! | serve a readiness probe or metrics | [`Status`] |
//! | handle several records at a time | [`Consumer::handle_concurrently`] |
//! | read, transform and write exactly once | [`Processor`] |
//! | write to several partitions atomically | [`TransactionalProducer`] |
//! | encode and decode `serde` types, with the feature `schemas` | [`SchemaRegistry`] |
//! | react to an error | [`Error`], [`ErrorKind`] |
//! | manage topics, groups, queues, users and brokers | [`Admin`], and its types in [`administration`] |
//!
//! The SDK logs through `tracing`, with targets that begin with `caudal_client`.
//!
//! # If your application uses rustls with `ring`
//! This crate enables the provider `aws-lc-rs` of rustls. With two providers, your own `ClientConfig::builder()`, or that of
//! another library, panics:
//!
//! ```text
//! Could not automatically determine the process-level CryptoProvider from Rustls crate features.
//! ```
//!
//! Select yours in the first line of `main`. The SDK's own connections do not use that default.
//!
//! ```text
//! let _ = rustls::crypto::ring::default_provider().install_default();
//! ```
//!
//! # Compatibility
//! A program that uses what the manual and the examples show keeps working in later releases, unless the changelog has an upgrade
//! step for it. Other items may change, and the changelog lists those that are removed. Results can gain fields, and enums other
//! than [`ErrorKind`] can gain variants. New settings are added as methods of the builders, which have all settings:
//! [`Client::builder`], [`Client::producer`], [`Client::consumer`] (including those of its group) and [`Admin::new_topic`].

// These modules make decisions and do no input or output; time and random numbers are arguments: `batcher`, `partitioner`,
// `partition_queue`, `sequence`, `retry`, `metadata`, `cursor`, `membership`, `commits`. These modules do the input and
// output: `client`, `connection`, `security`, `producer/`, `consumer/`, `queue/`, `transaction/`, `admin`, `offsets`, `keys`,
// `publish`.
mod admin;
pub mod administration;
mod alarm;
mod background;
mod batcher;
mod client;
mod clock;
mod commits;
mod concurrency;
pub mod config;
mod connection;
mod consumer;
mod control;
mod cursor;
mod delay;
mod delivery;
mod error;
mod group;
mod health;
mod incoming;
mod keys;
mod lookup;
mod membership;
mod metadata;
mod offsets;
mod outgoing;
mod partition_queue;
mod partitioner;
mod producer;
mod publish;
mod queue;
mod record;
mod repeated_request;
mod retry;
mod security;
mod sequence;
mod status;
mod topic;
mod topic_wire;
mod transaction;
#[cfg(feature = "schemas")]
mod typed;
mod unreached;

pub use admin::Admin;
pub use admin::schemas::{SchemaDefinition, SchemaRegistry};
pub use caudal_proto::batch::Codec;
pub use caudal_proto::v1::Reason;
pub use client::{Client, ClientBuilder};
pub use config::{Acks, ClientConfig, ConsumerConfig, OutOfRange, ProducerConfig};
pub use consumer::{
    Assignment, Consumer, ConsumerBuilder, ConsumerEvent, Isolation, RecordBatch, Records, Start, Tail,
};
pub use control::Control;
pub use delivery::{BatchReceipt, Deliveries, Delivery, Receipt, Replica, SendAllError};
pub use error::{Error, ErrorKind};
pub use group::{Assignor, GroupConfig, NewOffset, Subscription};
#[cfg(feature = "schemas")]
pub use keys::Table;
pub use keys::{ReadBatch, TopicReader, TopicReaderBuilder, VersionedRecord};
pub use producer::{Producer, ProducerBuilder, TrySendError};
pub use publish::{RecordPosition, VersionedWrite};
pub use queue::{Confirmation, QueueMessage, QueueReceiver, QueueReceiverBuilder};
pub use record::{Header, NewHeader, NewRecord, PublishRecord, Record};
pub use security::Profile;
pub use status::{PartitionStatus, Status};
pub use transaction::{
    OutputRecord, Processor, ProcessorBuilder, TransactionalProducer, TransactionalProducerBuilder,
};
#[cfg(feature = "schemas")]
pub use typed::{RecordDecoder, RecordSchema};
