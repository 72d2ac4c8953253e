//! An operator's work on a queue lends the operator's permissions to no other user.

use std::ops::Deref;

use serde_json::{Value, json};

use super::*;

/// A secured broker on which the user `ann` has created a push subscription.
struct Site {
    broker: Broker,
    webhook: Webhook,
}

impl Deref for Site {
    type Target = Broker;

    fn deref(&self) -> &Broker {
        &self.broker
    }
}

impl Site {
    async fn start() -> (Site, Client) {
        let webhook = Webhook::start(None).await;
        let site = Site { broker: Fixture::new().secured().setting(webhook.setting()).broker(), webhook };
        let ann = Client::of_new_user(&site, "ann");
        ann.create_topic(TOPIC).await;
        ann.subscribe(subscription(&site.webhook.url("/?token=planted"))).await.unwrap();
        (site, ann)
    }

    fn owner(&self) -> Value {
        self.json("queue describe shop.billing")["owner"].take()
    }

    fn assert_blocked(&self, why: &str) {
        self.input("secret\n").ok("produce shop.orders");
        let is_logged = |log: &String| log.lines().any(|it| it.contains("queue-blocked") && it.contains(why));
        wait::until("the warning is logged", || wait::that(self.log(), is_logged));
        let is_named = |health: &String| health.contains(QUEUE) && health.contains(why);
        wait::until("health warns", || wait::that(self.json("cluster health").to_string(), is_named));
        assert!(self.webhook.requests.is_empty());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_subscription_of_a_deleted_user_stays_stopped_after_changes_and_restores() {
    let (mut site, _) = Site::start().await;
    let backup = site.path("backup").display().to_string();
    site.ok(format!("backup create {backup}"));
    let restore = |with_queue: bool, flags: &str| {
        site.ok("topic delete shop.orders --yes");
        with_queue.then(|| site.ok("queue delete shop.billing --yes"));
        site.json(format!("backup restore {backup} {flags}")).to_string()
    };
    site.ok("user delete ann --yes");
    assert!(!restore(true, "--yes").contains("cannot push"));
    assert_eq!(site.owner(), "ann", "the user is restored too");
    site.ok("user delete ann --yes");
    site.ok("queue alter shop.billing --backoff 1s:2s");
    assert_eq!(site.owner(), "(nobody)");
    for with_queue in [false, true] {
        assert!(restore(with_queue, "--no-users").contains("cannot push"));
    }
    Client::of_new_user(&site, "ann");
    site.assert_blocked("was deleted");
    let changed = site.json("queue alter shop.billing --owner ann");
    assert_eq!(changed["changes"], json!([{"key": "owner", "before": "(nobody)", "after": "ann"}]));
    assert_eq!(site.webhook.next().await.data(), "secret");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_user_becomes_the_owner_only_by_setting_a_destination() {
    let (site, _) = Site::start().await;
    let described = site.json("queue describe shop.billing");
    assert_eq!(described["push_host"], format!("127.0.0.1:{}", site.webhook.port));
    assert!(!described.to_string().contains("planted"));
    site.ok("topic create shop.dead");
    site.ok("queue alter shop.billing --dead-letter-topic shop.dead");
    let bob = Client::of_new_user(&site, "bob");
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
    site.ok("queue alter shop.billing --owner (anonymous)");
    site.assert_blocked("may not read");
}

#[tokio::test(flavor = "multi_thread")]
async fn redrive_writes_only_what_the_source_topic_has_had() {
    let (mut site, ann) = Site::start().await;
    site.ok("topic create shop.dead");
    site.ok("queue alter shop.billing --dead-letter-topic shop.dead --max-attempts 1");
    ann.publish([message("", "real")]).await;
    site.webhook.next().await.respond(500);
    ann.wait_for("the dead letter is written", |totals, _| totals.dead_lettered == 1).await;
    let letter = "produce shop.dead -H __dlq.errors.group=shop.billing -H __dlq.errors.topic=shop.orders \
                  -H __dlq.errors.partition=0 -H __dlq.errors.offset=";
    for (rest, values) in [("0", "forged\nreal\n"), ("0 -H admin=yes", "real\n"), ("99", "real\n")] {
        site.input(values).ok(format!("{letter}{rest}"));
    }
    for (flag, code, expected) in
        [("", 4, [1, 3]), ("", 0, [0, 0]), (" --unverified", 0, [3, 0]), (" --unverified", 0, [0, 0])]
    {
        let output = site.run(format!("queue redrive shop.billing --json{flag}"));
        assert_eq!(output.code, code, "{output:?}");
        let result = output.json();
        assert_eq!(json!([result["records"], result["skipped"]]), json!(expected), "{flag}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_subscription_that_an_old_backup_marks_as_blocked_is_created_without_an_owner() {
    let (site, _) = Site::start().await;
    let mut queues = QueueServiceClient::new(Client::of_new_user(&site, "bob").0);
    for (annotation, expected) in [("caudal.owner.blocked", "(nobody)"), ("other", "bob")] {
        site.ok("queue delete shop.billing --yes");
        let create = v1::CreateQueueRequest {
            queue: QUEUE.into(),
            topics: vec!["shop.orders".into()],
            annotations: [(annotation.to_owned(), "true".to_owned())].into(),
            ..Default::default()
        };
        let created = queues.create_queue(create).await.unwrap().into_inner();
        assert_eq!(created.owner, expected);
        assert!(!created.annotations.contains_key("caudal.owner.blocked"));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn alter_shows_a_change_of_owner_and_warns_about_its_effect() {
    let (site, _) = Site::start().await;
    let stderr = |line: &str| site.run(line).stderr;
    site.ok("topic create shop.dead");
    site.ok("user create eve --no-password");
    assert_eq!(stderr("queue alter shop.billing --backoff 1s:2s"), "");
    assert!(stderr("queue alter shop.billing --owner eve").contains("cannot push records"));
    site.ok("user delete ann --yes");
    site.input("secret\n").ok("produce shop.orders");
    let explain = || site.json("queue explain shop.billing").to_string();
    wait::until("the finding is reported", || wait::contains(explain(), "No records are being pushed"));

    let alter = "queue alter shop.billing --dead-letter-topic shop.dead";
    let dry_run = format!("{alter} --dry-run");
    let change = json!({"key": "owner", "before": "eve", "after": "(operator)"});
    assert!(site.json(&dry_run)["changes"].as_array().unwrap().contains(&change));
    for line in [dry_run.as_str(), alter] {
        let (warning, host) = (stderr(line), format!("127.0.0.1:{}", site.webhook.port));
        assert!(warning.contains(&host) && warning.contains("resume"), "{warning}");
    }
}
