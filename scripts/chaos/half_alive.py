#!/usr/bin/env python3
"""Keeps a part of the service half alive during an office day on network namespaces, and prints what phones and the verdict saw.

    sudo scripts/chaos/half_alive.py table FOLDER --binary FILE [--only 'disk.*leader'] [--seconds 20]
    sudo scripts/chaos/half_alive.py upgrade FOLDER --binary FILE --old FILE
    sudo scripts/chaos/half_alive.py overload FOLDER --binary FILE [--old FILE] [--minutes 10] [--outside-load]

Each case has a cluster of its own. FOLDER must not exist; it gets a folder for each case with settings, data, logs, the verdicts and the
long waits. The output is Markdown. A lamp waits from the 200 of a PUBLISH to its NOTIFY, and a PUBLISH from its first attempt to its
200. Waits and owners are those of the checked phones (office.py). The deadlines need an optimised binary, and a machine with CPU time
to spare. Needs root, ip, nft and strace. Exit status: 0 no violation, 1 violations, 2 a case could not run.
"""

import argparse
import contextlib
import dataclasses
import enum
import math
import multiprocessing
import os
import re
import signal
import statistics
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterable, Sequence
from functools import partial
from pathlib import Path
from typing import Any

from duties import Moves, elections, moves
from hosts import Hosts
from impairments import (
    LARGE,
    TO_A_LISTENER,
    firewall,
    in_background,
    slow_cpu,
    slow_disk,
    slow_link,
    slow_link_at_times,
    small_packets_to_dispatcher,
)
from office import CheckedPhones, OfficeDay, Wait
from returns import MANAGERS, SUBNET, VIRTUAL, announce, describe
from service import DISPATCHERS, OPERATOR, PATIENCE_SECONDS, PHONES, Cluster, until
from verdicts import WELL_SECONDS, Fault, Sample, Verdicts

STANDBY, PRESENCE_GROUP = 11, 1
# Enough that each manager owns some of their subscriptions.
CHECKED_USERS = 15
# Many short calls, so that the lamps of a small office change during each fault.
OFFICE = ("--lamps", "5", "--calls-per-hour", "60", "--talk", "20")
# The balancer moves a group 10 s after an election. A fault before that would find the manager in another role.
SETTLE_SECONDS = 13
# The longest wait of a lamp or a PUBLISH: while a fault begins or ends, and after it has lasted for REPLACED_SECONDS.
SERVED_AGAIN_SECONDS, SERVED_SECONDS = 3, 2
REPLACED_SECONDS = 15
# A leader counts as slow from this delay on (cluster/DESIGN.md, "Alive means making progress").
SLOW_MILLISECONDS = 150
# A duty may leave the half-alive part, and be balanced once among the others.
MAX_MOVES = 2
# The first hold-down is shorter than a pause of the fault that comes and goes, so a duty returns once. The doubled hold-down must last.
MAX_MOVES_WITH_PAUSES = 3
# A dispatcher that is cut off stays ready for some seconds (docs/monitoring.md), and the address moves after two failed checks.
CHECK_SECONDS, FAILED_CHECKS = 0.5, 2
UNREADY_SECONDS = 10
# A phone reaches the other dispatcher with its next retransmission (T2 of RFC 3261).
RETRANSMISSION_SECONDS = 4
UPGRADE_DISK_SECONDS, UPGRADE_STEP_SECONDS, UPGRADE_DAY_SECONDS = 0.3, 20, 130
BURNERS_PER_CORE = 4
# Clusters start one at a time, because many starts at once would be an overload for the cases that run.
STARTING = multiprocessing.get_context("fork").Lock()


class Role(enum.Enum):
    LEADER = "leader"
    FOLLOWER = "follower"
    DISPATCHER = "dispatcher"
    STANDBY = "standby"


@dataclasses.dataclass(frozen=True)
class Impairment:
    name: str
    hold: Callable[[Cluster, int], contextlib.AbstractContextManager[Any]]
    roles: Sequence[Role] = tuple(Role)
    is_slow: bool = False
    is_steady: bool = True


