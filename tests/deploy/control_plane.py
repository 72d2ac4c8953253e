"""A real Kubernetes API server and StatefulSet controller on loopback, with an imitation of the kubelet. No container runs."""

import json
import os
import ssl
import subprocess
import urllib.error
import urllib.request
from collections.abc import Callable
from pathlib import Path
from typing import Any

from tests.testbed import free_ports, lifeline, wait_until
from tests.deploy.containers import get, run

TOKEN = "a-token-for-tests"
HEADERS = {"Authorization": f"Bearer {TOKEN}"}

Object = dict[str, Any]


class ControlPlane:
    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.kubeconfig = directory / "kubeconfig"
        self.processes: list[subprocess.Popen[bytes]] = []

    def _spawn(self, program: str, *flags: str) -> None:
        with open(self.directory / f"{program}.log", "wb") as log:
            options = {"cwd": self.directory, "env": {"PATH": os.environ["PATH"]}, "preexec_fn": lifeline.tie}
            self.processes.append(subprocess.Popen([program, *flags], stdout=log, stderr=log, **options))

    def start(self) -> None:
        port, etcd_port, etcd_peer_port = free_ports(3)
        self.url, etcd = f"https://127.0.0.1:{port}", f"http://127.0.0.1:{etcd_port}"
        names = ["-subj", "/CN=kubernetes", "-addext", "subjectAltName=IP:127.0.0.1"]
        run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", *names, "-keyout", "tls.key", "-out", "tls.pem", cwd=self.directory)
        self.tls = ssl.create_default_context(cafile=self.directory / "tls.pem")

        (self.directory / "tokens").write_text(f"{TOKEN},admin,admin,system:masters\n")
        entries = {
            "clusters": [{"name": "test", "cluster": {"server": self.url, "certificate-authority": "tls.pem"}}],
            "users": [{"name": "test", "user": {"token": TOKEN}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
        }
        self.kubeconfig.write_text(json.dumps({"apiVersion": "v1", "kind": "Config", "current-context": "test", **entries}))

        self._spawn("etcd", f"--listen-client-urls={etcd}", f"--advertise-client-urls={etcd}", f"--listen-peer-urls=http://127.0.0.1:{etcd_peer_port}")
        self._spawn(
            "kube-apiserver",
            f"--etcd-servers={etcd}",
            f"--secure-port={port}",
            *("--bind-address=127.0.0.1", "--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none"),
            *("--tls-cert-file=tls.pem", "--tls-private-key-file=tls.key", "--token-auth-file=tokens"),
            *("--service-account-issuer=test", "--service-account-key-file=tls.key", "--service-account-signing-key-file=tls.key"),
            "--disable-admission-plugins=ServiceAccount",
        )
        log = self.directory / "kube-apiserver.log"
        wait_until("the API server is ready", lambda: get(f"{self.url}/readyz", HEADERS, self.tls)[0] == 200, interval=0.5, details=log.read_text)
        self._spawn("kube-controller-manager", "--kubeconfig=kubeconfig", "--controllers=statefulset", "--leader-elect=false", "--secure-port=0")

    def close(self) -> None:
        for process in self.processes:
            process.kill()
            process.wait()

    def request(self, method: str, path: str, patch: Object | None = None) -> Object:
        headers = HEADERS | {"Content-Type": "application/merge-patch+json"}
        request = urllib.request.Request(self.url + path, json.dumps(patch).encode() if patch else None, headers, method=method)
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=self.tls))
        with opener.open(request, timeout=60) as response:
            return dict(json.load(response))

    def pods(self, namespace: str) -> dict[str, Object]:
        return {pod["metadata"]["name"]: pod for pod in self.request("GET", f"/api/v1/namespaces/{namespace}/pods")["items"]}

    def report(self, namespace: str, is_ready: Callable[[Object], bool]) -> None:
        """Sets the status of every pod, as its kubelet would."""
        for name, pod in self.pods(namespace).items():
            status = {"phase": "Running", "conditions": [{"type": "Ready", "status": str(is_ready(pod))}]}
            try:
                # The uid keeps the status from reaching the pod's successor.
                self.request("PATCH", f"/api/v1/namespaces/{namespace}/pods/{name}/status", {"metadata": {"uid": pod["metadata"]["uid"]}, "status": status})
            except urllib.error.HTTPError as error:
                if error.code not in (404, 409, 422):
                    raise
