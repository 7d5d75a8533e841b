"""Measures Vedette and other servers of the same shape in turns, and prints their cost per operation. Run it by compare.sh."""

import json
import os
import platform
import signal
import subprocess
import sys
import tempfile
import time
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass, field
from pathlib import Path
from statistics import median

import kernel_counters
from compared_servers import GENERATOR_CORE, KAMAILIO_ALLOCATOR, PASSWORD, SERVER_CORE, Failure, Lab, Server, users_of

AT_ONCE = os.environ.get("AT_ONCE") == "1"
ENDING_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
# The time after a start in which an idle cluster still elects and moves leaders.
SETTLE_SECONDS = 10
# The name of each server in the tables, and how it starts.
SERVERS: dict[str, tuple[str, Callable[[Lab], Server]]] = {
    "one": ("Vedette", lambda lab: lab.one_vedette(os.environ["BIN"])),
    "one of OLD": ("OLD", lambda lab: lab.one_vedette(os.environ["OLD"])),
    "one of SHIPPED": ("SHIPPED", lambda lab: lab.one_vedette(os.environ["SHIPPED"])),
    "Kamailio": ("Kamailio", lambda lab: lab.kamailio(lab.free_port())),
    "Kamailio with MariaDB": ("Kamailio", Lab.kamailio_with_database),
    "cluster": ("Vedette", lambda lab: lab.vedette_cluster(os.environ["BIN"])),
    "cluster of OLD": ("OLD", lambda lab: lab.vedette_cluster(os.environ["OLD"])),
    "cluster of Kamailio": ("Kamailio", Lab.kamailio_cluster),
}


@dataclass(frozen=True)
class Table:
    """Two of the SERVERS beside each other. The tables of one `group` share their rounds, so each of their servers is measured once."""

    title: str
    group: str
    ours: str
    theirs: str


TABLES = {
    "one": Table("One manager beside one Kamailio", "one", "one", "Kamailio"),
    "database": Table("One manager beside one Kamailio with MariaDB", "one", "one", "Kamailio with MariaDB"),
    "old-one": Table("One manager beside one of OLD", "one", "one", "one of OLD"),
    "shipped": Table("One manager of SHIPPED beside one Kamailio", "one", "one of SHIPPED", "Kamailio"),
    "cluster": Table("The cluster beside a Kamailio dispatcher with three DMQ nodes", "cluster", "cluster", "cluster of Kamailio"),
    "old": Table("The cluster beside that of OLD", "cluster", "cluster", "cluster of OLD"),
    "unpinned": Table("The cluster beside that of OLD, on all cores", "unpinned", "cluster", "cluster of OLD"),
    "idle": Table("A manager of an idle cluster beside that of OLD, on all cores", "idle", "cluster", "cluster of OLD"),
    "office": Table("The office day beside that of OLD, on all cores", "office", "cluster", "cluster of OLD"),
}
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
    "cpu_s": "CPU time, s",
    "lost_or_refused": "failures",
    "publish_to_last_notify_p50_ms": "until the last lamp, ms",
}


@dataclass(frozen=True)
class Row:
    """A load. The generator's figures are named after `operation`, and those of its last phase begin with `phase`.

    `users` are the numbers of presentities and watchers that the arguments need.
    """

    name: str
    title: str
    operation: str
    users: tuple[int, int]
    arguments: str
    phase: str = ""

    def prefix(self, round_number: int) -> str:
        """Returns the prefix of users who are new to the server, so that a round finds neither state nor cached answers."""
        return f"{self.name}.{round_number}"


