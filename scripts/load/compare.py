"""Measures Vedette and another server of the same shape in turns, and prints their cost per operation. Run it by compare.sh."""

import json
import os
import platform
import signal
import subprocess
import sys
import tempfile
import time
from collections import Counter, defaultdict
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass, field
from pathlib import Path
from statistics import median

import kernel_counters
from compared_servers import GENERATOR_CORE, PASSWORD, SERVER_CORE, Failure, Lab, Server

AT_ONCE = os.environ.get("AT_ONCE") == "1"
# The time after a start in which an idle cluster still elects and moves leaders.
SETTLE_SECONDS = 10
TITLES = {
    "one": "One manager beside one Kamailio",
    "cluster": "The cluster beside a Kamailio dispatcher with three DMQ nodes",
    "old": "The cluster beside that of OLD",
    "unpinned": "The cluster beside that of OLD, on all cores",
    "idle": "A manager of an idle cluster beside that of OLD, on all cores",
    "office": "The office day beside that of OLD, on all cores",
}
BESIDE_KAMAILIO = {"one", "cluster"}
# The name of each figure in the JSON file, and its heading.
FIGURES = {
    "microseconds": "CPU us per operation",
    "wakeups": "wake-ups per operation",
    "system_calls": "system calls per operation",
    "core_percent": "CPU, % of a core",
    "wakeups_per_s": "wake-ups per second",
    "system_calls_per_s": "system calls per second",
    "lamp_p99_ms": "lamp p99, ms",
    "memory_mib": "memory, MiB",
    "all_lamps_right_s": "until every lamp is right, s",
    "publish_to_last_notify_p50_ms": "until the last lamp, ms",
}


@dataclass(frozen=True)
class Row:
    """A load. The generator's figures are named after `operation`, and those of its last phase begin with `phase`."""

    name: str
    title: str
    operation: str
    arguments: str
    phase: str = ""


ROWS = {
    # The pace of 10,000 office users: one request at a time, so no two share a wake-up, a log entry or a sync.
    "paced": [
        Row("lamps", "paced NOTIFY, 50 changes/s to 20 lamps", "notify", "fanout -p 200 -F 20 --rate 50 -d {seconds} --sockets 64"),
        Row("lamp", "paced change, 200/s to one lamp", "publish", "fanout -p 1000 -F 1 --rate 200 -d {seconds} --sockets 64"),
    ],
    "saturated": [
        Row("notify100", "NOTIFY, 100 watchers each", "notify", "fanout -p 20 -F 100 -c 4 -d {seconds} --sockets 64"),
        Row("notify10", "NOTIFY, 10 watchers each", "notify", "fanout -p 100 -F 10 -c 8 -d {seconds} --sockets 64"),
        Row("subscribe", "SUBSCRIBE and first NOTIFY", "subscribe", "subscribe -s 4000 -p 1000 -n 32 --sockets 64"),
        Row("refresh", "refresh and NOTIFY", "refresh", "subscribe -s 4000 -p 1000 -n 32 --sockets 64 --refresh", "refresh."),
        Row("publish64", "PUBLISH, 64 outstanding", "publish", "publish -p 1000 -c 64 -d {seconds}"),
        Row("publish16", "PUBLISH, 16 outstanding", "publish", "publish -p 1000 -c 16 -d {seconds}"),
        Row("change", "PUBLISH and its one NOTIFY", "publish", "fanout -p 1000 -F 1 -c 16 -d {seconds} --sockets 64"),
    ],
}


@dataclass(frozen=True)
class Burst:
    """A load whose result is the time in the generator's `figure`. With `has_digest` each of the users has an account."""

    name: str
    title: str
    figure: str
    arguments: str
    has_digest: bool = False


BURSTS = [
    Burst("power", "the power returns, 20 keys a phone", "all_lamps_right_s", "power --phones {users} --prefix o --patience 32", True),
    Burst("crowd", "one user with 2,000 watchers", "publish_to_last_notify_p50_ms", "fanout -p 1 -F 2000 --rate 1 -d 3 --sockets 2000"),
]


