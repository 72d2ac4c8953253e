"""Every `caudal backup` command on a real object store. usage: backup CAUDAL minio|azurite"""

import json
import os
import ssl
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from unittest.mock import patch

from tests.testbed import Broker, buckets, lifeline
from tests.buckets.relay import relay

WRONG_SECRET = "WrongSecretWrong"
COMMANDS = ("create", "list", "verify", "restore", "prune --keep-runs 1")


@dataclass
class Site:
    broker: Broker
    bucket: buckets.Bucket
    directory: Path

    def run(self, line: str, timeout: str = "100s") -> tuple[int, bytes, str]:
        code, out, error = self.broker.run(*line.split(), "--verbose", "--timeout", timeout)
        assert not any(secret in out.decode() + error for secret in (buckets.SECRET, WRONG_SECRET)), line
        return code, out, error

    def ok(self, line: str) -> Any:
        code, out, error = self.run(f"{line} --json")
        assert code == 0, f"{line}: {error}"
        return json.loads(out)

    def fails(self, line: str, message: str) -> None:
        code, _, error = self.run(line)
        assert code == 1 and message in error, f"{line}: exit code {code}: {error}"

    def fails_in_outage(self, line: str, after_bytes: int) -> None:
        variable = self.bucket.endpoint_variable
        with relay(self.bucket.port, after_bytes) as port:
            endpoint = os.environ[variable].replace(f":{self.bucket.port}", f":{port}")
            with patch.dict(os.environ, {variable: endpoint}):
                code, _, error = self.run(line, timeout="4s")
        assert code == 3 and f"127.0.0.1:{port} is unavailable" in error and "damaged" not in error, f"{line}: exit code {code}: {error}"

    def produce(self, topic: str, count: int, size: int = 20) -> None:
        self.broker.must("produce", topic, stdin=b"".join(os.urandom(size // 2).hex().encode() + b"\n" for _ in range(count)))

    def records(self, topic: str) -> bytes:
        return self.broker.must("consume", topic, "-e", "-f", r"%o %d %v\n")


def runs_are_added_pruned_and_restored(site: Site) -> None:
    url = f"{site.bucket.url}/site+é%41/prod/"
    for topic in ("orders", "deleted"):
        site.ok(f"topic create {topic}")
        site.produce(topic, 100)
    assert site.ok(f"backup create {url}")["copied_records"] == 200
    site.ok("topic delete deleted --yes")
    site.produce("orders", 10)
    site.ok("topic trim orders --before-offset 100 --yes")
    assert site.ok(f"backup create {url}")["copied_records"] == 10
    assert site.ok(f"backup prune {url} --keep-runs 1 --dry-run")["files"] == 3
    assert site.ok(f"backup verify {url}")["records"] == 210
    assert [site.ok(f"backup prune {url} --keep-runs 1 --yes")["files"] for _ in range(2)] == [3, 0]
    site.produce("orders", 1)
    assert site.ok(f"backup create {url}")["copied_records"] == 1
    assert [run["run"] for run in site.ok(f"backup list {url}")["runs"]] == [2, 3]
    assert site.ok(f"backup restore {url} -t orders --as restored")["restored_records"] == 11
    assert site.records("restored") == site.records("orders")
    site.fails(f"backup restore {url} --run 1", "has no run 1")
    site.fails(f"backup create {site.bucket.url}", "neither empty nor a backup")


def mistakes_are_named(site: Site) -> None:
    site.fails(f"backup list {site.bucket.url}/typo", "is not a backup")
    for command in COMMANDS:
        site.fails(f"backup {command} {site.bucket.url}-typo/prod", "the bucket does not exist")
        for secret, message in ((WRONG_SECRET, "denied access"), ("", "no credentials")):
            with patch.dict(os.environ, {site.bucket.secret_variable: secret}):
                site.fails(f"backup {command} {site.bucket.url}/prod", message)


def concurrent_writers_take_turns_or_are_rejected(site: Site) -> None:
    url = f"{site.bucket.url}/concurrent"
    site.ok(f"backup create {url} -t orders")
    site.produce("orders", 50)
    with ThreadPoolExecutor(6) as pool:
        results = list(pool.map(site.run, [f"backup create {url} -t orders --json", f"backup prune {url} --keep-runs 1"] * 3))
    assert all(code == 0 or "is writing to" in error for code, _, error in results), results
    created = [json.loads(out) for code, out, _ in results[::2] if code == 0] + [site.ok(f"backup create {url} -t orders")]
    assert sorted(run["run"] for run in created) == list(range(2, 2 + len(created))), created
    assert sum(run["copied_records"] for run in created) == 50
    site.ok(f"backup verify {url}")


def https_works_through_a_proxy_and_only_with_a_trusted_certificate(site: Site) -> None:
    key, certificate = f"{site.directory}/key.pem", f"{site.directory}/certificate.pem"
    command = ["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=store", "-addext", "subjectAltName=IP:127.0.0.1"]
    subprocess.run([*command, "-keyout", key, "-out", certificate], check=True, capture_output=True)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(certificate, key)
    variable, line = site.bucket.endpoint_variable, f"backup verify {site.bucket.url}/concurrent"
    with relay(site.bucket.port, tls=tls) as port, patch.dict(os.environ, https_proxy=f"http://127.0.0.1:{port}", no_proxy=""):
        os.environ[variable] = os.environ[variable].replace("http:", "https:")
        site.fails(line, "TLS handshake")
        os.environ["SSL_CERT_FILE"] = certificate
        site.ok(line)


def commands_resume_after_an_outage(site: Site) -> None:
    """The outage also leaves the lock behind, as a kill does."""
    url, count = f"{site.bucket.url}/outage", 2000
    site.ok("topic create large")
    site.produce("large", count, size=10_000)
    for line, field in ((f"create {url} -t large", "copied_records"), (f"restore {url} -t large --as resumed", "restored_records")):
        site.fails_in_outage(f"backup {line}", after_bytes=12_000_000)
        assert 0 < site.ok(f"backup {line}")[field] < count
    assert site.records("resumed") == site.records("large")
    site.fails_in_outage(f"backup verify {url}", after_bytes=1_000_000)


def a_corrupted_upload_is_repeated(site: Site) -> None:
    url, variable, corrupt = f"{site.bucket.url}/corrupted", site.bucket.endpoint_variable, [b"precious", b"cluster_id"]
    site.ok("topic create fragile")
    site.broker.must("produce", "fragile", "-z", "none", stdin=b"precious\n")
    with relay(site.bucket.port, corrupt=corrupt) as port:
        endpoint = os.environ[variable].replace(f":{site.bucket.port}", f":{port}")
        with patch.dict(os.environ, {variable: endpoint}):
            site.ok(f"backup create {url} -t fragile")
    assert not corrupt, "the data file and the manifest were not both corrupted"
    assert site.ok(f"backup verify {url}")["records"] == 1


def a_bucket_with_object_lock_takes_runs(site: Site) -> None:
    """The second run has the checksum header that Amazon S3 gets."""
    buckets.create_locked_bucket(site.bucket, "locked")
    for algorithm in ("", "sha256"):
        with patch.dict(os.environ, AWS_CHECKSUM_ALGORITHM=algorithm):
            site.ok("backup create s3://locked/prod -t fragile --full")
    assert site.ok("backup prune s3://locked/prod --keep-runs 1")["kept_runs"] == [2]
    assert site.ok("backup verify s3://locked/prod")["records"] == 1


def main() -> None:
    binary, server = sys.argv[1:]
    with tempfile.TemporaryDirectory() as scratch:
        directory = Path(scratch)
        with buckets.minio(directory / server) if server == "minio" else buckets.azurite(directory / server) as bucket:
            broker = Broker(binary, directory / "broker", directory / "broker.log")
            broker.start()
            try:
                for test in (
                    runs_are_added_pruned_and_restored,
                    mistakes_are_named,
                    concurrent_writers_take_turns_or_are_rejected,
                    https_works_through_a_proxy_and_only_with_a_trusted_certificate,
                    commands_resume_after_an_outage,
                    a_corrupted_upload_is_repeated,
                    *([a_bucket_with_object_lock_takes_runs] if server == "minio" else []),
                ):
                    test(Site(broker, bucket, directory))
                    print(f"ok: {server}: {test.__name__.replace('_', ' ')}", flush=True)
            finally:
                broker.kill()


if __name__ == "__main__":
    lifeline.main(main)
