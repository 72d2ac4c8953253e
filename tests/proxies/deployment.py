"""Three brokers behind a proxy, and the clients that reach only the proxy."""

import itertools
import os
import shlex
import subprocess
import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path

from tests.testbed import PATIENCE, Cluster, free_ports, in_folder, wait_until
from tests.grpc.projects import Program, Project
from tests.proxies.http2 import CERTIFICATE, Nginx, Traefik
from tests.proxies.order import differences
from tests.streams.haproxy import HAProxy
from tests.streams.proxy import NAME, Proxy

PROXIES = {"haproxy": HAProxy, "nginx": Nginx, "traefik": Traefik}
CA = "ca.pem"
PASSWORD = "a-password-for-tests"
KEYS_PER_WRITER = 5
PAUSE_SECONDS = 0.2
# The guide's workers take one job at a time, so on a busy machine they would fall ever further behind.
MAX_LAG_RECORDS = 25
# The CLI notices by itself that the brokers are unreachable, or is told.
CLI_MODES = {"cli": "", "cli-one-address": "--one-address"}
# The exit code of `caudal consume` after a signal.
INTERRUPTED = 130


class Deployment:
    def __init__(self, stack: ExitStack, cluster: Cluster, proxy: Proxy, login: dict[str, str]) -> None:
        self.stack, self.cluster, self.proxy, self.login = stack, cluster, proxy, login
        self.setup = "".join(f"export {name}={shlex.quote(value)}\n" for name, value in login.items())
        self.writers: dict[str, Program] = {}
        self.readers: dict[str, Program] = {}
        self.sent: list[str] = []
        self._numbers = itertools.count()
        # The clients' working directory must not have the cluster key.
        self.directory = Path("clients").absolute()
        self.directory.mkdir()

    def _start(self, binary: str, arguments: str) -> Program:
        command = f"{self.setup}exec {shlex.join([*self.proxy.enter, binary])} {arguments}"
        return self.stack.enter_context(Program(command, self.directory, self.proxy.address))

    def _start_example(self, project: Project, name: str) -> Program:
        return self.stack.enter_context(project.start(name, self.proxy.address, self.setup, self.proxy.enter))

    def wait_for_proxy(self) -> None:
        attempts: list[Program] = []

        def responds() -> bool:
            assert self.proxy.process.poll() is None, self.proxy.log.read_text()
            attempts.append(self._start(self.cluster.binary, "topic list"))
            return attempts[-1].exit_code() == 0

        wait_until("the proxy forwards requests", responds, interval=0.5, details=lambda: attempts[-1].log() + self.details())

    def start_writers(self, projects: Sequence[Project]) -> None:
        for project in projects:
            self.writers[f"{project.language}-publish"] = self._start_example(project, "publish")
        for name, flag in CLI_MODES.items():
            self.writers[f"{name}-produce"] = self._start(self.cluster.binary, rf"produce orders -f '%k %v\n' {flag}")

    def start_consumers(self, projects: Sequence[Project]) -> None:
        """Each has a group of its own, so it must receive every record."""
        for project in projects:
            self.readers[f"{project.language}-consume"] = self._start_example(project, "consume")
        for name, flag in CLI_MODES.items():
            self.readers[f"{name}-consume"] = self._start(self.cluster.binary, f"consume orders -g {name}-group {flag}")
        # The SDK's example cannot log in.
        if not self.login:
            self.readers["sdk-consume"] = self._start(os.environ["WORKER_BIN"], self.proxy.address)

    def start_workers(self, projects: Sequence[Project]) -> None:
        """Each has a queue of its own. A short lease soon frees a job whose response was lost."""
        for name in [*(project.language for project in projects), "cli"]:
            self.cluster.must("queue", "create", f"{name}-queue", "--topic", "orders", "--order", "key", "--lease", "5s", "--max-attempts", "100")
        for project in projects:
            self.readers[f"{project.language}-work"] = self._start_example(project, "work")
        self.readers["cli-work"] = self._start(self.cluster.binary, "consume --queue cli-queue")

    def send(self, writer: str, count: int = 1) -> None:
        lines = []
        for number in itertools.islice(self._numbers, count):
            key = f"{writer}-{number // len(self.writers) % KEYS_PER_WRITER}"
            self.sent.append(f"{key}/{number}")
            lines.append(f"{key} {key}/{number}\n")

        stdin = self.writers[writer].process.stdin
        assert stdin
        stdin.write("".join(lines).encode())
        stdin.flush()

    def send_with_each_writer(self) -> None:
        for writer in self.writers:
            self.send(writer)

    @contextmanager
    def steady_load(self) -> Iterator[None]:
        stopping = threading.Event()

        def feed() -> None:
            while not stopping.wait(PAUSE_SECONDS):
                if all(len(self.sent) - len(set(self.received(reader))) < MAX_LAG_RECORDS for reader in self.readers):
                    self.send_with_each_writer()

        thread = threading.Thread(target=feed, daemon=True)
        thread.start()
        try:
            yield
        finally:
            stopping.set()
            thread.join(PATIENCE)

    def received(self, reader: str) -> list[str]:
        """The value is the last word of each complete line."""
        return [line.rpartition(" ")[2] for line in self.readers[reader].output().split("\n")[:-1]]

    def details(self) -> str:
        logs = {name: program.log() for name, program in (self.writers | self.readers).items()} | {"proxy": self.proxy.log.read_text()}
        return "".join(f"{name}: {line}\n" for name, log in logs.items() for line in log.splitlines()[-4:]) + self.cluster.tail()

    def wait(self, what: str, condition: Callable[[], bool], seconds: float = PATIENCE) -> None:
        """Fails as soon as a client exits."""

        def checked() -> bool:
            for name, program in (self.writers | self.readers).items():
                assert program.process.poll() is None, f"{name} exited with {program.process.returncode}:\n{program.log()[-2000:]}"
            return condition()

        wait_until(what, checked, seconds=seconds, interval=0.5, details=self.details)

    def wait_for_deliveries(self, seconds: float = PATIENCE) -> None:
        """Waits until every reader has everything that was sent up to now."""
        sent = set(self.sent)
        for reader in self.readers:
            self.wait(f"{reader} has {len(sent)} records", lambda reader=reader: sent <= set(self.received(reader)), seconds)

    def wait_for_progress(self) -> None:
        """Under a steady load: waits until a further record of each writer has reached every reader."""
        target = len(self.sent) + 2 * len(self.writers)
        self.wait("further records are sent", lambda: len(self.sent) >= target)
        self.wait_for_deliveries()

    def finish(self) -> None:
        """Stops the clients. The topic must have each record once, and each reader must have received them in order."""
        self.wait_for_deliveries()
        for name, writer in self.writers.items():
            writer.process.communicate(timeout=PATIENCE)
            assert writer.exit_code() == 0, f"{name}: {writer.log()}"
        for name, reader in self.readers.items():
            reader.process.terminate()
            assert reader.exit_code() == (INTERRUPTED if name.startswith("cli") else 0), f"{name}: {reader.log()}"

        assert differences(self.sent, self.cluster.must("consume", "orders", "-e").decode().split(), may_repeat=False) == []
        for reader in self.readers:
            assert differences(self.sent, self.received(reader), may_repeat=True) == [], reader


