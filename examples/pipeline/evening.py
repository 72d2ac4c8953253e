"""One synthetic evening of a video service: its catalog, its subscriptions and what its viewers do. The same seed gives the same data."""

import json
import math
import random
from collections.abc import Iterator
from dataclasses import dataclass, replace
from datetime import datetime, timedelta, timezone
from decimal import Decimal
from typing import Any, ClassVar

START = datetime(2026, 3, 6, 19, tzinfo=timezone.utc)
MINUTES, VIEWERS = 120, 8000
REGIONS = {"Europe": 34, "North America": 29, "Latin America": 22, "Asia Pacific": 15}
PRICES = {"basic": Decimal("4.99"), "standard": Decimal("9.99"), "premium": Decimal("14.99")}
DEVICES = {"TV": 46, "phone": 32, "browser": 15, "tablet": 7}
CATALOG = {
    "Drama": ["The Salt Road", "Low Tide", "Paper Houses", "The Last Ferry"],
    "Comedy": ["Night Shift Bakery", "Second Cousins", "Out of Office", "The Sublet"],
    "Documentary": ["Rivers from Above", "How Bridges Stand", "The Seed Vault", "Deep Time"],
    "Science fiction": ["Orbit Nine", "The Quiet Signal", "Glass Moons", "After the Thaw"],
    "Animation": ["Fox and Lantern", "Tiny Engines", "The Cloud Keeper", "Moss"],
}
# What happens during the evening, in minutes: a title catches on, the app gets a new field, and playback fails in one region.
HIT, HIT_FROM, NEW_APP_FROM = "Orbit Nine", 45, 30
OUTAGE_REGION, OUTAGE = "Latin America", range(70, 76)

Event = dict[str, Any]


@dataclass(frozen=True)
class Title:
    TABLE: ClassVar[str] = "titles"
    id: int
    name: str
    genre: str
    seconds: int
    next_id: int
    similar_id: int
    likes: int
    changed_at: datetime


@dataclass(frozen=True)
class Subscription:
    TABLE: ClassVar[str] = "subscriptions"
    viewer_id: int
    region: str
    plan: str
    monthly_price: Decimal
    changed_at: datetime


def at(minute: float) -> datetime:
    return START + timedelta(milliseconds=round(minute * 60_000))


def encode(event: Event) -> str:
    return json.dumps(event, default=lambda time: time.isoformat(timespec="milliseconds").replace("+00:00", "Z"))