def slow(what: str, hold: Callable[..., Any], milliseconds: int, roles: Sequence[Role]) -> Impairment:
    # A slow CPU stops the process for this time again and again, so a message waits half as long on average.
    delay = milliseconds / 2 if hold is slow_cpu else milliseconds
    return Impairment(f"slow {what} {milliseconds} ms", partial(hold, seconds=milliseconds / 1000), roles, delay > SLOW_MILLISECONDS)


ALL = tuple(Role)
WITH_DISK = (Role.LEADER, Role.FOLLOWER, Role.STANDBY)
# Only these roles have duties that move from a certain delay on, so only they get the shortest and the longest delay.
VOTERS = (Role.LEADER, Role.FOLLOWER)
IMPAIRMENTS = [
    slow("disk", slow_disk, 100, VOTERS),
    slow("disk", slow_disk, 300, WITH_DISK),
    slow("disk", slow_disk, 900, VOTERS),
    slow("link", slow_link, 100, VOTERS),
    slow("link", slow_link, 300, ALL),
    slow("link", slow_link, 900, VOTERS),
    slow("CPU", slow_cpu, 100, VOTERS),
    slow("CPU", slow_cpu, 300, ALL),
    slow("CPU", slow_cpu, 900, VOTERS),
    Impairment("only receives", partial(firewall, sent="")),
    Impairment("only sends", partial(firewall, received="")),
    Impairment("opens no connections", partial(firewall, sent=TO_A_LISTENER)),
    Impairment("accepts no connections", partial(firewall, received=TO_A_LISTENER)),
    Impairment("only small packets", partial(firewall, sent=LARGE, received=LARGE)),
    Impairment("only small packets to a dispatcher", small_packets_to_dispatcher, VOTERS),
    Impairment("slow link 500 ms that comes and goes", partial(slow_link_at_times, seconds=0.5), is_steady=False),
]


@dataclasses.dataclass
class Outcome:
    rows: list[list[str]]
    violations: list[str]
    has_run: bool = True
    moves: Moves | None = None


class Day:
    """A settled cluster with its office day and its checked phones. The first dispatcher has the virtual address."""

    def __init__(self, options: argparse.Namespace, folder: Path, cleanup: contextlib.ExitStack) -> None:
        self.options, self.folder, self.cleanup = options, folder, cleanup

    def begin(self, binary: Path, seconds: float, standbys: Sequence[int] = ()) -> None:
        with STARTING:
            hosts = Hosts(f"ha{os.getpid()}", (*MANAGERS, *standbys, *DISPATCHERS, PHONES, OPERATOR), SUBNET)
            self.cleanup.callback(hosts.remove)
            hosts.enter(PHONES)
            hosts.share_address(VIRTUAL, DISPATCHERS)
            self.cluster = Cluster(hosts, self.folder, binary, MANAGERS, standbys)
            self.cleanup.callback(self.cluster.stop)
            self.cleanup.enter_context(contextlib.redirect_stdout(self.cleanup.enter_context((self.folder / "case.log").open("w", 1))))
            self.cluster.virtual_address = hosts.address(VIRTUAL)
            load = self.options.load or self.options.binary.with_name("vedette-load")
            self.office = OfficeDay(self.cluster, load, self.options.users, *OFFICE)
            self.cluster.start(*MANAGERS, *standbys, *DISPATCHERS, OPERATOR)
        for host in (*MANAGERS, *DISPATCHERS):
            self.await_ready(host)
        self.phones = CheckedPhones(self.cluster, CHECKED_USERS)
        until("leaders that stay", lambda: time.time() > elections(self.cluster)[-1].at + SETTLE_SECONDS)
        self.office.start(math.ceil(seconds))
        self.cleanup.callback(self.office.process.kill)
        self.office.await_subscriptions()
        if self.office.process.poll() is not None:
            raise ChildProcessError(f"vedette-load has ended; see {self.office.log}")

    def end(self) -> list[str]:
        """Waits for the end of the office day. Returns what was lost, and the lamps that are wrong."""
        violations = [f"host {host} has exited by itself" for host in self.cluster.restart_ended()]
        try:
            self.phones.await_service(WELL_SECONDS)
        except TimeoutError as error:
            violations.append(str(error))
        for what, waits in self.waits().items():
            for wait in waits:
                if wait.seconds > 1:
                    print(f"{time.strftime('%T', time.localtime(wait.began))} {what} waits {wait.seconds:.1f} s")
        return violations + self.phones.finish() + self.office.violations()

    def is_ready(self, host: int) -> bool:
        return self.cluster.request("GET", "/readyz", host=host) is not None

    def await_ready(self, host: int) -> None:
        until(f"the readiness of host {host}", partial(self.is_ready, host))

    def waits(self) -> dict[str, list[Wait]]:
        return {"a lamp": self.phones.lamp_waits(), "a PUBLISH": self.phones.publish_waits()}

    def longest_waits(self, since: float, until: float = math.inf) -> dict[str, float]:
        """Returns the longest of the waits that begin in this time."""
        all_waits = self.waits().items()
        return {what: max((wait.seconds for wait in waits if since <= wait.began < until), default=0) for what, waits in all_waits}

    def moves(self, since: float, until: float = math.inf) -> Moves:
        return moves(self.cluster, self.phones, since, until)


