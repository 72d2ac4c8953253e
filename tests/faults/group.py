"""Members of a group as processes, the sheet that they all write to, and what their coordinator says.

The sheet is part of a history as `tests/harness/history_text.rs` has it.
"""

import json
import os
import random
import signal
import subprocess
import tempfile
import time

from tests.testbed import PATIENCE, Broken
from tests.faults import clients

GROUP = "sharers"
MEMBERS, PARTITIONS = 8, 24
INTERRUPTED = 130


class Sheet:
    """The file that all members write to. The kernel appends one write after the other, each as a whole, so that it holds
    what they did in its true order. Only a killed member may leave half a line: each begins on a new one, and has an end
    that can be seen."""

    BEGIN, END = "\n", "\t.\n"

    def __init__(self, path):
        self.path, self.file = path, open(path, "ab", buffering=0)

    def say(self, *fields):
        self.file.write((self.BEGIN + "\t".join(str(field) for field in fields) + self.END).encode())

    def wait_for_a_record_of(self, member):
        """Until the member handles one more record, so that it has a partition which another one can take over."""
        until, written = time.monotonic() + PATIENCE, b""
        with open(self.path, "rb") as sheet:
            sheet.seek(0, os.SEEK_END)
            while b"\nhandle\t%d\t" % member.number not in written:
                if time.monotonic() > until:
                    raise Broken(f"member {member.number} handles no record:\n{member.tail()}")
                time.sleep(0.01)
                written += sheet.read()

    def add_to(self, history):
        end = self.END.encode()
        with open(self.path, "rb") as lines:
            for line in lines:
                if line.endswith(end):
                    history.add(line.removesuffix(end) + b"\n")


class Member:
    """`caudal consume` in the group."""

    numbers, ends_with = 0, INTERRUPTED

    def __init__(self, cluster, sheet):
        Member.numbers += 1
        self.number, self.sheet = Member.numbers, sheet
        self.errors = tempfile.TemporaryFile()
        line = f"{sheet.BEGIN}handle\t{self.number}\t%p\t%o\t%v{sheet.END}"
        self.child = self.spawn(cluster, line, stdin=subprocess.DEVNULL, stdout=sheet.file, stderr=self.errors)

    def spawn(self, cluster, line, **more):
        return cluster.caudal("-v", "consume", clients.TOPIC, "-g", GROUP, "-f", line, **more)

    def kill(self):
        self.sheet.say("doubt", self.number)
        self.close()

    def stand_still(self):
        """For longer than its session."""
        self.sheet.say("doubt", self.number)
        self.child.send_signal(signal.SIGSTOP)

    def go_on(self):
        self.child.send_signal(signal.SIGCONT)

    def is_well(self):
        self.sheet.say("trust", self.number)

    def wait_for_the_end(self):
        """After it was told to go it commits what it has handled, and says goodbye."""
        code = self.child.wait(PATIENCE)
        if code != self.ends_with:
            raise Broken(f"member {self.number} was told to go and ended with {code}:\n{self.tail()}")

    def close(self):
        self.child.kill()
        self.child.wait()

    def tail(self):
        self.errors.seek(0)
        return "".join(line.decode(errors="replace") for line in self.errors.readlines()[-15:])


class Group:
    """All members, and what the coordinator says of them."""

    def __init__(self, cluster, sheet, size=MEMBERS, partitions=PARTITIONS):
        self.cluster, self.sheet, self.members = cluster, sheet, []
        self.size, self.partitions = size, partitions
        self.fill()

    def fill(self):
        while len(self.members) < self.size:
            self.members.append(self.begin())

    def begin(self):
        return Member(self.cluster, self.sheet)

    def take_some(self, counts):
        """Members that are in the group no more, as far as this script goes."""
        random.shuffle(self.members)
        count = random.choice(counts)
        some, self.members = self.members[:count], self.members[count:]
        return some

    def describe(self):
        """`None` where not everything is known. What is committed is written down."""
        code, out, _ = self.cluster.run("group", "describe", GROUP, "--output", "json")
        if code != 0:
            return None
        group = json.loads(out)["groups"][0]
        for one in group["partitions"]:
            if one["committed"] is not None:
                self.sheet.say("committed", one["partition"], one["committed"])
        return group

    def wait_until(self, what, holds):
        until = time.monotonic() + PATIENCE
        while True:
            group = self.describe()
            if group and holds(group):
                return
            if time.monotonic() > until:
                said = "".join(f"member {member.number}:\n{member.tail()}" for member in self.members)
                raise Broken(f"{what}: not within {PATIENCE} s:\n{group}\n{said}{self.cluster.tail()}")
            time.sleep(0.2)

    def wait_until_gone(self, count):
        """Until so many have been silent for their whole session."""
        self.wait_until(f"{count} members are gone", lambda group: len(group["members"]) == self.size - count)

    def wait_until_well(self):
        """Until all are in it, each partition is somebody's, and what there is by now is handled and committed."""
        ends = {}

        def is_well(group):
            partitions = group["partitions"]
            for one in partitions:
                ends.setdefault(one["partition"], one["high_watermark"])
            handled = all(one["member"] and (one["committed"] or 0) >= ends[one["partition"]] for one in partitions)
            return handled and len(partitions) == self.partitions and len(group["members"]) == self.size

        self.wait_until("the group is well", is_well)

    def finish(self, history, _count):
        """Everything there is gets handled, and all stop in order."""
        self.wait_until_well()
        stop(self.members)
        group = self.describe()
        if group is None or group["members"] or group["lag_records"] != 0:
            raise Broken(f"all members stopped in order, and this is left: {group}")
        self.sheet.add_to(history)

    def close(self):
        for member in self.members:
            member.close()


def stop(members):
    for member in members:
        member.child.terminate()
    for member in members:
        member.wait_for_the_end()
