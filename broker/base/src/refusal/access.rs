//! Refusals of logins, of requests without their right, and of changes to users.

use crate::rights::{Operation, ResourceType, Right};

/// None of these tells a stranger which users or topics exist.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AccessRefusal {
    #[error(
        "this broker requires TLS and credentials: connect with the profile or client settings that your \
         administrator gave you, or as the operator with --cluster-key FILE"
    )]
    TlsRequired,
    #[error("authentication failed: {why}")]
    NotAuthenticated { why: &'static str },
    #[error(
        "permission denied: user {user:?} may not {}; ask an administrator to grant this permission",
        Right { operation: *.operation, resource: *.resource, name }
    )]
    NotAllowed { user: String, operation: Operation, resource: ResourceType, name: String },
    #[error("user {user:?} does not exist: `caudal user list` shows all users")]
    UnknownUser { user: String },
    #[error("user {user:?} already exists")]
    UserExists { user: String },
    #[error(
        "this broker has no cluster key, so users and ACLs are disabled: create a key with `caudal security init`"
    )]
    SecurityDisabled,
}
