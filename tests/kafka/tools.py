"""Kafka's own command line tools against Apache Kafka and against Caudal: the same steps, and what each has to say.

    tools.py KAFKA CAUDAL

Both are addresses; `CLASSPATH` has Kafka's jars. A step that Kafka does not pass is a mistake of this file, one that only Caudal
does not pass is a fault of Caudal's.
"""

import json
import re
import shlex
import subprocess
import sys
import tempfile
import textwrap
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

PATIENCE_S = 60

# The scripts in Kafka's bin/ folder start these classes.
TOOLS = {
    "kafka-acls": "AclCommand",
    "kafka-broker-api-versions": "BrokerApiVersionsCommand",
    "kafka-cluster": "ClusterTool",
    "kafka-configs": "ConfigCommand",
    "kafka-console-consumer": "consumer.ConsoleConsumer",
    "kafka-console-producer": "ConsoleProducer",
    "kafka-console-share-consumer": "consumer.ConsoleShareConsumer",
    "kafka-consumer-groups": "consumer.group.ConsumerGroupCommand",
    "kafka-consumer-perf-test": "ConsumerPerformance",
    "kafka-delete-records": "DeleteRecordsCommand",
    "kafka-e2e-latency": "EndToEndLatency",
    "kafka-get-offsets": "GetOffsetShell",
    "kafka-groups": "GroupsCommand",
    "kafka-leader-election": "LeaderElectionCommand",
    "kafka-log-dirs": "LogDirsCommand",
    "kafka-metadata-quorum": "MetadataQuorumCommand",
    "kafka-producer-perf-test": "ProducerPerformance",
    "kafka-reassign-partitions": "reassign.ReassignPartitionsCommand",
    "kafka-share-groups": "consumer.group.ShareGroupCommand",
    "kafka-topics": "TopicCommand",
    "kafka-verifiable-consumer": "VerifiableConsumer",
    "kafka-verifiable-producer": "VerifiableProducer",
}


class Step(NamedTuple):
    """A command, and what it has to say: patterns that are found in its output."""

    command: str
    says: list[str] = []
    code: int = 0
    typed: str = ""


