"""Renders the chart, and does with the result what the StatefulSet controller, the kubelet and cluster DNS would."""

import json
import os
import re

import yaml

from tests.deploy.containers import PACKAGES, WORKDIR, Container, get, run, until

CHART = PACKAGES / "helm"
REQUIRED = {"image": {"repository": "caudal"}, "clusterKeySecret": "caudal-key"}


def render(release="caudal", **values):
    """The objects by their kind. The second Service is called ClientService."""
    text = run("helm", "template", release, CHART, "--namespace=logs", "--values=-", input=json.dumps(REQUIRED | values))
    return {"ClientService" if one["metadata"]["name"].endswith("-client") else one["kind"]: one for one in yaml.safe_load_all(text)}


def arguments(container, environment):
    """Expands $(NAME) and $$."""
    def expand(found):
        return "$" if found[0] == "$$" else environment.get(found[1], found[0])

    return [re.sub(r"\$\$|\$\((\w+)\)", expand, word) for word in container["args"]]


class StatefulSet:
    def __init__(self, engine, **values):
        self.engine, self.pods = engine, {}
        self.configure(**values)

    def configure(self, **values):
        objects = render(**values)
        service, metadata, self.spec = objects["Service"], objects["StatefulSet"]["metadata"], objects["StatefulSet"]["spec"]
        # What is done below is only right under these conditions.
        assert self.spec["podManagementPolicy"] == "Parallel"
        assert service["spec"]["clusterIP"] == "None" and service["spec"]["publishNotReadyAddresses"]
        assert service["metadata"]["name"] == self.spec["serviceName"]
        self.name, self.domain = metadata["name"], f"{self.spec['serviceName']}.{metadata['namespace']}.svc.cluster.local"
        [self.container] = self.spec["template"]["spec"]["containers"]
        assert self.container["volumeMounts"] == [{"name": "data", "mountPath": WORKDIR}, {"name": "caudal-tmp", "mountPath": "/tmp"}]

    def start(self, ordinal):
        name, security = f"{self.name}-{ordinal}", self.spec["template"]["spec"]["securityContext"]
        volume = self.volume(ordinal)
        if not volume.exists():
            (volume / "lost+found").mkdir(parents=True)
        if volume.stat().st_gid != security["fsGroup"]:
            assert security["fsGroupChangePolicy"] == "OnRootMismatch"
            for path in [volume, *volume.rglob("*")]:
                os.chown(path, -1, security["fsGroup"])
                path.chmod(path.stat().st_mode | (0o2770 if path.is_dir() else 0o660))
        sources = [
            ({"fieldRef": {"fieldPath": "metadata.name"}}, name),
            ({"secretKeyRef": {"name": REQUIRED["clusterKeySecret"], "key": "cluster.key"}}, self.engine.key),
        ]
        environment = {one["name"]: value for one in self.container["env"] for source, value in sources if source == one["valueFrom"]}
        user = f"{security['runAsUser']}:{security['runAsGroup']}"
        self.pods[ordinal] = Container(self.engine, [f"{name}.{self.domain}", self.domain], environment, volume, user)
        self.pods[ordinal].start(arguments(self.container, environment))

    def volume(self, ordinal):
        return self.engine.directory / f"data-{self.name}-{ordinal}"

    def passes(self, ordinal, probe):
        pod, request = self.pods[ordinal], self.container[probe]["httpGet"]
        assert pod.process.poll() is None, pod.log.read_text()
        [port] = [one["containerPort"] for one in self.container["ports"] if one["name"] == request["port"]]
        return get(f"http://{pod.host.address}:{port}{request['path']}")[0] == 200

    def await_ready(self, ordinal):
        until(f"pod {ordinal} is ready", lambda: self.passes(ordinal, "readinessProbe"))

    def scale(self):
        """Creates the missing pods, and waits until all are ready."""
        for ordinal in range(self.spec["replicas"]):
            if ordinal not in self.pods:
                self.start(ordinal)
        for ordinal in self.pods:
            self.await_ready(ordinal)

    def caudal(self, *words, **options):
        return self.pods[0].execute("caudal", *words, **options)

    def await_health(self):
        until("the cluster is healthy", lambda: self.pods[0].succeeds("caudal", "cluster", "health"))

    def nodes(self):
        """The node ids by the name of their pod; a later node replaces an earlier one."""
        nodes = json.loads(self.caudal("cluster", "nodes", "--json"))["nodes"]
        return {node["address"].split(".")[0]: str(node["node_id"]) for node in nodes}
