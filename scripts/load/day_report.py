"""The figures of a provider's day: from the lines of the generator and the usage of the processes to the rows with their targets."""

import bisect
import itertools
import math
from collections import Counter, defaultdict
from dataclasses import dataclass, field
from typing import Any

# How long the generator waits for a lamp. A lamp that has not followed by then counts with this wait.
PATIENCE_SECONDS = 32
# The losses that prove that the server lacks a subscription or a publication which it has acknowledged.
LOST_WRITES = ("refused_refresh_481", "lost_publications")
# Counts by the wait in milliseconds.
Waits = Counter[float]


@dataclass
class Phase:
    """The times are in seconds since 1970. An event lasts until `done`, and a pause follows until `end`."""

    name: str
    title: str
    begin: float
    done: float = 0
    end: float = 0
    note: str = ""


@dataclass
class Record:
    size: dict[str, Any]
    version: str
    # The cores and MiB of one process without customers, by role.
    idle: dict[str, dict[str, float]] = field(default_factory=dict)
    phases: list[Phase] = field(default_factory=list)
    # The seconds from each restart of a manager until it was ready.
    restarts: list[float] = field(default_factory=list)
    # Why the day has ended early.
    failure: str = ""
    # The lines of series.jsonl, by kind.
    lines: defaultdict[str, list[Any]] = field(default_factory=lambda: defaultdict(list))

    def last_seconds(self, count: int) -> str:
        seconds = self.lines["second"][-count:]
        waits = waits_of(seconds, "others")
        late = max(second["late_us"] for second in seconds) / 1000
        lamps = f"{waits.total():,} lamps, p99 {in_words(quantile(waits, 0.99), 'ms')}, at most {in_words(quantile(waits, 1), 'ms')}"
        return f"{lamps}; generator late by {late:.0f} ms; losses: {listed(losses_of(seconds, 'others')) or 'none'}"

    def between(self, kind: str, begin: float, end: float) -> list[Any]:
        return [line for line in self.lines[kind] if begin < line["time"] <= end]

    def around(self, kind: str, begin: float, end: float) -> list[Any]:
        """Returns the lines of a time with one more line at each end, so that a counter has a growth even in a short time."""
        lines = self.lines[kind]
        first, last = (bisect.bisect(lines, time, key=lambda line: line["time"]) for time in (begin, end))
        return lines[max(0, min(first - 1, len(lines) - 2)) : max(2, last + 1)]


def summarise(record: Record, smaller: Any) -> dict[str, Any]:
    """Returns the content of day.json. `smaller` is that of a smaller day, or None."""
    begin, end = record.phases[0].begin, record.phases[-1].end
    # The last phase also gets the requests that were in progress at its end.
    ends = [phase.begin for phase in record.phases[1:]] + [math.inf]
    phases = [figures_of(record, phase, until) for phase, until in zip(record.phases, ends, strict=True)]
    ready, setup, audit = record.lines["ready"][0], record.lines["setup"], record.lines["audit"]
    summary: dict[str, Any] = {
        "version": record.version,
        "failure": record.failure,
        "size": record.size | {"keys": ready["keys"], "subscriptions": ready["subscriptions"], "minutes": round((end - begin) / 60, 1)},
        "phases": phases,
        "cost": cost_of(record),
        "setup": {line["step"]: {"seconds": round(line["seconds"], 1), "losses": line["others"]["losses"]} for line in setup},
        "audit": {"requests": sum(line["requests"] for line in audit), "losses": dict(losses_of(audit, "others"))},
        "wrong_lamps": [example for line in record.lines["end"] for example in line["examples"]],
        "series": [point_of(second, begin) for second in record.between("second", begin, end)],
    }
    summary["rows"] = rows_of(record, summary, smaller)
    summary["is_met"] = not record.failure and all(row["is_met"] is not False for row in summary["rows"])
    return summary


