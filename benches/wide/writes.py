"""Callers that each wait for the response to a write before they send the next."""

from benches.figures.measurements.brokers import Cluster
from tests.testbed import Broker

from .lab import Flags, Lab, Sample, expect, pids
from .orders import ORDER
from .servers import file_with, stored

NAMES = {"grpc": "Publish", "http": "POST", "kafka": "Kafka's Produce"}


def write_flags(lab: Lab, protocol: str, topic: str, per_call: int, value: bytes = ORDER) -> Flags:
    if protocol != "http":
        return {"load": "publish", "protocol": protocol, "topic": topic, "per_call": per_call, "value": file_with(lab, value)}

    body = value if per_call == 1 else b"[%s]" % b",".join([value] * per_call)
    return {"load": "request", "path": f"/v1/topics/{topic}/records", "marker": '"offset"', "per_call": per_call, "value": file_with(lab, body)}


def checked_writes(lab: Lab, cluster: Cluster, topic: str, flags: Flags, leader: Broker | None = None) -> Sample:
    """The topic must grow by the records that were acknowledged. Only the leader knows that at once."""
    before = stored(leader or cluster, topic)
    sample = lab.calls(pids(cluster), flags)
    expect("stored records", stored(leader or cluster, topic) - before, sample.count)
    return sample


def address(broker: Broker, protocol: str) -> str:
    return broker.ready["kafka" if protocol == "kafka" else "grpc"]
