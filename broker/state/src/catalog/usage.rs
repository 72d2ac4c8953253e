//! The usage of the catalog's shared budgets.

use caudal_broker_base::usage::{SharedBudget, Usage};

use super::{Catalog, ReplicaLimit};
use crate::Budgets;
use crate::limits::{KEYS_MAX, RULES_MAX, USERS_MAX};

const ANNOTATIONS: SharedBudget = SharedBudget {
    name: "annotation_bytes",
    unit: "bytes for topic annotations",
    advice: "at the limit, new labels and tags are rejected; remove some, or raise max_annotation_bytes \
             (which needs format level 4)",
};

const REPLICAS: SharedBudget = SharedBudget {
    name: "replicas",
    unit: "replicas",
    advice: "at the limit, new partitions are rejected; delete unused topics, or add brokers",
};

const USERS: SharedBudget = SharedBudget {
    name: "users",
    unit: "users",
    advice: "at the limit, new users are rejected; delete unused ones",
};

const ACLS: SharedBudget = SharedBudget {
    name: "acls",
    unit: "ACLs",
    advice: "at the limit, new ACLs are rejected; use a prefix to cover many names with one",
};

const KEYS: SharedBudget = SharedBudget {
    name: "user_keys",
    unit: "keys of users",
    advice: "at the limit, new keys are rejected; revoke unused ones",
};

impl Catalog {
    pub fn usage(&self, budgets: Budgets, replicas: &ReplicaLimit) -> [Usage; 5] {
        let (users, rules, keys) = self.access.counts();
        [
            ANNOTATIONS.usage(self.annotation_bytes, budgets.annotation_bytes),
            REPLICAS.usage(self.replicas, replicas.most.saturating_mul(self.members.len() as u64)),
            USERS.usage(users as u64, USERS_MAX as u64),
            ACLS.usage(rules as u64, RULES_MAX as u64),
            KEYS.usage(keys as u64, KEYS_MAX as u64),
        ]
    }
}
