//! What different processes of Caudal must agree on.
//!
//! * [`v1`]: the gRPC messages and services, generated from `caudal/v1/*.proto`.
//! * [`methods`]: a constant for each gRPC method; [`rpc`]: one codec and one unary call for all of them.
//! * [`peer`]: the messages between brokers, generated from `caudal/peer/v1/peer.proto`; not for clients.
//! * [`DESCRIPTORS`]: the same as an encoded `FileDescriptorSet`, for reflection.
//! * [`batch`]: the record batch, the format in which records are sent and stored.
//! * [`body`]: gRPC messages that are sent without a copy of their batches.
//! * [`delay`]: the headers and names of delayed delivery.
//! * [`name`]: checked names of topics and groups.
//! * [`partitioner`]: the partition of a key.
//! * [`record_id`]: the headers by which a retry is recognized.
//! * [`redrive`]: how dead letters return to their topics.
//! * [`scram`]: how a user proves its password; [`secret`]: text that is never printed.

/// The gRPC messages and services of `caudal.v1`.
#[allow(
    missing_docs,
    unreachable_pub,
    unused_qualifications,
    reason = "generated; the .proto files carry the comments"
)]
#[allow(clippy::all, clippy::too_many_lines, reason = "generated")]
pub mod v1 {
    tonic::include_proto!("caudal.v1");
}

/// The methods of `caudal.v1`, generated from its services.
pub mod methods {
    use crate::rpc::{Idempotency, Method, MethodInfo};
    use crate::v1;

    include!(concat!(env!("OUT_DIR"), "/methods.rs"));
}

/// The messages between the brokers of a cluster.
#[allow(
    missing_docs,
    unreachable_pub,
    unused_qualifications,
    reason = "generated; the .proto file carries the comments"
)]
#[allow(clippy::all, clippy::too_many_lines, reason = "generated")]
pub mod peer {
    tonic::include_proto!("caudal.peer.v1");
}

pub mod batch;
pub mod body;
pub mod checksum;
pub mod delay;
pub mod duration;
pub mod name;
pub mod partitioner;
pub mod queue;
pub mod record_id;
pub mod redrive;
pub mod rpc;
pub mod scram;
pub mod secret;
pub mod sparse;
pub mod timer;

/// The encoded `FileDescriptorSet` of `caudal.v1`.
pub const DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.bin"));

/// [`DESCRIPTORS`] without comments and source positions, which take most of the time to decode.
pub const BARE_DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/bare_descriptors.bin"));

#[test]
fn every_file_has_the_same_options_for_other_languages() {
    let files = <prost_types::FileDescriptorSet as prost::Message>::decode(DESCRIPTORS).unwrap().file;
    assert!(files.len() > 10);

    for file in files {
        let stem = file.name().trim_start_matches("caudal/v1/").trim_end_matches(".proto");
        let options = prost_types::FileOptions {
            csharp_namespace: Some("Caudal.V1".to_owned()),
            go_package: Some("caudal/v1;caudalv1".to_owned()),
            java_multiple_files: Some(true),
            java_outer_classname: Some(format!("{}{}Proto", stem[..1].to_uppercase(), &stem[1..])),
            java_package: Some("caudal.v1".to_owned()),
            ..Default::default()
        };
        assert_eq!(file.options.as_ref(), Some(&options), "{}", file.name());
    }
}
