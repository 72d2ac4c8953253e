"""Normalises responses and finds the fields in which two of them differ."""

import base64
import re

from tests.kafka.differential import batches

ABSENT = "absent"
NO_ID = "AAAAAAAAAAAAAAAAAAAAAA"

# Text for people, and values that describe the machine.
IGNORED = {"errorMessage", "documentation", "port", "clusterId", "logDir", "totalBytes", "usableBytes", "partitionSize"}

# Each broker counts these in its own way. Only the special values, which are below the given one, are compared.
COUNTERS = dict(
    leaderEpoch=0, producerId=0, sessionId=1, logAppendTimeMs=0, generationId=0, memberEpoch=1, groupEpoch=0, assignmentEpoch=0,
    heartbeatIntervalMs=1, lastFetchTimestamp=-1, lastCaughtUpTimestamp=-1,
)  # fmt: skip

# By error code. After OFFSET_OUT_OF_RANGE, librdkafka takes these offsets instead of asking for them.
READ_WITH_ERROR = {1: ("logStartOffset", "lastStableOffset", "highWatermark")}

# The fields that identify an element of a list. The order of such lists has no meaning.
KEYS = (
    *("name", "topic", "topicName", "resourceName", "groupId", "memberId", "user", "key", "topicId"),
    *("partitionIndex", "partition", "partitionId", "index", "mechanism", "operation"),
)


def normalise(session, value, field=None):
    if isinstance(value, dict):
        return {name: normalise(session, item, name) for name, item in value.items() if name not in IGNORED}
    if isinstance(value, list):
        items = [normalise(session, item) for item in value]
        return _keyed(items) if all(isinstance(item, dict) for item in items) else sorted(items)
    if field == "records":
        return batches.summary(base64.b64decode(value or ""))
    if field in COUNTERS and value >= COUNTERS[field]:
        return "set"
    if isinstance(value, str):
        value = session.aliases.get(value, value).replace(session.prefix, "")
        if field == "topicId" and len(value) == len(NO_ID):
            return "none" if value == NO_ID else "an id"
        return "a member" if value.startswith("differential-") else value
    return value


def _keyed(items):
    """A list as a dictionary, without the topics and groups of other runs and of the broker itself."""
    keyed = {}
    for position, item in enumerate(items):
        key = next((str(item[key]) for key in KEYS if item.get(key) not in (None, "")), f"#{position}")
        if not re.match(r"run\d+-|__", key):
            while key in keyed:
                key += "'"
            keyed[key] = item
    return keyed


def differences(kafka, caudal, path=""):
    """Yields the path and both values of each field that differs. Next to an error, only the fields that clients read are compared."""
    if not (isinstance(kafka, dict) and isinstance(caudal, dict)):
        if kafka != caudal:
            yield path, _brief(kafka), _brief(caudal)
    elif "failure" in kafka or "failure" in caudal:
        if kafka != caudal:
            yield path + "/failure", kafka.get("failure", _brief(kafka)), caudal.get("failure", _brief(caudal))
    elif kafka.get("errorCode") or caudal.get("errorCode"):
        yield from differences(kafka.get("errorCode"), caudal.get("errorCode"), path + "/errorCode")
        if kafka.get("errorCode") == caudal.get("errorCode"):
            for field in READ_WITH_ERROR.get(kafka["errorCode"], ()):
                yield from differences(kafka.get(field, ABSENT), caudal.get(field, ABSENT), f"{path}/{field}")
    else:
        for field in kafka | caudal:
            yield from differences(kafka.get(field, ABSENT), caudal.get(field, ABSENT), f"{path}/{field}")


def _brief(value):
    if not isinstance(value, dict):
        return value
    codes = sorted(set(_error_codes(value)) - {0})
    return f"errors {codes}" if codes else "present" if value else "empty"


def _error_codes(value):
    for field, item in value.items():
        if field == "errorCode":
            yield item
        elif isinstance(item, dict):
            yield from _error_codes(item)
