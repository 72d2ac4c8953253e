//! Clients of the Kafka listener.

pub mod admin;
pub mod client;
pub mod message_set;
mod sasl;
pub mod sequences;
pub mod sessions;
pub mod share_consumer;
pub mod transactions;

use bytes::Bytes;
use caudal_kafka::Output;
use caudal_kafka::messages::list_offsets;

/// Any port.
pub const LISTEN: &str = "kafka.listen=127.0.0.1:0";

/// A request of 12 MB whose answer is as large, since it names the topics too: more than a socket takes.
pub fn long_names() -> Vec<Bytes> {
    let topic = |number: usize| list_offsets::Topic {
        name: format!("{number:0>32000}").into(),
        partitions: vec![list_offsets::Partition::default()],
    };
    let topics = (0..400).map(topic).collect();
    let request = list_offsets::Request { replica_id: -1, topics, ..Default::default() };
    let mut output = Output::default();
    output.request(6, 1, "test", &request);
    output.take()
}
