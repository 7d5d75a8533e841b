#!/usr/bin/env python3
"""Causes random faults in a cluster on several hosts, while phones check the guarantees of the service.

    sudo scripts/chaos/run.py FOLDER --minutes 30 --seed 7

Three managers, two dispatchers and the phones run in network namespaces of this machine (see hosts.py). A seed determines the
faults and their order. FOLDER must not exist; it gets configurations, data and logs. Prints each fault, and at the end the
violations. Exit status: 0 no violation, 1 violations, 2 the test could not run.

Simultaneous runs need different names and subnets: --name two --subnet 10.78.2.
"""

import argparse
import itertools
import json
import os
import random
import signal
import subprocess
import sys
import time
from functools import partial
from pathlib import Path

from hosts import Hosts
from writes import LIMITS, Writes, usage

HERE = os.path.dirname(os.path.abspath(__file__))
MANAGERS, DISPATCHERS, PHONES, OPERATOR = [1, 2, 3], (4, 5), 6, 7
COPIES = 3
# Most faults last longer, so groups move during one fault and move back during the next.
PLACED = f"copies = {COPIES}\nrebuild_after_seconds = 3\n"
SETTLE_SECONDS = 120
SLOTS = 1024
SPLIT_SECONDS = 1.2  # from the command to the end of a small split
SECRET, TOKEN = "only for this run, on its own network", "only-for-this-run"


class Cluster:
    def __init__(self, hosts, folder, binary, limits):
        self.hosts, self.folder, self.binary, self.processes = hosts, folder, binary, {}
        os.makedirs(folder)
        for host in (*MANAGERS, *DISPATCHERS):
            with open(f"{folder}/{host}.toml", "w") as file:
                file.write(self.configuration(host) + limits)
            self.start(host)

    def configuration(self, host):
        here, at = self.hosts.address(host), self.hosts.address
        managers = [f"{at(manager)}:7200" for manager in MANAGERS]
        text = f'domains = ["chaos.test"]\nsecret = "{SECRET}"\n'
        if host in DISPATCHERS:
            return text + (
                f'[dispatcher]\nlisten = ["{here}:5060"]\ninner = "{here}:7000"\ndirectory = {json.dumps(managers)}\n'
                f'[http]\nlisten = "{here}:8080"\nmanagers = {json.dumps(managers)}\ntoken = "{TOKEN}"\n'
            )
        members = ", ".join(f'{{ name = "m{manager}", grpc = "{at(manager)}:7200" }}' for manager in MANAGERS)
        return text + (
            f'[manager]\nname = "m{host}"\nsip = "{here}:7100"\ngrpc = "{here}:7200"\nauth = "open"\nmembers = [{members}]\n'
            f'data = "{self.folder}/data-{host}"\n{PLACED if len(MANAGERS) > COPIES else ""}[http]\nlisten = "{here}:8080"\n'
        )

    def start(self, host):
        role = "manager" if host in MANAGERS else "dispatcher"
        command = self.hosts.command(host, self.binary, role, "--config", f"{self.folder}/{host}.toml")
        with open(f"{self.folder}/{host}.log", "a") as log:
            environment = dict(os.environ, NO_COLOR="1")
            self.processes[host] = subprocess.Popen(command, stdout=log, stderr=log, env=environment)

    def signal(self, host, number):
        self.processes[host].send_signal(number)

    def ended(self):
        """Restarts the processes that have exited, as managers do after a fatal error. Returns their hosts."""
        ended = [host for host, process in self.processes.items() if process.poll() is not None]
        for host in ended:
            self.start(host)
        return ended

    def ctl(self, dispatcher: int, *arguments: str) -> list[str]:
        api = f"http://{self.hosts.address(dispatcher)}:8080"
        return self.hosts.command(OPERATOR, "env", f"VEDETTE_TOKEN={TOKEN}", self.binary, "ctl", "--json", "--api", api, *arguments)

    def begin_split(self) -> subprocess.Popen[bytes]:
        return subprocess.Popen(self.ctl(DISPATCHERS[0], "group", "split"), stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)

    def check_groups(self) -> list[str]:
        """Prints the numbers of groups and moves, and returns the violations after them."""
        until = time.monotonic() + SETTLE_SECONDS
        while True:
            found = json.loads(subprocess.run(self.ctl(DISPATCHERS[0], "group"), capture_output=True, check=True).stdout)
            groups = found["groups"]
            has_copies = all(len(group["managers"]) in (COPIES, len(MANAGERS)) for group in groups)
            is_whole = sum(group["slots"] for group in groups) == SLOTS and has_copies and len(groups) > 1
            if is_whole and not found["splitting"] and not found["moving"]:
                moves = sum(Path(f"{self.folder}/{host}.log").read_text().count("A move has ended") for host in MANAGERS)
                print(f"{len(groups)} groups, {moves} moves")
                return []
            if time.monotonic() > until:
                return [f"the splits and moves have not ended: {json.dumps(found)}"]
            time.sleep(1)

    def show_usage(self) -> None:
        sizes = [usage(self.processes[host].pid, Path(f"{self.folder}/data-{host}")) for host in MANAGERS]
        print(f"{time.strftime('%T')}      memory/disk of the managers in MiB: {', '.join(sizes)}", flush=True)

    def status(self):
        """Returns the status of the managers, from the API of a dispatcher."""
        for dispatcher in DISPATCHERS:
            try:
                done = subprocess.run(self.ctl(dispatcher, "status"), capture_output=True, text=True, timeout=5)
                managers = json.loads(done.stdout)["managers"]
            except (subprocess.TimeoutExpired, ValueError, KeyError):
                continue
            return [manager["status"] for manager in managers if manager.get("status")]
        return []

    def leader(self):
        """Returns the leader of the first group of presentities, or None."""
        leading = [
            (group["term"], int(status["name"][1:]))
            for status in self.status()
            for group in status["groups"]
            if group["group"] == 1 and group["role"] == "leader"
        ]
        return max(leading, default=(0, None))[1]

    def stop(self):
        for process in self.processes.values():
            process.send_signal(signal.SIGCONT)
            process.send_signal(signal.SIGTERM)
        for process in self.processes.values():
            try:
                process.wait(10)
            except subprocess.TimeoutExpired:
                process.kill()


