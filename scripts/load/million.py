#!/usr/bin/env python3
"""Measures the parts of which a manager consists in a cluster of 20,000 customers and 1,000,000 extensions.

    scripts/load/million.py --binary target/dist/vedette --load target/dist/vedette-load [--size 0.1] [PART...]

Each part has a cluster of its own on this machine, with the settings of helm/sizes and the example server as billing. The parts are:

  slice     one manager with the directory of 1,000,000 people and three groups, in which 100,000 of them have phones
  whole     one manager with all of a cluster of 100,000 extensions
  links-N   N idle managers with one group, such as links-30: their probes, and the heartbeats of the catalogue
  spread-N  N managers with N groups and three copies: first idle, then with 10,000 extensions

A lone manager also notifies the watchers that two other replicas would own, but sends no log to them. `slice` lacks the links, and what
the groups at other managers report. Each phone has ten keys, half of the phones in a list, and two calls an hour.

The output is JSON, with the highest figure of any manager for each phase. Exit status: 0 nothing was lost or refused, 1 otherwise.
"""

import argparse
import asyncio
import contextlib
import json
import os
import re
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))

from kit import sizes
from kit.checks import Failure, eventually, expect
from kit.cluster import Cluster
from managers import cpu_seconds

USUAL_PARTS = ["slice", "whole", "links-3", "links-9", "links-30", "spread-3", "spread-9"]
PEOPLE_OF_CUSTOMER = 50
# As in the provider's day.
PHONES = ["--tenant-addresses", "--lamps=10", "--register-every=1800", "--refresh-together", "--password=%u-pw", "--call-credentials"]
PHONES += ["--publish-percent=1", "--statuses-per-hour=60", "--calls-per-hour=2", "--patience=32"]
# In seconds: the longest phase, and the time over which an idle process is measured.
MAX_WAIT, IDLE_SECONDS = 3600, 10
# A manager that needs at most so many cores above twice its idle load has finished the work of its start.
QUIET_CORES = 0.03
MIB = 1 << 20


@dataclass(frozen=True)
class Part:
    managers: int
    groups: int
    people: int
    extensions: int
    # The file in helm/sizes.
    settings: int

    @staticmethod
    def named(name: str, size: float) -> "Part":
        def scaled(count: int) -> int:
            return max(1, round(count * size / PEOPLE_OF_CUSTOMER)) * PEOPLE_OF_CUSTOMER

        if name == "slice":
            return Part(1, 3, scaled(1_000_000), scaled(100_000), 1_000_000)
        if name == "whole":
            return Part(1, 1, scaled(100_000), scaled(100_000), 100_000)
        kind, _, number = name.partition("-")
        if kind not in ["links", "spread"] or not number.isdigit() or not 3 <= int(number) <= 30:
            sys.exit(f"There is no part {name}; choose slice, whole, or links-N or spread-N with 3 to 30 managers")
        if kind == "links":
            return Part(int(number), 1, 0, 0, 1_000_000)
        return Part(int(number), int(number), scaled(10_000), scaled(10_000), 1_000_000)


@dataclass(frozen=True)
class Usage:
    """What a process has used since its start. `written` includes sockets."""

    cpu_seconds: float = 0
    written: int = 0

    @staticmethod
    def of(pid: int) -> "Usage":
        return Usage(cpu_seconds(str(pid)), number_in(f"/proc/{pid}/io", "wchar"))


def number_in(file: str, field: str) -> int:
    return int(re.findall(rf"^{field}:\s*(\d+)", Path(file).read_text(), re.MULTILINE)[0])


