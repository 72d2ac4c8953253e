"""Two producers post JSON to a tiered topic: one sends arrays, and the other compressed lines."""

import functools
import gzip
import itertools
import json
from collections import Counter
from contextlib import closing
from http.client import HTTPException, HTTPSConnection

from tests.soak.site import USER, basic_login
from tests.soak.workload import Workload, Writes

TOPIC, BATCH = "webhooks", 5


def as_array(values):
    return f"[{','.join(values)}]".encode(), {"Content-Type": "application/json"}


def as_lines(values):
    return gzip.compress("\n".join(values).encode()), {"Content-Type": "application/x-ndjson", "Content-Encoding": "gzip"}


class HttpLoad(Workload):
    """Each request goes to the next host, as it would behind a load balancer."""

    def __init__(self, site):
        super().__init__(site)
        self.writes[TOPIC], self.posts = Writes(), Counter(array=0, lines=0)
        site.create_tiered(TOPIC, 2)
        for name, encode in (("array", as_array), ("lines", as_lines)):
            self.repeat(functools.partial(self.post, name, encode, itertools.cycle(site.addresses("grpc").split(","))), 1)

    def post(self, name, encode, addresses):
        values = [f'{{"id":"{name}-{self.posts[name]}-{at}"}}' for at in range(BATCH)]
        records = self.site.door.wait_until("a POST succeeds", lambda: self.attempt(next(addresses), values, *encode(values)))
        for value, record in zip(values, records, strict=True):
            self.writes[TOPIC].acknowledge(value)
            self.writes[TOPIC].positions[value] = record["partition"], record["offset"]
        self.posts[name] += 1

    def attempt(self, address, values, body, headers):
        """The positions of the records, or None. A failed connection or a 4xx status writes nothing, so it excuses no duplicate."""
        writes = self.writes[TOPIC]
        try:
            with closing(HTTPSConnection(address, timeout=10, context=self.site.tls)) as connection:
                connection.connect()
                for value in values:
                    writes.send(value)
                connection.request("POST", f"/v1/topics/{TOPIC}/records?key_field=id", body, headers | basic_login(USER))
                response = connection.getresponse()
                text = response.read().decode()
        except (OSError, HTTPException):
            return None
        if response.status == 200:
            return json.loads(text)["records"]
        if response.status < 500:
            writes.attempts.subtract(values)
            if response.status != 429:
                writes.rejections.append(f"{address} responded to {values[0]} with {response.status}: {text}")
        return None

    def progress(self):
        return {f"HTTP posts ({name})": count for name, count in self.posts.items()}
