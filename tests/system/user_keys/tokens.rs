//! The revocation of a key on a cluster.

use caudal_proto::v1::fetch_service_client::FetchServiceClient;
use tokio_stream::StreamExt;

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn a_revocation_ends_the_streams_of_that_key_on_every_broker() {
    let secured = with_reader(3).await;
    let (old, new) =
        (Account::create(&secured, "ann", "old").await, Account::create(&secured, "ann", "new").await);
    let mut clients = Vec::new();
    for channel in (0..3).map(|broker| secured.anonymous(broker).channel) {
        let open = v1::FetchOpen { credit_bytes: 1 << 20, heartbeat_ms: 30_000, ..Default::default() };
        let open = v1::FetchStreamRequest { message: Some(v1::fetch_stream_request::Message::Open(open)) };
        let request = bearing(&old.token(), tokio_stream::once(open).chain(tokio_stream::pending()));
        let mut stream =
            FetchServiceClient::new(channel.clone()).fetch_stream(request).await.unwrap().into_inner();
        wait::done("the stream to open", stream.message()).await.unwrap();
        clients.push((channel, stream));
    }
    secured.ok(format!("user revoke-key ann {} --yes", old.id()));
    for (channel, mut stream) in clients {
        let ended = wait::done("the end of the stream", stream.message()).await.unwrap_err();
        assert!(ended.message().contains("the key was revoked"));
        assert_eq!(topics(&channel, &old.token()).await, Err(Code::Unauthenticated));
        assert_eq!(topics(&channel, &new.token()).await, Ok(1));
    }
    let listed = secured.ok("user keys ann");
    assert!(listed.contains(new.id()) && !listed.contains(old.id()), "{listed}");
    for event in ["added key", "revoked key", "\"what\":\"key"] {
        secured.wait_for_audit_event(&[&format!("{event} {}", old.id())]).await;
    }
}