@dataclass(frozen=True)
class Plan:
    """What the environment asks for. `rows` has a list for each pace."""

    rows: list[list[Row]]
    bursts: list[Burst]
    rounds: int
    seconds: float
    counts: bool
    office_seconds: float
    users: int


@dataclass
class Side:
    """The results of one server in one table: the value of each round by figure and row, and the losses by row."""

    name: str
    figures: dict[str, dict[str, list[float]]] = field(default_factory=dict)
    losses: defaultdict[str, Counter[str]] = field(default_factory=lambda: defaultdict(Counter))

    def measure(self, lab: Lab, server: Server, row: Row, seconds: float) -> None:
        cost = f"{row.phase}cpu_s_per_1000_{row.operation}"
        figures = self.generate(lab.generator(server, row.arguments.format(seconds=seconds)), row.title, cost)
        self.add("microseconds", row.title, figures[cost] * 1000)

    def count(self, lab: Lab, server: Server, row: Row, seconds: float) -> None:
        file = lab.folder / "counts"
        command = kernel_counters.counting(lab.generator(server, row.arguments.format(seconds=seconds)), server.pids, file)
        operations = f"{row.phase}{row.operation}_per_s"
        figures = self.generate(command, row.title, operations)
        for event, rate in kernel_counters.rates(file, figures[f"{row.phase}seconds"]).items():
            self.add(event, row.title, rate / figures[operations])

    def generate(self, command: list[str], title: str, needed: str) -> dict[str, float]:
        """Runs the generator, adds its losses, and returns its figures, which include `needed`."""
        result = subprocess.run(command, capture_output=True, text=True, check=False)
        # Status 1: there are figures, and they include losses.
        if result.returncode not in (0, 1) or not result.stdout:
            raise Failure(f"{self.name}, {title}: {result.stderr.strip()}")
        report = json.loads(result.stdout)
        self.losses[title].update(report["losses"])
        figures: dict[str, float] = report["figures"]
        if not figures.get(needed):
            raise Failure(f"{self.name}, {title}: no operation was completed: {report['losses']}")
        return figures

    def add(self, figure: str, title: str, value: float) -> None:
        self.figures.setdefault(figure, {}).setdefault(title, []).append(value)


def main(tables: list[str]) -> None:
    plan = read_plan()
    if not {SERVER_CORE, GENERATOR_CORE} <= os.sched_getaffinity(0):
        raise Failure(f"the cores {SERVER_CORE} and {GENERATOR_CORE} are not both available; run it on a machine with two cores")
    heading = describe(tables)
    print(*heading, f"medians of {plan.rounds} rounds of {plan.seconds:g} s", sep="\n")
    results = {}
    for table in tables:
        sides = [Side("Vedette"), Side("Kamailio" if table in BESIDE_KAMAILIO else "OLD")]
        if table == "office":
            measure_office(sides, plan)
        elif table == "idle":
            for groups in (1, 32):
                measure_idle(sides, groups, plan)
        else:
            # New servers for each pace: a paced row would pay for the timers of all that a saturated row has left.
            for rows in plan.rows:
                measure_rows(sides, table, rows, plan)
            for burst in plan.bursts:
                measure_burst(sides, table, burst, plan)
        print_table(TITLES[table], *sides)
        results[TITLES[table]] = {side.name: {**side.figures, "losses": side.losses} for side in sides}
        if file := os.environ.get("JSON"):
            Path(file).write_text(json.dumps({"setup": heading, "tables": results}, indent=2) + "\n")


def measure_rows(sides: list[Side], table: str, rows: list[Row], plan: Plan) -> None:
    with ExitStack() as cleanup:
        lab = Lab(cleanup, is_pinned=table != "unpinned")
        servers = {side.name: start(lab, table, side) for side in sides}
        for order in turns(sides, table, plan):
            for row in rows:
                with ThreadPoolExecutor(len(sides) if AT_ONCE else 1) as pool:
                    for run in [pool.submit(side.measure, lab, servers[side.name], row, plan.seconds) for side in order]:
                        run.result()
        # Counting slows each system call, so it has a round of its own.
        if plan.counts:
            progress(f"{table}: counting")
            for row in rows:
                for side in sides:
                    side.count(lab, servers[side.name], row, plan.seconds)


