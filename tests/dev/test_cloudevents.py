"""An event that CloudEvents' SDK posts over HTTP is the same event when its Kafka binding reads it."""

import os
import urllib.request

from cloudevents.core.bindings import http, kafka
from cloudevents.core.v1.event import CloudEvent
from confluent_kafka import Consumer


def event(kind, data, **attributes):
    return CloudEvent({"type": kind, "source": "https://shop.example/a%20b", "id": kind, "specversion": "1.0", **attributes}, data)


def test_the_kafka_binding_reads_what_the_http_binding_posts(caudal):
    caudal("topic", "create", "cloudevents")
    sent = [
        (http.to_binary_event, event("order.paid", {"id": 1}, datacontenttype="application/json", subject='José\'s "100%"')),
        (http.to_binary_event, event("order.noted", "not JSON", datacontenttype="text/plain")),
        (http.to_structured_event, event("order.cancelled", {"id": 1})),
    ]
    for encode, original in sent:
        message = encode(original)
        url = os.environ["CAUDAL_HTTP_URL"] + "/v1/topics/cloudevents/records"
        urllib.request.urlopen(urllib.request.Request(url, message.body, message.headers), timeout=120).close()

    consumer = Consumer({"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"], "group.id": "cloudevents", "auto.offset.reset": "earliest"})
    consumer.subscribe(["cloudevents"])
    for (_, original), record in zip(sent, consumer.consume(len(sent), 120), strict=True):
        received = kafka.from_kafka_event(kafka.KafkaMessage(dict(record.headers()), record.key(), record.value()))
        assert (received.get_attributes(), received.get_data()) == (original.get_attributes(), original.get_data())
    consumer.close()
