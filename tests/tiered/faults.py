"""Kills, pauses and bucket outages lose no record and leave no orphan. usage: faults CAUDAL [FAULTS] [SEED]

Three brokers upload to MinIO, and keep almost nothing locally. librdkafka writes transactions to four partitions, and the CLI plain
records to two more, of which one is trimmed and the other is read from its start again and again. The seed fixes the faults, but
not their timing. The objects of a second topic are deleted and damaged (losses.py).
At the end, the checks must notice a planted orphan and a deleted object.
"""

import itertools
import random
import shutil
import signal
import sys
import threading
import time
from collections import Counter
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

from tests.testbed import PATIENCE, Broken, lifeline, tiered, wait_until
from tests.testbed.environment import default_seed
from tests.testbed.gateway import State
from tests.faults import clients, kafka_clients, mixed_load, transaction_check, transaction_load
from tests.faults.clients import RECORD, TOPIC
from tests.tiered import objects
from tests.tiered.losses import Losses

PLAIN, TRIMMED = transaction_load.PARTITIONS, transaction_load.PARTITIONS + 1
OUTAGES: tuple[State, ...] = ("closed", "hanging", "hanging", "lossy")
SETTINGS = ("shards=1", "poll_us=0")
# After this many faults, producers and uploads must make progress.
ROUND = 20


class SlowWriter(transaction_load.Writer):
    def _call(self, *words: object) -> bool:
        time.sleep(0.05)
        return bool(transaction_load.Writer._call(self, *words))


class SlowLoad(transaction_load.Load):
    def start(self, client: str, name: str | None = None) -> SlowWriter:
        return SlowWriter(self, client, name or f"{client}-{next(self.names)}")


def surplus(names: Iterable[str]) -> int:
    """How many objects share their partition and number with another one."""
    numbers = [found.groups()[:3] for found in map(objects.RECORDS.search, names) if found]
    return len(numbers) - len(set(numbers))


