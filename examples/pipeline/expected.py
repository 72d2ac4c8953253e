"""What each table must contain, computed directly from the synthetic data, without a broker or SQL."""

from collections import Counter, defaultdict
from collections.abc import Iterator
from dataclasses import astuple
from datetime import datetime, timedelta
from typing import Any

from examples.pipeline.evening import Evening, Event, Subscription, Title

Row = tuple[Any, ...]
HALF_HOUR = timedelta(minutes=30)


def activity(evening: Evening) -> Iterator[Event]:
    history = defaultdict(list)
    for version in evening.versions:
        if isinstance(version, Subscription):
            history[version.viewer_id].append(version)
    for event in evening.events:
        if event["device"] != "crawler":
            subscription = [one for one in history[event["viewer_id"]] if one.changed_at <= event["event_time"]][-1]
            title = evening.titles[event["title_id"]].name if "title_id" in event else None
            yield {**event, "region": subscription.region, "plan": subscription.plan, "title": title}


def is_start(event: Event) -> bool:
    return event["action"] == "play" and "error" not in event


def minute_of(event: Event) -> datetime:
    time: datetime = event["event_time"]
    return time.replace(second=0, microsecond=0)


def sessions(events: list[Event]) -> Iterator[Row]:
    by_viewer: dict[int, list[list[Event]]] = defaultdict(list)
    for event in events:
        earlier = by_viewer[event["viewer_id"]]
        if not earlier or event["event_time"] - earlier[-1][-1]["event_time"] > HALF_HOUR:
            earlier.append([])
        earlier[-1].append(event)
    for viewer, visits in by_viewer.items():
        for visit in visits:
            searches, watched = sum(one["action"] == "search" for one in visit), sum(one.get("watched_seconds", 0) for one in visit)
            yield viewer, visit[0]["event_time"], visit[-1]["event_time"], len(visit), searches, sum(map(is_start, visit)), watched


def trending(events: list[Event]) -> Iterator[Row]:
    by_minute: dict[datetime, Counter[str]] = defaultdict(Counter)
    for event in filter(is_start, events):
        by_minute[minute_of(event)][event["title"]] += 1
    for minute, plays in by_minute.items():
        for place, (title, count) in enumerate(sorted(plays.items(), key=lambda item: (-item[1], item[0]))[:3], 1):
            yield minute, place, title, count


def alerts(events: list[Event]) -> Iterator[Row]:
    plays = Counter((minute_of(event), event["region"]) for event in events if event["action"] == "play")
    errors = Counter((minute_of(event), event["region"]) for event in events if "error" in event)
    for (minute, region), count in errors.items():
        earlier = [(minute - timedelta(minutes=back), region) for back in range(1, 31)]
        earlier_plays, earlier_errors = sum(plays[key] for key in earlier), sum(errors[key] for key in earlier)
        if count >= 10 and count * earlier_plays > 3 * earlier_errors * plays[minute, region]:
            yield minute, region, plays[minute, region], count


def recommendations(evening: Evening) -> Iterator[Row]:
    """One for each playback, in order."""
    for event in evening.events:
        if "watched_seconds" in event:
            title = evening.titles[event["title_id"]]
            if 10 * event["watched_seconds"] >= 9 * title.seconds:
                choice = title.next_id, "up next"
            elif 4 * event["watched_seconds"] >= title.seconds:
                choice = title.id, "continue watching"
            else:
                choice = title.similar_id, "try something similar"
            yield event["viewer_id"], *choice, event["event_id"]


def tables(evening: Evening) -> dict[str, tuple[str, list[Row]]]:
    """For each table, a list of columns and the rows that selecting them must return."""
    events = list(activity(evening))
    titles = {one.id: astuple(one) for one in evening.versions if isinstance(one, Title)}
    subscriptions = {one.viewer_id: astuple(one) for one in evening.versions if isinstance(one, Subscription)}
    raw = [(one["event_id"], one["event_time"], one["action"], one.get("app", {}).get("hdr")) for one in evening.events]
    enriched = [(one["event_id"], one["region"], one["plan"], one["title"], one.get("watched_seconds")) for one in events]
    return {
        "events": ("event_id, event_time, action, app.hdr", raw),
        "events_errors": ("true", [(True,)] * len(evening.garbled)),
        "titles": ("id, name, genre, seconds, next_id, similar_id, likes, changed_at", list(titles.values())),
        "subscriptions": (
            "viewer_id, region, plan, monthly_price, changed_at",
            [row for viewer, row in subscriptions.items() if viewer not in evening.closed],
        ),
        "activity": ("event_id, region, plan, title, watched_seconds", enriched),
        "sessions": ("viewer_id, started_at, ended_at, events, searches, plays, watched_seconds", list(sessions(events))),
        "trending": ("minute_start, place, title, plays", list(trending(events))),
        "alerts": ("minute_start, region, plays, errors", list(alerts(events))),
        "recommendations": ("viewer_id, title_id, reason, event_id", list({row[0]: row for row in recommendations(evening)}.values())),
    }
