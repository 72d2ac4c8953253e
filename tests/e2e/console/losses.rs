//! Changes of topics that destroy something need the topic's name.

use caudal_harness::Fixture;
use caudal_tests::console::Client;

#[test]
fn a_compacted_topic_gets_retention_or_partitions_only_after_confirmation() {
    let broker = Fixture::new().topic("t -c cleanup.policy=compact").broker();
    broker.input("k:v\n").ok(["produce", "t", "-f", "%k:%v\n"]);
    broker.ok("queue create indexer --topic t --allow-compacted");
    let client = Client::of(&broker);
    client.post("/ui/topics/t/delete", &[("step", "preview")]).assert(200, "indexer");

    for (path, fields, warning) in [
        ("/ui/topics/t/add-partitions", &[("count", "1")][..], "moves keys"),
        ("/ui/topics/t/alter", &[("key", "cleanup.policy"), ("value", "")], "keeps records for 7 days"),
        ("/ui/topics/t/alter", &[("key", "retention.ms"), ("value", "6m")], "loses about 1 of its 1 record"),
    ] {
        let preview = client.post(path, &[fields, &[("step", "preview")]].concat());
        preview.assert(200, warning);
        let apply = |name| {
            client
                .post(path, &[&preview.hidden_fields()[..], &[("step", "apply"), ("confirm", name)]].concat())
        };
        apply("").assert(400, "does not match");
        apply("t").assert(200, "topic t");
    }
}
