"""Draws the README's chart: a panel of bars for each of a few rows."""

import math
from collections.abc import Iterator
from html import escape
from typing import NamedTuple

from benches.cloud.rows import KAFKA, SYNCED_KAFKA
from benches.compare.page import Comparison, two_digits
from benches.compare.tables import number

TITLE = "Caudal and Kafka on modelled cloud disks and distances"
SUBTITLE = "Each broker has a volume like Amazon's gp3. Zones are 1 ms apart. Producers use acks=all."
WIDTH, MARGIN, HEADER_HEIGHT = 840, 20, 66
COLUMNS, PANEL_WIDTH, PANEL_HEIGHT = 2, 410, 140
LABEL_WIDTH, BAR_WIDTH_MAX, BAR_HEIGHT, BAR_PITCH = 150, 160, 15, 21
# The label and the colour of each system's bar.
BARS = {"Caudal": ("Caudal (syncs)", "#2f7de1"), KAFKA: ("Kafka (does not sync)", "#8c959f"), SYNCED_KAFKA: ("Kafka, set to sync", "#bcc3ca")}

# The chart has its own background, so it stays legible if the page's theme is not the system's.
STYLE = """
text{font:13px system-ui,Helvetica,Arial,sans-serif;fill:#1f2328}.page{fill:#fff;stroke:#d1d9e0}.bold,.title{font-weight:600}
.title{font-size:16px}.note{font-size:11.5px;fill:#59636e}
@media(prefers-color-scheme:dark){text{fill:#e6edf3}.page{fill:#0d1117;stroke:#3d444d}.note{fill:#9ba4ae}}
"""


class Panel(NamedTuple):
    heading: str
    subheading: str
    # The median of each system: a rate in MB/s, or a latency in ms.
    bars: dict[str, float]
    # With the Kafka that does not sync.
    comparison: Comparison


def text(x: float, y: float, words: str, style: str = "") -> str:
    return f'<text x="{x:.0f}" y="{y:.0f}" class="{style}">{escape(words)}</text>'


def conclusion(comparison: Comparison) -> str:
    measure = "throughput" if comparison.more_is_better else "latency"
    ratio = two_digits(comparison.ratio)
    ratios = comparison.paired_ratios
    spread = f"({two_digits(min(ratios))} to {two_digits(max(ratios))})"
    if comparison.winner(KAFKA) == KAFKA:
        return f"Kafka is faster: Caudal has {ratio} × its {measure} {spread}"
    verdict = "A tie" if comparison.is_tie else "Caudal is faster"
    return f"{verdict}: {ratio} × Kafka's {measure} {spread}"


def draw_panel(panel: Panel, x: int, y: int) -> Iterator[str]:
    unit, direction = ("MB/s", "Longer") if panel.comparison.more_is_better else ("ms", "Shorter")
    yield text(x, y + 14, panel.heading, "bold")
    yield text(x, y + 30, f"{panel.subheading}. {direction} is better.", "note")
    top = y + 40
    for system, value in panel.bars.items():
        label, colour = BARS[system]
        width = BAR_WIDTH_MAX * value / max(panel.bars.values())
        yield text(x, top + 12, label)
        yield f'<rect x="{x + LABEL_WIDTH}" y="{top}" width="{max(1, width):.0f}" height="{BAR_HEIGHT}" fill="{colour}"/>'
        yield text(x + LABEL_WIDTH + width + 6, top + 12, f"{number(value)} {unit}")
        top += BAR_PITCH
    yield text(x, top + 14, conclusion(panel.comparison))


def draw(panels: list[Panel]) -> str:
    parts = [text(MARGIN, 30, TITLE, "title"), text(MARGIN, 49, SUBTITLE, "note")]
    for index, panel in enumerate(panels):
        line, column = divmod(index, COLUMNS)
        parts += draw_panel(panel, MARGIN + column * PANEL_WIDTH, HEADER_HEIGHT + line * PANEL_HEIGHT)
    height = HEADER_HEIGHT + math.ceil(len(panels) / COLUMNS) * PANEL_HEIGHT
    head = f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{height}" viewBox="0 0 {WIDTH} {height}" role="img">'
    background = f'<rect x=".5" y=".5" width="{WIDTH - 1}" height="{height - 1}" rx="6" class="page"/>'
    return "\n".join([head, f"<title>{escape(TITLE)}</title><style>{STYLE}</style>", background, *parts, "</svg>\n"])
