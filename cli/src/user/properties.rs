//! The flags that `caudal user create` and `caudal user alter` share.

use caudal_client::{Quota, UserBuilder};

use crate::values::parse_size;

#[derive(Debug, clap::Args)]
pub(super) struct Properties {
    /// It may do everything, whatever the rules say; --admin=false takes that away
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_name = "BOOL")]
    admin: Option<bool>,
    /// Bytes a second that it may write to each broker; 0 is no limit
    #[arg(long, value_name = "SIZE", value_parser = per_second)]
    produce_quota: Option<u64>,
    /// Bytes a second that it may read from each broker; 0 is no limit
    #[arg(long, value_name = "SIZE", value_parser = per_second)]
    fetch_quota: Option<u64>,
    /// Requests a second at each broker; 0 is no limit
    #[arg(long, value_name = "N")]
    request_quota: Option<u64>,
    /// Open connections at each broker; 0 is no limit
    #[arg(long, value_name = "N")]
    connection_quota: Option<u64>,
    /// A certificate of your own authority that proves it, such as CN=billing,O=Shop; replaces earlier ones, '' removes them
    #[arg(long, value_name = "SUBJECT")]
    certificate_subject: Option<Vec<String>>,
    /// The `sub` of OpenID tokens that prove it; replaces earlier ones, '' removes them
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