def steps(folder: Path) -> list[Step]:
    """All of them, in the order in which they need each other."""
    deleted, moved = folder / "deleted.json", folder / "moved.json"
    partition = {"topic": "t", "partition": 0}
    deleted.write_text(json.dumps({"version": 1, "partitions": [{**partition, "offset": 1}]}))
    moved.write_text(json.dumps({"version": 1, "partitions": [{**partition, "replicas": [1]}]}))
    keyed = "--reader-property parse.key=true --reader-property key.separator=:"
    shown = " ".join(f"--formatter-property print.{what}=true" for what in ["partition", "offset", "headers", "key"])
    return [
        Step("kafka-topics --create --topic t --partitions 2 --config retention.ms=86400000", ["Created topic t"]),
        Step("kafka-topics --create --topic t", ["TopicExistsException"], code=1),
        Step("kafka-topics --create --topic t --if-not-exists"),
        Step("kafka-topics --create --topic bad --config no.such=1", ["InvalidConfigurationException"], code=1),
        Step("kafka-topics --create --topic assigned --replica-assignment 1,1,1", ["Created topic assigned"]),
        Step(
            "kafka-topics --describe --topic t",
            [r"PartitionCount: 2\s+ReplicationFactor: 1\s.*retention.ms=86400000", r"Partition: 1\s+Leader: 1\s+Replicas: 1"],
        ),
        Step("kafka-topics --describe --unavailable-partitions", [r"\A\s*\Z"]),
        Step("kafka-topics --alter --topic t --partitions 3"),
        Step("kafka-topics --alter --topic t --partitions 2", ["InvalidPartitionsException"], code=1),
        Step("kafka-topics --list", ["^assigned$", "^t$"]),
        # The keys go to the partitions 0, 1 and 2.
        Step(
            f"kafka-console-producer --topic t --compression-codec zstd {keyed} --reader-property parse.headers=true",
            typed="n:1\tf:one\nn:2\ta:two\nn:3\tb:three",
        ),
        Step(
            f"kafka-console-consumer --topic t --group g --from-beginning --max-messages 3 {shown}",
            ["Processed a total of 3 messages"],
        ),
        Step(
            f"kafka-console-consumer --topic t --partition 0 --offset 0 --max-messages 1 {shown}",
            [r"^Partition:0\s+Offset:0\s+n:1\s+f\s+one$"],
        ),
        Step(
            "kafka-console-consumer --include 't|u' --group newer --from-beginning --max-messages 3 "
            "--command-property group.protocol=consumer",
            ["Processed a total of 3 messages"],
        ),
        Step(f"kafka-console-producer --topic t --sync {keyed}", typed="f:four\nf:five\nf:six\nf:seven"),
        Step("kafka-consumer-groups --list --state --type", [r"g\s+Classic\s+Empty", r"newer\s+Consumer\s+Empty"]),
        Step("kafka-consumer-groups --describe --group g", [r"^g\s+t\s+0\s+1\s+5\s+4\s", r"^g\s+t\s+1\s+1\s+1\s+0\s"]),
        Step("kafka-consumer-groups --describe --group g --state", [r"g\s+127.0.0.1:\d+\s+\(1\)\s.*Empty\s+0"]),
        Step("kafka-consumer-groups --describe --group g --members", ["no active members"]),
        Step("kafka-consumer-groups --describe --group none", ["GroupIdNotFoundException"]),
        Step(
            "kafka-consumer-groups --reset-offsets --group g --topic t --to-earliest --execute",
            [r"g\s+t\s+2\s+0\s", r"g\s+t\s+1\s+0\s", r"g\s+t\s+0\s+0\s"],
        ),
        Step("kafka-consumer-groups --reset-offsets --group g --topic t --by-duration PT1H --dry-run", [r"g\s+t\s+0\s+0\s"]),
        Step("kafka-consumer-groups --delete-offsets --group g --topic t:2", [r"t\s+2\s+Successful"]),
        Step("kafka-configs --group g --describe", ["^Dynamic configs for group g are:"]),
        Step("kafka-consumer-groups --delete --group g --group newer", ["was successful"]),
        Step("kafka-groups --list", ["GROUP"]),
        Step("kafka-get-offsets --topic t --time earliest", ["^t:0:0$", "^t:1:0$", "^t:2:0$"]),
        Step("kafka-get-offsets --topic t --time latest", ["^t:0:5$", "^t:1:1$", "^t:2:1$"]),
        Step("kafka-get-offsets --topic t --time max-timestamp", ["^t:0:4$"]),
        Step(f"kafka-delete-records --offset-json-file {deleted}", [r"partition: t-0\s+low_watermark: 1"]),
        Step("kafka-get-offsets --topic-partitions t:0 --time earliest", ["^t:0:1$"]),
        Step("kafka-configs --topic t --alter --add-config segment.ms=3600000,cleanup.policy=[delete]", ["Completed"]),
        Step("kafka-configs --topic t --alter --add-config retention.bytes=x", ["InvalidConfigurationException"], code=1),
        Step("kafka-configs --topic t --alter --delete-config retention.ms", ["Completed"]),
        Step("kafka-configs --topic t --describe", ["cleanup.policy=delete", "segment.ms=3600000"]),
        Step("kafka-configs --broker 1 --describe --all", ["log.retention.ms=", "num.partitions=1"]),
        Step("kafka-leader-election --election-type preferred --all-topic-partitions"),
        Step(f"kafka-reassign-partitions --reassignment-json-file {moved} --execute", ["Successfully started"]),
        Step(f"kafka-reassign-partitions --reassignment-json-file {moved} --verify", ["t-0 is completed", "Clearing topic-level"]),
        Step("kafka-reassign-partitions --list", ["No partition reassignments found"]),
        Step("kafka-log-dirs --describe --topic-list t", [r'"partition":"t-0","size":\d+,"offsetLag":0,"isFuture":false']),
        Step("kafka-metadata-quorum describe --status", [r"LeaderId:\s+1$", r"MaxFollowerLag:\s+0", r'CurrentVoters:.*"id": 1\b']),
        Step("kafka-metadata-quorum describe --replication", [r"^1\s.*Leader"]),
        Step("kafka-cluster cluster-id", ["Cluster ID: .+"]),
        Step("kafka-cluster list-endpoints", [r"^1\s+127.0.0.1\s+\d+\s.*unfenced\s+broker"]),
        Step("kafka-broker-api-versions", [r"Produce\(0\): 0 to 13", r"ConsumerGroupHeartbeat\(68\): 0 to 1"]),
        Step("kafka-acls --list", ["SecurityDisabledException"], code=1),
        Step(
            "kafka-producer-perf-test --topic load --num-records 20000 --record-size 100 --throughput -1 "
            "--command-property acks=all",
            ["20000 records sent"],
        ),
        Step("kafka-consumer-perf-test --topic load --num-records 20000 --timeout 20000", [r", 20000, "]),
        Step("kafka-e2e-latency --topic latency --num-records 50 --producer-acks all --record-size 100", ["Avg latency"]),
        Step("kafka-verifiable-producer --topic load --max-messages 5", ['"sent":5,"acked":5']),
        Step("kafka-verifiable-consumer --topic load --group-id v --max-messages 100", ["records_consumed"]),
        Step("kafka-topics --delete --topic 'lat.*'"),
        Step("kafka-topics --delete --topic gone", ["does not exist as expected"], code=1),
    ]


