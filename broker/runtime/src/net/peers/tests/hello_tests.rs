//! Which connections are accepted, and what refused brokers are told.

use std::sync::Arc;

use caudal_broker_base::ids::{NodeId, PartitionId};
use caudal_proto::peer::{Class, Hello, HelloAnswer, Purpose, Question, Who, answer, question};
use tokio::net::TcpListener;

use super::puppet::{Puppet, hello};
use super::rig::{Broker, LONG, contact, membership, message, numbers};
use crate::mail::peer_event::PeerEvent;
use crate::net::peers::{Contact, GreetError, Membership, QuestionConnection};

/// A broker of the cluster is accepted.
async fn others_are_served(broker: &mut Broker) {
    let mut good = Puppet::admitted(broker.address, &hello(3, 33, Class::Control)).await;
    good.say(&caudal_proto::peer::Envelope {
        messages: vec![message(PartitionId::CONTROL, 3)],
        ..Default::default()
    })
    .await;
    assert_eq!(numbers(&broker.messages(0, 3).await), [3]);
}

#[tokio::test]
async fn a_stranger_is_refused_and_told_why() {
    let mut broker = Broker::start(1);
    let good = hello(2, 1, Class::Control);
    let other = bytes::Bytes::from_static(&[9; 16]);
    let cases = [
        (Hello { protocol: 0, ..good.clone() }, "peer protocol version 0 differs from 1"),
        (Hello { accepts_probes: false, ..good.clone() }, "node 2 runs a release before 0.8.0"),
        (Hello { cluster_id: other.clone(), ..good.clone() }, "check cluster.seeds"),
        (Hello { cluster_id: bytes::Bytes::new(), ..good.clone() }, "has not joined a cluster"),
        (Hello { node_uuid: other.clone(), ..good.clone() }, "node 2 has the identity"),
        (Hello { node_uuid: bytes::Bytes::new(), ..good.clone() }, "no valid node uuid"),
        (Hello { node_id: 5, ..good.clone() }, "node 5 was removed"),
        (Hello { node_id: 9, peer_address: String::new(), ..good.clone() }, "node 9 is not a known member"),
        (Hello { boot_id: bytes::Bytes::from_static(b"short"), ..good.clone() }, "no valid boot id"),
        (Hello { purpose: 17, ..good.clone() }, "no valid purpose"),
        (Hello { class: 17, ..good.clone() }, "no valid class"),
    ];
    for (hello, says) in cases {
        let (mut puppet, refused) = Puppet::greet(broker.address, &hello).await;
        let refused = refused.unwrap_or_default();
        assert!(refused.contains(says), "{says}: {refused:?}");
        puppet.closed().await;
    }
    others_are_served(&mut broker).await;
}

#[tokio::test]
async fn a_copy_of_this_brokers_folder_is_refused() {
    let broker = Broker::start(1);
    let (_, refused) = Puppet::greet(broker.address, &hello(1, 1, Class::Control)).await;
    let says = format!("another process with the identity of node 1 is running at {}", broker.address);
    assert!(refused.as_deref().is_some_and(|why| why.contains(&says)), "{refused:?}");
}

#[tokio::test]
async fn of_two_processes_with_one_identity_the_second_is_refused() {
    let mut broker = Broker::start(1);
    let first = Puppet::admitted(broker.address, &hello(2, 1, Class::Control)).await;
    let living = tokio::spawn(first.live());
    broker.until_event(0, &PeerEvent::Up(NodeId(2))).await;
    let questions = Hello { purpose: Purpose::Questions.into(), ..hello(2, 2, Class::Unspecified) };
    for second in [hello(2, 2, Class::Control), hello(2, 2, Class::Bulk), questions] {
        let (_, refused) = Puppet::greet(broker.address, &second).await;
        let refused = refused.unwrap_or_default();
        assert!(
            refused.contains("another process with the identity of node 2 is running at 127.0.0.1:2"),
            "{refused}"
        );
        assert!(refused.contains("a data directory was copied"), "{refused}");
    }
    // The first process goes on, and may open more connections.
    let mut appends = Puppet::admitted(broker.address, &hello(2, 1, Class::Appends)).await;
    appends.say(&envelope(5)).await;
    assert_eq!(numbers(&broker.messages(0, 2).await), [5]);
    // When it has ended, the next process of the broker is accepted.
    living.abort();
    broker.until_event(0, &PeerEvent::Down(NodeId(2))).await;
    let _second = Puppet::admitted(broker.address, &hello(2, 2, Class::Control)).await;
    // Remaining connections of the first process are not read any more.
    appends.say(&envelope(6)).await;
    appends.closed().await;
}

