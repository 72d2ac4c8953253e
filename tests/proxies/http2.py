"""nginx and Traefik with the configurations of the gRPC guide.

For an open cluster, they lose the guide's lines for TLS and those that raise a limit, so they have their default limits.
"""

import os
import re
import subprocess
from collections.abc import Sequence
from pathlib import Path

from tests.testbed import Broker
from tests.dev.pages import block, replace
from tests.streams.proxy import NAME, Proxy

CERTIFICATE = "proxy.pem"

NGINX = """\
user root root;
daemon off;
master_process off;
pid nginx.pid;
error_log stderr info;
events {{}}
http {{
access_log off;
{temporary_paths}
{guide}
}}
"""
TRAEFIK_OFFLINE = """
[global]
checkNewVersion = false
sendAnonymousUsage = false
"""


def without_lines(text: str, *patterns: str) -> str:
    for pattern in patterns:
        text, count = re.subn(rf"^.*{pattern}.*\n", "", text, flags=re.MULTILINE)
        assert count, f"the guide has no line with {pattern}"
    return text


class Http2Proxy(Proxy):
    """The brokers must be at 127.0.0.1 to 127.0.0.3, with the same ports."""

    def __init__(self, brokers: Sequence[Broker]) -> None:
        super().__init__(brokers)
        names = ["-subj", f"/CN={NAME}", "-addext", f"subjectAltName=DNS:{NAME}"]
        files = ["-keyout", "proxy.key", "-out", CERTIFICATE]
        subprocess.run(["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "2", *names, *files], check=True, capture_output=True)

    def localized(self, text: str) -> str:
        """Replaces the guide's addresses, names and directories."""
        grpc_port, http_port = (address.split(":")[1] for address in (self.brokers[0].address, self.brokers[0].window))
        places = {"10.0.0.9:7171": f"127.0.0.1:{self.port}", "10.0.0.": "127.0.0.", ":7171": f":{grpc_port}", "= 7173": f"= {http_port}"}
        places |= {"caudal.example.com": NAME, "/etc/nginx": os.getcwd(), "/etc/traefik": os.getcwd()}
        return re.sub("|".join(map(re.escape, places)), lambda found: places[found[0]], text)


class Nginx(Http2Proxy):
    def __init__(self, brokers: Sequence[Broker], ca: str) -> None:
        super().__init__(brokers)
        guide = block("grpc", "nginx")
        if not ca:
            guide = without_lines(guide, "ssl_", "client_max_body_size")
            guide = replace(replace(guide, " ssl;", ";"), "grpcs:", "grpc:")

        paths = "".join(f"{name}_temp_path {name};" for name in ("client_body", "proxy", "fastcgi", "scgi", "uwsgi"))
        Path("nginx.conf").write_text(NGINX.format(temporary_paths=paths, guide=self.localized(guide)))
        # In this variable, nginx passes its listeners on to a new binary.
        self.spawn(["env", f"NGINX={self.listener.fileno()};", "nginx", "-e", "stderr", "-p", os.getcwd(), "-c", "nginx.conf"])


class Traefik(Http2Proxy):
    def __init__(self, brokers: Sequence[Broker], ca: str) -> None:
        super().__init__(brokers)
        static, routes = block("grpc", "toml", "[entryPoints"), block("grpc", "toml", "[http.routers")
        if not ca:
            static = without_lines(static, "readTimeout")
            routes = without_lines(routes.partition("[http.serversTransports")[0], "tls =", "serversTransport")
            routes = replace(replace(routes, "https://", "h2c://"), '"https"', '"http"')

        Path("traefik.toml").write_text(self.localized(static) + TRAEFIK_OFFLINE)
        Path("routes.toml").write_text(self.localized(routes))
        # This is systemd's socket activation.
        activation = f'LISTEN_PID=$$ LISTEN_FDS=1 LISTEN_FDNAMES=grpc exec "$@" 3<&{self.listener.fileno()}'
        self.spawn(["bash", "-c", activation, "bash", "traefik", "--configFile=traefik.toml"])
