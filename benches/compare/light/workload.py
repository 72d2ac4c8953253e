"""One run of the light client."""

from contextlib import ExitStack

from benches.cloud.load import RECORD_BYTES, SUSTAINED_SHARE, UNBOUNDED_SECONDS, Period, fill, fill_journal
from benches.compare.light.system import Arguments
from benches.runner.deployment import Deployment
from benches.runner.row import Sample
from tests.testbed import Broken

# Far more than the tail that a shard reads by itself, and than a processor's caches.
REPLAY_BYTES = 256 << 20
LEAD_IN_SECONDS = 0.5


def replayed_topic(deployment: Deployment, batch_records: int) -> str:
    name = f"replayed-{batch_records}"
    if name not in deployment.light.topics:
        deployment.create_lasting_topic(name, 1)
        fill(deployment, name, REPLAY_BYTES, batch_records)
    return name


def written_topic(deployment: Deployment, partitions: int) -> str:
    known = set(deployment.light.topics)
    name = deployment.row_topic(partitions)
    if name not in known:
        # A broker may create files only at the first write.
        fill(deployment, name, partitions * RECORD_BYTES, records=1, width=partitions, window=1)
    return name


def observe(deployment: Deployment, topic: str, arguments: Arguments, seconds: float) -> tuple[dict[str, float], Sample]:
    """Returns the client's report, and the costs after the lead-in."""
    # One request can take seconds if it syncs many partitions. Those in flight must count, and must not disturb the next run.
    must_drain = "producers" in arguments and "rate" not in arguments
    with deployment.light.client(topic, arguments | {"seconds": UNBOUNDED_SECONDS if must_drain else seconds, "warm_up": LEAD_IN_SECONDS}) as client:
        assert client.stdout
        client.stdout.readline()
        period = Period(deployment).end(seconds)
        if must_drain:
            client.terminate()
        return deployment.light.report(client, 0), period.costs


def replay(batch_records: int, deployment: Deployment, seconds: float) -> Sample:
    topic = replayed_topic(deployment, batch_records)
    with deployment.measuring():
        report, costs = observe(deployment, topic, {"readers": 2}, seconds)
    rate = report["replayed_bytes"] / seconds
    return {"MB/s": rate / 1e6, "CPU": costs["broker cores"] * 1e6 / max(1, rate / 1024)} | costs


def write(partitions: int, arguments: Arguments, has_replay: bool, deployment: Deployment, seconds: float) -> Sample:
    fill_journal(deployment)
    replayed = replayed_topic(deployment, 16) if has_replay else None
    # Readers start at offset 0, and large batches would fill the disk. Other rows write on, as production does.
    needs_new_topic = "readers" in arguments or "records" in arguments
    topic = deployment.create_topic(partitions) if needs_new_topic else written_topic(deployment, partitions)
    with deployment.measuring(), ExitStack() as stack:
        if replayed:
            readers = stack.enter_context(deployment.light.client(replayed, {"readers": 4, "seconds": seconds, "warm_up": LEAD_IN_SECONDS}))
        report, costs = observe(deployment, topic, arguments, seconds)
        rate = report["delivered" if "readers" in arguments else "acknowledged"] / report["seconds"]
        if not rate:
            raise Broken(f"{deployment.light.label} completed no request in {seconds:g} s; raise --seconds")
        sample = {"records/s": rate, "p50": report["p50"] / 1000, "p99": report["p99"] / 1000}
        if replayed:
            sample["replay MB/s"] = deployment.light.report(readers, 0)["replayed_bytes"] / 1e6 / seconds
        else:
            sample["CPU"] = costs["broker cores"] * 1e6 / rate
    return sample | costs | {"sustained": report["acknowledged"] >= SUSTAINED_SHARE * arguments.get("rate", 0) * seconds}
