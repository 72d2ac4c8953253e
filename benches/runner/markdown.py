"""Formats numbers, paragraphs and tables."""

import textwrap
from statistics import median

LINE_WIDTH = 130


def number(value: float) -> str:
    """Three digits."""
    return f"{float(f'{value:.3g}'):,.0f}" if value >= 100 else f"{value:.3g}"


def two_digits(value: float) -> str:
    return f"{float(f'{value:.2g}'):,.0f}" if value >= 9.95 else f"{value:#.2g}"


def spread(values: list[float]) -> str:
    return number(median(values)) + (f" ({number(min(values))} to {number(max(values))})" if len(values) > 1 else "")


def paragraph(text: str) -> str:
    return textwrap.fill(text, LINE_WIDTH, break_on_hyphens=False)


def table(head: list[str], lines: list[list[str]]) -> str:
    """Leaves out empty columns, and is empty without lines."""
    if not lines:
        return ""
    filled = [column for column in range(len(head)) if any(cells[column] for cells in lines)]
    texts = [f"| {' | '.join(cells[column] for column in filled)} |" for cells in [head, *lines]]
    return "\n".join([texts[0], "|---" * len(filled) + "|", *texts[1:]])


def blocks(*parts: str) -> str:
    return "\n\n".join(part for part in parts if part)