def play_fault(impairment: Impairment, role: Role, day: Day) -> Outcome:
    day.begin(day.options.binary, day.options.seconds + WELL_SECONDS + 3, [STANDBY] if role is Role.STANDBY else [])
    cluster = day.cluster
    verdicts = Verdicts(cluster)
    host = host_in_role(cluster, role)
    limit: float = SERVED_AGAIN_SECONDS
    if role is Role.DISPATCHER:
        day.cleanup.enter_context(in_background(partial(follow_readiness, day)))
        limit += UNREADY_SECONDS + FAILED_CHECKS * CHECK_SECONDS + RETRANSMISSION_SECONDS

    with verdicts.fault() as fault, impairment.hold(cluster, host):
        announce(f"{impairment.name} at {cluster.part(host)}")
        held = time.time()
        time.sleep(day.options.seconds)
        lifted = time.time()
        load = os.getloadavg()[0]
    announce("the fault is lifted")
    time.sleep(WELL_SECONDS)
    until("a verdict after the fault", lambda: verdicts.samples[-1].asked > fault.ended + WELL_SECONDS)

    longest = day.longest_waits(fault.began - 1)
    violations = too_long(longest, limit)
    if impairment.is_steady:
        late = too_long(day.longest_waits(held + REPLACED_SECONDS, lifted - SERVED_SECONDS), SERVED_SECONDS)
        violations += [f"{text} late in the fault" for text in late]
    if impairment.is_slow and role is Role.LEADER and leaders(cluster, held + REPLACED_SECONDS, lifted) & {host}:
        violations.append(f"the slow manager leads after {REPLACED_SECONDS} s")
    during, after = day.moves(fault.began, lifted), day.moves(lifted)
    violations += back_and_forth(during, MAX_MOVES if impairment.is_steady else MAX_MOVES_WITH_PAUSES, "during the fault")
    violations += back_and_forth(after, MAX_MOVES, "after the fault")
    waits = [wait for waits in day.waits().values() for wait in waits]
    verdicts.faults += broken_promises(waits, SERVED_AGAIN_SECONDS, cluster.part(host))
    violations += verdicts.finish() + day.end()

    row = [impairment.name, f"{role.value} {cluster.part(host)}", *in_seconds(longest)]
    row += [f"{during.leaders.total()} + {after.leaders.total()}", f"{during.owners.total()} + {after.owners.total()}"]
    row += [findings(sample for sample in verdicts.samples if held <= sample.asked < lifted), findings(verdicts.samples[-1:])]
    return Outcome([[*row, f"{load:.0f}", "**fails**" if violations else "passes"]], violations)


def host_in_role(cluster: Cluster, role: Role) -> int:
    if role is Role.DISPATCHER:
        return DISPATCHERS[0]
    if role is Role.STANDBY:
        return STANDBY
    leader = until("a leader", cluster.leader)
    if role is Role.LEADER:
        return leader
    # Prefer the manager that leads no group at all.
    leading = {election.group: election.leader for election in elections(cluster)}
    return min(set(MANAGERS) - {leader}, key=lambda host: host in leading.values())


