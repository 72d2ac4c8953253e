"""Has the vendors' libraries build requests, sends them to loopback, and finds the code of the guide."""

import base64
import http.client
import json
import os
import re
import secrets
import shlex
import subprocess
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from tests.testbed import PATIENCE, Door

GUIDES = Path(__file__).parents[2] / "docs/guides"


@dataclass
class Request:
    headers: dict[str, str]
    body: bytes

    def send(self, connection: http.client.HTTPConnection, path: str, method: str = "POST") -> tuple[int, str]:
        """Returns the status and the body of the response."""
        with closing(connection):
            connection.request(method, path, self.body, self.headers)
            response = connection.getresponse()
            return response.status, response.read().decode()


def build(events: list[dict[str, Any]]) -> list[Request]:
    """See requests.mjs for the fields of an event."""
    command = ["node", os.environ["VENDOR_REQUESTS"]]
    output = subprocess.run(command, input=json.dumps(events).encode(), stdout=subprocess.PIPE, check=True, timeout=PATIENCE).stdout
    return [Request(request["headers"], request["body"].encode()) for request in json.loads(output)]


def new_secret() -> str:
    """One that is valid for every scheme."""
    return "whsec_" + base64.b64encode(secrets.token_bytes(32)).decode()


def guide_block(language: str, containing: str, guide: str = "webhooks.md") -> str:
    blocks: list[tuple[str, str]] = re.findall(r"^```(\w*)\n(.*?)^```", (GUIDES / guide).read_text(), re.DOTALL | re.MULTILINE)
    [code] = [code for name, code in blocks if name == language and containing in code]
    return code


def run_guide_commands(brokers: Door, prefix: str) -> None:
    """Runs the guide's `caudal` commands that begin with a prefix."""
    lines = (GUIDES / "webhooks.md").read_text().replace("\\\n", "").splitlines()
    commands = [shlex.split(line, comments=True) for line in lines if line.startswith(prefix)]
    assert commands, prefix
    for command in commands:
        brokers.must(*command[1:])
