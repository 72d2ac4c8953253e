"""The workloads of real clients on their default settings: Kafka's Java producer, and the SDK in `caudal bench`."""

from benches.cloud.load import RECORD_BYTES, Period
from benches.compare.loads import Report
from benches.runner.deployment import Deployment
from benches.runner.row import Sample

# Unacknowledged records of the application, far more than the producer has in flight. Without a bound, a slow broker would take half
# a minute to drain the producer's buffer.
JAVA_WINDOW = 1000


def java(one_in_flight: bool, deployment: Deployment, seconds: float) -> Sample:
    order = "one-in-flight" if one_in_flight else f"pipelined window={JAVA_WINDOW}"
    with deployment.java_topic() as client, deployment.measuring():
        period = Period(deployment)
        report = client.ask(f"{order} size={RECORD_BYTES} ms={seconds * 1000:.0f}")
        period.end()
    return period.costs | metrics(report, one_in_flight)


def sdk(one_in_flight: bool, deployment: Deployment, seconds: float) -> Sample:
    caudal = deployment.caudal
    topic = deployment.name_topic()
    caudal.cluster.must("topic", "create", topic, "-p", "1", "-r", str(len(caudal.ports)), *caudal.flags)
    arguments = ["--topic", topic, "--size", str(RECORD_BYTES), "--duration", f"{seconds * 1000:.0f}ms", "--no-verify", *caudal.flags]
    if one_in_flight:
        arguments += ["--in-flight", "1"]
    with deployment.measuring():
        period = Period(deployment)
        report: Report = caudal.cluster.json("bench", "produce", *arguments)
        period.end()
    return period.costs | metrics(report, one_in_flight)


def metrics(report: Report, one_in_flight: bool) -> Sample:
    """At full speed, latency would only measure the producer's buffer."""
    latencies = {name: report["latency_us"][name] / 1000 for name in ("p50", "p99") if one_in_flight}
    return {"MB/s": report["records"] * RECORD_BYTES / 1e6 / report["seconds"]} | latencies
