"""The flights are uploaded, all brokers are lost, and Kafka's Java consumer reads every flight from a new cluster.

usage: flights CAUDAL FLIGHTS_CSV_ZIP
"""

import itertools
import subprocess
import sys
import threading
import zipfile
from contextlib import closing

from examples.flights.producer import TOPIC, Producer
from examples.flights.verdict import PARTITIONS, check, compare
from tests.testbed import PATIENCE, lifeline, tiered
from tests.faults import kafka_clients


def consume(command: list[str], count: int) -> list[bytes]:
    """Returns partition, offset and value of the first `count` records, or of fewer after a timeout."""
    with subprocess.Popen(command, stdout=subprocess.PIPE, preexec_fn=lifeline.tie) as consumer:
        assert consumer.stdout
        timeout = threading.Timer(PATIENCE, consumer.kill)
        timeout.start()
        try:
            records = (b"\t".join(line.split(b"\t")[2:5]) for line in consumer.stdout if line.startswith(b"handle"))
            return list(itertools.islice(records, count))
        finally:
            timeout.cancel()
            consumer.kill()


def main() -> None:
    binary, archive = sys.argv[1:]
    java = kafka_clients.fetched()["java"]
    with zipfile.ZipFile(archive) as files:
        lines = files.read("flights.csv").splitlines()[1:]
    check("336776 flights in the file", len(lines) == 336_776)
    with tiered.open_site(binary) as site:
        old = site.start(3)
        old.must("topic", "create", TOPIC, "-p", str(PARTITIONS), "-r", "3", *tiered.MINIMAL_LOCAL_RETENTION)
        with closing(Producer(old, lines, {})) as producer:
            producer.wait_for_the_end()
        tiered.wait_for(old, TOPIC, "local_start")
        tiered.destroy(old)
        new = site.start(3)
        tiered.recover(new, TOPIC)
        compare(lines, producer.acked, consume([*java, "consume", new.addresses("kafka"), TOPIC, "readers", "1", "consumer"], len(lines)))
        check("the new brokers copied no flights", sum(it["bytes"] for it in tiered.partitions(new, TOPIC)) < 1 << 20)


if __name__ == "__main__":
    lifeline.main(main)
