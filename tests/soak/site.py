"""The machines of a soak test: five hosts with volumes for a secured cluster, a bucket, and the credentials of one application."""

import base64
import json
import os
import ssl
import subprocess
import tempfile
import urllib.request
from contextlib import closing
from http.client import HTTPException

from tests.testbed import Broken, Broker, Cluster, Remote, buckets, in_folder, lifeline
from tests.testbed.gateway import gateway
from tests.faults import network
from tests.soak import disks

HOSTS, SEEDS = 5, 3
SWITCH = f"{network.NET}.254"
PORTS = {"grpc": 7171, "peer": 7172, "http": 7173, "registry": 7174, "kafka": 9092, "kinesis": 4567}
USER, ADMIN, PASSWORD = "billing", "standby", "a dummy password"
DEAD_AFTER, CACHE_MIB = 20, 32
# The lowest value of `memory_bytes`.
MEMORY_MIB = 256
# A dozen programs share the cores, so no broker polls.
SETTINGS = ("shards=2", "poll_us=0", f"memory_bytes={MEMORY_MIB << 20}", f"remote.cache_bytes={CACHE_MIB << 20}")
LOCAL_RETENTION = "local.retention.ms=30s"
# The options of `caudal topic create`. These topics retain everything, but only their last seconds take disk space.
TIERED = tuple(f"--config={it}" for it in ("remote.storage.enable=true", "retention.ms=-1", LOCAL_RETENTION))
SMALL_SEGMENTS = ("--config=segment.bytes=1MiB", "--config=segment.ms=20s")
# The CLI and the lake make glibc keep up to 32 MiB of free memory per heap, so their size would follow the largest burst so far.
# This restores glibc's initial threshold, so that the size follows the memory in use.
RETURN_FREE_MEMORY = {"MALLOC_TRIM_THRESHOLD_": str(128 << 10)}


def basic_login(user):
    return {"Authorization": "Basic " + base64.b64encode(f"{user}:{PASSWORD}".encode()).decode()}


def rack_of(host):
    """Each host has its own, so that racks do not restrict where replicas move."""
    return f"rack-{host.address.split('.')[-1]}"


class Program:
    """A process that must run until it is killed. Its stdout and stderr go to files."""

    def __init__(self, site, name, *command):
        self.name, self.command = name, command
        self.output, self.log = site.directory / f"{name}.out", site.directory / f"{name}.log"
        self.start()
        site.stack.callback(self.kill)
        site.programs.append(self)

    def start(self):
        with open(self.output, "a") as output, open(self.log, "a") as log:
            self.process = subprocess.Popen(
                self.command, env=os.environ | RETURN_FREE_MEMORY, stdin=subprocess.DEVNULL, stdout=output, stderr=log, preexec_fn=lifeline.tie
            )
        self.is_wanted = True

    def kill(self):
        self.is_wanted = False
        self.process.kill()
        self.process.wait()

    def check(self):
        if self.is_wanted and self.process.poll() is not None:
            raise Broken(f"{self.name} exited with {self.process.returncode}:\n{self.log.read_text()[-2000:]}")


