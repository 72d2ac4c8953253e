//! Every command of the CLI is in a table here, or has a reason not to be.

use caudal_client::SchemaDefinition;
use caudal_client::administration::groups::{SeekTo, TopicPartitions};
use caudal_harness::Fixture;
use caudal_tests::round_trips::Distant;
use caudal_tests::sdk;
use futures_util::future::try_join_all;

use super::{Counts, assert_all_flat, names};

/// The commands of a table run in order. A word that ends in `#` is repeated for each resource, with its number in that place,
/// and `N` is the number of resources. The text after `<` is the input, which is repeated in the same way.
const TOPICS: &[&str] = &[
    "topic create t#",
    "topic create wide -p N",
    "produce t0 -f %t:%v\\n < t#:value\n",
    "produce t0 --atomic -f %t:%v\\n < t#:value\n",
    "produce wide -f %p:%k:%v\\n < #:key#:value\n",
    "consume wide -n 1",
    "consume wide -o @1 -e",
    "consume t# -n 1",
    "consume wide -o -1 -e",
    "consume t# -o +0 -n 1",
    "consume wide --key key1 -e",
    "consume wide -g of-partitions -e",
    "consume t# -g of-topics -e",
    "get wide key#",
    "group describe of-partitions of-topics",
    "group explain of-topics",
    "group seek of-topics --to start --execute",
    "group delete-offsets of-topics --topic=t# --yes",
    "topic list",
    "topic describe t#",
    "topic export",
    "topic alter t# --set retention.ms=1h --yes",
    "topic add-partitions wide -n 1 --yes",
    "topic trim wide --all --yes",
    "cluster info",
    "cluster health",
    "cluster nodes",
    "cluster partitions",
    "cluster move-status",
    "cluster move-rate",
    "cluster balance",
    "cluster rebalance --dry-run",
    "cluster balancer status",
    "cluster pin --all",
    "cluster unpin --all",
    "cluster recover --all --accept-loss --dry-run",
    "cluster scrub --status",
    "cluster upgrade --dry-run",
    "transaction list",
    "topic delete t# --yes",
];

/// The topic `jobs`, the groups `g#` and the subjects `s#` exist.
///
/// Only one queue has the wide dead letter topic. A list counts each queue's letters in each partition of it, which would be
/// N times N counts.
const READERS: &[&str] = &[
    "group list",
    "group list --topic jobs",
    "group describe g#",
    "topic create dead -p N",
    "topic create failed",
    "topic apply - < [[queue]]\nname = 'q#'\ntopics = ['jobs']\ndead-letter-topic = 'failed'\n",
    "queue alter q0 --dead-letter-topic dead",
    "queue list",
    "topic describe jobs",
    "queue dead-letters q0",
    "queue redrive q0",
    "queue discard q0 --all --yes",
    "queue create wide --topic dead --delays",
    "produce dead -f %p:%v\\n < #:value\n",
    "queue describe wide",
    "queue explain wide",
    "queue waiting wide",
    "queue alter wide --max-attempts 3",
    "queue seek wide --to start --execute",
    "consume --queue wide -n N",
    "queue delete q# --yes",
    "group delete g# --yes",
    "schema list",
    "schema delete s0 --yes",
];

/// The users `u#` exist.
const SECURITY: &[&str] = &[
    "access allow u0 produce t#",
    "access deny u1 produce t#",
    "access explain u0 produce t#",
    "access list",
    "access revoke u0 produce t#",
    "user list",
    "user keys",
    "security status",
];

/// Commands, or groups of them, that are in no table.
const EXEMPT: &[(&str, &[&str])] = &[
    ("it does not connect to a cluster", &["serve", "dev", "completions", "log", "cluster rebuild"]),
    ("it measures a load that it generates", &["bench"]),
    ("`transfer.rs` counts the transfers of data", &["backup", "migrate"]),
    ("its time is that of the object store, which it reads for each partition", &["remote"]),
    ("it needs several brokers, and paces the copies that it starts", &["topic replicate"]),
    (
        "it changes one partition or broker, or one setting",
        &[
            "cluster move",
            "cluster move-cancel",
            "cluster transfer-leader",
            "cluster accept-loss",
            "cluster drain",
            "cluster undrain",
            "cluster remove",
            "cluster balancer set",
            "cluster balancer pause",
            "cluster balancer resume",
        ],
    ),
    (
        "it concerns one subject or transaction",
        &[
            "schema show",
            "schema register",
            "schema check",
            "schema compatibility",
            "schema mode",
            "transaction describe",
            "transaction abort",
        ],
    ),
    (
        "it concerns one user or key",
        &[
            "user create",
            "user alter",
            "user password",
            "user delete",
            "user certificate",
            "user key",
            "user revoke-key",
            "security init",
            "security authority",
            "security add-key",
            "security promote-key",
            "security drop-key",
        ],
    ),
];

