"""The same three scenarios for each client in KINESIS_SDKS."""

import os

import pytest

from tests.kinesis.scenario import STREAM, Reader, create, survive_faults
from tests.kinesis.sdks import Account, Failed, connect

pytestmark = pytest.mark.parametrize("sdk", os.environ["KINESIS_SDKS"].split())
# More than the initial flow control window of HTTP/2, and less than the limit of a command-line argument.
LARGE = "x" * 100_000


def contents(response):
    return [(record["PartitionKey"], record["Data"]) for record in response["Records"]]


def round_trip(sdk, brokers, call):
    """Returns the stream's ARN and the result of its first put."""
    arn = create(call, shards=1)
    first = call("PutRecord", StreamARN=arn, PartitionKey="a", Data="first")
    assert call("PutRecords", StreamName=STREAM, Records=[{"PartitionKey": "b", "Data": LARGE}])["FailedRecordCount"] == 0
    assert brokers.must("consume", STREAM, "-e", "-f", r"%k=%v\n").decode().split() == ["a=first", f"b={LARGE}"]
    brokers.must("produce", STREAM, stdin=b"native\n")
    assert list(read_all(call)) == ["first", LARGE, "native"]
    # The AWS CLI has no command for event streams.
    if sdk != "cli":
        consumer = call("RegisterStreamConsumer", StreamARN=arn, ConsumerName="billing")["Consumer"]["ConsumerARN"]
        position = {"Type": "AFTER_SEQUENCE_NUMBER", "SequenceNumber": first["SequenceNumber"]}
        event = call("SubscribeToShard", ConsumerARN=consumer, ShardId=first["ShardId"], StartingPosition=position)
        assert contents(event)[0] == ("b", LARGE)
        assert round(event["Records"][0]["ApproximateArrivalTimestamp"] * 1000) == timestamps(brokers)[1]
    return arn, first


def read_all(call):
    reader = Reader(call)
    reader.poll()
    return reader.received.values()


def timestamps(brokers):
    return [int(ms) for ms in brokers.must("consume", STREAM, "-e", "-f", r"%d\n").split()]


def test_the_endpoint_is_the_only_setting(sdk, start, spawn):
    brokers = start(1)
    call = connect(sdk, Account.anonymous(brokers), spawn)
    arn, first = round_trip(sdk, brokers, call)

    def read(kind, **position):
        iterator = call("GetShardIterator", StreamARN=arn, ShardId=first["ShardId"], ShardIteratorType=kind, **position)["ShardIterator"]
        return call("GetRecords", ShardIterator=iterator, Limit=1)

    oldest, middle, newest = timestamps(brokers)
    [record] = read("AT_SEQUENCE_NUMBER", StartingSequenceNumber=first["SequenceNumber"])["Records"]
    assert (record["Data"], round(record["ApproximateArrivalTimestamp"] * 1000)) == ("first", oldest)
    assert contents(read("AT_TIMESTAMP", Timestamp=oldest // 1000)) == [("a", "first")]
    # The AWS CLI sends whole seconds.
    sent = newest - newest % 1000 if sdk == "cli" else newest
    expected = ("a", "first") if oldest >= sent else ("b", LARGE) if middle >= sent else ("2", "native")
    assert contents(read("AT_TIMESTAMP", Timestamp=newest / 1000)) == [expected]
    latest = read("LATEST")
    assert (latest["Records"], latest["MillisBehindLatest"]) == ([], 0)

    call("AddTagsToStream", StreamName=STREAM, Tags={"team": "shop"})
    assert call("ListTagsForStream", StreamName=STREAM)["Tags"] == [{"Key": "team", "Value": "shop"}]
    call("IncreaseStreamRetentionPeriod", StreamName=STREAM, RetentionPeriodHours=48)
    assert call("DescribeStream", StreamName=STREAM)["StreamDescription"]["RetentionPeriodHours"] == 48
    assert call("ListStreams")["StreamNames"] == [STREAM]
    with pytest.raises(Failed, match="^ResourceInUseException"):
        call("CreateStream", StreamName=STREAM, ShardCount=1)
    call("DeleteStream", StreamName=STREAM, EnforceConsumerDeletion=True)
    with pytest.raises(Failed, match="^ResourceNotFoundException"):
        call("ListShards", StreamName=STREAM)


def test_an_access_key_authenticates_its_user(sdk, start_secured, spawn):
    brokers, account = start_secured(1)
    call = connect(sdk, account, spawn)
    round_trip(sdk, brokers, call)
    brokers.must("topic", "create", "salaries")
    with pytest.raises(Failed, match="^AccessDeniedException(?s:.*)billing"):
        call("PutRecord", StreamName="salaries", PartitionKey="a", Data="denied")


def test_kills_and_more_shards_lose_and_reorder_nothing(sdk, start, spawn):
    brokers = start(3)
    call = connect(sdk, Account.anonymous(brokers), spawn)
    create(call)
    reader = Reader(call)
    writer = survive_faults(brokers, call, reader)
    reader.poll()
    assert writer.acknowledged.items() <= reader.received.items()
    assert (len(reader.finished), len(reader.iterators)) == (2, 3)