fn envelope(number: u64) -> caudal_proto::peer::Envelope {
    let messages = vec![message(PartitionId::CONTROL, number)];
    caudal_proto::peer::Envelope { messages, ..Default::default() }
}

#[tokio::test]
async fn who_answers_must_be_the_one_that_was_meant() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let mut broker = Broker::start(1);
    broker.connect(&[(2, listener.local_addr().unwrap())]);
    let other = bytes::Bytes::from_static(&[9; 16]);
    let good = hello(2, 1, Class::Unspecified);
    let wrong = [
        Hello { cluster_id: other.clone(), ..good.clone() },
        Hello { node_uuid: other.clone(), ..good.clone() },
        hello(3, 1, Class::Unspecified),
        Hello { protocol: 2, ..good.clone() },
    ];
    for answer in &wrong {
        let (mut puppet, _) = Puppet::answer(&listener, answer).await;
        puppet.closed().await;
    }
    loop {
        let (mut puppet, class) = Puppet::answer(&listener, &good).await;
        if class == Class::Control {
            let _: caudal_proto::peer::Envelope = puppet.hear().await;
            return;
        }
    }
}

#[tokio::test]
async fn a_broker_whose_identity_is_not_known_yet_is_let_in_by_its_number() {
    let mut broker = Broker::start(1);
    let mut contacts = membership(1);
    contacts.nodes.insert(NodeId(3), Contact { uuid: None, ..contact(3) });
    broker.transport.set_membership(contacts);
    others_are_served(&mut broker).await;
}

#[tokio::test]
async fn a_broker_that_joined_meanwhile_is_let_in_by_the_word_of_the_cluster() {
    let mut broker = Broker::start(1);
    let nodes = |nodes: &[i32]| {
        let addresses = nodes.iter().map(|node| (NodeId(*node), format!("127.0.0.1:{node}")));
        PeerEvent::Addresses(Arc::new(addresses.collect()))
    };
    // The address in its hello does not matter: it is called at the address that the others know.
    let elsewhere = Hello { peer_address: broker.address.to_string(), ..hello(7, 1, Class::Control) };
    let (_, refused) = Puppet::greet(broker.address, &elsewhere).await;
    assert!(refused.is_some_and(|why| why.contains("node 7 is not a known member")));
    broker.until_event(0, &nodes(&[2, 3, 7])).await;
    let mut joined = Puppet::admitted(broker.address, &hello(7, 1, Class::Control)).await;
    joined.say(&envelope(5)).await;
    assert_eq!(numbers(&broker.messages(0, 7).await), [5]);
    // The catalog follows step by step. In the end it knows the broker, or that its number has no broker.
    let catalog = |next_node| Membership { next_node: NodeId(next_node), ..membership(1) };
    broker.transport.set_membership(catalog(7));
    joined.say(&envelope(6)).await;
    assert_eq!(numbers(&broker.messages(0, 7).await), [6]);
    broker.transport.set_membership(catalog(8));
    broker.until_event(0, &nodes(&[2, 3])).await;
    joined.say(&envelope(7)).await;
    joined.closed().await;
}

