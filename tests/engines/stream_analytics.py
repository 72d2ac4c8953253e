"""Microsoft's requirements for the Kafka input and output of Azure Stream Analytics, tested with librdkafka. The service itself is not run.

usage: python3 -m tests.engines.stream_analytics DIRECTORY
"""

import os
import subprocess
import sys
from contextlib import closing
from pathlib import Path

from confluent_kafka import TIMESTAMP_LOG_APPEND_TIME, Consumer, Producer

from tests.testbed import PATIENCE, free_ports, lifeline
from tests.pubsub.servers import running

GUIDE = Path(__file__).resolve().parents[2] / "docs/guides/stream-engines.md"
CODECS = ["none", "gzip", "snappy", "lz4", "zstd"]
PRODUCER_TIME = 1000


def logins(tls: str, plaintext: str) -> dict[str, dict[str, str]]:
    """Certificates are passed as PEM text, which is what Key Vault holds."""
    trust = {"bootstrap.servers": tls, "ssl.ca.pem": Path("ca.pem").read_text()}
    identity = Path("analytics.pem").read_text()
    result = {"mTLS": trust | {"security.protocol": "SSL", "ssl.certificate.pem": identity, "ssl.key.pem": identity}}
    for mechanism in ("PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"):
        sasl = {"sasl.mechanism": mechanism, "sasl.username": "analytics", "sasl.password": Path("password.txt").read_text()}
        result[f"SASL_SSL-{mechanism}"] = sasl | trust | {"security.protocol": "SASL_SSL"}
        result[f"SASL_PLAINTEXT-{mechanism}"] = sasl | {"security.protocol": "SASL_PLAINTEXT", "bootstrap.servers": plaintext}
    return result


def write(settings: dict[str, str], topic: str) -> list[bytes]:
    """Writes a record with each codec, and returns the values."""
    values = []
    for codec in CODECS:
        # librdkafka compresses a batch only if that makes it smaller.
        values.append(f'{{"text":"{codec * 100}"}}'.encode())
        producer = Producer(settings | {"compression.type": codec})
        producer.produce(topic, values[-1], partition=0, timestamp=PRODUCER_TIME)
        assert producer.flush(PATIENCE) == 0, f"a record with {codec} was not sent"
    return values


def check_input(settings: dict[str, str], group: str, values: list[bytes]) -> None:
    with closing(Consumer(settings | {"group.id": group, "auto.offset.reset": "earliest"})) as consumer:
        consumer.subscribe(["readings"])
        records = consumer.consume(len(values), PATIENCE)
        assert [record.value() for record in records] == values, [record.error() for record in records]
        for record in records:
            kind, time = record.timestamp()
            assert kind == TIMESTAMP_LOG_APPEND_TIME and time > PRODUCER_TIME, (kind, time)
        consumer.commit(asynchronous=False)


def main() -> None:
    directory = Path(sys.argv[1]).absolute()
    directory.mkdir()
    os.environ["CAUDAL_BIN"] = os.path.abspath(os.environ["CAUDAL_BIN"])
    os.chdir(directory)
    subprocess.run([os.environ["CAUDAL_BIN"], "security", "init"], check=True, capture_output=True)
    Path("password.txt").write_text(os.urandom(16).hex())
    tls, plaintext = (f"127.0.0.1:{port}" for port in free_ports(2))
    listeners = [f"kafka.listen={tls},{plaintext}", f"kafka.sasl_plaintext={plaintext}", "kafka.sasl_plaintext_mechanisms=PLAIN"]
    with running(directory, 1, settings=listeners) as brokers:
        commands = GUIDE.read_text().split("\n## Azure Stream Analytics\n")[1].split("```text\n")[1].split("```")[0]
        script = 'caudal() { "$CAUDAL_BIN" "$@"; }\n' + commands
        subprocess.run(["sh", "-ec", script], env=os.environ | {"CAUDAL_BROKERS": brokers.address}, check=True, timeout=PATIENCE)
        clients = logins(tls, plaintext)
        brokers.must("user", "create", "sensor", "--password-file", "password.txt")
        brokers.must("access", "allow", "sensor", "produce", "readings")
        readings = write(clients["SASL_SSL-PLAIN"] | {"sasl.username": "sensor"}, "readings")
        alerts: list[bytes] = []
        for name, settings in clients.items():
            check_input(settings, f"analytics-{name}", readings)
            alerts += write(settings, "alerts")
            print(f"{name}: read and wrote {len(CODECS)} records")
        assert brokers.must("consume", "alerts", "--exit-at-end").splitlines() == alerts


if __name__ == "__main__":
    lifeline.main(main)
