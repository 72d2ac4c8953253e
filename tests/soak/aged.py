"""An aged broker: many replicas with ten segments each are replayed, killed and reopened, with fewer descriptors than segments.
Then no cost may have grown faster than the number of replicas, compared with a broker of a tenth of the size.

usage: aged CAUDAL [REPLICAS]
"""

import itertools
import os
import sys
from contextlib import closing
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.testbed import Broken, Broker

SEGMENTS_PER_REPLICA = 10
# The control partition and the partitions of __groups.
INTERNAL_REPLICAS = 17
# The limits of docs/reference/sizing.md.
IDLE_BYTES_PER_REPLICA = 100_000
CRASH_BYTES_PER_REPLICA = 128 * 1024
# The broker's own descriptors for the file cache, and for files that are being closed.
FILES_BESIDE_REPLICAS = 128 + 32
# How much faster than the replicas a cost may grow. CPU time varies between runs; a quadratic cost would have a factor of 10.
SLACK = {"CPU ms of the replay": 3.0, "CPU ms of a start after a crash": 3.0}
DEFAULT_SLACK = 1.25


def require(holds: bool, failure: str) -> None:
    if not holds:
        raise Broken(failure)


def counter(broker: Broker, file: str, name: str) -> int:
    lines = Path(f"/proc/{broker.process.pid}/{file}").read_text().splitlines()
    return next(int(line.split()[1]) for line in lines if line.startswith(f"{name}:"))


def memory_bytes(broker: Broker) -> int:
    """The heap and the page tables."""
    return 1024 * (counter(broker, "status", "RssAnon") + counter(broker, "status", "VmPTE"))


def mapped_segments(broker: Broker) -> int:
    maps = Path(f"/proc/{broker.process.pid}/maps").read_text().splitlines()
    return sum(line.endswith(".log") for line in maps)


def descriptors(broker: Broker) -> int:
    return len(os.listdir(f"/proc/{broker.process.pid}/fd"))


def fill(broker: Broker, replicas: int) -> None:
    """Gives each partition one sealed segment after another, with one record each."""
    broker.must("topic", "create", "aged", "-p", str(replicas))
    ages = itertools.cycle([1, 2])
    for segment in range(1, SEGMENTS_PER_REPLICA + 1):
        records = "".join(f"{partition} {segment:01000}\n" for partition in range(replicas))
        broker.must("produce", "aged", "-f", r"%p %v\n", stdin=records.encode())

        def have_rolled(expected: int = segment * replicas) -> bool:
            # Any change of the settings makes the broker look at the age of the segments.
            broker.must("topic", "alter", "aged", "--set", f"segment.ms={next(ages)}")
            return sum(1 for _ in Path(broker.data).glob("topics/*/*/*/*.idx")) >= expected

        broker.wait_until(f"segment {segment} of every partition is sealed", have_rolled, interval=2)


def replay(broker: Broker, replicas: int) -> None:
    found = broker.must("consume", "aged", "-e", "-f", r"%p %o %v\n").splitlines()
    expected = [
        f"{partition} {offset} {offset + 1:01000}".encode()
        for partition in range(replicas)
        for offset in range(SEGMENTS_PER_REPLICA)
    ]
    require(sorted(found) == sorted(expected), f"{len(found)} records were read, and differ from the {len(expected)} written")


def measure(binary: str, replicas: int) -> dict[str, int]:
    logs = replicas + INTERNAL_REPLICAS
    # The lowest limit with which the broker accepts these replicas.
    wrap = ["sh", "-c", f'ulimit -n {512 + 2 * logs} && exec "$0" "$@"']
    with TemporaryDirectory() as directory, closing(Broker(binary, f"{directory}/data", f"{directory}/log", wrap)) as broker:
        broker.settings += ["shards=2", "scrub.bytes_per_second=1MiB"]
        broker.patience = 900
        broker.start()
        empty_bytes = memory_bytes(broker)
        fill(broker, replicas)

        cpu_seconds = broker.cpu_seconds()
        replay(broker, replicas)
        costs = {"CPU ms of the replay": round(1000 * (broker.cpu_seconds() - cpu_seconds))}
        costs["descriptors after the replay"] = descriptors(broker)
        mapped = costs["mapped segments after the replay"] = mapped_segments(broker)
        require(mapped <= logs + FILES_BESIDE_REPLICAS, f"{mapped} segments are mapped")
        broker.wait_until("only the active segments are mapped", lambda: mapped_segments(broker) == logs, interval=1)
        idle_bytes = costs["bytes of idle memory"] = memory_bytes(broker)

        broker.kill()
        broker.start()
        costs["CPU ms of a start after a crash"] = round(1000 * broker.cpu_seconds())
        costs["reads of a start after a crash"] = counter(broker, "io", "syscr")
        after_crash = costs["bytes read after a crash"] = counter(broker, "io", "rchar")
        replay(broker, replicas)
        broker.stop()
        broker.start()
        after_stop = costs["bytes read after a graceful shutdown"] = counter(broker, "io", "rchar")
        broker.stop()

        log = Path(broker.log).read_text()
        print(f"{replicas} replicas: {(idle_bytes - empty_bytes) // replicas} bytes each when idle; {costs}", flush=True)
        print(f"{log.count('recovering logs: ')} reports of progress", flush=True)
        require("ran out of file descriptors" not in log, "the broker ran out of file descriptors")
    # With few replicas, the memory that the load has left in the allocator outweighs theirs.
    idle_max = empty_bytes + (16 << 20) + replicas * IDLE_BYTES_PER_REPLICA
    require(idle_bytes <= idle_max, f"the idle broker has {idle_bytes} bytes of memory")
    crash_max = after_stop + (64 << 20) + replicas * CRASH_BYTES_PER_REPLICA
    require(after_crash <= crash_max, f"a start read {after_crash} bytes after a crash, and {after_stop} otherwise")
    return costs


def main(binary: str, replicas: str = "2000") -> None:
    small = measure(binary, int(replicas) // 10)
    large = measure(binary, int(replicas))
    for name, cost in large.items():
        require(cost <= 10 * SLACK.get(name, DEFAULT_SLACK) * small[name], f"{name}: {small[name]} grew to {cost}")
    print("no cost grows faster than the replicas")


if __name__ == "__main__":
    main(*sys.argv[1:])