# In the mode `power` each request is challenged first. In the other modes the phones reuse a nonce, so each digest is only checked.
ROWS = {
    # The pace of 10,000 office users: one request at a time, so no two share a wake-up, a log entry or a sync.
    "paced": [
        Row("lamps", "paced NOTIFY, 50 changes/s to 20 lamps", "notify", (200, 4000), "fanout -p 200 -F 20 --rate 50 -d {seconds}"),
        Row("lamp", "paced change, 200/s to one lamp", "publish", (1000, 1000), "fanout -p 1000 -F 1 --rate 200 -d {seconds}"),
        Row("key", "paced new key, 500/s", "subscribe", (25, 0), "power --phones 25 --within 1 --patience 32"),
    ],
    "saturated": [
        Row("keys", "new key, 4,000 within a second", "subscribe", (200, 0), "power --phones 200 --within 1 --patience 32"),
        Row("notify100", "NOTIFY, 100 watchers each", "notify", (20, 2000), "fanout -p 20 -F 100 -c 4 -d {seconds}"),
        Row("notify10", "NOTIFY, 10 watchers each", "notify", (100, 1000), "fanout -p 100 -F 10 -c 8 -d {seconds}"),
        Row("subscribe", "SUBSCRIBE and first NOTIFY", "subscribe", (1000, 4000), "subscribe -s 4000 -p 1000 -n 32"),
        Row("refresh", "refresh and NOTIFY", "refresh", (1000, 4000), "subscribe -s 4000 -p 1000 -n 32 --refresh", "refresh."),
        Row("publish64", "PUBLISH, 64 outstanding", "publish", (1000, 0), "publish -p 1000 -c 64 -d {seconds}"),
        Row("publish16", "PUBLISH, 16 outstanding", "publish", (1000, 0), "publish -p 1000 -c 16 -d {seconds}"),
        Row("change", "PUBLISH and its one NOTIFY", "publish", (1000, 1000), "fanout -p 1000 -F 1 -c 16 -d {seconds}"),
    ],
}
# Watchers use this many sockets. With one socket a server could send all NOTIFYs in one datagram train, which real phones do not allow.
WATCHER_SOCKETS = 64


@dataclass(frozen=True)
class Burst:
    """A load whose result is the time in the generator's `figure`."""

    name: str
    title: str
    figure: str
    arguments: str


POWER = Burst("power", "the power returns, 20 keys a phone", "all_lamps_right_s", "power --phones {users} --patience 32")
CROWD = Burst("crowd", "one user with 2,000 watchers", "publish_to_last_notify_p50_ms", "fanout -p 1 -F 2000 --rate 1 -d 3 --sockets 2000")
BURSTS = [POWER, CROWD]


@dataclass(frozen=True)
class Plan:
    """What the environment asks for. `rows` has a list for each pace."""

    rows: list[list[Row]]
    bursts: list[Burst]
    rounds: int
    seconds: float
    counts: bool
    has_digests: bool
    office_seconds: float
    users: int


@dataclass
class Side:
    """The results of one of the SERVERS: the value of each round by figure and row, and the losses by row."""

    kind: str
    figures: dict[str, dict[str, list[float]]] = field(default_factory=dict)
    losses: defaultdict[str, Counter[str]] = field(default_factory=lambda: defaultdict(Counter))
    # A side that falls behind also pays for the retransmissions, so its figure is not the cost of the operation alone.
    retransmitted: Counter[str] = field(default_factory=Counter)

    @property
    def name(self) -> str:
        return SERVERS[self.kind][0]

    def start(self, lab: Lab) -> Server:
        server = SERVERS[self.kind][1](lab)
        lab.check_digests(self.kind, server)
        return server

    def measure(self, command: list[str], row: Row) -> None:
        cost = f"{row.phase}cpu_s_per_1000_{row.operation}"
        figures = self.generate(command, row.title, cost)
        self.add("microseconds", row.title, figures[cost] * 1000)
        if count := figures.get(f"{row.phase}retransmitted_requests"):
            self.retransmitted[row.title] += int(count)

    def count(self, command: list[str], row: Row, server: Server, file: Path) -> None:
        operations = f"{row.phase}{row.operation}_per_s"
        figures = self.generate(kernel_counters.counting(command, server.pids, file), row.title, operations)
        for event, rate in kernel_counters.rates(file, figures[f"{row.phase}seconds"]).items():
            self.add(event, row.title, rate / figures[operations])

    def generate(self, command: list[str], title: str, needed: str) -> dict[str, float]:
        """Runs the generator, adds its losses, and returns its figures, which include `needed` and the sum of the losses."""
        result = subprocess.run(command, capture_output=True, text=True, check=False)
        # Status 1: there are figures, and they include losses.
        if result.returncode not in (0, 1) or not result.stdout:
            raise Failure(f"{self.kind}, {title}: {result.stderr.strip()}")
        report = json.loads(result.stdout)
        self.losses[title].update(report["losses"])
        figures: dict[str, float] = report["figures"]
        if not figures.get(needed):
            raise Failure(f"{self.kind}, {title}: no operation was completed: {report['losses']}")
        return figures | {"lost_or_refused": sum(report["losses"].values())}

    def results(self) -> dict[str, object]:
        return {**self.figures, "losses": self.losses, "retransmitted": self.retransmitted}

    def add(self, figure: str, title: str, value: float) -> None:
        self.figures.setdefault(figure, {}).setdefault(title, []).append(value)