#[tokio::test]
async fn a_release_that_does_not_know_what_the_cluster_uses_is_refused() {
    let mut broker = Broker::start(1);
    broker.transport.set_membership(Membership { level: 2, ..membership(1) });
    let (_, refused) = Puppet::greet(broker.address, &hello(2, 1, Class::Control)).await;
    assert!(refused.is_some_and(|why| why.contains("node 2 supports format level 1")));
    let upgraded = Hello { level: 2, ..hello(2, 2, Class::Control) };
    let mut upgraded = Puppet::admitted(broker.address, &upgraded).await;
    upgraded.say(&envelope(1)).await;
    assert_eq!(numbers(&broker.messages(0, 2).await), [1]);
}

#[tokio::test]
async fn a_stranger_with_a_number_that_nobody_knows_is_never_called_back() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let mut broker = Broker::start(1);
    let address = listener.local_addr().unwrap().to_string();
    let stranger = Hello { peer_address: address, ..hello(9, 1, Class::Control) };
    for _ in 0..20 {
        let (_, refused) = Puppet::greet(broker.address, &stranger).await;
        assert!(refused.is_some_and(|why| why.contains("node 9 is not a known member")));
    }
    let calls =
        |event: &PeerEvent| matches!(event, PeerEvent::Addresses(all) if all.contains_key(&NodeId(9)));
    assert!(!broker.seen(0).iter().any(calls));
    others_are_served(&mut broker).await;
}

#[tokio::test]
async fn a_broker_that_is_no_member_any_more_is_not_read() {
    let mut broker = Broker::start(1);
    let mut puppet = Puppet::admitted(broker.address, &hello(2, 1, Class::Control)).await;
    puppet.say(&envelope(1)).await;
    broker.messages(0, 2).await;
    let mut without = membership(1);
    without.nodes.remove(&NodeId(2));
    broker.transport.set_membership(without);
    broker.until_event(0, &PeerEvent::Down(NodeId(2))).await;
    puppet.say(&envelope(2)).await;
    puppet.closed().await;
    others_are_served(&mut broker).await;
}

#[tokio::test]
async fn questions_are_answered_in_turn() {
    let (asked, asker) = (Broker::start(1), Broker::start(2));
    let mut connection =
        QuestionConnection::begin(&asked.address.to_string(), asker.transport.directory()).await.unwrap();
    assert_eq!(connection.hello().node_id, 1);
    for name in ["a", "b"] {
        let who = Who { seeds: vec![name.to_owned()] };
        let answer = connection.ask(&Question { kind: Some(question::Kind::Who(who)) }).await.unwrap();
        let Some(answer::Kind::Me(me)) = answer.kind else { panic!("{answer:?}") };
        assert_eq!(me.seeds, [name]);
    }
    // A broker may ask itself, because all brokers have the same list of seeds.
    QuestionConnection::begin(&asked.address.to_string(), asked.transport.directory()).await.unwrap();
}

#[tokio::test]
async fn one_who_asks_is_told_what_is_wrong() {
    let asker = Broker::start(2);
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let answering = tokio::spawn(async move {
        let mut puppet = Puppet(listener.accept().await.unwrap().0);
        let _: Hello = puppet.hear().await;
        let refused = "no\n".to_owned() + &"x".repeat(2000);
        puppet.say(&HelloAnswer { hello: None, refused, twin: false, removed: false }).await;
        let mut puppet = Puppet(listener.accept().await.unwrap().0);
        puppet.say_raw(b"HTTP/1.1 400 Bad Request\r\n").await;
    });
    let error = QuestionConnection::begin(&address, asker.transport.directory()).await.unwrap_err();
    let text = error.to_string();
    assert!(matches!(error, GreetError::Refused { .. }) && text.contains("no\\nxxx"), "{text}");
    assert!(text.len() < 600, "{text}");
    let error = QuestionConnection::begin(&address, asker.transport.directory()).await.unwrap_err();
    assert!(error.to_string().contains("uses another protocol"), "{error}");
    tokio::time::timeout(LONG, answering).await.unwrap().unwrap();
    let error = QuestionConnection::begin(&address, asker.transport.directory()).await.unwrap_err();
    assert!(matches!(error, GreetError::Connect { .. }), "{error}");
}
