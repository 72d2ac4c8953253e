"""The records of a Firehose producer become rows."""

import json
import os
from unittest.mock import patch

from tests.testbed import offline
from tests.kinesis.sdks import Account, Boto3
from tests.pubsub.servers import running


def test_boto3_delivers_to_a_table(lake, tmp_path):
    records = [{"Data": json.dumps({"id": number, "page": f"/{number}"}) + "\n"} for number in range(1001)]
    with running(tmp_path, 1, ["kinesis"]) as brokers:
        lake.broker = brokers.brokers[0]
        lake.create(3)
        with patch.dict(os.environ):
            offline.isolate()
            call = Boto3(Account.anonymous(brokers), "firehose")
            call("PutRecord", DeliveryStreamName=lake.topic, Record=records[0])
            for batch in (records[1:501], records[501:]):
                assert call("PutRecordBatch", DeliveryStreamName=lake.topic, Records=batch)["FailedPutCount"] == 0
        lake.load()
    assert sorted(lake.rows("id", "page", "_src_key")) == [(number, f"/{number}", None) for number in range(1001)]
