//! An operator's work on a queue lends the operator's permissions to no other user.

use caudal_harness::cluster_key::{self, KeyFile};
use caudal_proto::authority::Role;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::*;

/// A secured broker on which the user `ann` has created a push subscription.
struct Site {
    broker: Broker,
    key: KeyFile,
    webhook: Webhook,
    directory: TempDir,
}

impl Site {
    async fn start() -> (Site, Client) {
        let (directory, webhook) = (tempfile::tempdir().unwrap(), Webhook::start(None).await);
        let key = KeyFile::create(directory.path()).unwrap();
        let broker =
            Broker::start(&directory.path().join("data"), &[&key.setting(), &webhook.setting()]).unwrap();
        let site = Site { broker, key, webhook, directory };
        let ann = site.user("ann");
        ann.create_topic(TOPIC).await;
        ann.subscribe(subscription(&site.webhook.url("/?token=planted"))).await.unwrap();
        (site, ann)
    }

    fn user(&self, name: &str) -> Client {
        let id = self.run(&format!("user create {name} --no-password"))["user"]["id"].as_u64().unwrap();
        self.run(&format!("access allow {name} all shop.* --group shop.*"));
        Client(cluster_key::channel(self.broker.address(), self.key.client(Role::User(id))))
    }

    /// Runs a command as the operator.
    #[track_caller]
    fn run_with(&self, line: &str, input: &str, code: i32) -> Value {
        let arguments: Vec<_> = line.split(' ').chain(["--json"]).collect();
        let output = self.key.caudal(self.broker.address(), &arguments, input.as_bytes()).unwrap();
        assert_eq!(output.status.code(), Some(code), "{line}: {output:?}");
        serde_json::from_slice(&output.stdout).unwrap_or_default()
    }

    #[track_caller]
    fn run(&self, line: &str) -> Value {
        self.run_with(line, "", 0)
    }

    fn owner(&self) -> Value {
        self.run("queue describe shop.billing")["owner"].take()
    }

    async fn assert_blocked(&self, why: &str) {
        self.run_with("produce shop.orders", "secret\n", 0);
        let is_logged =
            || self.broker.log().lines().any(|it| it.contains("queue-blocked") && it.contains(why));
        let is_named = |health: String| health.contains(QUEUE) && health.contains(why);
        wait::until("the warning", || is_logged() && is_named(self.run("cluster health").to_string())).await;
        assert!(self.webhook.requests.is_empty());
    }
}

#[tokio::test]
async fn the_subscription_of_a_deleted_user_stays_stopped_after_changes_and_restores() {
    let (mut site, _) = Site::start().await;
    let backup = site.directory.path().join("backup").display().to_string();
    site.run(&format!("backup create {backup}"));
    let restore = |with_queue: bool, flags: &str| {
        site.run("topic delete shop.orders --yes");
        with_queue.then(|| site.run("queue delete shop.billing --yes"));
        site.run(&format!("backup restore {backup} {flags}")).to_string()
    };
    site.run("user delete ann --yes");
    assert!(!restore(true, "--yes").contains("cannot push"));
    assert_eq!(site.owner(), "ann", "the user is restored too");
    site.run("user delete ann --yes");
    site.run("queue alter shop.billing --backoff 1s:2s");
    assert_eq!(site.owner(), "(nobody)");
    for with_queue in [false, true] {
        assert!(restore(with_queue, "--no-users").contains("cannot push"));
    }
    site.user("ann");
    site.assert_blocked("was deleted").await;
    let changed = site.run("queue alter shop.billing --owner ann");
    assert_eq!(changed["changes"], json!([{"key": "owner", "before": "(nobody)", "after": "ann"}]));
    assert_eq!(site.webhook.next().await.data(), "secret");
}

