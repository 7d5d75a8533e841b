#!/usr/bin/env python3
"""Plays a provider's day on this machine, follows every lamp, and prints each figure beside its target.

    scripts/load/day.py tenth --binary target/dist/vedette --load target/dist/vedette-load --size 0.1
    scripts/load/day.py full --binary target/dist/vedette --load target/dist/vedette-load --beside tenth/day.json

2,000 customers of 5 to 5,000 people have 100,000 phones with ten keys each. Two dispatchers, three managers, an auth-adapter and an API
server have the settings of helm/sizes/100000.yaml, and those of your VEDETTE_ variables. Billing is the example server, and gives 500
answers a second. Between quiet minutes come the events:

  power       the power returns at the largest customer: its phones start within 10 s
  kill        the same, and the leader is killed in the middle
  billing     billing is down for five minutes
  block       billing blocks a customer, and unblocks it
  customers   20 new customers are added, and their phones start
  dispatcher  a dispatcher is stopped, and a new one takes its address
  growth      two managers join
  roll        each manager is restarted in turn

FOLDER gets day.md, day.json, day.svg, the figures of each second in series.jsonl, the logs, and the metrics after each phase.
A step that does not end within three minutes ends the day, as Ctrl-C does. The figures until then are written.
Exit status: 0 no target is missed, 1 a target is missed or the day has ended early, 2 the day has no figures.
"""

import argparse
import asyncio
import contextlib
import itertools
import json
import math
import os
import random
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Awaitable, Callable
from functools import partial
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))

from billing import RATE, Account, GrpcBilling
from day_plot import plot
from day_report import PATIENCE_SECONDS, Phase, Record, as_text, role_of, summarise
from kit import sizes
from kit.checks import Failure, eventually, expect
from kit.cluster import Cluster
from managers import cpu_seconds

CUSTOMERS, PEOPLE_EACH, SMALLEST, LARGEST = 2000, 50, 5, 5000
NEW_CUSTOMERS, NEW_CUSTOMER_SIZE = 20, 20
KEYS = 10
POWER_SECONDS = 10
# Each phone restarts once in this time. Without these new keys, a burst could lock out all other customers unnoticed.
RESTART_EVERY_SECONDS = 24 * 3600
# In seconds, for an event or a step of the preparation.
MAX_WAIT = 180
# The servers get half the weight of the phones. Phones that lacked CPU time would count their own delays as those of the servers.
SERVER_NICENESS = 3
# What each phone does. One phone in a hundred also publishes each minute, because an entity-tag shows the loss of every single write.
HABITS = [
    *(f"--lamps={KEYS}", "--list-percent=50", "--expires=3600", "--register-every=1800", "--subscribe-every=1800", "--refresh-together"),
    *("--password=%u-pw", "--call-credentials", "--publish-percent=1", "--statuses-per-hour=60"),
]


def customer_sizes(factor: float) -> list[int]:
    """Returns the people of each customer, the largest first. The sizes fall with the logarithm of the rank, and have a mean of 50."""
    count = round(CUSTOMERS * factor)
    largest = min(LARGEST, max(round(LARGEST * factor), 4 * PEOPLE_EACH))

    def curve(bend: float) -> list[int]:
        heights = (1 - math.log(rank) / math.log(count) for rank in range(1, count + 1))
        return [round(SMALLEST * (largest / SMALLEST) ** height**bend) for height in heights]

    low, high = 0.01, 10.0
    while high - low > 1e-9:
        middle = (low + high) / 2
        low, high = (middle, high) if sum(curve(middle)) > count * PEOPLE_EACH else (low, middle)
    result = curve(high)
    result[1] += count * PEOPLE_EACH - sum(result)
    return result


class Newcomer(Account):
    """An account of a customer that the operator adds during the day. With a tenant in its list, billing would add it at the start."""

    @property
    def tenant(self) -> str:
        return ""


def progress(text: str) -> None:
    print(time.strftime("%H:%M:%S"), text, file=sys.stderr, flush=True)


def share_priority(pid: int, niceness: int = SERVER_NICENESS) -> None:
    """Sets the priority of a process's session, relative to this script. Linux shares the CPU between sessions first."""
    with contextlib.suppress(OSError):
        Path(f"/proc/{pid}/autogroup").write_text(str(min(os.nice(0) + niceness, 19)))


