"""Deletes and damages the objects of a topic while other faults go on."""

import random
import re

from tests.testbed import Broken, Cluster, tiered
from tests.faults.mixed_load import expect
from tests.tiered import objects

TOPIC = "harmed"
OBJECTS_PER_ROUND = 4


class Losses:
    """The topic keeps all records locally until `check`, so every object that is harmed before then must come back."""

    def __init__(self, site: tiered.Site, cluster: Cluster, rng: random.Random) -> None:
        self.bucket, self.cluster, self.rng, self.harmed = site.bucket, cluster, rng, 0
        self.lines: list[bytes] = []
        cluster.must("topic", "create", TOPIC, "-p", "1", "-r", "3", *tiered.TIERED)
        self.topic_id = cluster.json("topic", "describe", TOPIC)["topics"][0]["topic_id"]

    def write(self) -> None:
        """Needs a cluster without faults."""
        for _ in range(OBJECTS_PER_ROUND):
            lines = [b"harmed-%06d" % number for number in range(len(self.lines), len(self.lines) + 10)]
            self.cluster.must("produce", TOPIC, stdin=b"\n".join(lines) + b"\n")
            self.lines += lines
            tiered.wait_for(self.cluster, TOPIC, "remote_end")

    def harm(self, name: str, kind: str) -> None:
        if kind == "delete":
            objects.request(self.bucket, "DELETE", name)
            return
        contents = bytearray(objects.request(self.bucket, "GET", name))
        contents[20 if kind == "header" else -1] ^= self.rng.randrange(1, 256)
        objects.request(self.bucket, "PUT", name, bytes(contents))

    def harm_any(self) -> None:
        if names := objects.record_objects(self.bucket, self.topic_id):
            try:
                self.harm(self.rng.choice(names), self.rng.choice(("delete", "header", "block")))
                self.harmed += 1
            except Broken as error:
                # A sweep has just deleted this orphan.
                if ": 404 " not in str(error):
                    raise

    def read(self) -> tuple[int, list[bytes], str]:
        code, out, error = self.cluster.run("consume", TOPIC, "-e")
        return code, out.splitlines(), error

    def check(self) -> None:
        if not self.harmed:
            raise Broken("no object was harmed")
        self.cluster.must("topic", "alter", TOPIC, "--set", "local.retention.ms=1")
        tiered.wait_for(self.cluster, TOPIC, "local_start")
        expect("the records of the harmed objects", self.read(), (0, self.lines, ""))
        self.cluster.wait_until("all objects are intact", lambda: self.cluster.run("remote", "verify", TOPIC)[0] == 0, interval=1)

    def check_without_copies(self, cluster: Cluster) -> None:
        """A cluster that has only the bucket must name each harmed object, and serve all other records."""
        self.cluster = cluster
        tiered.recover(cluster, TOPIC)
        names = [name for name in objects.record_objects(self.bucket, self.topic_id) if b"harmed-" in objects.request(self.bucket, "GET", name)]
        harmed = dict(zip(names[::2], ("delete", "header", "block")))
        lost = {line for name in harmed for line in re.findall(rb"harmed-\d{6}", objects.request(self.bucket, "GET", name))}
        for name, kind in harmed.items():
            self.harm(name, kind)
        code, lines, error = self.read()
        expect("the exit code and the other records", (code, lines), (4, [line for line in self.lines if line not in lost]))
        for text in (error, cluster.run("remote", "verify", TOPIC)[2]):
            expect("the objects that are not named", [name for name in harmed if name not in text], [])
        cluster.wait_until("health names them", lambda: all(name.encode() in cluster.run("cluster", "health")[1] for name in harmed), interval=1)
