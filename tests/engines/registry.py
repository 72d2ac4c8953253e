"""Apicurio Registry stores schemas in a topic, survives the loss of its leader, and rebuilds its database from the topic.

Its journal has `cleanup.policy=delete` and never repeats a key, so this is the only scenario in which nothing is cleaned.
At the end, `caudal migrate` copies the schemas into a built-in registry.
"""

import json
import re
import shutil
import signal
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path
from threading import Event

from tests.testbed import Broken, in_folder
from tests.engines.brokers import Brokers
from tests.engines.checks import check, wait_until
from tests.engines.programs import output
from tests.engines.rest import Api

JOURNAL = "kafkasql-journal"
# The part of its API that is compatible with Confluent Schema Registry.
SUBJECTS = "/apis/ccompat/v7/subjects"
VERSIONS = 3


def find_java():
    """The registry needs Java 21, which may be installed alongside an older default."""
    for java in (shutil.which("java"), *sorted(Path("/usr/lib/jvm").glob("*/bin/java"))):
        if int(re.search(rb"\d+", output(java, "--version")).group()) >= 21:
            return java
    raise Broken("Java 21 or later is neither in PATH nor in /usr/lib/jvm")


def start(brokers, programs, api):
    management = Api()
    settings = {
        "apicurio.storage.kind": "kafkasql",
        "apicurio.kafkasql.bootstrap.servers": brokers.bootstrap,
        "apicurio.storage.snapshot.location": programs.directory,
        "apicurio.import.work-dir": programs.directory,
        "quarkus.http.host": "127.0.0.1",
        "quarkus.http.port": api.port,
        "quarkus.http.access-log.enabled": "false",
        "quarkus.management.host": "127.0.0.1",
        "quarkus.management.port": management.port,
        "quarkus.otel.sdk.disabled": "true",
    }
    properties = [f"-D{key}={value}" for key, value in settings.items()]
    registry = programs.start("registry", find_java(), *properties, "-jar", "registry/quarkus-run.jar")
    # The API responds earlier, while the journal is still being replayed.
    wait_until("the registry is ready", lambda: management.poll("/health/ready") is not None)
    return registry


def register(api, registered):
    """Registers one more Avro schema, and adds its id and text to `registered` by subject and version."""
    number, earlier = divmod(len(registered), VERSIONS)
    fields = [{"name": f"field{at}", "type": "long", "default": 0} for at in range(earlier + 1)]
    schema = {"type": "record", "name": f"Event{number}", "fields": fields}
    response = api.call("POST", f"{SUBJECTS}/events{number}/versions", {"schema": json.dumps(schema)})
    registered[f"events{number}", earlier + 1] = response["id"], schema


def register_until(stopping, api, registered):
    while not stopping.wait(0.1):
        register(api, registered)


def verify(api, registered):
    stored = {}
    for subject in api.call("GET", SUBJECTS):
        for version in api.call("GET", f"{SUBJECTS}/{subject}/versions"):
            entry = api.call("GET", f"{SUBJECTS}/{subject}/versions/{version}")
            stored[subject, version] = entry["id"], json.loads(entry["schema"])
    check(f"the registry has exactly the {len(registered)} registered schemas, with their ids and versions", stored, registered)
    check("no id was issued twice", len({number for number, _ in stored.values()}), len(stored))


def migrate(brokers: Brokers, directory: Path, api: Api, registered: dict[tuple[str, int], tuple[int, object]]) -> None:
    api.call("DELETE", f"{SUBJECTS}/events0/versions/1")
    directory.mkdir()
    with closing(in_folder(brokers.binary, directory, 1)) as target:
        target.start()
        url = api.url + SUBJECTS.removesuffix("/subjects")
        target.must("migrate", "--once", "--topic", JOURNAL, "--from", brokers.bootstrap, "--from-registry", url)
        shown = {(subject, version): target.json("schema", "show", f"{subject}@{version}") for subject, version in registered}
    copied = {key: (entry["id"], json.loads(entry["schema"])) for key, entry in shown.items()}
    check("a migration keeps the ids and versions", copied, registered)
    check("and the soft deletion", [key for key, entry in shown.items() if entry["deleted"]], [("events0", 1)])


def run(brokers, programs):
    [archive] = (programs.jars / "registry").glob("*.tar.gz")
    (programs.directory / "registry").mkdir()
    output("tar", "-xzf", archive, "-C", programs.directory / "registry")
    api, registered, stopping = Api(), {}, Event()
    registry = start(brokers, programs, api)
    brokers.wait_for_topic(JOURNAL, "delete")
    with ThreadPoolExecutor() as pool:
        load = pool.submit(register_until, stopping, api, registered)
        try:
            brokers.kill_leader(JOURNAL, 40)
        finally:
            stopping.set()
            load.result()
    verify(api, registered)

    # Its database is in memory.
    registry.stop(signal.SIGKILL)
    registry = start(brokers, programs, api)
    register(api, registered)
    verify(api, registered)
    migrate(brokers, programs.directory / "target", api, registered)
    registry.stop()
