"""Takes a screenshot of a topic with generated orders, on a secured cluster of three brokers. Run it with screenshot.sh."""

import io
import itertools
import json
import os
import random
import shutil
import sys
import time
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

from confluent_kafka import Consumer
from PIL import Image
from playwright.sync_api import expect, sync_playwright

from tests.testbed import PATIENCE
from tests.console.conftest import CHROMIUM_FLAGS
from tests.console.sites import Site
from tests.console.tabs import Tab

TOPIC = "orders"
BACKLOG_RECORDS = 48_000
# The console's rates need two samples, which are 10 s apart.
TRAFFIC_SECONDS = 30
VIEWPORT = {"width": 1280, "height": 800}


def orders() -> Iterator[dict[str, Any]]:
    """The arguments of `Producer.produce` for each order."""
    chance = random.Random(1)
    for number in itertools.count(100_000):
        customer = chance.randrange(1000, 10_000)
        order = {
            "order_id": number,
            "status": chance.choice(["created", "paid", "shipped"]),
            "customer": {"id": customer, "city": chance.choice(["Lisbon", "Madrid", "Berlin", "Dublin", "Milan"])},
            "total": chance.randrange(900, 25_000) / 100,
            "currency": "EUR",
        }
        headers = {"trace-id": chance.randbytes(8).hex(), "source": chance.choice(["web", "ios", "android"])}
        yield {"key": f"customer-{customer}", "value": json.dumps(order, separators=(",", ":")), "headers": headers}


def run_traffic(site: Site) -> None:
    """Writes a backlog, and then produces and consumes at a steady rate."""
    records = orders()
    producer = site.producer()
    for record in itertools.islice(records, BACKLOG_RECORDS):
        producer.produce(TOPIC, **record)
    assert producer.flush(PATIENCE) == 0
    with closing(Consumer({**site.kafka_settings(), "group.id": "billing", "log_level": 0})) as consumer:
        consumer.subscribe([TOPIC])
        deadline = time.monotonic() + TRAFFIC_SECONDS
        while time.monotonic() < deadline:
            producer.produce(TOPIC, **next(records))
            consumer.consume(100, timeout=0.02)
    assert producer.flush(PATIENCE) == 0


def show_records(tab: Tab) -> None:
    tab.open(f"topics/{TOPIC}")
    for name in ("Queues", "Schemas"):
        expect(tab.page.get_by_role("navigation", name="Main").get_by_role("link", name=name)).to_be_visible()
    tab.rows("Records").locator("td.value summary").nth(1).click()
    expect(tab.page.get_by_role("link", name="Open record")).to_be_visible()
    tab.page.mouse.move(0, 0)
    assert not tab.errors, tab.errors


def main(directory: Path, output: Path) -> None:
    chromium = os.environ.get("CHROMIUM") or shutil.which("chromium")
    if not chromium:
        sys.exit("Chromium was not found: install it, or set CHROMIUM to its path")
    with Site(directory, 3) as site, sync_playwright() as playwright:
        site.start_secured()
        site.must("topic", "create", TOPIC, "-p", "6", "-r", "3")
        # Subpixel text has coloured fringes when it is scaled.
        browser = playwright.chromium.launch(executable_path=chromium, args=[*CHROMIUM_FLAGS, "--disable-lcd-text"])
        tab = Tab(browser.new_page(ignore_https_errors=True, viewport=VIEWPORT), site)
        tab.page.set_default_timeout(PATIENCE * 1000)
        tab.open("login")
        tab.log_in()
        run_traffic(site)
        show_records(tab)
        image = Image.open(io.BytesIO(tab.page.screenshot(animations="disabled")))
    # A palette keeps the file small.
    image.convert("RGB").quantize(256).save(output, optimize=True)


if __name__ == "__main__":
    main(Path(sys.argv[1]), Path(sys.argv[2]))