#[tokio::test]
async fn a_user_becomes_the_owner_only_by_setting_a_destination() {
    let (site, _) = Site::start().await;
    let described = site.run("queue describe shop.billing");
    assert_eq!(described["push_host"], format!("127.0.0.1:{}", site.webhook.port));
    assert!(!described.to_string().contains("planted"));
    site.run("topic create shop.dead");
    site.run("queue alter shop.billing --dead-letter-topic shop.dead");
    let bob = site.user("bob");
    let mut update =
        pb::UpdateSubscriptionRequest { subscription: Some(subscription("")), ..Default::default() };
    update.update_mask.get_or_insert_default().paths =
        vec!["dead_letter_policy.max_delivery_attempts".into(), "push_config.no_wrapper".into()];
    SubscriberClient::new(bob.0.clone()).update_subscription(update).await.unwrap();
    assert_eq!(site.owner(), "(operator)");
    bob.configure(push_config(&site.webhook.url("/bob"))).await;
    for (owner, parked) in [("ann", ""), ("(operator)", ""), ("", "(operator)")] {
        let annotations = [("caudal.migrate.owner".to_owned(), parked.to_owned())].into();
        let request = v1::AlterQueueRequest {
            queue: QUEUE.into(),
            owner: owner.into(),
            annotations,
            ..Default::default()
        };
        let status = QueueServiceClient::new(bob.0.clone()).alter_queue(request).await.unwrap_err();
        assert_eq!(status.code(), Code::PermissionDenied);
    }
    assert_eq!(site.owner(), "bob");
    // As if the queue had been created before the cluster was secured.
    site.run("queue alter shop.billing --owner (anonymous)");
    site.assert_blocked("may not read").await;
}

#[tokio::test]
async fn redrive_writes_only_what_the_source_topic_has_had() {
    let (mut site, ann) = Site::start().await;
    site.run("topic create shop.dead");
    site.run("queue alter shop.billing --dead-letter-topic shop.dead --max-attempts 1");
    ann.publish([message("", "real")]).await;
    site.webhook.next().await.respond(500);
    ann.wait_for("the dead letter", |totals, _| totals.dead_lettered == 1).await;
    let letter = "produce shop.dead -H __dlq.errors.group=shop.billing -H __dlq.errors.topic=shop.orders \
                  -H __dlq.errors.partition=0 -H __dlq.errors.offset=";
    for (rest, values) in [("0", "forged\nreal\n"), ("0 -H admin=yes", "real\n"), ("99", "real\n")] {
        site.run_with(&format!("{letter}{rest}"), values, 0);
    }
    for (flag, code, expected) in
        [("", 4, [1, 3]), ("", 0, [0, 0]), (" --unverified", 0, [3, 0]), (" --unverified", 0, [0, 0])]
    {
        let result = site.run_with(&format!("queue redrive shop.billing{flag}"), "", code);
        assert_eq!(json!([result["records"], result["skipped"]]), json!(expected), "{flag}");
    }
}

#[tokio::test]
async fn a_restore_that_copies_only_annotations_keeps_a_blocked_subscription_stopped() {
    let (site, _) = Site::start().await;
    let mut queues = QueueServiceClient::new(site.user("bob").0);
    site.run("user delete ann --yes");
    for expected in ["(nobody)", "bob"] {
        // The requests of release 0.3.0.
        let describe = v1::DescribeQueueRequest { queue: QUEUE.into(), with_finished: true };
        let saved = queues.describe_queue(describe).await.unwrap().into_inner().queue.unwrap();
        site.run("queue delete shop.billing --yes");
        let create = v1::CreateQueueRequest {
            queue: QUEUE.into(),
            topics: vec!["shop.orders".into()],
            annotations: saved.annotations,
            ..Default::default()
        };
        assert_eq!(queues.create_queue(create).await.unwrap().into_inner().owner, expected);
        site.run("queue alter shop.billing --owner (operator)");
    }
}

#[tokio::test]
async fn alter_shows_a_change_of_owner_and_warns_about_its_effect() {
    let (site, _) = Site::start().await;
    let stderr = |line: &str| {
        let arguments: Vec<_> = line.split(' ').collect();
        String::from_utf8(site.key.caudal(site.broker.address(), &arguments, b"").unwrap().stderr).unwrap()
    };
    site.run("topic create shop.dead");
    site.run("user create eve --no-password");
    assert_eq!(stderr("queue alter shop.billing --backoff 1s:2s"), "");
    assert!(stderr("queue alter shop.billing --owner eve").contains("cannot push records"));
    site.run("user delete ann --yes");
    site.run_with("produce shop.orders", "secret\n", 0);
    let explain = || site.run("queue explain shop.billing").to_string();
    wait::until("the finding", || explain().contains("No records are being pushed")).await;

    let alter = "queue alter shop.billing --dead-letter-topic shop.dead";
    let dry_run = format!("{alter} --dry-run");
    let change = json!({"key": "owner", "before": "eve", "after": "(operator)"});
    assert!(site.run(&dry_run)["changes"].as_array().unwrap().contains(&change));
    for line in [dry_run.as_str(), alter] {
        let (warning, host) = (stderr(line), format!("127.0.0.1:{}", site.webhook.port));
        assert!(warning.contains(&host) && warning.contains("resume"), "{warning}");
    }
}
