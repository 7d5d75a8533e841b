#!/usr/bin/env python3
"""Measures a cluster whose billing system is limited: a burst, an outage and a block at the size of a provider.

    scripts/load/billing.py --binary target/dist/vedette --load target/dist/vedette-load [--size 0.1] [PART...]

Each part has a cluster of its own on this machine: three managers, one dispatcher and one auth-adapter, with the default settings. All
phones are behind one trusted proxy. Billing is the example server, and answers 500 requests a second, each in 20 ms.

  marked    2,000 phones of one customer return within 10 s with 20 keys each, while 199 other customers go on; billing marks its answers
  http      the same with billing over HTTP
  unmarked  500 such phones, with a gRPC server for 0.5.0
  outage    billing is down for ten minutes, in which 1,000,000 subscriptions are refreshed, and the adapter and a manager restart
  memory    billing is down for ten minutes, in which 100,000 accounts refresh their registrations and publications
  block     a reported block, and one that billing could not report, among 10,000 accounts of 20 keys

The output is a Markdown table. Exit status: 0 all targets are met, 1 a target is missed or a part could not run.
"""

import argparse
import asyncio
import contextlib
import json
import math
import os
import re
import subprocess
import sys
import tempfile
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))

from kit.checks import Failure, eventually, expect
from kit.cluster import Cluster
from kit.phone import Phone, Refused, Watch
from sip import TIMER_E

CUSTOMERS = 200
KEYS = 20
# Billing: answers in a second, the time of each, and their lifetime.
RATE, LATENCY_MS, CACHE_SECONDS = 500, 20, 60
BURST_SECONDS = 10
OUTAGE_SECONDS = 600
# Longer than the 10 s for which a lost stream of changes counts as a gap. The adapter then pauses longest between its attempts.
ABSENCE_SECONDS = 17
# In seconds, for a preparation and for a block to act.
MAX_WAIT = 1800


@dataclass(frozen=True)
class Account:
    """Named as vedette-load names its users."""

    number: int
    customer: int

    @property
    def user(self) -> str:
        return f"u{self.number}"

    @property
    def domain(self) -> str:
        return f"t{self.customer}.vedette.test"

    @property
    def tenant(self) -> str:
        return self.domain

    @property
    def uri(self) -> str:
        return f"sip:{self.user}@{self.domain}"


@dataclass(frozen=True)
class Row:
    what: str
    measured: str
    target: str
    is_met: bool


