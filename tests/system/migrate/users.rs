//! `--users`, between two clusters with different keys.

use std::ops::Deref;

use caudal_client::Admin;
use caudal_client::administration::access::{Operation, Quota, Resource, Rule};
use caudal_tests::login::as_user;

use super::*;

const PASSWORD: &str = "the-standby-password";

/// A secured broker, and its operator's client.
struct Secured {
    broker: Broker,
    admin: Admin,
}

impl Deref for Secured {
    type Target = Broker;

    fn deref(&self) -> &Broker {
        &self.broker
    }
}

impl Secured {
    async fn of(broker: Broker) -> Secured {
        Secured { admin: sdk::connect(&broker).await.admin(), broker }
    }

    /// Everything about the users with these names.
    async fn access(&self, names: &[&str]) -> impl PartialEq + std::fmt::Debug + use<> {
        let is_named = |name: &String| names.contains(&name.as_str());
        let mut users = self.admin.list_users().await.unwrap();
        users.retain(|user| is_named(&user.name));
        users.iter_mut().for_each(|user| user.id = 0);
        let mut passwords = self.admin.export_credentials().await.unwrap();
        passwords.retain(|it| is_named(&it.user));
        let mut keys = self.admin.list_user_keys().await.unwrap();
        keys.retain(|it| is_named(&it.user));
        let mut acls = self.admin.list_rules(None).await.unwrap();
        acls.retain(|it| is_named(&it.user));
        acls.sort();
        (users, passwords, keys, acls)
    }
}

/// A source, a target, and a function that runs `caudal migrate ARGUMENTS --users` as a user of the target.
async fn start() -> (Secured, Secured, impl Fn(&str, &str) -> Output) {
    let source = Secured::of(Fixture::new().secured().listener("kafka").topic("t").broker()).await;
    let target = Secured::of(Fixture::new().secured().broker()).await;
    let home = source.path("home");
    fs::create_dir_all(home.join("caudal")).unwrap();
    let properties = source.in_directory(&home).ok("user create reader --admin --for kafka");
    fs::write(home.join("properties"), properties).unwrap();
    let profile = format!(
        "[profile.main]\nbrokers = {:?}\ncluster_key_file = {:?}\n",
        source.address(),
        source.key().path
    );
    fs::write(home.join("caudal/config.toml"), profile).unwrap();
    target.admin.user("standby").admin(true).password(PASSWORD).create().await.unwrap();
    let cli = as_user(&target, "standby", PASSWORD).env("XDG_CONFIG_HOME", &home);
    let from = source.ready("kafka").unwrap();
    let flags =
        format!("--users --source-profile main --from {from} --source-config {}/properties", home.display());
    let migrate = move |user: &str, arguments: &str| {
        cli.env("CAUDAL_USER", user).run(format!("migrate {arguments} {flags}"))
    };
    (source, target, migrate)
}

fn read(user: &str, topic: &str) -> Rule {
    Rule::allow(user, Operation::Read, Resource::Topic, topic)
}

#[tokio::test(flavor = "multi_thread")]
async fn deletions_and_revocations_reach_the_standby_even_if_no_copy_was_running() {
    let (source, target, migrate) = start().await;
    let (admin, names) = (&source.admin, ["*", "app", "boss", "former", "service"]);
    let subject = |name: &str| vec![format!("CN={name}")];
    let app = admin.user("app").password("the-first-password").quota(Quota::Requests, 5);
    app.certificate_subjects(subject("a")).create().await.unwrap();
    admin.user("boss").admin(true).certificate_subjects(subject("b")).create().await.unwrap();
    admin.user("former").admin(true).create().await.unwrap();
    admin.user("service").password("a-removed-password").create().await.unwrap();
    let (key, _) = admin.create_kinesis_key("app").await.unwrap();
    admin.alter_rules(&[], &[read("app", "t"), read("*", "u"), read("service", "t")]).await.unwrap();
    assert!(
        migrate("standby", "--dry-run").success().unwrap().contains("app, boss, former, reader, service")
    );
    migrate("standby", "--once").success().unwrap();
    assert_eq!(target.access(&names).await, source.access(&names).await);

    admin.delete_user("former").await.unwrap();
    admin.delete_user("service").await.unwrap();
    admin.user("service").create().await.unwrap();
    admin.user("boss").admin(false).certificate_subjects(Vec::new()).alter().await.unwrap();
    let app = admin.user("app").password("the-second-password").quota(Quota::Requests, 0);
    app.certificate_subjects(subject("b")).alter().await.unwrap();
    admin.user("boss").certificate_subjects(subject("a")).alter().await.unwrap();
    admin.revoke_user_key("app", &key.id).await.unwrap();
    admin.alter_rules(&[read("app", "t"), read("*", "u")], &[read("service", "t")]).await.unwrap();
    migrate("standby", "finish --quiet-period 0s").success().unwrap();
    assert_eq!(target.access(&names).await, source.access(&names).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_standby_keeps_its_own_users_and_administrators() {
    let (source, target, migrate) = start().await;
    let names = ["monitor", "root", "standby"];
    target.admin.user("root").admin(true).password(PASSWORD).create().await.unwrap();
    target.admin.user("monitor").password(PASSWORD).create().await.unwrap();
    target.ok("access allow monitor all --cluster");
    let before = target.access(&names).await;
    for name in ["root", "standby"] {
        source.admin.user(name).password("another-password").create().await.unwrap();
    }
    source.admin.user("copied").admin(true).password(PASSWORD).create().await.unwrap();
    source.ok("access deny * all * --cluster");
    assert_eq!(migrate("monitor", "--once").code, 1);
    let outcome = migrate("standby", "--once");
    outcome.assert_fails(0, "user \"root\" is not copied");
    outcome.assert_fails(0, "user \"monitor\" exists only on the standby");

    for name in ["root", "standby", "copied"] {
        source.admin.delete_user(name).await.unwrap();
    }
    migrate("copied", "--once").assert_fails(0, "user \"copied\" is kept");
    assert_eq!(target.access(&names).await, before);
    migrate("standby", "--once").assert_fails(0, "deleted user \"copied\"");
}
