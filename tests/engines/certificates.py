"""Client certificates as installations of Kafka have them: subjects that Java spells in its own way, and kinds that only Kafka accepts."""

import socket
import ssl
import struct
from dataclasses import dataclass
from pathlib import Path

from tests.testbed import PATIENCE
from tests.engines.apache import self_signed
from tests.engines.programs import output

ROOT = Path(__file__).resolve().parents[2]
RULES = ",".join(
    [
        r"RULE:^CN=([\w-.]+),OU=Services,O=Shop$/$1/L",
        r"RULE:^2\.5\.4\.5=#\p{XDigit}+,CN=([^,]+),OU=Devices,.*$/device-$1/",
        r"RULE:^CN=([^,]+).*$/$1/",
        "DEFAULT",
    ]
)


@dataclass(frozen=True)
class Client:
    subject: str
    # Kafka's principal without rules.
    in_java: str
    # Its principal with RULES, if that is another.
    by_rules: str | None
    # The operation and the topic that only this certificate is allowed.
    grant: tuple[str, str]

    def principal(self, has_rules: bool) -> str:
        return self.by_rules if has_rules and self.by_rules else self.in_java


SELF_SIGNED = "solo"
CLIENTS = {
    SELF_SIGNED: Client("/CN=solo", "CN=solo", "solo", ("WRITE", "orders-eu")),
    "mailer": Client(
        "/O=Shop/CN=mailer/emailAddress=ops@shop.test",
        "1.2.840.113549.1.9.1=#160d6f70734073686f702e74657374,CN=mailer,O=Shop",
        None,
        ("WRITE", "invoices"),
    ),
    "meter": Client("/O=Shop/CN=meter/serialNumber=42", "2.5.4.5=#13023432,CN=meter,O=Shop", None, ("WRITE", "public")),
    "depot": Client("/CN=depot/postalCode=1100", "2.5.4.17=#0c0431313030,CN=depot", None, ("WRITE", "orders-secret")),
    "billing": Client("/O=Shop/OU=Services/CN=Billing.eu-1", "CN=Billing.eu-1,OU=Services,O=Shop", "billing.eu-1", ("READ", "invoices")),
    "scanner": Client(
        "/O=Shop/OU=Devices/CN=scanner/serialNumber=7", "2.5.4.5=#130137,CN=scanner,OU=Devices,O=Shop", "device-scanner", ("READ", "orders-eu")
    ),
}
REJECTED = {"version-1", "marked-as-ca", "sha-1", "short-key"}


def issue(directory: Path, name: str, subject: str, extension: str | None = "CA:FALSE", digest: str = "sha256", bits: int = 2048) -> None:
    request = directory / f"{name}.csr"
    output("openssl", "req", "-newkey", f"rsa:{bits}", "-nodes", "-subj", subject, "-keyout", directory / f"{name}.key", "-out", request)
    ca: list[str | Path] = ["-CA", directory.parent / "ca.pem", "-CAkey", directory.parent / "ca.key"]
    options: list[str | Path] = [*ca, f"-{digest}", "-days", "2", "-in", request, "-out", directory / f"{name}.pem"]
    if extension:
        extensions = directory / f"{name}.ext"
        extensions.write_text(f"basicConstraints={extension}\n")
        options += ["-extfile", extensions]
    # Without extensions, OpenSSL 3.0 writes version 1.
    output("openssl", "x509", "-req", *options)


def create_all(parent: Path) -> Path:
    """Writes NAME.pem and NAME.key of each client into `parent`/clients, and returns the file of the certificates to trust."""
    directory = parent / "clients"
    directory.mkdir()
    ca, _ = self_signed(parent, "ca")
    solo, keystore = self_signed(directory, SELF_SIGNED)
    keystore.unlink()
    for name, client in CLIENTS.items():
        if name != SELF_SIGNED:
            issue(directory, name, client.subject)
    issue(directory, "version-1", "/CN=version-1", extension=None)
    issue(directory, "marked-as-ca", "/CN=marked-as-ca", extension="CA:TRUE")
    issue(directory, "sha-1", "/CN=sha-1", digest="sha1")
    issue(directory, "short-key", "/CN=short-key", bits=1024)
    trusted = parent / "trusted.pem"
    trusted.write_text(ca.read_text() + solo.read_text())
    return trusted


def is_accepted(address: str, certificate: Path) -> bool:
    """Whether a broker responds to ApiVersions after a handshake with this certificate."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    # Otherwise OpenSSL does not load a weak certificate.
    context.set_ciphers("DEFAULT:@SECLEVEL=0")
    context.load_cert_chain(certificate, certificate.with_suffix(".key"))
    host, port = address.rsplit(":", 1)
    with socket.create_connection((host, int(port)), PATIENCE) as connection:
        try:
            with context.wrap_socket(connection) as secured:
                secured.sendall(struct.pack(">ihhih", 10, 18, 0, 1, -1))
                return secured.recv(4) != b""
        except (ssl.SSLError, ConnectionError):
            return False


def rejected_by(address: str, parent: Path) -> set[str]:
    return {name for name in [*CLIENTS, *REJECTED] if not is_accepted(address, parent / "clients" / f"{name}.pem")}


def found_by_the_checklist(parent: Path) -> set[str]:
    """Runs the command of the migration guide, and returns the clients that it names."""
    guide = (ROOT / "docs/guides/migration.md").read_text()
    command = guide.split("\n## Client certificates\n")[1].split("```text\n")[1].split("```")[0]
    lines = output("sh", "-c", command, cwd=parent).decode().splitlines()
    return {Path(line.split(":")[0]).stem for line in lines}
