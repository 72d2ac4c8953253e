//! What a user can be allowed: operations on resources. Names and numbers are Kafka's.

use std::fmt;

/// Identifies a user. It is drawn at random, so a later user of the same name has another one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct UserId(pub u64);

/// Declares an enum whose cases have a number on the wire and a word in messages.
macro_rules! numbered {
    ($(#[$doc:meta])* $name:ident { $($case:ident $number:literal $word:literal,)* }) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        pub enum $name { $($case = $number,)* }

        impl $name {
            pub const CASES: &[$name] = &[$($name::$case,)*];

            pub fn of_number(number: i32) -> Option<$name> {
                $name::CASES.iter().copied().find(|case| *case as i32 == number)
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(match self { $($name::$case => $word,)* })
            }
        }
    };
}

numbered! {
    /// The cluster has no name. Rules about transactional ids are kept for the tools that write them, and decide nothing.
    ResourceType {
        Topic 2 "topic",
        Group 3 "group",
        Cluster 4 "cluster",
        TransactionalId 5 "transactional-id",
    }
}

numbered! {
    /// `All` stands only in rules.
    Operation {
        All 2 "all",
        Read 3 "read",
        Write 4 "write",
        Create 5 "create",
        Delete 6 "delete",
        Alter 7 "alter",
        Describe 8 "describe",
        ClusterAction 9 "cluster-action",
        DescribeConfigs 10 "describe-configs",
        AlterConfigs 11 "alter-configs",
        IdempotentWrite 12 "idempotent-write",
    }
}

impl Operation {
    /// Whether allowing this operation allows the other one too. Denying it does not deny the other one.
    pub fn implies(self, other: Operation) -> bool {
        use Operation::{Alter, AlterConfigs, Delete, Describe, DescribeConfigs, Read, Write};
        matches!((self, other), (Read | Write | Delete | Alter, Describe) | (AlterConfigs, DescribeConfigs))
    }
}

/// An operation on one resource.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Right<'a> {
    pub operation: Operation,
    pub resource: ResourceType,
    pub name: &'a str,
}

impl<'a> Right<'a> {
    pub fn topic(operation: Operation, name: &'a str) -> Right<'a> {
        Right { operation, resource: ResourceType::Topic, name }
    }

    pub fn group(operation: Operation, name: &'a str) -> Right<'a> {
        Right { operation, resource: ResourceType::Group, name }
    }

    /// An operation on a transactional id.
    pub fn transactional_id(operation: Operation, name: &'a str) -> Right<'a> {
        Right { operation, resource: ResourceType::TransactionalId, name }
    }

    pub fn cluster(operation: Operation) -> Right<'a> {
        Right { operation, resource: ResourceType::Cluster, name: "" }
    }
}

impl fmt::Display for Right<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.resource, self.name) {
            (ResourceType::Cluster, _) => write!(f, "{} the cluster", self.operation),
            (resource, "") => write!(f, "{} any {resource}", self.operation),
            (resource, name) => write!(f, "{} {resource} {name:?}", self.operation),
        }
    }
}
