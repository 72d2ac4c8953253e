"""The commands of docs/guides/grpc.md work as they are written, and its programs follow its rules."""

import contextlib
import json
import os
import re
import shutil
import signal
import threading
import time
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import grpc
import pytest
from caudal.v1 import queue_pb2, queue_pb2_grpc, stream_pb2, stream_pb2_grpc

from tests.testbed import PATIENCE, Broker, free_ports
from tests.dev.pages import ROOT, block, blocks, replace
from tests.grpc.projects import BUILD_SECONDS, Program, Project, set_up, shell

GUIDE = "docs/guides/grpc.md"
PUBLISHED = block("grpc", "text", "stored at")
HANDLED = block("grpc", "text", "parcel-17")

# By language: the line of `handle` that prints, and code to put before it. The value `fail` fails, and `slow` takes 3 s.
HANDLERS = {
    "python": (
        "print(record.key",
        "assert record.value != b'fail', 'the handler failed'; __import__('time').sleep({b'slow': 3, b'buffered': 0.1}.get(record.value, 0)); ",
    ),
    "go": (
        'fmt.Printf("%s %s',
        'if string(record.Value) == "fail" { return fmt.Errorf("the handler failed") }; '
        'clock.Sleep(map[string]clock.Duration{"slow": 3000, "buffered": 100}[string(record.Value)] * clock.Millisecond); ',
    ),
    "node": (
        "console.log(`${record.key}",
        'if (`${record.value}` === "fail") throw new Error("the handler failed"); '
        "await new Promise((resolve) => setTimeout(resolve, { slow: 3000, buffered: 100 }[record.value] ?? 0)); ",
    ),
}


