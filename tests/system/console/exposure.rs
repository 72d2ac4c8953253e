//! The console of a broker without a key, in a cluster that becomes secured.

use caudal_harness::cluster_key::KeyFile;
use caudal_harness::{Fixture, wait};
use caudal_tests::console::Client;

#[test]
fn a_broker_without_the_key_closes_its_console_when_the_cluster_gets_a_user() {
    let mut cluster = Fixture::new().cluster(1);
    cluster.join(1);
    let client = Client::of(&cluster.brokers[1]);
    client.get("/ui/topics").assert(200, "Topics");

    let key = KeyFile::create(&cluster.path("key")).unwrap();
    let first = &mut cluster.brokers[0];
    assert!(first.stop().unwrap().success());
    first.restart_with(&[&key.setting(), "security.require=false"]).unwrap();
    wait::until("the console is closed", || {
        let created = first.run("user create ann");
        wait::that((client.get("/ui/topics").status, created), |(status, _)| *status == 403)
    });
    client.get("/ui/users").assert(403, "has been secured");
}
