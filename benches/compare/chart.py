"""Draws every measured row as bars: Caudal's speed relative to the fastest other system of that row."""

import math
from collections.abc import Iterator
from html import escape
from itertools import groupby

from benches.compare.rows import CAUDAL, KAFKA, LABELS, LISTENER, OURS, Row, more_is_better
from benches.compare.tables import SECTIONS, Measured, Result, number, ratio, value

TITLE = "Caudal's speed relative to the fastest other system in each workload"
WIDTH, MARGIN, ROW_HEIGHT, BAR_HEIGHT = 840, 20, 38, 12
# The axis is logarithmic, so that half the speed and twice the speed have bars of the same length.
PARITY_X, DOUBLING_WIDTH, DOUBLINGS = 530, 76, 2
COLORS = {CAUDAL: "#2f7de1", LISTENER: "#d9822b"}

# The chart has its own background, so it stays legible if the page's theme is not the system's.
STYLE = """
text{font:13px system-ui,Helvetica,Arial,sans-serif;fill:#1f2328}.page{fill:#fff;stroke:#d1d9e0}.bold{font-weight:600}
.small,.note{font-size:11.5px}.note{fill:#59636e}.grid{stroke:#e4e8ec}.parity{stroke:#59636e}
@media(prefers-color-scheme:dark){text{fill:#e6edf3}.page{fill:#0d1117;stroke:#3d444d}.note{fill:#9ba4ae}
.grid{stroke:#262c36}.parity{stroke:#9ba4ae}}
"""


def text(x: float, y: float, words: str, style: str = "", anchor: str = "start") -> str:
    return f'<text x="{x:.0f}" y="{y:.0f}" class="{style}" text-anchor="{anchor}">{escape(words)}</text>'


def bar(x: float, y: float, width: float, system: str) -> str:
    return f'<rect x="{x:.0f}" y="{y:.0f}" width="{max(1, width):.0f}" height="{BAR_HEIGHT}" fill="{COLORS[system]}"/>'


def quantity(row: Row, amount: float) -> str:
    metric = row.metrics[0]
    if more_is_better(metric):
        return f"{number(amount)} {metric}"
    return f"{metric} {number(amount / 1000)} ms" if amount >= 1000 else f"{metric} {number(amount)} µs"


def speed_bar(speed: float, y: float, system: str) -> Iterator[str]:
    """A bar that exceeds the axis ends in an arrowhead."""
    doublings = math.log2(speed)
    side = 1 if doublings >= 0 else -1
    end = PARITY_X + side * min(abs(doublings), DOUBLINGS) * DOUBLING_WIDTH
    yield bar(min(end, PARITY_X), y, abs(end - PARITY_X), system)
    if abs(doublings) > DOUBLINGS:
        yield f'<path d="M{end:.0f} {y}l{side * 8} {BAR_HEIGHT / 2}L{end:.0f} {y + BAR_HEIGHT}z" fill="{COLORS[system]}"/>'
    yield text(PARITY_X - side * 6, y + 10, f"{speed:.2f} ×", "small", "end" if side > 0 else "start")


def title_and_metric(row: Row, result: Result) -> tuple[str, str]:
    """If another system met the latency limit at no rate, the row compares the rates at full speed. If only Caudal did not, it says so."""
    if not row.limit_ms:
        return row.title, row.metrics[0]
    if all(value(result, system, row.metrics[0]) for system in result["samples"] if system not in OURS):
        return f"{row.title}, p99 under {row.limit_ms} ms", row.metrics[0]
    return f"{row.title}, no latency limit", "full speed"


def draw_row(row: Row, result: Result, y: int) -> Iterator[str]:
    higher = more_is_better(row.metrics[0])
    title, metric = title_and_metric(row, result)
    values = {system: value(result, system, metric) for system in result["samples"]}
    peers = sorted((system for system in values if system not in OURS), key=lambda system: values[system], reverse=higher)
    yield text(MARGIN, y + 11, title)
    others = "".join(f"; {peer} {quantity(row, values[peer])}" for peer in peers[1:] if peer == KAFKA)
    yield text(MARGIN, y + 26, f"vs. {peers[0]} {quantity(row, values[peers[0]])}{others}" if peers else "no other result", "note")
    for index, system in enumerate(system for system in OURS if system in row.systems):
        top = y + index * (BAR_HEIGHT + 2)
        yield text(WIDTH - MARGIN, top + 10, quantity(row, values[system]) if system in values else "failed", "small", "end")
        if peers and system in values:
            ours, theirs = values[system], values[peers[0]]
            speed = ratio(ours, theirs) if higher else ratio(theirs, ours)
            if 0 < speed < math.inf:
                yield from speed_bar(speed, top, system)
            elif row.limit_ms and not ours:
                yield text(PARITY_X - 6, top + 10, "no rate met the limit", "small", "end")


def draw(measured: Measured) -> str:
    parts = [text(MARGIN, 28, TITLE, "bold"), text(MARGIN, 47, "Caudal syncs every write and the others do not, unless a row says otherwise.", "note")]
    for system, top in zip(OURS, (18, 37)):
        parts += [bar(WIDTH - 156, top, BAR_HEIGHT, system), text(WIDTH - 138, top + 10, LABELS[system], "small")]
    y = 62
    for replicas, section in groupby(measured, lambda pair: pair[0].replicas):
        rows = list(section)
        parts.append(text(MARGIN, y + 16, SECTIONS[replicas], "bold"))
        for step, label in enumerate(("¼ ×", "½ × (slower)", "equal", "2 × (faster)", "4 ×"), -DOUBLINGS):
            x, style = PARITY_X + step * DOUBLING_WIDTH, "grid" if step else "parity"
            parts += [text(x, y + 16, label, "note", "middle"), f'<path d="M{x} {y + 23}v{len(rows) * ROW_HEIGHT}" class="{style}"/>']
        y += 29
        for row, result in rows:
            parts += draw_row(row, result, y)
            y += ROW_HEIGHT
    height = y + 8
    head = f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{height}" viewBox="0 0 {WIDTH} {height}" role="img">'
    page = f'<rect x=".5" y=".5" width="{WIDTH - 1}" height="{height - 1}" rx="6" class="page"/>'
    return "\n".join([head, f"<title>{escape(TITLE)}</title><style>{STYLE}</style>", page, *parts, "</svg>\n"])
