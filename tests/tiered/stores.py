"""Tiered storage on a real object store. usage: stores CAUDAL minio|azurite

Without CAUDAL_LONG, it runs only the first case.
"""

import os
import re
import subprocess
import sys
import time
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from tests.testbed import PATIENCE, buckets, lifeline, tiered
from tests.tiered import objects

WRONG_SECRET = "WrongSecretWrong"


class Fixture:
    """One broker with the tiered topic `t`. Only `remote.options` has the secret."""

    def __init__(self, site: tiered.Site) -> None:
        self.site, self.records, self.printed = site, b"", ""
        secret = os.environ.pop(site.bucket.secret_variable)
        self.cluster = site.start(1, f"remote.options={site.bucket.secret_variable}={secret}", "shards=1", "log.level=trace")
        [self.broker] = self.cluster.brokers
        self.settings = self.broker.settings
        self.broker.must("topic", "create", "t", "-p", "1", *tiered.MINIMAL_LOCAL_RETENTION)
        self.topic_id = self.broker.json("topic", "describe", "t")["topics"][0]["topic_id"]

    def run(self, line: str) -> tuple[int, str]:
        code, out, error = self.broker.run(*line.split())
        self.printed += out.decode() + error
        return code, out.decode() + error

    def page(self, path: str) -> str:
        with urllib.request.urlopen(f"http://{self.broker.window}{path}", timeout=PATIENCE) as response:
            text: str = response.read().decode()
        self.printed += text
        return text

    def metric(self, name: str) -> float:
        [line] = [line for line in self.page("/metrics").splitlines() if line.startswith(f"{name} ")]
        return float(line.split()[-1])

    def produce(self) -> bytes:
        lines = b"".join(b"%d-%d\n" % (len(self.records), number) for number in range(1000))
        self.broker.must("produce", "t", stdin=lines)
        self.records += lines
        return lines

    def remote(self) -> Any:
        return self.broker.wait_until("the leader reports", lambda: tiered.partitions(self.broker, "t")[0].get("remote"))

    def restart(self, *settings: str) -> None:
        """This also empties the cache."""
        self.broker.kill()
        self.broker.settings = [*self.settings, *settings]
        self.broker.start()

    @contextmanager
    def failing(self, cause: str) -> Iterator[None]:
        """Checks a broker that cannot use the store, and again after the block has repaired that."""
        start, recent = self.remote()["local_start"], self.produce()
        self.broker.wait_until(f"health says {cause!r}", lambda: (it := self.run("cluster health"))[0] and cause in it[1], interval=0.5)
        self.broker.wait_until("the lag grows", lambda: self.metric('caudal_remote_upload_lag_seconds{topic="t"}') > 3, interval=0.5)
        assert self.metric('caudal_problems{kind="remote-storage"}') > 0
        warnings = self.site.directory / "warnings"
        with warnings.open("w") as file:
            patient = self.broker.caudal("consume", "t", "-e", stdout=subprocess.PIPE, stderr=file)
            self.site.stack.callback(patient.kill)
            self.broker.wait_until(f"the consumer says {cause!r}", lambda: cause in warnings.read_text())
            self.printed += warnings.read_text()
            code, text = self.run("remote verify t --timeout 6s")
            assert code and cause in text, text
            remote = self.remote()
            assert remote["failing"] and remote["pending_bytes"] and remote["local_start"] <= remote["remote_end"] < self.records.count(b"\n"), remote
            assert remote["local_start"] == start and self.broker.must("consume", "t", "-o", "-1000", "-e") == recent
            yield
            assert patient.communicate(timeout=PATIENCE)[0] == self.records
        tiered.wait_for(self.broker, "t", "local_start")
        self.cluster.wait_until_well()


def records_are_read_from_the_bucket_and_its_size_is_reported(it: Fixture) -> None:
    it.produce()
    tiered.wait_for(it.broker, "t", "local_start")
    assert it.broker.must("consume", "t", "-e") == it.records
    stored = sum(len(objects.request(it.site.bucket, "GET", name)) for name in objects.record_objects(it.site.bucket, it.topic_id))
    assert len(it.records) < it.remote()["bytes"] == it.metric('caudal_remote_bytes{topic="t"}') <= stored
    assert it.metric("caudal_remote_downloaded_bytes_total") > len(it.records) < it.metric("caudal_remote_uploaded_bytes_total")
    assert it.remote()["pending_bytes"] == 0 and "remote-bytes" in it.run("topic describe t")[1]
    assert "Remote end offset" in it.page("/ui/topics/t/partitions")


