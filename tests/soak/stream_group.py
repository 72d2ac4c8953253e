"""Two members of a consumer group that have only generated stubs, and the address of a load balancer."""

import functools
import math
import queue
import threading
from collections import Counter

import grpc
from caudal.v1.stream_pb2 import ConsumeOpen, ConsumeRequest
from caudal.v1.stream_pb2_grpc import StreamServiceStub

from tests.testbed import Broken
from tests.soak import http_load, log_load
from tests.soak.load_balancer import load_balancer
from tests.soak.site import USER, basic_login
from tests.soak.views import Record, View
from tests.soak.workload import Workload

GROUP = "streams"
MEMBERS = ("first", "second")
TOPICS = (log_load.TOPIC, http_load.TOPIC)
# The channel options of the gRPC guide. Without keepalives, a client waits for ever for a frozen broker.
OPTIONS = [
    ("grpc.keepalive_time_ms", 10_000),
    ("grpc.keepalive_timeout_ms", 10_000),
    ("grpc.http2.ping_timeout_ms", 10_000),
    ("grpc.http2.max_pings_without_data", 0),
    ("grpc.max_reconnect_backoff_ms", 2_000),
    ("grpc.enable_http_proxy", 0),
    # Each member gets its own connection.
    ("grpc.use_local_subchannel_pool", 1),
]


class StreamGroup(Workload):
    """Its view has the first delivery of each record. `Consume` may repeat records, but never skips or reorders any."""

    def __init__(self, site, _topics):
        super().__init__(site)
        self.lock = threading.Lock()
        # A dictionary keeps its keys in the order of their first insertion.
        self.delivered = {topic: {} for topic in TOPICS}
        self.counts = Counter()
        self.caught_up = threading.Event()
        site.stack.callback(self.caught_up.set)

        address = site.stack.enter_context(load_balancer(site))
        credentials = grpc.ssl_channel_credentials(site.ca.read_bytes())
        self.members = []
        for name in MEMBERS:
            channel = site.stack.enter_context(grpc.secure_channel(address, credentials, OPTIONS))
            consume = functools.partial(self.consume, name, StreamServiceStub(channel))
            self.members.append(self.repeat(consume, 1, until=self.caught_up))

    def consume(self, name, stub):
        """Handles the records of one stream. Only UNAVAILABLE may end it early."""
        requests = queue.SimpleQueue()
        requests.put(ConsumeRequest(open=ConsumeOpen(group_id=GROUP, topics=TOPICS, client_id=name)))
        login = [(header.lower(), value) for header, value in basic_login(USER).items()]
        with self.lock:
            self.counts["streams"] += 1

        try:
            for response in stub.Consume(iter(requests.get, None), metadata=login):
                if self.caught_up.is_set():
                    requests.put(None)
                elif response.records:
                    self.handle(response.records)
                    requests.put(ConsumeRequest(done=response.records[-1].sequence))
        except grpc.RpcError as error:
            if error.code() != grpc.StatusCode.UNAVAILABLE:
                raise Broken(f"the stream of the {name} member ended with {error.code().name}: {error.details()}") from None
        else:
            if not self.caught_up.is_set():
                raise Broken(f"the stream of the {name} member ended with OK, although it was not closed")
        finally:
            requests.put(None)

    def handle(self, records):
        with self.lock:
            for consumed in records:
                record = Record(consumed.partition, consumed.offset, consumed.record.key.decode(), consumed.record.value.decode())
                self.delivered[consumed.topic][record] = None
                self.counts["deliveries"] += 1

    def progress(self):
        return {f"records of {topic} through Consume": len(records) for topic, records in self.delivered.items()}

    def finish(self):
        """The members continue until their view is taken."""

    def views(self, source):
        def has_reached_the_end():
            self.check()
            for topic, delivered in self.delivered.items():
                last_records = {record.partition: record for record in source.records[topic]}
                if any(record not in delivered for record in last_records.values()):
                    return False
            return True

        self.site.door.wait_until("the members of Consume reach the end", has_reached_the_end, 1)
        self.caught_up.set()
        for member in self.members:
            member.result(self.site.door.patience)

        records = {topic: sorted(delivered, key=lambda record: record.partition) for topic, delivered in self.delivered.items()}
        repeated = self.counts["deliveries"] - sum(map(len, records.values()))
        print(f"Consume repeated {repeated:,} records in {self.counts['streams']} streams", flush=True)
        return [View("Consume", records, ended=-math.inf)]
