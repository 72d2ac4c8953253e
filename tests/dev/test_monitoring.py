"""Prometheus scrapes one broker with and without the Monitoring guide's relabelling, and evaluates the alerts and the dashboard."""

import json
import os
import re
import socket
import subprocess
import time
import urllib.parse
import urllib.request

import pytest
from pages import ROOT, block

pytestmark = pytest.mark.long


def wait_until(condition):
    deadline = time.monotonic() + 120
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.2)


@pytest.fixture
def broker():
    """The variables of `caudal dev` do not include the address of the metrics, but its JSON does."""
    command = [os.environ["CAUDAL_BIN"], "dev", "--free-ports", "--json", "--until-stdin-closes", "--queue", "jobs=tasks"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        yield json.loads(process.stdout.readline())["brokers"][0]


@pytest.fixture
def prometheus(broker, tmp_path):
    (tmp_path / "alerts.yml").write_text(block("monitoring", "yaml", "alert:"))
    (tmp_path / "prometheus.yml").write_text(f"""
global: {{scrape_interval: 2s, evaluation_interval: 2s}}
rule_files: [alerts.yml]
scrape_configs:
  - job_name: complete
    static_configs: [targets: ["{broker["http"]}"]]
  - job_name: caudal
    static_configs: [targets: ["{broker["http"]}"]]
{block("monitoring", "yaml", "metric_relabel_configs")}""")
    with socket.create_server(("127.0.0.1", 0)) as free:
        address = f"127.0.0.1:{free.getsockname()[1]}"

    def get(path, **parameters):
        with urllib.request.urlopen(f"http://{address}/api/v1/{path}?{urllib.parse.urlencode(parameters)}", timeout=120) as response:
            return json.load(response)["data"]

    log = tmp_path / "log"
    command = ["prometheus", "--config.file=prometheus.yml", "--storage.tsdb.path=data", f"--web.listen-address={address}"]
    with log.open("w") as stderr, subprocess.Popen(command, cwd=tmp_path, stderr=stderr) as process:
        try:
            wait_until(lambda: process.poll() is not None or "Server is ready" in log.read_text())
            assert process.poll() is None, log.read_text()
            yield get
        finally:
            process.kill()


def test_relabelling_drops_only_request_errors(caudal, broker, prometheus):
    def series(query, job):
        query = query.replace("$job", job).replace("$__rate_interval", "5m")
        return {frozenset({**it["metric"], "job": ""}.items()) for it in prometheus("query", query=query)["result"]}

    caudal("-b", broker["grpc"], "produce", "tasks", stdin="first\n")
    caudal("-b", broker["grpc"], "consume", "tasks", "-g", "readers", "-e")
    caudal("-b", broker["grpc"], "queue", "describe", "missing", code=1)
    failed = 'caudal_requests_total{job="$job",method="DescribeQueue",outcome!="OK"} > 0'
    # Groups and queues are sampled in the background, and a rate needs two scrapes.
    for name in ["caudal_group_lag_seconds", "caudal_queue_lag_records", 'caudal_request_duration_seconds_count{method="DescribeQueue"}']:
        wait_until(lambda name=name: len(prometheus("query", query=f"rate({name}[5m])")["result"]) == 2)
    assert series(failed, "complete") and not series(failed, "caudal"), "the loss that the guide describes"

    requests = 'caudal_requests_total{job="$job"}'
    kept, complete = series(requests, "caudal"), series(requests, "complete")
    assert kept < complete and len(kept) < len(complete) / 5
    assert kept >= {it for it in complete if ("outcome", "OK") in it or ("method", "Produce") in it}
    others = '{job="$job",__name__=~"(caudal|process)_.*",__name__!="caudal_requests_total"}'
    assert series(others, "caudal") == series(others, "complete")

    for panel in json.loads((ROOT / "config/grafana.json").read_text())["panels"]:
        for target in panel["targets"]:
            assert bool(series(target["expr"], "caudal")) == bool(series(target["expr"], "complete")), panel["title"]

    [group] = prometheus("rules")["groups"]
    assert [rule["name"] for rule in group["rules"]] == re.findall(r"alert: (\w+)", block("monitoring", "yaml", "alert:"))
    for rule in group["rules"]:
        assert rule["health"] == "ok" and "caudal_requests_total" not in rule["query"], rule
