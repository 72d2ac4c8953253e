"""One run of a case against one broker, and the list of cases."""

import random
from collections.abc import Callable
from dataclasses import dataclass

from tests.kafka.differential.brokers import wait_for

# After these, Kafka's broker lags behind its controller for a moment.
CONTROLLER_APIS = {
    *("CreateTopics", "DeleteTopics", "CreatePartitions", "AlterConfigs", "IncrementalAlterConfigs"),
    *("CreateAcls", "DeleteAcls", "AlterClientQuotas", "AlterUserScramCredentials"),
}


@dataclass
class Case:
    name: str
    area: str
    steps: Callable
    api: str | None
    since: int
    user: str | None
    stateful: bool


CASES = []


def case(area, api=None, since=0, user=None, stateful=False, name=None):
    """Registers a case. It runs once for each version of `api` from `since` on; the seed picks the versions of other requests.

    A case with a `user` runs on the secured broker. Of a `stateful` case only the first difference counts: the rest follow from it."""

    def register(steps):
        CASES.append(Case(name or steps.__name__, area, steps, api, since, user, stateful))
        return steps

    return register


class Response(dict):
    """With the request that it belongs to."""

    def __init__(self, body, api, version, request):
        super().__init__(body)
        self.api, self.version, self.request = api, version, request

    def without(self, *fields):
        for field in fields:
            self.pop(field, None)
        return self


class Session:
    def __init__(self, broker, versions, pinned, seed, prefix, now, user):
        self.broker, self.prefix, self.now, self.user = broker, prefix, now, user
        self.random = random.Random(seed)
        self.versions = {api: self.random.choice(versions[api]) for api in sorted(versions)} | pinned
        self.connections = [broker.connect(user)]
        self.aliases, self.topic_ids, self.observed = {}, {}, []

    def name(self, short):
        """The name of a topic or group that no other run uses."""
        return self.prefix + short

    def alias(self, value, name):
        """Responses are compared with `name` in place of a value that the broker chose."""
        self.aliases[value] = name
        return value

    def at_least(self, **versions):
        for api, version in versions.items():
            self.versions[api] = max(self.versions[api], version)

    def login(self, user):
        """Sends the following requests as another user."""
        self.user = user
        self.connections.insert(0, self.broker.connect(user))

    def call(self, api, version=None, **request):
        version = self.versions[api] if version is None else version
        response = Response(self.connections[0].call(api, version, **request), api, version, request)
        if api in CONTROLLER_APIS:
            self.broker.settle()
        return response

    def begin(self, api, **request):
        """Sends a request that may wait, on a connection of its own. Returns a function that waits for the response."""
        connection, version = self.broker.connect(self.user), self.versions[api]
        self.connections.append(connection)
        connection.send(api, version, request)
        return lambda: Response(connection.receive(api, version), api, version, request)

    def until(self, what, request, is_done):
        """Repeats a request until its response is final."""
        return wait_for(what, lambda: response if is_done(response := request()) else None)

    def check(self, step, response):
        """Both brokers must give this response."""
        self.observed.append((step, response))
        return response

    def close(self):
        for connection in self.connections:
            connection.close()