def follow_readiness(day: Day, ended: threading.Event) -> None:
    """Moves the virtual address from a dispatcher that is not ready to one that is, as keepalived does."""
    holder, other = DISPATCHERS
    failed = 0
    while not ended.wait(CHECK_SECONDS):
        failed = 0 if day.is_ready(holder) else failed + 1
        if failed >= FAILED_CHECKS and day.is_ready(other):
            announce(f"the address moves to dispatcher {other}")
            day.cluster.hosts.move_address(VIRTUAL, other)
            holder, other, failed = other, holder, 0


def leaders(cluster: Cluster, since: float, until: float) -> set[int]:
    """Returns the managers that lead the presentities in this time."""
    if since >= until:
        return set()
    won = [election for election in elections(cluster) if election.group == PRESENCE_GROUP and election.at < until]
    earlier = [election.leader for election in won if election.at <= since]
    return {*earlier[-1:], *(election.leader for election in won if election.at > since)}


def too_long(longest: dict[str, float], limit: float) -> list[str]:
    return [f"{what} waits {seconds:.1f} s (limit {limit:g} s)" for what, seconds in longest.items() if seconds > limit]


def back_and_forth(moved: Moves, limit: int, when: str) -> list[str]:
    most = {"the leader of a group": moved.leaders, "the owner of a subscription": moved.owners}
    counts = {duty: max(counter.values(), default=0) for duty, counter in most.items()}
    return [f"{duty} changes {count} times {when}" for duty, count in counts.items() if count > limit]


def broken_promises(waits: list[Wait], limit: float, part: str) -> list[Fault]:
    """Returns the periods in which, without a break, some wait is over the limit. The verdict must name the part in the long ones."""
    periods: list[Fault] = []
    for began, ended in sorted((wait.began + limit, wait.ended) for wait in waits if wait.seconds > limit):
        if periods and began <= periods[-1].ended:
            periods[-1].ended = max(periods[-1].ended, ended)
        else:
            periods.append(Fault((part,), began, ended))
    return periods


def findings(samples: Iterable[Sample]) -> str:
    distinct = dict.fromkeys(finding for sample in samples for finding in sample.findings)
    return ", ".join(f"`{kind}` {name}".strip() for kind, name in distinct) or "well"


def in_seconds(longest: dict[str, float]) -> list[str]:
    return [f"{seconds:.1f} s" for seconds in longest.values()]


def play_upgrade(slow_release: str, day: Day) -> Outcome:
    """The slow manager is the last one that runs the old release, or the first one that runs the new release."""
    day.begin(day.options.old, UPGRADE_DAY_SECONDS)
    cluster = day.cluster
    slow_host = host_in_role(cluster, Role.FOLLOWER)
    others = [host for host in MANAGERS if host != slow_host]
    order = [*others, slow_host] if slow_release == "old" else [slow_host, *others]
    outcome = Outcome([], [])

    def observe(step: str, began: float) -> None:
        ready = time.time()
        time.sleep(UPGRADE_STEP_SECONDS)
        # During a restart the slow manager is part of every majority, so the deadline counts only when the restart is over.
        since = ready + SERVED_AGAIN_SECONDS
        settled = day.longest_waits(since)
        outcome.violations += [f"{step}: {text}" for text in too_long(settled, SERVED_AGAIN_SECONDS)]
        deadline = f"{SERVED_AGAIN_SECONDS} s"
        row = [f"{slow_release}, m{slow_host}", step, *in_seconds(day.longest_waits(began, since)), *in_seconds(settled), deadline]
        outcome.rows.append(row)

    def replace(host: int) -> None:
        announce(f"host {host} is upgraded")
        cluster.kill(host, how=signal.SIGTERM)
        cluster.start(host)
        day.await_ready(host)

    cluster.binary = day.options.binary.absolute()
    with contextlib.ExitStack() as disk:
        if slow_release == "old":
            disk.enter_context(slow_disk(cluster, slow_host, UPGRADE_DISK_SECONDS))
        for host in order:
            began = time.time()
            replace(host)
            # The disk stays slow under the new release.
            if host == slow_host:
                disk.enter_context(slow_disk(cluster, host, UPGRADE_DISK_SECONDS))
            observe(f"m{host} is upgraded", began)
        began = time.time()
        for host, other in (DISPATCHERS[::-1], DISPATCHERS):
            cluster.hosts.move_address(VIRTUAL, other)
            replace(host)
        replace(OPERATOR)
        finish = subprocess.run(cluster.ctl("upgrade", "finish"), capture_output=True, text=True, check=False)
        if finish.returncode:
            outcome.violations.append(f"the upgrade does not end: {finish.stderr.strip()}")
        observe("the other roles, and `upgrade finish`", began)
        kinds = {finding["kind"] for finding in cluster.status()["verdict"]["findings"]}
        outcome.violations += [f"the verdict has {kind} after the upgrade" for kind in kinds & {"mixed_versions", "upgrade_unfinished"}]
    outcome.violations += day.end()
    return outcome


