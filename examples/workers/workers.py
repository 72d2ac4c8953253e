"""Three workers on one group: what each has handled, and what all of them together must have."""

import collections
import signal
import subprocess
import sys
import threading

from examples.flights.verdict import check, run_example
from tests.testbed import PATIENCE, Broken, in_folder, wait_until

TOPIC, PARTITIONS, ORDERS = "orders", 12, 12_000


class Worker:
    """One copy of the service. It prints each order that it handles: partition, offset, value."""

    def __init__(self, binary, address):
        self.handled = []
        self.process = subprocess.Popen([binary, address], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True)
        self.thread = threading.Thread(target=self.listen, daemon=True)
        self.thread.start()

    def listen(self):
        for line in self.process.stdout:
            if line.endswith("\n"):  # the last one of a killed worker may be cut
                partition, offset, value = line.split()
                self.handled.append((int(partition), int(offset), value))

    def end(self, how):
        self.process.send_signal(how)
        code = self.process.wait(PATIENCE)
        self.thread.join()
        return code


class Orders:
    """Orders come in all the time, until somebody says that it is enough."""

    def __init__(self, cluster):
        self.sent, self.enough = [], threading.Event()
        self.produce = cluster.caudal("produce", TOPIC, "-f", r"%k %v\n", stdin=subprocess.PIPE)
        self.thread = threading.Thread(target=self.come, daemon=True)
        self.thread.start()

    def come(self):
        while not self.enough.wait(0.002):
            for _ in range(10):
                order = f"order-{len(self.sent)}"
                self.produce.stdin.write(f"{order} {order}\n".encode())
                self.sent.append(order)
            self.produce.stdin.flush()
        self.produce.stdin.close()

    def end(self):
        self.enough.set()
        self.thread.join()
        if self.produce.wait(PATIENCE) != 0:
            raise Broken("caudal produce failed")


def share(cluster, workers):
    orders = Orders(cluster)

    def handled():
        return {value for worker in workers for _, _, value in list(worker.handled)}

    def pass_by(count):
        """Waits until so many more orders have come, and everything up to there is handled."""
        until = len(orders.sent) + count
        wait_until("orders come", lambda: len(orders.sent) >= until)
        wait_until("they are handled", lambda: handled().issuperset(orders.sent[:until]))

    wait_until("all three have something to do", lambda: all(worker.handled for worker in workers))
    pass_by(ORDERS)
    workers[0].end(signal.SIGKILL)
    check(f"killed a worker that had handled {len(workers[0].handled)} orders", True)
    pass_by(ORDERS)
    check("asked another one to stop, and it did", workers[1].end(signal.SIGTERM) == 0)
    pass_by(ORDERS)
    orders.end()
    wait_until("the last one is handled", lambda: handled().issuperset(orders.sent))
    check("asked the last one to stop, and it did", workers[2].end(signal.SIGTERM) == 0)

    times = collections.Counter(place for worker in workers for place in worker.handled)
    sent, found = len(orders.sent), {value for _, _, value in times}
    check(f"{sent} orders came, {len(found)} are handled: none is lost", found == set(orders.sent))
    twice = {place for place, count in times.items() if count > 1}
    killed = set(workers[0].handled)
    check(f"{len(twice)} are handled twice, all of them by the one that was killed first", killed.issuperset(twice))
    for worker in workers:
        offsets = collections.defaultdict(list)
        for partition, offset, _ in worker.handled:
            offsets[partition].append(offset)
        if any(places != sorted(places) for places in offsets.values()):
            raise Broken("a worker handled orders of one partition out of order")


def main():
    binary, worker, folder = sys.argv[1:]
    [broker], workers = in_folder(binary, folder, 1).brokers, []
    try:
        broker.start()
        broker.must("topic", "create", TOPIC, "-p", str(PARTITIONS))
        workers += [Worker(worker, broker.address) for _ in range(3)]
        share(broker, workers)
        broker.stop()
    finally:
        for worker in workers:
            if worker.process.poll() is None:
                worker.end(signal.SIGKILL)
        broker.close()


if __name__ == "__main__":
    run_example(main)
