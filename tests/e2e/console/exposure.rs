//! Who can reach a console that requires no login.

use caudal_harness::Fixture;
use caudal_tests::console::{Client, PASSWORD, create_user};

const CREATE: &str = "/ui/create-topic";
const NEW_TOPIC: &[(&str, &str)] = &[("name", "planted"), ("step", "apply")];

#[test]
fn the_broker_prints_the_address_and_only_browsers_are_redirected_to_it() {
    let broker = Fixture::new().setting("console.path=/tools/caudal").broker();
    let (client, http) = (Client::of(&broker), broker.ready("http").unwrap());
    assert_eq!(broker.ready("console").unwrap(), format!("http://{http}/tools/caudal/"));
    client.get("/tools/caudal/").assert(200, "href=\"/tools/caudal/topics\"");
    for redirected in
        [client.with("sec-fetch-mode", "navigate").get("/"), client.get("/"), client.get("/tools/caudal")]
    {
        assert_eq!((redirected.status, redirected.header("location")), (303, "/tools/caudal/"));
    }
    for path in ["/ui/", "/tools/caudalx"] {
        client.get(path).assert(404, "/metrics");
    }
}

#[test]
fn a_published_metrics_port_has_no_console_by_default() {
    let broker = Fixture::new().settings(&["http.listen=0.0.0.0:0", "security.allow_insecure=true"]).broker();
    let client = Client::of(&broker).with("sec-fetch-mode", "navigate");
    for path in ["/", "/ui/", "/ui/topics"] {
        client.get(path).assert(404, "console.mode");
    }
    client.get("/metrics").assert(200, "caudal_ready");
    assert_eq!(broker.ready("console"), None);
}

#[test]
fn a_proxy_that_publishes_a_loopback_port_gets_no_console_until_the_operator_enables_it() {
    for (settings, status) in [(&[][..], 403), (&["console.mode=full"], 200)] {
        let broker = Fixture::new().settings(settings).broker();
        let proxy = Client::of(&broker).with("x-forwarded-for", "192.0.2.7");
        assert_eq!([proxy.get("/ui/topics").status, proxy.get("/metrics").status], [status, 200]);
    }
}

#[test]
fn another_website_can_neither_read_nor_change_anything() {
    let broker = Fixture::new().setting("http.hosts=caudal.example.org").broker();
    let client = Client::of(&broker);
    let rebound = client.with("host", "attacker.example.org:7173").with("sec-fetch-site", "same-origin");
    rebound.get("/ui/topics").assert(403, "http.hosts");
    rebound.post(CREATE, NEW_TOPIC).assert(403, "http.hosts");
    rebound.get("/metrics").assert(200, "caudal_ready");
    for foreign in [client.with("sec-fetch-site", "same-site"), client.with("origin", "http://127.0.0.1:1")] {
        foreign.post(CREATE, NEW_TOPIC).assert(403, "another website");
    }
    assert!(!broker.ok("topic list").contains("planted"));
    let own = client.with("host", "caudal.example.org").with("origin", "http://caudal.example.org");
    own.post(CREATE, NEW_TOPIC);
    assert!(broker.ok("topic list").contains("planted"));
}

#[test]
fn a_read_only_console_rejects_every_change() {
    let broker = Fixture::new().setting("console.mode=read-only").topic("orders").broker();
    let changes: Vec<_> = caudal_broker_console::routes().filter(|route| !route.method.is_safe()).collect();
    assert!(changes.iter().any(|route| CREATE.ends_with(route.path)));
    for route in changes {
        let path = format!("/ui{}", route.path.replace("{topic}", "orders"));
        Client::of(&broker).post(&path, NEW_TOPIC).assert(403, "read-only");
    }
    assert!(!broker.ok("topic list").contains("planted"));
}

#[test]
fn while_logins_are_optional_anonymous_visitors_see_topics_but_no_users() {
    let broker = Fixture::new().secured().setting("security.require=false").topic("orders").broker();
    create_user(&broker, "ann-the-admin --admin");
    let plaintext = Client::of(&broker);
    plaintext.get("/ui/topics").assert(200, "orders");
    plaintext.with("host", "attacker.example.org").get("/ui/topics").assert(403, "http.hosts");
    plaintext.log_in("ann-the-admin", PASSWORD).assert(403, "https://");
    for anonymous in [plaintext, Client::anonymous(&broker)] {
        assert!(!anonymous.get("/ui/users").body.contains("ann-the-admin"));
    }
    Client::session(&broker, "ann-the-admin").get("/ui/users").assert(200, "ann-the-admin");
}