def copies_are_tiered_only_on_request(it: Fixture) -> None:
    backup = it.site.directory / "backup"
    it.broker.must("backup", "create", str(backup))
    it.printed += "".join(file.read_text("latin-1") for file in backup.rglob("*") if file.is_file())
    target = it.site.start(1, f"remote.url={it.site.directory}", "shards=1")
    for command in (f"backup restore {backup}", f"migrate --from {it.cluster.addresses('kafka')} --once"):
        for flags in ([], ["--tiered-storage"]):
            code, _, error = target.run(*command.split(), *flags)
            assert code == 0 and ("pass --tiered-storage" in error) != bool(flags), error
            if flags:
                tiered.wait_for(target, "t", "local_start")
            else:
                assert "remote" not in tiered.partitions(target, "t")[0]
            assert target.must("consume", "t", "-e") == it.records
            target.must("topic", "delete", "t", "--yes")
    target.close()


def wrong_settings_are_named_and_lose_nothing(it: Fixture) -> None:
    bucket = it.site.bucket
    for setting, cause in (
        (f"remote.url={bucket.url}2", "the bucket does not exist"),
        (f"remote.url={bucket.url}/elsewhere", f"{bucket.url}/elsewhere"),
        (f"remote.options={bucket.secret_variable}={WRONG_SECRET}", "denied access"),
        ("remote.options=", "no credentials"),
    ):
        it.restart(setting)
        with it.failing(cause):
            it.restart()


def an_outage_is_named_and_loses_nothing(it: Fixture) -> None:
    it.restart()
    it.broker.must("remote", "verify", "t")
    it.site.gateway.state = "closed"
    with it.failing("is unavailable"):
        it.site.gateway.state = "up"


def a_missing_or_damaged_object_is_named_and_can_be_restored(it: Fixture) -> None:
    bucket = it.site.bucket
    name = objects.record_objects(bucket, it.topic_id)[1]
    intact = objects.request(bucket, "GET", name)
    for method, body in (("DELETE", b""), ("PUT", intact[:-5] + b"wrong"), ("PUT", intact[:20])):
        objects.request(bucket, method, name, body)
        it.restart()
        code, out, error = it.broker.run("consume", "t", "-e")
        skipped, lines = re.search(r"offsets (\d+) to (\d+)", error), it.records.splitlines()
        assert code == 4 and name in error and skipped, (code, error)
        assert out.splitlines() == lines[: int(skipped[1])] + lines[int(skipped[2]) + 1 :]
        it.broker.wait_until("health names the object", lambda: name in it.run("cluster health")[1], interval=0.5)
        code, text = it.run("remote verify t")
        assert code and name in text, text
        assert it.broker.must("consume", "t", "-o", "-1000", "-e").splitlines() == it.records.splitlines()[-1000:]
        objects.request(bucket, "PUT", name, intact)
        it.broker.wait_until("the records are readable", lambda: it.broker.run("consume", "t", "-e")[:2] == (0, it.records), interval=0.5)


def a_new_broker_recovers_the_topic_and_deleting_it_empties_the_bucket(it: Fixture) -> None:
    tiered.destroy(it.cluster)
    it.broker.start()
    tiered.recover(it.broker, "t")
    assert it.broker.must("consume", "t", "-e") == it.records
    it.broker.must("topic", "delete", "t", "--yes")
    it.broker.wait_until("the objects are deleted", lambda: not objects.record_objects(it.site.bucket, it.topic_id), interval=0.5)


CASES = (
    records_are_read_from_the_bucket_and_its_size_is_reported,
    copies_are_tiered_only_on_request,
    wrong_settings_are_named_and_lose_nothing,
    an_outage_is_named_and_loses_nothing,
    a_missing_or_damaged_object_is_named_and_can_be_restored,
    a_new_broker_recovers_the_topic_and_deleting_it_empties_the_bucket,
)


def main() -> None:
    binary, server = sys.argv[1:]
    with tiered.open_site(binary, server) as site:
        fixture = Fixture(site)
        for case in CASES if os.environ.get("CAUDAL_LONG") else CASES[:1]:
            began = time.monotonic()
            case(fixture)
            print(f"ok: {server}: {case.__name__.replace('_', ' ')} ({time.monotonic() - began:.0f} s)", flush=True)
        shown = fixture.printed + Path(fixture.broker.log).read_text() + subprocess.check_output([*fixture.broker.command(), "--check"], text=True)
        assert "(hidden)" in shown and buckets.SECRET not in shown and WRONG_SECRET not in shown


if __name__ == "__main__":
    lifeline.main(main)
