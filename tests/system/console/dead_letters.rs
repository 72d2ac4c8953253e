//! Retrying dead letters in the console of a secured cluster.

use caudal_harness::{Cluster, Fixture, wait};
use caudal_tests::access::wait_until_users_agree;
use caudal_tests::console::{Client, Response, create_user};

const REDRIVE: &str = "/ui/queue/redrive?id=jobs";

/// The queue `jobs` has the dead letters `a`, `b` and `c`.
fn with_dead_letters() -> Cluster {
    let cluster = Fixture::new().secured().topic("tasks -r 3").topic("failed -r 3").cluster(3);
    cluster.ok("queue create jobs --topic tasks --dead-letter-topic failed");
    cluster.input("a\nb\nc\n").ok("produce tasks");
    cluster.run(["consume", "--queue", "jobs", "-n", "3", "--exec", "exit 65"]);
    wait::until("the letters are written", || wait::equal(cluster.ok("consume failed -e"), "a\nb\nc\n"));
    cluster
}

/// Submits the form of a preview, and again during an election.
fn apply(client: &Client, preview: &Response) -> Response {
    let fields = [&preview.hidden_fields()[..], &[("step", "apply")]].concat();
    wait::until("the response is final", || {
        wait::that(client.post(REDRIVE, &fields), |response| response.status < 503)
    })
}

fn preview_of(client: &Client, query: &str) -> Response {
    let path = format!("{REDRIVE}&{query}");
    wait::until("the preview is shown", || wait::that(client.get(&path), |response| response.status == 200))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_retry_needs_the_permissions_of_a_redrive_and_is_audited() {
    let cluster = with_dead_letters();
    let permissions = [
        "alter-configs --group jobs",
        "read tasks",
        "create,read,write jobs.redriven",
        "read failed",
        "write failed",
    ];
    // Each user lacks the permission with its number, so the last one has all.
    for user in 0..=permissions.len() {
        create_user(&cluster, &format!("user{user}"));
        cluster.ok(format!("access allow user{user} describe --group jobs"));
        for (_, permission) in permissions.iter().enumerate().filter(|(number, _)| *number != user) {
            cluster.ok(format!("access allow user{user} {permission}"));
        }
    }
    wait_until_users_agree(&cluster).await;
    let allowed = Client::session(&cluster.brokers[0], "user5");
    let previews = [preview_of(&allowed, "partition=0&offset=1"), preview_of(&allowed, "")];
    for (user, permission) in permissions.iter().enumerate() {
        let session = Client::session(&cluster.brokers[user % 3], &format!("user{user}"));
        for preview in &previews {
            assert_eq!(apply(&session, preview).status, 403, "without {permission}");
        }
    }
    assert_eq!(cluster.json("queue describe jobs")["lag"], 0);

    apply(&allowed, &previews[0]).assert(200, "Retried 1 dead letter");
    wait::until("the retry is in the audit log", || {
        wait::that(cluster.run("consume __audit -e").success()?, |events| {
            events.lines().any(|event| event.contains("user5") && event.contains("letter 0@1"))
        })
    });
}

#[test]
fn a_forged_letter_is_retried_only_on_request_and_only_once() {
    let cluster = with_dead_letters();
    create_user(&cluster, "admin --admin");
    cluster.input("x\ny\n").ok(
        "produce failed -H __dlq.errors.group=jobs -H __dlq.errors.topic=tasks -H __dlq.errors.partition=0 \
         -H __dlq.errors.offset=0",
    );
    let admin = Client::session(&cluster.brokers[0], "admin");
    let retry = |query| apply(&admin, &preview_of(&admin, query));
    retry("partition=0&offset=4").assert(200, "Skipped: 1 dead letter without a matching record");
    retry("").assert(200, "Skipped: 2 dead letters without a matching record");
    assert_eq!(cluster.ok("consume jobs.redriven -e -f %v"), "abc");
    admin.get("/ui/queue/dead-letters?id=jobs").assert(200, "Include unverified letters");

    cluster.fails("queue redrive jobs --letter 0@4", 4);
    assert_eq!(cluster.json("queue redrive jobs --letter 0@4 --unverified")["records"], 1);
    retry("unverified=1").assert(200, "Retried 1 dead letter");
    assert_eq!(cluster.ok("consume jobs.redriven -e -f %v"), "abcyx");
}

#[test]
fn retries_are_remembered_and_continue_after_a_failover() {
    let mut cluster = with_dead_letters();
    create_user(&cluster, "admin --admin");
    assert_eq!(cluster.json("queue redrive jobs --letter 0@2")["records"], 1);
    let leader = cluster.leader("jobs.redriven", 0);
    let admin = Client::session(&cluster.brokers[(leader + 1) % 3], "admin");
    let preview = preview_of(&admin, "partition=0&offset=1");
    cluster.brokers[leader].kill().unwrap();
    assert_eq!(apply(&admin, &preview).status, 200);
    assert_eq!(apply(&admin, &preview_of(&admin, "")).status, 200);
    // The write that met the failover may have been repeated.
    let values = wait::until("the records are readable", || {
        Ok(cluster.run("consume jobs.redriven -e -f %v").success()?)
    });
    assert!(["cba", "cbba"].contains(&values.as_str()), "{values}");
}

#[tokio::test(flavor = "multi_thread")]
async fn discarding_needs_no_permission_to_write_jobs_and_is_audited() {
    let cluster = with_dead_letters();
    for user in ["reader", "owner"] {
        create_user(&cluster, user);
        for permission in ["describe --group jobs", "read tasks", "read failed", "write failed"] {
            cluster.ok(format!("access allow {user} {permission}"));
        }
    }
    cluster.ok("access allow owner alter-configs --group jobs");
    wait_until_users_agree(&cluster).await;
    let path = "/ui/queue/discard?id=jobs&partition=0&offset=1";
    let owner = Client::session(&cluster.brokers[0], "owner");
    let preview =
        wait::until("the preview is shown", || wait::that(owner.get(path), |page| page.status == 200));
    let fields = [&preview.hidden_fields()[..], &[("step", "apply")]].concat();
    for (client, status) in [(Client::session(&cluster.brokers[1], "reader"), 403), (owner, 200)] {
        let response = wait::until("the response is final", || {
            wait::that(client.post(path, &fields), |page| page.status < 503)
        });
        assert_eq!(response.status, status, "{response:?}");
    }
    wait::until("the audit log has the event", || {
        wait::that(cluster.run("consume __audit -e").success()?, |events| {
            events
                .lines()
                .any(|event| event.contains("discarded dead letters") && event.contains("letter 0@1"))
        })
    });
}
