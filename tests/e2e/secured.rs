//! A broker does not start without its cluster key once its data, or its cluster, has been secured.

use std::ffi::OsString;
use std::fs;
use std::path::Path;
use std::process::Command;

use caudal_harness::broker_bin::{Broker, caudal, serve};
use caudal_harness::cluster_bin::Cluster;
use caudal_harness::cluster_key::KeyFile;
use caudal_harness::wait::polls;
use caudal_tests::api::start;

/// The error of a start that must fail as a configuration error does.
pub(crate) fn rejected(data: &Path, settings: &[&str]) -> String {
    let settings: Vec<OsString> = settings.iter().map(Into::into).collect();
    let serve = serve(data, &settings, "127.0.0.1:0");
    let mut bounded = Command::new("timeout");
    let output =
        bounded.args(["-sKILL", "30"]).arg(serve.get_program()).args(serve.get_args()).output().unwrap();
    let error = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(output.stdout.is_empty(), "it became ready: {error}");
    assert_eq!(output.status.code(), Some(1), "{error}");
    error
}

fn as_operator(key: &KeyFile, broker: &Broker, arguments: &[&str]) -> String {
    let output = key.caudal(broker.address(), arguments, b"").unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

fn wait_for_audit_topic(key: &KeyFile, broker: &Broker) {
    let exists = polls().any(|()| {
        key.caudal(broker.address(), &["topic", "describe", "__audit"], b"").unwrap().status.success()
    });
    assert!(exists, "{}", broker.log());
}

/// Leaves a data directory as release 0.2.0 does.
fn remove_marker(data: &Path) {
    let _ = fs::remove_file(data.join("secured"));
}

#[test]
fn a_secured_directory_needs_its_key_or_an_explicit_setting() {
    let folder = tempfile::tempdir().unwrap();
    let (key, data) = (KeyFile::create(folder.path()).unwrap(), folder.path().join("data"));
    start(&data, &[&key.setting()]).kill().unwrap();
    for settings in [&[][..], &["security.allow_insecure=true"], &["security.require=false"]] {
        let error = rejected(&data, settings);
        for advice in ["CAUDAL_CLUSTER_KEY", "--set security.key=FILE", "--set security.disabled=true"] {
            assert!(error.contains(advice), "{error}");
        }
    }
    let checked = serve(&data, &[], "127.0.0.1:0").arg("--check").output().unwrap();
    assert_eq!(checked.status.code(), Some(1));
    let error = rejected(&data, &[&key.setting(), "security.disabled=true"]);
    assert!(error.contains("security.disabled is true, but there is a cluster key"), "{error}");
    let open = start(&data, &["security.disabled=true"]);
    assert!(caudal(open.address(), &["topic", "create", "t"], b"").unwrap().status.success());
    drop(open);
    rejected(&data, &[]);
    assert!(as_operator(&key, &start(&data, &[&key.setting()]), &["topic", "list"]).contains("\nt "));
}

#[test]
fn without_a_marker_the_audit_topic_shows_that_a_broker_was_secured() {
    let folder = tempfile::tempdir().unwrap();
    let (key, data) = (KeyFile::create(folder.path()).unwrap(), folder.path().join("data"));
    let broker = start(&data, &[&key.setting()]);
    as_operator(&key, &broker, &["topic", "create", "t"]);
    wait_for_audit_topic(&key, &broker);
    drop(broker);
    remove_marker(&data);
    assert!(rejected(&data, &[]).contains("the topic __audit has been created"));
}

#[test]
fn a_topic_that_is_only_named_like_the_audit_trail_secures_nothing() {
    let folder = tempfile::tempdir().unwrap();
    let mut broker = start(&folder.path().join("data"), &[]);
    assert!(caudal(broker.address(), &["topic", "create", "__audit"], b"").unwrap().status.success());
    broker.kill().unwrap();
    broker.restart().unwrap();
}

#[test]
fn without_a_marker_every_member_needs_the_key_even_without_its_meta_log() {
    let folder = tempfile::tempdir().unwrap();
    let key = KeyFile::create(folder.path()).unwrap();
    let cluster = Cluster::start_with(folder.path(), 3, &[&key.setting()]).unwrap();
    as_operator(&key, &cluster.brokers[0], &["user", "create", "ann"]);
    cluster.brokers.iter().for_each(|broker| wait_for_audit_topic(&key, broker));
    let directories: Vec<_> = cluster.brokers.iter().map(|broker| broker.data().to_owned()).collect();
    cluster.stop().unwrap();
    fs::remove_file(directories[0].join("meta.a")).unwrap();
    for data in directories {
        remove_marker(&data);
        assert!(rejected(&data, &[]).contains("users or ACLs have been created"));
    }
}

#[test]
fn an_empty_broker_without_the_key_does_not_serve_a_cluster_with_users() {
    let folder = tempfile::tempdir().unwrap();
    let key = KeyFile::create(folder.path()).unwrap();
    let first = start(&folder.path().join("first"), &[&key.setting(), "security.require=false"]);
    as_operator(&key, &first, &["user", "create", "ann"]);
    let (data, seeds) =
        (folder.path().join("second"), format!("cluster.seeds={}", first.ready("peer").unwrap()));
    assert!(rejected(&data, &[&seeds]).contains("users or ACLs have been created"));
    start(&data, &[&seeds, &key.setting(), "security.require=false"]);
}

#[test]
fn the_audit_trail_records_a_broker_that_joins_once() {
    let folder = tempfile::tempdir().unwrap();
    let key = KeyFile::create(folder.path()).unwrap();
    let mut cluster = Cluster::start_with(folder.path(), 1, &[&key.setting()]).unwrap();
    // Otherwise its only replica might be placed on the broker that loses its data below.
    wait_for_audit_topic(&key, &cluster.brokers[0]);
    cluster.join(folder.path(), 1).unwrap();
    // Without its meta log, a member asks to be admitted again.
    cluster.brokers[1].kill().unwrap();
    fs::remove_file(cluster.brokers[1].data().join("meta.a")).unwrap();
    cluster.brokers[1].restart().unwrap();
    let (first, second) = (&cluster.brokers[0], &cluster.brokers[1]);
    as_operator(&key, first, &["topic", "create", "last-event"]);
    let trail = polls().find_map(|()| {
        Some(as_operator(&key, first, &["consume", "__audit", "-e"]))
            .filter(|trail| trail.contains("last-event"))
    });
    let trail = trail.expect("the trail is written");
    let joins: Vec<&str> = trail.lines().filter(|line| line.contains("broker 2 joined")).collect();
    assert!(matches!(joins[..], [join] if join.contains(second.ready("peer").unwrap())), "{trail}");
}
