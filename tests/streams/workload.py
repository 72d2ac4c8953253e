"""Writers and one consumer group on a secured cluster behind HAProxy, and the history that they produce."""

import copy
import itertools
import json
import os
import time
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from typing import Any

from tests.testbed import Broken, Broker, Cluster, Remote, wait_until
from tests.testbed.waiting import T
from tests.streams.haproxy import HAProxy
from tests.streams.history import Delivery, Ending, History, Partition, Step, Stored, violations
from tests.streams.processes import Client

CA = "ca.pem"
PASSWORD = "a-password-for-tests"
# Longer than a session, so that a frozen member shows that the broker sends its heartbeats.
ACK_TIMEOUT_MS = 15_000
COMPACTED = ("-c", "cleanup.policy=compact", "-c", "segment.ms=5000", "-c", "min.cleanable.dirty.ratio=0")
TOPICS = {"orders": ("-p", "6"), "profiles": ("-p", "2", *COMPACTED), "events": ("-p", "2")}
VIOLATIONS_SHOWN = 5


class Workload:
    def __init__(self, cluster: Cluster, haproxy: HAProxy) -> None:
        self.cluster = cluster
        self.haproxy = haproxy
        # For commands. It omits a broker that is down or frozen.
        self.admin = Remote(cluster.binary, cluster.address)
        self.group = "billing"
        self.logs = {topic: f"{topic}#1" for topic in TOPICS}
        self.history = History(compacted={self.logs["profiles"]})
        self.clients: list[Client] = []
        self.publishers: list[Client] = []
        self.members: list[Client] = []
        self._numbers = itertools.count(1)
        self._committed: dict[Partition, int] = {}
        self._description: Any = None

    def close(self) -> None:
        for client in self.clients:
            client.kill()

    def create_user(self, name: str) -> None:
        self.admin.must("user", "create", name, "--password-stdin", stdin=PASSWORD.encode())
        self.admin.must("access", "allow", name, "consume", *TOPICS, "--group", "*")

    def prepare(self) -> None:
        self.create_user("shop")
        self.admin.must("access", "allow", "shop", "produce", *TOPICS, "--transactional-id", "*")
        for topic, flags in TOPICS.items():
            self.admin.must("topic", "create", topic, "-r", "3", *flags)
        self.cluster.wait_until_well()

    def _start(self, enter: Sequence[str], module: str, role: str, options: dict[str, Any]) -> Client:
        defaults = {"name": f"{role}-{next(self._numbers)}", "ca": os.path.abspath(CA), "user": "shop", "password": PASSWORD}
        self.clients.append(Client(enter, module, role, defaults | options))
        return self.clients[-1]

    def start_thin(self, role: str, module: str = "thin_clients", **options: Any) -> Client:
        """Starts a client behind the load balancer."""
        return self._start(self.haproxy.enter, module, role, {"address": self.haproxy.address, **options})

    def start_full(self, role: str, **options: Any) -> Client:
        address = self.cluster.addresses("grpc" if role == "cli" else "kafka")
        return self._start((), "full_clients", role, {"address": address, **options})

    def add_publisher(self, topic: str) -> None:
        self.publishers.append(self.start_thin("publish", topic=topic, log=self.logs[topic]))

    def add_member(self, user: str = "shop") -> Client:
        member = self.start_thin("consume", user=user, group=self.group, open={"topics": list(TOPICS), "ack_timeout_ms": ACK_TIMEOUT_MS})
        self.members.append(member)
        return member

    def stop_member(self, member: Client) -> None:
        self.members.remove(member)
        member.stop()

    def wait(self, what: str, condition: Callable[[], T | None]) -> T:
        def checked() -> T | None:
            for client in self.clients:
                client.check_alive()
            return condition()

        def details() -> str:
            return f"{json.dumps(self._description)}\n{''.join(client.tail() for client in self.clients)}{self.cluster.tail()}"

        return wait_until(what, checked, interval=0.5, details=details)

    def wait_for_more(self, clients: Sequence[Client], kind: str, count: int = 1) -> None:
        targets = {client: client.count(kind) + count for client in clients}
        names = ", ".join(client.name for client in clients)
        self.wait(f"{names} report {kind!r} {count} more times", lambda: all(client.count(kind) >= targets[client] for client in clients))

    def wait_for_indexes(self, topics: Sequence[str]) -> None:
        def is_active(topic: str) -> bool:
            code, out, _ = self.admin.run("topic", "describe", topic, "--output", "json")
            return code == 0 and bool(json.loads(out)["topics"][0]["key_index"]["active"])

        self.wait("the indexes are active", lambda: all(map(is_active, topics)))

    def lead_all(self, broker: Broker, partition_counts: dict[str, int]) -> None:
        def leads(partition: str) -> bool:
            return self.admin.run("cluster", "transfer-leader", partition, "--to", str(broker.node))[0] == 0

        partitions = [f"{topic}:{number}" for topic, count in partition_counts.items() for number in range(count)]
        self.wait(f"broker {broker.node} leads", lambda: all(map(leads, partitions)))

    def describe(self, group: str = "") -> Any:
        """The group, or None while it or one of its partitions is unavailable."""
        code, out, error = self.admin.run("group", "describe", group or self.group, "--output", "json")
        self._description = error if code else json.loads(out)["groups"][0]
        if code or any(partition["high_watermark"] is None for partition in self._description["partitions"]):
            return None
        return self._description

    def coordinator(self) -> Broker:
        node = self.wait("the group has a coordinator", self.describe)["coordinator"]
        return next(broker for broker in self.cluster.brokers if broker.node == node)

    def wait_until_stable(self, members: Sequence[Client]) -> Any:
        """Waits until the group consists of these members' current streams, each with partitions, and returns its description."""

        def stable() -> Any:
            group = self.describe()
            if not group or group["state"] != "stable" or len(group["members"]) != len(members):
                return None
            if not all(member["assigned"] and not member["releasing"] for member in group["members"]):
                return None
            names = {member["client"].partition("/")[0] for member in group["members"]}
            return group if names == {member.stream() for member in members} else None

        return self.wait(f"the group is stable with {', '.join(member.name for member in members)}", stable)

    def wait_for_commits(self, topics: Sequence[str] = tuple(TOPICS), group: str = "") -> dict[Partition, int]:
        """Waits until the group has committed the current end of every partition, and returns its offsets."""
        ends = {}
        for topic in self.wait("every partition has a leader", lambda: self._describe_topics(topics)):
            for partition in topic["partitions"]:
                ends[self.logs[topic["name"]], partition["partition"]] = partition["high_watermark"]

        def committed() -> dict[Partition, int] | None:
            partitions = (self.describe(group) or {}).get("partitions", [])
            offsets = {(self.logs[one["topic"]], one["partition"]): one["committed"] or 0 for one in partitions}
            return offsets if all(offsets.get(partition, -1) >= end for partition, end in ends.items()) else None

        return self.wait(f"the group has committed {ends}", committed)

    def _describe_topics(self, topics: Sequence[str]) -> Any:
        code, out, _ = self.admin.run("topic", "describe", *topics, "--output", "json")
        described = [] if code else json.loads(out)["topics"]
        return described if all(partition["high_watermark"] is not None for topic in described for partition in topic["partitions"]) else None

    def settle(self, members: Sequence[Client] | None = None) -> None:
        """Waits until publishing works, and the group has handled and committed everything up to now."""
        self.wait_for_more(self.publishers, "acknowledged")
        self.wait_until_stable(self.members if members is None else members)
        self._committed = self.wait_for_commits()

    @contextmanager
    def step(self, name: str, may_repeat: bool = False, statuses: tuple[str, ...] = ()) -> Iterator[None]:
        """Attributes what happens to this step, until the group has settled."""
        step = Step(name, time.monotonic(), may_repeat, statuses, self._committed)
        self.history.steps.append(step)
        yield
        self.settle()
        history = self.collect(self.group)
        repeats = sum(delivery.latest >= step.begin for delivery in history.repeats())
        endings = Counter(ending.status for ending in history.endings if ending.time >= step.begin)
        print(f"{name}: {time.monotonic() - step.begin:.0f} s, {repeats} repeats, streams ended: {dict(endings) or 'none'}", flush=True)

    def collect(self, group: str) -> History:
        """The history with all writes, and with the deliveries to one group."""
        history = copy.deepcopy(self.history)
        for client in self.clients:
            for event in client.events("sent"):
                history.sent.update(event["keys"])
            for event in client.events("acknowledged"):
                history.acknowledged += [Stored(*record) for record in event["records"]]
            for event in client.events("forbidden"):
                history.forbidden.update(event["values"])
        for member in (client for client in self.clients if client.options.get("group") == group):
            for event in member.events("handled"):
                history.deliveries.append(Delivery(Stored(*event["record"]), event["stream"], event.get("earliest", event["time"]), event["time"]))
            for event in member.events("ended"):
                history.endings.append(Ending(event["stream"], event["status"], event["details"], event["time"]))
        return history

    def stop_publishers(self) -> None:
        while self.publishers:
            self.publishers.pop().stop()

    def finish(self) -> None:
        """Once nothing is written any more: drains and stops the group, reads the topics independently, and checks the history."""
        self.wait_for_commits()
        while self.members:
            self.stop_member(self.members[0])
        for line in self.admin.must("consume", *TOPICS, "-e", "-f", "json").splitlines():
            record = json.loads(line)
            self.history.final.append(Stored(record["value"], record["key"], record["partition"], record["offset"]))
        check(self.group, self.collect(self.group))


def summarize(found: Sequence[str]) -> str:
    """The first violations of each kind."""
    by_kind: dict[str, list[str]] = {}
    for violation in found:
        by_kind.setdefault(violation.partition(":")[0], []).append(violation)
    return "\n".join(f"{len(some)} times {kind}:\n  " + "\n  ".join(some[:VIOLATIONS_SHOWN]) for kind, some in by_kind.items())


def check(group: str, history: History) -> None:
    if found := violations(history):
        raise Broken(f"the history of the group {group} is invalid:\n{summarize(found)}")
    repeats = history.repeats_by_step()
    print(f"{group}: {len(history.acknowledged)} records acknowledged, {len(history.deliveries)} deliveries, {repeats.total()} repeats", flush=True)