class Faults:
    """Each method causes a fault and returns a function that ends it."""

    def __init__(self, cluster, seed):
        self.cluster, self.hosts, self.random = cluster, cluster.hosts, random.Random(seed)

    def manager(self):
        """Returns the leader in half of the cases, because its loss has the largest effect, otherwise a random manager."""
        leader = self.cluster.leader() if self.random.random() < 0.5 else None
        return leader or self.random.choice(MANAGERS)

    def manager_cut_off(self):
        self.hosts.isolate(self.manager())
        return self.hosts.heal

    def manager_without_its_peers(self):
        self.hosts.isolate(self.manager(), but=(*DISPATCHERS, PHONES, OPERATOR))
        return self.hosts.heal

    def managers_apart(self):
        self.hosts.cut(*self.random.sample(MANAGERS, 2), both=self.random.random() < 0.5)
        return self.hosts.heal

    def all_managers_apart(self):
        for one, other in itertools.combinations(MANAGERS, 2):
            self.hosts.cut(one, other)
        return self.hosts.heal

    def manager_without_a_dispatcher(self):
        self.hosts.cut(self.manager(), self.random.choice(DISPATCHERS), both=self.random.random() < 0.5)
        return self.hosts.heal

    def dispatcher_cut_off(self):
        self.hosts.isolate(self.random.choice(DISPATCHERS))
        return self.hosts.heal

    def packets_lost(self):
        self.hosts.lose(self.random.randint(5, 20))
        return self.hosts.heal

    def killed(self, *hosts, how=signal.SIGKILL):
        stopping = [self.cluster.processes.pop(host) for host in hosts]
        for process in stopping:
            process.send_signal(how)
        for process in stopping:
            process.wait()
        return lambda: [self.cluster.start(host) for host in hosts]

    def manager_killed(self):
        return self.killed(self.manager())

    def dispatcher_killed(self):
        return self.killed(self.random.choice(DISPATCHERS))

    def managers_killed(self):
        return self.killed(*MANAGERS)

    def all_restarted(self):
        return self.killed(*MANAGERS, *DISPATCHERS, how=signal.SIGTERM)

    def paused(self, host):
        self.cluster.signal(host, signal.SIGSTOP)
        return lambda: self.cluster.signal(host, signal.SIGCONT)

    def manager_paused(self):
        return self.paused(self.manager())

    def dispatcher_paused(self):
        return self.paused(self.random.choice(DISPATCHERS))


KINDS = [name for name, what in vars(Faults).items() if callable(what) and name not in ("__init__", "manager", "killed", "paused")]


