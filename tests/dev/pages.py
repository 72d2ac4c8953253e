"""Finds the code blocks of the manual, and points them at the cluster of `caudal dev`."""

import os
import re
from pathlib import Path

ROOT = Path(__file__).parents[2]


def blocks(page, language):
    found = re.findall(r"^```(\w*)\n(.*?)^```", (ROOT / page).read_text(), re.DOTALL | re.MULTILINE)
    return [code for name, code in found if name == language]


def block(guide, language, containing=""):
    [code] = [code for code in blocks(f"docs/guides/{guide}.md", language) if containing in code]
    return code


def commands(guide, program):
    """The commands that a guide names within its sentences."""
    return re.findall(rf"`({program} [^`]*)`", (ROOT / f"docs/guides/{guide}.md").read_text())


def replace(code, old, new):
    assert old in code
    return code.replace(old, new)


def with_dev_addresses(code):
    addresses = {"9092": os.environ["KAFKA_BOOTSTRAP_SERVERS"], "7171": os.environ["CAUDAL_BROKERS"]}
    code, count = re.subn(r"127\.0\.0\.1:(\d+)", lambda match: addresses[match[1]], code)
    assert count > 0
    return code
