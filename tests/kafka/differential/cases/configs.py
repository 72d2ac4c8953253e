"""The configuration of topics and brokers."""

from tests.kafka.differential.calls import APPEND, DELETE, SET, SUBTRACT, TOPIC, alter_configs, create, describe_configs, replace_configs
from tests.kafka.differential.session import case

BROKER, BROKER_LOGGER, GROUP_CONFIG = 4, 8, 32

VALUES = {
    "retention.ms": ["-1", "-2", "0", " 5000 ", "+5", "1.5", "", "3d", "9223372036854775808"],
    "retention.bytes": ["-1", "-2", "0"],
    "segment.bytes": ["1048575", "1048576", "2147483647", "2147483648"],
    "segment.ms": ["0", "1"],
    "max.message.bytes": ["0", "61", "10485760", "20971520"],
    "compression.type": ["zstd", "uncompressed", "none", "GZIP"],
    "message.timestamp.type": ["LogAppendTime", "createtime"],
    "message.timestamp.after.max.ms": ["0", "-1", "9223372036854775807"],
    "cleanup.policy": ["delete", " delete ", "delete,delete", "", "compact", "compact,delete", "delete, compact", "compact,compact,compact", "nonsense"],
    "min.insync.replicas": ["0", "1", "2"],
    "unclean.leader.election.enable": ["FALSE", "true", "no"],
    "preallocate": ["true"],
    "min.cleanable.dirty.ratio": ["0.01", "1e-2", "2"],
    "min.compaction.lag.ms": ["0", "-1"],
    "max.compaction.lag.ms": ["0", "1"],
    "delete.retention.ms": ["0", "-1"],
    "compression.gzip.level": ["0", "9"],
    "flush.messages": ["0", "1"],
    "local.retention.ms": ["-2", "1000"],
    "leader.replication.throttled.replicas": ["", "*", "0:1"],
    "message.format.version": ["3.0"],
    "message.downconversion.enable": ["true"],
    "message.timestamp.difference.max.ms": ["1000"],
}


@case("admin")
def setting_values(s):
    create(s, "t")
    for key, values in VALUES.items():
        for value in values:
            s.check(f"{key}={value}", alter_configs(s, "t", (SET, key, value), validateOnly=True))


@case("admin")
def default_settings(s):
    create(s, "t")
    s.check("all", describe_configs(s, "t", None, version=4))


@case("admin", "DescribeConfigs")
def config_descriptions(s):
    create(s, "t", configs={"retention.ms": "5000000"})
    describe = lambda kind, name, keys=None: s.call("DescribeConfigs", resources=[dict(resourceType=kind, resourceName=name, configurationKeys=keys)])  # noqa: E731
    s.check("some keys", describe_configs(s, "t", ["retention.ms", "retention.bytes", "nonsense"], includeDocumentation=True))
    s.check("synonyms", describe_configs(s, "t", ["retention.ms"], includeSynonyms=True))
    response = describe_configs(s, "t", [])
    response["results"][0]["configs"] = "some" if response["results"][0]["configs"] else "none"
    s.check("empty list of keys", response)
    s.check("unknown topic", describe_configs(s, "missing", None))
    s.check("invalid name", describe_configs(s, "not valid", None))
    s.check("broker", describe(BROKER, "1", ["num.partitions", "auto.create.topics.enable", "message.max.bytes", "default.replication.factor"]))
    s.check("all brokers", describe(BROKER, "", ["num.partitions"]))
    s.check("another broker", describe(BROKER, "2"))
    s.check("broker name that is no number", describe(BROKER, "x"))
    s.check("broker's loggers", describe(BROKER_LOGGER, "1", ["nonsense"]))
    s.check("group", describe(GROUP_CONFIG, s.name("g"), ["consumer.session.timeout.ms"]))


@case("admin", "IncrementalAlterConfigs")
def incremental_changes(s):
    create(s, "t")
    changes = {
        "set": [(SET, "retention.ms", "5000000"), (SET, "flush.ms", "7")],
        "delete": [(DELETE, "flush.ms", None)],
        "delete what is not set": [(DELETE, "retention.bytes", "")],
        "delete an unknown setting": [(DELETE, "nonsense", None), (SET, "retention.ms", "6000000")],
        "set an unknown setting": [(SET, "nonsense", "1"), (SET, "retention.ms", "7000000")],
        "set null": [(SET, "retention.ms", None)],
        "key named twice": [(SET, "flush.ms", "1"), (DELETE, "flush.ms", None)],
        "append": [(APPEND, "cleanup.policy", "delete")],
        "subtract": [(SUBTRACT, "cleanup.policy", "compact")],
        "append to a number": [(APPEND, "retention.ms", "1")],
        "append to an unknown setting": [(APPEND, "nonsense", "1")],
        "no changes": [],
    }
    for name, change in changes.items():
        s.check(name, alter_configs(s, "t", *change))
    s.check("validate only", alter_configs(s, "t", (SET, "retention.ms", "1"), validateOnly=True))
    s.check("result", describe_configs(s, "t", ["retention.ms", "flush.ms", "cleanup.policy"]))
    s.check("unknown topic", alter_configs(s, "missing", (SET, "flush.ms", "1")))
    s.check("invalid name", alter_configs(s, "not valid", (SET, "flush.ms", "1")))
    s.check("topic named twice", s.call("IncrementalAlterConfigs", resources=[dict(resourceType=TOPIC, resourceName=s.name("t"))] * 2))
    others = {
        "broker, set": (BROKER, "1", SET, "log.retention.ms", "5000000"),
        "broker, delete": (BROKER, "1", DELETE, "leader.replication.throttled.rate", None),
        "group, set": (GROUP_CONFIG, s.name("g"), SET, "consumer.session.timeout.ms", "50000"),
    }
    for step, (kind, name, operation, key, value) in others.items():
        resource = dict(resourceType=kind, resourceName=name, configs=[dict(name=key, configOperation=operation, value=value)])
        s.check(step, s.call("IncrementalAlterConfigs", resources=[resource], validateOnly=True))


@case("admin", "AlterConfigs")
def replaced_configs(s):
    create(s, "t", configs={"retention.ms": "5000000"})
    s.check("replace", replace_configs(s, "t", ("flush.ms", "7")))
    s.check("null value", replace_configs(s, "t", ("flush.ms", None), validateOnly=True))
    s.check("key named twice", replace_configs(s, "t", ("flush.ms", "1"), ("flush.ms", "2")))
    s.check("unknown setting", replace_configs(s, "t", ("nonsense", "1")))
    s.check("unknown topic", replace_configs(s, "missing", ("flush.ms", "1")))
    s.check("result", describe_configs(s, "t", ["retention.ms", "flush.ms"]))
    s.check("small segments", replace_configs(s, "t", ("segment.bytes", "1048576")))
    s.check("result with small segments", describe_configs(s, "t", ["max.message.bytes"]))
    s.check("nothing", replace_configs(s, "t"))
    s.check("result of nothing", describe_configs(s, "t", ["flush.ms", "max.message.bytes"]))


@case("admin", "ListConfigResources")
def config_resources(s):
    create(s, "t")
    for types in ([TOPIC], [BROKER], [BROKER_LOGGER], [99]):
        s.check(f"types {types}", s.call("ListConfigResources", resourceTypes=types))
