"""Clusters with a key, on hosts of their own and under load: nothing is lost, and nothing can be read on the cables.

usage: python3 -m tests.faults.tls CAUDAL CHECK_HISTORY

The first cluster is set up from nothing, as the manual says. Its key is changed; a broker joins whose clock is wrong by a year;
another is removed and tries to return. The second runs in plaintext, and moves over.
The network has no name server. How long nothing was acknowledged is measured and decides nothing.
"""

import contextlib
import json
import os
import re
import shutil
import socket
import ssl
import sys
import tempfile
import time
from pathlib import Path

from tests.testbed import PATIENCE, Broken, Cluster, lifeline
from tests.faults import clients, clocks, network
from tests.faults.capture import Capture
from tests.faults.clients import finish

PARTITIONS, YEAR = 3, 365 * clocks.DAY
GRPC, PEER, HTTP, KAFKA = 7171, 7172, 7173, 9092
SEEDS = [f"{network.NET}.{number}" for number in (1, 2, 3)]
PLANTED = "planted-rhubarb"
# The second is in most records of the load.
WORDS = (PLANTED.encode(), b"x" * 64)


def unusable():
    """Why it cannot be done here, or nothing."""
    return network.unusable() or clocks.unusable()


def demand(holds, otherwise):
    if not holds:
        raise Broken(otherwise)


class Broker(clocks.Broker):
    """`caudal serve` with `flags`, in the home folder of a host."""

    def __init__(self, binary, host, library):
        self.host, self.home = host, Path(host.address).absolute()
        self.home.mkdir()
        super().__init__(binary, str(self.home), None, library)
        self.configure()

    def configure(self, *settings):
        self.flags = [] if any("seeds" in setting for setting in settings) else ["--seeds", ",".join(SEEDS)]
        self.flags += [f"--set={setting}" for setting in settings]

    def command(self):
        return [*self.host.enter, "env", "-C", self.home, *self.wrap, self.binary, "serve", *self.flags]

    def copy_key(self):
        shutil.copy("cluster.key", self.home)


class Remote(Cluster):
    """The same brokers for a client that is not in the operator's folder, with the key."""

    def __init__(self, cluster, *flags):
        super().__init__(cluster.brokers)
        self.binary, self.flags = cluster.binary, flags

    def caudal(self, *arguments, **more):
        return super().caudal(*self.flags, *arguments, cwd=os.environ["XDG_CONFIG_HOME"], **more)


class Load:
    """A producer for all partitions, and a reader."""

    def __init__(self, client, history, cleanup):
        self.client, self.reader = client, clients.Reader(client)
        cleanup.callback(self.reader.close)
        self.producer = clients.Producer(client, history, range(PARTITIONS), per_second=100, timeout="60s")
        cleanup.callback(self.producer.kill)
        clients.wait_for_acks(client, [self.producer], 20)

    @contextlib.contextmanager
    def through(self, what):
        begin = time.monotonic()
        yield
        clients.wait_for_more_acks(self.client, [self.producer], 20)
        silence = self.producer.longest_silence(begin, time.monotonic())
        print(f"{what}: at most {max(silence, clients.SILENCE):.2f} s without acknowledgements", flush=True)


def plant(client, name):
    """Sends the word as a record, and as a topic's name to each broker: all but one forward that."""
    for broker in client.brokers:
        topic = f"{PLANTED}-{name}-{broker.node}"
        client.must("topic", "create", topic, "-r", "3", "-b", broker.address, "--timeout", "60s")
    client.must("produce", topic, stdin=PLANTED.encode())
    demand(PLANTED.encode() in client.must("consume", topic, "-o", "start", "-e"), "the planted record is not read")


@contextlib.contextmanager
def unreadable():
    with Capture(*WORDS) as capture:
        yield
    demand(capture.bytes[GRPC] and capture.bytes[PEER], f"REJECTED: the capture has only {capture.bytes}")
    demand(not capture.found, f"packets with plaintext, by port: {capture.found}")
    print(f"no planted word in {capture.bytes.total():,} bytes", flush=True)


def first_user(cluster):
    cluster.must("user", "create", "alice", "--admin", "-b", SEEDS[0], "--save")
    return Remote(cluster, "--profile", "alice")


def wait_for_status(cluster, **fields):
    def all_say_so():
        brokers = json.loads(cluster.run("security", "status", "--output", "json")[1])["brokers"]
        return all(fields.items() <= broker.items() for broker in brokers)

    cluster.wait_until(f"all brokers have {fields}", all_say_so)


def change_key(cluster):
    def step(*words):
        hashes = cluster.json("security", *words)["authorities"]
        for broker in cluster.brokers:
            broker.copy_key()
        wait_for_status(cluster, authorities=hashes)
        profiles = Path(os.environ["XDG_CONFIG_HOME"], "caudal", "config.toml")
        profiles.write_text(re.sub(r"authority = .*", f'authority = "{",".join(hashes)}"', profiles.read_text()))
        return hashes

    shutil.copy("cluster.key", "old.key")
    old, new = step("add-key")
    step("promote-key", new)
    step("drop-key", old, "--yes")
    code, _, error = cluster.run("topic", "list", "--cluster-key", "old.key")
    demand(code != 0 and old in error and new in error, f"the old key ends with {code}: {error}")
    time.sleep(2)  # connections of the old key end meanwhile


