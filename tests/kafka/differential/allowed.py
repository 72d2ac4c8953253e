"""Reads `allowed.txt`, the deliberate differences, and checks that docs/reference/kafka-protocol.md lists the same ones."""

import re
from pathlib import Path

HERE = Path(__file__).resolve().parent
MANUAL = HERE.parents[2] / "docs" / "reference" / "kafka-protocol.md"


def _read():
    patterns = {}
    for line in (HERE / "allowed.txt").read_text().splitlines():
        if line.startswith("["):
            of_heading = patterns[line.strip("[]")] = []
        elif line and not line.startswith("#"):
            of_heading.append([_pattern(column.strip()) for column in line.split(" | ")])
    return patterns


def _pattern(text):
    choices = lambda match: f"({match[1].replace(';', '|')})"  # noqa: E731
    return re.compile(re.sub(r"\\\{(.*?)\\\}", choices, re.escape(text).replace(r"\*", ".*")))


PATTERNS = _read()


def find(difference):
    """The heading that allows a difference: its step, its field, and the values of Kafka and Caudal."""
    for heading, lines in PATTERNS.items():
        if any(all(pattern.fullmatch(str(value) or "''") for pattern, value in zip(line, difference, strict=True)) for line in lines):
            return heading
    return None


def undocumented():
    section = MANUAL.read_text().partition("\n### Responses that differ\n")[2].partition("\n#")[0]
    documented = set(re.findall(r"^\| \*\*(.+?)\*\* \|", section, re.MULTILINE))
    return [f"{heading!r} must be in both allowed.txt and docs/reference/kafka-protocol.md" for heading in sorted(documented ^ set(PATTERNS))]
