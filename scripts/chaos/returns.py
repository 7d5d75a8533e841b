#!/usr/bin/env python3
"""Lets a part of the service fail and return, and then a second part fail, during an office day on network namespaces.

    sudo scripts/chaos/returns.py disk FOLDER --binary FILE --users 1000

Phones check their writes and dialogs (office.py), and the verdict is checked throughout (verdicts.py). FOLDER must not exist; it gets
settings, data, logs and the verdicts. Needs root, ip, nft and libfaketime. Exit status: 0 no violation, 1 violations, 2 the test could
not run.
"""

import argparse
import contextlib
import datetime
import json
import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from typing import Any

from hosts import Hosts
from office import CheckedPhones, OfficeDay, serve_webhook
from phones import DOMAIN
from service import DISPATCHERS, HOUR, OPERATOR, PHONES, TOKEN, YEAR, Cluster, until
from verdicts import NAMED_SECONDS, WELL_SECONDS, Verdicts

MANAGERS, STANDBYS, SPARE, VIRTUAL = (1, 2, 3), (11, 12, 13), 20, 100
SUBNET = "10.78.3"
GROUPS = 3
# Several verdicts must name the part, and each may wait for a manager that does not answer.
FAULT_SECONDS = NAMED_SECONDS + 5
SERVED_SECONDS = 20
# A leader notices after 7 s that it is unreachable, and then transfers a group each second.
TRANSFER_SECONDS = 15
PERSON = f"clerk@{DOMAIN}"


