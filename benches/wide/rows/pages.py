"""Pages of 100 records through HTTP and Kinesis, and the console's search."""

import argparse
import html
import json
import re
from collections.abc import Iterator
from functools import cache, partial
from urllib.parse import urlencode

from ..lab import Flags, Lab, Sample, Size, expect, pids
from ..orders import last_line
from ..reads import PAGE_RECORDS, page_flags
from ..row import Load, Metric, Row
from ..servers import RECORDS, all_orders, broker, file_with, kinesis_headers, request, topic_with_orders


def http_pages(codec: str, lab: Lab) -> Sample:
    cluster = broker(lab)
    return lab.calls(pids(cluster), page_flags(topic_with_orders(lab, cluster, codec)) | {"address": cluster.address})


def kinesis_pages(codec: str, lab: Lab) -> Sample:
    cluster = broker(lab)
    address = cluster.addresses("kinesis")
    start = {"StreamName": topic_with_orders(lab, cluster, codec), "ShardId": "shardId-000000000000", "ShardIteratorType": "TRIM_HORIZON"}
    iterator = json.loads(request(address, "/", json.dumps(start), kinesis_headers("GetShardIterator")))["ShardIterator"]

    body = file_with(lab, json.dumps({"ShardIterator": "{next}", "Limit": PAGE_RECORDS}).encode())
    flags: Flags = {"load": "request", "address": address, "path": "/", "headers": kinesis_headers("GetRecords"), "value": body}
    return lab.calls(pids(cluster), flags | {"marker": '"Data"', "per_call": PAGE_RECORDS, "next": "NextShardIterator", "first": iterator})


@cache
def consume_flags(lab: Lab, codec: str) -> Flags:
    """A first group creates the topic of all groups, which is not measured."""
    flags: Flags = {"load": "consume", "address": broker(lab).address, "topic": topic_with_orders(lab, broker(lab), codec)}
    lab.execute(lab.key_load(flags | {"queue": lab.name("group"), "records": 1}))
    return flags | {"records": lab.size.of(RECORDS)}


def consume(codec: str, lab: Lab) -> Sample:
    sample = lab.calls(pids(broker(lab)), consume_flags(lab, codec) | {"queue": lab.name("group")})
    expect("records", sample.count, lab.size.of(RECORDS))
    return sample


def search(is_by_field: bool, schema: str, lab: Lab) -> Sample:
    """Only the last order matches."""
    cluster, wanted = broker(lab), json.loads(last_line(all_orders(lab)))
    query = {"match": "field", "q": f"payment = {wanted['payment']}"} if is_by_field else {"q": wanted["payment"]}
    path = f"/ui/topics/{topic_with_orders(lab, cluster, 'none', schema)}?{urlencode(query | {'from': 'start'})}"

    with lab.measuring(pids(cluster)) as sample:
        while wanted["id"] not in (page := request(cluster.addresses("http"), path)):
            links = re.findall(r'href="([^"]*)"[^>]*>Continue search', page)
            expect("links that continue the search", len(set(links)), 1)
            path = html.unescape(links[0])
    sample.count = lab.size.of(RECORDS)
    return sample


def grep(lab: Lab) -> Sample:
    line = last_line(all_orders(lab))
    sample, output = lab.timed([], ["grep", "-i", json.loads(line)["payment"], file_with(lab, all_orders(lab))])
    expect("the match", output.rstrip(), line)
    sample.count = lab.size.of(RECORDS)
    return sample


def rows(size: Size, options: argparse.Namespace) -> Iterator[Row]:
    for codec in ("none", "zstd"):
        floor = Load(f"Consume, {codec}", partial(consume, codec))
        yield Row(f"page-http-{codec}", Metric.SERVER, Load(f"HTTP pages, {codec}", partial(http_pages, codec)), floor, 4)
        yield Row(f"page-kinesis-{codec}", Metric.SERVER, Load(f"GetRecords, {codec}", partial(kinesis_pages, codec)), floor, 4)

    for name, is_by_field, schema in (("text", False, ""), ("field", True, ""), ("protobuf", True, "protobuf")):
        load = Load(f"console search, {name}", partial(search, is_by_field, schema))
        yield Row(f"search-{name}", Metric.TIME, load, Load("`grep -i`", grep, is_foreign=True))
