//! Sessions of the console on a cluster.

use caudal_harness::{Fixture, wait};
use caudal_tests::console::{Client, LOGIN_FORM, PASSWORD, create_user};

#[test]
fn each_broker_has_its_own_sessions_and_changes_are_audited_under_the_user() {
    let cluster = Fixture::new().secured().cluster(3);
    create_user(&cluster, "ann --admin");
    let sessions = [0, 1, 2].map(|broker| Client::session(&cluster.brokers[broker], "ann"));
    let cookies = [0, 1].map(|broker| {
        Client::anonymous(&cluster.brokers[broker]).log_in("ann", PASSWORD).cookie().to_owned()
    });
    let [(first_name, token), (second_name, _)] =
        cookies.each_ref().map(|cookie| cookie.split_once('=').unwrap());
    assert_ne!(first_name, second_name, "a browser keeps one cookie per name and host");
    Client::anonymous(&cluster.brokers[1])
        .with("cookie", &format!("{second_name}={token}"))
        .get("/ui/")
        .assert(401, LOGIN_FORM);

    // At least two of these are forwarded to the controller.
    for (number, session) in sessions.iter().enumerate() {
        let name = format!("planted-{number}");
        let create = || session.post("/ui/create-topic", &[("name", &name), ("step", "apply")]);
        wait::until("the controller responds", || wait::that(create(), |response| response.status != 503));
    }
    let trail = wait::until("the changes are audited", || {
        let trail = cluster.run("consume __audit -e").success()?;
        wait::that(trail, |trail| trail.lines().filter(|line| line.contains("planted-")).count() >= 3)
    });
    for event in trail.lines().filter(|line| line.contains("planted-")) {
        assert!(event.contains("\"user\":\"ann\"") && event.contains("\"listener\":\"http\""), "{event}");
    }
}
