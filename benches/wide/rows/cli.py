"""The formats of `caudal produce` and `caudal consume`, and `caudal-lake`, with a million orders at the large size."""

import argparse
import json
from collections.abc import Iterator
from functools import partial

from ..lab import Lab, Sample, Size, expect, pids
from ..orders import SCHEMAS, last_line, orders_as_csv
from ..reads import consumed_orders, printed_orders
from ..row import Load, Metric, Row
from ..servers import RECORDS, all_orders, broker, command, file_with, new_topic, stored, topic_with_orders


def expect_last_order(lab: Lab, document: object) -> None:
    """Protobuf's JSON has large numbers as strings."""
    assert isinstance(document, dict)
    expected = json.loads(last_line(all_orders(lab)))
    expect("the last order", {name: str(value) for name, value in document.items()}, {name: str(value) for name, value in expected.items()})


def produce(arguments: str | None, schema: str, lab: Lab) -> Sample:
    """Without arguments, kcat produces."""
    cluster, count = broker(lab), lab.size.of(RECORDS)
    topic = new_topic(lab, cluster, schema=schema)
    words: list[object] = ["kcat", "-b", cluster.addresses("kafka"), "-P", "-t", topic]
    if arguments is not None:
        words = command(cluster, "produce", topic, *arguments.split())

    sample, _ = lab.timed(pids(cluster), words, file_with(lab, orders_as_csv(count) if "csv" in words else all_orders(lab)))
    sample.count = count
    expect("stored records", stored(cluster, topic), count)
    expect_last_order(lab, json.loads(cluster.must("consume", topic, "-o", "-1", "-n", "1", *(["--decode"] if schema else []))))
    cluster.must("topic", "delete", topic, "--yes")
    return sample


def consume(lab: Lab) -> Sample:
    return consumed_orders(lab, broker(lab), topic_with_orders(lab, broker(lab)))


def kcat_consume(lab: Lab) -> Sample:
    cluster = broker(lab)
    words = ["kcat", "-b", cluster.addresses("kafka"), "-C", "-t", topic_with_orders(lab, cluster), "-c", lab.size.of(RECORDS)]
    return printed_orders(lab, pids(cluster), words)


def consume_as(arguments: str, schema: str, lab: Lab) -> Sample:
    cluster = broker(lab)
    sample, output = lab.timed(pids(cluster), command(cluster, "consume", topic_with_orders(lab, cluster, "none", schema), "-e", *arguments.split()))
    sample.count = output.count(b"\n")
    expect("lines", sample.count, lab.size.of(RECORDS))

    document = json.loads(last_line(output))
    value = document if schema else document["value"]
    expect_last_order(lab, json.loads(value) if arguments == "-f json" else value)
    return sample


def lake(schema: str, lab: Lab) -> Sample:
    """Both builds of the broker serve the same `caudal-lake`."""
    cluster = broker(lab)
    topic = topic_with_orders(lab, cluster, "none", schema)
    common = [topic, "--brokers", cluster.address, "--to", lab.path("lake")]
    sample, _ = lab.timed(pids(cluster), [lab.options.lake, "run", *common, "--exit-at-end"])

    [table] = json.loads(lab.execute([lab.options.lake, "status", *common, "--json"]).read_bytes())["tables"]
    sample.count = table["rows"]
    expect("rows", sample.count, lab.size.of(RECORDS))
    return sample


def rows(size: Size, options: argparse.Namespace) -> Iterator[Row]:
    plain = Load("`consume`", consume)
    yield Row("consume", Metric.CLIENT, plain, Load("`kcat -C`", kcat_consume))
    yield Row("consume-embed-json", Metric.CLIENT, Load("`consume --embed-json`", partial(consume_as, "--embed-json", "")), plain, 4)
    yield Row("consume-json", Metric.CLIENT, Load("`consume -f json`", partial(consume_as, "-f json", "")), plain)
    for schema in ("avro", "protobuf"):
        yield Row(f"consume-{schema}", Metric.CLIENT, Load(f"`consume --decode`, {schema}", partial(consume_as, "--decode", schema)), plain)

    for schema in ("", "avro") if options.lake else ():
        yield Row(f"lake-{schema or 'json'}", Metric.CLIENT, Load(f"`caudal-lake`, {schema or 'JSON'}", partial(lake, schema)), plain)

    lines = Load("`produce`", partial(produce, "", ""))
    yield Row("produce", Metric.CLIENT, lines, Load("`kcat -P`", partial(produce, None, "")))
    inputs = {"json": "--input json", "json-key": "--input json --key-column id", "csv": "--input csv"}
    for name, arguments in inputs.items():
        yield Row(f"produce-{name}", Metric.CLIENT, Load(f"`produce {arguments}`", partial(produce, arguments, "")), lines)
    yield Row("produce-csv-avro", Metric.CLIENT, Load("`produce --input csv --encode`", partial(produce, "--input csv --encode", "avro")), lines)
    for schema in SCHEMAS:
        yield Row(f"produce-encode-{schema}", Metric.CLIENT, Load(f"`produce --encode`, {schema}", partial(produce, "--encode", schema)), lines)
