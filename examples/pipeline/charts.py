"""Bar charts and line charts as HTML and SVG, which need no scripts. report.css styles them."""

import math
from collections.abc import Sequence
from datetime import datetime, timedelta
from html import escape

from examples.pipeline.expected import Row

WIDTH, HEIGHT, LEFT, RIGHT, TOP, BOTTOM = 540, 230, 40, 16, 10, 24


def bars(rows: list[Row], unit: str = "") -> str:
    """Each row has a label and a value."""
    largest = max(value for _, value in rows)
    lines = (
        f'<tr><th scope="row">{escape(label)}</th><td><i style="width:{100 * value / largest:.1f}%"></i></td><td>{value:,.0f}{unit}</td></tr>'
        for label, value in rows
    )
    return f'<table class="bars">{"".join(lines)}</table>'


def ticks(largest: float) -> range:
    """At most six round numbers, from zero to at least `largest`."""
    magnitude = 10 ** max(0, math.floor(math.log10(largest / 5)))
    step = next(factor * magnitude for factor in (1, 2, 5, 10) if 5 * factor * magnitude >= largest)
    return range(0, math.ceil(largest / step) * step + 1, step)


def lines(description: str, rows: list[Row], unit: str = "", shaded: Sequence[tuple[datetime, datetime]] = ()) -> str:
    """Each row has the name of a line, a time and a value."""
    first, last = min(row[1] for row in rows), max(row[1] for row in rows)
    scale = ticks(max(row[2] for row in rows))

    def x(time: datetime) -> float:
        return float(round(LEFT + (WIDTH - LEFT - RIGHT) * ((time - first) / (last - first)), 1))

    def y(value: float) -> float:
        return round(HEIGHT - BOTTOM - (HEIGHT - BOTTOM - TOP) * value / scale[-1], 1)

    shapes = [f'<rect x="{x(start)}" y="{TOP}" width="{x(end) - x(start):.1f}" height="{y(0) - TOP}"/>' for start, end in shaded]
    for value in scale:
        shapes.append(f'<path d="M{LEFT} {y(value)}H{WIDTH - RIGHT}"/><text x="{LEFT - 8}" y="{y(value) + 4}" text-anchor="end">{value}{unit}</text>')
    for minutes in range(0, (last - first) // timedelta(minutes=1) + 1, 20):
        time = first + timedelta(minutes=minutes)
        shapes.append(f'<text x="{x(time)}" y="{HEIGHT - 5}" text-anchor="middle">{time:%H:%M}</text>')
    legend = []
    for number, name in enumerate(dict.fromkeys(row[0] for row in rows)):
        points = " ".join(f"{x(time)},{y(value)}" for line, time, value in rows if line == name)
        shapes.append(f'<polyline class="line{number}" points="{points}"/>')
        legend.append(f'<li><i class="line{number}"></i>{escape(name)}</li>')
    svg = f'<svg viewBox="0 0 {WIDTH} {HEIGHT}" role="img" aria-label="{escape(description)}">{"".join(shapes)}</svg>'
    return f'{svg}<ul class="legend">{"".join(legend)}</ul>'
