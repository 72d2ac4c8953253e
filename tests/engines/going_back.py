"""Follows docs/guides/going-back-to-kafka.md from Caudal to Apache Kafka, with the page's own configuration and scripts.

`accounts` is compacted and has Caudal's own settings. `orders` has a trimmed start, an aborted transaction, and values that Kafka would
reject. `history` and `expired` have old timestamps, but only the retention of `history` is raised. `plans.replica` has future timestamps, and
a name that MirrorMaker skips by default, as has the group `connect-sink`. `legacy` has records that its current settings reject.
"""

import json
import os
import re
import shlex
import subprocess
import textwrap
import time
from contextlib import closing
from pathlib import Path
from typing import Any

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, ConfigResource, ConfigSource, NewTopic

from tests.testbed import PATIENCE, Cluster, free_ports, in_folder
from tests.engines.apache import Apache
from tests.engines.brokers import flags
from tests.engines.checks import check, wait_until
from tests.engines.programs import Program, Programs, output
from tests.engines.topics import Topics

GUIDE = Path(__file__).parents[2] / "docs/guides/going-back-to-kafka.md"
COUNT, TRIMMED, READ_BY_LAGGING = 200, 20, 100
YEAR_MS = 365 * 86_400_000
LAST_YEAR = int(time.time()) * 1000 - YEAR_MS
# For each topic, the settings that must arrive, and those that must not.
SETTINGS = {
    "accounts": ({"cleanup.policy": "compact"}, {"durability": "memory", "memory.sync": "immediate", "schema.validation.key": "none"}),
    "orders": (
        {"max.message.bytes": "4194304"},
        {"min.insync.replicas": "2", "compression.gzip.level": "0", "remote.storage.enable": "true", "local.retention.ms": "3600000"},
    ),
    "history": ({"retention.ms": "-1"}, {"message.timestamp.before.max.ms": "1000"}),
    "expired": ({"retention.ms": "86400000"}, {}),
    "plans.replica": ({"message.timestamp.after.max.ms": str(2 * YEAR_MS)}, {"message.timestamp.type": "LogAppendTime"}),
}
KEPT = ("accounts", "orders", "history", "plans.replica")
LEGACY = "legacy"
KAFKA = {"log.retention.check.interval.ms": 500, "log.initial.task.delay.ms": 0}


def block(containing: str) -> str:
    """The guide's only code block with this text."""
    blocks = re.findall(r"```\w+\n(.*?) *```", GUIDE.read_text(), re.DOTALL)
    [found] = [text for text in blocks if containing in text]
    return textwrap.dedent(found)


def run_block(containing: str, directory: Path, *arguments: str, **variables: str) -> subprocess.CompletedProcess[str]:
    """Sets no shell options, because a reader has only those of the block."""
    command = ["bash", "-c", block(containing), "guide", *arguments]
    environment = os.environ | {"no_proxy": "*"} | variables
    return subprocess.run(command, cwd=directory, env=environment, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=PATIENCE, check=False)


def check_success(what: str, done: subprocess.CompletedProcess[str]) -> None:
    check(what, (done.returncode, done.stderr), (0, ""))


def check_failure(what: str, done: subprocess.CompletedProcess[str], message: str) -> None:
    printed = done.stdout + done.stderr
    check(what, (done.returncode != 0, message if message in printed else printed), (True, message))


