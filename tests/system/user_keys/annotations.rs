//! Topic annotations through any broker.

use super::*;

fn change(expected: &str, value: &str) -> v1::AnnotateTopicRequest {
    let [expected, set] = [expected, value].map(|value| [("owner".to_owned(), value.to_owned())].into());
    v1::AnnotateTopicRequest { name: "orders".into(), set, expected, ..Default::default() }
}

#[tokio::test(flavor = "multi_thread")]
async fn one_of_several_concurrent_changes_wins_and_every_broker_has_it() {
    let secured = with_reader(3).await;
    let operator = |broker: usize| TopicServiceClient::new(secured.brokers[broker].channel());
    let claim = async |broker: usize| {
        let response =
            operator(broker).annotate_topic(change("", &broker.to_string())).await.unwrap().into_inner();
        let read = operator(broker).get_topic_annotations(v1::GetTopicAnnotationsRequest::default()).await;
        assert_eq!(read.unwrap().get_ref().topics[0].annotations, response.annotations);
        response
    };
    let responses: [_; 3] = tokio::join!(claim(0), claim(1), claim(2)).into();
    let winner = &responses[0].annotations["owner"];
    let token = Account::create(&secured, "ann", "a").await.token();
    for (broker, response) in responses.iter().enumerate() {
        assert_eq!(
            (response.applied, &response.annotations["owner"]),
            (broker.to_string() == *winner, winner)
        );
        let other_topic = v1::AnnotateTopicRequest { topic_id: vec![9; 16].into(), ..change(winner, "x") };
        assert_eq!(operator(broker).annotate_topic(other_topic).await.unwrap_err().code(), Code::NotFound);
        let mut reader = TopicServiceClient::new(secured.anonymous(broker).channel);
        let denied = reader.annotate_topic(bearing(&token, change(winner, "x"))).await.unwrap_err();
        assert_eq!(denied.code(), Code::PermissionDenied);
    }
    secured.ok("user create bob --no-password");
    wait_until_users_agree(&secured).await;
    for (token, visible) in [(token, 1), (Account::create(&secured, "bob", "b").await.token(), 0)] {
        let request = bearing(&token, v1::GetTopicAnnotationsRequest::default());
        let listed =
            TopicServiceClient::new(secured.anonymous(0).channel).get_topic_annotations(request).await;
        assert_eq!(listed.unwrap().get_ref().topics.len(), visible);
    }
    secured.wait_for_audit_event(&["changed annotations of topic"]).await;
}
