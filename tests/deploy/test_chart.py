"""The Helm chart renders valid objects, and rejects values that cannot work."""

import json
import re

import kubernetes_validate
import pytest
import yaml

from tests.deploy.containers import BINARY, PACKAGES, run
from tests.deploy.statefulset import CHART, REQUIRED, arguments, render

EVERY_VALUE = {
    "image": {"repository": "images.example.org/caudal", "tag": "1", "pullPolicy": "Always", "pullSecrets": [{"name": "login"}]},
    "replicaCount": 5,
    "repairRevision": 1,
    "settings": {"shards": 4},
    "persistence": {"size": "1Ti", "storageClass": "fast"},
    "resources": {"limits": {"cpu": "4"}},
    "clusterDomain": "example.org",
    "clientService": {"type": "LoadBalancer", "annotations": {"team": "data"}},
    "tlsHosts": ["caudal.example.org"],
    "affinity": {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [{"topologyKey": "rack"}]}},
    "zoneAsRack": True,
    "nodeSelector": {"disk": "nvme"},
    "tolerations": [{"key": "brokers", "operator": "Exists"}],
    "podLabels": {"team": "data"},
    "podAnnotations": {"team": "data"},
    "podSecurityContext": {"runAsNonRoot": True, "fsGroupChangePolicy": "OnRootMismatch"},
    "extraVolumes": [{"name": "tls", "secret": {"secretName": "tls"}}],
    "extraVolumeMounts": [{"name": "tls", "mountPath": "/tls"}],
    "envFrom": [{"secretRef": {"name": "bucket"}}],
    "serviceAccountName": "history",
}


@pytest.mark.parametrize("values", [{}, EVERY_VALUE])
def test_objects_match_the_schemas_of_kubernetes_and_select_the_pods(values):
    run("helm", "lint", "--strict", CHART, "--values=-", input=json.dumps(REQUIRED | values))
    objects = render("events", **values)
    for one in objects.values():
        kubernetes_validate.validate(one, "1.37", strict=True)
    # Kubernetes does not allow changing the selector of a StatefulSet.
    labels = {"app.kubernetes.io/name": "caudal", "app.kubernetes.io/instance": "events"}
    assert objects["StatefulSet"]["spec"]["template"]["metadata"]["labels"] == labels | values.get("podLabels", {})
    assert objects["Service"]["spec"]["selector"] == objects["StatefulSet"]["spec"]["selector"]["matchLabels"] == labels
    assert objects["PodDisruptionBudget"]["spec"] == {"maxUnavailable": 1, "selector": {"matchLabels": labels}}


def test_a_label_from_the_command_line_is_a_string() -> None:
    flags = [r"--set=podLabels.azure\.workload\.identity/use=true", "--show-only=templates/statefulset.yaml"]
    manifest = yaml.safe_load(run("helm", "template", CHART, "--values=-", *flags, input=json.dumps(REQUIRED)))
    assert manifest["spec"]["template"]["metadata"]["labels"]["azure.workload.identity/use"] == "true"


def test_a_service_mesh_treats_every_port_as_opaque() -> None:
    objects = render()
    assert {port.get("appProtocol") for kind in ("Service", "ClientService") for port in objects[kind]["spec"]["ports"]} == {"tcp"}


def test_one_address_leads_to_the_grpc_port_of_ready_pods() -> None:
    objects = render()
    port = {"name": "grpc", "port": 7171, "appProtocol": "tcp"}
    assert objects["ClientService"]["spec"] == {"type": "ClusterIP", "selector": objects["Service"]["spec"]["selector"], "ports": [port]}

    exposed = render(**EVERY_VALUE)["ClientService"]
    assert (exposed["spec"]["type"], exposed["metadata"]["annotations"]) == ("LoadBalancer", {"team": "data"})


@pytest.mark.parametrize(("version", "has_policy"), [("1.29.9", False), ("1.30.0-eks-1", True)])
def test_the_admission_policy_is_omitted_where_kubernetes_lacks_it(version: str, has_policy: bool) -> None:
    manifests = run("helm", "template", CHART, "--values=-", f"--kube-version={version}", input=json.dumps(REQUIRED))
    assert ("ValidatingAdmissionPolicy" in manifests) == has_policy


def test_a_pod_has_one_writable_tmp():
    def volumes_at_tmp(**values):
        pod = render(**values)["StatefulSet"]["spec"]["template"]["spec"]
        names = [mount["name"] for mount in pod["containers"][0]["volumeMounts"] if mount["mountPath"] == "/tmp"]
        return [volume for volume in pod["volumes"] if volume["name"] in names]

    assert volumes_at_tmp() == volumes_at_tmp(**EVERY_VALUE) == [{"name": "caudal-tmp", "emptyDir": {}}]
    own = {"name": "scratch", "emptyDir": {"medium": "Memory"}}
    assert volumes_at_tmp(extraVolumes=[own], extraVolumeMounts=[{"name": "scratch", "mountPath": "/tmp"}]) == [own]