class Evening:
    """`events` and `versions` are sorted by time. `versions` has every state of every database row."""

    def __init__(self, seed: int) -> None:
        self.random = random.Random(seed)
        self.titles = list(self._catalog())
        # Some subscribers do not watch tonight, and some of those close their accounts.
        subscriptions = [self._subscription(viewer) for viewer in range(VIEWERS + 500)]
        self.closed = sorted(self.random.sample(range(VIEWERS, VIEWERS + 500), 60))
        changes = self._changes(subscriptions[:VIEWERS])
        self.versions: list[Title | Subscription] = [*self.titles, *subscriptions, *changes]
        events = [event for subscription in subscriptions[:VIEWERS] for event in self._visits(subscription)]
        events = [event for event in events if event["event_time"] < at(MINUTES)]
        # The last crawlers come much later. Flink closes a window only when it has seen a later time in every partition.
        for minute in [self.random.uniform(0, MINUTES) for _ in range(2000)] + [MINUTES + 60] * 30:
            viewer, title = self.random.randrange(VIEWERS), self.random.choice(self.titles)
            events.append({"event_time": at(minute), "viewer_id": viewer, "device": "crawler", "action": "play", "title_id": title.id})
        events.sort(key=lambda event: event["event_time"])
        self.events: list[Event] = [{"event_id": number, **event} for number, event in enumerate(events)]
        # These events are also sent once in a truncated form.
        self.garbled = set(self.random.sample(range(len(events)), 12))

    def _pick(self, weights: dict[str, int]) -> str:
        return self.random.choices(list(weights), list(weights.values()))[0]

    def _catalog(self) -> Iterator[Title]:
        for row, (genre, names) in enumerate(CATALOG.items()):
            ids = [4 * row + column for column in range(4)] * 2
            for column, name in enumerate(names):
                seconds = 60 * self.random.randint(6, 18)
                yield Title(ids[column], name, genre, seconds, ids[column + 1], ids[column + 2], self.random.randint(100, 900), at(-60))

    def _subscription(self, viewer: int) -> Subscription:
        plan = self._pick({"basic": 5, "standard": 4, "premium": 2})
        return Subscription(viewer, self._pick(REGIONS), plan, PRICES[plan], at(-60))

    def _changes(self, subscriptions: list[Subscription]) -> Iterator[Title | Subscription]:
        """Each minute a title gains likes and a viewer upgrades. That also advances Flink's watermarks of both tables."""
        titles = list(self.titles)
        upgrading = self.random.sample([one for one in subscriptions if one.plan != "premium"], MINUTES + 1)
        for minute, subscription in zip([*range(MINUTES), MINUTES + 60], upgrading):
            title = self.random.choice(titles)
            titles[title.id] = replace(title, likes=title.likes + self.random.randint(1, 40), changed_at=at(minute))
            yield titles[title.id]
            yield replace(subscription, plan="premium", monthly_price=PRICES["premium"], changed_at=at(minute))

    def _visits(self, subscription: Subscription) -> Iterator[Event]:
        minute, device = self.random.triangular(-10, MINUTES + 30, 70), self._pick(DEVICES)
        while 0 <= minute < MINUTES:
            for action, details, minutes in self._visit(subscription, minute):
                app = {"app": {"version": "5.2", "hdr": device == "TV"}} if minute >= NEW_APP_FROM else {}
                yield {"event_time": at(minute), "viewer_id": subscription.viewer_id, "device": device, "action": action, **details, **app}
                minute += minutes
            minute += self.random.uniform(10, 200)

    def _visit(self, subscription: Subscription, minute: float) -> Iterator[tuple[str, Event, float]]:
        """Each action, its fields, and the minutes until the next one."""
        chance = self.random.random
        browsing = [self.random.uniform(0.05, 0.4) for _ in range(self.random.randint(2, 4))]
        yield "landing", {}, browsing[0]
        for row, minutes in enumerate(browsing[1:], 1):
            yield "scroll", {"row": row}, minutes
        minute += sum(browsing)
        title, searched = self._title(minute), chance() < 0.35
        if searched:
            yield "search", {"query": title.name.lower()[:8]}, 0.2
            minute += 0.2
        watching = chance() < (0.9 if searched else 0.72)
        while watching:
            failing = subscription.region == OUTAGE_REGION and int(minute) in OUTAGE
            if chance() < (0.55 if failing else 0.015):
                yield "play", {"title_id": title.id, "error": "cdn_timeout"}, 0.15
                minute, watching = minute + 0.15, chance() < 0.8
                continue
            watched = title.seconds if chance() < 0.45 else self.random.randint(5, title.seconds)
            yield "play", {"title_id": title.id}, watched / 60
            yield "pause", {"title_id": title.id, "watched_seconds": watched}, 0.1
            minute += watched / 60 + 0.1
            title, watching = self._title(minute), chance() < {"basic": 0.45, "standard": 0.55, "premium": 0.68}[subscription.plan]
        yield "leave", {}, 0

    def _title(self, minute: float) -> Title:
        buzz = 0.6 * math.exp(-(((minute - HIT_FROM - 35) / 22) ** 2)) if minute >= HIT_FROM else 0
        weights = [1 / (3 + 7 * title.id % 20) + (buzz if title.name == HIT else 0) for title in self.titles]
        return self.random.choices(self.titles, weights)[0]
