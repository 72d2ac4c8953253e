"""Apache Iceberg's REST catalog server, and a gateway in front of it that adds TLS, OAuth2 and faults."""

import json
import os
import random
import secrets
import socket
import ssl
import subprocess
import threading
import time
from collections import Counter
from contextlib import closing, contextmanager
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qs

from tests.testbed import PATIENCE, free_ports, lifeline
from tests.engines.checks import wait_until
from tests.engines.programs import output

CLIENT, SECRET, TOKEN_PREFIX = "test-client", "test-secret", "test-token-"
FAULTS = ["lost request", "lost response", "error after success", "repeated request", "late request"]
# A token is revoked after this many requests.
TOKEN_USES = 200


def request(address, method, path, body=None):
    with closing(HTTPConnection(address, timeout=PATIENCE)) as connection:
        connection.request(method, path, body, {"Content-Type": "application/json"})
        response = connection.getresponse()
        return response.status, response.read()


@contextmanager
def apache(directory):
    """Yields the address. The server listens on all interfaces, so run.sh gives the tests a network namespace."""
    assert os.readlink("/proc/self/ns/net") != os.environ["OUTER_NETWORK"]
    [port] = free_ports(1)
    settings = {
        "CATALOG_REST_PORT": str(port),
        "CATALOG_WAREHOUSE": f"file://{directory}/warehouse",
        "CATALOG_URI": f"jdbc:sqlite:{directory}/catalog.db",
        "CATALOG_CLIENTS": "1",
    }
    command = ["java", "-cp", f"{os.environ['ICEBERG_JARS']}/*", "org.apache.iceberg.rest.RESTCatalogServer"]
    with subprocess.Popen(command, env=os.environ | settings, preexec_fn=lifeline.tie) as server:

        def is_listening():
            assert server.poll() is None, "the catalog exited"
            with socket.socket() as probe:
                return probe.connect_ex(("127.0.0.1", port)) == 0

        try:
            wait_until("the catalog is listening", is_listening)
            yield f"127.0.0.1:{port}"
        finally:
            server.kill()


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def handle_request(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        token = self.headers.get("Authorization", "").removeprefix("Bearer ")
        response = self.server.respond(token, self.command, self.path, body)
        self.close_connection = response is None
        if response:
            self.send_response_only(response[0])
            self.send_header("Content-Length", str(len(response[1])))
            self.end_headers()
            self.wfile.write(response[1])

    do_GET = do_POST = handle_request


class Gateway(ThreadingHTTPServer):
    def __init__(self, catalog, directory):
        super().__init__(("127.0.0.1", 0), Handler)
        self.catalog, self.url, self.ca = catalog, f"https://127.0.0.1:{self.server_port}", directory / "ca.pem"
        self.fault_rate, self.faults, self.tokens, self.rng = 0, Counter(), Counter(), random.Random(1)
        new = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN={0} -keyout {0}.key -out {0}.pem"
        signed = " -CA ca.pem -CAkey ca.key -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE"
        for command in (new.format("ca"), new.format("gateway") + signed):
            output(*command.split(), cwd=directory)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(directory / "gateway.pem", directory / "gateway.key")
        # A client that is paused during its handshake must not block the others.
        self.socket = context.wrap_socket(self.socket, server_side=True, do_handshake_on_connect=False)
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def handle_error(self, *_):
        """Clients are killed in the middle of their requests."""

    def respond(self, token, method, path, body):
        """Returns a status and a body, or None to close the connection."""
        if path == "/v1/oauth/tokens":
            return self.issue(body.decode())
        self.tokens[token] -= 1
        if self.tokens[token] < 0:
            return 401, json.dumps({"error": {"type": "NotAuthorizedException", "message": f"{token} has expired"}}).encode()
        arguments = self.catalog, method, path, body
        if method == "GET" or self.rng.random() >= self.fault_rate:
            return request(*arguments)
        fault = FAULTS[self.faults.total() % len(FAULTS)]
        self.faults[fault] += 1
        if fault == "late request":
            threading.Timer(self.rng.uniform(0, 0.2), request, arguments).start()
            return 504, b""
        if fault != "lost request":
            request(*arguments)
            time.sleep(self.rng.uniform(0, 0.2))
        if fault == "repeated request":
            return request(*arguments)
        return (502, b"") if fault == "error after success" else None

    def issue(self, form):
        if (parse_qs(form)["client_id"], parse_qs(form)["client_secret"]) != ([CLIENT], [SECRET]):
            return 401, json.dumps({"error": "invalid_client", "error_description": form}).encode()
        token = TOKEN_PREFIX + secrets.token_hex()
        self.tokens[token] = TOKEN_USES
        return 200, json.dumps({"access_token": token, "token_type": "bearer", "expires_in": 10}).encode()