def write(caudal: Cluster) -> None:
    for topic, (copied, _) in SETTINGS.items():
        caudal.must("topic", "create", topic, "-p", "1", "-r", "3", *flags("-c", copied))

    producer = Producer({"bootstrap.servers": caudal.addresses("kafka"), "transactional.id": "writer", "message.max.bytes": 4 << 20})
    producer.init_transactions(PATIENCE)
    producer.begin_transaction()
    for _ in range(TRIMMED + 1):
        producer.produce("orders", "aborted")
    producer.flush(PATIENCE)
    producer.abort_transaction(PATIENCE)

    producer.begin_transaction()
    producer.produce("orders", "x" * (2 << 20))
    for number in range(1, COUNT):
        producer.produce("orders", f"order {number}", headers={"number": str(number)})
    for number in range(COUNT):
        producer.produce("accounts", None if number % 10 == 0 else str(number), key=f"account {number}")
        for topic in ("history", "expired"):
            producer.produce(topic, str(number), timestamp=LAST_YEAR + number)
        producer.produce("plans.replica", str(number), timestamp=LAST_YEAR + 2 * YEAR_MS)
    producer.commit_transaction(PATIENCE)

    # One aborted record remains. The timestamp limit would have rejected the records, so it comes after them.
    caudal.must("topic", "trim", "orders", "--before-offset", str(TRIMMED), "--yes")
    for topic in KEPT:
        caudal.must("topic", "alter", "--yes", topic, *flags("--set", SETTINGS[topic][1]))
    for group in ("drained", "connect-sink"):
        caudal.must("consume", "orders", "-g", group, "-n", str(COUNT))
    caudal.must("consume", "orders", "-g", "lagging", "-n", str(READ_BY_LAGGING))


def write_legacy(caudal: Cluster) -> None:
    """A record without a key, a large one and one from the future, followed by settings that reject each."""
    caudal.must("topic", "create", LEGACY, "-p", "1", "-r", "3", "-c", f"message.timestamp.after.max.ms={2 * YEAR_MS}")
    producer = Producer({"bootstrap.servers": caudal.addresses("kafka")})
    producer.produce(LEGACY, "no key")
    producer.produce(LEGACY, "x" * 100_000, key="large")
    producer.produce(LEGACY, "future", key="future", timestamp=LAST_YEAR + 2 * YEAR_MS)
    producer.flush(PATIENCE)

    rejecting = {"cleanup.policy": "compact", "max.message.bytes": "50000", "message.timestamp.after.max.ms": "3600000"}
    caudal.must("topic", "alter", "--yes", LEGACY, *flags("--set", rejecting))


def cli_variables(caudal: Cluster, directory: Path) -> dict[str, str]:
    """The environment in which the guide's `caudal` is the binary under test."""
    (directory / "bin").mkdir()
    (directory / "bin/caudal").symlink_to(Path(caudal.binary).resolve())
    return {"PATH": f"{directory}/bin:{os.environ['PATH']}", "CAUDAL_BROKERS": caudal.address, "TZ": "UTC"}


def apply_remedies(caudal: Cluster, directory: Path, variables: dict[str, str]) -> None:
    found = run_block("keyless", directory, LEGACY, *SETTINGS, **variables)
    commands = [shlex.split(line, comments=True) for line in found.stdout.splitlines()]
    check("the guide finds each record that Kafka would reject", (found.returncode, [command[3] for command in commands]), (0, [LEGACY] * 3))
    for command in commands:
        caudal.must(*command[1:])


def check_legacy(programs: Programs, source: str, target: str) -> None:
    wait_until("Kafka has the records that the old settings would reject", lambda: records(target, LEGACY) == records(source, LEGACY))
    check("those are three", len(records(target, LEGACY)), 3)
    output(*config_tool(programs, target, LEGACY), "--alter", "--add-config", "cleanup.policy=compact,max.message.bytes=50000")


