//! Queues with delays: one command creates them, and all others treat a queue and its timer as one.

use caudal_client::{ErrorKind, NewRecord};
use caudal_harness::{Cli, Fixture, wait};
use caudal_tests::backup::{Directory, Site};
use caudal_tests::console::Client;
use caudal_tests::login::as_user;
use caudal_tests::outcome::Outcome;
use caudal_tests::sdk;
use serde_json::{Value, json};

const CREATE: &str = "queue create jobs --topic tasks --delays";
const PAST: &str = "2020-01-01T00:00:00Z";

fn names(list: &Value, field: &str) -> Vec<String> {
    list.as_array().unwrap().iter().map(|item| item[field].as_str().unwrap().to_owned()).collect()
}

fn topics(cli: &Cli) -> Vec<String> {
    let mut topics = names(&cli.json("topic list")["topics"], "name");
    topics.retain(|topic| topic != "__audit");
    topics
}

fn queues(cli: &Cli) -> Vec<String> {
    names(&cli.json("queue list")["queues"], "name")
}

/// Waits until exactly these values wait, in the order of their times.
fn wait_for_jobs(cli: &Cli, queue: &str, expected: &[&str]) {
    wait::until("the expected jobs wait", || {
        let listed = cli.run(format!("queue waiting {queue} --json")).json_or_null();
        let is_complete = listed["jobs"].is_array() && listed["partial_reason"].is_null();
        wait::that(listed, |listed| is_complete && names(&listed["jobs"], "value_preview") == expected)
    });
    wait::until("they are counted", || {
        let queue = cli.json(format!("queue describe {queue}"));
        let state = queue.get("delays").unwrap_or(&queue["forwarding"]);
        wait::equal(state["waiting"].clone(), json!(expected.len()))
    });
}

/// Works on a queue until it has received `count` records, and returns their values in alphabetical order.
fn work(cli: &Cli, queue: &str, count: usize) -> Vec<String> {
    let output = cli.ok(format!("consume --queue {queue} -n {count}"));
    let mut values: Vec<String> = output.lines().map(str::to_owned).collect();
    values.sort();
    values
}

fn problems(cli: &Cli) -> String {
    let mut findings = cli.json("queue explain jobs")["findings"].take();
    findings.as_array_mut().unwrap().retain(|finding| finding["is_problem"] == true);
    findings.to_string()
}

#[test]
fn two_queues_and_a_group_share_a_topic_and_each_get_every_job_once() {
    let broker = Fixture::new().broker();
    for flags in ["--dry-run", ""] {
        let created = broker.json(format!("{CREATE} {flags}"));
        assert_eq!(
            created["created_topics"],
            json!(["tasks", "jobs.timer.waiting", "jobs.dead", "jobs.due"])
        );
        assert_eq!(created["settings"]["backoff.max.ms"], "3600000");
        assert_eq!(created["settings"]["share.delivery.count.limit"], "15");
    }
    assert_eq!(broker.json(format!("{CREATE} --if-not-exists"))["existed"], true);
    broker.run("queue create audit --topic tasks --delays").assert_fails(0, "all of them: tasks,audit.due");
    assert_eq!(queues(&broker), ["audit", "jobs"]);

    broker.input("month\n").ok("produce tasks --deliver-at +30d");
    broker.input("week\n").ok("produce tasks --deliver-at +7d --atomic");
    broker.input("soon\n").ok("produce tasks --deliver-at +2s");
    broker.input("now\n").ok("produce tasks");
    for queue in ["jobs", "audit"] {
        assert_eq!(work(&broker, queue, 2), ["now", "soon"]);
        wait_for_jobs(&broker, queue, &["week", "month"]);
        assert_eq!(broker.ok(format!("consume --queue {queue} -e")), "");
        let times = broker.ok(format!("consume {queue}.due -n 1 -f %d,%h{{%k=%v,}}"));
        let (delivered, headers) = times.split_once(',').unwrap();
        let due = headers.split(',').find_map(|header| header.strip_prefix("__delay.due=")).unwrap();
        assert!(delivered.parse::<i64>().unwrap() >= due.parse::<i64>().unwrap(), "{times}");
    }
    assert_eq!(broker.ok("consume tasks -g readers -e"), "month\nweek\nsoon\nnow\n");

    let first = broker.json("queue waiting jobs -n 1");
    assert_eq!(json!([names(&first["jobs"], "value_preview"), first["has_more"]]), json!([["week"], true]));
    let table = broker.ok("queue describe jobs").to_lowercase();
    assert!(
        table.contains("retrying") && table.contains("waiting") && !table.contains("deliver-at"),
        "{table}"
    );
    assert_eq!(broker.json("queue describe jobs")["delayed"], 0);
    assert_eq!(problems(&broker), "[]");

    // The other spelling is never taken for a job without a time.
    broker.input("underscore\n").ok("produce tasks -H deliver_at=2099-01-01T00:00:00Z");
    broker.input("marker\n").ok("produce tasks");
    assert_eq!(broker.ok("consume --queue jobs -e"), "marker\n");
}

