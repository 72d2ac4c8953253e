"""What a listing moves between brokers."""

from benches.pubsub.cost import TOPIC, bytes_between, connect, subscribe
from tests.pubsub.servers import running


def test_a_page_does_not_read_all_subscriptions(tmp_path):
    with running(tmp_path, 3) as brokers:
        publisher, subscriber = connect(brokers.brokers[0])
        publisher.create_topic(name=TOPIC)
        # The labels of all subscriptions have 5 MB.
        names = subscribe(subscriber, range(640), labels={f"k{number:062}": "v" * 63 for number in range(64)})
        before = bytes_between(brokers)
        assert [one.name for one in subscriber.list_subscriptions({"project": "projects/shop", "page_size": 32})] == names
        assert bytes_between(brokers) - before < 20_000_000
