"""Payments with ids and increments of one counter behind HAProxy, and the histories that they produce."""

import json
import signal
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from tests.testbed import Broken, Broker, wait_until
from tests.streams.id_clients import payment
from tests.streams.id_history import IdHistory, Receipt, Record, violations
from tests.streams.processes import Client
from tests.streams.workload import Workload, summarize

PAYMENT_PARTITIONS = 3
# In every phase, after its fault.
INCREMENTS = 30
# Other statuses mean that a fault has left something that a retry does not cure.
STATUSES = {"UNAVAILABLE", "DEADLINE_EXCEEDED"}
# The broker's gRPC library sends CANCELLED with this text if it notices the deadline before the client does.
TIMEOUT_DETAILS = "Timeout expired"


class IdWorkload:
    """Each of its `phases` has an equal share of the payments. Unless it `is_guarded`, the clients send no ids and no conditions."""

    def __init__(self, load: Workload, payments: int, phases: int, is_guarded: bool = True) -> None:
        self.load, self.payments, self.phases = load, payments, phases
        self._phase = 0
        self._paid: set[str] = set()
        self._calls_seen = 0

        ledger, counter = (name if is_guarded else f"unguarded-{name}" for name in ("payments", "counter"))
        self.partitions = {ledger: PAYMENT_PARTITIONS, counter: 1}
        load.admin.must("topic", "create", ledger, "-p", str(PAYMENT_PARTITIONS), "-r", "3")
        load.admin.must("topic", "create", counter, "-p", "1", "-r", "3", "-c", "key.index=true")
        for permission in (("produce",), ("consume", "--group", "*")):
            load.admin.must("access", "allow", "shop", *permission, ledger, counter)
        load.cluster.wait_until_well()
        load.wait_for_indexes([counter])

        self.payers = load.start_thin("pay", module="id_clients", topic=ledger, is_guarded=is_guarded, payments=payments, shares=phases)
        self.incrementers = load.start_thin("increment", module="id_clients", topic=counter, is_guarded=is_guarded)
        self.clients = [self.payers, self.incrementers]
        load.wait("the clients start", lambda: all(client.count("started") for client in self.clients))

    def lead_all(self, broker: Broker) -> None:
        self.load.lead_all(broker, self.partitions)

    def _count_paid(self) -> int:
        self.payers.check_alive()
        calls = self.payers.events("acknowledged")
        self._paid.update(name for call in calls[self._calls_seen :] for name, *_ in call["receipts"])
        self._calls_seen = len(calls)
        return len(self._paid)

    @contextmanager
    def phase(self, name: str) -> Iterator[None]:
        """Its fault strikes while the payers send their share at full speed. It ends once that is paid, and increments succeed."""
        began = time.monotonic()
        paid = self._count_paid()
        self._phase += 1
        self.payers.signal(signal.SIGUSR1)
        wait_until(f"{name}: the payments begin", lambda: self._count_paid() > paid, interval=0.005, details=self.payers.tail)
        yield

        self.load.wait(f"{name}: the share is paid", lambda: self._count_paid() == self.payments * self._phase // self.phases)
        self.load.wait_for_more([self.incrementers], "acknowledged", INCREMENTS)
        errors = Counter(event["status"] for event in self._events("failed") if event["time"] >= began)
        print(f"{name}: {time.monotonic() - began:.0f} s, {len(self._paid)} payments so far; errors: {dict(errors) or 'none'}", flush=True)

    def _events(self, kind: str) -> list[Any]:
        return [event for client in self.clients for event in client.events(kind)]

    def _collect(self, client: Client) -> IdHistory:
        history = IdHistory(conflicts={name for event in client.events("conflict") for name in event["names"]})
        for event in client.events("acknowledged"):
            for name, partition, offset, is_duplicate in event["receipts"]:
                history.receipts.append(Receipt(Record(name, partition, offset), is_duplicate, event["begin"], event["time"]))

        for line in self.load.admin.must("consume", client.options["topic"], "-e", "-f", "json").splitlines():
            record = json.loads(line)
            *count, name = record["value"].split()
            history.final.append(Record(name, record["partition"], record["offset"]))
            history.counts += map(int, count)
        return history

    def stop(self) -> tuple[IdHistory, IdHistory]:
        """Returns the histories of the payments and of the counter."""
        for client in self.clients:
            client.stop()
        return self._collect(self.payers), self._collect(self.incrementers)

    def finish(self) -> None:
        ledger, counter = self.stop()
        for client, history in zip(self.clients, (ledger, counter)):
            topic = client.options["topic"]
            if found := violations(history):
                raise Broken(f"the history of {topic} is invalid:\n{summarize(found)}")

            # Only a retry can have told the client about these records.
            recovered = len(history.final) - sum(not receipt.is_duplicate for receipt in history.receipts)
            print(
                f"{topic}: {len(history.final)} records, {len(history.receipts)} receipts and {len(history.conflicts)} conflicts are valid; "
                f"{client.count('failed')} calls failed, {client.count('abandoned')} were abandoned, and {recovered} records lost their first receipt",
                flush=True,
            )
            if not recovered:
                raise Broken(f"no write to {topic} was stored with an unknown outcome, so the run has not tested retries")

        if sorted(record.name for record in ledger.final) != sorted(map(payment, range(self.payments))):
            raise Broken(f"the {len(ledger.final)} records are not those of the {self.payments} payments")
        if not counter.conflicts:
            raise Broken("the clients of the counter had no conflict, so the run has not tested conditions")
        failures = [event for kind in ("failed", "abandoned") for event in self._events(kind) if event["details"] != TIMEOUT_DETAILS]
        if unexpected := [f"{event['status']}: {event['details']}" for event in failures if event["status"] not in STATUSES]:
            raise Broken(f"calls have failed with unexpected statuses:\n{summarize(unexpected)}")
