"""The responses and error types of every supported operation, compared with botocore's service models."""

import pytest
from botocore import xform_name
from botocore.exceptions import ClientError

from tests.kinesis.scenario import STREAM
from tests.kinesis.sdks import Account, Boto3

# In an order in which all succeed.
OPERATIONS = {
    "firehose": "PutRecord PutRecordBatch DescribeDeliveryStream ListDeliveryStreams".split(),
    "kinesis": """
        CreateStream DescribeLimits DescribeAccountSettings DescribeStream DescribeStreamSummary ListStreams ListShards PutRecord PutRecords
        GetShardIterator GetRecords RegisterStreamConsumer DescribeStreamConsumer ListStreamConsumers SubscribeToShard AddTagsToStream
        ListTagsForStream RemoveTagsFromStream TagResource ListTagsForResource UntagResource EnableEnhancedMonitoring DisableEnhancedMonitoring
        IncreaseStreamRetentionPeriod DecreaseStreamRetentionPeriod UpdateShardCount UpdateStreamMode UpdateMaxRecordSize
        DeregisterStreamConsumer DeleteStream
    """.split(),
}
pytestmark = pytest.mark.parametrize("service", OPERATIONS)


class Caller:
    """Gives each operation those of its fields that it accepts."""

    def __init__(self, account, service, stream=STREAM):
        self.client, self.operations = Boto3(account, service).client, OPERATIONS[service]
        arn = f"arn:aws:kinesis:us-east-1:000000000000:stream/{stream}"
        record = {"Data": "a"} | ({"PartitionKey": "k"} if service == "kinesis" else {})
        self.fields = record | dict(StreamName=stream, DeliveryStreamName=stream, StreamARN=arn, ResourceARN=arn, Record=record, Records=[record])
        self.fields |= dict(ShardId="shardId-000000000000", ShardIteratorType="TRIM_HORIZON", ShardIterator="none", StartingPosition={"Type": "LATEST"})
        self.fields |= dict(ConsumerName="app", ConsumerARN=f"{arn}/consumer/app:1", Tags={"a": "b"}, TagKeys=["a"], ShardLevelMetrics=["ALL"])
        self.fields |= dict(ShardCount=1, TargetShardCount=2, ScalingType="UNIFORM_SCALING", StreamModeDetails={"StreamMode": "PROVISIONED"})
        self.fields |= dict(RetentionPeriodHours=48, MaxRecordSizeInKiB=1024)

    def errors(self):
        """Calls all operations, and returns the error types of those that fail."""
        errors = {}
        for name in self.operations:
            model = self.client.meta.service_model.operation_model(name)
            try:
                self.call(model)
            except ClientError as error:
                code, declared = error.response["Error"]["Code"], [shape.name for shape in model.error_shapes]
                # AWS has these for all operations, but they must not replace a declared type.
                common = {"ValidationException": "InvalidArgumentException", "InternalFailureException": "ServiceUnavailableException"}
                assert code in declared or (code in common and common[code] not in declared), f"{error}; the model has {declared}"
                errors[name] = code.removesuffix("Exception")
        return errors

    def call(self, model):
        request = {name: value for name, value in self.fields.items() if name in model.input_shape.members}
        response = getattr(self.client, xform_name(model.name))(**request)
        if model.has_event_stream_output:
            response["EventStream"].close()
        elif model.output_shape:
            check_shape(model.output_shape, response)
        if "ShardIterator" in response:
            self.fields["ShardIterator"] = response["ShardIterator"]
        if "Consumer" in response:
            self.fields["ConsumerARN"] = self.fields["ResourceARN"] = response["Consumer"]["ConsumerARN"]


def check_shape(shape, value):
    if shape.type_name == "structure":
        assert set(shape.required_members) <= set(value), shape.name
        for name in set(shape.members) & set(value):
            check_shape(shape.members[name], value[name])
    elif shape.type_name == "list":
        for item in value:
            check_shape(shape.member, item)
    else:
        assert value in shape.metadata.get("enum", [value]), shape.name


def test_responses_have_their_required_fields_and_throttling_has_a_declared_type(service, start_secured):
    brokers, account = start_secured(1)
    if service == "firehose":
        brokers.must("topic", "create", STREAM)
    connected = Caller(account, service)
    assert connected.errors() == {}
    brokers.must("user", "alter", "billing", "--connection-quota", "1")
    errors = Caller(account, service).errors()
    assert list(errors) == OPERATIONS[service]
    retriable = {"LimitExceeded", "ProvisionedThroughputExceeded"} if service == "kinesis" else {"ServiceUnavailable", "InternalFailure"}
    assert set(errors.values()) == retriable


def test_a_name_outside_the_pattern_fails_validation(service, start):
    caller = Caller(Account.anonymous(start(1)), service, "no spaces")
    for name in ["PutRecord", "CreateStream" if service == "kinesis" else "DescribeDeliveryStream"]:
        with pytest.raises(ClientError, match=r"\(ValidationException\).*no spaces"):
            caller.call(caller.client.meta.service_model.operation_model(name))


def test_unusable_streams_cause_only_declared_errors(service, start):
    brokers = start(1)
    brokers.must("topic", "create", "importing", "-c", "import.source=test")
    brokers.must("topic", "create", "small", "-c", "max.message.bytes=2000")
    for stream, error in [("missing", "ResourceNotFound"), ("__groups", "InvalidArgument"), ("importing", "InvalidArgument"), ("small", "InvalidArgument")]:
        caller = Caller(Account.anonymous(brokers), service, stream)
        caller.fields["ShardCount"] = caller.fields["TargetShardCount"] = 100_000
        caller.fields["Data"] = caller.fields["Record"]["Data"] = "x" * 3000
        assert caller.errors()["PutRecord"] == error, stream