class Size:
    """Scales the customers, the burst and billing's rate alike, so that queues and checks take as long as at the full size."""

    def __init__(self, factor: float) -> None:
        self.factor = factor
        self.customers = self.of(CUSTOMERS, 4)
        self.rate = self.of(RATE, 10)
        # With the root, a small run also has fewer refreshes in a second.
        self.outage_seconds = max(30, round(OUTAGE_SECONDS * math.sqrt(factor)))

    def of(self, full: int, least: int) -> int:
        return max(least, round(full * self.factor))

    def accounts(self, each: int) -> list[Account]:
        return [Account(number, number // each) for number in range(self.customers * each)]


class GrpcBilling:
    """The example server in a process of its own."""

    def __init__(self, options: argparse.Namespace, folder: Path, port: int, admin_port: int, flags: Sequence[str]) -> None:
        self.file, self.log, self.admin_port = folder / "customers.toml", folder / "billing.log", admin_port
        self.settings = [f'billing = "http://127.0.0.1:{port}"']
        self.command = [options.billing or options.binary, "tour", "--child", "billing", f"--accounts={self.file}"]
        self.command += [f"--listen=127.0.0.1:{port}", f"--admin=127.0.0.1:{admin_port}", f"--delay-ms={LATENCY_MS}", *flags]
        self.process: subprocess.Popen[bytes] | None = None

    async def start(self, accounts: list[Account], rate: int, blocked: Sequence[Account] = ()) -> None:
        def entry(account: Account) -> str:
            fields = {"uri": account.uri, "password": f"{account.user}-pw", "tenant": account.tenant, "blocked": account in blocked}
            fields |= {"name": f"User {account.number}", "person_id": account.user}
            return "[[customer]]\n" + "".join(f"{name} = {json.dumps(value)}\n" for name, value in fields.items())

        self.file.write_text("".join(map(entry, accounts)))
        await self.resume(rate)

    async def resume(self, rate: int) -> None:
        """Starts the server with the accounts of its last start."""
        with self.log.open("ab") as log:
            command = [*self.command, f"--rate={rate}"]
            self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True)
        await eventually(self.tell, "calls", pause=0.05)

    async def tell(self, command: str) -> str:
        if not self.process or self.process.poll() is not None:
            sys.exit(f"The example server has ended; give --billing a vedette of this version.\n{self.log.read_text()[-400:]}")
        try:
            reader, writer = await asyncio.open_connection("127.0.0.1", self.admin_port)
        except OSError as error:
            raise Failure(f"billing does not listen: {error}") from error
        writer.write(f"{command}\n".encode())
        answer = await reader.readline()
        writer.close()
        expect(not answer.startswith(b"error"), f"{command}: {answer!r}")
        return answer.decode()

    async def requests(self, domain: str) -> int:
        """Returns the requests of a domain's accounts. Needs --trace, which lacks abandoned requests, so these count for every domain."""
        answered = re.findall(r'^Authorise.* by "[^"]*@([^"]*)"', self.log.read_text(), re.MULTILINE)
        received = int((await self.tell("calls")).split()[0])
        return received - (len(answered) - answered.count(domain))

    def stop(self) -> None:
        if self.process:
            self.process.kill()
            self.process.wait()


class HttpBilling:
    """A billing system with HTTP and JSON, in this process. A request uses its turn even if its client has given up."""

    def __init__(self, port: int) -> None:
        self.port, self.interval, self.next_turn = port, 0.0, 0.0
        self.domains: list[str] = []
        self.settings = ["[auth.http]", f'url = "http://127.0.0.1:{port}/{{user}}/{{host}}"']
        self.settings += ["[auth.http.answer]", 'found = "/account"', 'password = "/account/password"']
        self.server: asyncio.Server | None = None

    async def start(self, _: list[Account], rate: int) -> None:
        self.interval = 1 / rate
        self.server = await asyncio.start_server(self.serve, "127.0.0.1", self.port, backlog=4096)

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.closing(writer), contextlib.suppress(asyncio.IncompleteReadError, asyncio.CancelledError, OSError):
            while True:
                path = (await reader.readuntil(b"\r\n\r\n")).decode().split()[1]
                user, _, domain = path[1:].partition("/")
                self.domains.append(domain)
                turn = max(time.monotonic(), self.next_turn)
                self.next_turn = turn + self.interval
                await asyncio.sleep(turn + LATENCY_MS / 1000 - time.monotonic())
                body = json.dumps({"account": {"password": f"{user}-pw"}})
                writer.write(f"HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())

    async def requests(self, domain: str) -> int:
        return self.domains.count(domain)

    def stop(self) -> None:
        if self.server:
            self.server.close()


class Bench:
    """The cluster of one part, with its billing system and its phones."""

    def __init__(self, options: argparse.Namespace, folder: Path) -> None:
        self.options, self.folder, self.size = options, folder, Size(options.size)
        domains = [Account(0, customer).domain for customer in range(self.size.customers)]
        tenants = ", ".join(f'{{ name = "{domain}", domains = ["{domain}"] }}' for domain in domains)
        self.cluster = Cluster(
            folder,
            domains,
            shared_settings=[f"tenants = [{tenants}]"],
            dispatcher_settings=['trusted_peers = ["127.0.0.1"]'],
            adapter_settings=["# Set by `start`."],
        )
        self.cleanup = contextlib.ExitStack()
        self.cleanup.callback(lambda: self.cluster.kill(*self.cluster.running))

    def grpc_billing(self, *flags: str) -> GrpcBilling:
        return GrpcBilling(self.options, self.folder, self.cluster.port("billing", "grpc"), self.cluster.port("billing", "admin"), flags)

    async def start(self, billing: GrpcBilling | HttpBilling, accounts: list[Account], rate: int) -> None:
        """Returns when the cluster serves, and has billing's people."""
        self.cleanup.callback(billing.stop)
        await billing.start(accounts, rate)
        self.cluster.adapter_settings = billing.settings
        await self.cluster.start(self.options.binary, *self.cluster.processes)
        if isinstance(billing, GrpcBilling):
            await eventually(self.has_people, len(accounts), timeout=MAX_WAIT, pause=1)
        # A service that has run for a while has had a marked answer, after which each manager has read the list.
        for _ in range(10):
            await eventually(self.watch_itself, accounts[-1])
            await asyncio.sleep(self.options.settle / 10)

    async def has_people(self, count: int) -> None:
        page = await self.cluster.get("http-1", f"/v1/people?offset={count - 1}&limit=1")
        expect(page["people"], f"the directory has fewer than {count} people")

    async def phone(self, account: Account) -> Phone:
        phone = await Phone(account.user, account.domain, f"{account.user}-pw").connect("udp", self.cluster.sip)
        phone.pauses, phone.expires = TIMER_E, 3600
        self.cleanup.callback(phone.hang_up)
        return phone

    async def watch_itself(self, account: Account) -> Watch:
        return await (await self.phone(account)).subscribe(account.user)

    @contextlib.asynccontextmanager
    async def fleet(self, users: int, each: int, keys: int, *flags: str) -> AsyncIterator["Fleet"]:
        command = [self.options.load, "fleet", "--target", "{}:{}".format(*self.cluster.sip), "--password=%u-pw", "--patience=32"]
        command += [f"--users={users}", f"--tenant-size={each}", f"--lamps={keys}", "--list-percent=0", "--leave", "--json", *flags]
        process = await asyncio.create_subprocess_exec(*command, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        fleet = Fleet(process)
        try:
            yield fleet
        finally:
            if process.returncode is None:
                process.kill()
            await fleet.reader

    def adapter_mib(self, field: str) -> float:
        status = Path(f"/proc/{self.cluster.running['auth'].pid}/status").read_text()
        return int(re.findall(rf"{field}:\s*(\d+)", status)[0]) / 1024


class Fleet:
    """A run of vedette-load."""

    def __init__(self, process: asyncio.subprocess.Process) -> None:
        self.process, self.last_line, self.has_started = process, "", asyncio.Event()
        self.reader = asyncio.create_task(self.read())

    async def read(self) -> bytes:
        """Passes the progress on. Returns the report."""
        assert self.process.stderr and self.process.stdout
        async for line in self.process.stderr:
            self.last_line = line.decode().strip()
            if not self.last_line.startswith("stay:"):
                print(f"  {self.last_line}", file=sys.stderr)
            if self.last_line == "the phones have started":
                self.has_started.set()
        report = await self.process.stdout.read()
        await self.process.wait()
        self.has_started.set()
        return report

    async def started(self) -> None:
        await self.has_started.wait()
        expect(self.process.returncode is None, self.last_line)

    async def losses(self) -> dict[str, int]:
        report: Any = await self.reader
        expect(report, self.last_line)
        return dict(json.loads(report)["losses"])


def in_words(losses: dict[str, int]) -> str:
    return ", ".join(f"{count:,} {name.partition('.')[2] or name}" for name, count in losses.items()) or "none"


async def timed(request: Awaitable[object]) -> float | None:
    """Returns the seconds until the 2xx, or None after a refusal."""
    start = time.monotonic()
    try:
        await request
    except Refused:
        return None
    return time.monotonic() - start


async def burst(bench: Bench, billing: GrpcBilling | HttpBilling, full_phones: int, most_requests: int | None) -> list[Row]:
    phones, each = bench.size.of(full_phones, KEYS + 1), 50
    # In turns of the customers.
    count = bench.size.customers - 1
    others = [Account(phones + index, 1 + index % count) for index in range(count * each)]
    await bench.start(billing, [Account(number, 0) for number in range(phones)] + others, bench.size.rate)
    domain = Account(0, 0).domain
    before = await billing.requests(domain)

    async def register_and_watch(account: Account, colleague: Account) -> list[float | None]:
        phone = await bench.phone(account)
        return [await timed(phone.register()), await timed(phone.subscribe(colleague.user))]

    bystanders = []
    async with bench.fleet(phones, phones, KEYS, "--register", f"--within={BURST_SECONDS}") as fleet:
        # Each of these accounts is new to the caches.
        for account, colleague in zip(others, others[count:], strict=False):
            if fleet.reader.done():
                break
            bystanders.append(asyncio.create_task(register_and_watch(account, colleague)))
            await asyncio.sleep(1 / bench.size.of(10, 1))
        waits = [wait for pair in await asyncio.gather(*bystanders) for wait in pair]
        losses = await fleet.losses()

    served = sorted(wait for wait in waits if wait is not None)
    refused, p99 = len(waits) - len(served), served[math.ceil(0.99 * len(served)) - 1] if served else math.inf
    rows = [
        Row(f"refused or lost of the {phones * (KEYS + 1):,} requests of {phones:,} phones", in_words(losses), "none", not losses),
        Row(
            "the other customers' REGISTERs and new keys",
            f"{refused} of {len(waits)} refused; p99 {p99:.2f} s",
            "none refused; p99 below 1 s",
            refused == 0 and p99 < 1,
        ),
    ]
    if most_requests:
        requests = (await billing.requests(domain) - before) / phones
        # A refused request may not have reached billing, so few requests prove nothing then.
        is_met = requests <= most_requests and not losses
        rows.append(Row("billing's requests", f"{requests:.2f} a phone", f"at most {most_requests}, with all served", is_met))
    return rows


async def marked(bench: Bench) -> list[Row]:
    return await burst(bench, bench.grpc_billing("--trace"), 2000, 2)


async def http(bench: Bench) -> list[Row]:
    return await burst(bench, HttpBilling(bench.cluster.port("billing", "http")), 2000, 2)


async def unmarked(bench: Bench) -> list[Row]:
    return await burst(bench, bench.grpc_billing("--trace", "--lie=for-0.5.0"), 500, None)


async def start_for_outage(bench: Bench, each: int) -> tuple[GrpcBilling, int]:
    """Billing's rate has no limit here, because it answers only in the preparation. Its answers expire early in a short outage too."""
    billing = bench.grpc_billing(f"--cache-seconds={CACHE_SECONDS * bench.size.outage_seconds // OUTAGE_SECONDS}")
    accounts = bench.size.accounts(each)
    await bench.start(billing, accounts, 0)
    return billing, len(accounts)


async def outage(bench: Bench) -> list[Row]:
    cluster, seconds, each = bench.cluster, bench.size.outage_seconds, 250
    billing, users = await start_for_outage(bench, each)
    async with bench.fleet(users, each, KEYS, f"--refresh-within={seconds}") as fleet:
        await fleet.started()
        billing.stop()
        for process in ["auth", "manager-2"]:
            await asyncio.sleep(seconds / 4)
            await cluster.stop(process)
            # An adapter is not ready until it has reached billing.
            cluster.launch(bench.options.binary, process)
        losses = await fleet.losses()
    what = f"refused or ended of {users * KEYS:,} subscriptions in {seconds} s without billing, with two restarts"
    return [Row(what, in_words(losses), "none", not losses)]


async def memory(bench: Bench) -> list[Row]:
    seconds, each = bench.size.outage_seconds, 500
    billing, users = await start_for_outage(bench, each)
    # The keys put their answers into the adapter's cache too.
    async with bench.fleet(users, each, 2, "--register", "--publish", f"--refresh-within={seconds}") as fleet:
        await fleet.started()
        billing.stop()
        losses = await fleet.losses()
    mib, heap = bench.adapter_mib("VmHWM"), bench.adapter_mib("RssAnon")
    return [
        Row(f"refused refreshes of {users:,} accounts in {seconds} s without billing", in_words(losses), "none", not losses),
        Row("the adapter's peak memory", f"{mib:.0f} MiB; {heap:.0f} MiB without its code at the end", "128 MiB", mib <= 128),
    ]


async def seconds_to_end(watches: list[Watch], start: float) -> float:
    ends = [await watch.until(lambda notify: notify.is_last, start + MAX_WAIT - time.monotonic()) for watch in watches]
    return max(notify.at for notify in ends) - start


async def block(bench: Bench) -> list[Row]:
    each = 50
    billing, accounts = bench.grpc_billing(), bench.size.accounts(each)
    await bench.start(billing, accounts, 0)
    # The last of many blocked accounts stands for the end of the check, whatever its order is.
    reported, *unreported = accounts[:: len(accounts) // bench.size.of(50, 3)]
    async with bench.fleet(len(accounts), each, KEYS, f"--stay={2 * MAX_WAIT}") as fleet:
        await fleet.started()
        first, *watches = [await bench.watch_itself(account) for account in [reported, *unreported]]
        # One account costs the same calls at every size.
        await billing.tell(f"rate {RATE}")

        start = time.monotonic()
        await billing.tell(f"block {reported.uri}")
        quick = await seconds_to_end([first], start)

        billing.stop()
        await asyncio.sleep(ABSENCE_SECONDS)
        await billing.start(accounts, bench.size.rate, [reported, *unreported])
        slow = await seconds_to_end(watches, time.monotonic())
    return [
        Row("a reported block acts after", f"{quick:.2f} s", "1 s", quick <= 1),
        Row(f"a block that billing could not report, among {len(accounts):,} accounts", f"{slow:.1f} s", "30 s", slow <= 30),
    ]


PARTS: dict[str, Callable[[Bench], Awaitable[list[Row]]]] = {
    part.__name__: part for part in (marked, http, unmarked, outage, memory, block)
}


async def measure(options: argparse.Namespace, name: str, folder: Path) -> list[Row]:
    folder.mkdir(parents=True)
    bench = Bench(options, folder)
    with bench.cleanup:
        try:
            return await PARTS[name](bench)
        except Failure as failure:
            return [Row("no figures", str(failure), "", False)]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("parts", nargs="*", metavar="PART", help="[all]")
    parser.add_argument("--binary", required=True, type=os.path.abspath, help="the vedette to measure; optimised for the full size")
    parser.add_argument("--load", required=True, type=os.path.abspath, help="vedette-load")
    parser.add_argument("--billing", type=os.path.abspath, help="a vedette of this version, whose example server is billing [--binary]")
    parser.add_argument("--size", type=float, default=1, help="scales customers, the burst, billing's rate and the outage: 0.02 to 1 [1]")
    parser.add_argument("--settle", type=float, default=35, help="the seconds for which a new cluster serves before the load [35]")
    parser.add_argument("--folder", type=Path, help="a new folder that keeps the settings and logs")
    options = parser.parse_args()
    if unknown := set(options.parts) - set(PARTS):
        parser.error(f"there is no part {unknown.pop()}; choose from {', '.join(PARTS)}")

    print("| part | figure | measured | target | |\n|---|---|---|---|---|", flush=True)
    is_met = True
    for name in options.parts or PARTS:
        with tempfile.TemporaryDirectory() as temporary:
            for row in asyncio.run(measure(options, name, (options.folder or Path(temporary)) / name)):
                print(f"| {name} | {row.what} | {row.measured} | {row.target} | {'met' if row.is_met else 'MISSED'} |", flush=True)
                is_met &= row.is_met
    sys.exit(0 if is_met else 1)


if __name__ == "__main__":
    main()
