"""Writes the results of figures.py into docs/performance.md and the README, between their markers.

Every number comes from a result, except the targets. A part that is missing leaves out its rows, or its whole table.
"""

import math
import re
import sys
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from pathlib import Path
from statistics import median
from typing import Any

import compare

# The record of each measured part, by the part's name.
Parts = dict[str, Any]

PLOT = "pictures/day.svg"
PLOT_TEXT = "The wait of lamps through a provider's day, with its events"
ROWS = {row.name: row for rows in compare.ROWS.values() for row in rows}
WITH_DATABASE, IN_MEMORY = "beside Kamailio with MariaDB", "beside Kamailio in memory"
KEYS_OF_A_PHONE = 20
# From this many cores of other work on, the page says that the machine was busy.
BUSY_CORES = 0.25

# Vedette's cost as a multiple of the other side's.
DATABASE_TARGET, DATABASE_LAMP_TARGET, MEMORY_TARGET, OLD_TARGET = 0.25, 0.5, 0.8, 1.0
KEY_TARGETS = {"instructions": 450_000, "allocations": 250}


@dataclass(frozen=True)
class Target:
    title: str
    measured: str
    target: str
    is_met: bool


@dataclass(frozen=True)
class Comparison:
    """A table of compare.py: the values of each side by figure and row, with one value for each round."""

    ours: dict[str, Any]
    theirs: dict[str, Any]

    def ratios(self, title: str, figure: str = "microseconds") -> list[float]:
        return compare.ratios_of(self.ours[figure][title], self.theirs[figure][title])

    def median_ratio(self, row: compare.Row) -> float:
        return median(self.ratios(row.title))

    def worst(self, rows: Iterable[compare.Row]) -> compare.Row:
        return max(rows, key=self.median_ratio)


def write(root: Path, run: dict[str, str], parts: Parts) -> None:
    blocks = {
        "setup": setup(run, parts),
        "day": day(parts),
        "targets": target_table(comparison_targets(parts)) or not_measured("one"),
        "operations": operations(parts),
        "power": power(parts),
        "instructions": instructions(parts),
    }
    pages = {root / "docs/performance.md": blocks, root / "README.md": {"headline": headline(run, parts)}}
    # Both texts are complete before the first is written, so that an error leaves no pages of two runs.
    texts = {page: filled(page, its_blocks) for page, its_blocks in pages.items()}
    picture = root / "docs" / PLOT
    if "day" in parts:
        picture.write_text(parts["day"]["plot"])
    else:
        picture.unlink(missing_ok=True)
    for page, text in texts.items():
        page.write_text(text)
        print(f"figures.py: wrote {page.relative_to(root)}", file=sys.stderr)


def filled(page: Path, blocks: dict[str, str]) -> str:
    text = page.read_text()
    for name, block in blocks.items():
        start, end = f"<!-- figures: {name} -->", "<!-- end of figures -->"
        before, _, rest = text.partition(start)
        replaced, found, after = rest.partition(end)
        if not found or "<!-- figures:" in replaced:
            sys.exit(f"figures.py: {page} lacks {start} or its {end}; restore the marker, and run again with --pages-only")
        text = f"{before}{start}\n\n{block}\n\n{end}{after}"
    return text


def setup(run: dict[str, str], parts: Parts) -> str:
    rows = [["build", f"{run['version']}, by `{run['built_by']}`"], ["machine", f"{run['machine']}, {run['memory']}"]]
    if parts:
        rows.append(["one sync of the disk", f"{span([part['sync_ms'] for part in parts.values()])} ms"])
    headings = " ".join(line for part in parts.values() for line in part["result"].get("setup", []))
    peers = {"Kamailio": r"kamailio (\d[\d.]+)", "MariaDB": r"Ver (\d[\d.]+)-MariaDB"}
    versions = [f"{name} {found[1]}" for name, pattern in peers.items() if (found := re.search(pattern, headings))]
    if versions:
        rows.append(["peers", ", ".join(versions)])
    for name, part in parts.items():
        if part["variables"]:
            rows.append([f"part `{name}`", rounds_of(part)])
        if part.get("flags"):
            rows.append([f"part `{name}`", f"with `{part['flags']}`"])
    if busy := [f"`{name}`" for name, part in parts.items() if part["other_cores"] >= BUSY_CORES]:
        rows.append(["measured beside other work", ", ".join(busy)])
    return table(["this run", ""], rows)