def three_brokers(binary: str) -> Cluster:
    """They differ in their addresses, because Traefik checks the same port of each."""
    grpc_port, http_port = free_ports(2)
    cluster = in_folder(binary, os.getcwd(), 3, [f"tls.hosts={NAME}"])
    for number, broker in enumerate(cluster.brokers, 1):
        broker.settings = [setting for setting in broker.settings if not setting.startswith(("grpc.listen=", "http.listen="))]
        broker.settings += [f"grpc.listen=127.0.0.{number}:{grpc_port}", f"http.listen=127.0.0.{number}:{http_port}"]
    return cluster


@contextmanager
def deployed(proxy_name: str, is_secured: bool) -> Iterator[Deployment]:
    """Its files are in the working directory."""
    binary = os.environ["CAUDAL_BIN"]
    with ExitStack() as stack:
        if is_secured:
            subprocess.run([binary, "security", "init"], check=True, capture_output=True)
            Path(CA).write_bytes(subprocess.check_output([binary, "security", "authority", "--pem"]))
        cluster = stack.enter_context(closing(three_brokers(binary)))
        cluster.start()
        cluster.must("topic", "create", "orders", "-p", "3", "-r", "3")

        login = {}
        if is_secured:
            cluster.must("user", "create", "shop", "--password-stdin", stdin=PASSWORD.encode())
            cluster.must("access", "allow", "shop", "produce,consume", "orders", "--group", "*")
            trusted = os.path.abspath(CA if proxy_name == "haproxy" else CERTIFICATE)
            login = {"CAUDAL_USER": "shop", "CAUDAL_PASSWORD": PASSWORD, "CAUDAL_AUTHORITY_FILE": trusted}
        cluster.wait_until_well()

        proxy = stack.enter_context(closing(PROXIES[proxy_name](cluster.brokers, CA if is_secured else "")))
        proxy.check_isolation()
        deployment = Deployment(stack, cluster, proxy, login)
        deployment.wait_for_proxy()
        yield deployment