class Run:
    def __init__(self, site: tiered.Site, python: str, seed: int) -> None:
        self.site, self.rng, self.cluster = site, random.Random(seed), site.start(3, *SETTINGS)
        self.log_start, self.stopping = 0, threading.Event()
        clients.create_topic(self.cluster, TRIMMED + 1, *tiered.MINIMAL_LOCAL_RETENTION)
        self.topic_id = self.cluster.json("topic", "describe", TOPIC)["topics"][0]["topic_id"]
        self.losses = Losses(site, self.cluster, random.Random(seed))
        self.history = clients.History(site.directory / "history")
        self.producer = clients.Producer(self.cluster, self.history, [PLAIN, TRIMMED], per_second=100, timeout="60s")
        site.stack.callback(self.producer.kill)
        command = [python, "-B", mixed_load.DRIVER, "librdkafka", self.cluster.addresses("kafka")]
        self.load = site.stack.enter_context(closing(SlowLoad({"librdkafka": command}, site.directory, 2)))
        self.scans = site.stack.enter_context(ThreadPoolExecutor(1)).submit(self.scan)
        site.stack.callback(self.stopping.set)

    def scan(self) -> list[bytes]:
        scans = []
        while not self.stopping.wait(15):
            code, out, error = self.cluster.run("consume", TOPIC, "-p", str(PLAIN), "-o", "start", "-e", "-f", RECORD)
            # It may start while all brokers are down.
            if code not in (0, tiered.UNAVAILABLE):
                raise Broken(f"a read during the faults failed: {error}")
            scans.append(out)
        if not any(scans):
            raise Broken("nothing was read during the faults")
        return scans

    def inject(self) -> str:
        """An outage may last into the next faults, so that brokers fail while their requests are under way."""
        kind, broker = self.rng.choice(("kill", "pause", "outage")), self.rng.choice(self.cluster.brokers)
        self.losses.harm_any()
        if kind == "outage":
            self.site.gateway.state = self.rng.choice(OUTAGES)
            time.sleep(self.rng.uniform(0.5, 1.5))
            return kind
        if kind == "kill":
            victims = self.rng.sample(self.cluster.brokers, self.rng.choice((1, 1, 1, 1, 2, 3)))
            for victim in victims:
                if victim.ended():
                    raise Broken(f"a broker exited by itself:\n{victim.tail()}")
                victim.kill()
            self.cluster.start(victims)
        else:
            broker.process.send_signal(signal.SIGSTOP)
            time.sleep(self.rng.uniform(0.2, 1.5))
            broker.process.send_signal(signal.SIGCONT)
        self.site.gateway.state = "up"
        time.sleep(self.rng.uniform(0, 0.6))
        return kind

    def end_round(self, wipes: bool) -> None:
        self.site.gateway.state = "up"
        self.load.wait_for_commits(1)
        tiered.wait_for(self.cluster, TOPIC, "remote_end")
        self.losses.write()
        end = tiered.partitions(self.cluster, TOPIC)[TRIMMED]["high_watermark"]
        self.log_start += int(max(0, end - self.log_start) * self.rng.random())
        trim = ("topic", "trim", TOPIC, "-p", str(TRIMMED), "--before-offset", str(self.log_start), "--yes")
        self.cluster.wait_until("a trim succeeds between elections", lambda: self.cluster.run(*trim)[0] == 0)
        if wipes:
            self.cluster.wait_until_well()
            broker = self.rng.choice(self.cluster.brokers)
            broker.kill()
            shutil.rmtree(broker.data)
            broker.start()
            mixed_load.wait_for_probe(self.cluster, broker)

    def stop_load(self) -> None:
        self.stopping.set()
        for writer in self.load.writers:
            writer.stopping = True
            writer.finish()
        mixed_load.expect("the producer's exit code and errors", (self.producer.finish() and self.producer.errors), 0)
        self.history.file.flush()
        self.scans.result()

    def record_violations(self) -> list[str]:
        code, out, error = self.cluster.run("consume", TOPIC, "-o", "start", "-e", "-f", RECORD)
        found = [f"consume failed: {error}"] if code else []
        read = [(int(partition), int(offset), value) for partition, offset, value in map(str.split, out.decode().splitlines())]
        found += transaction_check.record_violations(self.load.transactions, [(it[0], it[2]) for it in read if it[0] < PLAIN])
        acks = [(int(it[1]), int(it[2]), it[3]) for it in map(str.split, self.history.path.read_text().splitlines()) if it[0] == "ack"]
        for partition, start in ((PLAIN, 0), (TRIMMED, self.log_start)):
            if [it for it in read if it[0] == partition] != sorted(it for it in acks if it[0] == partition and it[1] >= start):
                found.append(f"partition {partition} differs from its acknowledged records")
        plain = b"".join(line for line in out.splitlines(keepends=True) if line.startswith(b"%d\t" % PLAIN))
        return found + ["a read during the faults differs" for scan in self.scans.result() if not plain.startswith(scan)]

    def names(self) -> list[str]:
        return objects.record_objects(self.site.bucket, self.topic_id)

    def orphans(self) -> int:
        """The objects that share a number, or else those before the first record of the trimmed partition."""
        names, first = self.names(), self.cluster.must("consume", TOPIC, "-p", str(TRIMMED), "-n", "1").strip()
        trimmed = (objects.request(self.site.bucket, "GET", name) for name in names if f"/{TRIMMED}/" in name)
        return surplus(names) or len(list(itertools.takewhile(lambda contents: first not in contents, trimmed)))

    def check(self) -> None:
        tiered.wait_for(self.cluster, TOPIC, "local_start")
        self.losses.check()
        self.cluster.wait_until("no orphan is left", lambda: self.orphans() == 0, interval=3)
        self.cluster.wait_until_well()
        mixed_load.expect("violations", self.record_violations()[:10], [])
        print("no orphan is left, and no record is lost", flush=True)
        tiered.destroy(self.cluster)
        self.cluster = self.site.start(1, *SETTINGS, "remote.upload_interval=1h")
        tiered.recover(self.cluster, TOPIC)
        mixed_load.expect("violations after a recovery", self.record_violations()[:10], [])

    def check_the_checks(self) -> None:
        """The cluster's upload interval is now too long for a sweep to interfere."""
        name = next(name for name in self.names() if f"/{PLAIN}/" in name)
        objects.request(self.site.bucket, "PUT", name[:-16] + "0" * 16, b"orphan")
        mixed_load.expect("planted orphans", self.orphans(), 1)
        objects.request(self.site.bucket, "DELETE", name)
        self.cluster.close()
        self.cluster.start()
        assert f"partition {PLAIN} differs from its acknowledged records" in self.record_violations()
        transaction_check.self_test()


def main() -> None:
    count = int(sys.argv[2]) if len(sys.argv) > 2 else 200
    seed = int(sys.argv[3]) if len(sys.argv) > 3 else default_seed()
    print(f"tiered storage: {count} faults, seed {seed}", flush=True)
    python, began = kafka_clients.fetched()["librdkafka"][0], time.monotonic()
    with tiered.open_site(sys.argv[1]) as site:
        run, kinds = Run(site, python, seed), Counter[str]()
        run.end_round(wipes=False)
        for done in range(0, count, ROUND):
            kinds.update(run.inject() for _ in range(min(ROUND, count - done)))
            run.end_round(wipes=done % 100 == ROUND)
            print(f"{time.monotonic() - began:.0f} s: {dict(kinds)}", flush=True)
        run.stop_load()
        run.check()
        collected, kept = surplus(site.gateway.written.copy()), len(run.names())
        if not collected:
            raise Broken("the faults left no orphan to collect: use more of them")
        run.losses.check_without_copies(run.cluster)
        run.check_the_checks()
        run.cluster.must("topic", "delete", TOPIC, "--yes")
        # The broker has just restarted, and deletes nothing until it has ruled out a clone, after 150 s.
        wait_until("the deleted topic has no objects", lambda: not run.names(), seconds=150 + PATIENCE, interval=1, details=run.cluster.tail)
        print(f"{run.producer.acked} records and transactions {dict(run.load.outcomes())} in {kept} objects: none lost, {collected} orphans collected")
        print(f"{run.losses.harmed} deletions and damages of objects with a local copy: all repaired")


if __name__ == "__main__":
    lifeline.main(main)