def rounds_of(part: Any) -> str:
    variables = part["variables"]
    rounds = "1 round" if variables["REPEAT"] == "1" else f"{variables['REPEAT']} rounds"
    return f"{rounds} of {variables['SECONDS_EACH']} s" if "SECONDS_EACH" in variables else rounds


def day(parts: Parts) -> str:
    if "day" not in parts:
        return not_measured("day")
    result = parts["day"]["result"]
    measured = [row for row in result["rows"] if row["value"] is not None]
    targets = [Target(row["what"], with_unit(row, "value"), with_unit(row, "target"), row["is_met"]) for row in measured]
    blocks = [day_size(result["size"]), f"![{PLOT_TEXT}]({PLOT})", target_table(targets, "the day, one run")]
    if result["failure"]:
        blocks.insert(1, f"**The day ended early:** {result['failure']}")
    if missing := [row["what"] for row in result["rows"] if row["value"] is None]:
        blocks.append(f"Not measured: {'; '.join(missing)}.")
    return "\n\n".join([*blocks, phase_table(result["phases"])])


def day_size(size: Any) -> str:
    calls = "one call" if size["calls_per_hour"] == 1 else f"{size['calls_per_hour']:g} calls"
    return (
        f"The day has {size['customers']:,} customers with {size['extensions']:,} extensions and {size['keys']:,} keys. "
        f"Each extension has {calls} an hour.\n"
        f"The largest customer has {size['largest']:,} extensions. All events of the day happen within {size['minutes']:.0f} minutes."
    )


def phase_table(phases: list[Any]) -> str:
    rows = []
    for phase in phases:
        waits = ["" if phase[name] is None else number(phase[name]) for name in ("p99_ms", "max_ms")]
        rows.append([phase["title"], *waits, f"{sum(phase['refused'].values()):,}", number(phase["cores"]), phase.get("note") or ""])
    return table(["phase", "other customers' lamps: p99, ms", "longest wait, ms", "lost or refused", "cores", ""], rows)


def with_unit(row: Any, name: str) -> str:
    value = row[name]
    text = f"{value:,.0f}" if value == round(value) else number(value)
    return f"{text} {row['unit']}".strip()


def comparison_targets(parts: Parts) -> list[Target]:
    targets = []
    if database := comparison(parts, "one", "database"):
        worst = database.worst(row for row in ROWS.values() if row.name != "lamp").title
        lamp = ROWS["lamp"].title
        targets.append(ratio_target(f"{WITH_DATABASE}: {lamp}", database.ratios(lamp), DATABASE_LAMP_TARGET))
        targets.append(ratio_target(f"{WITH_DATABASE}, the worst other row: {worst}", database.ratios(worst), DATABASE_TARGET))
    if memory := comparison(parts, "one", "one"):
        keys = ROWS["keys"].title
        targets.append(ratio_target(f"{IN_MEMORY}: {keys}", memory.ratios(keys), MEMORY_TARGET))
    if burst := comparison(parts, "power", "one"):
        title = f"the power returns, {keys_of(parts['power'])} keys"
        for figure, name in (("all_lamps_right_s", "the wait"), ("cpu_s", "the CPU time")):
            targets.append(ratio_target(f"{IN_MEMORY}: {title}, {name}", burst.ratios(compare.POWER.title, figure), MEMORY_TARGET))
        failures = burst.ours["lost_or_refused"][compare.POWER.title]
        targets.append(Target(f"{title}: failures", with_range(failures, count), "0", max(failures) == 0))
    if "instructions" in parts:
        new_key = next(iter(counts_of(parts).values()))
        for name, limit in KEY_TARGETS.items():
            targets.append(Target(f"{name} of a new key", f"{new_key[name]:,.0f}", f"{limit:,}", new_key[name] <= limit))
    if old := comparison(parts, "one", "old-one"):
        worst = old.worst(ROWS.values()).title
        targets.append(ratio_target(f"beside {parts['one']['old']}, the worst row: {worst}", old.ratios(worst), OLD_TARGET))
    return targets


