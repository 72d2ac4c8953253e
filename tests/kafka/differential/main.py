"""Sends the same seeded requests to Apache Kafka and to Caudal, and fails on any difference that docs/reference/kafka-protocol.md does not list."""

import argparse
import contextlib
import importlib
import os
import random
import sys
import tempfile
import time
import traceback
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from tests.testbed import lifeline
from tests.kafka.differential import allowed
from tests.kafka.differential.brokers import Caudal, Kafka
from tests.kafka.differential.cases.permissions import USERS
from tests.kafka.differential.compare import differences, normalise
from tests.kafka.differential.session import CASES, Response, Session
from tests.kafka.differential.wire import Codec

AREAS = ("records", "groups", "admin")
RUNS_AT_ONCE = 8


def common_versions(codec, brokers):
    """The versions of each request that both brokers support."""
    ranges = []
    for broker in brokers:
        with contextlib.closing(broker.connect()) as connection:
            keys = connection.call("ApiVersions", 0)["apiKeys"]
        ranges.append({codec.api_names[key["apiKey"]]: set(range(key["minVersion"], key["maxVersion"] + 1)) for key in keys})
    versions = {api: sorted(ranges[0][api] & supported) for api, supported in ranges[1].items()}
    # Kafka advertises Produce 0 to 2 for the sake of librdkafka, but only Caudal accepts them.
    return versions | {"Produce": [version for version in versions["Produce"] if version >= 3]}


def observe(case, session):
    """Each response and its normalised form, by the name of its step and how often that occurred before."""
    failure = None
    try:
        case.steps(session)
    except Exception as error:
        line = [frame for frame in traceback.extract_tb(error.__traceback__) if "cases" in frame.filename][-1].lineno
        failure = f"{session.broker.name}, line {line}: {error!r}"
    finally:
        session.close()
    session.check("the end", Response({"failure": failure} if failure else {}, "", 0, {}))
    observed, counts = {}, Counter()
    for step, response in session.observed:
        observed[step, counts[step]] = response, normalise(session, response)
        counts[step] += 1
    return observed


def compare_run(case, kafka, caudal):
    """Yields each difference, with Caudal's response."""
    for key, (response, actual) in caudal.items():
        # A step that only one broker reached follows from an earlier difference, or from an aborted run.
        if key in kafka:
            found = [(f"{case.name}: {key[0]}", *difference) for difference in differences(kafka[key][1], actual)]
            yield from ((difference, response) for difference in found)
            if case.stateful and not all(map(allowed.find, found)):
                return


def run(arguments, codec, brokers):
    """The number of compared responses, and each difference with its response."""
    versions, now = common_versions(codec, brokers), int(time.time()) * 1000
    cases = [case for case in CASES if case.area in (arguments.area or AREAS) and arguments.case in case.name]
    pins = lambda case: [{case.api: version} for version in versions[case.api] if version >= case.since] if case.api else [{}]  # noqa: E731
    runs = [(seed, case, pinned) for seed in arguments.seed for case in cases for pinned in pins(case)]

    def on_both(number):
        seed, case, pinned = runs[number]
        sessions = (Session(broker, versions, pinned, f"{seed} {case.name} {pinned}", f"run{number}-", now, case.user) for broker in brokers)
        kafka, caudal = (observe(case, session) for session in sessions)
        return len(caudal), list(compare_run(case, kafka, caudal))

    compared, found = 0, []
    with ThreadPoolExecutor(RUNS_AT_ONCE) as pool:
        for count, results in pool.map(on_both, range(len(runs))):
            compared += count
            found += results
    return compared, found


def report(arguments, compared, found):
    """Prints what is wrong, and returns whether anything is."""
    problems, used, unlisted = allowed.undocumented(), set(), {}
    for difference, response in found:
        if heading := allowed.find(difference):
            used.add(heading)
        else:
            unlisted.setdefault(difference[:2], []).append((difference, response))
    for occurrences in unlisted.values():
        (step, field, kafka, caudal), example = occurrences[0]
        versions = ",".join(map(str, sorted({response.version for _, response in occurrences})))
        problems.append(f"{step} [{example.api} v{versions}] {field}: Kafka {kafka!r}, Caudal {caudal!r}")
        if arguments.verbose:
            problems[-1] += f"\n    request  {example.request!r:.1000}\n    response {example!r:.1000}"
    if not arguments.area and not arguments.case:
        problems += [f"{heading!r} is listed as a difference, but does not occur" for heading in allowed.PATTERNS if heading not in used]
    print(*problems, f"{compared} responses compared, {len(used)} documented differences, {len(problems)} problems", sep="\n")
    return bool(problems) or not compared


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("jars", help="the directory with Kafka's jars")
    parser.add_argument("caudal", type=os.path.abspath, help="Caudal's binary")
    parser.add_argument("--area", choices=AREAS, action="append", help="only these areas")
    parser.add_argument("--case", default="", help="only cases with this in their name")
    parser.add_argument("--seed", type=int, action="append", help="may be repeated; the default is random")
    parser.add_argument("--verbose", action="store_true", help="print the request and Caudal's response for each difference")
    arguments = parser.parse_args()
    arguments.seed = arguments.seed or [random.randrange(1_000_000)]
    print("seed", *arguments.seed, flush=True)
    for module in sorted(Path(__file__).with_name("cases").glob("*.py")):
        importlib.import_module(f"tests.kafka.differential.cases.{module.stem}")
    with contextlib.ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="caudal-differential-")))
        codec = stack.enter_context(contextlib.closing(Codec(arguments.jars)))
        kafka = stack.enter_context(contextlib.closing(Kafka(directory, codec, arguments.jars, USERS)))
        caudal = stack.enter_context(contextlib.closing(Caudal(directory, codec, arguments.caudal)))
        caudal.wait_until_ready()
        kafka.wait_until_ready()
        sys.exit(report(arguments, *run(arguments, codec, (kafka, caudal))))


lifeline.main(main)