class Site:
    """`cluster` has the present members, at first one. `door` is a client's configuration: that broker, and all hosts once it grows."""

    def __init__(self, stack, binary, directory):
        self.stack, self.binary, self.directory, self.programs = stack, binary, directory, []
        self.hosts = stack.enter_context(network.Network(HOSTS)).hosts
        self.volumes = stack.enter_context(disks.mounted(self.hosts, directory))
        self.memory_peak_mib = 0
        self.bucket = stack.enter_context(buckets.minio(directory / "minio"))
        self.gateway = stack.enter_context(gateway(self.bucket.port, SWITCH))
        self.door, self.host_of = Remote(binary, self.addresses("grpc").split(",")[0]), {}
        self.door.must("security", "init", "--cluster-key", str(directory / "key"))
        os.environ.update(
            AWS_ENDPOINT_URL=f"http://{SWITCH}:{self.gateway.port}",
            CAUDAL_CLUSTER_KEY=(directory / "key").read_text(),
            XDG_CONFIG_HOME=str(directory),
            no_proxy=",".join(["127.0.0.1", SWITCH, *(host.address for host in self.hosts)]),
        )
        self.seeds = "cluster.seeds=" + ",".join(self.addresses("peer").split(",")[:SEEDS])
        self.cluster = stack.enter_context(closing(Cluster([self._new_broker(self.hosts[0])])))
        self.cluster.patience = self.door.patience = 300
        self.cluster.start()
        self.cluster.wait_until_well()
        self.cluster.must("cluster", "balancer", "set", "--dead-after", f"{DEAD_AFTER}s", "--yes")
        self._create_users()

    def addresses(self, listener):
        return ",".join(f"{host.address}:{PORTS[listener]}" for host in self.hosts)

    def add_broker(self):
        taken = [self.host_of[broker] for broker in self.cluster.brokers]
        broker = self._new_broker(next(host for host in self.hosts if host not in taken), self.seeds)
        self.cluster.brokers.append(broker)
        broker.start()
        return broker

    def _new_broker(self, host, *more):
        settings = [f"{name}.listen={host.address}:{port}" for name, port in PORTS.items()]
        settings += [*SETTINGS, *more, f"remote.url={self.bucket.url}/tiered", "remote.upload_interval=15s"]
        settings += [f"node.rack={rack_of(host)}", "kafka.follower_fetching=true"]
        name = f"broker{len(self.host_of) + 1}"
        broker = Broker(self.binary, self.volumes[host].directory / name, self.directory / f"{name}.log", host.enter, settings)
        self.host_of[broker] = host
        return broker

    def volume_of(self, broker):
        return self.volumes[self.host_of[broker]]

    def memory_violations(self, limit_mib):
        for broker in self.cluster.brokers:
            used_mib = broker.memory_mib()
            self.memory_peak_mib = max(self.memory_peak_mib, used_mib)
            if used_mib > limit_mib:
                yield f"broker {broker.node} uses {used_mib} MiB, although memory_bytes is {limit_mib} MiB"

    def check_memory(self):
        if violations := list(self.memory_violations(MEMORY_MIB)):
            raise Broken("\n".join(violations))

    def other_cluster(self, name, *settings):
        """A new secured cluster of one broker, which no fault of the network reaches."""
        directory = tempfile.mkdtemp(prefix=f"{name}-", dir=self.directory)
        cluster = self.stack.enter_context(closing(in_folder(self.binary, directory, 1, [*SETTINGS, *settings])))
        cluster.patience = self.cluster.patience
        cluster.start()
        return cluster

    def _create_users(self):
        statuses = self.cluster.json("security", "status")["brokers"]
        if {status["security"] for status in statuses} != {"required"}:
            raise Broken(f"the cluster is not secured: {statuses}")
        self.door.must("user", "create", ADMIN, "--admin", "--password-stdin", "--save", stdin=PASSWORD.encode())
        self.door.must("user", "create", USER, "--password-stdin", "--save", stdin=PASSWORD.encode())
        self.door.must("access", "allow", USER, "all", "*", "--group", "*", "--transactional-id", "*")
        self.ca = self.directory / "ca.pem"
        self.ca.write_bytes(self.door.must("security", "authority", "--pem"))
        self.tls = ssl.create_default_context(cafile=self.ca)
        login = {"sasl.mechanism": "SCRAM-SHA-256", "sasl.username": USER, "sasl.password": PASSWORD}
        security = {"security.protocol": "SASL_SSL", "ssl.ca.location": str(self.ca), **login}
        os.environ["LIBRDKAFKA_SETTINGS"] = json.dumps(security)
        self.kafka_settings = {"bootstrap.servers": self.addresses("kafka"), **security}

    def cached_mib(self, broker):
        """The size of a broker's remote cache, or None while it is paused or cut off."""
        request = urllib.request.Request(f"https://{self.host_of[broker].address}:{PORTS['http']}/metrics", headers=basic_login(ADMIN))
        try:
            with urllib.request.urlopen(request, timeout=3, context=self.tls) as response:
                lines = response.read().decode().splitlines()
        except (OSError, HTTPException):
            return None
        return next(float(line.split()[-1]) for line in lines if line.startswith("caudal_remote_cache_bytes")) / 2**20

    def create_tiered(self, topic, partitions, *options):
        self.door.must("topic", "create", topic, "-p", str(partitions), *TIERED, *SMALL_SEGMENTS, *options)
