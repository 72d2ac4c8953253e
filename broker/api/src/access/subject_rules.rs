//! Chooses between the users that `tls.user_rules` derives from the two spellings of a certificate's subject.

use caudal_broker_config::{SubjectFormat, UserRules};
use caudal_broker_state::Access;

/// `tls.user_rules` and `tls.subject_format`.
#[derive(Debug, Default)]
pub(super) struct SubjectRules {
    pub rules: UserRules,
    pub format: SubjectFormat,
}

/// The name that the rules give to a certificate. Its user may not exist.
pub(super) struct Derived {
    pub name: String,
    /// Another existing user, whom Kafka would have chosen.
    pub in_kafka: Option<String>,
}

impl SubjectRules {
    /// Returns `None` if no rule matches.
    pub(super) fn derive(&self, access: &Access, subject: &str, in_java: Option<&str>) -> Option<Derived> {
        let only = |name: String| Derived { name, in_kafka: None };
        let in_java = match (self.format, in_java) {
            (SubjectFormat::Java, _) => return self.rules.kafka_user(in_java?).map(only),
            (SubjectFormat::Caudal, _) | (SubjectFormat::Both, None) => {
                return self.rules.user(subject).map(only);
            }
            (SubjectFormat::Both, Some(in_java)) => in_java,
        };
        let exists = |name: &String| access.named(name).is_ok();
        let in_kafka = self.rules.kafka_user(in_java);
        match self.rules.user(subject) {
            // Release 0.5.0 knows only this spelling, and a certificate must be the same user on every broker.
            Some(name) if exists(&name) => {
                let in_kafka = in_kafka.filter(|other| *other != name && exists(other));
                Some(Derived { name, in_kafka })
            }
            // The first matching rule decides. Otherwise a certificate that it locks out would get the user of a later rule.
            name if self.rules.matches_earlier(subject, in_java) => name.map(only),
            name if in_kafka.as_ref().is_some_and(exists) || name.is_none() => in_kafka.map(only),
            name => name.map(only),
        }
    }
}
