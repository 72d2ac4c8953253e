"""The workloads that produce and consume with full clients: `caudal bench`, or the Java program."""

import json
from collections.abc import Callable
from functools import partial
from typing import Literal, NamedTuple

from benches.compare import usage
from benches.compare.loads import CaudalBench, JavaLoad, Report
from benches.compare.packages import output
from benches.runner.deployment import Deployment
from benches.runner.row import Sample

Kind = Literal["pipelined", "one-in-flight", "end-to-end", "catch-up", "fleet"]

KIB = 1024
FLEET_CONSUMERS = 4
# More records per second than one producer can send.
SATURATING_RATE = 5_000_000
# The backlog of a catch-up must fit into the page cache, so it is written for at most this long and read repeatedly.
FILL_SECONDS_MAX = 2


class Stream(NamedTuple):
    kind: Kind
    size: int = KIB
    # Records per second, for the kinds that have a schedule.
    rate: int = 0
    # For each second of a run, the records that an extra consumer is behind at its start.
    backlog: int = 0
    partitions: int = 1

    def run(self, deployment: Deployment, seconds: float) -> Sample:
        settings = deployment.turn.settings
        if not deployment.turn.system.uses_sdk:
            with deployment.java_topic(self.partitions) as java:
                return self._measure(partial(self._run_java, java, settings), java, deployment, seconds)
        caudal = deployment.caudal
        is_supported = self.kind != "fleet" or "\n  group " in output(caudal.binary, "bench", "--help")
        sdk = CaudalBench(caudal.binary if is_supported else deployment.site.binary, caudal)
        if self.kind == "fleet":
            # `bench group` creates and deletes its own topic.
            deployment.note_disk_usage()
            topic = f"-p {self.partitions} -r {len(caudal.ports)}" + "".join(f" -c {each}" for each in caudal.topic_settings(deployment.is_synced))
        else:
            topic = f"--topic {deployment.create_topic(self.partitions)} --no-verify"
        return self._measure(partial(self._run_sdk, sdk, topic, settings), sdk, deployment, seconds)

    def _measure(self, run: Callable[[Kind, float], Report], load: CaudalBench | JavaLoad, deployment: Deployment, seconds: float) -> Sample:
        def work() -> Report:
            report = run(self.kind, seconds)
            while self.kind == "catch-up" and report["seconds"] < seconds:
                again = run(self.kind, seconds)
                report["records"] += again["records"]
                report["seconds"] += again["seconds"]
            return report

        if self.kind == "catch-up":
            run("pipelined", min(seconds / 2, FILL_SECONDS_MAX))
        sample = usage.observe(work, deployment, load, "records/s")
        return {"MB/s": sample["records/s"] * self.size / 1e6} | sample

    def _warm_up_ms(self, seconds: float) -> int:
        """The unmeasured start of a fleet run. At full speed the producer would never get past it."""
        return 0 if self.rate == SATURATING_RATE else round(min(500, seconds * 250))

    def _run_java(self, java: JavaLoad, settings: str, kind: Kind, seconds: float) -> Report:
        if kind == "fleet":
            settings += f" consumers={FLEET_CONSUMERS} backlog={self.backlog * seconds:.0f} warm-up-ms={self._warm_up_ms(seconds)}"
        return java.ask(f"{kind} size={self.size} ms={seconds * 1000:.0f} rate={self.rate} {settings}")

    def _run_sdk(self, sdk: CaudalBench, topic: str, settings: str, kind: Kind, seconds: float) -> Report:
        sent = f"--size {self.size} --duration {seconds * 1000:.0f}ms {settings}"
        group = f"--consumers {FLEET_CONSUMERS} --backlog {self.backlog * seconds:.0f} --warm-up {self._warm_up_ms(seconds)}ms"
        command = {
            "pipelined": f"produce {sent}",
            "one-in-flight": f"produce --in-flight 1 {sent}",
            "end-to-end": f"latency --rate {self.rate}/s {sent}",
            "catch-up": "consume",
            "fleet": f"group {group} --rate {self.rate}/s {sent}",
        }[kind]
        report: Report = json.loads(sdk.execute(f"bench {command} {topic} --output json"))
        return report