class Run:
    """The steps that the scenarios share."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster, self.hosts = cluster, cluster.hosts
        self.phones = CheckedPhones(cluster)
        self.verdicts = Verdicts(cluster)
        self.violations: list[str] = []

    @contextlib.contextmanager
    def failure(self, what: str, *hosts: int) -> Iterator[None]:
        """The block breaks these hosts. Phones must be served all the same, and the failure lasts until the verdict must name the hosts."""
        announce(what)
        with self.verdicts.fault(*map(self.cluster.part, hosts)) as fault:
            yield
            self.phones.await_service(SERVED_SECONDS)
            time.sleep(max(0, fault.began + FAULT_SECONDS - time.time()))

    def recover(self, what: str, *hosts: int, may_exit: bool = False) -> None:
        """Starts these hosts, and waits for the verdict and the phones. `may_exit`: they may need a second start."""
        announce(what)
        self.cluster.start(*hosts)
        for host in self.verdicts.await_well():
            self.expect(may_exit and host in hosts, f"host {host} does not exit by itself")
        self.phones.await_service(SERVED_SECONDS)

    def fail_leader(self) -> None:
        leader = until("a leader", self.cluster.leader)
        with self.failure(f"the leader m{leader} is killed", leader):
            self.cluster.kill(leader)
        self.recover(f"m{leader} returns", leader)

    def call(self, method: str, path: str, body: Any = None, **options: Any) -> str:
        """Repeats a request of the API until it succeeds."""
        return until(f"a 2xx to {method} {path}", partial(self.cluster.request, method, path, body, **options), WELL_SECONDS)

    def set_note(self, note: str, host: int = OPERATOR) -> None:
        self.call("PUT", f"/v1/presence/{PERSON}/sources/desk", {"status": "away", "note": note}, host=host)

    def shows_note(self, note: str, host: int = OPERATOR) -> bool:
        return note in self.call("GET", f"/v1/presence/{PERSON}", host=host)

    def back_up(self) -> Path:
        file = self.cluster.folder / "backup"
        self.set_note("before the backup")
        execute(self.cluster.ctl("backup", file))
        execute(self.hosts.command(OPERATOR, self.cluster.binary, "backup", "check", file))
        self.set_note("after the backup")
        return file

    def restore(self, file: Path, host: int, flag: str) -> None:
        execute(self.hosts.command(host, self.cluster.binary, "restore", file, "--data", self.cluster.data(host), "--name", "m1", flag))

    def await_finding(self, kind: str, host: int = OPERATOR) -> None:
        def is_found() -> bool:
            verdict = json.loads(self.call("GET", "/v1/status", host=host))["verdict"]
            return any(finding["kind"] == kind for finding in verdict["findings"])

        until(f"the finding {kind}", is_found, FAULT_SECONDS)

    def expect(self, is_true: bool, rule: str) -> None:
        if not is_true:
            self.violations.append(f"not true: {rule}")


def address(run: Run) -> None:
    """the virtual address moves, and its dispatcher returns without it; twice"""
    for failing, other in (DISPATCHERS, DISPATCHERS[::-1]):
        with run.failure(f"dispatcher {failing} is killed, and the address moves", failing):
            run.cluster.kill(failing)
            run.hosts.move_address(VIRTUAL, other)
        run.recover(f"dispatcher {failing} returns without the address", failing)
        run.phones.add_watchers()
    run.fail_leader()


def unreachable(run: Run) -> None:
    """a firewall closes the gRPC port of each manager in turn; then the leader fails"""
    for host in MANAGERS:
        with run.failure(f"m{host} becomes unreachable", host):
            run.hosts.close_port(host, 7200)
            time.sleep(TRANSFER_SECONDS)
        run.hosts.heal()
        run.recover(f"m{host} is reachable")
    run.fail_leader()


def disk(run: Run) -> None:
    """a manager returns on a snapshot of its running disk; then another disk is lost"""
    with run.failure("the disk of m3 is copied"):
        run.cluster.copy_disk(3)
    with run.verdicts.fault():
        run.cluster.kill(3)
        run.cluster.revert_disk(3)
    # The next disk is lost as soon as the verdict is well, so a verdict that is well too early stops the phones.
    run.recover("m3 returns on the copy", 3, may_exit=True)
    with run.failure("m2 loses its disk", 2):
        run.cluster.kill(2)
        run.cluster.erase_disk(2)
    run.recover("m2 returns with an empty disk", 2)
    run.fail_leader()


def one_clock(run: Run) -> None:
    """a manager returns with its clock two hours or two years off; then another manager fails"""
    with dates_are_kept(run):
        for host, error in [(1, 2 * HOUR), (2, 2 * YEAR), (3, -2 * YEAR)]:
            other = host % len(MANAGERS) + 1
            with run.failure(f"m{host} returns with its clock off by {error // HOUR:+} hours", host):
                run.cluster.kill(host)
                run.cluster.set_clock(host, error)
                run.cluster.start(host)
                run.await_finding("clock_wrong")
            with run.failure(f"m{other} is killed", other):
                run.cluster.kill(other)
            run.cluster.set_clock(host, 0)
            run.recover(f"the clock is set, and m{other} returns", other)


def all_clocks(run: Run) -> None:
    """all clocks jump ahead by two hours or two years; the leader fails, and returns with the right time"""
    with dates_are_kept(run):
        for error in (2 * HOUR, 2 * YEAR):
            with run.failure(f"all clocks jump by {error // HOUR} hours"):
                for host in MANAGERS:
                    run.cluster.set_clock(host, error)
                run.await_finding("time_jumped")
            leader = until("a leader", run.cluster.leader)
            with run.failure(f"the leader m{leader} is killed", leader):
                run.cluster.kill(leader)
            for host in MANAGERS:
                run.cluster.set_clock(host, 0)
            run.recover(f"the clocks are set, and m{leader} returns", leader)


@contextlib.contextmanager
def dates_are_kept(run: Run) -> Iterator[None]:
    """Checks that the block deletes nothing by age, and leaves the right time."""
    token = json.loads(run.call("POST", "/v1/tokens", {"name": "short", "role": "operator", "expires": "1h"}))["token"]
    run.set_note("before the wrong time")
    yield
    run.set_note("after the wrong time")
    history = partial(run.call, "GET", f"/v1/history/{PERSON}?format=ndjson", token=token)
    row = until("the change in the history", lambda: next((row for row in history().splitlines() if "after the wrong" in row), None))
    ahead = datetime.datetime.fromisoformat(json.loads(row)["at"]).timestamp() - time.time()
    run.expect(abs(ahead) < HOUR / 10, "a change is recorded at the true time")
    run.expect("before the wrong time" in history(), "the history keeps an earlier change")


def switchover(run: Run) -> None:
    """the second site takes over, the first fails and returns, and takes over again"""
    for site, serving, following in [("two", STANDBYS, MANAGERS), ("-", MANAGERS, STANDBYS)]:
        announce(f"switchover to site {site}")
        with run.verdicts.fault():
            execute(run.cluster.ctl("site", "switchover", "--to", site))
        run.recover("the switchover has ended")
        run.expect(until("a leader", run.cluster.leader) in serving, f"site {site} leads")
        with run.failure("the other site is killed", *following):
            run.cluster.kill(*following)
        run.recover("the other site returns", *following)


def drill(run: Run) -> None:
    """a copy with production's settings runs beside production, whose leader then fails"""
    cluster, spare = run.cluster, run.hosts.address(SPARE)
    url, events = serve_webhook(run.hosts.address(PHONES))
    run.call("PUT", "/v1/connectors/crm", {"kind": "webhook", "url": url, "secret": "whsec_" + "QUJD" * 8})
    run.hosts.count_packets(SPARE, (PHONES, VIRTUAL, *DISPATCHERS))
    run.restore(run.back_up(), SPARE, "--drill")

    # The drill is no fault, so production's verdict must stay well. Only the listeners and the folder differ from those of m1.
    announce("the drill starts")
    settings = cluster.settings(SPARE).replace(f'name = "m{SPARE}"', 'name = "m1"')
    api = f'[http]\nmanagers = ["{spare}:7200"]\ntoken = "{TOKEN}"\n'
    (cluster.folder / f"{SPARE}.toml").write_text(settings.replace("[http]\n", api))
    cluster.start(SPARE)
    until("the state of the backup in the drill", partial(run.shows_note, "before the backup", SPARE))
    run.await_finding("drill", SPARE)
    run.set_note("only in the drill", SPARE)
    time.sleep(FAULT_SECONDS)
    run.fail_leader()

    run.expect(run.shows_note("after the backup"), "production keeps its state")
    run.expect(run.shows_note("only in the drill", SPARE), "the drill keeps its state")
    run.set_note("beside the drill")
    until("production's change at the webhook", lambda: any("beside the drill" in event for event in events))
    run.expect(run.hosts.counted_packets(SPARE) == 0, "the drill sends nothing to the webhook, the PBX, the phones or the dispatchers")