def rows_of(record: Record, summary: dict[str, Any], smaller: Any) -> list[dict[str, Any]]:
    phases = summary["phases"]
    quiet = [phase for phase in phases if phase["name"] in ("quiet", "end")]
    events = [phase for phase in phases if phase not in quiet]
    power = [phase for phase in phases if phase["name"] == "power"]
    lines = record.lines["second"]
    all_losses = losses_of(lines, "others") + losses_of(lines, "apart") + losses_of(record.lines["audit"], "others")
    after_503 = sum(line[whose]["lost_publications_after_503"] for line in lines for whose in ("others", "apart"))
    after_503 += sum(line["others"]["lost_publications_after_503"] for line in record.lines["audit"])
    lost = sum(all_losses[name] for name in LOST_WRITES) - after_503
    wrong_lamps = next((line["wrong_lamps"] for line in record.lines["end"]), None)
    usages = (item for line in record.lines["usage"] for item in line["processes"].items())
    peak = max(usage["peak_mib"] for name, usage in usages if role_of(name) == "manager")

    def highest(figure: str, among: list[Any]) -> float | None:
        return max((phase[figure] for phase in among if phase[figure] is not None), default=None)

    def ratio(of_quiet: str, of_day: str) -> float | None:
        """Returns the worse of the quiet minutes and the whole day. Whole days are compared only if they have the same events."""
        if not smaller:
            return None
        is_same_day = [phase["name"] for phase in smaller["phases"]] == [phase["name"] for phase in phases]
        factor = summary["size"]["extensions"] / smaller["size"]["extensions"]
        names = [of_quiet, of_day] if is_same_day else [of_quiet]
        return float(round(max(summary["cost"][name] / smaller["cost"][name] / factor for name in names), 2))

    rows: list[tuple[str, str, float | None, float, str]] = [
        # Only the refreshes after the day prove that no write is lost.
        ("lost_writes", "acknowledged writes lost", lost if lost or record.lines["audit"] else None, 0, ""),
        ("doubtful_writes", "writes lost, or stored although they were answered 503", after_503, 0, ""),
        ("wrong_lamps", "lamps wrong at the end", wrong_lamps, 0, ""),
        ("refused", "requests of other customers refused, but for new keys while billing is down", sum(map(refusals_in, phases)), 0, ""),
        ("early_end", "days that ended early, because an event did not come to its end", int(bool(record.failure)), 0, ""),
        ("quiet_p99", "other customers' lamps, p99 in quiet minutes", highest("p99_ms", quiet), 50, "ms"),
        ("power_p99", "other customers' lamps, p99 during the power return", highest("p99_ms", power), 500, "ms"),
        ("longest_wait", "other customers' lamps, the longest wait in an event", highest("max_ms", events), 2000, "ms"),
        ("cpu_ratio", "CPU time for an extension, beside the smaller day", ratio("quiet_cores", "day_cores"), 1.1, ""),
        ("memory_ratio", "memory for an extension, beside the smaller day", ratio("quiet_mib", "peak_mib"), 1.1, ""),
        ("manager_peak", "a manager's memory at its peak", round(peak), 1229, "MiB"),
        ("restart", "a manager's restart until it serves", round(max(record.restarts), 1) if record.restarts else None, 15, "s"),
    ]
    return [
        {"name": name, "what": what, "value": value, "target": target, "unit": unit, "is_met": None if value is None else value <= target}
        for name, what, value, target, unit in rows
    ]


def refusals_in(phase: dict[str, Any]) -> int:
    """Counts refusals, requests without a response, and subscriptions that the server has ended."""
    names = [name for name in phase["refused"] if name.startswith(("refused_", "timeout_", "terminated_"))]
    allowed = "refused_subscribe_503" if phase["name"] == "billing" else None
    return sum(phase["refused"][name] for name in names if name != allowed)


