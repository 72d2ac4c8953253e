"""Older clients produce, consume in a group, and read across a gap in the offsets.

usage: python3 -m tests.kafka.older.check CAUDAL DIRECTORY [CLIENT...]

run.sh builds the clients in DIRECTORY. Each is a program with two commands:

    produce ADDRESS TOPIC CODEC VALUE...
    consume ADDRESS TOPIC LAST    prints each value up to LAST, as a member of the group TOPIC, and commits

sarama also has `transact ADDRESS TOPIC VALUE...`, which commits one transaction.
"""

import contextlib
import os
import re
import subprocess
import sys
import tempfile
import threading
import time
import urllib.request
from pathlib import Path

from tests.testbed import PATIENCE, Broken, Broker, free_ports, lifeline


def programs(directory):
    return {
        "sarama": [f"{directory}/go-client", "sarama"],
        "kafka-go": [f"{directory}/go-client", "kafka-go"],
        "kafka-python": [sys.executable, Path(__file__).with_name("client.py")],
        "java": ["java", "-XX:TieredStopAtLevel=1", "-cp", f"{directory}/java:{directory}/java/*", "Client"],
    }


class Client:
    def __init__(self, program, address):
        self.program, self.address = program, address

    @contextlib.contextmanager
    def running(self, command, *arguments):
        """The client must exit successfully, and print nothing more, after the block."""
        with tempfile.TemporaryFile("w+") as errors:
            pipes = dict(stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=errors, text=True)
            process = subprocess.Popen([*self.program, command, self.address, *arguments], preexec_fn=lifeline.tie, **pipes)
            deadline = threading.Timer(PATIENCE, process.kill)
            deadline.start()
            try:
                yield process
                expect(process, [""])
                if process.wait():
                    raise Broken(f"{command} exited with code {process.returncode}")
            except Broken as failure:
                errors.seek(0)
                raise Broken(f"{failure}\n{errors.read()[-600:]}".strip()) from None
            finally:
                deadline.cancel()
                process.kill()
                process.wait()

    def produce(self, topic, codec, values):
        with self.running("produce", topic, codec, *values):
            pass

    def consume(self, topic, values):
        with self.running("consume", topic, values[-1]) as process:
            expect(process, values)


def expect(process, values):
    for value in values:
        if (line := process.stdout.readline().strip()) != value:
            raise Broken(f"expected {value or 'the end'}, got {line or 'the end'}")


def round_trip(broker, client):
    """The second member of the group continues where the first one has committed."""
    broker.must("topic", "create", "t", "-p", "1")
    for codec in ("none", "gzip"):
        values = [f"{codec}-{number}" for number in range(50)]
        client.produce("t", codec, values)
        client.consume("t", values)


def gap(broker, client):
    """A memory topic skips offsets after a power failure. The consumer reaches the gap before a record follows it."""
    broker.must("topic", "create", "gap", "-p", "1", "--config", "durability=memory")
    broker.must("produce", "gap", stdin=b"a\nb\nc\n")
    simulate_power_failure(broker)
    read_across_gap(broker, client, "gap")
    offsets = broker.must("consume", "gap", "-o", "start", "-e", "-f", r"%o\n").split()
    if int(offsets[-1]) < 1_000_000:
        raise Broken(f"the topic has no gap: its offsets are {offsets}")
    broker.must("produce", "gap", stdin=b"e\n")
    client.consume("gap", "e")


def restored_end(broker, client):
    """The original ended with a commit marker. The restored topic has no transactions, and a gap in its place."""
    broker.must("topic", "create", "restored", "-p", "1")
    with Client(programs(sys.argv[2])["sarama"], client.address).running("transact", "restored", *"abc"):
        pass
    broker.wait_until("the marker is written", lambda: broker.must("consume", "restored", "-o", "start", "-e"))
    backup = f"{broker.data}-backup"
    broker.must("backup", "create", backup)
    broker.must("topic", "delete", "restored", "--yes")
    broker.must("backup", "restore", backup, "--topic", "restored")
    read_across_gap(broker, client, "restored")


def read_across_gap(broker, client, topic):
    with client.running("consume", topic, "d") as process:
        expect(process, "abc")
        # One fetch may be under way; the next is at the gap, and the third shows what the client made of the response.
        enough = fetches(broker) + 3
        while fetches(broker) < enough and process.poll() is None:
            time.sleep(0.05)
        broker.must("produce", topic, stdin=b"d\n")
        expect(process, "d")


def simulate_power_failure(broker):
    """The broker finds its file in /dev/shm missing, as after a reboot."""
    process = Path(f"/proc/{broker.process.pid}")
    opened = [process.joinpath("maps").read_text()]
    for descriptor in process.joinpath("fd").iterdir():
        with contextlib.suppress(FileNotFoundError):
            opened.append(os.readlink(descriptor))
    broker.kill()
    for file in set(re.findall(r"/dev/shm/caudal-[0-9a-f]+", "\n".join(opened))):
        os.remove(file)
    broker.start()


def fetches(broker):
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(f"http://{broker.window}/metrics") as page:
        return sum(map(int, re.findall(r'^caudal_kafka_\w+_count\{[^}]*"Fetch"[^}]*\} (\d+)', page.read().decode(), re.MULTILINE)))


def run(check, binary, program):
    with tempfile.TemporaryDirectory(prefix="caudal-older-") as directory:
        address = f"127.0.0.1:{free_ports(1)[0]}"
        settings = [*(f"{listener}.listen=127.0.0.1:0" for listener in Broker.LISTENERS), f"kafka.listen={address}"]
        with contextlib.closing(Broker(binary, f"{directory}/data", f"{directory}/log", (), settings)) as broker:
            broker.start()
            try:
                check(broker, Client(program, address))
            finally:
                broker.stop()


def main():
    binary, directory, *names = sys.argv[1:]
    failed = False
    for name in names or programs(directory):
        for check in (round_trip, gap, restored_end):
            try:
                run(check, binary, programs(directory)[name])
                print(f"{name}, {check.__name__}: ok", flush=True)
            except Broken as failure:
                print(f"{name}, {check.__name__}: FAILED: {failure}", flush=True)
                failed = True
    sys.exit(failed)


lifeline.main(main)