class Bench:
    def __init__(self, options: argparse.Namespace, part: Part, folder: Path) -> None:
        self.options, self.part, self.folder = options, part, folder
        self.phases: dict[str, Any] = {}
        self.cluster = cluster = Cluster(folder, ["vedette.test"], managers=[f"manager-{n}" for n in range(1, part.managers + 1)])
        cluster.adapter_settings = [f'billing = "http://127.0.0.1:{cluster.port("billing", "grpc")}"']
        cluster.dispatcher_settings = [f'upstream = "sip:127.0.0.1:{cluster.port("pbx", "sip")}"']
        # With this setting, more than three managers would split their one group.
        cluster.manager_settings = ["copies = 3"] if part.groups > 1 else []

    async def run(self) -> None:
        cluster, binary = self.cluster, self.options.binary
        os.environ.update(sizes.environment(self.part.settings), VEDETTE_MANAGER__GROUPS=str(self.part.groups))
        with self.phase("founding"):
            for name in [*cluster.managers, "http-1"]:
                cluster.launch(binary, name)
            await self.wait_until_placed()
        with self.phase("idle"):
            await asyncio.sleep(IDLE_SECONDS)
        if not self.part.people:
            return
        await self.start_billing()
        with self.phase("directory"):
            await cluster.start(binary, "auth", "dispatcher")
            await eventually(self.has_people, timeout=MAX_WAIT, pause=2)
        await self.serve_phones()

        name = cluster.managers[-1]
        await cluster.stop(name)
        with self.phase("restart", name):
            cluster.launch(binary, name)
            await eventually(cluster.request, name, "GET", "/readyz", timeout=MAX_WAIT, pause=0.1)
        # The phones have gone by now, so this phase also has the NOTIFYs that are repeated until their subscriptions expire.
        with self.phase("after_restart", name):
            await eventually(self.has_read_accounts, name, timeout=MAX_WAIT, pause=1)

    @contextlib.contextmanager
    def phase(self, title: str, only: str | None = None) -> Iterator[None]:
        """Records the time of a phase, and the highest figures of the managers."""
        print(f"  {title}", file=sys.stderr)
        before = {pid: Usage.of(pid) for pid in self.pids(only)}
        for pid in before:
            # Resets the peak.
            Path(f"/proc/{pid}/clear_refs").write_text("5")
        others = {name: Usage.of(self.cluster.running[name].pid) for name in ["dispatcher", "auth"] if name in self.cluster.running}
        began = time.monotonic()
        yield
        seconds = time.monotonic() - began
        rows = []
        for pid in self.pids(only):
            start, end = before.get(pid, Usage()), Usage.of(pid)
            used = end.cpu_seconds - start.cpu_seconds
            status = f"/proc/{pid}/status"
            memory = {"heap_mib": number_in(status, "RssAnon") / 1024, "peak_mib": number_in(status, "VmHWM") / 1024}
            written = (end.written - start.written) / MIB / seconds
            rows.append({"cpu_seconds": used, "cores": used / seconds, "written_mib_per_s": written, **memory})
        self.phases[title] = {"seconds": round(seconds, 1)} | {name: round(max(row[name] for row in rows), 3) for name in rows[0]}
        if len(rows) > 1:
            self.phases[title]["mean"] = {name: round(sum(row[name] for row in rows) / len(rows), 3) for name in rows[0]}
        for name, start in others.items():
            pid = self.cluster.running[name].pid
            used = round(Usage.of(pid).cpu_seconds - start.cpu_seconds, 2)
            self.phases[title][name] = {"cpu_seconds": used, "peak_mib": number_in(f"/proc/{pid}/status", "VmHWM") // 1024}
        print(f"    {json.dumps(self.phases[title])}", file=sys.stderr)

    def pids(self, only: str | None = None) -> list[int]:
        names = [only] if only else self.cluster.managers
        return [self.cluster.running[name].pid for name in names if name in self.cluster.running]

    async def wait_until_placed(self) -> None:
        async def is_placed() -> None:
            command = [self.options.binary, "ctl", "--api", f"http://127.0.0.1:{self.cluster.port('http-1', 'http')}", "--json", "group"]
            done = subprocess.run(command, env=os.environ | {"VEDETTE_TOKEN": self.cluster.token}, capture_output=True, check=False)
            expect(done.returncode == 0, f"ctl group: {done.stderr!r}")
            answer = json.loads(done.stdout)
            large = [group for group in answer["groups"] if len(group["managers"]) > 3]
            # The group of the catalogue stays at every manager.
            expect(len(large) <= 1 and not (answer["moving"] or answer["splitting"] or answer["steps_left"]), "the groups still move")

        await eventually(is_placed, timeout=self.options.patience, pause=2)
        for name in self.cluster.managers:
            await eventually(self.cluster.request, name, "GET", "/readyz")

    async def wait_until_quiet(self) -> None:
        """Returns after five seconds in a row in which no manager was busy."""
        limit = 2 * self.phases["idle"]["cores"] + QUIET_CORES
        quiet, deadline = 0, time.monotonic() + MAX_WAIT
        while quiet < 5:
            expect(time.monotonic() < deadline, "the managers stay busy")
            before = {pid: Usage.of(pid).cpu_seconds for pid in self.pids()}
            await asyncio.sleep(1)
            is_quiet = all(Usage.of(pid).cpu_seconds - seconds <= limit for pid, seconds in before.items())
            quiet = quiet + 1 if is_quiet else 0

    async def start_billing(self) -> None:
        """Starts the example server with accounts that are named as vedette-load names its users."""
        file, port = self.folder / "customers.toml", self.cluster.port("billing", "grpc")
        with file.open("w") as accounts:
            for number in range(self.part.people):
                user, domain = f"u{number}", f"t{number // PEOPLE_OF_CUSTOMER}.vedette.test"
                accounts.write(f'[[customer]]\nuri = "sip:{user}@{domain}"\npassword = "{user}-pw"\ntenant = "{domain}"\n')
                accounts.write(f'name = "Given Family{number}"\nemail = "{user}@mail.{domain}"\nperson_id = "{number + 1}"\n')
        log = self.folder / "billing.log"
        command = [self.options.binary, "tour", "--child", "billing", f"--accounts={file}", f"--listen=127.0.0.1:{port}"]
        with log.open("ab") as output:
            process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=output, stderr=output, start_new_session=True)
        self.cluster.running["billing"] = process
        while "Billing answers" not in log.read_text():
            expect(process.poll() is None, f"billing has ended: {log.read_text()[-400:]}")
            await asyncio.sleep(0.5)

    async def has_people(self) -> None:
        """Counts only while the managers are quiet, because the count reads all people."""
        await self.wait_until_quiet()
        count = (await self.cluster.get("http-1", "/v1/people?limit=1"))["count"]
        expect(count == self.part.people, f"the directory has {count} of {self.part.people} people")

    async def has_read_accounts(self, manager: str) -> None:
        """Each manager reads billing's list after its start and every ten minutes, and the leader also plans it."""
        read_at = await self.cluster.metric(manager, 'vedette_work_last_success_timestamp_seconds{kind="people"')
        expect(any(read_at), f"{manager} has not read the list of accounts")

    async def serve_phones(self) -> None:
        cluster = self.cluster
        command = [self.options.load, "office", "--target={}:{}".format(*cluster.sip), f"--upstream=127.0.0.1:{cluster.port('pbx', 'sip')}"]
        command += [f"--users={self.part.extensions}", f"--tenant-size={PEOPLE_OF_CUSTOMER}", f"--list-percent={self.options.list_percent}"]
        command += [*PHONES, f"--duration={self.options.seconds}", "--leave", "--json"]
        generator = await asyncio.create_subprocess_exec(*command, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        assert generator.stderr
        try:
            line = b""
            with self.phase("phones_start"):
                async for line in generator.stderr:
                    if line.startswith(b"office"):
                        break
                expect(line.startswith(b"office"), f"the phones have not started: {line!r}")
            with self.phase("calls"):
                output, errors = await generator.communicate()
        finally:
            if generator.returncode is None:
                generator.kill()
        expect(output, f"vedette-load has no figures: {errors[-400:]!r}")
        report = json.loads(output)
        self.phases["calls"] |= {name: report["figures"][name] for name in ["subscriptions", "calls_per_s", "lamp_p99_ms"]}
        self.phases["calls"]["losses"] = report["losses"]


def measure(options: argparse.Namespace, part: Part, folder: Path) -> dict[str, Any]:
    folder.mkdir(parents=True)
    bench, environment, failure = Bench(options, part, folder), dict(os.environ), None
    try:
        asyncio.run(bench.run())
    except Failure as error:
        failure = str(error)
    finally:
        bench.cluster.kill(*bench.cluster.running)
        os.environ.clear()
        os.environ.update(environment)
    if losses := bench.phases.get("calls", {}).get("losses"):
        failure = failure or f"lost or refused: {losses}"
    return asdict(part) | {"phases": bench.phases, "failure": failure}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("parts", nargs="*", metavar="PART", default=USUAL_PARTS, help=f"[{' '.join(USUAL_PARTS)}]")
    parser.add_argument("--binary", required=True, type=os.path.abspath, help="an optimised vedette")
    parser.add_argument("--load", required=True, type=os.path.abspath, help="vedette-load")
    parser.add_argument("--size", type=float, default=1, help="scales the people and the extensions [1]")
    parser.add_argument("--seconds", type=int, default=30, help="the time for which the phones make calls [30]")
    parser.add_argument("--list-percent", type=int, default=50, help="the phones that have their keys in a list [50]")
    parser.add_argument("--patience", type=int, default=600, help="the seconds in which the groups must reach their managers [600]")
    parser.add_argument("--folder", type=Path, help="a new folder that keeps the data and logs")
    options = parser.parse_args()
    parts = {name: Part.named(name, options.size) for name in options.parts}

    # The servers have sessions of their own, and would outlast this script.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    results = {}
    for name, part in parts.items():
        print(name, file=sys.stderr)
        with tempfile.TemporaryDirectory() as temporary:
            results[name] = measure(options, part, (options.folder or Path(temporary)) / name)
    print(json.dumps(results, indent=2))
    sys.exit(1 if any(result["failure"] for result in results.values()) else 0)


if __name__ == "__main__":
    main()
