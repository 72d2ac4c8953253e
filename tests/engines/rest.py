"""A JSON API on the loopback interface."""

import json
import urllib.error
import urllib.request

from tests.testbed import PATIENCE, Broken, free_ports

# Ignores the proxies of the environment.
_OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}))


class Api:
    def __init__(self):
        [self.port] = free_ports(1)
        self.url = f"http://127.0.0.1:{self.port}"

    def call(self, method, path, body=None):
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(self.url + path, data, {"Content-Type": "application/json"}, method=method)
        try:
            with _OPENER.open(request, timeout=PATIENCE) as response:
                return json.loads(response.read() or "null")
        except urllib.error.HTTPError as error:
            raise Broken(f"{method} {path}: {error.code} {error.read().decode()}") from None
        except OSError as error:
            raise Broken(f"{method} {path}: {error}") from None

    def poll(self, path):
        """The response to a GET, or None if the server cannot give it yet."""
        try:
            return self.call("GET", path)
        except Broken:
            return None
