//! Which user a certificate is, if Caudal and Java spell its subject differently.

use caudal_harness::wait;
use caudal_tests::pki::{Ca, params};
use rcgen::{DnType, DnValue};

use super::certificates::caller;
use super::site::Site;

const EMAIL: &[u64] = &[1, 2, 840, 113_549, 1, 9, 1];
const SERIAL_NUMBER: &[u64] = &[2, 5, 4, 5];
const POSTAL_CODE: &[u64] = &[2, 5, 4, 17];
const UNIT: &[u64] = &[2, 5, 4, 11];

const MAILER_IN_CAUDAL: &str = "EMAIL=ops@shop.test,CN=mailer";
const MAILER_IN_JAVA: &str = "1.2.840.113549.1.9.1=#160d6f70734073686f702e74657374,CN=mailer";

struct Cluster {
    ca: Ca,
    site: Site,
}

impl Cluster {
    fn start(rules: &str, format: Option<&str>, users: &[&str]) -> Cluster {
        let ca = Ca::generate();
        let mut settings = vec![format!("tls.user_rules={rules}")];
        settings.extend(format.map(|format| format!("tls.subject_format={format}")));
        let site = Site::with_settings(&[("tls.client_authority", &ca.pem())], settings);
        site.ok("access allow * describe --cluster");
        let cluster = Cluster { ca, site };
        for user in users {
            cluster.create(user);
        }
        cluster
    }

    fn create(&self, user: &str) {
        self.site.ok(["user", "create", user, "--no-password"]);
    }

    /// The user of a certificate with a common name and one more attribute, which Java spells first.
    fn user(&self, common_name: &str, oid: &[u64], value: &str) -> Option<String> {
        let mut params = params(common_name, &[]);
        let value = DnValue::Ia5String(value.try_into().unwrap());
        params.distinguished_name.push(DnType::CustomDnType(oid.to_vec()), value);
        caller(&self.site, &self.ca.issue(&params)).ok()
    }

    fn mailer(&self) -> Option<String> {
        self.user("mailer", EMAIL, "ops@shop.test")
    }

    fn wait_for_log(&self, text: &str) {
        wait::until("the broker has logged the reason", || wait::contains(self.site.broker.log(), text));
    }
}

#[test]
fn rules_from_kafka_name_the_users_that_they_named_there() {
    let rules = r"RULE:^2\.5\.4\.17=#\p{XDigit}+,CN=([\w-.]+)$/$1/L,RULE:^CN=([^,]+).*$/$1/,DEFAULT";
    let meter = "2.5.4.5=#160137,CN=meter";
    let cluster = Cluster::start(rules, None, &["mailer", "depot-1.eu", meter]);
    assert_eq!(cluster.mailer(), None);
    cluster.wait_for_log(MAILER_IN_JAVA);

    cluster.create(MAILER_IN_JAVA);
    assert_eq!(cluster.mailer().as_deref(), Some(MAILER_IN_JAVA));
    assert_eq!(cluster.user("meter", SERIAL_NUMBER, "7").as_deref(), Some(meter));
    assert_eq!(cluster.user("Depot-1.eu", POSTAL_CODE, "1100").as_deref(), Some("depot-1.eu"));
    assert_eq!(cluster.user("meter", SERIAL_NUMBER, "8"), None);

    cluster.site.ok(["user", "alter", MAILER_IN_JAVA, "--admin"]);
    assert_eq!(cluster.mailer(), None, "no rule names an admin in either spelling");
}

#[test]
fn a_certificate_remains_the_user_that_it_is_in_release_0_5_0() {
    let cluster = Cluster::start("DEFAULT", None, &[MAILER_IN_CAUDAL, MAILER_IN_JAVA]);
    assert_eq!(cluster.mailer().as_deref(), Some(MAILER_IN_CAUDAL));
    cluster.wait_for_log("names another user than the same rules would in Kafka");
    cluster.site.ok(["user", "alter", MAILER_IN_CAUDAL, "--admin"]);
    assert_eq!(cluster.mailer(), None, "a rejected name is not replaced with the other");
}

#[test]
fn a_certificate_that_a_rule_locks_out_does_not_get_the_user_of_a_later_rule() {
    let rules = r"RULE:^EMAIL=([^@]+)@.*$/$1/,RULE:^.*CN=([^,]+)$/$1/";
    let cluster = Cluster::start(rules, None, &["ops", "mailer"]);
    assert_eq!(cluster.mailer().as_deref(), Some("ops"));
    assert_eq!(cluster.user("mailer", EMAIL, "former@shop.test"), None);
    assert_eq!(cluster.user("mailer", SERIAL_NUMBER, "7").as_deref(), Some("mailer"));
}

#[test]
fn with_one_subject_format_the_other_names_nobody() {
    let rules = r"RULE:^OU=.*?CN=(\w+).*$/$1/,DEFAULT";
    let java = Cluster::start(rules, Some("java"), &[MAILER_IN_CAUDAL, "billing", "eve"]);
    assert_eq!(java.mailer(), None);
    java.create(MAILER_IN_JAVA);
    assert_eq!(java.mailer().as_deref(), Some(MAILER_IN_JAVA));
    assert_eq!(java.user("eve", UNIT, "CN=billing").as_deref(), Some("eve"), "Java escapes `=` in a value");

    let caudal = Cluster::start(rules, Some("caudal"), &[MAILER_IN_JAVA]);
    assert_eq!(caudal.mailer(), None);
    caudal.create(MAILER_IN_CAUDAL);
    assert_eq!(caudal.mailer().as_deref(), Some(MAILER_IN_CAUDAL));
}
