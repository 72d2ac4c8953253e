"""Confluent's Go and Python serializers exchange the types of a message whose map precedes nested messages.

No package provides Java's Protobuf serializer, so its two numberings are encoded here, and its reader is modelled with protoc.
"""

import json
import os
import subprocess
import sys

import pytest
from confluent_kafka.schema_registry import Schema
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, json_format, message_factory

pytestmark = pytest.mark.parametrize("site", ["open"], indirect=True)

ORDER = """syntax = "proto3";
message Order { map<string, string> labels = 1; message Created { string a = 1; } message Cancelled { string b = 1; } }
"""
VALUES = {"Order": {"labels": {"k": "v"}}, "Order.Created": {"a": "x"}, "Order.Cancelled": {"b": "y"}}


def protoc(directory, text):
    directory.mkdir(exist_ok=True)
    (directory / "order.proto").write_text(text)
    command = [sys.executable, "-m", "grpc_tools.protoc", "-I.", "--descriptor_set_out=set", "order.proto"]
    subprocess.run(command, cwd=directory, check=True)
    return descriptor_pb2.FileDescriptorSet.FromString((directory / "set").read_bytes()).file[0]


class Clients:
    def __init__(self, site, topic, directory):
        self.site, self.topic, self.directory = site, topic, directory
        self.subject, self.context = f"{topic}-value", SerializationContext(topic, MessageField.VALUE)
        order = message_factory.GetMessages([protoc(directory, ORDER)])["Order"]
        self.classes = {"Order": order} | {
            nested.full_name: message_factory.GetMessageClass(nested) for nested in order.DESCRIPTOR.nested_types
        }

    def message(self, name):
        return json_format.ParseDict(VALUES[name], self.classes[name]())

    def go(self, *arguments):
        command = [os.environ["GO_EXCHANGE"], self.site.url(0), self.directory / "set", self.topic, *arguments]
        return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True, timeout=60).stdout

    def write(self, writer, name):
        normalizes = writer.endswith("normalized")
        if writer == "go":
            return bytes.fromhex(self.go("write", name, json.dumps(VALUES[name])))
        if writer.startswith("python"):
            serializer = ProtobufSerializer(self.classes[name], self.site.registry(0), {"normalize.schemas": normalizes})
            return serializer(self.message(name), self.context)
        # For a generated class, Java sends the entry as a message.
        entry = "message LabelsEntry { option map_entry = true; string key = 1; string value = 2; }"
        text = ORDER.replace("map<string, string> labels = 1;", f"repeated LabelsEntry labels = 1; {entry}")
        number = self.site.registry(0).register_schema(self.subject, Schema(text, "PROTOBUF"), normalizes)
        index = list(VALUES).index(name) - normalizes
        indexes = b"\0" if name == "Order" else bytes([4, 0, 2 * index])
        return b"\0" + number.to_bytes(4, "big") + indexes + self.message(name).SerializeToString()

    def type_for_java(self, record):
        """Java counts the messages that the served text declares."""
        text = self.site.registry(0).get_schema(int.from_bytes(record[1:5], "big")).schema_str
        [order] = protoc(self.directory / "served", text).message_type
        declared = [nested.name for nested in order.nested_type if not nested.options.map_entry]
        return f"Order.{declared[record[7] // 2]}" if record[5] else "Order"

    def check(self, record, name):
        kind, value = self.go("read", record.hex()).split(" ", 1)
        assert (kind, json.loads(value)) == (name, VALUES[name])
        deserializer = ProtobufDeserializer(self.classes[name], schema_registry_client=self.site.registry(0))
        assert deserializer(record, self.context) == self.message(name)
        assert self.type_for_java(record) == name


WRITERS = ["go", "python", "python-normalized", "java", "java-normalized"]


@pytest.mark.parametrize("first", ["old", *WRITERS[1:]])
def test_every_reader_gets_the_type_that_was_written(site, tmp_path, first):
    clients = Clients(site, f"orders-{first}", tmp_path)
    site.cluster.must("topic", "create", clients.topic, "-c", "schema.validation.value=full")
    if first == "old":
        # This stores the same text as release 0.4.0.
        site.registry(0).register_schema(clients.subject, Schema(ORDER, "PROTOBUF"))
    writers = sorted(WRITERS, key=lambda writer: (writer != first, writer == "go"))
    records = [(clients.write(writer, name), name) for writer in writers for name in VALUES]
    for record, name in records:
        clients.check(record, name)
    lines = "".join(f"{record.hex()}\n" for record, _ in records)
    site.cluster.must("produce", clients.topic, "-f", r"%v{hex}\n", stdin=lines.encode())
    decoded = site.cluster.must("consume", clients.topic, "-e", "--decode").splitlines()
    assert [json.loads(line) for line in decoded] == [VALUES[name] for _, name in records]
    protoc(tmp_path / "shown", site.cluster.must("schema", "show", f"{clients.subject}@1").decode())
