//! What the source shows that can stop its clients from working with Caudal. The guide "Coming from Kafka" has the whole list.

use caudal_transfer_kafka::{Config, Group};

use super::Migration;

/// A broker setting, whether its value is a problem, and the advice. It also matches the setting of a single listener.
type Check = (&'static str, fn(&str) -> bool, &'static str);

const SETTINGS: &[Check] = &[
    // GSSAPI is the default, so only the service name shows that it is used.
    (
        "sasl.kerberos.service.name",
        is_set,
        "Kerberos is not supported: move its clients to SCRAM, mTLS or OAUTHBEARER",
    ),
    (
        "sasl.server.callback.handler.class",
        is_set,
        "login plugins do not run in Caudal: see the oidc.* settings, or set passwords",
    ),
    ("principal.builder.class", is_custom, "principal plugins do not run in Caudal: see tls.user_rules"),
    ("authorizer.class.name", is_custom, "only permissions that are stored as Kafka ACLs can be copied"),
    (
        "ssl.principal.mapping.rules",
        |rules| is_set(rules) && rules != "DEFAULT",
        "set tls.user_rules to the same value, and tls.subject_format to java",
    ),
    (
        "ssl.client.auth",
        |mode| is_set(mode) && !mode.eq_ignore_ascii_case("none"),
        "Caudal rejects client certificates of version 1, with CA:TRUE, or with weak algorithms: find them with the \
         command in \"Client certificates\" of the migration guide",
    ),
    ("allow.everyone.if.no.acl.found", |on| on != "false", "Caudal denies whatever no ACL allows"),
    (
        "super.users",
        is_set,
        "see its server.properties, and create those that are not brokers with `caudal user create NAME --admin`",
    ),
    (
        "replica.selector.class",
        is_set,
        "set kafka.follower_fetching and node.rack, or consumers will read across zones",
    ),
    ("create.topic.policy.class.name", is_set, "policy plugins do not run in Caudal"),
    ("alter.config.policy.class.name", is_set, "policy plugins do not run in Caudal"),
    ("transaction.two.phase.commit.enable", |on| on == "true", "two-phase commit is not supported"),
    (
        "default.replication.factor",
        |factor| ["2", "4"].contains(&factor),
        "Caudal rounds it up: declare 3 or 5 in your tools",
    ),
];

const REMOVED_VERSIONS: &str = "the source accepts protocol versions that Kafka 4 and Caudal reject: check for old clients, \
                                with the metric DeprecatedRequestsPerSec of Kafka 3.7 or later";

fn is_set(value: &str) -> bool {
    !value.is_empty()
}

fn is_custom(class: &str) -> bool {
    is_set(class) && !class.starts_with("kafka.") && !class.starts_with("org.apache.kafka.")
}

impl Migration {
    /// One line for each problem, and for each check that the source does not permit.
    pub(super) async fn obstacles(&self, configs: &[Config], groups: &[Group]) -> Vec<String> {
        let mut found = of_settings(configs);
        match self.source.accepts_removed_versions().await {
            Ok(accepts) => found.extend(accepts.then(|| REMOVED_VERSIONS.to_owned())),
            Err(error) => found.push(format!("the protocol versions were not checked: {error}")),
        }
        match self.source.acls().await {
            Ok(Some(acls))
                if !acls.is_empty() && !self.options.caudal.as_ref().is_some_and(|source| source.users) =>
            {
                found.push(format!(
                    "the source has {} ACLs: copy them with `caudal migrate acls`",
                    acls.len()
                ));
            }
            Ok(_) => {}
            Err(error) => found.push(format!("the ACLs were not checked: {error}")),
        }
        let topics = self.source.cluster().await.map(|cluster| cluster.topics).unwrap_or_default();
        let even = topics
            .iter()
            .filter(|it| [2, 4].contains(&it.replication_factor) && (self.options.selection)(&it.name));
        if let count @ 1.. = even.count() {
            found.push(format!("the replication factor of {count} of the topics is 2 or 4, and changes: declare the new one in your tools"));
        }
        found.extend(groups.iter().filter_map(of_group));
        found
    }
}

fn of_settings(configs: &[Config]) -> Vec<String> {
    let mut found = Vec::new();
    for Config { name, value, .. } in configs {
        let is_named = |key: &str| name == key || (name.starts_with("listener.name.") && name.ends_with(key));
        let check = SETTINGS.iter().find(|(key, is_problem, _)| is_named(key) && is_problem(value));
        found.extend(check.map(|(.., advice)| format!("the source has {name}={value}; {advice}")));
    }
    let value = |name: &str| configs.iter().find(|it| it.name == name).map_or("", |it| it.value.as_str());
    let protocols: Vec<_> = value("listener.security.protocol.map")
        .split(',')
        .filter_map(|it| it.trim().split_once(':'))
        .collect();
    for (listener, _) in value("listeners").split(',').filter_map(|it| it.trim().split_once("://")) {
        let protocol = protocols.iter().find(|(name, _)| name.eq_ignore_ascii_case(listener));
        if protocol.map_or(listener, |(_, protocol)| protocol).eq_ignore_ascii_case("SASL_PLAINTEXT") {
            found.push(format!("the listener {listener} uses SASL_PLAINTEXT: set kafka.sasl_plaintext, and for PLAIN or OAUTHBEARER also kafka.sasl_plaintext_mechanisms"));
        }
    }
    found
}

fn of_group(group: &Group) -> Option<String> {
    let committed = group.offsets.iter().flatten().map(|offset| &offset.topic);
    let problem = if group.protocol_type == "streams" {
        "uses group.protocol=streams, which is not supported: change it to classic"
    } else if group.topics.iter().chain(committed).any(|topic| topic == "__consumer_offsets") {
        "reads __consumer_offsets, which Caudal does not have"
    } else {
        return None;
    };
    Some(format!("group {:?} {problem}", group.id))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(settings: &[(&str, &str)]) -> Vec<String> {
        let config = |(name, value): &(&str, &str)| Config {
            name: (*name).into(),
            value: (*value).into(),
            is_override: false,
        };
        of_settings(&settings.iter().map(config).collect::<Vec<_>>())
    }

    #[test]
    fn defaults_are_no_problem_and_listeners_are_checked_one_by_one() {
        let defaults = [
            ("listeners", "PLAINTEXT://:9092"),
            ("listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT"),
            ("ssl.principal.mapping.rules", "DEFAULT"),
            ("ssl.client.auth", "none"),
            ("authorizer.class.name", "kafka.security.authorizer.AclAuthorizer"),
        ];
        assert_eq!(found(&defaults), [""; 0]);
        let problems = found(&[
            ("listeners", "inner://:9092, OUTER://:9093"),
            ("listener.security.protocol.map", "INNER:SASL_PLAINTEXT,OUTER:SSL"),
            ("listener.name.outer.ssl.principal.mapping.rules", "RULE:CN=(.*)/$1/"),
        ]);
        assert!(
            problems[0].contains("tls.user_rules") && problems[1].contains("listener inner"),
            "{problems:?}"
        );
        assert_eq!(problems.len(), 2);
    }
}
