"""Prometheus scrapes one broker with and without the Monitoring guide's relabelling, and evaluates the alerts and the dashboard."""

import json
import os
import re
import socket
import subprocess
import time
import urllib.parse
import urllib.request
from contextlib import ExitStack, contextmanager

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


def free_address():
    with socket.create_server(("127.0.0.1", 0)) as free:
        return f"127.0.0.1:{free.getsockname()[1]}"


@contextmanager
def serve(directory, broker):
    """Runs a broker that keeps its data and its addresses, and kills it afterwards."""
    settings = [f"grpc.listen={broker['grpc']}", f"http.listen={broker['http']}", f"peer.listen={broker['peer']}"]
    command = [os.environ["CAUDAL_BIN"], "serve", "--data-dir", "broker"]
    for setting in [*settings, "kafka.listen=", "registry.listen="]:
        command += ["--set", setting]
    with subprocess.Popen(command, cwd=directory, stdout=subprocess.PIPE) as process:
        try:
            assert process.stdout.readline().startswith(b"ready ")
            yield
        finally:
            process.kill()


@pytest.fixture
def prometheus(broker, tmp_path):
    with scraping(broker, tmp_path) as get:
        yield get


@contextmanager
def scraping(broker, tmp_path):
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
    address = free_address()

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


def test_jobs_that_failed_before_the_first_scrape_raise_an_alert_that_outlasts_a_restart(caudal, tmp_path):
    broker = {listener: free_address() for listener in ("grpc", "http", "peer")}

    def run(line, *more, **options):
        return caudal("-b", broker["grpc"], *line.split(), *more, **options)

    def metrics():
        with urllib.request.urlopen(f"http://{broker['http']}/metrics", timeout=120) as response:
            return response.read().decode()

    def firing():
        """When each alert about failed jobs began."""
        alerts = [it for it in prometheus("alerts")["alerts"] if it["state"] == "firing" and "queue" in it["labels"]]
        return {(it["labels"]["alertname"], it["labels"]["queue"]): it["activeAt"] for it in alerts}

    def wait_for_evaluations():
        for _ in range(2):
            last = prometheus("rules")["groups"][0]["lastEvaluation"]
            wait_until(lambda last=last: prometheus("rules")["groups"][0]["lastEvaluation"] != last)

    with ExitStack() as stack:
        with serve(tmp_path, broker):
            run("topic create tasks failed unused -c retention.ms=-1")
            run("queue create jobs --topic tasks --dead-letter-topic failed")
            run("queue create healthy --topic tasks --dead-letter-topic unused")
            run("queue create careless --topic tasks --max-attempts 1 --drop-failed")
            run("produce tasks", stdin="job\n" * 5)
            run("consume --queue healthy -n 5")
            for queue in ["jobs", "careless"]:
                run(f"consume --queue {queue} -n 5 --exec", "exit 65", code=4)
            for sample in ['dead_letters{queue="jobs"} 5', 'outcomes_total{queue="careless",outcome="dropped"} 5']:
                wait_until(lambda sample=sample: sample in metrics())

            prometheus = stack.enter_context(scraping(broker, tmp_path))
            wait_until(lambda: len(firing()) >= 2)
            before = firing()
            assert set(before) == {("CaudalDeadLetters", "jobs"), ("CaudalQueueRecordsDiscarded", "careless")}

        wait_until(lambda: not prometheus("query", query="caudal_queue_dead_letters")["result"])
        wait_for_evaluations()
        assert firing() == before

        with serve(tmp_path, broker):
            wait_until(lambda: prometheus("query", query='caudal_queue_dead_letters{queue="jobs"} == 5')["result"])
            wait_for_evaluations()
            assert firing() == before
