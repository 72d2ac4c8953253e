"""Clients that depend on keys, over HTTP: one repeats payments with ids, and others read counters and increment them with conditions."""

import functools
import itertools
import json
from collections import Counter, namedtuple
from contextlib import closing
from http.client import HTTPException, HTTPSConnection

from tests.testbed import Broken
from tests.soak.site import USER, basic_login
from tests.soak.workload import Workload, Writes

PAYMENTS, COUNTERS = "card-payments", "counters"
KEYS, INCREMENTERS = ("left", "right"), 3
# A payment is repeated at once, and again after this many others. By then, only the bucket has its record.
LATE_REPEAT = 90

Response = namedtuple("Response", "status etag body")


def count_of(value):
    return json.loads(value)["count"]


class KeyLoad(Workload):
    """Each value counts as sent once, however often its request is repeated. So every view must have it at most once."""

    def __init__(self, site):
        super().__init__(site)
        self.writes = {PAYMENTS: Writes(), COUNTERS: Writes()}
        self.counts = Counter({"repeated payments": 0, "gets": 0, "conditional writes": 0})
        self.conflicts = 0
        # The highest count of each key that any client has been told.
        self.known = {key: [0] * INCREMENTERS for key in KEYS}

        site.create_tiered(PAYMENTS, 2)
        # It is not tiered, and each segment takes at least 64 KiB. With a short `segment.ms`, the disk use would not level off.
        site.door.must("topic", "create", COUNTERS, "-p", "2", "-c", "key.index=true", "-c", "retention.ms=-1", "-c", "segment.bytes=1MiB")
        self.repeat(functools.partial(self.pay, self.addresses(), itertools.count()), 1)
        for client in range(INCREMENTERS):
            self.repeat(functools.partial(self.increment, client, self.addresses(), itertools.count()), 0.5)

    def addresses(self):
        return itertools.cycle(self.site.addresses("grpc").split(","))

    def request(self, addresses, path, statuses, body=None, headers=None):
        """Repeats a request at one broker after the other, until a response decides it. That must have one of the statuses."""
        method = "GET" if body is None else "POST"
        headers = {"Content-Type": "application/json", **basic_login(USER), **(headers or {})}

        def attempt():
            try:
                with closing(HTTPSConnection(next(addresses), timeout=10, context=self.site.tls)) as connection:
                    connection.request(method, f"/v1/topics/{path}", body, headers)
                    response = connection.getresponse()
                    text = response.read().decode()
            except (OSError, HTTPException):
                return None
            if response.status in (429, 503, 504):
                return None
            if response.status not in statuses:
                raise Broken(f"{method} {path} got {response.status}: {text}")
            return Response(response.status, response.getheader("ETag"), json.loads(text))

        return self.site.door.wait_until(f"{method} {path} gets a response", attempt)

    def post_payment(self, addresses, number):
        """Returns the value, and its record in the response."""
        value = f'{{"payment":{number}}}'
        response = self.request(addresses, f"{PAYMENTS}/records?id_field=payment", {200}, value)
        return value, response.body["records"][0]

    def pay(self, addresses, numbers):
        writes = self.writes[PAYMENTS]
        number = next(numbers)
        writes.send(f'{{"payment":{number}}}')
        value, record = self.post_payment(addresses, number)
        writes.positions[value] = record["partition"], record["offset"]
        writes.acknowledge(value)

        for repeated in (number, max(number - LATE_REPEAT, 0)):
            value, record = self.post_payment(addresses, repeated)
            if not record.get("duplicate") or (record["partition"], record["offset"]) != writes.positions[value]:
                raise Broken(f"{value} is at {writes.positions[value]}, but its repetition got {record}")
        self.counts["repeated payments"] += 1

    def get(self, client, addresses, key):
        """Returns the count, and the condition for its successor."""
        known = max(self.known[key])
        response = self.request(addresses, f"{COUNTERS}/keys/{key}", {200, 404})
        is_absent = response.status == 404
        if is_absent and response.body["error"]["details"][0]["reason"] != "UNKNOWN_KEY":
            raise Broken(f"a get of {key} returned {response}")

        count = 0 if is_absent else response.body["value"]["count"]
        if count < known:
            raise Broken(f"a get of {key} is stale: a client was told {known} before it returned {response}")

        self.known[key][client] = count
        self.counts["gets"] += 1
        return count, {"If-None-Match": "*"} if is_absent else {"If-Match": response.etag}

    def increment(self, client, addresses, numbers):
        writes = self.writes[COUNTERS]
        number = next(numbers)
        key = KEYS[number % len(KEYS)]
        count, condition = self.get(client, addresses, key)

        name = f"{client}-{number}"
        value = f'{{"count":{count + 1},"write":"{name}"}}'
        writes.send(value)
        response = self.request(addresses, f"{COUNTERS}/records?key={key}", {200, 412}, value, {"Idempotency-Key": name, **condition})
        if response.status == 412:
            # A conflict says that no attempt has stored the value.
            writes.attempts[value] = 0
            self.conflicts += 1
            return

        writes.acknowledge(value)
        self.known[key][client] = count + 1
        self.counts["conditional writes"] += 1

    def progress(self):
        return dict(self.counts)

    def finish(self):
        super().finish()
        if not self.conflicts:
            raise Broken("no conditional write has had a conflict, so they have proved nothing")
        print(f"{dict(self.counts)}, and {self.conflicts:,} conflicts", flush=True)
