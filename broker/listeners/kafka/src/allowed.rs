//! The operations that a client is allowed, one bit each, if its request asks for them. Consoles decide by them what to offer.

use caudal_broker_api::access::Operation::{
    Alter, AlterConfigs, ClusterAction, Create, Delete, Describe, DescribeConfigs, IdempotentWrite, Read,
    Write,
};
use caudal_broker_api::access::Right;

use super::Kafka;

/// Stands for "not asked for".
const UNTOLD: i32 = i32::MIN;

pub(super) fn on_topic(kafka: &Kafka, name: &str, asked: bool) -> i32 {
    let all = [Read, Write, Create, Delete, Alter, Describe, DescribeConfigs, AlterConfigs];
    bits(kafka, &all.map(|operation| Right::topic(operation, name)), asked)
}

pub(super) fn on_group(kafka: &Kafka, name: &str, asked: bool) -> i32 {
    bits(
        kafka,
        &[Read, Delete, Describe, DescribeConfigs, AlterConfigs]
            .map(|operation| Right::group(operation, name)),
        asked,
    )
}

pub(super) fn on_cluster(kafka: &Kafka, asked: bool) -> i32 {
    if asked && !kafka.context.may(Right::cluster(Describe)) {
        return 0;
    }
    let all = [Create, Alter, Describe, ClusterAction, DescribeConfigs, AlterConfigs, IdempotentWrite];
    bits(kafka, &all.map(Right::cluster), asked)
}

fn bits(kafka: &Kafka, rights: &[Right<'_>], asked: bool) -> i32 {
    let held = rights.iter().filter(|right| kafka.context.may(**right));
    if asked { held.map(|right| 1 << right.operation as i32).sum() } else { UNTOLD }
}
