"""`helm upgrade` changes nothing while a pod is down, unless it is a repair. Helm is real, and Kubernetes is a mock."""

import copy
import json
import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.deploy.api_server import ApiServer, Object
from tests.deploy.containers import run
from tests.deploy.statefulset import CHART, REQUIRED
from tests.faults.network import ip

STATEFUL_SET = "/apis/apps/v1/namespaces/logs/statefulsets/caudal"
CHANGE = "--set=settings.shards=2"


class Release:
    def __init__(self, server: ApiServer, directory: Path) -> None:
        self.server = server
        kubeconfig = directory / "kubeconfig"
        kubeconfig.write_text(server.kubeconfig())
        self.environment = {"PATH": os.environ["PATH"], "HOME": str(directory), "KUBECONFIG": str(kubeconfig)}

    def helm(self, *words: str | Path) -> str:
        output: str = run("helm", "--namespace=logs", *words, input=json.dumps(REQUIRED), env=self.environment)
        return output

    def upgrade(self, *flags: str) -> str:
        # The mock has no OpenAPI document and no cluster-wide objects; test_chart.py and test_rollback.py cover those.
        return self.helm("upgrade", "--install", "caudal", CHART, "--values=-", "--disable-openapi-validation", "--set=rolloutGuard=false", *flags)

    def rejected_upgrade(self, *flags: str) -> str:
        before = copy.deepcopy((self.server.objects, self.server.secrets))
        with pytest.raises(AssertionError, match="exit code 1") as error:
            self.upgrade(*flags)
        assert (self.server.objects, self.server.secrets) == before
        return str(error.value)

    def set_pods(self, *states: str) -> None:
        """Reports each pod as ready, unready, pending, terminating or missing, as the kubelet and the controller would."""
        ready = 0
        for ordinal, state in enumerate(states):
            pod: Object = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": f"caudal-{ordinal}"}, "status": {}}
            is_ready = state in ("ready", "terminating")
            ready += is_ready
            if state != "pending":
                pod["status"]["conditions"] = [{"type": "Ready", "status": str(is_ready)}, {"type": "PodScheduled", "status": "True"}]
            if state == "terminating":
                pod["metadata"]["deletionTimestamp"] = "2027-01-01T00:00:00Z"

            path = f"/api/v1/namespaces/logs/pods/caudal-{ordinal}"
            self.server.objects[path] = pod
            if state == "missing":
                del self.server.objects[path]

        # Kubernetes omits a count of zero.
        status = {"replicas": len(states) - states.count("missing")} | ({"readyReplicas": ready} if ready else {})
        self.server.objects[STATEFUL_SET]["status"] = status

    def spec(self) -> Object:
        spec: Object = self.server.objects[STATEFUL_SET]["spec"]
        return spec

    def is_changed(self) -> bool:
        return "--set=shards=2" in self.spec()["template"]["spec"]["containers"][0]["args"]


@pytest.fixture
def release(tmp_path: Path) -> Iterator[Release]:
    assert os.getpid() == 1, "start these tests with tests/deploy/run.sh"
    ip("link", "set", "lo", "up")
    with ApiServer() as server:
        yield Release(server, tmp_path)
        server.shutdown()


@pytest.mark.parametrize(
    ("states", "named"),
    [
        ("unready ready ready", "caudal-0"),
        ("ready missing ready", "caudal-1"),
        ("terminating ready pending", "caudal-0, caudal-2"),
        ("unready unready unready", "caudal-0, caudal-1, caudal-2"),
        # A pod that is being scaled away makes up the count.
        ("unready ready ready ready", "caudal-0"),
    ],
)
def test_an_upgrade_fails_until_every_pod_is_ready(release: Release, states: str, named: str) -> None:
    release.upgrade()
    release.set_pods(*states.split())
    assert f"pods are not ready ({named})" in release.rejected_upgrade(CHANGE)

    release.set_pods("ready", "ready", "ready")
    release.upgrade(CHANGE)
    assert release.is_changed() and release.spec()["updateStrategy"] == {"type": "RollingUpdate"}


def test_a_repair_restarts_no_pod_and_applies_to_one_revision(release: Release) -> None:
    release.upgrade()
    release.set_pods("unready", "ready", "ready")
    assert "--set repairRevision=2" in release.rejected_upgrade(CHANGE)

    assert "delete pod" in release.upgrade(CHANGE, "--set=repairRevision=2")
    assert release.is_changed() and release.spec()["updateStrategy"] == {"type": "OnDelete"}
    assert "--set repairRevision=3" in release.rejected_upgrade("--reuse-values")

    release.set_pods("ready", "ready", "ready")
    assert "rollout status" in release.upgrade(CHANGE, "--set=repairRevision=2")
    assert release.spec()["updateStrategy"] == {"type": "RollingUpdate"}


def test_scaling_checks_only_the_pods_that_exist_and_remain(release: Release) -> None:
    release.upgrade()
    release.set_pods("ready", "ready", "ready")
    release.upgrade("--set=replicaCount=4")

    release.set_pods("unready", "ready", "ready", "ready")
    assert "(caudal-0)" in release.rejected_upgrade("--set=replicaCount=3")

    # The broker of the last pod has been removed, and has exited.
    release.set_pods("ready", "ready", "ready", "unready")
    release.upgrade("--set=replicaCount=3")
    assert release.spec()["replicas"] == 3


def test_a_single_pod_is_upgraded_while_it_is_down(release: Release) -> None:
    release.upgrade("--set=replicaCount=1")
    release.set_pods("unready")
    release.upgrade("--set=replicaCount=1", CHANGE)
    assert release.is_changed()


def test_an_upgrade_creates_a_deleted_stateful_set_again(release: Release) -> None:
    release.upgrade()
    del release.server.objects[STATEFUL_SET]
    release.upgrade(CHANGE)
    assert release.is_changed()


def test_the_permission_to_read_pods_is_needed_only_while_one_is_down(release: Release) -> None:
    release.server.may_read_pods = False
    release.upgrade()
    release.set_pods("ready", "ready", "ready")
    release.upgrade(CHANGE)
    release.set_pods("unready", "ready", "ready")
    assert "Forbidden" in release.rejected_upgrade()


def test_an_upgrade_renders_without_kubernetes_and_without_the_newer_values(release: Release) -> None:
    # After `helm upgrade --reuse-values` from an older chart, they are missing.
    manifests = release.helm("template", CHART, "--values=-", "--is-upgrade", "--set=repairRevision=null,podLabels=null,clientService=null,rolloutGuard=null")
    assert all(text in manifests for text in ("type: RollingUpdate", "type: ClusterIP", "kind: ValidatingAdmissionPolicy"))
