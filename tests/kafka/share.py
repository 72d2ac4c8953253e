"""Kafka's tools for share groups, with the same steps against Apache Kafka and against Caudal. Usage: see tools.py."""

from tests.kafka import tools
from tests.kafka.tools import Step


def steps(_directory):
    groups = "kafka-share-groups --group s"
    consume = "kafka-console-share-consumer --topic jobs --group s --formatter-property print.delivery=true --max-messages"
    return [
        Step("kafka-console-producer --topic jobs", typed="one\ntwo\nthree"),
        Step("kafka-configs --group s --alter --add-config share.auto.offset.reset=earliest", ["Completed"]),
        Step("kafka-configs --group s --alter --add-config share.isolation.level=x", ["InvalidConfigurationException"], code=1),
        Step("kafka-configs --group s --describe", ["share.auto.offset.reset=earliest"]),
        Step(f"{consume} 3 --release", [r"^Delivery:1\s+one$"]),
        Step(f"{consume} 3", [r"^Delivery:2\s+three$"]),
        Step("kafka-groups --list", [r"^s\s+Share\s+share"]),
        Step("kafka-share-groups --list --state", [r"^s\s+Empty"]),
        # Kafka stores the start offset lazily, so only the lag is compared.
        Step(f"{groups} --describe", [r"^s\s+jobs\s+0\s+\d+\s+0\s"]),
        Step(f"{groups} --describe --state", [r"^s\s+127.0.0.1:\d+\s+\(1\)\s+Empty\s+0"]),
        Step(f"{groups} --describe --members", ["has no active members"]),
        Step(f"{groups} --reset-offsets --topic jobs --to-earliest --execute", [r"^s\s+jobs\s+0\s+0\s"]),
        Step(f"{consume} 3", [r"^Delivery:1\s+one$"]),
        Step(f"{groups} --delete-offsets --topic jobs", [r"jobs\s+Successful"]),
        Step(f"{groups} --delete", ["was successful"]),
        # For franz-go and librdkafka, which share.sh runs next.
        Step("kafka-topics --create --topic franz", ["Created topic"]),
        Step("kafka-share-groups --group franz --reset-offsets --topic franz --to-earliest --execute", [r"^franz\s+franz\s+0\s+0\s"]),
        Step("kafka-topics --create --topic rd", ["Created topic"]),
        Step("kafka-configs --group rd --alter --add-config share.auto.offset.reset=earliest", ["Completed"]),
    ]


if __name__ == "__main__":
    tools.main(steps)
