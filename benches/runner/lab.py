"""Starts the servers and clients that a turn needs, and runs it. The JVMs stay warm for as long as the place is the same."""

import os
import statistics
from contextlib import ExitStack, suppress
from dataclasses import replace
from functools import partial
from pathlib import Path

from benches.cloud import models
from benches.cloud.load import fill_journal
from benches.compare import machine
from benches.compare.light.system import Programs
from benches.compare.loads import JavaLoad
from benches.compare.packages import Packages
from benches.compare.servers import Caudal, Kafka, Nats, Redis, Servers
from benches.runner.deployment import Deployment, Site
from benches.runner.loop import FAILURES, log
from benches.runner.row import CAUDAL, DISK, KAFKA, NATS, Place, Row, Sample, System, Turn

BARE_BLOCK_BYTES = 1 << 20
# Among the hundreds of threads of a saturated cluster, JIT compilers would get little time.
WARM_UP_NICE = -8


def server_of(system: System) -> System:
    """One server of Caudal or Kafka serves all clients and both durabilities."""
    if system.is_caudal:
        return CAUDAL._replace(build=system.build, volume=system.volume)
    return KAFKA if system.is_kafka else system


class Lab:
    def __init__(self, builds: dict[str, Path], packages: Packages | None, scratch: Path, profile: Path | None) -> None:
        self.builds = builds
        self.packages = packages
        self.site = Site(scratch, Programs(scratch), Place(), self._java, builds[CAUDAL.build], profile)
        self.row_name = ""
        self.network = ExitStack()
        self.running: dict[System, tuple[Deployment, ExitStack]] = {}
        self.java: JavaLoad | None = None

    def run(self, turn: Turn) -> Sample:
        self._enter(turn)
        if turn.system == DISK:
            is_quiet = machine.settle()
            seconds = statistics.fmean(machine.bare_writes(self.site.scratch, BARE_BLOCK_BYTES, turn.seconds))
            return {"MB/s": BARE_BLOCK_BYTES / seconds / 1e6, "quiet": is_quiet}
        server = server_of(turn.system)
        try:
            deployment = self._deployment(server, turn)
            sample = self._run_workload(deployment, turn)
            if turn.row.single_run_seconds or (server.is_caudal and turn.row.place.is_cloud and not turn.row.has_kafka):
                self._stop(server)
            else:
                deployment.clear()
        except FAILURES:
            if turn.row.has_java_client(turn.system):
                self._stop_java()
            self._recover(server)
            raise
        return sample | {"quiet": deployment.was_quiet}

    def finish(self, row: Row) -> None:
        """Deletes the topics that Kafka has kept for a row."""
        if KAFKA in self.running:
            self.running[KAFKA][0].release_topics(row)
            self._recover(KAFKA)

    def close(self) -> None:
        self._stop_java()
        for server in list(self.running):
            self._stop(server)
        self.network.close()

    def _enter(self, turn: Turn) -> None:
        row = turn.row
        if row.place != self.site.place:
            self.close()
            if row.place.round_trip_ms:
                self.network.enter_context(models.delayed_network(row.place.round_trip_ms, self.site.scratch))
            self.site = replace(self.site, place=row.place)
        if row.name != self.row_name:
            self.row_name = row.name
            for server in list(self.running):
                # An idle Kafka takes CPU time, so it exits before the rows that do not need it.
                if not (server.is_kafka and row.has_kafka):
                    self._stop(server)

    def _run_workload(self, deployment: Deployment, turn: Turn) -> Sample:
        deployment.turn = turn
        jvms = deployment.servers.pids if turn.system.is_kafka else []
        if turn.row.has_java_client(turn.system):
            jvms.append(self._java().process.pid)
        deployment.compilers = machine.compiler_threads(jvms)
        if turn.is_warm_up:
            machine.set_priority(deployment.compilers, os.nice(0) + WARM_UP_NICE)
        try:
            return turn.row.workload(deployment, turn.seconds)
        finally:
            machine.set_priority(deployment.compilers, os.nice(0))

    def _deployment(self, server: System, turn: Turn) -> Deployment:
        if server not in self.running:
            place, stack = turn.row.place, ExitStack()
            site = replace(self.site, place=place._replace(volume=server.volume or place.volume))
            deployment = stack.enter_context(site.deploy(turn, partial(self._start, server, turn.row)))
            self.running[server] = deployment, stack
            # The cloud's workloads do this themselves, and the light client has no TLS.
            if not place.is_cloud and not turn.row.uses_tls:
                fill_journal(deployment)
        return self.running[server][0]

    def _start(self, server: System, row: Row, directory: Path, count: int) -> Servers:
        if server.is_caudal:
            return Caudal(directory, count, self.builds[server.build], row.uses_tls)
        assert self.packages
        if server.is_kafka:
            log(f"starting {count} × Kafka")
            flags = ["-XX:TieredStopAtLevel=1"] if row.place.uses_c1 else []
            # One warm cluster serves the rows with and without TLS.
            return Kafka(directory, count, self.packages, tls=count > 1, sasl=count > 1 and row.place.is_cloud, jvm_flags=flags)
        if server.product == NATS.product:
            return Nats(directory, count, self.packages.nats, server.is_synced)
        return Redis(directory, self.packages, server.is_synced)

    def _recover(self, server: System) -> None:
        """A new Kafka would take minutes to warm up, so it stays if it can delete its topics. Other servers are replaced."""
        if server.is_kafka and server in self.running:
            with suppress(*FAILURES):
                self.running[server][0].clear()
                return
        self._stop(server)

    def _stop(self, server: System) -> None:
        if server in self.running:
            self.running.pop(server)[1].close()

    def _java(self) -> JavaLoad:
        if not self.java:
            assert self.packages
            self.java = JavaLoad(self.packages.classpath, self.site.scratch / "java.log")
        return self.java

    def _stop_java(self) -> None:
        if self.java:
            self.java.close()
            self.java = None
