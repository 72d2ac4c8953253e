"""Fetches the other systems from their packages, once, and compiles the load program."""

import os
import re
import shutil
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parent.parent
NATS_MODULE = "github.com/nats-io/nats-server/v2@v2.15.3"
REDIS_PACKAGE = "redis-server=8.8.0"


class Unavailable(Exception):
    """A program cannot be had on this machine."""


def output(*command: str | Path, **environment: str) -> str:
    name = Path(command[0]).name
    try:
        ran = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, env=os.environ | environment)
    except OSError as error:
        raise Unavailable(f"{name} cannot be started: {error.strerror}") from None
    if ran.returncode != 0:
        raise Unavailable(f"{name} ended with exit code {ran.returncode}\n{(ran.stdout + ran.stderr)[-2000:]}")
    return ran.stdout


def version(text: str) -> str:
    found = re.search(r"\d+(\.\d+)*", text)
    return found[0] if found else "of an unknown version"


def nats_server(folder: Path) -> Path:
    """Builds the server, unless the directory has it."""
    server = folder / "nats-server"
    if not server.exists():
        print("building NATS with Go", file=sys.stderr, flush=True)
        output("go", "install", NATS_MODULE, GOBIN=str(folder), CGO_ENABLED="0")
    return server


class Packages:
    """The programs in one folder. `versions` and `missing` say by system what is there, and why not."""

    def __init__(self, folder: Path, only_kafka: bool = False) -> None:
        self.folder = folder
        self.classpath = f"{folder}/classes:{folder}/jars/*"
        self.nats = folder / "nats-server"
        self.redis = folder / "redis/bin/redis-server"
        self.versions: dict[str, str] = {}
        self.missing: dict[str, str] = {}
        # The load program needs Kafka's client, so no comparison runs without it.
        self.versions["Kafka"] = self._kafka()
        self.versions["Java"] = version(output("java", "--version"))
        if not only_kafka:
            self._optional("NATS", self._nats)
            self._optional("Redis", self._redis)

    def _optional(self, system: str, fetch: Callable[[], str]) -> None:
        try:
            self.versions[system] = fetch()
        except Unavailable as why:
            print(f"{system} is left out: {why}", flush=True)
            self.missing[system] = str(why).splitlines()[0]

    def _kafka(self) -> str:
        jars, classes = self.folder / "jars", self.folder / "classes"
        if not jars.exists():
            print("fetching Kafka with Maven", flush=True)
            partial = jars.with_suffix(".partial")
            copy = ["dependency:copy-dependencies", "-DincludeScope=runtime", f"-DoutputDirectory={partial}"]
            output("mvn", "--quiet", "--batch-mode", "-f", ROOT / "tests/kafka/pom.xml", *copy)
            partial.rename(jars)
        sources, main = list(HERE.glob("load/*.java")), classes / "Load.class"
        if not main.exists() or any(source.stat().st_mtime > main.stat().st_mtime for source in sources):
            output("javac", "-proc:none", "-cp", self.classpath, "-d", classes, *sources)
        return version(next(jars.glob("kafka-clients-*")).name)

    def _nats(self) -> str:
        return version(output(nats_server(self.folder), "--version"))

    def _redis(self) -> str:
        if not self.redis.exists():
            if shutil.which("micromamba"):
                print("fetching Redis with micromamba", flush=True)
                output("micromamba", "create", "-y", "-p", self.folder / "redis", "-c", "conda-forge", REDIS_PACKAGE)
            elif installed := shutil.which("redis-server"):
                self.redis = Path(installed)
            else:
                raise Unavailable("install micromamba, or redis-server 7 or newer")
        return version(output(self.redis, "--version"))