def check_old_timestamps(directory: Path, variables: dict[str, str]) -> None:
    done = run_block("strftime", directory, **variables)
    check("the guide finds the oldest date", (done.returncode, done.stdout[:10]), (0, time.strftime("%F", time.gmtime(LAST_YEAR // 1000))))


def start_mirror(programs: Programs, source: str, target: str) -> Program:
    lines = [line for line in block("clusters=").splitlines() if line and not line.startswith("#")]
    settings = dict(line.split("=", 1) for line in lines)
    settings |= {"caudal.bootstrap.servers": source, "kafka.bootstrap.servers": target, "replication.factor": "1"}

    # Kafka has only one broker here.
    for topic in ("checkpoints.topic", "offset-syncs.topic", "offset.storage", "status.storage", "config.storage"):
        settings[f"{topic}.replication.factor"] = "1"
    settings |= {"offset.storage.partitions": "1", "status.storage.partitions": "1", "kafka.offset.flush.interval.ms": "1000"}
    mirror: Program = programs.java("mirror", "org.apache.kafka.connect.mirror.MirrorMaker", settings, "--clusters", "kafka")
    return mirror


def records(bootstrap: str, topic: str) -> list[list[Any]]:
    """Every field of every committed record, except its offset."""
    lines = output(*Topics(bootstrap).kcat, "-C", "-t", topic, "-e", "-J", "-X", "fetch.wait.max.ms=20").splitlines()
    return [[record.get(field) for field in ("partition", "ts", "tstype", "key", "payload", "headers")] for record in map(json.loads, lines)]


def overrides(admin: AdminClient, topic: str) -> dict[str, str]:
    [result] = admin.describe_configs([ConfigResource("topic", topic)]).values()
    return {name: entry.value for name, entry in result.result().items() if entry.source == ConfigSource.DYNAMIC_TOPIC_CONFIG.value}


def compare(source: str, target: str, directory: Path, *topics: str) -> subprocess.CompletedProcess[str]:
    for name, bootstrap in (("caudal", source), ("kafka", target)):
        (directory / f"{name}.conf").write_text(f"bootstrap.servers={bootstrap}\n")
    return run_block("last()", directory, *topics)


def check_comparison(source: str, target: str, directory: Path) -> None:
    """MirrorMaker must be stopped, so that it does not remove the differences."""
    check_success("the guide's comparison agrees", compare(source, target, directory, *KEPT))
    check_failure("it notices missing records", compare(source, target, directory, "expired", "orders"), "> expired/0 empty")
    check_failure("it needs a topic", compare(source, target, directory), "name the topics")
    check_failure("it rejects a misspelled topic", compare(source, target, directory, "odrers"), "topic odrers does not exist")
    check("it has not created that topic", "odrers" not in Topics(source).names())
    unreachable = f"127.0.0.1:{free_ports(1)[0]}"
    check_failure("it fails without the clusters", compare(unreachable, unreachable, directory, "orders"), "Failed to acquire metadata")

    for bootstrap, value in ((source, b"\x80\x81"), (target, b"\x90\x91")):
        admin = AdminClient({"bootstrap.servers": bootstrap})
        for created in admin.create_topics([NewTopic(name, 2) for name in ("binary", "aborted", "empty")]).values():
            created.result()
        producer = Producer({"bootstrap.servers": bootstrap, "transactional.id": "different"})
        producer.init_transactions(PATIENCE)
        producer.begin_transaction()
        for topic in ("binary", "aborted"):
            producer.produce(topic, value, partition=1, timestamp=LAST_YEAR + YEAR_MS)
        producer.commit_transaction(PATIENCE)

        # More aborted records than the script reads at first.
        producer.begin_transaction()
        for _ in range(1100):
            producer.produce("aborted", "aborted", partition=1)
        producer.flush(PATIENCE)
        producer.abort_transaction(PATIENCE)

    check_failure("it notices different binary values", compare(source, target, directory, "binary"), "> binary/1")
    check_failure("it looks past aborted records", compare(source, target, directory, "aborted"), "> aborted/1")
    check_success("it accepts a topic that is empty on both", compare(source, target, directory, "empty"))


def check_topics(source: str, target: str, directory: Path) -> None:
    admin = AdminClient({"bootstrap.servers": target})
    wait_until("Kafka has every topic", lambda: {*SETTINGS, LEGACY} - Topics(target).names(), set())
    expected = {topic: copied for topic, (copied, _) in SETTINGS.items()}
    check("they have exactly the settings that Kafka supports", {topic: overrides(admin, topic) for topic in SETTINGS}, expected)

    wait_until("every record has arrived", lambda: {topic: len(records(target, topic)) for topic in KEPT}, dict.fromkeys(KEPT, COUNT))
    with closing(Consumer({"bootstrap.servers": target, "group.id": "unused"})) as consumer:
        expired = TopicPartition("expired", 0)
        wait_until("Kafka has deleted the old records of expired", lambda: consumer.get_watermark_offsets(expired, PATIENCE), (COUNT, COUNT))
    check("Caudal still has them", len(records(source, "expired")), COUNT)

    for topic in KEPT:
        check(f"the copy of {topic} equals the source", records(target, topic) == records(source, topic))


def committed(bootstrap: str, group: str) -> int:
    with closing(Consumer({"bootstrap.servers": bootstrap, "group.id": group})) as consumer:
        [partition] = consumer.committed([TopicPartition("orders", 0)], PATIENCE)
        return int(partition.offset)


def check_groups(target: str) -> None:
    wait_until("the group without lag is at the end of the copy", lambda: committed(target, "drained"), COUNT)
    wait_until("so is the group of a Connect sink", lambda: committed(target, "connect-sink"), COUNT)
    wait_until("the group with lag has an offset", lambda: committed(target, "lagging") >= 0)
    repeated = READ_BY_LAGGING - committed(target, "lagging")
    check(f"it repeats {repeated} records, and skips none", repeated >= 0)


def check_schemas(caudal: Cluster, directory: Path) -> None:
    def register(subject: str, name: str, fields: dict[str, str], *options: str) -> None:
        path = directory / "schema.avsc"
        path.write_text(json.dumps({"type": "record", "name": name, "fields": [{"name": key, "type": kind} for key, kind in fields.items()]}))
        caudal.must("schema", "register", subject, str(path), *options)

    def call(cluster: Cluster, method: str, path: str, body: Any = None) -> Any:
        data = [] if body is None else ["-H", "Content-Type: application/json", "-d", json.dumps(body)]
        options = [] if method == "GET" else ["--fail"]
        return json.loads(output("curl", "-sS", "--noproxy", "*", "-X", method, *options, *data, f"{url(cluster)}/{path}"))

    def url(cluster: Cluster) -> str:
        return f"http://{cluster.brokers[0].ready['registry']}"

    def contents(cluster: Cluster) -> dict[str, Any]:
        scopes = ("", "/orders-value", "/shop%2Fmoney", "/notes", "/planned")
        paths = ["schemas?deleted=true", *(kind + scope for kind in ("config", "mode") for scope in scopes)]
        return {path: call(cluster, "GET", path) for path in paths}

    def copy(target: Cluster) -> subprocess.CompletedProcess[str]:
        return run_block("IMPORT", directory, "planned", FROM=url(caudal), TO=url(target))

    # The first id is unused, so that a registry that assigns its own fails. `orders-value` sorts before the subject to which it refers.
    register("unused", "Unused", {})
    caudal.must("schema", "delete", "unused", "--yes")
    caudal.must("schema", "delete", "unused", "--permanent", "--yes")
    register("shop/money", "Money", {"cents": "long"})
    register("orders-value", "Order", {"id": "long"})
    caudal.must("schema", "compatibility", "orders-value", "--set", "none")
    register("orders-value", "Order", {"total": "Money"}, "--reference", "Money=shop/money@1")
    caudal.must("schema", "delete", "orders-value@1", "--yes")

    # `shop/money` inherits its level, `planned` has no versions, and the highest id is permanently deleted.
    call(caudal, "POST", "subjects/notes/versions", {"schema": '"int"', "metadata": {"properties": {"owner": "me"}}})
    call(caudal, "POST", "subjects/events/versions", {"schemaType": "PROTOBUF", "schema": 'syntax="proto3"; message Event { int32 id = 1; }'})
    call(caudal, "PUT", "config", {"compatibility": "FULL", "normalize": True})
    call(caudal, "PUT", "config/notes", {"normalize": False})
    call(caudal, "PUT", "config/planned", {"compatibility": "NONE"})
    call(caudal, "PUT", "mode/notes", {"mode": "READONLY"})
    highest = call(caudal, "POST", "subjects/unused/versions", {"schema": '"float"'})["id"]
    call(caudal, "DELETE", "subjects/unused")
    call(caudal, "DELETE", "subjects/unused?permanent=true")

    (directory / "registry").mkdir()
    with closing(in_folder(caudal.binary, directory / "registry", 1, listeners=["registry"])) as target:
        target.start()
        for attempt in ("first", "second"):
            check_success(f"the {attempt} run of the schema script succeeds", copy(target))
            check("the new registry has the same versions, deletions and settings", contents(target), contents(caudal))

        added = call(target, "POST", "subjects/added/versions", {"schema": '"double"'})["id"]
        check("it does not reuse the id of a deleted schema", added > highest)
        before = contents(target)
        check_failure("the script rejects a registry that is in use", copy(target), "only the new registry has these versions")
        check("it leaves that registry unchanged", contents(target), before)
        call(target, "DELETE", "subjects/added")
        call(target, "DELETE", "subjects/added?permanent=true")

        call(caudal, "DELETE", "mode/notes")
        call(caudal, "POST", "subjects/notes/versions", {"schema": '{"type": "int", "z": 1, "a": 2}'})
        call(caudal, "DELETE", "subjects/events")
        call(caudal, "PUT", "mode", {"mode": "READONLY"})
        check_success("the script runs after further changes", copy(target))
        check("it copies them", contents(target), contents(caudal))


def config_tool(programs: Programs, bootstrap: str, topic: str) -> list[str]:
    return ["java", "-cp", f"{programs.jars}/kafka/*", "org.apache.kafka.tools.ConfigCommand", "--bootstrap-server", bootstrap, "--topic", topic]


def check_restored_retention(programs: Programs, target: str) -> None:
    output(*config_tool(programs, target, "history"), "--alter", "--add-config", "retention.ms=604800000")
    with closing(Consumer({"bootstrap.servers": target, "group.id": "unused"})) as consumer:
        history = TopicPartition("history", 0)
        wait_until("restoring the retention deletes the old records", lambda: consumer.get_watermark_offsets(history, PATIENCE), (COUNT, COUNT))


def check_config_tool(programs: Programs, source: str) -> None:
    tool = config_tool(programs, source, "accounts")
    output(*tool, "--alter", "--add-config", "durability=synced")
    wait_until("kafka-configs sets and reads a setting that is reported as read-only", lambda: b" durability=synced sensitive" in output(*tool, "--describe"))


def configure(caudal: Cluster, directory: Path) -> None:
    """Called before the brokers start."""
    for broker in caudal.brokers:
        broker.settings += ["registry.listen=127.0.0.1:0", f"remote.url={directory / 'remote'}"]
    (directory / "remote").mkdir()


def run(caudal: Cluster, programs: Programs) -> None:
    write(caudal)
    check("no transaction is open", caudal.json("transaction", "list")["transactions"], [])
    write_legacy(caudal)
    variables = cli_variables(caudal, programs.directory)
    check_old_timestamps(programs.directory, variables)
    apply_remedies(caudal, programs.directory, variables)
    check_schemas(caudal, programs.directory)

    kafka = Apache(programs, "kafka", KAFKA)
    mirror = start_mirror(programs, caudal.addresses("kafka"), kafka.bootstrap)
    check_topics(caudal.addresses("kafka"), kafka.bootstrap, programs.directory)
    check_groups(kafka.bootstrap)
    check_legacy(programs, caudal.addresses("kafka"), kafka.bootstrap)
    mirror.stop()
    check_comparison(caudal.addresses("kafka"), kafka.bootstrap, programs.directory)
    check_restored_retention(programs, kafka.bootstrap)
    check_config_tool(programs, caudal.addresses("kafka"))