def run(step: Step, address: str) -> tuple[str, str]:
    """What the command wrote, and what is wrong with that: nothing, if all is well."""
    tool, *arguments = shlex.split(step.command)
    server = ["--bootstrap-server", address]
    # This one takes it before its own command only, and kafka-cluster after it.
    arguments = [*server, *arguments] if tool == "kafka-metadata-quorum" else [*arguments, *server]
    # As the scripts start them, but compiled once: each lives for a second.
    java = ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]
    command = [*java, f"org.apache.kafka.tools.{TOOLS[tool]}", *arguments]
    try:
        ran = subprocess.run(command, input=step.typed, capture_output=True, text=True, timeout=PATIENCE_S, check=False)
    except subprocess.TimeoutExpired:
        return "", f"not through after {PATIENCE_S} s"
    output = ran.stdout + ran.stderr
    if ran.returncode != step.code:
        return output, f"exit code {ran.returncode} instead of {step.code}"
    unsaid = [pattern for pattern in step.says if not re.search(pattern, output, re.MULTILINE)]
    return output, "" if not unsaid else f"it does not say {unsaid[0]}"


def main(steps: Callable[[Path], list[Step]]) -> None:
    """Runs each step against both at the same time."""
    kafka, caudal = sys.argv[1:]
    failed = 0
    with tempfile.TemporaryDirectory() as folder, ThreadPoolExecutor(2) as pool:
        for step in steps(Path(folder)):
            results = list(pool.map(lambda address, step=step: run(step, address), [kafka, caudal]))
            print(*("FAILED" if wrong else "ok" for _, wrong in results), step.command.replace(folder, ""), flush=True)
            for name, (output, wrong) in zip(["Apache Kafka", "Caudal"], results, strict=True):
                if wrong:
                    failed += 1
                    print(f"  {name}: {wrong}", textwrap.indent(output.strip()[:2000], "    "), sep="\n", flush=True)
    if failed:
        sys.exit(f"{failed} steps failed")


if __name__ == "__main__":
    main(steps)