def ratio_target(title: str, ratios: list[float], limit: float) -> Target:
    # Rounded as in the table, where "0.25" beside the target 0.25 must not read as missed.
    return Target(title, with_range(ratios), f"{limit:g}", round(median(ratios), 2) <= limit)


def target_table(targets: list[Target], subject: str = "one server") -> str:
    ordered = sorted(targets, key=lambda target: target.is_met)
    rows = [[target.title, target.measured, target.target, "met" if target.is_met else "**missed**"] for target in ordered]
    return table([subject, "measured", "at most", ""], rows) if rows else ""


def operations(parts: Parts) -> str:
    one = {"database": WITH_DATABASE, "one": IN_MEMORY, "shipped": f"a release {IN_MEMORY}", "old-one": "beside {old}"}
    cluster = {"cluster": "beside Kamailio's cluster", "old": "beside {old}"}
    explanation = "The cluster is a dispatcher, three managers and an auth-adapter. Kamailio's is a dispatcher and three nodes in memory."
    blocks = [operation_table(parts, "one", "one server", one), explanation, operation_table(parts, "cluster", "cluster", cluster)]
    return "\n\n".join(blocks)


def operation_table(parts: Parts, part: str, subject: str, headings: dict[str, str]) -> str:
    """Returns a row for each operation, and below the table what each side has lost."""
    if part not in parts:
        return not_measured(part)
    columns = {name: found for name in headings if (found := comparison(parts, part, name))}
    first = next(iter(columns.values()))
    rows = []
    for row in ROWS.values():
        cost = f"{median(first.ours['microseconds'][row.title]):.0f}"
        rows.append([row.title, cost, *(with_range(column.ratios(row.title)) for column in columns.values())])
    titles = [headings[name].format(old=parts[part]["old"]) for name in columns]

    sides = {}
    for name, column in columns.items():
        sides[compare.TABLES[name].ours] = column.ours
        sides[compare.TABLES[name].theirs] = column.theirs
    names = {kind: side_title(kind, parts[part]) for kind in sides}
    lost = {names[kind]: sum(sum(counts.values()) for counts in side["losses"].values()) for kind, side in sides.items()}
    retransmitted = {names[kind]: sum(side["retransmitted"].values()) for kind, side in sides.items()}
    notes = f"Lost or refused in all rounds: {counts_by_side(lost)}.\nRetransmitted requests: {counts_by_side(retransmitted)}."
    return f"{table([subject, 'CPU time, µs', *titles], rows)}\n\n{notes}"


def counts_by_side(counts: dict[str, int]) -> str:
    return "; ".join(f"{total:,} at {side}" for side, total in counts.items() if total) or "none"


def power(parts: Parts) -> str:
    forms = {"all_lamps_right_s": number, "cpu_s": number, "lost_or_refused": count}
    rows = {}
    for part, name in (("power", "one"), ("power", "shipped"), ("power", "old-one"), ("power-cluster", "cluster")):
        if burst := comparison(parts, part, name):
            for kind, side in ((compare.TABLES[name].ours, burst.ours), (compare.TABLES[name].theirs, burst.theirs)):
                cells = [with_range(side[figure][compare.POWER.title], form) for figure, form in forms.items()]
                rows[kind] = [side_title(kind, parts[part]), keys_of(parts[part]), *cells]
    headings = ["", "keys", "until every lamp is right, s", "CPU time, s", "failures"]
    blocks = [table(headings, list(rows.values()))] if rows else []
    return "\n\n".join([*blocks, *(not_measured(part) for part in ("power", "power-cluster") if part not in parts)])


def instructions(parts: Parts) -> str:
    if "instructions" not in parts:
        return not_measured("instructions")
    rows = [[title, *(f"{counts[name]:,.0f}" for name in KEY_TARGETS)] for title, counts in counts_of(parts).items()]
    return table(["operation", *KEY_TARGETS], rows)


