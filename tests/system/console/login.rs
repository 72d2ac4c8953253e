//! Sessions of the console on a cluster.

use caudal_harness::{Cluster, Fixture, wait};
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

#[test]
fn a_logout_or_a_restart_ends_one_brokers_session_and_a_new_password_ends_all() {
    let mut cluster = Fixture::new().secured().topic("orders -r 3").cluster(3);
    cluster.input("planted\n").ok("produce orders");
    create_user(&cluster, "ann");
    cluster.ok("access allow ann read orders");

    // A browser sends the cookies of all brokers on a host to each of them.
    let log_in_everywhere = |cluster: &Cluster| {
        let cookies = [0, 1, 2].map(|broker| {
            let log_in = || Client::anonymous(&cluster.brokers[broker]).log_in("ann", PASSWORD);
            let login =
                wait::until("the login succeeds", || wait::that(log_in(), |login| login.status == 303));
            login.cookie().to_owned()
        });
        cookies.join("; ")
    };
    let browser = |cluster: &Cluster, broker: usize, cookies: &str| {
        Client::anonymous(&cluster.brokers[broker]).with("cookie", cookies)
    };
    let expect = |cluster: &Cluster, cookies: &str, expected: [(u16, &str); 3]| {
        for (broker, (status, text)) in expected.into_iter().enumerate() {
            wait::until(&format!("broker {broker} shows {text:?}"), || {
                let page = browser(cluster, broker, cookies).get("/ui/topics/orders");
                wait::that(page, |page| page.status == status && page.body.contains(text))
            });
        }
    };
    let records = (200, "planted");
    let expired = (401, "Your session has expired");

    let cookies = log_in_everywhere(&cluster);
    expect(&cluster, &cookies, [records; 3]);

    browser(&cluster, 0, &cookies).post("/ui/logout", &[]);
    assert!(cluster.brokers[1].stop().unwrap().success());
    cluster.brokers[1].restart().unwrap();
    expect(&cluster, &cookies, [expired, expired, records]);

    let cookies = log_in_everywhere(&cluster);
    wait::until("the password is changed", || {
        Ok(cluster.input("another password").run("user password ann --password-stdin").success()?)
    });
    expect(&cluster, &cookies, [(401, "the password was changed"); 3]);
}
