"""The Java and JavaScript clients. Each program writes through one broker, reads through another, and checks the results."""

import os
import subprocess
from pathlib import Path

from tests.pubsub.servers import java_trust


def run(site, interpreter, program, trust):
    command = [
        interpreter,
        Path(__file__).with_name(program),
        site.url(0),
        site.url(-1),
    ]
    subprocess.run(
        command,
        env=os.environ | trust | {"REGISTRY_PASSWORD": site.password},
        check=True,
        timeout=120,
    )


def test_java(site):
    run(site, "java", "RegistryClient.java", java_trust(site.ca) if site.ca else {})


def test_kafkajs(site):
    run(
        site,
        "node",
        "kafkajs.js",
        {"NODE_EXTRA_CA_CERTS": str(site.ca)} if site.ca else {},
    )