def play_overload(binary: Path, day: Day) -> Outcome:
    options = day.options
    day.begin(binary, 60 * options.minutes + 2 * SETTLE_SECONDS)
    options.all_settled.wait(PATIENCE_SECONDS)
    began, loads = time.time(), []
    burners = 0 if options.outside_load else BURNERS_PER_CORE * len(os.sched_getaffinity(0)) // options.all_settled.parties
    with contextlib.ExitStack() as burning:
        for _ in range(burners):
            burner = burning.enter_context(subprocess.Popen(["sh", "-c", "while :; do :; done"]))
            burning.callback(burner.kill)
        while time.time() < began + 60 * options.minutes:
            time.sleep(1)
            loads.append(os.getloadavg()[0])
    moved = day.moves(began)
    row = [f"`{binary}`", f"{statistics.mean(loads):.1f}, at most {max(loads):.1f}", *in_seconds(day.longest_waits(began))]
    return Outcome([[*row, str(moved.leaders.total()), str(moved.owners.total())]], day.end(), moves=moved)


Cases = dict[str, Callable[[Day], Outcome]]


def table(options: argparse.Namespace) -> list[Outcome]:
    """each fault at each role. "Moves" are those during the fault + those in the 30 s after it; "load" is the load average"""
    cases: Cases = {f"{fault.name} at {role.value}": partial(play_fault, fault, role) for fault in IMPAIRMENTS for role in fault.roles}
    chosen = {name: case for name, case in cases.items() if re.search(options.only, name)}
    columns = ["fault", "at", "lamp", "PUBLISH", "moves of leaders", f"moves of owners ({CHECKED_USERS} lamps)"]
    return play_all(options, chosen, options.jobs, [*columns, "verdict during the fault", f"{WELL_SECONDS} s after", "load", "result"])


def upgrade(options: argparse.Namespace) -> list[Outcome]:
    """from --old, one manager after the other, beside a slow disk at a manager of the old release, and at one of the new release"""
    cases: Cases = {f"slow {release} manager": partial(play_upgrade, release) for release in ("old", "new")}
    columns = ["slow manager", "step", "lamp in the step", "PUBLISH in the step", "lamp after it", "PUBLISH after it", "deadline after it"]
    return play_all(options, cases, len(cases), columns)


def overload(options: argparse.Namespace) -> list[Outcome]:
    """no fault, but all cores are overloaded. Duties must not move more often than in a cluster of --old beside it"""
    cases: Cases = {name: partial(play_overload, binary) for name, binary in [("new", options.binary), ("old", options.old)] if binary}
    options.all_settled = multiprocessing.get_context("fork").Barrier(len(cases))
    columns = ["binary", "load average", "lamp", "PUBLISH", "moves of leaders", f"moves of owners ({CHECKED_USERS} lamps)"]
    outcomes = play_all(options, cases, len(cases), columns)
    new, old = outcomes[0], outcomes[-1]
    if new.moves and old.moves:
        for duty, ours, theirs in [("leaders", new.moves.leaders, old.moves.leaders), ("owners", new.moves.owners, old.moves.owners)]:
            if ours.total() > theirs.total():
                new.violations.append(f"{duty} move {ours.total()} times, and with the old release {theirs.total()} times")
    return outcomes