def test_a_security_context_replaces_every_fixed_id():
    assert "10001" not in json.dumps(render(**EVERY_VALUE))
    # After `helm upgrade --reuse-values` from an older chart, the value is missing.
    for values in ({}, {"podSecurityContext": None}):
        context = render(**values)["StatefulSet"]["spec"]["template"]["spec"]["securityContext"]
        assert context["runAsUser"] == context["runAsGroup"] == context["fsGroup"] == 10001


def test_brokers_accept_each_other_on_both_ip_families():
    [container] = render()["StatefulSet"]["spec"]["template"]["spec"]["containers"]
    assert "--set=peer.listen=[::]:7172" in container["args"]


def test_the_chart_has_the_version_of_the_broker():
    version = re.search(r'^version = "(.*)"', (PACKAGES.parent / "Cargo.toml").read_text(), re.M)[1]
    assert re.findall(r"^(?:appV|v)ersion: (.*)", run("helm", "show", "chart", CHART), re.M) == [version, version]


def test_adding_brokers_does_not_restart_the_others():
    three, seven = (render(replicaCount=count)["StatefulSet"]["spec"] for count in (3, 7))
    assert three["template"] == seven["template"]


def test_settings_reach_the_broker_unchanged(tmp_path):
    rack = 'a "b": $(POD_NAME) $$ #c'
    settings = {"node": {"rack": rack}, "topic.segment.bytes": 1 << 30, "kafka.auto_create_topics": False, "http.hosts": ["a.org", "b.org"]}
    [container] = render(settings=settings)["StatefulSet"]["spec"]["template"]["spec"]["containers"]
    run(BINARY, "security", "init", cwd=tmp_path)
    words = arguments(container, {"POD_NAME": "caudal-0"})
    effective = run(BINARY, "serve", "--check", "-c", PACKAGES / "container.toml", *words, cwd=tmp_path)
    for key, value in [("node.rack", rack), ("topic.segment.bytes", "1073741824"), ("kafka.auto_create_topics", "false"), ("http.hosts", "a.org,b.org")]:
        assert re.search(f"^{key} +{re.escape(value)} ", effective, re.M), effective


@pytest.mark.parametrize(("tag", "further"), [("", []), ("stable", None), ("stable", ["caudal.example.org", "203.0.113.7"])])
def test_certificates_get_the_names_of_the_services_and_further_ones(tmp_path, tag, further):
    values = {"image": {"repository": "caudal", "tag": tag}, "tlsHosts": further}
    [container] = render(**values)["StatefulSet"]["spec"]["template"]["spec"]["containers"]
    run(BINARY, "security", "init", cwd=tmp_path)
    words = arguments(container, {"POD_NAME": "caudal-0"})
    effective = run(BINARY, "serve", "--check", "-c", PACKAGES / "container.toml", *words, cwd=tmp_path)
    suffixes = ["", ".logs", ".logs.svc", ".logs.svc.cluster.local"]
    names = [*(service + suffix for service in ("caudal", "caudal-client") for suffix in suffixes), *(further or [])]
    assert re.search(r"^tls.hosts +(\S+)", effective, re.M)[1].split(",") == names


def test_each_broker_can_have_its_zone_as_its_rack(tmp_path):
    values = {"zoneAsRack": True, "settings": {"kafka.follower_fetching": True}}
    [container] = render(**values)["StatefulSet"]["spec"]["template"]["spec"]["containers"]
    source = {"fieldRef": {"fieldPath": "metadata.labels['topology.kubernetes.io/zone']"}}
    [variable] = [one["name"] for one in container["env"] if one["valueFrom"] == source]
    run(BINARY, "security", "init", cwd=tmp_path)

    def check(zone):
        words = arguments(container, {"POD_NAME": "caudal-0", variable: zone})
        return run(BINARY, "serve", "--check", "-c", PACKAGES / "container.toml", *words, cwd=tmp_path)

    assert re.search("^node.rack +eu-west-1b ", check("eu-west-1b"), re.M)
    # Kubernetes passes a missing label as an empty value.
    with pytest.raises(AssertionError, match="node.rack=: the value must not be empty"):
        check("")


@pytest.mark.parametrize(
    ("values", "message"),
    [
        ({"clusterKeySecret": ""}, "caudal security init"),
        ({"image": {}}, "set image.repository"),
        ({"replicaCount": 2}, "must be 1 or at least 3"),
        ({"replicaCount": 0}, "minimum"),
        ({"replicas": 5}, "'replicas' not allowed"),
        ({"zoneAsRack": True, "settings": {"node": {"rack": "a"}}}, "remove node.rack"),
        ({"settings": {"tls": {"hosts": ["a.org"]}}}, "move the names from settings to tlsHosts"),
        ({"podLabels": {"app.kubernetes.io/name": "other"}}, "remove it from podLabels"),
        ({"release": "a.b"}, "choose another release name"),
    ],
)
def test_bad_values_are_rejected_with_the_cause(values, message):
    with pytest.raises(AssertionError, match=f"exit code 1: (?s:.*){message}"):
        render(**values)