fn run(distant: &Distant, table: &[&str], size: usize) -> Counts {
    let repeated = |text: &str| -> Vec<String> {
        let count = if text.contains('#') { size } else { 1 };
        (0..count).map(|number| text.replace('#', &number.to_string())).collect()
    };

    let mut counts = Vec::new();
    for line in table {
        let (command, input) = line.split_once(" < ").unwrap_or((line, ""));
        let words: Vec<_> =
            command.replace(" N", &format!(" {size}")).split(' ').flat_map(repeated).collect();
        let cli = distant.input(repeated(input).concat());

        // A busy machine can cause warnings of health, which are no failure here.
        let rounds = match command {
            "cluster health" => distant.count(|| cli.run(&words)),
            _ => distant.count(|| cli.ok(&words)),
        };
        counts.push((command.to_owned(), rounds));
    }
    counts
}

fn set_up(work: impl Future<Output = ()>) {
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(work);
}

#[test]
fn no_command_spends_a_round_trip_on_each_topic_or_partition() {
    assert_all_flat(|size| run(&Distant::start(Fixture::new()), TOPICS, size));
}

#[test]
fn no_command_spends_a_round_trip_on_each_group_queue_or_subject() {
    assert_all_flat(|size| {
        let distant = Distant::start(Fixture::new().topic("jobs"));
        set_up(async {
            let client = sdk::connect(&distant).await;
            let admin = client.admin();
            let groups = names("g", size);
            let topics = vec![TopicPartitions::new("jobs", Vec::new())];
            let seeks =
                groups.iter().map(|group| admin.seek_group(group, SeekTo::Start, topics.clone(), false));
            try_join_all(seeks).await.unwrap();

            let schema =
                SchemaDefinition { format: "AVRO".into(), text: r#""string""#.into(), ..Default::default() };
            for subject in names("s", size) {
                client.schemas().register(&subject, &schema).await.unwrap();
            }
        });
        run(&distant, READERS, size)
    });
}

#[test]
fn no_command_spends_a_round_trip_on_each_user_or_acl() {
    assert_all_flat(|size| {
        let distant = Distant::start(Fixture::new().secured());
        set_up(async {
            let admin = sdk::connect(&distant).await.admin();
            try_join_all(names("u", size).into_iter().map(|user| admin.user(user).create())).await.unwrap();
        });
        run(&distant, SECURITY, size)
    });
}

#[test]
fn every_command_is_counted_or_exempt() {
    let begins = |line: &str, words: &str| format!("{line} ").starts_with(&format!("{words} "));
    let exempt: Vec<_> = EXEMPT.iter().flat_map(|(_reason, commands)| *commands).collect();

    let root = caudal_cli::command();
    let mut unvisited = Vec::from_iter(root.get_subcommands().map(|it| (it.get_name().to_owned(), it)));
    let mut commands = Vec::new();
    while let Some((name, command)) = unvisited.pop() {
        unvisited.extend(command.get_subcommands().map(|it| (format!("{name} {}", it.get_name()), it)));
        if !command.has_subcommands() {
            commands.push(name);
        }
    }

    for command in &commands {
        let is_counted = [TOPICS, READERS, SECURITY].concat().iter().any(|line| begins(line, command));
        let is_exempt = exempt.iter().any(|words| begins(command, words));
        assert!(is_counted != is_exempt, "put `caudal {command}` either in a table or in `EXEMPT`");
    }
    for words in exempt {
        assert!(commands.iter().any(|command| begins(command, words)), "`caudal {words}` does not exist");
    }
}