def backup(run: Run) -> None:
    """the cluster returns from a backup, and two managers with their old disks; then the leader fails"""
    file = run.back_up()
    run.phones.await_service(SERVED_SECONDS)
    announce("all managers are killed, and m1 is restored")
    with run.verdicts.fault():
        run.cluster.kill(*MANAGERS)
        run.restore(file, 1, "--replace")
        run.phones.expect_older_state()
        run.cluster.start(1)
        until("the state of the backup", partial(run.shows_note, "before the backup"))
        announce("m2 and m3 return with the disks of the old cluster")
        run.cluster.start(2, 3)
        # A cluster of one manager is well too.
        until("three managers", partial(survives_a_manager, run.cluster))
    run.recover("m2 and m3 have joined")
    run.fail_leader()
    run.expect(run.shows_note("before the backup"), "the state of the old cluster does not return")


def survives_a_manager(cluster: Cluster) -> bool:
    cluster.restart_ended()
    verdict = cluster.status().get("verdict")
    return bool(verdict and verdict["can_fail"]["managers"] > 0)


# With the seconds of the office day, which must outlast the faults.
SCENARIOS: dict[str, tuple[Callable[[Run], None], int]] = {
    "address": (address, 130),
    "unreachable": (unreachable, 170),
    "disk": (disk, 130),
    "one-clock": (one_clock, 170),
    "all-clocks": (all_clocks, 130),
    "switchover": (switchover, 130),
    "drill": (drill, 90),
    "backup": (backup, 110),
}


