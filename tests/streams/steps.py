"""The changes and faults that the group goes through. Each leaves three members and three healthy brokers behind."""

import signal
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from tests.testbed import Broken, Broker
from tests.streams.processes import Client
from tests.streams.workload import TOPICS, Workload

UNAVAILABLE = ("UNAVAILABLE",)
# At the slow handler's pace, these take longer than a session of 10 s.
SLOW_RECORDS = 220


def join_and_leave(load: Workload) -> None:
    with load.step("a member joins"):
        load.add_member()
    with load.step("a member stops gracefully"):
        load.stop_member(load.members[0])


@contextmanager
def slow_handlers(load: Workload) -> Iterator[list[Client]]:
    members = list(load.members)
    for member in members:
        member.signal(signal.SIGUSR1)
    yield members
    for member in members:
        member.signal(signal.SIGUSR1)


def slow_handler(load: Workload) -> None:
    with load.step("the handlers turn slow, a member joins, and a slow one stops"), slow_handlers(load) as slow:
        load.wait_for_more(slow, "handled", 40)
        load.add_member()
        load.wait_until_stable(load.members)
        load.wait("a member has been slow for longer than a session", counter_passes(slow, SLOW_RECORDS - 40))
        load.stop_member(slow.pop())


def counter_passes(members: list[Client], count: int) -> Callable[[], bool]:
    """A condition: one of the members has handled this many more records."""
    targets = {member: member.count("handled") + count for member in members}
    return lambda: any(member.count("handled") >= target for member, target in targets.items())


def shared_group(load: Workload) -> None:
    with load.step("caudal consume and librdkafka join"):
        others = [load.start_full(role, binary=load.cluster.binary, group=load.group, topics=list(TOPICS)) for role in ("cli", "librdkafka")]
        load.members += others
        load.wait_for_more(others, "handled", 50)
    with load.step("caudal consume and librdkafka leave"):
        for member in others:
            load.stop_member(member)


def added_partitions(load: Workload) -> None:
    with load.step("partitions are added"):
        log = load.logs["events"]
        load.history.expanded.add(log)
        load.admin.must("topic", "add-partitions", "events", "-n", "2")

        def is_used() -> bool:
            return {record.number for record in load.collect(load.group).acknowledged if record.partition[0] == log} >= {2, 3}

        load.wait("records are published to the new partitions", is_used)


def recreated_topic(load: Workload) -> None:
    """Slow handlers acknowledge records of the old topic when the new one exists. That must not move the new one's offsets."""
    with load.step("a topic is deleted and created again"), slow_handlers(load) as slow:
        load.wait_for_more(slow, "handled", 40)
        publisher = next(publisher for publisher in load.publishers if publisher.options["topic"] == "events")
        load.publishers.remove(publisher)
        publisher.stop()

        load.history.deleted.add(load.logs["events"])
        load.admin.must("topic", "delete", "events", "--yes")
        load.admin.must("topic", "create", "events", "-p", "3", "-r", "3")
        load.logs["events"] = "events#2"
        # Until then, a broker could still write to the old topic.
        load.cluster.wait_until_well()
        load.add_publisher("events")
        load.wait_for_more(load.publishers[-1:], "acknowledged", 5)


def revoked_permission(load: Workload) -> None:
    with load.step("a member of another user joins"):
        load.create_user("guest")
        load.cluster.wait_until_well()
        guest = load.add_member("guest")
        load.wait_for_more([guest], "handled")

    # The member cannot acknowledge the record that it is handling when its stream ends.
    with load.step("its permission is revoked", may_repeat=True, statuses=("PERMISSION_DENIED",)):
        load.admin.must("access", "revoke", "guest", "consume", *TOPICS, "--group", "*")
        load.wait("the stream ends", lambda: guest.count("ended"))
        load.members.remove(guest)
        load.settle()
        guest.stop()

    endings = [event["status"] for event in guest.events("ended")]
    if endings[0] != "PERMISSION_DENIED" or any(event["stream"] != f"{guest.name}.1" for event in guest.events("handled")):
        raise Broken(f"{guest.name} was served without a permission; its streams ended with {endings}")


