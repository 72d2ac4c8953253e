//! The pages of records while the leader of a partition is unavailable.

use caudal_harness::{Fixture, wait};
use caudal_tests::console::Client;

#[test]
fn a_partition_without_a_leader_is_named_and_read_when_it_is_back() {
    let mut cluster = Fixture::new().topic("t -p 3 -r 1").cluster(3);
    for partition in 0..3 {
        cluster.input(format!("in-{partition}\n")).ok(format!("produce t -p {partition} -k key-{partition}"));
    }
    let victim = cluster.leader("t", 1);
    let client = Client::of(&cluster.brokers[(victim + 1) % 3]);
    let before = wait::until("all records are listed", || {
        wait::that(client.get("/ui/topics/t"), |it| it.places().len() == 3)
    });

    cluster.brokers[victim].kill().unwrap();
    let list = wait::until("the broker is known to be down", || {
        wait::that(client.get("/ui/topics/t"), |page| page.body.contains("has no leader: start broker"))
    });
    list.assert(200, "The result is incomplete: cannot read partition 1");
    assert_eq!(list.places(), [(2, 0), (0, 0)]);

    // No page says that the record does not exist.
    let search = client.get("/ui/topics/t?q=in-1");
    search.assert(200, "<h2>The result is incomplete</h2>");
    client.get("/ui/topics/t?partition=1").assert(200, "<h2>The result is incomplete</h2>");
    client.get("/ui/topics/t/record?partition=1&offset=0").assert(503, "has no leader");
    client.get("/ui/topics/t/key?key=key-1").assert(503, "The search is not finished");
    client.get("/ui/topics/t/tail").assert(200, "data-failed=\"1\"");

    // A file has all that it promises, or there is none.
    assert_eq!(client.get(&list.link("Download").unwrap()).downloaded_places(), list.places());
    for link in [list.link("Download all"), before.link("Download")] {
        client.get(&link.unwrap()).assert(503, "Cannot read partition 1");
    }

    cluster.restart(&[victim]);
    for (page, total) in [(list, "3 in total"), (search, "1 result.")] {
        let next = page.link("Continue search").unwrap();
        let rest = wait::until("the search continues", || {
            wait::that(client.get(&next), |it| it.places() == [(1, 0)])
        });
        rest.assert(200, total);
    }
}

#[test]
fn a_frozen_leader_does_not_hide_the_other_partitions() {
    let cluster = Fixture::new().topic("t -p 3 -r 1").cluster(3);
    for partition in 0..3 {
        cluster.input("a\n").ok(format!("produce t -p {partition}"));
    }
    let victim = cluster.leader("t", 1);
    let client = Client::of(&cluster.brokers[(victim + 1) % 3]);

    cluster.brokers[victim].pause().unwrap();
    let list = client.get("/ui/topics/t");
    cluster.brokers[victim].go_on().unwrap();
    list.assert(200, "The result is incomplete: cannot read partition 1");
    assert_eq!(list.places(), [(2, 0), (0, 0)]);
}
