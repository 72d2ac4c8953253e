"""The programs that copy the cluster's records throughout the run. Each ends as one or more views."""

import json
import math
import os
import random
import re
import sys
import time
import urllib.request
from contextlib import closing
from pathlib import Path

from lake.tests import duck
from tests.testbed import Broken, buckets, free_ports, tiered
from tests.soak import http_load, log_load, schema_load, views
from tests.soak.site import ADMIN, USER, Program, rack_of
from tests.soak.views import Record, View
from tests.soak.workload import Workload
from tests.tiered import objects

BACKUP_INTERVAL, RUNS_KEPT, SCAN_INTERVAL = 45, 20, 120
INCOMPLETE = 4
LIBRDKAFKA_READER = Path(__file__).parents[1] / "faults/librdkafka_reader.py"


def samples(address, name):
    """The values of a metric, or none while its program does not respond."""
    try:
        with urllib.request.urlopen(f"http://{address}/metrics", timeout=10) as response:
            lines = response.read().decode().splitlines()
    except OSError:
        return []
    return [float(line.split()[-1]) for line in lines if line.startswith((f"{name} ", f"{name}{{"))]


class Readers(Workload):
    """Three consumers follow the topics: over gRPC, and over Kafka's protocol with and without a rack. A fourth reads from the bucket."""

    def __init__(self, site, topics):
        super().__init__(site)
        self.topics, self.scans = topics, []
        self.grpc = Program(site, "follower", site.binary, "consume", *topics, "--profile", USER, "--timeout", "60s", *views.FORMAT)
        arguments = (site.addresses("kafka"), log_load.TOPIC, str(log_load.PLAIN[-1] + 1), "read_committed")
        self.kafka = Program(site, "kafka-follower", sys.executable, "-B", LIBRDKAFKA_READER, *arguments)
        self.rack = Program(site, "rack-follower", *self.kafka.command, rack_of(site.hosts[0]))
        self.repeat(self.scan, SCAN_INTERVAL)

    def scan(self):
        partition = str(random.randrange(log_load.PLAIN[0]))
        # Faults can keep a transaction open for longer than the default of `--wait`.
        code, out, error = self.site.door.run("consume", log_load.TOPIC, "-p", partition, "-e", *views.FORMAT, "--timeout", "60s", "--wait", "3m")
        # A command that starts while all brokers are down fails at once. One that has begun to read must finish.
        if code == tiered.UNAVAILABLE and not out and "cannot connect to any of" in error:
            print(f"a cold read did not start: {error.strip()}", flush=True)
        elif code:
            raise Broken(f"a cold read exited with {code}: {error}")
        else:
            self.scans.append(View(f"cold read {len(self.scans) + 1}", views.parse(out.decode(), [log_load.TOPIC]), began=-math.inf))

    def progress(self):
        return {f"bytes of the {program.name}": program.output.stat().st_size for program in (self.grpc, self.kafka, self.rack)}

    def views(self, source):
        """The first has every record that was ever stored."""

        def read_kafka(text):
            records = [Record(int(partition), int(offset), "", value) for partition, offset, value in map(str.split, text.split("\n")[:-1])]
            return {log_load.TOPIC: sorted(records, key=lambda record: record.partition)}

        def caught_up(program, parse):
            records = parse(program.output.read_text())
            ends = ({record.partition: record for record in source.records[topic]}.values() for topic in records)
            return all(set(found).issuperset(last) for found, last in zip(records.values(), ends)) and records

        found = []
        for program, parse in ((self.grpc, lambda text: views.parse(text, self.topics)), (self.kafka, read_kafka), (self.rack, read_kafka)):
            records = self.site.door.wait_until(f"the {program.name} reaches the end", lambda at=(program, parse): caught_up(*at), 3)
            program.kill()
            found.append(View(program.name, records, ended=-math.inf))
        found[-1].from_followers = [int(count) for count in re.findall(r"from followers: (\d+)", self.rack.log.read_text())]
        print(f"follower replicas served at least {sum(found[-1].from_followers):,} records", flush=True)
        if not self.scans:
            raise Broken("no cold read succeeded")
        return found + self.scans


