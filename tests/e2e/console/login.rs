//! Logins and sessions of the console.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use caudal_harness::wait::polls;
use caudal_proto::authority::Role;
use caudal_tests::console::Client;

use super::{PASSWORD, Secured};

const LOGIN_FORM: &str = "type=\"password\"";

/// One broker with the topic `orders` and the administrator `ann`.
fn secured() -> Secured {
    let secured = Secured::start(1, &[]);
    secured.run(&["topic", "create", "orders"], "");
    secured.create_user("ann", &["--admin"]);
    secured
}

#[test]
fn a_password_opens_a_session_and_logout_ends_it() {
    let secured = secured();
    let anonymous = secured.anonymous(0);
    anonymous.get("/ui/topics?page=1").assert(401, "value=\"/ui/topics?page=1\"");
    let [wrong, unknown] = ["ann", "nobody"].map(|user| anonymous.log_in(user, "wrong"));
    wrong.assert(401, "wrong user name or password");
    assert_eq!((&wrong.body, wrong.cookie()), (&unknown.body, ""));

    let mut logins = polls().map(|()| anonymous.log_in("ann", PASSWORD));
    let login = logins.find(|login| login.status != 429).unwrap();
    assert_eq!((login.status, login.header("location")), (303, "/ui/topics?page=1"));
    for attribute in ["; Secure", "; HttpOnly", "; SameSite=", "; Path=/ui;"] {
        assert!(login.header("set-cookie").contains(attribute), "{login:?}");
    }
    let session = anonymous.with("cookie", &format!("other=ü; {}; last=1", login.cookie()));
    session.get("/ui/topics").assert(200, "orders");
    session.get("/metrics").assert(401, "authentication failed");
    anonymous.with("cookie", &format!("{}x", login.cookie())).get("/ui/topics").assert(401, LOGIN_FORM);

    session.get("/ui/logout");
    session.with("sec-fetch-site", "same-site").post("/ui/logout", &[]).assert(403, "another website");
    session.get("/ui/topics").assert(200, "orders");
    assert!(session.post("/ui/logout", &[]).header("set-cookie").contains("Max-Age=0"));
    session.get("/ui/topics").assert(401, LOGIN_FORM);
}

#[test]
fn a_session_ends_when_its_password_changes_or_its_user_is_deleted() {
    let secured = secured();
    let session = secured.session(0, "ann");
    secured.run(&["user", "password", "ann", "--password-stdin"], "another password");
    session.get("/ui/topics").assert(401, "the password was changed");
    secured.run(&["user", "password", "ann", "--password-stdin"], PASSWORD);
    session.get("/ui/topics").assert(401, LOGIN_FORM);

    let session = secured.session(0, "ann");
    secured.run(&["user", "delete", "ann", "--yes"], "");
    secured.create_user("ann", &["--admin"]);
    session
        .post("/ui/create-topic", &[("name", "planted"), ("step", "apply")])
        .assert(401, "the user was deleted");
    assert!(!secured.run(&["topic", "list"], "").contains("planted"));
}

#[test]
fn a_session_follows_changes_of_permissions() {
    let secured = secured();
    secured.create_user("bob", &[]);
    let session = secured.session(0, "bob");
    assert!(!session.get("/ui/topics").body.contains("/topics/orders"));
    secured.run(&["access", "allow", "bob", "produce", "orders"], "");
    session.get("/ui/topics").assert(200, "/topics/orders");
}

#[test]
fn neither_a_password_nor_a_session_is_accepted_without_tls() {
    let secured = secured();
    let broker = &secured.cluster.brokers[0];
    let cookie = secured.anonymous(0).log_in("ann", PASSWORD).cookie().to_owned();
    let plaintext = Client::of(broker).with("cookie", &cookie);
    plaintext.get("/ui/topics").assert(403, "only over TLS");
    let redirected = plaintext.with("sec-fetch-mode", "navigate").get("/ui/");
    assert_eq!((redirected.status, redirected.header("location")), (303, broker.ready("console").unwrap()));
    plaintext.log_in("ann", PASSWORD).assert(403, "only over TLS");
}

#[test]
fn a_certificate_or_an_authorization_header_needs_no_session() {
    let secured = secured();
    let operator = Client::of(&secured.cluster.brokers[0]).over_tls(secured.key.client(Role::Operator));
    operator.get("/ui/topics").assert(200, "orders");
    let basic = |password| format!("Basic {}", STANDARD.encode(format!("ann:{password}")));
    secured.anonymous(0).with("authorization", &basic(PASSWORD)).get("/ui/topics").assert(200, "orders");
    secured.anonymous(0).with("authorization", &basic("wrong")).get("/ui/topics").assert(401, LOGIN_FORM);
}

#[test]
fn each_broker_has_its_own_sessions_and_changes_are_audited_under_the_user() {
    let secured = Secured::start(3, &[]);
    secured.create_user("ann", &["--admin"]);
    let sessions = [0, 1, 2].map(|broker| secured.session(broker, "ann"));
    let cookies = [0, 1].map(|broker| secured.anonymous(broker).log_in("ann", PASSWORD).cookie().to_owned());
    let [(first_name, token), (second_name, _)] =
        cookies.each_ref().map(|cookie| cookie.split_once('=').unwrap());
    assert_ne!(first_name, second_name, "a browser keeps one cookie per name and host");
    secured
        .anonymous(1)
        .with("cookie", &format!("{second_name}={token}"))
        .get("/ui/")
        .assert(401, LOGIN_FORM);

    // At least two of these are forwarded to the controller.
    for (number, session) in sessions.iter().enumerate() {
        let name = format!("planted-{number}");
        assert!(
            polls()
                .any(|()| session.post("/ui/create-topic", &[("name", &name), ("step", "apply")]).status
                    != 503)
        );
    }
    let events = polls().find_map(|()| {
        let trail =
            secured.key.caudal(&secured.cluster.addresses(), &["consume", "__audit", "-e"], b"").unwrap();
        let trail = String::from_utf8(trail.stdout).unwrap();
        let events: Vec<String> =
            trail.lines().filter(|line| line.contains("planted-")).map(Into::into).collect();
        (events.len() >= 3).then_some(events)
    });
    for event in events.expect("the changes are audited") {
        assert!(event.contains("\"user\":\"ann\"") && event.contains("\"listener\":\"http\""), "{event}");
    }
}
