//! Checks which calls may be repeated after a lost response.

use caudal_proto::rpc::Idempotency;
use caudal_proto::{methods, v1};

#[test]
fn a_write_is_repeatable_only_if_it_is_idempotent_or_a_dry_run() {
    assert!(methods::LIST_TOPICS.call(Default::default()).is_repeatable);
    assert!(methods::TRIM_TOPIC.call(Default::default()).is_repeatable);
    assert!(!methods::PRODUCE.call(Default::default()).is_repeatable);
    for validate_only in [false, true] {
        let request = v1::AddPartitionsRequest { validate_only, ..Default::default() };
        assert_eq!(methods::ADD_PARTITIONS.call(request).is_repeatable, validate_only);
    }
}

#[test]
fn unary_reads_declare_no_side_effects() {
    for method in methods::ALL {
        let name = method.path.rsplit('/').next().unwrap();
        let is_read =
            ["Describe", "Explain", "Fetch", "Find", "Get", "List"].iter().any(|verb| name.starts_with(verb));
        if is_read && !name.ends_with("Stream") {
            assert_eq!(method.idempotency, Idempotency::NoSideEffects, "the idempotency_level of {name}");
        }
    }
}