class Backups(Workload):
    def __init__(self, site, topics):
        super().__init__(site)
        # When each run began and ended, if it claims to lack nothing.
        self.topics, self.url, self.runs, self.attempts = topics, f"{site.bucket.url}/backup", {}, 0
        self.repeat(self.create_and_prune, BACKUP_INTERVAL)

    def backup(self, *arguments):
        """Its JSON, or None if the cluster or the bucket is unavailable."""
        code, out, error = self.site.door.run("backup", *arguments, self.url, "--json", "--timeout", "60s")
        if code == INCOMPLETE and arguments[0] == "create":
            return json.loads(out)
        if code not in (0, tiered.UNAVAILABLE):
            raise Broken(f"caudal backup {arguments[0]} exited with {code}: {error}")
        if code:
            print(f"caudal backup {arguments[0]}: {error.strip()}", flush=True)
        return None if code else json.loads(out)

    def create(self):
        began, self.attempts = time.monotonic(), self.attempts + 1
        run = self.backup("create")
        if run and run["incomplete"]:
            print(f"backup {run['run']} is incomplete: {run['warnings']}", flush=True)
        elif run:
            self.runs[run["run"]] = {"began": began, "ended": time.monotonic()}
            return run["run"]
        return None

    def create_and_prune(self):
        if self.create() and len(self.runs) % 5 == 0:
            self.backup("prune", "--keep-runs", str(RUNS_KEPT))

    def views(self, _source):
        """The last run, the oldest that is left, and one between them."""
        if not (last := self.create()):
            raise Broken("the backup of the healthy cluster is incomplete")
        self.site.door.must("backup", "verify", self.url)
        earlier = [run["run"] for run in self.backup("list")["runs"] if run["run"] in self.runs.keys() - {last}]
        if not earlier:
            raise Broken("no backup succeeded during the faults")
        print(f"{len(self.runs)} of {self.attempts} backups were complete", flush=True)
        self.runs[last]["began"] = math.inf
        return [self.restore(run) for run in sorted({earlier[0], earlier[len(earlier) // 2], last})]

    def restore(self, run):
        with closing(self.site.other_cluster("restored")) as cluster:
            cluster.must("backup", "restore", self.url, "--run", str(run), "--yes", "--replicas", "1", "--skip-offsets", "0")
            return views.read_copy(f"backup {run}", cluster, self.topics, **self.runs[run])


class Standby(Workload):
    def __init__(self, site, topics):
        super().__init__(site)
        self.topics, self.cluster, self.metrics = topics, site.other_cluster("standby"), f"127.0.0.1:{free_ports(1)[0]}"
        properties = site.directory / "source.properties"
        settings = {name: value for name, value in site.kafka_settings.items() if name != "bootstrap.servers"} | {"sasl.username": ADMIN}
        properties.write_text("".join(f"{name}={value}\n" for name, value in settings.items()))
        source = ("--from", site.addresses("kafka"), "--source-config", properties, "--source-profile", ADMIN)
        options = ("--users", "--queues", "--schemas", "--metrics", self.metrics)
        self.program = Program(site, "migrate", site.binary, "migrate", "--brokers", self.cluster.address, *source, *options)

    def progress(self):
        return {"records in the standby": sum(samples(self.metrics, "caudal_migrate_records_total"))}

    def views(self, source):
        def is_caught_up():
            lags = samples(self.metrics, "caudal_migrate_lag_seconds") + samples(self.metrics, "caudal_migrate_positions_lag_seconds")
            return lags and max(lags) < time.monotonic() - source.ended and not any(samples(self.metrics, "caudal_migrate_failures"))

        self.site.door.wait_until("the standby reports that it has caught up", is_caught_up, 1)
        self.program.kill()
        self.cluster.must("migrate", "finish", "--force", "--yes")
        return [views.read_copy("standby", self.cluster, self.topics)]


class Lake(Workload):
    """Append tables of the HTTP topic and of the validated one, whose retention it outlasts, and an upsert table of the compacted one."""

    def __init__(self, site, _topics):
        super().__init__(site)
        self.url, self.metrics, config = f"{site.bucket.url}/lake", f"127.0.0.1:{free_ports(1)[0]}", site.directory / "lake.toml"
        tables = f'[[table]]\ntopic = "{schema_load.TOPIC}"\n[[table]]\ntopic = "{log_load.TABLE}"\nmode = "upsert"\n'
        tables += f'[[table]]\ntopic = "{http_load.TOPIC}"\n'
        config.write_text(f'to = "{self.url}"\ncommit_interval = "5s"\nsnapshot_age_min = "1m"\nsession_timeout = "10s"\n{tables}')
        self.command = (os.environ["CAUDAL_LAKE_BIN"], "run", "--config", config, "--profile", USER, "--timeout", "60s")
        self.program = Program(site, "lake", *self.command, "--metrics", self.metrics)

    def progress(self):
        commits = samples(self.metrics, "caudal_lake_commits_total")
        return {"commits of the slowest table": min(commits) if len(commits) == 3 else 0}

    def views(self, _source):
        self.program.kill()
        batch = Program(self.site, "lake-batch", *self.command, "--exit-at-end")
        if batch.process.wait(self.site.door.patience):
            batch.check()
        batch.kill()
        endpoint = f"ENDPOINT '127.0.0.1:{self.site.bucket.port}', URL_STYLE 'path', USE_SSL false"
        with closing(duck.connect()) as connection:
            connection.execute(f"SET http_proxy = ''; CREATE SECRET (TYPE s3, {endpoint}, KEY_ID '{buckets.USER}', SECRET '{buckets.SECRET}')")

            def rows(table, key, value):
                query = f"SELECT _src_partition, _src_offset, {key}, {value} FROM iceberg_scan('{self.url}/caudal/{table}') ORDER BY 1, 2"
                return [Record(*row) for row in connection.execute(query).fetchall()]

            appended = rows(schema_load.TOPIC, "''", "id::text")
            posted = rows(http_load.TOPIC, "decode(_src_key)", """'{"id":"' || id || '"}'""")
            upserted = rows(log_load.TABLE, "decode(_src_key)", """'{"write":"' || "write" || '"}'""")
        if len({record.key for record in upserted}) != len(upserted):
            raise Broken("the upsert table has several rows for one key")
        return [View("lake", {schema_load.TOPIC: appended, http_load.TOPIC: posted, log_load.TABLE: upserted}, ended=-math.inf)]


def recover_from_bucket(site, topics, deleted):
    """Destroys the cluster, and returns the view of a new one that has only the bucket."""
    for topic in topics:
        tiered.wait_for(site.cluster, topic, "remote_end")
    # Before the verification, which would repair them.
    repaired = {name: objects.request(site.bucket, "GET", name) for name in deleted}
    site.cluster.must("remote", "verify", "--timeout", "60s")
    tiered.destroy(site.cluster)
    cluster = site.other_cluster("recovered", f"remote.url={site.bucket.url}/tiered")
    cluster.must("remote", "recover", "--all", "--force", "--yes")
    return View("bucket", views.read_topics(cluster, topics), objects=repaired)
