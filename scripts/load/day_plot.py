"""Draws the wait of lamps through a provider's day, with its events, as SVG."""

import math
from html import escape
from typing import Any

WIDTH, HEIGHT = 960, 500
LEFT, RIGHT, TOP, BOTTOM = 64, WIDTH - 24, 172, HEIGHT - 64
# The ends of the logarithmic axis, in milliseconds.
LOWEST, HIGHEST = 1, 40_000
TICKS = {1: "1 ms", 10: "10 ms", 100: "100 ms", 1000: "1 s", 10_000: "10 s"}
# The figure of each second, its colour, and its legend. Later lines cover earlier ones.
LINES = [
    ("generator_late_ms", "#c4c4c4", "the load generator's own delay"),
    ("own_p99_ms", "#e08a1e", "the customer of the event, p99"),
    ("p99_ms", "#1f5fae", "all other customers, p99 of each second"),
]
LABEL_ROWS = 8
# In pixels, a little above the mean of the font.
LETTER_WIDTH = 6.6


def plot(summary: dict[str, Any]) -> str:
    size, length = summary["size"], summary["phases"][-1]["to_s"]
    title = f"The wait of lamps through a provider's day: {size['customers']:,} customers, {size['extensions']:,} extensions"
    parts = [
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {HEIGHT}" font-family="sans-serif" font-size="12" fill="#222">',
        f"<title>{escape(title)}</title>",
        f'<rect width="{WIDTH}" height="{HEIGHT}" fill="#fff"/>',
        text(LEFT, 24, title, 'font-size="15" font-weight="bold"'),
        *events(summary["phases"], length),
        *axes(length),
    ]
    left = float(LEFT)
    for figure, colour, _ in LINES:
        parts.append(f'<path d="{path(summary["series"], figure, length)}" fill="none" stroke="{colour}" stroke-linecap="round"/>')
    for _, colour, legend in reversed(LINES):
        parts.append(f'<path d="M{left:.0f} {HEIGHT - 16}h20" stroke="{colour}" stroke-width="3"/>')
        parts.append(text(left + 26, HEIGHT - 12, legend))
        left += 50 + LETTER_WIDTH * len(legend)
    return "\n".join([*parts, "</svg>\n"])


def events(phases: list[Any], length: float) -> list[str]:
    """Returns a band for each event. The labels form steps, so that those of short events do not overlap."""
    parts = []
    for index, phase in enumerate(phase for phase in phases if phase["title"] != "quiet"):
        left, right = x_of(phase["from_s"], length), x_of(phase["to_s"], length)
        top = TOP - 16 * (LABEL_ROWS - index % LABEL_ROWS) - 6
        parts.append(f'<rect x="{left:.1f}" y="{TOP}" width="{right - left:.1f}" height="{BOTTOM - TOP}" fill="#eef2f7"/>')
        parts.append(f'<path d="M{left:.1f} {top}V{BOTTOM}" stroke="#9aa7b8"/>')
        parts.append(text(min(left + 4, WIDTH - LETTER_WIDTH * len(phase["title"])), top + 11, phase["title"]))
    return parts


def axes(length: float) -> list[str]:
    parts = []
    for wait, label in TICKS.items():
        parts.append(f'<path d="M{LEFT} {y_of(wait):.1f}H{RIGHT}" stroke="#ddd"/>')
        parts.append(text(LEFT - 6, y_of(wait) + 4, label, 'text-anchor="end"'))
    for minute in range(0, int(length / 60) + 1, math.ceil(length / 60 / 12)):
        parts.append(text(x_of(60 * minute, length), BOTTOM + 18, f"{minute} min", 'text-anchor="middle"'))
    return parts


def path(series: list[Any], figure: str, length: float) -> str:
    """Returns a line with a gap for each second without a lamp."""
    steps, is_drawing = [], False
    for point in series:
        if point[figure] is not None and point["s"] <= length:
            place = f"{x_of(point['s'], length):.1f} {y_of(point[figure]):.0f}"
            steps.append(f"L{place}" if is_drawing else f"M{place}h0")
        is_drawing = point[figure] is not None
    return "".join(steps)


def text(x: float, y: float, content: str, attributes: str = "") -> str:
    return f'<text x="{x:.0f}" y="{y:.0f}" {attributes}>{escape(content)}</text>'


def x_of(second: float, length: float) -> float:
    return LEFT + (RIGHT - LEFT) * second / length


def y_of(wait: float) -> float:
    share = math.log(min(max(wait, LOWEST), HIGHEST) / LOWEST) / math.log(HIGHEST / LOWEST)
    return BOTTOM - (BOTTOM - TOP) * share