def measure_burst(sides: list[Side], table: str, burst: Burst, plan: Plan) -> None:
    """Starts a server for each measurement, because the timers that a burst leaves would delay the next burst."""
    for order in turns(sides, f"{table}, {burst.name}", plan):
        for side in order:
            with ExitStack() as cleanup:
                lab = Lab(cleanup, is_pinned=table != "unpinned")
                if burst.has_digest:
                    lab.require_digests([f"op{number}" for number in range(plan.users)])
                command = lab.generator(start(lab, table, side), burst.arguments.format(users=plan.users))
                figures = side.generate(command, burst.title, "seconds")
            # The figure is missing if a lamp stays wrong.
            side.add(burst.figure, burst.title, figures.get(burst.figure, float("inf")))


def start(lab: Lab, table: str, side: Side) -> Server:
    if side.name == "Kamailio":
        return lab.kamailio(lab.free_port()) if table == "one" else lab.kamailio_cluster()
    return lab.one_vedette(binary(side)) if table == "one" else lab.vedette_cluster(binary(side))


def measure_idle(sides: list[Side], groups: int, plan: Plan) -> None:
    """Adds the mean cost of the three managers."""
    title = f"idle, manager.groups = {groups}"
    with ExitStack() as cleanup:
        lab = Lab(cleanup, is_pinned=False)
        variables = {"VEDETTE_MANAGER__GROUPS": str(groups)}
        managers = {side.name: lab.pids_of(lab.vedette_cluster(binary(side), variables).port, "manager-*") for side in sides}
        time.sleep(SETTLE_SECONDS)
        for order in turns(sides, title, plan):
            for side in order:
                pids = managers[side.name]
                before = kernel_counters.cpu_seconds(pids)
                time.sleep(plan.seconds)
                spent = kernel_counters.cpu_seconds(pids) - before
                side.add("core_percent", title, 100 * spent / plan.seconds / len(pids))
        if plan.counts:
            file = lab.folder / "counts"
            for side in sides:
                pids = managers[side.name]
                subprocess.run(kernel_counters.counting(["sleep", str(plan.seconds)], pids, file), check=True)
                for event, rate in kernel_counters.rates(file, plan.seconds).items():
                    side.add(f"{event}_per_s", title, rate / len(pids))


def measure_office(sides: list[Side], plan: Plan) -> None:
    """Starts a cluster for each measurement, because a second day would find the subscriptions of the first."""
    title = f"{plan.users} users, {plan.office_seconds:g} s"
    for order in turns(sides, "office", plan):
        for side in order:
            with ExitStack() as cleanup:
                lab = Lab(cleanup, is_pinned=False)
                office = f"office --users {plan.users} --upstream 127.0.0.1:{lab.free_port()} --prefix o --password {PASSWORD}"
                server = lab.office_cluster(binary(side), office)
                figures = side.generate(lab.generator(server, f"{office} -d {plan.office_seconds}"), title, "lamp_p99_ms")
                for row, pattern in (("the largest manager", "manager-*"), ("the dispatcher", "dispatcher*")):
                    side.add("memory_mib", row, max(map(kernel_counters.memory_mib, lab.pids_of(server.port, pattern))))
            side.add("core_percent", title, 100 * figures["server_cores"])
            side.add("lamp_p99_ms", title, figures["lamp_p99_ms"])


def turns(sides: list[Side], title: str, plan: Plan) -> Iterator[list[Side]]:
    """Yields the sides for each round. The second side may pay for work that the first has left, so the order alternates."""
    for number in range(plan.rounds):
        progress(f"{title}: round {number + 1} of {plan.rounds}")
        yield sides[::-1] if number % 2 else sides


def binary(side: Side) -> str:
    return os.environ["OLD" if side.name == "OLD" else "BIN"]


