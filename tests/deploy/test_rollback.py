"""No rollback or restart deletes a pod while another is down. Helm, the API server and the StatefulSet controller are real."""

import json
import os
import re
import urllib.error
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

import pytest

from tests.testbed import wait_until
from tests.deploy.containers import run
from tests.deploy.control_plane import ControlPlane, Object
from tests.deploy.statefulset import CHART, REQUIRED
from tests.faults.network import ip

CHANGE = "--set=settings.shards=2"
REJECTED = "cannot restart pods while one is not ready"


def is_changed(pod: Object) -> bool:
    return "--set=shards=2" in pod["spec"]["containers"][0]["args"]


class Release:
    def __init__(self, kubernetes: ControlPlane, directory: Path, namespace: str) -> None:
        self.kubernetes, self.namespace = kubernetes, namespace
        self.path = f"/apis/apps/v1/namespaces/{namespace}/statefulsets/caudal"
        self.environment = {"PATH": os.environ["PATH"], "HOME": str(directory), "KUBECONFIG": str(kubernetes.kubeconfig)}

    def helm(self, *words: str | Path, values: str = json.dumps(REQUIRED)) -> str:
        output: str = run("helm", f"--namespace={self.namespace}", *words, input=values, env=self.environment)
        return output

    def upgrade(self, *flags: str, values: str = json.dumps(REQUIRED)) -> None:
        self.helm("upgrade", "--install", "--create-namespace", "caudal", CHART, "--values=-", *flags, values=values)

    def uids(self) -> dict[str, str]:
        return {name: pod["metadata"]["uid"] for name, pod in self.kubernetes.pods(self.namespace).items()}

    def settle(self, changed: list[int], broken: int | None = None) -> None:
        """Plays the kubelet until exactly these pods have the change, and all are ready except the broken one."""

        def has_settled() -> bool:
            self.kubernetes.report(self.namespace, lambda pod: pod["metadata"]["name"] != f"caudal-{broken}" or is_changed(pod) != (broken in changed))
            pods, live = self.kubernetes.pods(self.namespace), self.kubernetes.request("GET", self.path)
            expected = {f"caudal-{ordinal}": ordinal in changed for ordinal in range(3)}
            counts = {"observedGeneration": live["metadata"]["generation"], "replicas": 3, "readyReplicas": 3 if broken is None else 2}
            have_status = all(pod["status"]["phase"] == "Running" for pod in pods.values())
            return have_status and {name: is_changed(pod) for name, pod in pods.items()} == expected and counts.items() <= live["status"].items()

        wait_until("the pods have settled", has_settled, interval=0.2, details=lambda: json.dumps(self.kubernetes.request("GET", self.path)["status"]))

    def may_restart(self) -> bool:
        """A dry run of what `kubectl rollout restart` sends."""
        patch = {"spec": {"template": {"metadata": {"annotations": {"kubectl.kubernetes.io/restartedAt": "2027-01-01T00:00:00Z"}}}}}
        try:
            self.kubernetes.request("PATCH", f"{self.path}?dryRun=All", patch)
        except urllib.error.HTTPError as error:
            assert REJECTED in (message := error.read().decode()), message
            return False
        return True

    def install(self) -> None:
        self.upgrade()
        wait_until("the policy is in force", lambda: not self.may_restart(), interval=0.2)
        self.settle([])


@pytest.fixture(scope="module")
def kubernetes(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ControlPlane]:
    assert os.getpid() == 1, "start these tests with tests/deploy/run.sh"
    ip("link", "set", "lo", "up")
    with closing(ControlPlane(tmp_path_factory.mktemp("kubernetes"))) as kubernetes:
        kubernetes.start()
        yield kubernetes


@pytest.fixture
def release(kubernetes: ControlPlane, tmp_path: Path) -> Release:
    """Each has its own namespace. Earlier ones stay, so a policy that applied to other namespaces would fail the later tests."""
    return Release(kubernetes, tmp_path, tmp_path.name.replace("_", "-"))


def test_an_update_that_stopped_at_a_lower_pod_is_repaired_instead_of_rolled_back(release: Release) -> None:
    release.install()
    release.upgrade(CHANGE)
    release.settle([1, 2], broken=1)
    before = release.uids()
    with pytest.raises(AssertionError, match=REJECTED):
        release.helm("rollback", "caudal")

    # This is the guide's procedure.
    old = release.helm("get", "values", "caudal", "--revision=1", "--output=yaml")
    with pytest.raises(AssertionError, match="repairRevision=") as error:
        release.upgrade(values=old)
    release.upgrade("--set", re.findall(r"repairRevision=\d+", str(error.value))[0], values=old)
    release.settle([1, 2], broken=1)
    assert release.uids() == before

    release.kubernetes.request("DELETE", f"/api/v1/namespaces/{release.namespace}/pods/caudal-1")
    release.settle([2])
    release.upgrade(values=old)
    release.settle([])


def test_a_rollback_to_a_revision_without_the_policy_is_rejected_too(release: Release) -> None:
    release.upgrade("--set=rolloutGuard=false")
    release.settle([])
    release.upgrade(CHANGE)
    release.settle([1, 2], broken=1)
    wait_until("the policy is in force", lambda: not release.may_restart(), interval=0.2)
    with pytest.raises(AssertionError, match=REJECTED):
        release.helm("rollback", "caudal")
    release.kubernetes.request("GET", f"/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies/caudal.{release.namespace}")


def test_an_automatic_rollback_is_rejected_too(release: Release) -> None:
    release.install()
    with ThreadPoolExecutor(1) as thread:
        upgrade = thread.submit(release.upgrade, CHANGE, "--rollback-on-failure", "--timeout=20s")
        release.settle([1, 2], broken=1)
        before = release.uids()
        with pytest.raises(AssertionError, match=REJECTED):
            upgrade.result()
    assert release.uids() == before


def test_an_update_that_stopped_at_the_highest_pod_is_rolled_back(release: Release) -> None:
    release.install()
    release.upgrade(CHANGE)
    release.settle([2], broken=2)
    release.helm("rollback", "caudal")
    release.settle([])


def test_a_restart_is_rejected_while_a_pod_is_down_but_scaling_is_not(release: Release) -> None:
    release.install()
    assert release.may_restart()
    release.settle([], broken=0)
    assert not release.may_restart()
    release.kubernetes.request("PATCH", release.path, {"spec": {"replicas": 4}})


def test_a_single_pod_is_restarted_while_it_is_down(release: Release) -> None:
    release.upgrade()
    wait_until("the policy is in force", lambda: not release.may_restart(), interval=0.2)
    release.upgrade("--set=replicaCount=1")
    assert release.may_restart()


def test_without_the_policy_a_rollback_deletes_a_second_pod(release: Release) -> None:
    release.upgrade("--set=rolloutGuard=false")
    release.settle([])
    release.upgrade("--set=rolloutGuard=false", CHANGE)
    release.settle([1, 2], broken=1)
    before = release.uids()
    release.helm("rollback", "caudal")
    wait_until("pod 2 is deleted", lambda: release.uids().get("caudal-2") != before["caudal-2"])
    assert release.uids()["caudal-1"] == before["caudal-1"]
