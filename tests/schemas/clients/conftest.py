"""An open broker, and a secured cluster whose user has only the permissions of a producer and a consumer."""

import os
import secrets
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest
from confluent_kafka.schema_registry import SchemaRegistryClient

from tests.testbed import offline
from tests.testbed.cluster import Cluster
from tests.pubsub.servers import running

offline.isolate()


@dataclass
class Site:
    cluster: Cluster
    ca: Path | None = None
    password: str = ""

    def url(self, broker: int) -> str:
        return ("https://" if self.ca else "http://") + self.cluster.brokers[
            broker
        ].ready["registry"]

    def registry(self, broker: int, user: str = "app") -> SchemaRegistryClient:
        login = {
            "ssl.ca.location": str(self.ca),
            "basic.auth.user.info": f"{user}:{self.password}",
        }
        return SchemaRegistryClient(
            {"url": self.url(broker)} | (login if self.ca else {})
        )

    def kafka(self) -> dict[str, str]:
        tls = {"security.protocol": "SASL_SSL", "ssl.ca.location": str(self.ca)}
        login = {
            "sasl.mechanism": "PLAIN",
            "sasl.username": "app",
            "sasl.password": self.password,
        }
        return {"bootstrap.servers": self.cluster.addresses("kafka")} | (
            tls | login if self.ca else {}
        )


@pytest.fixture(scope="module", params=["open", "secured"])
def site(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Site]:
    directory, is_secured = (
        tmp_path_factory.mktemp(request.param),
        request.param == "secured",
    )
    with pytest.MonkeyPatch.context() as patch:
        # Brokers and the CLI find the cluster key in the working directory.
        patch.chdir(directory)
        if is_secured:
            subprocess.run(
                [os.environ["CAUDAL_BIN"], "security", "init"],
                check=True,
                capture_output=True,
            )
        with running(
            directory, 3 if is_secured else 1, ["kafka", "registry"]
        ) as cluster:
            site = Site(cluster)
            if is_secured:
                site.ca, site.password = directory / "ca.pem", secrets.token_hex()
                site.ca.write_bytes(cluster.must("security", "authority", "--pem"))
                for user in (["app"], ["admin", "--admin"]):
                    cluster.must(
                        "user",
                        "create",
                        *user,
                        "--password-stdin",
                        stdin=site.password.encode(),
                    )
                # The serializers also register subjects that are named after imports and records.
                for names in ("orders*", "google.*", "shop.*"):
                    cluster.must("access", "allow", "app", "produce", names)
                cluster.must(
                    "access", "allow", "app", "consume", "orders*", "--group", "readers"
                )
            yield site