def usage_of(pid: int) -> dict[str, float] | None:
    """Returns None if the process has ended."""
    try:
        status = dict(line.split(":", 1) for line in Path(f"/proc/{pid}/status").read_text().splitlines())
        mib, peak = (int(status[field].split()[0]) / 1024 for field in ("VmRSS", "VmHWM"))
        return {"pid": pid, "cpu_s": cpu_seconds(str(pid)), "mib": round(mib, 1), "peak_mib": round(peak, 1)}
    except (OSError, KeyError):
        return None


def usage_of_machine() -> dict[str, float]:
    """Returns counters that tell a stall of the machine from a stall of the server."""
    ticks = Path("/proc/stat").read_text().split()[1:9]
    user, nice, system, _, disk, irq, softirq, steal = (int(count) / os.sysconf("SC_CLK_TCK") for count in ticks)
    names, values = (line.split() for line in Path("/proc/net/snmp").read_text().splitlines() if line.startswith("Udp:"))
    drops = int(values[names.index("RcvbufErrors")])
    return {"cpu_s": round(user + nice + system + irq + softirq, 2), "steal_s": steal, "disk_wait_s": disk, "udp_drops": drops}


class Provider:
    """The cluster, its billing system and the phones, with the record of what happens to them."""

    def __init__(self, options: argparse.Namespace) -> None:
        self.options, self.folder = options, options.folder
        people = customer_sizes(options.size)
        ends = list(itertools.accumulate(people + [NEW_CUSTOMER_SIZE] * NEW_CUSTOMERS))
        # The users of each customer. The new customers are the last ones.
        self.users = [range(first, end) for first, end in itertools.pairwise([0, *ends])]
        self.customers, self.extensions = len(people), sum(people)
        self.rate = max(50, round(RATE * options.size))
        self.cluster = self.new_cluster(self.folder)
        self.billing = self.new_billing(self.cluster)
        self.generator: asyncio.subprocess.Process | None = None
        self.commands = 0
        self.series = (self.folder / "series.jsonl").open("w", buffering=1)
        size = {"factor": options.size, "customers": self.customers, "largest": people[0], "extensions": self.extensions}
        size |= {"calls_per_hour": options.calls_per_hour, "billing_rate": self.rate}
        size |= {"settings": {name: value for name, value in os.environ.items() if name.startswith("VEDETTE_") and "__" in name}}
        self.record = Record(size, subprocess.check_output([options.binary, "--version"], text=True).strip())

    def new_cluster(self, folder: Path) -> Cluster:
        cluster = Cluster(folder, ["vedette.test"], dispatchers=["dispatcher-1", "dispatcher-2"], adapter_settings=["# Set with billing."])
        cluster.dispatcher_settings = [f'upstream = "sip:127.0.0.1:{cluster.port("pbx", "sip")}"']
        return cluster

    def new_billing(self, cluster: Cluster) -> GrpcBilling:
        billing = GrpcBilling(self.options, cluster.folder, cluster.port("billing", "grpc"), cluster.port("billing", "admin"), [])
        cluster.adapter_settings = billing.settings
        return billing

    async def play(self) -> None:
        # The processes have sessions of their own, so they would outlive a script that a signal ends.
        day = asyncio.current_task()
        assert day
        for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
            asyncio.get_running_loop().add_signal_handler(number, day.cancel)
        await self.measure_idle()
        tasks = [asyncio.create_task(self.sample())]
        try:
            await self.prepare()
            tasks.append(asyncio.create_task(self.follow_phones()))
            await self.line("ready", timeout=math.inf)
            await self.billing.tell(f"rate {self.rate}")
            tasks.append(asyncio.create_task(self.restart_single_phones()))
            # The snapshot after the preparation is no part of the day.
            await self.wait(0.25)
            await self.phase("quiet", "quiet", lambda: self.wait(2), pause=0)
            for name in self.options.events:
                title, event = EVENTS[name]
                await self.phase(name, title, partial(event, self), pause=0.2)
            tasks.pop().cancel()
            await self.phase("end", "quiet", lambda: self.wait(1), pause=0)
            await self.audit()
        finally:
            for task in tasks:
                task.cancel()
            if self.generator and self.generator.returncode is None:
                self.generator.kill()
                await self.generator.wait()
            self.billing.stop()
            self.cluster.kill(*self.cluster.running)

    async def measure_idle(self) -> None:
        """Measures a cluster without customers. The day's own cluster would already have the memory of its directory."""
        progress("measuring an idle cluster")
        (self.folder / "idle").mkdir()
        cluster = self.new_cluster(self.folder / "idle")
        billing = self.new_billing(cluster)
        try:
            await billing.start([Account(0, 0)], 0)
            await cluster.start(self.options.binary, *cluster.processes)
            await self.wait(0.1)
            start, before = time.monotonic(), self.usage_of(cluster)
            await self.wait(0.25)
            seconds, after = time.monotonic() - start, self.usage_of(cluster)
        finally:
            billing.stop()
            cluster.kill(*cluster.running)
        shutil.rmtree(cluster.folder)
        for role in set(map(role_of, after)):
            names = [name for name in after if role_of(name) == role]
            cores = sum(after[name]["cpu_s"] - before[name]["cpu_s"] for name in names) / seconds
            self.record.idle[role] = {"cores": cores / len(names), "mib": sum(after[name]["mib"] for name in names) / len(names)}
        self.note("idle", roles=self.record.idle)

    async def prepare(self) -> None:
        """Lets billing add the customers, and starts the phones. Billing's rate has no limit meanwhile."""
        progress(f"adding {self.customers:,} customers with {self.extensions:,} people")
        customers = enumerate(self.users)
        accounts = [(Account if user < self.extensions else Newcomer)(user, customer) for customer, users in customers for user in users]
        await self.billing.start(accounts, 0)
        await self.start(*self.cluster.processes)
        await eventually(self.has_people, self.extensions, timeout=MAX_WAIT, pause=1)

        progress("starting the phones")
        command = [self.options.load, "office", "--steered", "--tenant-addresses", *HABITS, f"--patience={PATIENCE_SECONDS}"]
        command += [f"--calls-per-hour={self.options.calls_per_hour}", f"--newcomers={len(accounts) - self.extensions}"]
        command += [f"--target=127.0.0.1:{self.cluster.port(name, 'sip')}" for name in self.cluster.dispatchers]
        command += [f"--upstream=127.0.0.1:{self.cluster.port('pbx', 'sip')}"]
        command += ["--tenant-sizes=" + ",".join(str(len(users)) for users in self.users)]
        pipe = subprocess.PIPE
        self.generator = await asyncio.create_subprocess_exec(*command, stdin=pipe, stdout=pipe, limit=1 << 20, start_new_session=True)
        share_priority(self.generator.pid, niceness=0)

    async def phase(self, name: str, title: str, event: Callable[[], Awaitable[str | None]], pause: float) -> None:
        """Plays an event and a pause of some minutes. A failure ends the day, because later events would only measure its effects."""
        progress(f"{name}: begins")
        phase = Phase(name, title, time.time())
        try:
            phase.note = await event() or ""
            phase.done = time.time()
            await self.wait(pause)
            self.expect_phones()
            self.command("together")
        finally:
            await self.keep_metrics(name)
            phase.end = time.time()
            phase.done = phase.done or phase.end
            self.record.phases.append(phase)
            self.note("phase", **vars(phase))
        progress(f"{name}: {phase.done - phase.begin:.0f} s. {phase.note}")

    async def audit(self) -> None:
        progress("checking each lamp, and refreshing each subscription")
        assert self.generator and self.generator.stdin
        # A phone whose start has failed must get its next attempt, or its keys would be dark without a fault of the server.
        with contextlib.suppress(Failure):
            await self.until(lambda second: second["starting"] == 0, "phones are starting", 2 * PATIENCE_SECONDS)
        await self.billing.tell("rate 0")
        self.generator.stdin.close()
        await self.line("audit", timeout=math.inf)

    async def power(self) -> str:
        self.command("apart", self.users[0])
        return await self.start_phones(self.users[0])

    async def kill(self) -> str:
        async def kill_leader() -> str:
            await asyncio.sleep(POWER_SECONDS / 2)
            self.note("action", text=f"killing {leader}")
            self.cluster.kill(leader)
            # Long enough for an election, so that another manager leads.
            await asyncio.sleep(3)
            return f"{leader} serves {await self.restart(leader):.1f} s after its start"

        leader = await eventually(self.leader)
        notes = await asyncio.gather(self.power(), kill_leader())
        await self.wait_until_well()
        return "; ".join(notes)

    async def lose_billing(self) -> str:
        self.billing.stop()
        await self.wait(5)
        await self.billing.resume(self.rate)
        return f"the cluster is well {await self.wait_until_well():.0f} s after billing's return"

    async def block(self) -> str:
        customer = self.customers // 3
        users, start = self.users[customer], time.monotonic()
        uris = [Account(user, customer).uri for user in users]
        self.command("apart", users)
        self.command("stop", users)
        await self.next_second()
        try:
            for uri in uris:
                await self.billing.tell(f"block {uri}")
            start, lamps = time.monotonic(), len(users) * min(KEYS, len(users) - 1)
            await self.until(lambda second: second["dark_apart"] == lamps, "the blocked customer's lamps are not dark")
        finally:
            seconds = time.monotonic() - start
            for uri in uris:
                await self.billing.tell(f"unblock {uri}")
        await asyncio.sleep(2)
        return f"its {lamps} lamps are dark within {seconds:.0f} s; after the unblock {await self.start_phones(users, 1)}"

    async def add_customers(self) -> str:
        users, start = range(self.extensions, self.users[-1].stop), time.monotonic()
        self.command("apart", users)
        for customer in range(self.customers, len(self.users)):
            domain = Account(0, customer).domain
            await self.cluster.request("http-1", "PATCH", f"/v1/tenants/{domain}", {"domains": [domain]})
        await eventually(self.has_people, users.stop, timeout=MAX_WAIT, pause=1)
        return f"their people are there after {time.monotonic() - start:.1f} s; then {await self.start_phones(users)}"

    async def replace_dispatcher(self) -> str:
        old, new, start = "dispatcher-1", "dispatcher-3", time.monotonic()
        self.cluster.ports[new, "sip"] = self.cluster.port(old, "sip")
        await self.stop(old)
        await self.start(new)
        seconds = time.monotonic() - start
        await self.wait(0.3)
        return f"the new one serves {seconds:.1f} s after the signal to the old one"

    async def grow(self) -> str:
        start = time.monotonic()
        for name in ["manager-4", "manager-5"]:
            await self.start(name)
            await self.wait_until_well()
        return f"five managers serve after {time.monotonic() - start:.0f} s"

    async def roll(self) -> str:
        stops, starts = [], []
        for name in sorted(name for name in self.cluster.running if role_of(name) == "manager"):
            signalled = time.monotonic()
            await self.stop(name)
            stops.append(f"{time.monotonic() - signalled:.0f}")
            starts.append(f"{await self.restart(name):.1f}")
            await self.wait_until_well()
        return f"the managers stop in {', '.join(stops)} s, and serve {', '.join(starts)} s after their start"

    async def start_phones(self, users: range, within: float = POWER_SECONDS) -> str:
        """Returns when each key has its subscription and its state. The phones must be set apart."""
        start = time.monotonic()
        self.command("start", users, within)
        await self.until(lambda second: second["starting_apart"] + second["dark_apart"] == 0, "some of the starting phones' lamps are dark")
        return f"all lamps of {len(users):,} phones are right within {time.monotonic() - start:.0f} s"

    async def restart_single_phones(self) -> None:
        """Leaves out the customers whose phones the events start and stop."""
        chooser = random.Random(1)
        users = [user for customer in range(1, self.customers) if customer != self.customers // 3 for user in self.users[customer]]
        while True:
            await asyncio.sleep(chooser.expovariate(len(users) / RESTART_EVERY_SECONDS))
            user = chooser.choice(users)
            self.command("start", range(user, user + 1), 1)

    async def has_people(self, count: int) -> None:
        page = await self.cluster.get("http-1", "/v1/people?limit=1")
        expect(page["count"] >= count, f"the directory has {page['count']:,} of {count:,} people")

    async def leader(self) -> str:
        """Returns the leader of the group with the most users."""
        managers = [manager["status"] for manager in (await self.cluster.get("http-1", "/v1/status"))["managers"] if manager["reachable"]]
        led = [(group["slots"], manager["name"]) for manager in managers for group in manager["groups"] if group["role"] == "leader"]
        expect(led and max(led)[0] > 0, "no group with users has a leader")
        return str(max(led)[1])

    async def wait_until_well(self) -> float:
        """Waits as an operator does between two steps of maintenance. Returns the seconds."""

        async def is_well() -> None:
            verdict = (await self.cluster.get("http-1", "/v1/status"))["verdict"]
            findings = [finding for finding in verdict["findings"] if finding["severity"] != "warning" or finding["kind"] == "joining"]
            expect(not findings, f"the cluster is not well: {', '.join(finding['kind'] for finding in findings)}")

        start = time.monotonic()
        await eventually(is_well, timeout=MAX_WAIT, pause=1)
        return time.monotonic() - start

    async def start(self, *names: str) -> None:
        self.note("action", text=f"starting {', '.join(names)}")
        for name in names:
            self.cluster.launch(self.options.binary, name)
            share_priority(self.cluster.running[name].pid)
        for name in names:
            await eventually(self.cluster.request, name, "GET", "/readyz", timeout=MAX_WAIT, pause=0.1)
        self.note("action", text=f"ready: {', '.join(names)}")

    async def stop(self, name: str) -> None:
        self.note("action", text=f"stopping {name}")
        try:
            await self.cluster.stop(name)
        except subprocess.TimeoutExpired as error:
            raise Failure(f"{name} still runs {error.timeout:.0f} s after SIGTERM") from error

    async def restart(self, manager: str) -> float:
        """Starts a manager that has its data. Returns the seconds until it is ready."""
        start = time.monotonic()
        try:
            await self.start(manager)
        finally:
            self.record.restarts.append(time.monotonic() - start)
        return self.record.restarts[-1]

    async def wait(self, minutes: float) -> None:
        await asyncio.sleep(minutes * self.options.minute)

    def command(self, verb: str, users: range | None = None, seconds: float | None = None) -> None:
        assert self.generator and self.generator.stdin
        words = [verb, users and f"{users.start}..{users.stop}", seconds]
        self.generator.stdin.write(f"{' '.join(str(word) for word in words if word)}\n".encode())
        self.commands += 1

    async def until(self, is_reached: Callable[[Any], bool], failure: str, seconds: float = MAX_WAIT) -> None:
        deadline = time.monotonic() + seconds
        while not is_reached(await self.next_second()):
            expect(time.monotonic() < deadline, f"{failure} after {seconds} s")

    async def next_second(self) -> Any:
        """Returns the generator's next figures that follow all commands so far."""
        commands = self.commands
        while (second := await self.line("second"))["commands"] < commands:
            pass
        return second

    async def line(self, kind: str, timeout: float = MAX_WAIT) -> Any:
        """Returns the generator's next line of a kind."""
        lines, deadline = self.record.lines[kind], time.monotonic() + timeout
        count = len(lines)
        while len(lines) == count:
            self.expect_phones()
            expect(time.monotonic() < deadline, "vedette-load is silent")
            await asyncio.sleep(0.1)
        return lines[-1]

    def expect_phones(self) -> None:
        assert self.generator and self.generator.stdout
        expect(not self.generator.stdout.at_eof(), "vedette-load has ended")

    async def follow_phones(self) -> None:
        assert self.generator and self.generator.stdout
        async for text in self.generator.stdout:
            line = json.loads(text)
            self.note(**line)
            if line["kind"] == "second" and len(self.record.lines["second"]) % 10 == 0:
                progress(f"  {self.record.last_seconds(10)}")

    async def sample(self) -> None:
        while True:
            helpers = {"script": os.getpid(), "billing": self.billing.process.pid if self.billing.process else 0}
            tools = {name: usage for name, pid in helpers.items() if (usage := usage_of(pid))}
            self.note("usage", processes=self.usage_of(self.cluster), tools=tools, machine=usage_of_machine())
            if "billing" in tools:
                share_priority(helpers["billing"])
            await asyncio.sleep(1)

    def usage_of(self, cluster: Cluster) -> dict[str, dict[str, float]]:
        return {name: usage for name, process in cluster.running.items() if (usage := usage_of(process.pid))}

    async def keep_metrics(self, phase: str) -> None:
        folder = self.folder / "metrics"
        folder.mkdir(exist_ok=True)

        async def keep(name: str, path: str) -> None:
            with contextlib.suppress(Failure):
                (folder / f"{phase}.{name}.{Path(path).name}").write_bytes(await self.cluster.request(name, "GET", path))

        await asyncio.gather(keep("http-1", "/v1/status"), *(keep(name, "/metrics") for name in self.cluster.running))

    def note(self, kind: str, **fields: Any) -> None:
        line = {"kind": kind, "time": time.time()} | fields
        self.record.lines[kind].append(line)
        self.series.write(json.dumps(line, separators=(",", ":")) + "\n")


EVENTS: dict[str, tuple[str, Callable[[Provider], Awaitable[str]]]] = {
    "power": ("power returns", Provider.power),
    "kill": ("power returns, leader killed", Provider.kill),
    "billing": ("billing down", Provider.lose_billing),
    "block": ("block", Provider.block),
    "customers": ("20 new customers", Provider.add_customers),
    "dispatcher": ("dispatcher replaced", Provider.replace_dispatcher),
    "growth": ("growth to five", Provider.grow),
    "roll": ("rolling restart", Provider.roll),
}


def event_names(text: str) -> list[str]:
    names = [] if text == "none" else text.split(",")
    if unknown := set(names) - set(EVENTS):
        raise argparse.ArgumentTypeError(f"there is no event {unknown.pop()}; choose from {', '.join(EVENTS)}")
    return [name for name in EVENTS if name in names]


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("folder", metavar="FOLDER", type=lambda text: Path(text).absolute(), help="a new folder")
    parser.add_argument("--binary", required=True, type=os.path.abspath, help="an optimised vedette")
    parser.add_argument("--load", required=True, type=os.path.abspath, help="vedette-load; optimised for a size above 0.01")
    parser.add_argument("--billing", type=os.path.abspath, help="a vedette of this version, whose example server is billing [--binary]")
    parser.add_argument("--size", type=float, default=1, help="scales the customers, the largest one and billing's rate; from 0.01 [1]")
    parser.add_argument("--events", type=event_names, default=list(EVENTS), metavar="EVENT,...", help="or none [all]")
    parser.add_argument("--minute", type=float, default=60, metavar="SECONDS", help="shortens quiet minutes, pauses and the outage [60]")
    parser.add_argument("--calls-per-hour", type=float, default=2, metavar="N", help="of each extension [2]")
    parser.add_argument("--beside", type=Path, metavar="FILE", help="the day.json of a smaller day, to compare the cost of an extension")
    parser.add_argument("--only-losses", action="store_true", help="for a busy machine: waits and costs do not decide the exit status")
    options = parser.parse_args()
    if not options.size >= 0.01:
        parser.error(f"--size {options.size} has too few customers for the events; give at least 0.01")
    if options.folder.exists():
        parser.error(f"{options.folder} exists; name a new folder")
    for file in filter(None, [options.binary, options.load, options.billing, options.beside]):
        if not os.path.isfile(file):
            parser.error(f"{file} is no file")
    return options


def main() -> int:
    options = parse_options()
    smaller = json.loads(options.beside.read_text()) if options.beside else None
    options.folder.mkdir(parents=True)
    os.environ.update(sizes.environment(100_000) | dict(os.environ))
    provider = Provider(options)
    try:
        asyncio.run(provider.play())
    except (Failure, asyncio.CancelledError) as failure:
        provider.record.failure = str(failure) or "interrupted"
        progress(f"the day ends early: {provider.record.failure}; the logs are in {options.folder}")
    finally:
        for data in options.folder.glob("manager-?/"):
            shutil.rmtree(data)
    if not provider.record.phases:
        return 2

    summary = summarise(provider.record, smaller)
    (options.folder / "day.json").write_text(json.dumps(summary, indent=1) + "\n")
    (options.folder / "day.svg").write_text(plot(summary))
    (options.folder / "day.md").write_text(as_text(summary))
    print(as_text(summary), end="")
    deciding = [row for row in summary["rows"] if row["target"] == 0 or not options.only_losses]
    return 1 if summary["failure"] or any(row["is_met"] is False for row in deciding) else 0


if __name__ == "__main__":
    sys.exit(main())