def main(names: list[str]) -> None:
    plan = read_plan()
    if not {SERVER_CORE, GENERATOR_CORE} <= os.sched_getaffinity(0):
        raise Failure(f"the cores {SERVER_CORE} and {GENERATOR_CORE} are not both available; run it on a machine with two cores")
    groups = defaultdict(list)
    for name in dict.fromkeys(names):
        groups[TABLES[name].group].append(TABLES[name])
    heading = describe([TABLES[name] for name in names])
    digests = "with digests" if plan.has_digests else "without digests, except for the power return and the office day"
    print(*heading, f"medians of {plan.rounds} rounds of {plan.seconds:g} s, {digests}", sep="\n")

    results = {}
    for group, tables in groups.items():
        sides = {kind: Side(kind) for table in tables for kind in (table.ours, table.theirs)}
        measure_group(list(sides.values()), group, plan)
        for table in tables:
            pair = sides[table.ours], sides[table.theirs]
            print_table(table.title, *pair)
            results[table.title] = {side.name: side.results() for side in pair}
        if file := os.environ.get("JSON"):
            Path(file).write_text(json.dumps({"setup": heading, "digests": plan.has_digests, "tables": results}, indent=2) + "\n")


def measure_group(sides: list[Side], group: str, plan: Plan) -> None:
    if group == "office":
        measure_office(sides, plan)
    elif group == "idle":
        for groups in (1, 32):
            measure_idle(sides, groups, plan)
    else:
        measure_paces(sides, group, plan)
        for burst in plan.bursts:
            measure_burst(sides, group, burst, plan)


def measure_paces(sides: list[Side], group: str, plan: Plan) -> None:
    """Starts servers for each pace, because a paced row would pay for the timers of all that a saturated row has left.

    All servers start before the first round, so that their first minutes pass together.
    """
    with ExitStack() as cleanup:
        paces = []
        for rows in plan.rows:
            lab = Lab(cleanup.enter_context(ExitStack()), is_pinned=group != "unpinned")
            if plan.has_digests:
                # One more round counts.
                rounds = range(plan.rounds + plan.counts)
                lab.require_digests(user for row in rows for number in rounds for user in users_of(row.prefix(number), *row.users))
            paces.append((rows, lab, {side.kind: side.start(lab) for side in sides}))
        for rows, lab, servers in paces:
            settle(list(servers.values()))
            measure_rows(sides, group, rows, lab, servers, plan)
            lab.cleanup.close()


def measure_rows(sides: list[Side], group: str, rows: list[Row], lab: Lab, servers: dict[str, Server], plan: Plan) -> None:
    for number, order in enumerate(turns(sides, group, plan)):
        for row in rows:
            commands = [load_of(row, number, lab, servers[side.kind], plan) for side in order]
            with ThreadPoolExecutor(len(sides) if AT_ONCE else 1) as pool:
                for run in [pool.submit(side.measure, command, row) for side, command in zip(order, commands, strict=True)]:
                    run.result()
    # Counting slows each system call, so it has a round of its own.
    if plan.counts:
        progress(f"{group}: counting")
        for row in rows:
            for side in sides:
                server = servers[side.kind]
                side.count(load_of(row, plan.rounds, lab, server, plan), row, server, lab.folder / "counts")


def load_of(row: Row, round_number: int, lab: Lab, server: Server, plan: Plan) -> list[str]:
    """Returns the generator's command for a row."""
    arguments = row.arguments.format(seconds=plan.seconds)
    _, watchers = row.users
    if watchers:
        arguments += f" --sockets {WATCHER_SOCKETS}"
    return lab.generator(server, arguments, row.prefix(round_number))


