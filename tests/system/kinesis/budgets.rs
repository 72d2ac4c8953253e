//! The annotations of other topics cannot stop a stream.

use caudal_proto::v1;

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_grows_although_other_topics_have_filled_the_annotations() {
    let mut stage = Stage::with(&[LISTEN, "max_annotation_bytes=1MiB"]).await;
    let client = Client::to(&stage.broker);
    client.ok("CreateStream", json!({"ShardCount": 1})).await;
    client.put_texts(&["a"]).await;
    for topic in 0..17 {
        let name = format!("other-{topic}");
        stage.api.create(&name, 1, &[]).await;
        // The largest value that fits, so that no byte remains in the end.
        let mut bytes = 0;
        for step in (0..16).rev().map(|bit| 1_usize << bit) {
            let set = [("label".to_owned(), "x".repeat(bytes + step))].into();
            let request = v1::AnnotateTopicRequest { name: name.clone(), set, ..Default::default() };
            if stage.api.topics.annotate_topic(request).await.is_ok() {
                bytes += step;
            }
        }
    }
    let error = client.call("AddTagsToStream", json!({"Tags": {"a": "b"}})).await.unwrap_err();
    assert!(error.contains("max_annotation_bytes"), "{error}");
    client.grow(2).await.unwrap();
    client.register("reader").await;
    client.put_texts(&["b"]).await;
    assert_eq!([client.read(0).await, client.read(1).await], [["a"], ["b"]]);
    wait::until("health warns", || {
        wait::contains(stage.run("cluster health").stderr, "annotation_bytes on node")
    });
}
