//! Compares every field of the broker's `pubsub.proto` with the published client.

use pb::push_config::NoWrapper;
use pb::streaming_pull_response::{
    AcknowledgeConfirmation, ModifyAckDeadlineConfirmation, SubscriptionProperties,
};
use pb::*;
use prost::Message;
use prost::encoding::{WireType, encode_key};
use prost_types::field_descriptor_proto::Type;
use prost_types::{FieldDescriptorProto, FileDescriptorSet};

use super::pb;

/// Decodes bytes as a published message. Returns its debug output and its encoding.
type Probe = fn(&[u8]) -> Option<(String, Vec<u8>)>;

macro_rules! probes {
    ($($name:ident)*) => {
        &[$((stringify!($name), |bytes| $name::decode(bytes).ok().map(|it| (format!("{it:#?}"), it.encode_to_vec())))),*]
    };
}

const PUBLISHED: &[(&str, Probe)] = probes! {
    Topic MessageStoragePolicy
    UpdateTopicRequest GetTopicRequest ListTopicsRequest ListTopicsResponse ListTopicSubscriptionsRequest
    ListTopicSubscriptionsResponse ListTopicSnapshotsRequest ListTopicSnapshotsResponse DeleteTopicRequest PubsubMessage
    PublishRequest PublishResponse Subscription PushConfig NoWrapper ExpirationPolicy DeadLetterPolicy RetryPolicy
    UpdateSubscriptionRequest ModifyPushConfigRequest GetSubscriptionRequest ListSubscriptionsRequest
    ListSubscriptionsResponse DeleteSubscriptionRequest ReceivedMessage PullRequest PullResponse StreamingPullRequest
    StreamingPullResponse AcknowledgeConfirmation ModifyAckDeadlineConfirmation SubscriptionProperties AcknowledgeRequest
    ModifyAckDeadlineRequest Snapshot CreateSnapshotRequest UpdateSnapshotRequest GetSnapshotRequest ListSnapshotsRequest
    ListSnapshotsResponse DeleteSnapshotRequest SeekRequest SeekResponse
};

/// The published fields that the broker leaves out.
const OMITTED: [(&str, i32); 5] = [
    // Output only.
    ("Topic", 7),
    ("Topic", 9),
    ("Subscription", 23),
    // pubsub_wrapper is the default.
    ("PushConfig", 4),
    // A temporary failure ends the stream instead.
    ("AcknowledgeConfirmation", 4),
];

fn encoded(number: i32, wire_type: WireType, value: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::new();
    encode_key(number as u32, wire_type, &mut bytes);
    [&bytes, value].concat()
}

/// A message in which only this field is set.
fn sample(field: &FieldDescriptorProto) -> Vec<u8> {
    let delimited = |value| encoded(field.number(), WireType::LengthDelimited, value);
    match field.r#type() {
        Type::Message | Type::Bytes if field.name() != "data" => delimited(&[0]),
        Type::String | Type::Bytes => delimited(b"\x01x"),
        _ => encoded(field.number(), WireType::Varint, &[1]),
    }
}

#[test]
fn every_field_has_its_published_name_and_number_and_none_is_overlooked() {
    let mut files = FileDescriptorSet::decode(caudal_broker::pubsub::DESCRIPTORS).unwrap().file;
    let (messages, mut omitted) = (files.pop().unwrap().message_type, Vec::new());
    assert_eq!(messages.len(), PUBLISHED.len());
    for (message, &(name, probe)) in messages.iter().zip(PUBLISHED) {
        assert_eq!(message.name(), name);
        let (empty, _) = probe(&[]).unwrap();
        for field in &message.field {
            let (debug, bytes) = probe(&sample(field)).unwrap_or_default();
            assert_eq!(bytes, sample(field), "{name}.{}", field.name());
            let same = debug.lines().zip(empty.lines()).take_while(|(a, b)| a == b).count();
            let line = |at| debug.lines().nth(at).unwrap().trim().to_lowercase();
            let is_variant = line(same + 1) == format!("{}(", field.name().replace('_', ""));
            assert!(
                line(same).starts_with(&format!("{}:", field.name())) || is_variant,
                "{}: {debug}",
                field.name()
            );
        }
        // No field has this wire type, so only an unknown number is skipped without an error.
        let published =
            (1..100).filter(|number| probe(&encoded(*number, WireType::ThirtyTwoBit, &[0; 4])).is_none());
        omitted.extend(
            published
                .filter(|it| message.field.iter().all(|field| field.number() != *it))
                .map(|it| (name, it)),
        );
    }
    assert_eq!(omitted, OMITTED);
}
