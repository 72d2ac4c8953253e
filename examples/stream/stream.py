"""Apache Flink counts the flights of each day and airport while they are written, and while brokers die.

usage: python3 -m examples.stream.stream CAUDAL FLIGHTS_CSV_ZIP FOLDER JAVA_COMMAND...      run.sh gets them all

`caudal produce` writes the flights in the order of their days; `Departures.java` reads them by Flink's Kafka connector, sums them
up by windows of a day, and writes the sums to another topic. The broker that leads a partition of the flights is killed twice. What
the job wrote must be what the file says.
"""

import subprocess
import sys
import threading
import zipfile
from collections import Counter
from contextlib import closing

from examples.flights.producer import TOPIC, Producer
from examples.flights.three import PER_SECOND, WATCHED, kill, wait_until_well
from examples.flights.verdict import PARTITIONS, check, run_example
from tests.testbed import Broken, in_folder

DAYS = "departures"
JOB_SECONDS = 300  # for each step of the job
YEAR, MONTH, DAY, ORIGIN, MILES = 0, 1, 2, 12, 15  # columns
LATER = ",".join(["2014", "1", "1", *["NA"] * 9, "JFK", "LAX", "NA", "0", *["NA"] * 3])


def day(line):
    year, month, day, _ = line.split(b",", 3)
    return int(year), int(month), int(day)


def totals(lines):
    """What the job is to write."""
    flights, miles = Counter(), Counter()
    for line in lines:
        fields = line.split(b",")
        key = "{:04}-{:02}-{:02} {}".format(*map(int, fields[:3]), fields[ORIGIN].decode())
        flights[key] += 1
        miles[key] += int(fields[MILES])
    return {key: f"{flights[key]} {miles[key]}" for key in flights}


def written(cluster):
    """What the job has written, by day and airport: each line, however often it is there."""
    found = {}
    for line in cluster.must("consume", DAYS, "-o", "start", "-e", "-f", r"%v\n").decode().splitlines():
        date, origin, sums = line.split(" ", 2)
        found.setdefault(f"{date} {origin}", set()).add(sums)
    return found


def end_last_day(cluster):
    """Flink works out a day when it has seen a later one in every partition."""
    child = cluster.caudal("produce", TOPIC, "-f", r"%p\t%v\n", stdin=subprocess.PIPE)
    child.communicate("".join(f"{partition}\t{LATER}\n" for partition in range(PARTITIONS)).encode())
    if child.returncode != 0:
        raise Broken(f"caudal produce ended with {child.returncode}")


def journey(cluster, lines, folder, java):
    cluster.start()
    cluster.must("topic", "create", TOPIC, "-p", str(PARTITIONS), "-r", "3")
    cluster.must("topic", "create", DAYS, "-p", "3", "-r", "3")
    command = [*java, "Departures", cluster.addresses("kafka"), TOPIC, DAYS, f"{folder}/checkpoints"]
    with open(f"{folder}/job.log", "w") as log:
        job = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
    # The producer holds flights back until each kill, so that a slow job still has some to read after it.
    gates = {len(lines) * eighths // 8: threading.Event() for eighths in (3, 6)}
    producer = Producer(cluster, lines, gates, PER_SECOND // 3)
    try:
        for position, gate in gates.items():
            producer.wait_for(position - len(lines) // 8)
            cluster.wait_until("the job writes", lambda: job.poll() is not None or written(cluster))
            broker = cluster.leader(TOPIC, WATCHED)
            kill(broker, producer, lines, f"node {broker.node}, which leads a partition that the job reads")
            seen = len(written(cluster))
            gate.set()
            cluster.wait_until("the job goes on", lambda seen=seen: job.poll() is not None or len(written(cluster)) > seen)
            check("the job goes on without it", job.poll() is None)
            broker.start()
            wait_until_well(cluster)
        producer.wait_for_the_end()
        end_last_day(cluster)
        wanted = totals(lines)
        cluster.wait_until("every day is written", lambda: job.poll() is not None or len(written(cluster)) >= len(wanted))
        check("the job is still running", job.poll() is None)
        found = written(cluster)
        check(f"{len(wanted)} sums, of 365 days and 3 airports", found.keys() == wanted.keys())
        check(f"{len(lines)} flights in them, and every sum is right", found == {key: {sums} for key, sums in wanted.items()})
    except BaseException:
        with open(f"{folder}/job.log") as log:
            sys.stderr.write("".join(log.readlines()[-60:]))
        raise
    finally:
        job.kill()
        job.wait()
        producer.close()


def main():
    binary, archive, folder, *java = sys.argv[1:]
    with zipfile.ZipFile(archive) as z:
        lines = sorted(z.read("flights.csv").splitlines()[1:], key=day)
    if not lines:
        raise Broken("no flights in the file")
    with closing(in_folder(binary, folder, 3, listeners=["kafka"])) as cluster:
        cluster.patience = JOB_SECONDS
        journey(cluster, lines, folder, java)


if __name__ == "__main__":
    run_example(main)