def killed_member(load: Workload) -> None:
    with load.step("a member is killed", may_repeat=True):
        load.members.pop(0).kill()
        load.add_member()


def frozen_member(load: Workload) -> None:
    with load.step("a member is frozen", may_repeat=True, statuses=("DEADLINE_EXCEEDED", "UNAVAILABLE")):
        load.members[0].signal(signal.SIGSTOP)
        load.settle(load.members[1:])
        load.members[0].signal(signal.SIGCONT)


def members_at(load: Workload, broker: Broker) -> list[Client]:
    return [member for member in load.members if load.haproxy.broker_of(member.process.pid) is broker]


def choose_broker(load: Workload, is_coordinator: bool) -> Broker:
    """Returns the coordinator or another broker, once it holds a stream and a second broker does too."""
    for _ in range(10):
        coordinator = load.coordinator()
        others = [broker for broker in load.cluster.brokers if broker is not coordinator]
        others.sort(key=lambda broker: len(members_at(load, broker)), reverse=True)
        chosen = coordinator if is_coordinator else others[0]
        held = members_at(load, chosen)
        if 0 < len(held) < len(load.members):
            return chosen

        with load.step("a member is replaced by one at another broker"), load.haproxy.preferring(others[1] if held else chosen):
            load.stop_member(load.members[0])
            load.wait_for_more([load.add_member()], "handled")
    raise Broken("the streams could not be spread over the brokers")


@contextmanager
def absent(load: Workload, broker: Broker) -> Iterator[None]:
    """Commands avoid the broker meanwhile. Afterwards, it must become ready again."""
    load.admin.address = ",".join(other.address for other in load.cluster.brokers if other is not broker)
    yield
    load.admin.address = load.cluster.address
    load.cluster.wait_until_well()
    load.haproxy.wait_until_all_are_ready()


def restart(load: Workload, broker: Broker, name: str, is_killed: bool) -> None:
    """The streams at the other brokers must survive, even if this one is their coordinator."""
    held = members_at(load, broker)
    survivors = {member: member.stream() for member in load.members if member not in held}
    with load.step(name, may_repeat=is_killed, statuses=UNAVAILABLE), absent(load, broker):
        if is_killed:
            broker.kill()
        else:
            broker.stop()
        load.settle()
        broker.start()

    for member, stream in survivors.items():
        if member.stream() != stream:
            raise Broken(f"{name}: the stream {stream} at another broker has ended:\n{member.tail()}")


def freeze(load: Workload, broker: Broker, name: str) -> None:
    """The members at the frozen broker keep their connections, and get whatever it sends when it continues."""
    held = members_at(load, broker)
    with load.step(name, may_repeat=True, statuses=UNAVAILABLE), absent(load, broker):
        broker.process.send_signal(signal.SIGSTOP)
        load.settle([member for member in load.members if member not in held])
        broker.process.send_signal(signal.SIGCONT)


STEPS: dict[str, Callable[[Workload], None]] = {
    "join": join_and_leave,
    "slow": slow_handler,
    "shared": shared_group,
    "partitions": added_partitions,
    "recreate": recreated_topic,
    "revoke": revoked_permission,
    "kill-member": killed_member,
    "freeze-member": frozen_member,
    "stop-entry": lambda load: restart(load, choose_broker(load, False), "an entry broker restarts gracefully", is_killed=False),
    "stop-coordinator": lambda load: restart(load, choose_broker(load, True), "the coordinator restarts gracefully", is_killed=False),
    "kill-entry": lambda load: restart(load, choose_broker(load, False), "an entry broker is killed", is_killed=True),
    "kill-coordinator": lambda load: restart(load, choose_broker(load, True), "the coordinator is killed", is_killed=True),
    "freeze-entry": lambda load: freeze(load, choose_broker(load, False), "an entry broker is frozen"),
    "freeze-coordinator": lambda load: freeze(load, choose_broker(load, True), "the coordinator is frozen"),
}