def figures_of(record: Record, phase: Phase, until: float) -> dict[str, Any]:
    """The p99 and the cores are those of the event, so that its pause does not dilute them. The other figures include the pause."""
    zero, seconds = record.phases[0].begin, record.between("second", phase.begin, until)
    # A wait belongs to the phase in which it began.
    later = record.between("second", phase.begin, until + 2 * PATIENCE_SECONDS + 1)
    waits, event_waits = (waits_of(later, "others", phase.begin, end) for end in (until, phase.done))
    usages = record.around("usage", phase.begin, phase.done)
    length = usages[-1]["time"] - usages[0]["time"]
    cores = sum(cpu_by_role(usages, "processes").values()) / length
    tools = sum(cpu_by_role(usages, "tools").values()) / length
    generator = record.around("second", phase.begin, phase.done)
    generator_cores = growth(generator, "generator_cpu_s") / growth(generator, "time")
    machine = [line["machine"] for line in usages]
    all_cores = (growth(machine, "cpu_s") + growth(machine, "steal_s")) / length
    return {
        "name": phase.name,
        "title": phase.title,
        "from_s": round(phase.begin - zero, 1),
        "to_s": round(phase.done - zero, 1),
        "lamps": waits.total(),
        "p50_ms": quantile(event_waits, 0.5),
        "p99_ms": quantile(event_waits, 0.99),
        "max_ms": quantile(waits, 1),
        "new_key_max_ms": max((second["others"]["slowest_response_us"].get("subscribe", 0) / 1000 for second in seconds), default=0),
        "refused": dict(losses_of(seconds, "others")),
        "own_refused": dict(losses_of(seconds, "apart")),
        "cores": round(cores, 3),
        "generator_cores": round(generator_cores, 3),
        "generator_late_max_ms": max((second["late_us"] / 1000 for second in seconds), default=0),
        # Other programs and other virtual machines.
        "others_cores": round(max(0, all_cores - cores - tools - generator_cores), 2),
        "udp_drops": growth(machine, "udp_drops"),
        "note": phase.note,
    }


def cost_of(record: Record) -> dict[str, Any]:
    """Returns the cores and the memory of all processes of Vedette, less those of as many idle processes."""

    def idle(line: Any, figure: str) -> float:
        return sum(record.idle[role_of(name)][figure] for name in line["processes"])

    def cores(lines: list[Any]) -> float:
        used = sum(cpu_by_role(lines, "processes").values()) / growth(lines, "time")
        return round(used - sum(idle(line, "cores") for line in lines) / len(lines), 4)

    def mib(line: Any) -> float:
        return float(round(sum(usage["mib"] for usage in line["processes"].values()) - idle(line, "mib")))

    first = record.phases[0]
    quiet, day = (record.around("usage", first.begin, end) for end in (first.done, record.phases[-1].end))
    return {
        "quiet_cores": cores(quiet),
        "day_cores": cores(day),
        "quiet_mib": mib(quiet[-1]),
        "peak_mib": max(map(mib, day)),
        "quiet_cores_by_role": {role: round(cpu / growth(quiet, "time"), 3) for role, cpu in cpu_by_role(quiet, "processes").items()},
        "quiet_mib_by_process": {name: round(usage["mib"]) for name, usage in quiet[-1]["processes"].items()},
        "idle": record.idle,
    }


def point_of(second: Any, zero: float) -> dict[str, float | None]:
    """Returns the waits of the lamps that have followed in one second."""
    others, own = waits_of([second], "others"), waits_of([second], "apart")
    point = {"s": round(second["time"] - zero, 1), "p99_ms": quantile(others, 0.99), "max_ms": quantile(others, 1)}
    return point | {"own_p99_ms": quantile(own, 0.99), "generator_late_ms": second["late_us"] / 1000}


def cpu_by_role(lines: list[Any], key: str) -> dict[str, float]:
    """Returns the CPU seconds between the first and the last line. A process that has started meanwhile counts from its start."""
    seconds: defaultdict[str, float] = defaultdict(float)
    for before, after in itertools.pairwise(line[key] for line in lines):
        for name, usage in after.items():
            is_same = name in before and before[name]["pid"] == usage["pid"]
            seconds[role_of(name)] += usage["cpu_s"] - (before[name]["cpu_s"] if is_same else 0)
    return seconds