def play(options: argparse.Namespace, cleanup: contextlib.ExitStack) -> list[str]:
    scenario, seconds = SCENARIOS[options.scenario]
    seconds = options.seconds or seconds
    cluster = prepare_cluster(options, cleanup)
    office = OfficeDay(cluster, options.load or cluster.binary.with_name("vedette-load"), options.users)
    if scenario is address:
        # The office's INVITEs have no credentials, so the next dispatcher lights no lamp for a caller until it has registered again
        # (crates/dispatcher/DESIGN.md). Those calls count as `missed_notifies`, and their lamps must be right in the end.
        office.command += ["--register-every", "10"]
    cluster.start_all()
    until("the groups", partial(split_further, cluster))
    office.start(seconds)
    cleanup.callback(office.process.kill)
    office.await_subscriptions()
    day_ends = time.monotonic() + seconds

    run = Run(cluster)
    try:
        run.phones.await_service(SERVED_SECONDS)
        scenario(run)
        run.expect(time.monotonic() < day_ends, "the office day outlasts the faults; give more --seconds")
        time.sleep(max(WELL_SECONDS + 2, day_ends - time.monotonic()))
        run.recover("the day has ended")
    except (TimeoutError, subprocess.CalledProcessError) as error:
        return [describe(error), *run.violations, *run.verdicts.finish(), *run.phones.finish()]
    violations = run.violations + run.verdicts.finish() + run.phones.finish()
    of_office = office.violations()
    # A restore loses the last publications and the observed calls, which the office cannot tell from other losses.
    return violations if scenario is backup else violations + of_office


def prepare_cluster(options: argparse.Namespace, cleanup: contextlib.ExitStack) -> Cluster:
    standbys = STANDBYS if options.scenario == "switchover" else ()
    hosts = Hosts(f"returns-{os.getpid()}", (*MANAGERS, *standbys, *DISPATCHERS, PHONES, OPERATOR, SPARE), SUBNET)
    cleanup.callback(hosts.remove)
    hosts.enter(PHONES)
    hosts.share_address(VIRTUAL, DISPATCHERS)
    cluster = Cluster(hosts, options.folder, options.binary, MANAGERS, standbys)
    cleanup.callback(cluster.stop)
    cluster.virtual_address = hosts.address(VIRTUAL)
    if options.scenario == "all-clocks":
        for host in MANAGERS:
            cluster.set_clock(host, 0)
    return cluster


def split_further(cluster: Cluster) -> bool:
    """Tries one split. Returns whether there are enough groups."""
    subprocess.run(cluster.ctl("group", "split"), capture_output=True, check=False)
    return len(json.loads(execute(cluster.ctl("group")))["groups"]) >= GROUPS


def execute(command: list[str]) -> str:
    return subprocess.run(command, check=True, capture_output=True, text=True).stdout


def describe(error: Exception) -> str:
    if isinstance(error, subprocess.CalledProcessError):
        return f"{error}\n{error.stdout or ''}{error.stderr or ''}"
    return str(error) or "the phones got no answer"


def announce(what: str) -> None:
    print(f"{time.strftime('%T')} {what}", flush=True)


def main() -> int:
    epilog = "scenarios:\n" + "\n".join(f"  {name:12}{scenario.__doc__}" for name, (scenario, _) in SCENARIOS.items())
    parser = argparse.ArgumentParser(description=__doc__, epilog=epilog, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("scenario", choices=SCENARIOS)
    parser.add_argument("folder", type=Path)
    parser.add_argument("--binary", required=True, type=Path, metavar="FILE", help="vedette")
    parser.add_argument("--load", type=os.path.abspath, metavar="FILE", help="vedette-load [beside the binary]")
    parser.add_argument("--users", type=int, default=1000, metavar="N", help="the size of the office; 100 suit a debug binary [1000]")
    parser.add_argument("--seconds", type=int, metavar="S", help="the length of the office day [90 to 170, by the scenario]")
    options = parser.parse_args()
    # The processes and namespaces are removed after SIGTERM too.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        with contextlib.ExitStack() as cleanup:
            violations = play(options, cleanup)
    except (OSError, subprocess.CalledProcessError) as error:
        print(f"returns: {describe(error)}\nSee the logs in {options.folder}; --help names what the test needs.", file=sys.stderr)
        return 2
    print("\n".join(violations) or "no violations")
    return 1 if violations else 0


if __name__ == "__main__":
    sys.exit(main())
