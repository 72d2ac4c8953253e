//! The flags that `caudal user create` and `caudal user alter` share.

use caudal_client::administration::access::{Quota, UserBuilder};

use crate::values::parse_size;

#[derive(Debug, clap::Args)]
pub(super) struct Properties {
    /// Grant all permissions regardless of ACL rules; --admin=false revokes this
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_name = "BOOL")]
    admin: Option<bool>,
    /// Produce limit per broker, in bytes per second; 0 means unlimited
    #[arg(long, value_name = "SIZE", value_parser = per_second)]
    produce_quota: Option<u64>,
    /// Fetch limit per broker, in bytes per second; 0 means unlimited
    #[arg(long, value_name = "SIZE", value_parser = per_second)]
    fetch_quota: Option<u64>,
    /// Request limit per broker, in requests per second; 0 means unlimited
    #[arg(long, value_name = "N")]
    request_quota: Option<u64>,
    /// Connection limit per broker; 0 means unlimited
    #[arg(long, value_name = "N")]
    connection_quota: Option<u64>,
    /// Subject of a client certificate from your own CA, such as CN=billing,O=Shop; replaces the existing
    /// subjects, and '' removes them
    #[arg(long, value_name = "SUBJECT")]
    certificate_subject: Option<Vec<String>>,
    /// The `sub` claim of this user's OpenID tokens; replaces the existing subjects, and '' removes them
    #[arg(long, value_name = "SUBJECT")]
    oidc_subject: Option<Vec<String>>,
}

fn per_second(text: &str) -> Result<u64, String> {
    parse_size(text.strip_suffix("/s").unwrap_or(text))
}

impl Properties {
    pub(super) fn has_certificate_subject(&self) -> bool {
        self.certificate_subject.iter().flatten().any(|subject| !subject.is_empty())
    }

    pub(super) fn has_oidc_subject(&self) -> bool {
        self.oidc_subject.iter().flatten().any(|subject| !subject.is_empty())
    }

    pub(super) fn apply(self, mut user: UserBuilder) -> UserBuilder {
        let named =
            |subjects: Vec<String>| subjects.into_iter().filter(|subject| !subject.is_empty()).collect();
        if let Some(admin) = self.admin {
            user = user.admin(admin);
        }
        if let Some(subjects) = self.certificate_subject {
            user = user.certificate_subjects(named(subjects));
        }
        if let Some(subjects) = self.oidc_subject {
            user = user.oidc_subjects(named(subjects));
        }
        for (quota, limit) in [
            (Quota::ProduceBytes, self.produce_quota),
            (Quota::FetchBytes, self.fetch_quota),
            (Quota::Requests, self.request_quota),
            (Quota::Connections, self.connection_quota),
        ] {
            if let Some(limit) = limit {
                user = user.quota(quota, limit);
            }
        }
        user
    }
}
