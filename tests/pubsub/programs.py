"""Runs the drivers: one thin program for each client library, started as `DRIVER NAME ENDPOINT`.

A driver uses PUBSUB_EMULATOR_HOST if it is set, and otherwise TLS and GOOGLE_APPLICATION_CREDENTIALS. It reads commands from its
standard input, and writes events, each preceded by its name:

    topic TOPIC                        created TOPIC
    subscription SUBSCRIPTION TOPIC    created SUBSCRIPTION     (with the guarantees in its name: see history.py)
    publish TOPIC KEY DATA             published TOPIC ID DATA  (the attribute "copy" repeats the data)
    subscribe SUBSCRIPTION             ack|nack SUBSCRIPTION ID KEY DATA COPY, before it does so
                                       confirmed SUBSCRIPTION ID, when an acknowledgement has succeeded
                                       held SUBSCRIPTION ID, before ack or nack, if the library received it half a lease ago
    any command                        failed TOPIC|SUBSCRIPTION ERROR, also when a subscriber stops

All drivers append to one file with one write per event, so the file has the events in the order in which they happened.
"""

import os
import subprocess
import sys
import time
from pathlib import Path

from tests.testbed import lifeline, wait_until
from tests.pubsub.history import History, data_of

HERE = Path(__file__).parent
COMMANDS = {
    "python": [sys.executable, HERE / "driver.py"],
    "go": ["go-driver"],
    "java": ["java", "Driver"],
    "node": ["node", HERE / "driver.js"],
}
KEYS_PER_DRIVER = 10


class Driver:
    def __init__(self, name, process):
        self.name, self.process, self.sent = name, process, 0

    def send(self, *words):
        print(*words, file=self.process.stdin, flush=True)

    def publish(self, topic, count):
        """Publishes the next messages of this driver's own keys."""
        for position in range(self.sent, self.sent + count):
            key = f"{self.name}-{position % KEYS_PER_DRIVER}"
            self.send("publish", topic, key, data_of(key, position // KEYS_PER_DRIVER + 1))
        self.sent += count


class Drivers:
    def __init__(self, client, directory):
        self.client, self.all, self.history = client, [], History()
        self.events, self.errors, self.position = directory / "events", directory / "drivers.log", 0

    def __enter__(self):
        return self

    def __exit__(self, failure, *_):
        for driver in self.all:
            driver.process.kill()
            driver.process.wait()
        if failure and self.all:
            print(self.errors.read_text(errors="replace")[-4000:], *sorted(self.history.counts.items()), sep="\n")

    def start(self, broker, credentials=None):
        """`credentials` are environment variables. Without them, the driver gets the emulator setting."""
        name = f"{self.client}{len(self.all) + 1}"
        environment = {**os.environ, **(credentials or {"PUBSUB_EMULATOR_HOST": broker.address})}
        with open(self.events, "a") as events, open(self.errors, "a") as errors:
            streams = dict(stdin=subprocess.PIPE, stdout=events, stderr=errors, text=True)
            process = subprocess.Popen([*COMMANDS[self.client], name, broker.address], env=environment, preexec_fn=lifeline.tie, **streams)
        self.all.append(Driver(name, process))
        return self.all[-1]

    def read(self):
        """Adds the new events to the history, and returns it."""
        with open(self.events, "rb") as events:
            events.seek(self.position)
            for line in events.read().split(b"\n")[:-1]:
                self.position += len(line) + 1
                self.history.add(line.decode())
        return self.history

    def check(self):
        self.read()
        assert not self.history.violations, self.history.violations[:10]
        assert not self.history.failures, self.history.failures[:10]
        for driver in self.all:
            assert driver.process.poll() is None, f"{driver.name} exited with {driver.process.returncode}"

    def wait(self, what, condition, meanwhile=lambda: None):
        def probe():
            self.check()
            meanwhile()
            return condition()

        began = time.monotonic()
        wait_until(what, probe)
        print(f"{time.monotonic() - began:5.1f} s until {what}")
