//! Brokers with a cluster key, beside brokers with the same key, another one, or none.

use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use caudal_broker_base::ids::NodeId;
use caudal_net::authority::Authority;
use caudal_proto::peer::{Class, HelloAnswer, Join, Question, answer, question};
use tokio::io::BufWriter;
use tokio::time::{sleep, timeout};

use super::puppet::{Puppet, hello};
use super::rig::{Broker, LONG, message, partition_on, uuid_of};
use crate::mail::peer_event::PeerEvent;
use crate::net::peers::{QuestionConnection, frame};
use crate::net::tls::Mode;
use crate::net::tls::tests::{Keyed, key};

fn start(node: i32, keyed: &Keyed) -> Broker {
    Broker::start_with(node, "127.0.0.1:0".parse().unwrap(), 1, Arc::clone(&keyed.tls))
}

fn with_key(node: i32, key: &Authority, mode: Mode) -> Broker {
    start(node, &Keyed::new(key, uuid_of(node), mode))
}

async fn greet(from: &Broker, to: &Broker) -> Result<QuestionConnection, String> {
    QuestionConnection::begin(&to.address.to_string(), from.transport.directory())
        .await
        .map_err(|error| error.to_string())
}

#[tokio::test]
async fn no_frame_stays_behind_in_a_writer_that_buffers() {
    let mut writer = BufWriter::new(Vec::new());
    frame::write(&mut writer, &hello(1, 1, Class::Control), &mut BytesMut::new()).await.unwrap();
    assert!(writer.buffer().is_empty() && !writer.get_ref().is_empty());
}

#[tokio::test]
async fn plaintext_is_used_only_beside_a_broker_without_a_key() {
    let key = key();
    let (required, optional, open) =
        (with_key(1, &key, Mode::Required), with_key(2, &key, Mode::Optional), Broker::start(3));
    let plaintext = || optional.transport.directory().tls().plaintext_peers();
    let _encrypted = (greet(&optional, &required).await.unwrap(), greet(&required, &optional).await.unwrap());
    assert_eq!(plaintext(), 0);
    let _plain = (greet(&optional, &open).await.unwrap(), greet(&open, &optional).await.unwrap());
    assert_eq!(plaintext(), 2);
    for (from, to, says) in [(&required, &open, "during the TLS handshake"), (&open, &required, "has none")] {
        let error = greet(from, to).await.unwrap_err();
        assert!(error.contains(says), "{error}");
    }
    let mut stranger = Puppet::connect(required.address).await;
    stranger.say(&hello(3, 1, Class::Control)).await;
    assert_eq!(stranger.hear::<HelloAnswer>().await.hello, None);
    stranger.closed().await;
}

#[tokio::test]
async fn another_key_is_named_and_no_reason_to_fall_back() {
    let keys = [key(), key()];
    let error = greet(&with_key(1, &keys[0], Mode::Optional), &with_key(2, &keys[1], Mode::Optional))
        .await
        .unwrap_err();
    assert!(keys.iter().all(|key| error.contains(&key.hash().to_string())), "{error}");
}

#[tokio::test]
async fn a_hello_must_name_the_identity_of_its_certificate() {
    let key = key();
    let (honest, other) =
        (with_key(1, &key, Mode::Required), start(2, &Keyed::new(&key, uuid_of(3), Mode::Required)));
    for (from, to) in [(&honest, &other), (&other, &honest)] {
        let error = greet(from, to).await.unwrap_err();
        assert!(error.contains(&format!("certificate is for the identity {}", uuid_of(3))), "{error}");
    }
}

#[tokio::test]
async fn no_broker_joins_after_its_removal_or_as_another() {
    let key = key();
    let asked = with_key(1, &key, Mode::Required);
    for (node, joins_as, refused) in [(2, 2, false), (6, 6, false), (4, 4, true), (6, 2, true)] {
        let mut connection = greet(&with_key(node, &key, Mode::Required), &asked).await.unwrap();
        let join = Join { node_uuid: uuid_of(joins_as).as_bytes().to_vec().into(), ..Join::default() };
        let answer = connection.ask(&Question { kind: Some(question::Kind::Join(join)) }).await.unwrap();
        assert_eq!(
            matches!(&answer.kind, Some(answer::Kind::Refused(why)) if !why.retry),
            refused,
            "{node}: {answer:?}"
        );
    }
}

#[tokio::test]
async fn links_move_to_a_new_key_and_drop_no_message() {
    let (old, new) = (key(), key());
    let mut keyed = [1, 2].map(|node| Keyed::new(&old, uuid_of(node), Mode::Required));
    let (mut first, mut second) = (start(1, &keyed[0]), start(2, &keyed[1]));
    first.connect(&[(2, second.address)]);
    let rotation = async {
        while first.transport.queues()[0].classes.iter().any(|(_, queue)| queue.connected == 0) {
            sleep(Duration::from_millis(5)).await;
        }
        for (keys, of_old) in [(&[&old, &new][..], 4), (&[&new, &old], 0), (&[&new], 0)] {
            keyed.iter_mut().for_each(|one| one.change(keys));
            loop {
                first.peers.send(NodeId(2), Class::Appends, message(partition_on(0, 1), 1));
                first.peers.flush();
                second.messages(0, 1).await;
                if keyed.iter().all(|one| one.connections_of(&old) == of_old) {
                    break;
                }
            }
        }
    };
    timeout(LONG, rotation).await.expect("links keep the old key");
    assert!(!first.seen(0).iter().any(|event| matches!(event, PeerEvent::Dropped { .. })));
}
