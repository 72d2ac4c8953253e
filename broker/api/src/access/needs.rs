//! The permission that a request requires. Each listener has a table of them for its requests.

use caudal_broker_base::rights::Operation;

/// What a call needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Needs {
    /// Neither TLS nor a user.
    Nothing,
    /// Any user.
    Login,
    /// The operation on each topic that it names. Lists leave the other topics out.
    Topic(Operation),
    /// The right to write some topic.
    Producer,
    /// The first operation on its group, and the second on each of its topics.
    Group(Operation, Operation),
    /// The operation on the cluster, whichever topics it names.
    Cluster(Operation),
    /// The same, also with `security.require=false`: a user or rule that a stranger made would outlast that setting.
    Access(Operation),
}