def measure_burst(sides: list[Side], group: str, burst: Burst, plan: Plan) -> None:
    """Starts servers for each round, because the timers that a burst leaves would delay the next burst."""
    users = users_of("o", plan.users, 0) if burst is POWER else users_of("o", 1, 2000)
    for order in turns(sides, f"{group}, {burst.name}", plan):
        with ExitStack() as cleanup:
            started = []
            for side in order:
                lab = Lab(cleanup.enter_context(ExitStack()), is_pinned=group != "unpinned")
                if plan.has_digests or burst is POWER:
                    lab.require_digests(users)
                started.append((side, lab, side.start(lab)))
            # Kamailio's burst fills the first minute of Vedette.
            for side, lab, server in sorted(started, key=lambda entry: entry[2].settled_at):
                settle([server])
                figures = side.generate(lab.generator(server, burst.arguments.format(users=plan.users), "o"), burst.title, "seconds")
                lab.cleanup.close()
                # The figure is missing if a lamp stays wrong.
                side.add(burst.figure, burst.title, figures.get(burst.figure, float("inf")))
                if burst is POWER:
                    side.add("cpu_s", burst.title, figures["server_cores"] * figures["seconds"])
                    side.add("lost_or_refused", burst.title, figures["lost_or_refused"])


def settle(servers: list[Server]) -> None:
    wait = max(server.settled_at for server in servers) - time.monotonic()
    if wait > 0 and os.environ.get("SETTLE") != "0":
        progress(f"waiting {wait:.0f} s for the end of Vedette's first minute")
        time.sleep(wait)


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
                office = f"office --users {plan.users} --upstream 127.0.0.1:{lab.free_port()}"
                server = lab.office_cluster(binary(side), f"{office} --prefix o --password {PASSWORD}")
                figures = side.generate(lab.generator(server, f"{office} -d {plan.office_seconds}", "o"), title, "lamp_p99_ms")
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
        decimals = 0 if figure in ("microseconds", "lost_or_refused") else 2
        for row, costs in rows.items():
            others = theirs.figures[figure][row]
            ratios = ratios_of(costs, others)
            spread = f"{min(ratios):.2f} - {max(ratios):.2f}" if len(ratios) > 1 else "-"
            print(f"  {row:40}{median(costs):10.{decimals}f}{median(others):10.{decimals}f}{median(ratios):8.2f}{spread:>16}")
    for side in (ours, theirs):
        losses = {row: ", ".join(f"{name} {count}" for name, count in counts.items()) for row, counts in side.losses.items() if counts}
        lines = "".join(f"\n  {row}: {text}" for row, text in losses.items())
        print(f"lost or refused by {side.name}:{lines or ' nothing'}", flush=True)
        for row, count in side.retransmitted.items():
            print(f"requests retransmitted to {side.name}: {row}: {count}", flush=True)


def ratios_of(costs: list[float], others: list[float]) -> list[float]:
    """Returns the ratio of each round. Equal costs have the ratio 1, also if both are 0 or infinite."""
    ratios = []
    for cost, other in zip(costs, others, strict=True):
        if cost == other:
            ratios.append(1.0)
        else:
            ratios.append(cost / other if other else float("inf"))
    return ratios


def describe(tables: list[Table]) -> list[str]:
    """Returns lines that name the builds and the machine."""
    programs = {name: os.environ[name] for name in ("BIN", "OLD", "SHIPPED", "PRESLOAD") if os.environ.get(name)}
    lines = [f"{name}: {first_line([file, '--version'])} ({file})" for name, file in programs.items()]
    if any("Kamailio" in table.theirs for table in tables):
        lines.append(first_line(["kamailio", "-v"]).removeprefix("version: ") + f", allocator {KAMAILIO_ALLOCATOR}")
    if TABLES["database"] in tables:
        lines.append(" ".join(first_line(["mariadbd", "--version"]).split()))
    return [*lines, f"machine: {machine()}, one fdatasync {sync_time() * 1000:.2f} ms"]


def machine() -> str:
    cpuinfo = Path("/proc/cpuinfo").read_text().splitlines()
    processor = next((line.split(":")[1].strip() for line in cpuinfo if line.startswith("model name")), platform.machine())
    return f"{processor}, {os.cpu_count()} cores, Linux {platform.release()}"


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
        has_digests=os.environ.get("DIGEST") != "0",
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


def exit_at_signals() -> None:
    """Turns the first signal into an exception, so that the servers are stopped. A second exception would interrupt that."""
    for ending in ENDING_SIGNALS:
        signal.signal(ending, exit_once)


def exit_once(number: int, _frame: object) -> None:
    for ending in ENDING_SIGNALS:
        signal.signal(ending, lambda *_: None)
    sys.exit(128 + number)


if __name__ == "__main__":
    exit_at_signals()
    try:
        main(sys.argv[1:])
    except Failure as failure:
        sys.exit(f"compare.sh: {failure}")
