"""What a broker must survive on every platform. As a script, it runs against a new broker in the working directory."""

import os
import subprocess
import threading
from collections.abc import Callable
from contextlib import closing, suppress
from pathlib import Path

from tests.testbed import PATIENCE, Broker, Door

BINARY = os.environ["CAUDAL_BIN"]
# Acknowledged before a fault, and again after it. They fill more than one segment.
RECORDS = 300
# The records that may wait for their acknowledgement.
WINDOW = 50


def run(*command: str | Path, code: int = 0, stdin: str = "") -> str:
    """The output of a command that must exit with `code`."""
    done = subprocess.run(command, input=stdin, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=PATIENCE)
    assert done.returncode == code, f"{command}: exit code {done.returncode}: {done.stdout}"
    return done.stdout


def record(number: int) -> bytes:
    """About 5 kB, and no multiple of a page."""
    return b"%06d," % number * 701 + b"\n"


def create_topic(brokers: Door, replicas: int = 1) -> None:
    brokers.must("topic", "create", "orders", "-p", "1", "-r", str(replicas), "-c", "segment.bytes=1MiB", "--timeout=2m")


def check_records(brokers: Door, count: int) -> None:
    stored = brokers.must("consume", "orders", "-e", "--timeout=2m").splitlines(keepends=True)
    assert len(stored) == count, f"{len(stored)} records are stored, and {count} were acknowledged"
    for number, one in enumerate(stored):
        assert one == record(number), f"record {number} differs"


def produce_through(brokers: Door, fault: Callable[[], None], first: int = 0) -> int:
    """Calls `fault` while a producer writes. The topic must then have each record once. Returns the number of its records."""
    end = first + 2 * RECORDS
    window = threading.Semaphore(WINDOW)
    command = ["produce", "orders", "--compression=none", "--print", r"%o\n", "--timeout=2m"]
    producer = brokers.caudal(*command, stdin=subprocess.PIPE, stdout=subprocess.PIPE)

    def write() -> None:
        assert producer.stdin
        with suppress(BrokenPipeError), producer.stdin:
            for number in range(first, end):
                window.acquire()
                producer.stdin.write(record(number))
                producer.stdin.flush()

    threading.Thread(target=write, daemon=True).start()
    try:
        assert producer.stdout
        for offset in range(first, end):
            # The producer's delivery timeout bounds this read.
            assert producer.stdout.readline() == b"%d\n" % offset, f"record {offset} was not acknowledged\n{brokers.tail()}"
            window.release()
            if offset == first + RECORDS:
                fault()
        assert producer.wait(PATIENCE) == 0
    finally:
        producer.kill()
    check_records(brokers, end)
    return end


def kill_under_load(broker: Broker, first: int = 0) -> int:
    def restart() -> None:
        broker.kill()
        broker.start()

    return produce_through(broker, restart, first)


def main() -> None:
    with closing(Broker(BINARY, "data", "broker.log", settings=["shards=2"])) as broker:
        broker.start()
        for shards in (1, 2):
            error = run(BINARY, "serve", "--data-dir=second", f"--set=shards={shards}", code=1)
            assert "(grpc.listen): Address already in use" in error, error
        create_topic(broker)
        kill_under_load(broker)
        broker.stop()


if __name__ == "__main__":
    main()
