"""The fault scenario of every client: under load, a leader is killed, the stream gains a shard, and the client's broker is killed."""

import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, nullcontext

from tests.testbed import wait_until
from tests.kinesis.ledger import KEYS, Ledger, round_of
from tests.kinesis.sdks import Failed

STREAM = "orders"
# KCL creates tables and waits for a random time before it reads.
START_SECONDS = 300


def retried(call, operation, **request):
    """A fault must not cause an error that clients treat as final."""

    def attempt():
        try:
            return call(operation, **request)
        except Failed as failure:
            if not failure.retriable:
                raise
            print(operation, str(failure)[:200])
            return None

    return wait_until(f"{operation} succeeds", attempt)


def create(call, stream=STREAM, shards=2):
    """Returns the stream's ARN."""
    call("CreateStream", StreamName=stream, ShardCount=shards)
    return wait_until_active(call, stream, shards)


def wait_until_active(call, stream, shards):
    def arn():
        summary = retried(call, "DescribeStreamSummary", StreamName=stream)["StreamDescriptionSummary"]
        return (summary["StreamStatus"], summary["OpenShardCount"]) == ("ACTIVE", shards) and summary["StreamARN"]

    return wait_until(f"{stream} has {shards} shards", arn)


class Writer:
    """Writes one round after another. `acknowledged` has the data of each sequence number."""

    def __init__(self, call):
        self.call, self.rounds, self.acknowledged = call, 0, {}
        self.stop, self.pause = threading.Event(), threading.Lock()

    def run(self):
        while not self.stop.wait(0.02):
            with self.pause:
                self.write_round()

    def write_round(self):
        pending = round_of(self.rounds + 1)

        def put():
            results = retried(self.call, "PutRecords", StreamName=STREAM, Records=pending)["Records"]
            for record, result in zip(list(pending), results, strict=True):
                if not result.get("ErrorCode"):
                    assert self.acknowledged.setdefault(result["SequenceNumber"], record["Data"]) == record["Data"]
                    pending.remove(record)
            return not pending

        wait_until("a round is written", put)
        self.rounds += 1


class Reader:
    """Polls the shards, and finds children through their parents. `received` has the data of each sequence number."""

    def __init__(self, call, stream=STREAM):
        self.call, self.stream, self.ledger = call, stream, Ledger()
        self.iterators, self.finished, self.received = {}, set(), {}
        for shard in retried(call, "ListShards", StreamName=stream)["Shards"]:
            if not shard.get("ParentShardId"):
                self.open(shard["ShardId"])

    def open(self, shard):
        response = retried(self.call, "GetShardIterator", StreamName=self.stream, ShardId=shard, ShardIteratorType="TRIM_HORIZON")
        self.iterators[shard] = response["ShardIterator"]

    def poll(self):
        for shard in list(self.iterators):
            response = retried(self.call, "GetRecords", ShardIterator=self.iterators.pop(shard))
            for record in response["Records"]:
                assert record["SequenceNumber"] not in self.received, f"{record} was returned twice"
                self.received[record["SequenceNumber"]] = record["Data"]
                self.ledger.add(record["PartitionKey"], record["Data"])
            if response.get("NextShardIterator"):
                self.iterators[shard] = response["NextShardIterator"]
                continue
            self.finished.add(shard)
            for child in response["ChildShards"]:
                if self.finished.issuperset(child["ParentShards"]):
                    self.open(child["ShardId"])
        return self.ledger


class Application:
    """A consumer that prints the key and data of each record."""

    def __init__(self, process):
        self.process, self.ledger = process, Ledger()
        threading.Thread(target=self.read, daemon=True).start()

    def read(self):
        for line in self.process.stdout:
            key, _, data = line.rstrip().partition(" ")
            self.ledger.add(key, data)

    def poll(self):
        assert self.process.poll() is None, f"the consumer exited with {self.process.returncode}"
        return self.ledger


def survive_faults(brokers, call, consumer, drain_before_growth=False):
    """Both clients use the first broker. Returns the writer when the consumer has received all its records in key order."""
    writer, endpoint, began = Writer(call), brokers.brokers[0], time.monotonic()

    def progress(when):
        target = writer.rounds + 2
        wait_until(f"records flow {when}", lambda: load.done() or consumer.poll().rounds() >= target)
        if load.done():
            load.result()
        print(f"{time.monotonic() - began:5.1f} s: records flow {when}")

    @contextmanager
    def drained():
        with writer.pause:
            wait_until("the consumer has caught up", lambda: consumer.poll().rounds() == writer.rounds)
            yield

    def other_leaders():
        return {brokers.leader(STREAM, partition) for partition in (0, 1)} - {endpoint}

    # The load waits for the consumer, so that it does not slow down the start of a JVM.
    writer.write_round()
    wait_until("the consumer has started", lambda: consumer.poll().rounds(), seconds=START_SECONDS)
    with ThreadPoolExecutor(1) as pool:
        load = pool.submit(writer.run)
        try:
            leader = wait_until("another broker leads a shard", other_leaders).pop()
            leader.kill()
            progress("without a leader")
            leader.start()
            brokers.wait_until_well()
            with drained() if drain_before_growth else nullcontext():
                call("UpdateShardCount", StreamName=STREAM, TargetShardCount=3, ScalingType="UNIFORM_SCALING")
                wait_until_active(call, STREAM, 3)
            progress("through three shards")
            endpoint.kill()
            endpoint.start()
            progress("after the restart of the endpoint")
        finally:
            writer.stop.set()
    load.result()
    wait_until("all records are received", lambda: consumer.poll().rounds() == writer.rounds)
    assert all(partition["high_watermark"] > 0 for partition in brokers.json("cluster", "partitions", STREAM)["partitions"])
    print(f"{writer.rounds * len(KEYS)} records written, {consumer.ledger.count} received")
    return writer
