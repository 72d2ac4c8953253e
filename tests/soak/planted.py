"""Shows that each check can fail: it alters the views of this very run, and demands the matching violation."""

from dataclasses import replace

from tests.testbed import Broken
from tests.soak import delayed_load, http_load, key_load, log_load, queue_load, sectors


def with_records(view, topic, records):
    return replace(view, records=view.records | {topic: records})


def in_topic(checks, view, topic):
    records, writes = view.records[topic], checks.writes[topic]
    if required := writes.required(view):
        yield "lost", with_records(view, topic, [record for record in records if record.value != required[-1]])
    if once := next((record for record in records if writes.attempts[record.value] == 1), None):
        yield "duplicated", with_records(view, topic, [once, *records])
    if records:
        yield "not written", with_records(view, topic, [records[0]._replace(value="invented"), *records[1:]])
        yield "misplaced", with_records(view, topic, [*records[:-1], records[-1]._replace(offset=records[-1].offset + 1)])


def in_table(checks, view, topic):
    records = view.records[topic]
    # The first key that was written only once, so that no other value is allowed.
    only = next(record for record in records if record.value and len(checks.versions[record.key]) == 1)
    yield "stale", with_records(view, topic, [record for record in records if record != only])
    yield "duplicated", with_records(view, topic, [only, *records])
    yield "not written", with_records(view, topic, [only._replace(value="aborted"), *records])


def in_transactions(checks, view, _name):
    records = view.records[log_load.TOPIC]
    aborted = next(transaction for transaction in checks.transactions if transaction.outcome == "aborted")
    yield "torn", with_records(view, log_load.TOPIC, records[1:])
    yield "aborted but read", with_records(view, log_load.TOPIC, [records[0]._replace(partition=aborted.partitions[0], value=aborted.values[0]), *records])


def in_offsets(_checks, view, _name):
    yield "wrong offset", replace(view, offsets=view.offsets | {"series0": 1 << 30})


def in_queue(_checks, view, _name):
    if view.is_complete:
        yield "skipped", replace(view, waiting=set())
    yield "skipped", replace(with_records(view, queue_load.DEAD, []), waiting=set())


def in_deliveries(_checks, view, _name):
    job = view.records[delayed_load.TOPIC][0].value
    first, due = next(it for it in view.deliveries if it.job == job), delayed_load.due_ms(job)

    def repeated(**changes):
        return replace(view, deliveries=[*view.deliveries, first._replace(**changes)])

    yield "not delivered", replace(view, deliveries=[it for it in view.deliveries if it.job != job])
    yield "not written", repeated(job="invented")
    yield "early", repeated(timestamp_ms=due - delayed_load.TIMESTAMP_ERROR_MS - 1)
    yield "early", repeated(received_ms=due - delayed_load.CLOCK_ERROR_MS - 1)
    yield "wrong headers", repeated(headers=first.headers | {"__delay.source": f"{delayed_load.WAITING}:0:0"})


def in_responses(checks, view, _name):
    if checks.writes[http_load.TOPIC].required(view):
        yield "wrong response", with_records(view, http_load.TOPIC, [it._replace(offset=it.offset + 1) for it in view.records[http_load.TOPIC]])


def in_increments(_checks, view, _name):
    if records := view.records[key_load.COUNTERS]:
        yield "false condition", with_records(view, key_load.COUNTERS, [*records, records[-1]._replace(offset=records[-1].offset + 1)])


def in_follower_fetching(_checks, view, _name):
    yield "only leaders", replace(view, from_followers=view.from_followers + [0] * len(view.from_followers))


def in_objects(_checks, view, _name):
    yield "not repaired", replace(view, objects={})
    yield "not repaired", replace(view, objects={name: contents[:-1] for name, contents in view.objects.items()})


PLANTS = {log_load.TABLE: in_table, "transactions": in_transactions, "offsets": in_offsets, "queue": in_queue, "deliveries": in_deliveries}
PLANTS |= {"responses": in_responses, "increments": in_increments, "follower fetching": in_follower_fetching, "objects": in_objects}


def prove(checks, views):
    """Returns how many planted violations were found, which is all of them."""
    count = 0
    for view in views:
        for name, check in checks.of(view).items():
            for kind, altered in PLANTS.get(name, in_topic)(checks, view, name):
                if not any(violation.startswith(f"{kind}:") for violation in check(altered)):
                    raise Broken(f"the check {name} of the view {view.name} does not notice a planted violation: {kind}")
                count += 1
    return count


def in_repair(repair):
    yield "not reported", repair._replace(log="")
    yield "not reported", repair._replace(path=repair.path.with_stem("0"))
    yield "not repaired", repair._replace(present=bytes(sectors.SECTOR))


def prove_repairs(repairs):
    """The same for the repairs of bad sectors."""
    plants = [plant for repair in repairs for plant in in_repair(repair)]
    for kind, altered in plants:
        if not any(violation.startswith(f"{kind}:") for violation in sectors.violations(altered)):
            raise Broken(f"the check of bad sectors does not notice a planted violation: {kind}")
    return len(plants)