def headline(run: dict[str, str], parts: Parts) -> str:
    blocks = []
    if "day" in parts:
        blocks.append(f"![{PLOT_TEXT}](docs/{PLOT})")
        size = day_size(parts["day"]["result"]["size"])
        if parts["day"]["result"]["failure"]:
            size += "\n**This day ended early**, because an event failed."
        link = "[a provider's day](docs/performance.md#a-providers-day)"
        blocks.append(f"The plot shows {link}, with the cluster and all phones on one machine.\n{size}")
    peers = {"with MariaDB, synced to disk": comparison(parts, "one", "database"), "in memory": comparison(parts, "one", "one")}
    rows = []
    for name, peer in peers.items():
        if peer:
            cells = [number(peer.median_ratio(ROWS[row])) for row in ("lamps", "lamp", "key")]
            rows.append([name, *cells, span([peer.median_ratio(row) for row in compare.ROWS["saturated"]])])
    if rows:
        blocks.append(
            "The table gives one server's CPU time as a multiple of [Kamailio's](docs/performance.md#beside-kamailio).\n"
            f"Both check digests, and Vedette syncs each change to disk before it answers. Medians of {rounds_of(parts['one'])}:"
        )
        headings = ["beside Kamailio", "50 changes a second, each to 20 lamps", "200 a second, each to one lamp", "500 new keys a second"]
        blocks.append(table([*headings, "full load, by operation"], rows))
    is_busy = any(parts[part]["other_cores"] >= BUSY_CORES for part in ("day", "one") if part in parts)
    machine = "one machine, beside other work" if is_busy else "one machine"
    blocks.append(
        f"`scripts/load/figures.py` measured {run['version']}, built by `{run['built_by']}`, on {machine}:\n"
        f"{run['machine']}. [Performance](docs/performance.md) has the ranges, and the targets that are met and missed."
    )
    return "\n\n".join(blocks)


def comparison(parts: Parts, part: str, name: str) -> Comparison | None:
    """Returns a table of compare.py, if the part has measured it."""
    tables = parts[part]["result"]["tables"] if part in parts else {}
    sides = tables.get(compare.TABLES[name].title)
    return Comparison(*sides.values()) if sides else None


def side_title(kind: str, part: Any) -> str:
    titles = {
        "one": "one server",
        "one of OLD": f"one server of {part['old']}",
        "one of SHIPPED": "one server of a release",
        "Kamailio": "Kamailio in memory",
        "cluster": "the cluster",
        "cluster of OLD": f"the cluster of {part['old']}",
        "cluster of Kamailio": "Kamailio's cluster",
    }
    return titles.get(kind, kind)


def keys_of(part: Any) -> str:
    return f"{int(part['variables']['USERS']) * KEYS_OF_A_PHONE:,}"


def counts_of(parts: Parts) -> Any:
    """Returns the counts of the only binary by operation. The new key comes first."""
    [counts] = parts["instructions"]["result"].values()
    return counts


def not_measured(part: str) -> str:
    return f"This run has not measured the part `{part}`."


def table(headings: list[str], rows: list[list[str]]) -> str:
    lines = [f"| {' | '.join(cells)} |" for cells in (headings, *rows)]
    lines.insert(1, "|---" * len(headings) + "|")
    return "\n".join(lines)


def count(value: float) -> str:
    return f"{value:,.0f}"


def number(value: float) -> str:
    # A power return after which a lamp stays wrong has an infinite wait.
    if math.isinf(value):
        return "never"
    return f"{value:,.0f}" if value >= 10 or value == 0 else f"{value:.2f}"


def with_range(values: list[float], form: Callable[[float], str] = number) -> str:
    middle = form(median(values))
    extremes = span(values, form)
    return middle if extremes == middle else f"{middle} ({extremes})"


def span(values: list[float], form: Callable[[float], str] = number) -> str:
    lowest, highest = form(min(values)), form(max(values))
    return lowest if lowest == highest else f"{lowest} to {highest}"