def print_table(title: str, ours: Side, theirs: Side) -> None:
    print(f"\n{title}")
    for figure, rows in ours.figures.items():
        print(f"{FIGURES[figure]:42}{ours.name:>10}{theirs.name:>10}{'ratio':>8}{'single rounds':>16}")
        decimals = 0 if figure == "microseconds" else 2
        for row, costs in rows.items():
            others = theirs.figures[figure][row]
            ratios = [cost / other if other else float("inf") for cost, other in zip(costs, others, strict=True)]
            spread = f"{min(ratios):.2f} - {max(ratios):.2f}" if len(ratios) > 1 else "-"
            print(f"  {row:40}{median(costs):10.{decimals}f}{median(others):10.{decimals}f}{median(ratios):8.2f}{spread:>16}")
    for side in (ours, theirs):
        losses = {row: ", ".join(f"{name} {count}" for name, count in counts.items()) for row, counts in side.losses.items() if counts}
        lines = "".join(f"\n  {row}: {text}" for row, text in losses.items())
        print(f"lost or refused by {side.name}:{lines or ' nothing'}", flush=True)


def describe(tables: list[str]) -> list[str]:
    """Returns lines that name the builds and the machine."""
    programs = {name: os.environ[name] for name in ("BIN", "OLD", "PRESLOAD") if os.environ.get(name)}
    lines = [f"{name}: {first_line([file, '--version'])} ({file})" for name, file in programs.items()]
    cpuinfo = Path("/proc/cpuinfo").read_text().splitlines()
    processor = next((line.split(":")[1].strip() for line in cpuinfo if line.startswith("model name")), platform.machine())
    machine = f"machine: {processor}, {os.cpu_count()} cores, Linux {platform.release()}, one fdatasync {sync_time() * 1000:.2f} ms"
    kamailio = [] if BESIDE_KAMAILIO.isdisjoint(tables) else [first_line(["kamailio", "-v"]).removeprefix("version: ")]
    return [*lines, *kamailio, machine]


def sync_time() -> float:
    """Returns the median time in seconds to sync a small write."""
    times = []
    with tempfile.NamedTemporaryFile(buffering=0) as file:
        for _ in range(200):
            file.write(bytes(4096))
            begun = time.perf_counter()
            os.fdatasync(file)
            times.append(time.perf_counter() - begun)
    return median(times)


def first_line(command: list[str]) -> str:
    return subprocess.run(command, capture_output=True, text=True, check=False).stdout.partition("\n")[0].strip()


def read_plan() -> Plan:
    names = set((os.environ.get("ROWS") or "paced,saturated").split(","))
    known = {*ROWS, "bursts", *(row.name for rows in ROWS.values() for row in rows), *(burst.name for burst in BURSTS)}
    if unknown := names - known:
        print(f"compare.sh: {min(unknown)!r} in ROWS is not a row; see --help", file=sys.stderr)
        sys.exit(2)
    chosen = [[row for row in rows if names & {pace, row.name}] for pace, rows in ROWS.items()]
    counts = os.environ.get("COUNT") != "0"
    if counts and not kernel_counters.can_count():
        progress("wake-ups and system calls are not counted: perf is missing or may not read tracepoints; see --help")
        counts = False
    return Plan(
        rows=[rows for rows in chosen if rows],
        bursts=[burst for burst in BURSTS if names & {"bursts", burst.name}],
        rounds=max(1, int(setting("REPEAT", "3"))),
        seconds=setting("SECONDS_EACH", "3"),
        counts=counts,
        office_seconds=setting("SECONDS_EACH", "60"),
        users=int(setting("USERS", "10000")),
    )


def setting(name: str, default: str) -> float:
    text = os.environ.get(name) or default
    if not text.replace(".", "", 1).isdecimal() or float(text) == 0:
        print(f"compare.sh: {name}={text} is not a positive number; see --help", file=sys.stderr)
        sys.exit(2)
    return float(text)


def progress(text: str) -> None:
    print(text, file=sys.stderr, flush=True)


if __name__ == "__main__":
    # As exceptions, so that the servers are stopped.
    for ending in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(ending, lambda number, _: sys.exit(128 + number))
    try:
        main(sys.argv[1:])
    except Failure as failure:
        sys.exit(f"compare.sh: {failure}")