def waits_of(seconds: list[Any], whose: str, begin: float = 0, end: float = math.inf) -> Waits:
    """Returns the waits of the lamps whose change was due between two times. A line is printed up to a second after its lamps."""
    waits: Waits = Counter()
    for second in seconds:
        missed = second[whose]["losses"].get("missed_notifies", 0)
        for micros, count in [*second[whose]["lamps_us"], (PATIENCE_SECONDS * 1_000_000, missed)]:
            if count and begin < second["time"] - micros / 1e6 <= end:
                waits[micros / 1000] += count
    return waits


def quantile(waits: Waits, share: float) -> float | None:
    rank = math.ceil(share * waits.total())
    for wait in sorted(waits):
        rank -= waits[wait]
        if rank <= 0:
            return wait
    return None


def losses_of(lines: list[Any], whose: str) -> Counter[str]:
    return sum((Counter(line[whose]["losses"]) for line in lines), Counter[str]())


def growth(lines: list[Any], counter: str) -> Any:
    return lines[-1][counter] - lines[0][counter]


def role_of(process: str) -> str:
    return process.partition("-")[0]


def as_text(summary: dict[str, Any]) -> str:
    """Returns Markdown, with the missed targets first."""
    size, cost = summary["size"], summary["cost"]
    lines = [
        f"{summary['version']}: {size['customers']:,} customers, {size['extensions']:,} extensions, {size['keys']:,} keys in "
        f"{size['subscriptions']:,} subscriptions, {size['calls_per_hour']:g} calls an extension and hour, {size['minutes']} minutes.",
        *([f"The day has ended early: {summary['failure']}."] if summary["failure"] else []),
        "",
        "| figure | measured | target | |\n|---|---|---|---|",
    ]
    for row in sorted(summary["rows"], key=lambda row: row["is_met"] is not False):
        verdict = {True: "met", False: "MISSED", None: "not measured"}[row["is_met"]]
        lines.append(f"| {row['what']} | {in_words(row['value'], row['unit'])} | {in_words(row['target'], row['unit'])} | {verdict} |")

    columns = ["phase", "seconds", "other customers' lamps", "p99", "longest", "their slowest new key", "their losses"]
    columns += ["cores: Vedette, generator, other programs", "generator late by", "the event"]
    lines += ["", f"| {' | '.join(columns)} |", "|---" * len(columns) + "|"]
    for phase in summary["phases"]:
        own = listed(phase["own_refused"])
        cells = [phase["title"], f"{phase['to_s'] - phase['from_s']:.0f}", f"{phase['lamps']:,}"]
        cells += [in_words(phase[figure], "ms") for figure in ("p99_ms", "max_ms", "new_key_max_ms")]
        cells += [listed(phase["refused"]), ", ".join(f"{phase[figure]:.2f}" for figure in ("cores", "generator_cores", "others_cores"))]
        cells += [in_words(phase["generator_late_max_ms"], "ms"), phase["note"] + (f"; its own losses: {own}" if own else "")]
        lines.append(f"| {' | '.join(cells)} |")

    setup = sum((Counter(step["losses"]) for step in summary["setup"].values()), Counter[str]())
    lines += [
        "",
        f"Above their idle cost, all processes use {cost['quiet_cores']:.2f} cores and {cost['quiet_mib']:,.0f} MiB in the quiet minutes.",
        f"In the whole day they use {cost['day_cores']:.2f} cores, and at most {cost['peak_mib']:,.0f} MiB.",
        f"Losses of the preparation: {listed(setup) or 'none'}.",
        f"Losses of the {summary['audit']['requests']:,} refreshes after the day: {listed(summary['audit']['losses']) or 'none'}.",
        *(f"At the end {lamp}." for lamp in summary["wrong_lamps"][:5]),
    ]
    return "\n".join(lines) + "\n"


def in_words(value: float | None, unit: str) -> str:
    if value is None:
        return "-"
    return f"{value:,.0f} {unit}".strip() if value >= 100 else f"{value:.3g} {unit}".strip()


def listed(losses: dict[str, int]) -> str:
    return ", ".join(f"{count:,} {name}" for name, count in losses.items())
