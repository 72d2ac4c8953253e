//! Refusals of logins, of requests without their right, and of changes to users.

use crate::rights::{Operation, ResourceType, Right};

/// None of these tells a stranger which users or topics exist.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AccessRefusal {
    #[error(
        "this broker takes that only over TLS: connect with the profile or the settings that `caudal user create` \
         gives, or as the operator with --cluster-key FILE"
    )]
    TlsRequired,
    #[error("not logged in: {why}")]
    NotAuthenticated { why: &'static str },
    #[error(
        "user {user:?} may not {}: `caudal access explain` says why, `caudal access allow` gives rights",
        Right { operation: *.operation, resource: *.resource, name }
    )]
    NotAllowed { user: String, operation: Operation, resource: ResourceType, name: String },
    #[error("no user is named {user:?}: `caudal user list` shows those that exist")]
    UnknownUser { user: String },
    #[error("a user named {user:?} exists")]
    UserExists { user: String },
    #[error(
        "this broker has no cluster key, and so neither users nor rules: `caudal security init` makes one"
    )]
    SecurityDisabled,
}