def play_all(options: argparse.Namespace, cases: Cases, jobs: int, columns: list[str]) -> list[Outcome]:
    """Plays each case in a process of its own, because a case enters its network. Prints the rows in the order of the cases."""
    print(f"| {' | '.join(columns)} |\n{'|---' * len(columns)}|", flush=True)
    outcomes = []
    with multiprocessing.get_context("fork").Pool(jobs, prepare_worker, [options], maxtasksperchild=1) as pool:
        for outcome in pool.imap(play, cases.items()):
            for row in outcome.rows:
                print(f"| {' | '.join(row)} |", flush=True)
            outcomes.append(outcome)
        pool.close()
        pool.join()
    return outcomes


# The options in a worker. They are inherited, because a barrier cannot be sent with a case.
INHERITED = argparse.Namespace()


def prepare_worker(options: argparse.Namespace) -> None:
    vars(INHERITED).update(vars(options))
    # Linux shares the CPU between sessions, so in one session a busy machine would starve all cases. Ctrl-C then reaches only the
    # parent, whose pool sends SIGTERM.
    os.setsid()


def play(named_case: tuple[str, Callable[[Day], Outcome]]) -> Outcome:
    name, case = named_case
    try:
        with contextlib.ExitStack() as cleanup:
            outcome = case(Day(INHERITED, INHERITED.folder / name.replace(" ", "-"), cleanup))
            print(*outcome.violations, sep="\n")  # To the log of the case.
    except (OSError, subprocess.CalledProcessError, threading.BrokenBarrierError) as error:
        outcome = Outcome([], [f"could not run: {describe(error)}"], has_run=False)
    outcome.violations = [f"{name}: {violation}" for violation in outcome.violations]
    return outcome


def main() -> int:
    commands = {command.__name__: command for command in (table, upgrade, overload)}
    epilog = "commands:\n" + "\n".join(f"  {name:10}{command.__doc__}" for name, command in commands.items())
    parser = argparse.ArgumentParser(description=__doc__, epilog=epilog, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("command", choices=commands)
    parser.add_argument("folder", type=Path)
    parser.add_argument("--binary", required=True, type=Path, metavar="FILE", help="vedette")
    parser.add_argument("--old", type=Path, metavar="FILE", help="vedette of the last release, for upgrade and overload")
    parser.add_argument("--load", type=os.path.abspath, metavar="FILE", help="vedette-load [beside the binary]")
    parser.add_argument("--users", type=int, default=20, metavar="N", help="the size of each office [20]")
    parser.add_argument("--only", type=re.compile, default="", metavar="REGEX", help="table: the cases whose `FAULT at ROLE` matches [all]")
    parser.add_argument("--seconds", type=float, default=60, metavar="S", help="table: the length of each fault [60]")
    parser.add_argument("--jobs", type=int, default=12, metavar="N", help="table: the cases that run at the same time [12]")
    parser.add_argument("--minutes", type=float, default=10, metavar="N", help="overload: its length [10]")
    parser.add_argument("--outside-load", action="store_true", help="overload: other programs cause it, so start no busy loops")
    options = parser.parse_args()
    if options.command == "upgrade" and not options.old:
        parser.error("upgrade needs --old")
    if options.folder.exists():
        parser.error(f"{options.folder} exists; name a new folder")
    if min(options.jobs, options.seconds, options.minutes) <= 0:
        parser.error("--jobs, --seconds and --minutes must be above 0")
    # The processes and namespaces are removed after SIGTERM too.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(2))
    outcomes = commands[options.command](options)
    if not outcomes:
        parser.error(f"--only {options.only.pattern} matches no case")
    violations = [violation for outcome in outcomes for violation in outcome.violations]
    print("\n" + ("\n".join(f"* {violation}" for violation in violations) or "No violations."))
    if not all(outcome.has_run for outcome in outcomes):
        return 2
    return 1 if violations else 0


if __name__ == "__main__":
    sys.exit(main())