def parse():
    arguments = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    arguments.add_argument("folder")
    arguments.add_argument("--minutes", type=float, default=10)
    arguments.add_argument("--seed", type=int, default=random.randrange(10**6))
    arguments.add_argument("--binary", default=f"{HERE}/../../target/release/vedette")
    arguments.add_argument("--only", nargs="+", choices=KINDS, default=KINDS, metavar="KIND", help=", ".join(KINDS))
    arguments.add_argument("--lasts", type=float, nargs=2, default=(2, 15), metavar="S", help="the shortest and the longest fault in seconds")
    arguments.add_argument("--rest", type=float, default=8, help="seconds between two faults")
    arguments.add_argument("--long", type=float, default=0, help="seconds of one long isolation of a dispatcher, in the middle of the run")
    arguments.add_argument("--splits", type=int, default=0, metavar="N", help="the first N faults each begin during the split of a group")
    arguments.add_argument("--managers", type=int, default=3, metavar="N", help="more than three: groups have three copies, and move")
    arguments.add_argument("--writes", type=int, default=0, metavar="N", help="N more PUBLISHes a second, by vedette-load beside the binary")
    arguments.add_argument("--users", type=int, default=20)
    arguments.add_argument("--name", default="chaos")
    arguments.add_argument("--subnet", default="10.78.1")
    return arguments.parse_args()


def main(asked):
    MANAGERS.extend(range(OPERATOR + 1, OPERATOR + 1 + asked.managers - len(MANAGERS)))
    hosts = Hosts(asked.name, (*MANAGERS, *DISPATCHERS, PHONES, OPERATOR), asked.subnet)
    cluster, phones, writes = None, None, None
    try:
        cluster = Cluster(hosts, os.path.abspath(asked.folder), os.path.abspath(asked.binary), LIMITS if asked.writes else "")
        until = time.monotonic() + 60
        while cluster.leader() is None:
            if time.monotonic() > until:
                sys.exit(f"the cluster has no leader after 60 s; see the logs in {asked.folder}")
            time.sleep(0.5)
        places = [hosts.address(dispatcher) for dispatcher in DISPATCHERS]
        command = [sys.executable, "-B", f"{HERE}/phones.py", hosts.address(PHONES), *places]
        command += ["--users", asked.users, "--seed", asked.seed]
        phones = subprocess.Popen(hosts.command(PHONES, *command), stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        if asked.writes:
            program = Path(cluster.binary).with_name("vedette-load")
            writes = Writes(partial(hosts.command, PHONES), program, places, asked.writes, 60 * asked.minutes)
        print(f"seed {asked.seed}: {asked.minutes} minutes", flush=True)
        time.sleep(asked.rest)
        faults, order, count, exits = Faults(cluster, asked.seed), [], 0, []
        began = time.monotonic()
        long_at = began + 30 * asked.minutes if asked.long else float("inf")
        while (now := time.monotonic()) < began + 60 * asked.minutes and phones.poll() is None:
            # Each kind once before any is repeated.
            order = order or faults.random.sample(asked.only, len(asked.only))
            kind, lasts = order.pop(), faults.random.uniform(*asked.lasts)
            if now > long_at:
                kind, lasts, long_at = "dispatcher_cut_off", asked.long, float("inf")
            split = cluster.begin_split() if count < asked.splits else None
            if split:
                time.sleep(faults.random.uniform(0, SPLIT_SECONDS))
            repair = getattr(faults, kind)()
            count += 1
            print(f"{time.strftime('%T')} {count:4} {kind.replace('_', ' ')}, {lasts:.0f} s", flush=True)
            time.sleep(lasts)
            repair()
            time.sleep(asked.rest)
            if split:
                split.wait()
            if ended := cluster.ended():
                print(f"restarted after an exit: hosts {ended}", flush=True)
                exits += [f"host {host} has exited by itself during fault {count}" for host in ended]
            if writes:
                cluster.show_usage()
        output, _ = phones.communicate("\n", timeout=300)
        *violations, counts = output.splitlines() or sys.exit("the phones failed")
        print(f"{count} faults; {counts}")
        violations += exits
        if writes:
            violations += writes.violations()
        if asked.splits or len(MANAGERS) > COPIES:
            violations += cluster.check_groups()
        print("\n".join(violations) or "no violations")
        return 1 if violations else 0
    finally:
        if phones:
            phones.kill()
        if writes:
            writes.process.kill()
        if cluster:
            cluster.stop()
        hosts.remove()


if __name__ == "__main__":
    try:
        sys.exit(main(parse()))
    except (OSError, subprocess.CalledProcessError) as error:
        sys.exit(f"chaos: {error}; it needs root, ip and nft")
