"""The guide's programs, adapted to a load: each language has its own group and queue, and publishes the lines of its input."""

import pytest

from tests.dev.pages import replace
from tests.grpc.projects import Project, set_up

# By language: where the publisher's two fixed records begin, and the code that replaces the rest of its file.
PUBLISHERS = {
    "python": (
        "records = [",
        """
import sys
stub = stream_pb2_grpc.StreamServiceStub(connect())
for key, value in map(str.split, sys.stdin):
    publish(stub, stream_pb2.PublishRequest(topic="orders", records=[record_pb2.Record(id=value, key=key.encode(), value=value.encode())]))
""",
    ),
    "go": (
        "response, err := publish(",
        """
    for {
        var key, value string
        if _, err := fmt.Scan(&key, &value); err != nil {
            return
        }
        records := []*pb.Record{{Id: proto.String(value), Key: []byte(key), Value: []byte(value)}}
        if _, err := publish(pb.NewStreamServiceClient(conn), &pb.PublishRequest{Topic: "orders", Records: records}); err != nil {
            log.Fatal(err)
        }
    }
}
""",
    ),
    "node": (
        "const records = [",
        """
import { createInterface } from "node:readline";
for await (const line of createInterface({ input: process.stdin })) {
  const [key, value] = line.split(" ");
  await publish(client, { topic: "orders", records: [{ id: value, key: Buffer.from(key), value: Buffer.from(value) }] });
}
client.close();
""",
    ),
}


def adapted(project: Project) -> Project:
    start, rest = PUBLISHERS[project.language]
    edits = {
        "publish": lambda source: source[: source.index(start)] + rest,
        # The SDK's example reads this topic.
        "consume": lambda source: replace(replace(source, '"shipments"', '"orders"'), '"tracking"', f'"{project.language}-group"'),
        "work": lambda source: replace(source, '"couriers"', f'"{project.language}-queue"'),
    }
    return project.edited("adapted", edits)


@pytest.fixture(scope="session")
def projects(tmp_path_factory: pytest.TempPathFactory) -> list[Project]:
    return [adapted(set_up(language, tmp_path_factory.mktemp(language))) for language in PUBLISHERS]
