//! What a queue does for its jobs unless it is told otherwise.

use caudal_broker::runtime::clock::Clock;
use caudal_harness::{Cli, Fixture, wait};

use super::*;

fn topics(cli: &Cli) -> Vec<String> {
    let listed = cli.json("topic list");
    listed["topics"]
        .as_array()
        .unwrap()
        .iter()
        .map(|topic| topic["name"].as_str().unwrap().to_owned())
        .collect()
}

/// Rejects the next job, and waits for its dead letter.
fn reject(cli: &Cli, queue: &str) {
    cli.run(["consume", "--queue", queue, "-n", "1", "--exec", "exit 65"]);
    wait::until("the job is a dead letter", || {
        wait::equal(cli.json(["queue", "describe", queue])["dead_letters"].as_u64(), Some(1))
    });
}

#[test]
fn a_failed_job_is_kept_unless_a_flag_drops_it() {
    let broker = Fixture::new().topic("tasks").broker();
    broker.ok("queue create jobs --topic tasks --dry-run");
    broker.fails("queue create jobs --topic missing", 1);
    assert_eq!(topics(&broker), ["tasks"]);

    broker.ok("queue create jobs --topic tasks");
    broker.ok("queue create careless --topic tasks --drop-failed");
    assert_eq!(broker.json("queue describe jobs")["settings"]["share.delivery.count.limit"], "0");
    broker.input("a\n").ok("produce tasks");
    reject(&broker, "jobs");
    assert_eq!(broker.ok("consume jobs.dead -e"), "a\n");
    let error = broker.fails("queue alter jobs --unset errors.deadletterqueue.topic.name", 1);
    assert!(error.contains("--drop-failed"), "{error}");

    broker.ok("queue delete jobs --yes");
    assert_eq!(topics(&broker), ["jobs.dead", "tasks"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn health_names_an_existing_queue_that_drops_jobs_until_that_is_chosen() {
    let broker = Fixture::new().topic("tasks").broker();
    let request = v1::CreateQueueRequest {
        queue: "old".into(),
        topics: vec!["tasks".into()],
        is_copy: true,
        ..Default::default()
    };
    v1::queue_service_client::QueueServiceClient::new(broker.channel()).create_queue(request).await.unwrap();
    assert_eq!(topics(&broker), ["tasks"]);

    wait::until("health warns", || {
        wait::contains(broker.run("cluster health").stderr, "warning: queue-drops: old")
    });
    broker.ok("queue alter old --drop-failed");
    wait::until("the warning ends", || wait::equal(broker.run("cluster health").stderr, ""));
}

#[test]
fn a_change_of_a_topic_that_would_lose_jobs_is_rejected() {
    let broker =
        Fixture::new().topic("tasks").topic("latest -c cleanup.policy=compact").topic("free").broker();
    broker.ok("queue create jobs --topic tasks --delays");
    for (command, why) in [
        ("queue create new --topic latest", "--allow-compacted"),
        ("queue create new --topic latest --delays", "--allow-compacted"),
        ("queue create new --topic tasks --dead-letter-topic latest", "--allow-compacted"),
        ("queue alter jobs --add-topic latest", "--allow-compacted"),
        ("topic alter tasks --yes --set cleanup.policy=compact", "queue jobs reads this topic"),
        ("topic alter jobs.due --yes --set cleanup.policy=compact,delete", "queue jobs reads this topic"),
        (
            "topic alter jobs.dead --yes --set cleanup.policy=compact",
            "queue jobs writes its dead letters here",
        ),
        ("topic alter jobs.dead --yes --unset retention.ms", "keeps retention.ms=-1"),
        ("topic alter jobs.timer.waiting --yes --set retention.ms=1d", "it must have retention.ms=-1"),
    ] {
        let error = broker.fails(command, 1);
        assert!(error.contains(why), "{command}: {error}");
    }
    let error = broker.input("[[topic]]\nname = 'jobs.dead'\n").fails("topic apply - --yes", 1);
    assert!(error.contains("keeps retention.ms=-1"), "{error}");
    assert!(!topics(&broker).iter().any(|topic| topic.starts_with("new")));

    broker.ok("topic alter free --yes --set cleanup.policy=compact");
    broker.ok("topic alter jobs.dead --yes --set retention.ms=30d");
    broker.ok("queue alter jobs --allow-compacted");
    broker.ok("topic alter tasks --yes --set cleanup.policy=compact");
}

#[test]
fn a_queue_without_delays_holds_a_job_until_its_time_and_counts_no_attempt() {
    let broker = Fixture::new().topic("tasks").broker();
    broker.ok("queue create jobs --topic tasks --max-attempts 1");
    broker.ok("queue create ordered --topic tasks --order key");
    broker.ok("queue create watcher --topic tasks --ignore-times");
    let began_ms = Clock::start().wall_ms();
    broker.input("soon\n").ok("produce tasks -k a -H deliver-at=+3s");
    broker.input("behind\n").ok("produce tasks -k a");
    broker.input("far\n").ok("produce tasks -k b -H deliver_at=+3d");
    broker.input("now\n").ok("produce tasks -k c");

    assert_eq!(broker.ok("consume --queue watcher -n 4"), "soon\nbehind\nfar\nnow\n");
    for queue in ["ordered", "jobs"] {
        let output = broker.ok([
            "consume",
            "--queue",
            queue,
            "-n",
            "3",
            "--exec",
            "echo $(cat) $CAUDAL_RECORD_DELIVERY_COUNT",
        ]);
        assert!(Clock::start().wall_ms() >= began_ms + 3000);
        let mut jobs: Vec<&str> = output.lines().collect();
        jobs.retain(|job| *job != "now 1");
        if queue == "jobs" {
            jobs.sort_by_key(|job| job.len());
        }
        assert_eq!(jobs, ["soon 1", "behind 1"], "{queue}");
        let description = broker.json(["queue", "describe", queue]);
        assert_eq!([&description["lag"], &description["dead_letters"]], [1, 0], "{queue}");
    }
}

#[test]
fn a_redrive_reaches_no_consumer_and_overwrites_no_value() {
    let broker = Fixture::new().topic("prices -c cleanup.policy=compact").broker();
    broker.ok("queue create jobs --topic prices --allow-compacted");
    broker.input("10\n").ok("produce prices -k apple");
    reject(&broker, "jobs");
    broker.input("12\n").ok("produce prices -k apple");
    assert_eq!(broker.ok("consume --queue jobs -e"), "12\n");

    // The second redrive retries a copy, which still names the first record.
    broker.ok("queue redrive jobs");
    reject(&broker, "jobs");
    broker.ok("queue redrive jobs");
    let job = broker.ok(["consume", "--queue", "jobs", "-e", "-f", "%t %k=%v %h{%k=%v }"]);
    assert!(job.starts_with("jobs.redriven apple=10 __redrive.source=prices:0:0 "), "{job}");
    assert_eq!(broker.ok("consume prices -o start -e"), "10\n12\n");

    broker.ok("queue seek jobs --to @-1h --execute");
    assert_eq!(broker.ok("consume --queue jobs -e"), "10\n12\n");

    // The copies and the letters belong to the deleted queue.
    broker.ok("queue delete jobs --yes");
    broker.ok("queue create jobs --topic prices --allow-compacted --from end");
    assert_eq!(broker.json("queue redrive jobs")["records"], 0);
    broker.ok("queue alter jobs --add-topic jobs.redriven");
    assert_eq!(broker.ok("consume --queue jobs -e"), "");
}

#[test]
fn a_redrive_does_not_lock_out_a_worker_that_may_read_only_the_input() {
    let broker = Fixture::new().secured().topic("tasks").broker();
    let home = tempfile::tempdir().unwrap();
    let operator = broker.env("XDG_CONFIG_HOME", home.path());
    for user in ["worker", "stranger"] {
        operator.ok(["user", "create", user, "--save"]);
    }
    operator.ok("access allow worker consume tasks --group jobs");
    operator.ok("access allow stranger consume other --group jobs");
    operator.ok("queue create jobs --topic tasks");
    operator.input("a\n").ok("produce tasks");
    reject(&operator, "jobs");
    operator.ok("queue redrive jobs");

    let user = operator.without_key();
    user.fails("--profile stranger consume --queue jobs -n 1", 1);
    user.fails("--profile worker consume jobs.redriven -e", 1);
    assert_eq!(user.ok("--profile worker consume --queue jobs -e"), "a\n");
}

#[test]
fn a_redrive_of_a_queue_with_delays_needs_no_permission_on_its_timer() {
    let broker = Fixture::new().secured().topic("tasks").broker();
    let home = tempfile::tempdir().unwrap();
    let operator = broker.env("XDG_CONFIG_HOME", home.path());
    operator.ok("user create support --save");
    for grant in [
        "alter-configs,describe --group jobs",
        "read tasks",
        "read jobs.due",
        "read,write jobs.dead",
        "create,read,write jobs.redriven",
    ] {
        operator.ok(("access allow support", grant));
    }
    operator.ok("queue create jobs --topic tasks --delays");
    operator.input("a\n").ok("produce tasks");
    reject(&operator, "jobs");

    let user = operator.without_key();
    user.ok("--profile support queue redrive jobs");
    assert_eq!(operator.ok("consume --queue jobs -n 1"), "a\n");
    user.fails("--profile support queue alter jobs --dead-letter-topic jobs.dead", 1);
}

#[test]
fn a_letter_that_a_redrive_skips_waits_until_it_is_included() {
    let broker = Fixture::new().topic("old tasks").broker();
    broker.ok("queue create jobs --topic old --topic tasks");
    broker.input("a\n").ok("produce old");
    reject(&broker, "jobs");
    broker.ok("queue alter jobs --remove-topic old --yes");
    broker.input("b\n").ok("produce tasks");
    broker.run(["consume", "--queue", "jobs", "-n", "1", "--exec", "exit 65"]);
    let letters = || broker.json("queue describe jobs")["dead_letters"].as_u64();
    wait::until("both jobs are dead letters", || wait::equal(letters(), Some(2)));

    broker.fails("queue redrive jobs", 4);
    assert_eq!(letters(), Some(1));
    let list = broker.ok("queue dead-letters jobs");
    assert!(list.contains("0@0") && !list.contains("0@1"), "{list}");

    broker.ok("queue redrive jobs --unverified");
    assert_eq!(letters(), Some(0));
    assert_eq!(broker.ok("consume --queue jobs -e"), "b\na\n");
}

#[test]
fn a_queue_follows_the_name_of_a_recreated_topic() {
    let broker = Fixture::new().topic("tasks").broker();
    broker.ok("queue create jobs --topic tasks");
    broker.ok("topic delete tasks --yes");
    broker.ok("topic create tasks");
    broker.input("a\nb\n").ok("produce tasks");
    assert_eq!(broker.ok("consume --queue jobs -e"), "a\nb\n");
}

#[test]
fn the_command_of_a_worker_dies_with_it() {
    let broker = Fixture::new().topic("tasks").broker();
    broker.ok("queue create jobs --topic tasks");
    broker.input("a\n").ok("produce tasks");
    let file = broker.path("pid");
    let script = format!("sleep 120 & echo $! > {}; wait", file.display());
    let mut worker = broker.command(["consume", "--queue", "jobs", "--exec", &script]).spawn().unwrap();
    let pid = wait::until("the command runs", || {
        wait::contains(std::fs::read_to_string(&file).unwrap_or_default(), "\n")
    });

    worker.kill().unwrap();
    worker.wait().unwrap();
    wait::until("its child has ended", || {
        let command = std::fs::read(format!("/proc/{}/cmdline", pid.trim())).unwrap_or_default();
        wait::that(command, Vec::is_empty)
    });
}
