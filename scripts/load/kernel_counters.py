"""Reads what processes cost: their CPU time, and with `perf stat` their wake-ups and system calls."""

import shutil
import subprocess
import time
from collections import defaultdict
from pathlib import Path

# A thread that leaves its core to sleep (state S or D) is woken once. A preempted thread does not count.
EVENTS = ["-e", "sched:sched_switch", "--filter", "prev_state & 3", "-e", "raw_syscalls:sys_enter"]
NAMES = {"sched:sched_switch": "wakeups", "raw_syscalls:sys_enter": "system_calls"}
INTERVAL_MS = 50
# The part at each end of a measurement that is left out, because the generator exits a moment after the measurement.
MARGIN = 0.15


def cpu_seconds(pids: list[int]) -> float:
    # The clock that clock_getcpuclockid(3) returns on Linux.
    return sum(time.clock_gettime(~pid << 3 | 2) for pid in pids)


def can_count() -> bool:
    if not shutil.which("perf"):
        return False
    return subprocess.run(["perf", "stat", *EVENTS, "true"], capture_output=True, check=False).returncode == 0


def counting(command: list[str], pids: list[int], file: Path) -> list[str]:
    """Returns a command that runs `command`, and meanwhile writes the counts of these processes and their children to the file."""
    parents = ",".join(map(str, pids))
    children = subprocess.run(["pgrep", "-P", parents], capture_output=True, text=True, check=False).stdout.split()
    processes = ",".join([parents, *children])
    flags = ["-x,", "-I", str(INTERVAL_MS), "-o", str(file), "-p", processes]
    return ["env", "LC_ALL=C", "perf", "stat", *EVENTS, *flags, "--", *command]


def rates(file: Path, seconds: float) -> dict[str, float]:
    """Returns the events per second in the last `seconds` of the file. The time before them is the generator's preparation."""
    totals: defaultdict[str, list[tuple[float, int]]] = defaultdict(lambda: [(0.0, 0)])
    for line in file.read_text().splitlines():
        if not line or line.startswith("#"):
            continue
        at, count, _, event, *_ = line.split(",")
        series = totals[NAMES[event]]
        # An interval in which no thread ran has "<not counted>".
        added = int(count) if count.isdecimal() else 0
        series.append((float(at), series[-1][1] + added))
    return {name: rate(series, seconds) for name, series in totals.items()}


def rate(totals: list[tuple[float, int]], seconds: float) -> float:
    end = totals[-1][0]
    first_at, first = max((point for point in totals if point[0] <= end - seconds * (1 - MARGIN)), default=totals[0])
    last_at, last = min(point for point in totals if point[0] >= end - seconds * MARGIN)
    return (last - first) / (last_at - first_at)


def memory_mib(pid: int) -> float:
    """Returns the proportional set size, in which a page of the binary counts once for all processes that use it."""
    lines = Path(f"/proc/{pid}/smaps_rollup").read_text().splitlines()
    return next(int(line.split()[1]) for line in lines if line.startswith("Pss:")) / 1024
