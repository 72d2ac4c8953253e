"""Connections that send requests as dictionaries. `Codec.java` encodes them with Kafka's own classes."""

import base64
import json
import re
import socket
import struct
import subprocess
import threading
import zipfile
from pathlib import Path

from tests.testbed import lifeline

PATIENCE = 30  # seconds, for anything that is waited for
JAVA = ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]


class Codec:
    def __init__(self, jars):
        self.lock = threading.Lock()
        command = [*JAVA, "-Xmx256m", "-cp", f"{jars}/*", Path(__file__).with_name("Codec.java")]
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, preexec_fn=lifeline.tie)
        self.api_names = {}
        with zipfile.ZipFile(next(Path(jars).glob("kafka-clients-*.jar"))) as jar:
            for name in jar.namelist():
                if api := re.fullmatch(r"common/message/(\w+)Request\.json", name):
                    self.api_names[int(re.search(rb'"apiKey": *(\d+)', jar.read(name))[1])] = api[1]

    def convert(self, **call):
        line = json.dumps(call, default=lambda data: base64.b64encode(data).decode())
        with self.lock:
            self.process.stdin.write(line.encode() + b"\n")
            self.process.stdin.flush()
            return json.loads(self.process.stdout.readline())

    def close(self):
        self.process.kill()
        self.process.wait()


class Connection:
    """Connects at the first request, and again after the broker has closed the connection."""

    def __init__(self, codec, port, tls=None, login=None):
        self.codec, self.port, self.tls, self.login = codec, port, tls, login
        self.socket = None

    def send(self, api, version, request):
        # Encode first: the codec's JVM may still be starting, and a broker closes a new connection that is silent for 10 s.
        encoded = self.codec.convert(api=api, version=version, request=request)
        if "error" in encoded:
            raise ValueError(f"cannot encode {api} v{version}: {encoded['error']}")
        data = base64.b64decode(encoded["bytes"])

        if not self.socket:
            self._connect()
        self.socket.sendall(struct.pack(">i", len(data)) + data)

    def receive(self, api, version):
        """The response, or a `failure` that says why there is none."""
        try:
            data = self._read(struct.unpack(">i", self._read(4))[0])
        except OSError as error:
            self.close()
            return {"failure": "no response" if isinstance(error, TimeoutError) else "connection closed"}
        decoded = self.codec.convert(api=api, version=version, response=data)
        return decoded.get("body") or {"failure": f"malformed response: {decoded['error']}"}

    def call(self, api, version, **request):
        self.send(api, version, request)
        return self.receive(api, version)

    def close(self):
        if self.socket:
            self.socket.close()
        self.socket = None

    def _connect(self):
        self.socket = socket.create_connection(("127.0.0.1", self.port), PATIENCE)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if self.tls:
            self.socket = self.tls.wrap_socket(self.socket, server_hostname="127.0.0.1")
        if self.login:
            self.call("SaslHandshake", 1, mechanism="PLAIN")
            response = self.call("SaslAuthenticate", 2, authBytes="\0".join(["", *self.login]).encode())
            if response.get("errorCode") != 0:
                raise ConnectionError(f"{self.login[0]} cannot log in: {response}")

    def _read(self, count):
        data = bytearray()
        while len(data) < count:
            if not (more := self.socket.recv(count - len(data))):
                raise ConnectionResetError
            data += more
        return bytes(data)
