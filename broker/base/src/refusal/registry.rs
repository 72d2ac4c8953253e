//! Why the schema registry rejects a request.

/// A rejection by the schema registry.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RegistryRefusal {
    #[error("subject {subject:?} not found")]
    UnknownSubject { subject: String },
    #[error("version {version} of subject {subject:?} not found")]
    UnknownVersion { subject: String, version: i32 },
    /// `schema` describes it, such as "schema 7".
    #[error("{schema} not found")]
    UnknownSchema { schema: String },
    #[error("{} is already soft-deleted; a permanent deletion removes it", place(subject, *version))]
    SoftDeleted { subject: String, version: Option<i32> },
    #[error("{} must be soft-deleted before it can be deleted permanently", place(subject, *version))]
    NotSoftDeleted { subject: String, version: Option<i32> },
    #[error("{why}")]
    InvalidSchema { why: String },
    #[error("invalid version {version:?}: expected a positive number or \"latest\"")]
    InvalidVersion { version: String },
    #[error(
        "invalid compatibility level {level:?}: expected NONE, BACKWARD, BACKWARD_TRANSITIVE, FORWARD, FORWARD_TRANSITIVE, \
         FULL or FULL_TRANSITIVE"
    )]
    InvalidLevel { level: String },
    #[error("invalid mode {mode:?}: expected READWRITE, READONLY, READONLY_OVERRIDE or IMPORT")]
    InvalidMode { mode: String },
    #[error("invalid subject {subject:?}: {why}")]
    InvalidSubject { subject: String, why: String },
    #[error("the schema is incompatible with version {version} of subject {subject:?} {why}")]
    Incompatible { subject: String, version: i32, why: String },
    #[error("schema {by} refers to version {version} of subject {subject:?}: delete that schema first")]
    Referenced { subject: String, version: i32, by: i32 },
    /// A mode, a limit or an existing id prevents the change.
    #[error("{why}")]
    Conflict { why: String },
    #[error("the schema registry is unavailable: {why}")]
    Unavailable { why: String },
    /// The log no longer ends where the writer has read it.
    #[error("the schema registry was changed concurrently: try again")]
    Superseded,
}

fn place(subject: &str, version: Option<i32>) -> String {
    version.map(|version| format!("version {version} of ")).unwrap_or_default()
        + &format!("subject {subject:?}")
}

impl RegistryRefusal {
    /// The `error_code` of Confluent's REST API. Its first three digits are the HTTP status.
    pub fn code(&self) -> u32 {
        match self {
            Self::UnknownSubject { .. } => 40401,
            Self::UnknownVersion { .. } => 40402,
            Self::UnknownSchema { .. } => 40403,
            Self::SoftDeleted { version: None, .. } => 40404,
            Self::NotSoftDeleted { version: None, .. } => 40405,
            Self::SoftDeleted { .. } => 40406,
            Self::NotSoftDeleted { .. } => 40407,
            Self::Incompatible { .. } => 409,
            Self::InvalidSchema { .. } => 42201,
            Self::InvalidVersion { .. } => 42202,
            Self::InvalidLevel { .. } => 42203,
            Self::InvalidMode { .. } => 42204,
            Self::Conflict { .. } => 42205,
            Self::Referenced { .. } => 42206,
            Self::InvalidSubject { .. } => 42208,
            Self::Unavailable { .. } | Self::Superseded => 50301,
        }
    }
}
