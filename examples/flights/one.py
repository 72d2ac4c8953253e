"""One broker, killed twice."""

import threading

from examples.flights.producer import TOPIC, Producer
from examples.flights.verdict import PARTITIONS, check, compare, read_all
from tests.testbed import in_folder


def run(binary, lines, folder):
    [broker], producer = in_folder(binary, folder, 1).brokers, None
    try:
        broker.start()
        broker.must("topic", "create", TOPIC, "-p", str(PARTITIONS))
        # However fast it goes, a sixth of the lines is on its way or to come when the broker is killed.
        gates = {len(lines) * 3 // 6: threading.Event(), len(lines) * 5 // 6: threading.Event()}
        producer = Producer(broker, lines, gates)
        for part, gate in enumerate(gates.values(), 1):
            producer.wait_for(len(lines) * part // 3)
            broker.kill()
            acked = len(producer.acked)
            check(f"killed the broker with {acked} records acknowledged, {len(lines) - acked} to go", acked < len(lines))
            gate.set()
            broker.start()
        producer.wait_for_the_end()
        compare(lines, producer.acked, read_all(broker))
        broker.stop()
        broker.must("log", "verify", broker.data)
        check("every checksum on the disk, after an orderly stop", True)
    finally:
        broker.close()
        if producer:
            producer.close()