#[test]
fn failed_jobs_and_invalid_times_are_dead_letters_of_the_one_queue() {
    let broker = Fixture::new().broker();
    broker.ok(CREATE);
    broker.ok("queue create audit --topic tasks --delays --filter headers:audited");
    broker.input("delayed\n").ok(format!("produce tasks --deliver-at {PAST}"));
    broker.input("plain\n").ok("produce tasks");
    broker.run(("consume --queue jobs -n 2 --exec", ["exit 65"]));
    let letters = |count: usize| {
        wait::until("the dead letters are listed", || {
            let listed = broker.json("queue dead-letters jobs")["dead_letters"].take();
            wait::that(listed, |listed| listed.as_array().unwrap().len() == count)
        })
    };
    letters(2);
    assert_eq!(broker.json("queue redrive jobs")["records"], 2);
    assert_eq!(work(&broker, "jobs", 2), ["delayed", "plain"]);

    // A redrive cannot correct the time, but must not lose the job either.
    let runtime = tokio::runtime::Runtime::new().unwrap();
    runtime.block_on(async {
        let producer = sdk::connect(&broker).await.producer().build().await.unwrap();
        let headers = [caudal_client::NewHeader { key: "deliver-at", value: Some(b"tomorrow") }];
        producer
            .send(NewRecord::to("tasks").value("invalid").headers(&headers))
            .await
            .unwrap()
            .await
            .unwrap();
    });
    assert!(letters(1)[0]["reason"].as_str().unwrap().contains("not a valid delivery time"));
    assert_eq!(broker.json("queue redrive jobs")["records"], 1);
    assert_eq!(letters(1)[0]["record"]["offset"], 3);
    assert_eq!(broker.json("queue discard jobs --all --yes")["records"], 1);
}

#[test]
fn alterations_and_seeks_apply_to_the_waiting_jobs_too() {
    let broker = Fixture::new().topic("more").broker();
    broker.ok(format!("{CREATE} --filter headers:eu"));
    broker.input("kept\n").ok("produce tasks -H eu=1 --deliver-at +30d");
    broker.input("skipped\n").ok("produce tasks -H us=1 --deliver-at +29d");
    broker.input("done\n").ok(format!("produce tasks -H eu=1 --deliver-at {PAST}"));
    assert_eq!(work(&broker, "jobs", 1), ["done"]);

    for (filter, why) in
        [("headers:a) OR (headers:b", "the end of the filter"), ("headers:deliver_at", "delivery time")]
    {
        broker.run(("queue alter jobs --filter", [filter])).assert_fails(1, why);
    }
    broker.run("queue alter jobs --remove-topic jobs.due --yes").assert_fails(1, "delayed jobs arrive");
    let changed = broker.json(("queue alter jobs --add-topic more --filter", ["headers:eu OR headers:us"]));
    assert_eq!(
        changed["changes"][1],
        json!({"key": "filter", "before": "headers:eu", "after": "headers:eu OR headers:us"})
    );
    broker.input("added\n").ok("produce more -H us=1 --deliver-at +31d");
    broker.input("plain\n").ok("produce more -H us=1");
    wait_for_jobs(&broker, "jobs", &["kept", "added"]);
    assert_eq!(broker.ok("consume --queue jobs -e"), "plain\n");

    broker
        .run("queue alter jobs --filter headers:eu --dry-run")
        .assert_fails(0, "applies to the waiting jobs");
    broker.run("queue seek jobs --to start").assert_fails(0, "delivered twice. Waiting jobs: 2.");
    broker.run("queue seek jobs --to end --execute").assert_fails(0, "cancels all delayed jobs");
    wait_for_jobs(&broker, "jobs", &[]);

    // A finished delayed job is replayed once: from its input, and not also from the due topic.
    broker.ok("queue seek jobs --to start --execute");
    wait_for_jobs(&broker, "jobs", &["skipped", "kept", "added"]);
    assert_eq!(work(&broker, "jobs", 2), ["done", "plain"]);
    assert_eq!(broker.ok("consume --queue jobs -e"), "");

    broker.ok("queue alter jobs.timer --remove-topic more --yes");
    assert!(problems(&broker).contains("different topics or filters"));
}

