//! Access rules, without their user.

use caudal_proto::v1::{AccessRule, Operation, ResourceType};

use super::{GROUP, TOPIC};

pub fn rule(resource: ResourceType, name: &str, operation: Operation) -> AccessRule {
    AccessRule {
        resource_type: resource.into(),
        name: name.into(),
        operation: operation.into(),
        ..Default::default()
    }
}

pub fn on_topic(operation: Operation) -> AccessRule {
    rule(ResourceType::Topic, TOPIC, operation)
}

pub fn on_group(operation: Operation) -> AccessRule {
    rule(ResourceType::Group, GROUP, operation)
}

pub fn on_cluster(operation: Operation) -> AccessRule {
    rule(ResourceType::Cluster, "", operation)
}

pub fn denying(rule: AccessRule) -> AccessRule {
    AccessRule { deny: true, ..rule }
}