@pytest.fixture(scope="module", params=["python", pytest.param("go", marks=pytest.mark.long), pytest.param("node", marks=pytest.mark.long)])
def project(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Project:
    project = set_up(request.param, tmp_path_factory.mktemp(request.param))
    if request.param == "go":
        packages = "./broker ./retry ./publish ./consume ./work"
        assert shell(f"go vet {packages}; gofmt -l {packages}", project.directory, seconds=BUILD_SECONDS) == ""
    return project


@pytest.fixture(scope="module")
def faulty(project: Project) -> Project:
    """A copy of the project whose handlers can fail or be slow."""
    line, faults = HANDLERS[project.language]

    def edit(source: str) -> str:
        return replace(source, line, faults + line).replace("import (", 'import (clock "time"')

    return project.edited("faulty", {"consume": edit, "work": edit})


@contextlib.contextmanager
def serve(directory: Path) -> Iterator[Broker]:
    """A broker with the guide's topic and queue. It uses a cluster key in the working directory."""
    settings = [f"grpc.listen=127.0.0.1:{free_ports(1)[0]}", "peer.listen=127.0.0.1:0", "http.listen=127.0.0.1:0"]
    broker = Broker(os.environ["CAUDAL_BIN"], directory / "data", directory / "broker.log", settings=settings)
    with contextlib.closing(broker):
        broker.start()
        shell(block("grpc", "sh", "caudal topic create"), directory, broker.address)
        yield broker


@pytest.fixture(autouse=True)
def workplace(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Makes `caudal` a command, and keeps it away from the caller's working directory."""
    (tmp_path / "caudal").symlink_to(os.environ["CAUDAL_BIN"])
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    monkeypatch.setenv("CAUDAL_TIMEOUT", "60s")
    monkeypatch.chdir(tmp_path)


@pytest.fixture
def broker(tmp_path: Path) -> Iterator[Broker]:
    with serve(tmp_path) as broker:
        yield broker


@pytest.fixture
def secured(tmp_path: Path) -> Iterator[Broker]:
    shell("caudal security init", tmp_path)
    with serve(tmp_path) as broker:
        shell(block("grpc", "sh", "caudal user create"), tmp_path, broker.address)
        yield broker


def login(directory: Path) -> str:
    return f"cd {directory}\n{block('grpc', 'sh', '. ./shop.env')}cd - >/dev/null\n"


def produce(broker: Broker, *values: str) -> None:
    broker.must("produce", "shipments", "-k", "parcel-17", stdin="\n".join(values).encode())


def uncommitted(broker: Broker) -> list[str]:
    """The values that the group has yet to handle. Its members must have left."""
    assert broker.json("group", "describe", "tracking")["groups"][0]["members"] == []
    return broker.must("consume", "shipments", "-g", "tracking", "-e").decode().split()


def totals(broker: Broker) -> dict[str, int]:
    return dict(broker.json("queue", "describe", "couriers")["totals"])


def assert_output_as_in_the_guide(project: Project, broker: Broker, setup: str = "") -> None:
    with project.start("publish", broker.address, setup) as publisher:
        assert (publisher.exit_code(), publisher.output()) == (0, PUBLISHED), publisher.log()

    for name in ("consume", "work"):
        with project.start(name, broker.address, setup) as program:
            program.wait_for(HANDLED)
            program.stop()
            assert program.output() == HANDLED

    assert uncommitted(broker) == []
    assert totals(broker)["accepted"] == 2


def test_the_guide_shows_or_links_every_program() -> None:
    page = (ROOT / GUIDE).read_text()
    shown = re.findall(r"\]\(\.\./\.\./(examples/grpc/\S+)\):\n\n```\w+\n(.*?)^```", page, re.DOTALL | re.MULTILINE)
    assert len(shown) == sum(len(blocks(GUIDE, language)) for language in ("go", "python", "js")) > 0
    for path, code in shown:
        assert code == (ROOT / path).read_text(), f"copy {path} into the guide"

    programs = {str(path.relative_to(ROOT)) for suffix in ("go", "py", "mjs") for path in ROOT.glob(f"examples/grpc/**/*.{suffix}")}
    assert programs == set(re.findall(r"\]\(\.\./\.\./(examples/grpc/[^)]+)", page))


def test_the_programs_print_what_the_guide_shows(project: Project, broker: Broker) -> None:
    assert_output_as_in_the_guide(project, broker)


def test_a_publisher_retries_and_stores_its_records_once(project: Project, broker: Broker) -> None:
    with project.start("publish", broker.address) as publisher:
        assert publisher.exit_code() == 0, publisher.log()

    address = broker.address
    broker.kill()
    with project.start("publish", address) as publisher:
        publisher.wait_for("retrying")
        broker.start()
        assert (publisher.exit_code(), publisher.output()) == (0, PUBLISHED), publisher.log()
    assert broker.must("consume", "shipments", "-e").decode().split() == ["packed", "shipped"]


def test_the_programs_work_on_a_secured_cluster(project: Project, secured: Broker, tmp_path: Path) -> None:
    assert_output_as_in_the_guide(project, secured, login(tmp_path))

    # The command line still works in that shell. A directory without the cluster key makes it log in as the user.
    (tmp_path / "elsewhere").mkdir()
    assert "shipments" in shell(login(tmp_path) + "caudal topic list", tmp_path / "elsewhere", secured.address)

    for name in ("publish", "consume", "work"):
        with project.start(name, secured.address, login(tmp_path) + "CAUDAL_PASSWORD=wrong") as program:
            assert program.exit_code() == 1
            assert "UNAUTHENTICATED" in program.log().upper()


def test_a_failed_record_stays_unacknowledged(faulty: Project, broker: Broker) -> None:
    produce(broker, "first", "second", "fail", "last")
    with faulty.start("consume", broker.address) as consumer:
        assert consumer.exit_code() == 1
        assert "the handler failed" in consumer.log()
    assert uncommitted(broker) == ["fail", "last"]


@pytest.mark.long
def test_a_signal_commits_exactly_what_is_handled(faulty: Project, broker: Broker) -> None:
    produce(broker, *["buffered"] * 2000)
    with faulty.start("consume", broker.address) as consumer:
        consumer.wait_for("parcel-17 buffered\n" * 3)
        consumer.stop()
        handled = len(consumer.output().splitlines())
    assert len(uncommitted(broker)) == 2000 - handled


@pytest.mark.long
def test_a_worker_extends_its_lease_and_releases_a_failed_job(faulty: Project, broker: Broker) -> None:
    broker.must("queue", "alter", "couriers", "--lease", "2s")
    produce(broker, "slow", "fail")
    with faulty.start("work", broker.address) as worker:
        broker.wait_until("one job is accepted, and one released", lambda: (now := totals(broker))["accepted"] and now["released"], 0.5)
        worker.stop()


# By language: the definition of `handle`, and others whose call runs nothing.
LAZY_HANDLERS = {
    "python": ("def handle(", ["async def handle(", "def handle(record):\n    yield\ndef unused("]),
    "node": ("async function handle(", ["function* handle(", "async function* handle("]),
}


def test_a_record_is_not_finished_unless_its_handler_has_run(project: Project, broker: Broker, tmp_path: Path) -> None:
    if project.language not in LAZY_HANDLERS:
        return

    definition, lazy_definitions = LAZY_HANDLERS[project.language]
    lazy = Project(project.language, shutil.copytree(project.directory, tmp_path / "lazy", symlinks=True))
    produce(broker, "unrun")
    for lazy_definition in lazy_definitions:
        for name in ("consume", "work"):
            [path] = project.directory.glob(f"{name}.*")
            (lazy.directory / path.name).write_text(replace(path.read_text(), definition, lazy_definition))
            with lazy.start(name, broker.address) as program:
                program.wait_for("handle must")
                program.process.terminate()
                program.exit_code()

    assert totals(broker)["accepted"] == 0
    assert uncommitted(broker) == ["unrun"]


def assert_reconnects(project: Project, broker: Broker, interrupt: Callable[[], object], resume: Callable[[], object]) -> None:
    produce(broker, "before")
    with project.start("consume", broker.address) as consumer, project.start("work", broker.address) as worker:
        for program in (consumer, worker):
            program.wait_for("before")
        broker.wait_until("the job is accepted", lambda: totals(broker)["accepted"])

        interrupt()
        for program in (consumer, worker):
            program.wait_for("reconnecting")

        resume()
        produce(broker, "after")
        for program in (consumer, worker):
            program.wait_for("after")
            program.stop()


@pytest.mark.long
def test_the_programs_survive_a_restart(project: Project, broker: Broker) -> None:
    assert_reconnects(project, broker, broker.stop, broker.start)


@pytest.mark.long
def test_the_programs_notice_a_frozen_broker(project: Project, broker: Broker) -> None:
    send = broker.process.send_signal
    assert_reconnects(project, broker, lambda: send(signal.SIGSTOP), lambda: send(signal.SIGCONT))


@contextlib.contextmanager
def mock_broker(**methods: Callable[..., object]) -> Iterator[str]:
    """The address of a server that has these methods of StreamService and QueueService."""
    streams, queues = stream_pb2_grpc.StreamServiceServicer(), queue_pb2_grpc.QueueServiceServicer()
    for name, method in methods.items():
        setattr(streams if hasattr(streams, name) else queues, name, method)

    server = grpc.server(ThreadPoolExecutor(2))
    stream_pb2_grpc.add_StreamServiceServicer_to_server(streams, server)
    queue_pb2_grpc.add_QueueServiceServicer_to_server(queues, server)
    address = f"127.0.0.1:{server.add_insecure_port('127.0.0.1:0')}"
    server.start()
    try:
        yield address
    finally:
        server.stop(None)


def documented_final_statuses() -> set[str]:
    comment = (ROOT / "proto/caudal/v1/stream.proto").read_text().partition("rpc Publish")[2].partition("rpc Consume")[0]
    return {name for names in re.findall(r"// \* ([A-Z_, ]+):", comment) for name in names.split(", ")}


@pytest.mark.long
@pytest.mark.parametrize(("name", "method"), [("publish", "Publish"), ("consume", "Consume"), ("work", "Receive")])
def test_a_program_backs_off_and_calls_again_unless_the_status_is_final(project: Project, name: str, method: str) -> None:
    final = documented_final_statuses() | ({"ABORTED", "ALREADY_EXISTS"} if name == "publish" else set())
    others = [status.name for status in grpc.StatusCode if status.name not in {"OK", *final}]
    statuses: list[str] = []
    times: list[float] = []

    def fail(_: object, context: grpc.ServicerContext) -> None:
        times.append(time.monotonic())
        status = statuses.pop(0)
        context.abort(grpc.StatusCode[status], f"the mock's status {status}")

    with mock_broker(**{method: fail}) as address:
        statuses += others
        for status in sorted(final):
            statuses.append(status)
            with project.start(name, address) as program:
                assert (program.exit_code(), statuses) == (1, []), program.log()
                assert f"status {status}" in program.log()

    # By then the delay has reached its maximum, of which a program waits at least half.
    assert times[len(others)] - times[len(others) - 1] > 0.9


def test_no_buffered_record_is_handled_after_the_stream_has_ended(faulty: Project) -> None:
    """The first stream ends directly behind a whole window, which takes the handler 50 s. The second ends with a final status."""
    statuses = [grpc.StatusCode.INTERNAL, grpc.StatusCode.DATA_LOSS]

    def consume(requests: Iterator[stream_pb2.ConsumeRequest], context: grpc.ServicerContext) -> Iterator[stream_pb2.ConsumeResponse]:
        next(requests)
        status = statuses.pop(0)
        if status == grpc.StatusCode.INTERNAL:
            for sequence in range(1, 501):
                yield stream_pb2.ConsumeResponse(records=[{"sequence": sequence, "record": {"key": b"k", "value": b"buffered"}}])
        context.abort(status, f"the mock's status {status.name}")

    with mock_broker(Consume=consume) as address, faulty.start("consume", address) as consumer:
        assert consumer.exit_code() == 1
        assert "status INTERNAL" in consumer.log() and "status DATA_LOSS" in consumer.log()
        assert len(consumer.output().splitlines()) < 400


def test_a_stream_stores_each_record_once(project: Project, broker: Broker) -> None:
    if project.language != "python":
        return

    for output in ("1000 stored, 0 stored earlier\n", "0 stored, 1000 stored earlier\n"):
        with project.start("stream", broker.address) as publisher:
            assert (publisher.exit_code(), publisher.output()) == (0, output), publisher.log()
    assert broker.must("consume", "shipments", "-e").decode().split() == ["labeled"] * 1000


def test_a_stream_sends_exactly_its_unanswered_records_again(project: Project) -> None:
    if project.language != "python":
        return

    answered: list[str] = []
    failures = [150, 420]

    def publish(requests: Iterator[stream_pb2.PublishRequest], context: grpc.ServicerContext) -> Iterator[stream_pb2.PublishResponse]:
        for request in requests:
            if failures[:1] == [len(answered)]:
                context.abort(grpc.StatusCode.UNAVAILABLE, f"the mock has failed after {failures.pop(0)} records")
            answered.extend(record.id for record in request.records)
            yield stream_pb2.PublishResponse(positions=[{} for _ in request.records], ids_checked=True)

    with mock_broker(PublishStream=publish) as address, project.start("stream", address) as publisher:
        assert publisher.exit_code() == 0, publisher.log()
    assert (answered, failures) == ([f"label-{number}" for number in range(1000)], [])


def test_an_outcome_travels_with_the_next_receive_and_survives_failures_and_the_exit(project: Project) -> None:
    """The second and third Receive fail, as does the first Settle. The worker is stopped during its third job."""
    calls: list[tuple[str, list[int]]] = []
    is_started = threading.Event()

    def note(method: str, settlements: Iterable[queue_pb2.Settlement], context: grpc.ServicerContext) -> None:
        calls.append((method, [it.first_offset for it in settlements if it.outcome == queue_pb2.OUTCOME_ACCEPT]))
        if len(calls) in (2, 3, 4):
            context.abort(grpc.StatusCode.UNAVAILABLE, "the mock has failed")

    def receive(request: queue_pb2.ReceiveRequest, context: grpc.ServicerContext) -> queue_pb2.ReceiveResponse:
        note("Receive", request.settlements, context)
        if len(calls) == 7:
            assert is_started.wait(PATIENCE)
            worker.process.terminate()
        record = {"offset": len(calls), "record": {"key": b"k", "value": b"v"}}
        return queue_pb2.ReceiveResponse(leased=[{"records": [record]}], lease_ms=3_600_000)

    def settle(request: queue_pb2.SettleRequest, context: grpc.ServicerContext) -> queue_pb2.SettleResponse:
        note("Settle", request.settlements, context)
        return queue_pb2.SettleResponse()

    with mock_broker(Receive=receive, Settle=settle) as address, project.start("work", address) as worker:
        is_started.set()
        worker.wait_for("k v\n" * 3)
        assert worker.exit_code() == 0, worker.log()

    retries = [("Receive", [1]), ("Settle", [1])] * 2
    assert calls[:7] == [("Receive", []), *retries, ("Receive", []), ("Receive", [6])]
    assert calls[-1] == ("Settle", [len(calls) - 1])


@pytest.mark.long
def test_grpcurl_publishes_and_consumes(broker: Broker, tmp_path: Path) -> None:
    publish = block("grpc", "sh", "grpcurl -plaintext -d '")
    assert shell(publish, tmp_path, broker.address) == block("grpc", "json")

    with Program(block("grpc", "sh", "StreamService/Consume"), tmp_path, broker.address) as consumer:
        consumer.wait_for("cGFja2Vk")
        consumer.process.communicate(b'{"done": 1}\n', timeout=PATIENCE)
        assert consumer.exit_code() == 0, consumer.log()
    assert uncommitted(broker) == []

    with Program(replace(publish, "shipments", "missing"), tmp_path, broker.address) as rejected:
        rejected.wait_for('"reason": "UNKNOWN_TOPIC"')


@pytest.mark.long
def test_grpcurl_works_on_a_secured_cluster(secured: Broker, tmp_path: Path) -> None:
    response = shell(login(tmp_path) + block("grpc", "sh", "grpcurl -cacert"), tmp_path, secured.address)
    assert len(json.loads(response)["positions"]) == 1
