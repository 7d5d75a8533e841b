#!/usr/bin/env python3
"""Measures what more managers bring: the office day on clusters with three copies of each group, all on this machine."""

import argparse
import contextlib
import json
import os
import random
import shlex
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path
from subprocess import PIPE
from typing import Any

LOCAL_SH = Path(__file__).resolve().parents[1] / "cluster/local.sh"
SIZES = [3, 6, 9]
# The groups have settled if no step is in progress or planned for this long: a leader is changed 10 s after the plan for it. Also the time
# for which idle processes are measured.
QUIET_SECONDS = 14


class Cluster:
    def __init__(self, options: argparse.Namespace, folder: Path) -> None:
        self.options, self.folder, self.sip, self.http = options, folder, free_address(), free_address()
        self.generator = [options.load, "office", "--password", "%u-pw", "--users", str(options.users), "--upstream", free_address()]
        self.generator += ["--tenant-size", str(options.users // options.tenants)]
        subprocess.run([*self.generator, "--write-setup", folder], check=True, stderr=subprocess.DEVNULL)
        settings = dict(word.split("=", 1) for word in shlex.split((folder / "settings.env").read_text(), comments=True))
        places = {"DIR": str(folder / "cluster"), "SIP": self.sip, "HTTP": self.http, "AUTH": f"accounts:{folder}/accounts.toml"}
        self.environment = os.environ | settings | places | {"BIN": options.binary, "VEDETTE_MANAGER__COPIES": "3"}

    def local(self, *arguments: str) -> None:
        subprocess.run([LOCAL_SH, *arguments], env=self.environment, check=True, stdout=subprocess.DEVNULL)

    def groups(self) -> Any:
        stored = dict(line.split("=", 1) for line in (self.folder / "cluster/cluster").read_text().splitlines())
        command = [self.options.binary, "ctl", "--api", f"http://{self.http}", "--json", "group"]
        return json.loads(subprocess.check_output(command, env=os.environ | {"VEDETTE_TOKEN": stored["TOKEN"]}))

    def settle(self) -> float:
        """Waits until no group moves or changes its leader. Returns the time of the last change."""
        last, changed = None, time.monotonic()
        while time.monotonic() < changed + QUIET_SECONDS:
            time.sleep(1)
            answer = self.groups()
            places = [(group["leader"], group["managers"]) for group in answer["groups"]]
            if places != last or answer["moving"] or answer["splitting"] or answer["steps_left"]:
                last, changed = places, time.monotonic()
        return changed

    def managers(self) -> dict[str, str]:
        return {file.stem: file.read_text().split()[0] for file in sorted(self.folder.glob("cluster/manager-*.pid"))}

    def idle_cores(self) -> dict[str, float]:
        managers = self.managers()
        before = {name: cpu_seconds(pid) for name, pid in managers.items()}
        time.sleep(QUIET_SECONDS)
        return {name: (cpu_seconds(pid) - before[name]) / QUIET_SECONDS for name, pid in managers.items()}

    def office(self, seconds: int, *more: str) -> list[str]:
        return [*self.generator, "--target", self.sip, "--duration", str(seconds), "--leave", "--json", *more]


def free_address() -> str:
    """Returns a port below those of local.sh and those that the phones get from the system."""
    while True:
        with contextlib.suppress(OSError), socket.create_server(("127.0.0.1", random.randrange(10_000, 20_000))) as server:
            return f"127.0.0.1:{server.getsockname()[1]}"


def report_of(output: str) -> Any:
    return json.loads(output or sys.exit("vedette-load has no figures"))


def cpu_seconds(pid: str) -> float:
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


@contextlib.contextmanager
def running(options: argparse.Namespace, managers: int) -> Iterator[Cluster]:
    with tempfile.TemporaryDirectory() as folder:
        cluster = Cluster(options, Path(folder))
        try:
            cluster.local("start", str(managers))
            cluster.settle()
            yield cluster
        finally:
            cluster.local("stop")


def busiest(options: argparse.Namespace, managers: int) -> tuple[float, float, bool]:
    """Returns the most cores and MiB of a manager above those of its idle process, and whether a request was lost or refused."""
    with running(options, managers) as cluster:
        idle, pids = cluster.idle_cores(), ",".join(f"{name}={pid}" for name, pid in cluster.managers().items())
        day = cluster.office(options.seconds or 60, "--pids", pids)
        report = report_of(subprocess.run(day, stdout=PIPE, text=True, check=False).stdout)
    used, figures = report["processes"], report["figures"]
    cores = max(used[name]["cores"] - idle[name] for name in idle)
    memory = max(used[name]["memory_mib"] - used[name]["empty_mib"] for name in idle)
    print(
        f"{managers} managers, {figures['subscriptions']} subscriptions: {cores:.3f} cores above {max(idle.values()):.3f}, "
        f"{memory:.0f} MiB, lamp p99 {figures['lamp_p99_ms']} ms, lost or refused: {report['losses'] or 'nothing'}",
        flush=True,
    )
    return cores, memory, bool(report["losses"])


def sizes(options: argparse.Namespace) -> bool:
    rounds = [[busiest(options, managers) for managers in SIZES] for _ in range(options.repeat)]
    cores, memory = ([statistics.median(run[column] for run in runs) for runs in zip(*rounds, strict=True)] for column in (0, 1))
    print("\nmanagers  cores  ratio    MiB  ratio")
    for at, managers in enumerate(SIZES):
        print(f"{managers:8} {cores[at]:6.3f} {cores[at] / cores[0]:6.2f} {memory[at]:6.0f} {memory[at] / memory[0]:6.2f}")
    return not any(has_lost for runs in rounds for _, _, has_lost in runs)


def growth(options: argparse.Namespace) -> bool:
    seconds = options.seconds or 600
    with running(options, 3) as cluster, subprocess.Popen(cluster.office(seconds), stdout=PIPE, stderr=PIPE, text=True) as generator:
        assert generator.stderr
        for line in generator.stderr:
            print(line, end="", file=sys.stderr)
            if "office: " in line:
                break
        for command, count in [("add", 3), ("add", 3), ("remove", 6)]:
            begun = time.monotonic()
            try:
                for _ in range(count):
                    cluster.local(command)
            except subprocess.CalledProcessError:
                generator.kill()
                sys.exit(f"local.sh could not {command} a manager")
            taken, groups = cluster.settle() - begun, len(cluster.groups()["groups"])
            print(f"to {len(cluster.managers())} managers with {groups} groups: {taken:.0f} s", flush=True)
        if generator.poll() is not None:
            sys.exit("The office day ended before the last move: give more --seconds")
        report = report_of(generator.communicate()[0])
    figures = report["figures"]
    extra = (figures["notify_per_s"] - figures["subscribe_refreshes_per_s"]) * seconds - figures["lamps_followed"]
    print(f"lamp p99 {figures['lamp_p99_ms']} ms, at most {figures['lamp_max_ms']} ms; lost or refused: {report['losses'] or 'nothing'}")
    print(f"{extra / figures['subscriptions']:.1f} NOTIFYs without a change for each of {figures['subscriptions']} subscriptions")
    return not report["losses"]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, epilog="The exit status is 1 if a request was lost or refused.")
    parser.add_argument(
        "part",
        choices=["sizes", "growth"],
        help="sizes: the busiest of 3, 6 and 9 managers, in turns; growth: from 3 to 6, 9 and 3 managers during one day",
    )
    parser.add_argument("--binary", required=True, type=os.path.abspath, help="an optimised vedette")
    parser.add_argument("--load", required=True, type=os.path.abspath, help="an optimised vedette-load")
    parser.add_argument("--users", type=int, default=19_000, help="each has about 16 subscriptions [19000]")
    parser.add_argument("--tenants", type=int, default=200, help="[200]")
    parser.add_argument("--seconds", type=int, help="the length of a day [sizes: 60, growth: 600]")
    parser.add_argument("--repeat", type=int, default=3, help="the rounds of sizes, of which the median is printed [3]")
    options = parser.parse_args()
    sys.exit(0 if {"sizes": sizes, "growth": growth}[options.part](options) else 1)


if __name__ == "__main__":
    main()
