"""Draws the README's chart: by what factor Caudal or Kafka is ahead at equal durability, on one logarithmic axis."""

import math
import textwrap
from html import escape
from statistics import median
from typing import NamedTuple

from benches.runner.markdown import number, two_digits
from benches.runner.results import Comparison, Measured, Result
from benches.runner.row import BOTH_SYNC, COLUMNS, NEITHER_SYNCS, ON_DEFAULTS, Row

TITLE = "Caudal and Kafka at equal durability"
FOOTNOTES = [
    "Medians on a logarithmic scale. A pale bar is a tie. The benchmarks page has all rows, with their ranges, machines and builds.",
    "* Caudal always syncs transactions and the state of queues, even when Kafka does not.",
]
# The headings of the rows that are always shown, with their first metric.
ROWS = {
    "devices": "500 connections, small writes",
    "wide-1000": "Writes to 1,000 partitions",
    "W2": "One Java producer, 1 KiB records",
    "live": "End-to-end latency",
    "jobs-one": "A queue with 16 workers *",
    "transactions-16": "16 transactional producers *",
    "replay-16k": "Replay from the page cache",
}
READS = "reads only"
COLOURS = {BOTH_SYNC: "#2f7de1", NEITHER_SYNCS: "#d9822b", READS: "#8c959f"}
WIDTH, MARGIN, HEADER_HEIGHT, LINE_HEIGHT, BAR_HEIGHT, GAP, HEADING_CHARACTERS = 840, 20, 92, 17, 13, 12, 34
BARS_LEFT, BARS_RIGHT, OURS_RIGHT, THEIRS_RIGHT = 330, 620, 750, 820

# The chart has its own background, so it stays legible if the page's theme is not the system's.
STYLE = """
text{font-family:system-ui,Helvetica,Arial,sans-serif;font-size:12.5px;fill:#1f2328}.page{fill:#fff;stroke:#d1d9e0}
.bold,.title{font-weight:600}.title{font-size:16px}.note{font-size:11.5px;fill:#59636e}.end{text-anchor:end}
@media(prefers-color-scheme:dark){text{fill:#e6edf3}.page{fill:#0d1117;stroke:#3d444d}.note{fill:#9ba4ae}}
"""


class Group(NamedTuple):
    heading: str
    unit: str
    # By the keys of COLOURS.
    bars: dict[str, Comparison]


def heading_of(row: Row) -> str:
    return ROWS.get(row.name, row.title[0].upper() + row.title[1:])


def bars_of(row: Row, result: Result, metric: str) -> dict[str, Comparison]:
    pairs = {name: COLUMNS[name] for name in (BOTH_SYNC, NEITHER_SYNCS) if set(COLUMNS[name]) <= set(row.systems)}
    bars = {}
    for name, (ours, theirs) in (pairs or {READS: ON_DEFAULTS}).items():
        comparison = result.compare(metric, ours, theirs)
        if comparison and 0 < comparison.advantage < math.inf:
            bars[name] = comparison
    return bars


def select(measured: Measured) -> list[Group]:
    """Those of ROWS, and Caudal's largest loss in the first metric of any row."""
    groups, losses = {}, []
    for row, result in measured:
        bars = bars_of(row, result, row.metrics[0])
        groups[row.name] = Group(heading_of(row), row.unit(row.metrics[0]), bars)
        losses += [(bar.advantage, row.name) for bar in bars.values() if bar.advantage < 1 and not bar.is_tie]
    names = list(ROWS)
    if losses and min(losses)[1] not in names:
        names.append(min(losses)[1])
    return [groups[name] for name in names if name in groups and groups[name].bars]


def text(x: float, y: float, words: str, style: str = "") -> str:
    return f'<text x="{x:.0f}" y="{y:.0f}" class="{style}">{escape(words)}</text>'


def box(x: float, baseline: float, width: float, colour: str, opacity: float = 1) -> str:
    return f'<rect x="{x:.0f}" y="{baseline - 11:.0f}" width="{max(1, width):.0f}" height="{BAR_HEIGHT}" fill="{colour}" opacity="{opacity}"/>'


def draw_bar(bar: Comparison, colour: str, axis: float, scale: float, y: int) -> list[str]:
    tip = axis + scale * math.log(bar.advantage)
    factor = "tie" if bar.is_tie else f"{two_digits(max(bar.advantage, 1 / bar.advantage))} ×"
    return [
        box(min(axis, tip), y, abs(tip - axis), colour, 0.4 if bar.is_tie else 1),
        text(tip + 6, y, factor) if tip >= axis else text(tip - 6, y, factor, "end"),
        text(OURS_RIGHT, y, number(median(bar.ours)), "note end"),
        text(THEIRS_RIGHT, y, number(median(bar.theirs)), "note end"),
    ]


def draw(groups: list[Group]) -> str:
    # The axis reaches at least a factor of two in each direction.
    lengths = [-math.log(2), math.log(2), *(math.log(bar.advantage) for group in groups for bar in group.bars.values())]
    scale = (BARS_RIGHT - BARS_LEFT) / (max(lengths) - min(lengths))
    axis = BARS_LEFT - scale * min(lengths)
    parts = [text(MARGIN, 30, TITLE, "title")]
    for index, (name, colour) in enumerate(COLOURS.items()):
        parts += [box(MARGIN + 125 * index, 54, BAR_HEIGHT, colour), text(MARGIN + 125 * index + 19, 54, name)]
    y = HEADER_HEIGHT - GAP
    parts += [text(axis - 8, y, "← Kafka is better", "note end"), text(axis + 8, y, "Caudal is better →", "note")]
    parts += [text(OURS_RIGHT, y, "Caudal", "bold end"), text(THEIRS_RIGHT, y, "Kafka", "bold end")]
    y = HEADER_HEIGHT + GAP
    for group in groups:
        for index, (name, bar) in enumerate(group.bars.items()):
            parts += draw_bar(bar, COLOURS[name], axis, scale, y + index * LINE_HEIGHT)
        for line in textwrap.wrap(group.heading, HEADING_CHARACTERS):
            parts.append(text(MARGIN, y, line, "bold"))
            y += LINE_HEIGHT
        parts.append(text(MARGIN, y, group.unit, "note"))
        y += LINE_HEIGHT + GAP
    parts.append(f'<path d="M{axis:.0f} {HEADER_HEIGHT - 2 * GAP}V{y - 2 * GAP}" stroke="#8c959f"/>')
    for footnote in FOOTNOTES:
        parts.append(text(MARGIN, y, footnote, "note"))
        y += LINE_HEIGHT
    head = f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{y}" viewBox="0 0 {WIDTH} {y}" role="img">'
    background = f'<rect x=".5" y=".5" width="{WIDTH - 1}" height="{y - 1}" rx="6" class="page"/>'
    return "\n".join([head, f"<title>{escape(TITLE)}</title><style>{STYLE}</style>", background, *parts, "</svg>\n"])