/// The arguments of the command that a warning suggests.
fn suggested_command(warnings: &Value) -> &str {
    warnings[0].as_str().unwrap().split('`').nth(1).unwrap().strip_prefix("caudal ").unwrap()
}

#[test]
fn deleting_and_recreating_a_queue_says_how_many_jobs_are_given_up_and_how_to_keep_them() {
    let broker = Fixture::new().broker();
    let console = Client::of(&broker);
    for (queue, create) in
        [("jobs", CREATE), ("timer", "queue create timer --topic tasks --forward-to out --from end")]
    {
        broker.ok(create);
        broker.input("a\nb\nc\n").ok("produce tasks --deliver-at +30d");
        wait_for_jobs(&broker, queue, &["a", "b", "c"]);
        console.get(&format!("/ui/queue/delete?id={queue}")).assert(200, "gives up 3 delayed jobs");
        broker
            .run(format!("queue delete {queue} --yes"))
            .assert_fails(0, "gives up 3 delayed jobs; to keep them");
        assert!(queues(&broker).is_empty());

        let created = broker.json(format!("{} --from end", create.trim_end_matches(" --from end")));
        assert!(created["warnings"].to_string().contains("gives up 3 delayed jobs"), "{created}");
        wait_for_jobs(&broker, queue, &[]);
        broker.ok(suggested_command(&created["warnings"]));
        wait_for_jobs(&broker, queue, &["a", "b", "c"]);

        broker.ok(format!("queue seek {queue} --to end --execute"));
        assert!(broker.json(format!("queue delete {queue} --yes"))["queues"][0]["warnings"].is_null());
    }
    assert_eq!(topics(&broker), ["jobs.dead", "out", "tasks", "timer.dead", "timer.waiting"]);
    broker.input("x\n").run("produce tasks --deliver-at +1h").assert_fails(1, "no queue forwards");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_missing_timer_is_reported_and_created_again() {
    let broker = Fixture::new().broker();
    let admin = sdk::connect(&broker).await.admin();
    let queue = admin.new_queue("jobs").topic("tasks").delays(true).create().await.unwrap();
    assert_eq!(admin.delete_queue("jobs.timer", false).await.unwrap_err().kind(), ErrorKind::Invalid);

    // This is what an interrupted creation leaves.
    admin.delete_queue("jobs", false).await.unwrap();
    broker.ok("topic create jobs.due");
    let mut half = admin.new_queue("jobs").topic("tasks").topic("jobs.due");
    half = queue.settings.into_iter().fold(half, |half, (key, value)| half.setting(key, value));
    half = queue.annotations.into_iter().fold(half, |half, (key, value)| half.annotation(key, value));
    half.create().await.unwrap();
    broker.input("job\n").ok(format!("produce tasks -H deliver-at={PAST}"));
    assert!(problems(&broker).contains("timer is missing"));
    wait::until("health warns", || wait::contains(broker.run("cluster health").stderr, "timer is missing"));

    broker.ok(CREATE);
    assert_eq!(work(&broker, "jobs", 1), ["job"]);
    // The queue has not created its due topic this time.
    assert_eq!(
        broker.json("queue delete jobs --yes")["queues"][0]["deleted_topics"],
        json!(["jobs.timer.waiting"])
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_creation_that_was_interrupted_before_its_last_step_is_reported_and_completed() {
    let broker = Fixture::new().broker();
    broker.ok(CREATE);
    let admin = sdk::connect(&broker).await.admin();
    admin
        .annotate_topic("tasks", &[("caudal.delay.jobs.timer".to_owned(), String::new())].into())
        .await
        .unwrap();
    assert!(problems(&broker).contains("setup is incomplete"));
    broker.input("job\n").run("produce tasks --deliver-at +1s").assert_fails(1, "no queue forwards");

    broker.ok(CREATE);
    broker.input("job\n").ok(format!("produce tasks --deliver-at {PAST}"));
    assert_eq!(work(&broker, "jobs", 1), ["job"]);
    broker.run(CREATE).assert_fails(1, "already exists");
}

#[test]
fn jobs_that_a_blocked_timer_has_not_read_are_named_before_a_deletion() {
    let broker = Fixture::new().broker();
    broker.ok(CREATE);
    broker.ok(["queue", "alter", "jobs", "--owner", "(nobody)"]);
    broker.input("a\nb\n").ok("produce tasks --deliver-at +30d");

    assert!(broker.json("queue explain jobs").to_string().contains("can be such jobs too: 2."));
    broker.run("queue delete jobs --yes").assert_fails(0, "has not scheduled 2 records");
}

#[test]
fn a_rejected_queue_leaves_no_topics() {
    let broker = Fixture::new()
        .topic("state -c cleanup.policy=compact")
        .topic("short.waiting")
        .topic("short.timer.waiting")
        .broker();
    broker.ok("topic create events");
    broker.input("x\n").ok("produce events");
    broker.ok("consume events -g readers -n 1");
    let before = topics(&broker);
    for (arguments, why) in [
        ("jobs --delays --max-attempts 101", "from 0 to 100"),
        ("jobs --delays --filter region=", "filter"),
        ("jobs --delays --dead-letter-topic tasks", "would loop"),
        ("readers --delays", "readers"),
        ("short --delays", "19 partitions"),
        ("timer --forward-to out --order key", "has no order"),
        ("timer --forward-to out --max-attempts 3 --dry-run", "retries without limit"),
        ("readers --forward-to out", "readers"),
        ("short --forward-to out", "19 partitions"),
    ] {
        broker.run(format!("queue create {arguments} --topic tasks")).assert_fails(1, why);
        assert_eq!(topics(&broker), before, "{arguments}");
    }
    assert!(queues(&broker).is_empty());

    broker.ok("topic create invoices.due");
    broker.run("queue create invoices --topic bills --delays").assert_fails(0, "existing topic invoices.due");
    broker.ok("queue create plain --topic state --allow-compacted");
    broker.ok("queue create jobs --topic state --delays --allow-compacted");
    broker.run("queue create plain --topic state --delays --if-not-exists").assert_fails(1, "without delays");
    broker.run("queue alter plain --filter headers:a").assert_fails(1, "cannot be changed");
}

#[test]
fn a_team_needs_only_acls_on_its_own_names() {
    let broker = Fixture::new().secured().broker();
    let [team, worker, shop] = ["team", "worker", "shop"].map(|user| {
        broker.input("secret-password").ok(format!("user create {user} --password-stdin"));
        as_user(&broker, user, "secret-password")
    });
    broker.ok("access allow team all tasks jobs.* --group jobs");
    team.run(CREATE).assert_fails(1, "jobs.timer");
    assert!(topics(&broker).is_empty());
    broker.ok("access allow team all --group jobs.*");
    team.ok(CREATE);
    broker.ok("access allow shop produce tasks");
    broker.ok("access allow worker consume tasks --group jobs");
    worker.run("consume --queue jobs -n 1").assert_fails(1, "may not read topic \"jobs.due\"");
    broker.ok("access allow worker consume jobs.due --group jobs");

    shop.input("later\n").ok("produce tasks --deliver-at +30d");
    shop.input("due\n").ok("produce tasks --deliver-at +1s");
    worker.run(("consume --queue jobs -n 1 --exec", ["exit 65"]));
    wait::until("the job is redriven", || {
        wait::equal(team.json("queue redrive jobs")["records"].clone(), json!(1))
    });
    assert_eq!(work(&worker, "jobs", 1), ["due"]);
    wait_for_jobs(&team, "jobs", &["later"]);
    assert_eq!(worker.json("queue describe jobs")["delays"]["waiting"], 1);
    worker.run("queue waiting jobs").assert_fails(1, "jobs.timer.waiting");
    worker.fails("queue alter jobs --filter headers:a", 1);

    // The timer has the queue's owner.
    team.ok(["queue", "alter", "jobs", "--owner", "(nobody)"]);
    assert!(team.json("queue describe jobs")["delays"]["problem"].to_string().contains("cannot forward"));
    team.ok("queue alter jobs --owner team");
    team.ok("queue seek jobs --to end --execute");
    team.ok("queue delete jobs --yes");
    assert_eq!(topics(&broker), ["jobs.dead", "tasks"]);
}

#[test]
fn a_restored_queue_is_still_one_and_repeats_no_finished_job() {
    let source = Site::start();
    source.ok(CREATE);
    source.input("later\n").ok("produce tasks --deliver-at +30d");
    source.input("finished\n").ok(format!("produce tasks --deliver-at {PAST}"));
    assert_eq!(work(&source, "jobs", 1), ["finished"]);
    source.input("unfinished\n").ok(format!("produce tasks --deliver-at {PAST}"));
    wait_for_jobs(&source, "jobs", &["later"]);
    let some = Directory::new();
    let partial = source.gaps(&format!("backup create {some} --topic tasks"));
    assert!(partial.contains("queue \"jobs\": also select jobs.timer.waiting, jobs.due"), "{partial}");
    let backup = Directory::new();
    assert_eq!(source.warnings(&format!("backup create {backup}")), "");

    let target = Site::start();
    let incomplete = target.run(format!("backup restore {backup} --topic jobs.due --topic jobs.dead"));
    incomplete.assert_fails(1, "needs topic \"jobs.timer.waiting\"");
    target.ok(format!("backup restore {backup}"));
    assert_eq!(queues(&target), ["jobs"]);
    target.input("new\n").ok("produce tasks --deliver-at +1s");
    assert_eq!(work(&target, "jobs", 2), ["new", "unfinished"]);
    wait_for_jobs(&target, "jobs", &["later"]);
    assert_eq!(target.ok("consume --queue jobs -e"), "");
}

#[test]
fn the_console_creates_one_queue_and_lists_its_waiting_jobs() {
    let broker = Fixture::new().broker();
    let console = Client::of(&broker);
    let form = [("name", "jobs"), ("topic", "tasks"), ("delays", "yes"), ("step", "preview")];
    let preview = console.post("/ui/create-queue", &form);
    preview.assert(200, "--topic tasks --delays");
    assert!(topics(&broker).is_empty());
    let confirmation = [&preview.hidden_fields()[..], &[("step", "apply")]].concat();
    console.post("/ui/create-queue", &confirmation).assert(200, "tasks, jobs.due");

    broker.input("<b>job\n").ok("produce tasks --deliver-at 2099-03-01T08:00:00Z");
    wait_for_jobs(&broker, "jobs", &["<b>job"]);
    let page = console.get("/ui/queue/waiting?id=jobs");
    page.assert(200, "2099-03-01T08:00:00");
    page.assert(200, "&lt;b&gt;job");
    console.get("/ui/queue?id=jobs").assert(200, "<dt>Waiting</dt><dd>1<");
    let list = console.get("/ui/queues");
    list.assert(200, r#"<td class="number wide">1</td><td class="number">0</td>"#);
    assert!(!list.body.contains("jobs.timer"), "{}", list.body);
    console
        .post("/ui/queue/seek?id=jobs", &[("to", "start"), ("step", "preview")])
        .assert(200, "delivered twice");
}

#[test]
fn a_list_of_more_waiting_records_than_one_request_reads_says_that_it_is_partial() {
    let broker = Fixture::new().broker();
    broker.ok(CREATE);
    // Without an owner, the timer leaves the jobs in their compressed batches.
    broker.ok(["queue", "alter", "jobs", "--owner", "(nobody)"]);
    let jobs = format!("{}\n", "x".repeat(900_000)).repeat(85);
    broker.input(jobs).ok("produce tasks --deliver-at +30d --compression lz4");
    let listed = broker.run("queue waiting jobs --json");
    listed.assert_fails(4, "the list is partial");
    assert!(listed.stdout.len() < 100_000, "{} bytes", listed.stdout.len());
}