def verify_strictly(cluster):
    """OpenSSL, with names and dates, at every listener for clients."""
    context = ssl.create_default_context(cadata=cluster.json("security", "authority")["pem"])
    context.verify_flags |= ssl.VERIFY_X509_STRICT
    for version in (ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3):
        context.maximum_version = version
        for address in ((broker.host.address, port) for broker in cluster.brokers for port in (GRPC, HTTP, KAFKA)):
            context.wrap_socket(socket.create_connection(address, PATIENCE), server_hostname=address[0]).close()


def remove(cluster, broker):
    def members():
        return {node["node_id"] for node in cluster.json("cluster", "nodes")["nodes"]}

    cluster.brokers.remove(broker)
    others = {other.node for other in cluster.brokers}
    cluster.must("cluster", "remove", str(broker.node), "--yes")
    cluster.wait_until("the broker is removed", lambda: members() == others)
    broker.close()
    # Without its meta log it asks to be taken in anew.
    for lost in ([], ["meta.a", "meta.b"]):
        for name in lost:
            (broker.home / "caudal-data" / name).unlink()
        Path(broker.log).unlink()
        broker.spawn()
        code = broker.process.wait(PATIENCE)
        demand(code == 1 and "was removed" in broker.tail(), f"a removed broker ends with {code}:\n{broker.tail()}")
    demand(members() == others, "a removed broker has returned")


def from_nothing(cluster, fourth, history, cleanup):
    with unreadable():
        for broker in cluster.brokers:
            broker.copy_key()
        cluster.start()
        alice = first_user(cluster)
        clients.create_topic(alice, PARTITIONS)
        load = Load(alice, history, cleanup)
        with load.through("the key is changed"):
            change_key(cluster)
        with load.through("a broker joins, a year ahead, and restarts a year behind"):
            fourth.copy_key()
            fourth.configure(f"node.host={fourth.host.address}")
            cluster.brokers.append(fourth)
            for ahead in (YEAR, -YEAR):
                fourth.close()
                fourth.set_clock(ahead)
                fourth.start()
                cluster.wait_until("its clock is named", lambda: clocks.is_named(cluster, fourth))
                verify_strictly(cluster)
            plant(alice, "secured")
            fourth.set_clock(0)
        with load.through("a broker is removed and cannot return"):
            remove(cluster, cluster.brokers[2])
        finish(alice, [load.producer], [load.reader], history)


def plaintext_settings(broker):
    listen = [f"grpc.listen={broker.host.address}:{GRPC}", f"peer.listen={broker.host.address}:{PEER}"]
    return [*listen, "cluster.seeds=" + ",".join(f"{seed}:{PEER}" for seed in SEEDS), "security.allow_insecure=true"]


def restart(client, broker, *settings):
    broker.stop()
    broker.configure(*settings)
    broker.start()
    client.wait_until_well()


def move_over(cluster, _, history, cleanup):
    anonymous = Remote(cluster)
    for broker in cluster.brokers:
        broker.configure(*plaintext_settings(broker))
    cluster.start()
    with Capture(PLANTED.encode()) as control:
        plant(anonymous, "control")
    demand(control.found[GRPC] and control.found[PEER], f"REJECTED: in plaintext the capture finds only {control.found}")
    clients.create_topic(anonymous, PARTITIONS)
    before = Load(anonymous, history, cleanup)
    with before.through("a plaintext cluster gets the key"):
        for broker in cluster.brokers:
            broker.copy_key()
            restart(anonymous, broker, *plaintext_settings(broker), "security.require=false")
            if broker is not cluster.brokers[-1]:
                plant(anonymous, f"mixed{broker.node}")
        wait_for_status(cluster, security="optional", plaintext_peers=0)
    alice = first_user(cluster)
    after = Load(alice, history, cleanup)
    before.reader.close()
    demand(before.producer.finish() == 0, "the anonymous producer has failed")
    with unreadable(), after.through("it requires the key"):
        for broker in cluster.brokers:
            restart(alice, broker)
        plant(alice, "moved")
    code, _, error = anonymous.run("topic", "list")
    demand(code != 0 and "TLS" in error, f"a client without TLS ends with {code}: {error}")
    finish(alice, [after.producer], [after.reader], history)


def run(scene, binary, checker, hosts):
    with tempfile.TemporaryDirectory(prefix="caudal-tls-") as folder, contextlib.ExitStack() as cleanup:
        os.chdir(folder)
        os.mkdir("settings")
        os.environ["XDG_CONFIG_HOME"] = os.path.abspath("settings")
        library, history = clocks.build_library(folder), clients.History("history")
        brokers = [Broker(binary, host, library) for host in hosts]
        for broker in brokers:
            broker.address = broker.host.address
            cleanup.callback(broker.close)
        cluster = Cluster(brokers[:3])
        cluster.must("security", "init")
        scene(cluster, brokers[3], history, cleanup)
        code, said = history.check(checker)
    demand(code == 0, f"FAILED: the brokers broke their word: {said}")
    print(said)


def main():
    why = unusable()
    if why or len(sys.argv) != 3:
        sys.exit(f"tls: {why}" if why else __doc__)
    binary, checker = map(os.path.abspath, sys.argv[1:])
    with network.Network(4) as net:
        for scene in (from_nothing, move_over):
            run(scene, binary, checker, net.hosts)


if __name__ == "__main__":
    lifeline.main(main)
