//! Logins and sessions of the console.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use caudal_harness::{Broker, Fixture, wait};
use caudal_net::authority::Role;
use caudal_tests::console::{Client, LOGIN_FORM, PASSWORD, Response, create_user};

/// One broker with the topic `orders` and the administrator `ann`.
fn secured() -> Broker {
    let broker = Fixture::new().secured().topic("orders").broker();
    create_user(&broker, "ann --admin");
    broker
}

#[test]
fn a_password_opens_a_session_and_logout_ends_it() {
    let broker = secured();
    let anonymous = Client::anonymous(&broker);
    anonymous.get("/ui/topics?page=1").assert(401, "value=\"/ui/topics?page=1\"");
    let [wrong, unknown] = ["ann", "nobody"].map(|user| anonymous.log_in(user, "wrong"));
    wrong.assert(401, "wrong user name or password");
    let blank =
        |page: &Response, user: &str| page.body.replace(&format!("name=\"user\" value=\"{user}\""), "");
    assert_eq!((blank(&wrong, "ann"), wrong.cookie()), (blank(&unknown, "nobody"), ""));

    let login = wait::until("logins are accepted again", || {
        wait::that(anonymous.log_in("ann", PASSWORD), |login| login.status != 429)
    });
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
    let broker = secured();
    let session = Client::session(&broker, "ann");
    broker.input("another password").ok("user password ann --password-stdin");
    session.get("/ui/topics").assert(401, "the password was changed");
    broker.input(PASSWORD).ok("user password ann --password-stdin");
    session.get("/ui/topics").assert(401, LOGIN_FORM);

    let session = Client::session(&broker, "ann");
    broker.ok("user delete ann --yes");
    create_user(&broker, "ann --admin");
    session
        .post("/ui/create-topic", &[("name", "planted"), ("step", "apply")])
        .assert(401, "the user was deleted");
    assert!(!broker.ok("topic list").contains("planted"));
}

#[test]
fn a_wrong_password_keeps_the_user_name_as_text_but_not_the_password() {
    let page = Client::anonymous(&secured()).log_in("<ann\">", "planted");
    page.assert(401, "name=\"user\" value=\"&lt;ann&quot;&gt;\"");
    assert!(!page.body.contains("planted"), "{page:?}");
}

#[test]
fn a_form_that_is_sent_after_its_session_expired_changes_nothing_and_is_shown_again() {
    let broker = secured();
    let session = Client::session(&broker, "ann");
    broker.input("another password").ok("user password ann --password-stdin --keep-old 1s");

    // The first rejection ends the session, so the form itself must wait for it.
    let path = "/ui/topics/orders/delete";
    let rejected = wait::until("the session expires", || {
        wait::that(session.post(path, &[("step", "preview")]), |page| page.status == 401)
    });
    rejected.assert(401, "has expired. Nothing was changed.");
    session.post(path, &[("step", "apply"), ("confirm", "orders")]).assert(401, "Your session has expired");

    let credentials = [("user", "ann"), ("password", "another password")];
    let login = session.post("/ui/login", &[&rejected.hidden_fields()[..], &credentials].concat());
    assert_eq!(login.header("location"), path);
    session.with("cookie", login.cookie()).get(path).assert(200, "to confirm");
    assert!(broker.ok("topic list").contains("orders"));
}

#[test]
fn a_session_follows_changes_of_permissions() {
    let broker = secured();
    create_user(&broker, "bob");
    let session = Client::session(&broker, "bob");
    assert!(!session.get("/ui/topics").body.contains("/topics/orders"));
    broker.ok("access allow bob produce orders");
    session.get("/ui/topics").assert(200, "/topics/orders");
}

#[test]
fn neither_a_password_nor_a_session_is_accepted_without_tls() {
    let broker = secured();
    let cookie = Client::anonymous(&broker).log_in("ann", PASSWORD).cookie().to_owned();
    let plaintext = Client::of(&broker).with("cookie", &cookie);
    plaintext.get("/ui/topics").assert(403, "only over TLS");
    let redirected = plaintext.with("sec-fetch-mode", "navigate").get("/ui/");
    assert_eq!((redirected.status, redirected.header("location")), (303, broker.ready("console").unwrap()));
    plaintext.log_in("ann", PASSWORD).assert(403, "only over TLS");
}

#[test]
fn a_certificate_or_an_authorization_header_needs_no_session() {
    let broker = secured();
    let operator = Client::of(&broker).over_tls(broker.key().client(Role::Operator));
    operator.get("/ui/topics").assert(200, "orders");
    let basic = |password| format!("Basic {}", STANDARD.encode(format!("ann:{password}")));
    Client::anonymous(&broker)
        .with("authorization", &basic(PASSWORD))
        .get("/ui/topics")
        .assert(200, "orders");
    Client::anonymous(&broker)
        .with("authorization", &basic("wrong"))
        .get("/ui/topics")
        .assert(401, LOGIN_FORM);
}
