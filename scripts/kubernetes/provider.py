#!/usr/bin/env python3
"""Tests the recipe of docs/kubernetes-edge.md with that page's files: provider.py IMAGE [--tool argo|flux] [EVENT...]

Kamailio, the example billing server and phones on UDP, TCP and TLS run on this computer. The chart is deployed as Argo CD or Flux does it,
into the cluster of kubectl's configuration. Each event prints rows of a table. A row passes if no lamp has waited for more than 2 s, if one
repetition has hidden each refusal, if each answered call could be ended, and if the status says that all is well within 30 s after
the event.

IMAGE, the cluster, and the variables NAMESPACE, KEEP, OLD_CHART, OLD_IMAGE, NODE_CONTROL and TESTS_NO_SKIP are as for run.py.
The events drain and break nodes, so use a cluster for tests. BILLING is the example server [target/debug/examples/billing], which
`cargo build -p auth-adapter --example billing` builds. Also needs kubectl, helm, openssl, and Kamailio with its module tls. With KEEP=1 the
folder with the files and logs stays too.

Exit status: 0 all rows have passed, or were skipped; 1 a row has failed, 2 the test could not run.
"""

import argparse
import collections
import concurrent.futures
import contextlib
import dataclasses
import http.client
import os
import shutil
import signal
import sys
import tempfile
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import run
from clients import Api, local_address, metrics
from edge_phones import PUBLISH_PAUSE, TRANSPORTS
from gitops import Argo, Commit, Flux
from recipe import PUBLIC_ADDRESS, Recipe
from run import DISPATCHERS, LAMP_TIME, ROLES, TIME_LIMIT, Failed, Skipped, kubectl, until

PHONES = Path(__file__).with_name("edge_phones.py")
EVENTS = ["upgrade", "replace", "scale", "drain", "lose_node", "add_customer", "roll_back"]
CUSTOMER = "acme.example"
NEW_CUSTOMER = "globex.example"
WORKLOADS = ["statefulset/vedette-manager", *(f"deployment/vedette-{role}" for role in ["dispatcher", "auth", "api"])]
# Every phone publishes in this time, and a lamp that stays wrong then exceeds its limit.
MEASUREMENT_SECONDS = 2 * PUBLISH_PAUSE + LAMP_TIME + 1
# The seconds after an event within which the status must say that all is well.
STATUS_SECONDS = 30
STATUS_PAUSE = 2
# The least part of an even share that each dispatcher must get. Kamailio's hash does not divide a few dozen phones evenly.
MIN_SHARE = 0.5


class StatusWatch:
    """Asks for the status during all events. `said` has the kinds of its findings, and `well_at` the time of the last question to
    which the answer was that all is well. `log` gets the texts of the findings."""

    def __init__(self, log: Path) -> None:
        self.log = log.open("w", buffering=1)
        self.api = Api(run.address("vedette-api"), run.token())
        self.said: set[str] = set()
        self.well_at = 0.0
        threading.Thread(target=self.keep_asking, daemon=True).start()

    def keep_asking(self) -> None:
        while True:
            asked = time.monotonic()
            try:
                verdict = self.api.ask("GET", "/v1/status")["verdict"]
            except (OSError, http.client.HTTPException):
                self.api.connection.close()
                self.said.add("(no answer)")
            else:
                for finding in verdict["findings"]:
                    self.said.add(finding["kind"])
                    print(time.strftime("%T"), finding["kind"], finding["text"], file=self.log)
                if verdict["is_well"]:
                    self.well_at = asked
            time.sleep(STATUS_PAUSE)

    def is_well_after(self, moment: float) -> bool:
        """Waits for the answer to a later question."""
        while self.well_at < moment and time.monotonic() < moment + STATUS_SECONDS:
            time.sleep(0.2)
        return self.well_at >= moment

    def take_findings(self) -> list[str]:
        said, self.said = self.said, set()
        return sorted(said)


@dataclasses.dataclass
class Row:
    """What an event adds to its row. `is_well` is False for a row that ends while a fault lasts, which the status must then name."""

    is_well: bool = True
    notes: list[str] = dataclasses.field(default_factory=list)
    faults: list[str] = dataclasses.field(default_factory=list)


class Provider:
    def __init__(self, recipe: Recipe, tool: Argo | Flux, image: str) -> None:
        self.recipe = recipe
        self.tool = tool
        self.report = run.Report()
        self.customers: list[run.Process] = []
        # The figures of the phones for the present row.
        self.figures: list[Any] = []
        repository, tag = image.rsplit(":", 1)
        # Five dispatchers must fit on a node with two cores.
        small: dict[str, object] = {f"{role}__resources__requests__cpu": "100m" for role in ["managers", "dispatchers"]}
        values = small | {"image__repository": repository, "image__tag": tag, "managers__persistence__size": "1Gi"}
        self.commit = Commit(run.CHART, (recipe.write("provider-values"),), values)

    def install(self, from_release: bool) -> None:
        self.recipe.start_billing([CUSTOMER])
        self.sync(self.released() if from_release else self.commit)
        self.recipe.start_edge()
        self.status = StatusWatch(self.recipe.folder / "status.log")
        self.start_phones(CUSTOMER)
        print("| event | longest wait of a lamp | slowest request | calls | refused once | the status said | result |")
        print("|---|---|---|---|---|---|---|")
        with self.row("nothing"):
            pass

    def upgrade(self) -> None:
        """from the last release, back to it, and the upgrade again, which is then finished"""
        released = self.released()
        with self.row("upgrade from the last release"):
            self.sync_managers_first()

        with self.row("back to the last release, after a refresh") as row:
            self.sync(released)
            # In the last release a subscription or a registration depends on the connection on which it came, so only a refresh opens the
            # way to its phone. That is so whenever a dispatcher of that release is replaced, also without a rollback.
            before = self.reopen()
            self.figures += [figures | {"waited_ms": 0, "failed": without_gone_dispatcher(figures["failed"])} for figures in before]
            row.notes.append(f"failed before the refresh: {listed(total(before, 'failed')) or 'none'}")

        with self.row("upgrade again, and its finish"):
            self.sync_managers_first()
            run.ctl("upgrade", "finish")

    def replace(self) -> None:
        """each dispatcher's pod is deleted in turn"""
        with self.row("each dispatcher replaced"):
            for pod in run.pods(DISPATCHERS):
                kubectl("delete", "pod", pod["metadata"]["name"])
                run.rolled(*WORKLOADS)

    def scale(self) -> None:
        """2, 5 and 2 dispatchers; each of the five takes its share"""
        with self.row("2 to 5 dispatchers") as row:
            self.sync(self.commit.with_values(dispatchers__replicas=5))
            self.figures += self.step("refresh")
            shares = measure_shares()
            row.notes.append("shares of " + ", ".join(f"{share:.0%}" for share in shares))
            if len(shares) != 5 or min(shares) < MIN_SHARE / 5:
                row.faults.append("a dispatcher lacks its share")
        with self.row("5 to 2 dispatchers"):
            self.sync(self.commit)

    def drain(self) -> None:
        """a node with a dispatcher is drained and uncordoned"""
        node = run.node_to_break()
        with self.row("a node drained"):
            with run.cordoned([node]):
                kubectl("drain", node, "--ignore-daemonsets", f"--pod-selector={ROLES}", f"--timeout={TIME_LIMIT}s")
            run.rolled(*WORKLOADS)

    def lose_node(self) -> None:
        """a node with a dispatcher loses power, and returns"""
        node = run.node_to_break()
        if "NODE_CONTROL" not in os.environ:
            raise Skipped("NODE_CONTROL is not set")
        with contextlib.ExitStack() as outage:
            with self.row("a node lost") as row:
                row.is_well = False
                outage.enter_context(run.without_power(node))
                until(lambda: not run.all_ready(), f"unready pods on {node}")
            with self.row("the node returns"):
                outage.close()
                run.rolled(*WORKLOADS)

    def add_customer(self) -> None:
        """billing and Git get a customer, whose phones then subscribe; no container restarts"""
        with self.row("a new customer") as row:
            before = run.containers()
            applied = count_reloads()
            self.recipe.start_billing([CUSTOMER, NEW_CUSTOMER])
            self.commit = dataclasses.replace(self.commit, files=(*self.commit.files, self.recipe.write("provider-customer")))
            self.sync(self.commit)
            took = until(lambda: all(number > applied.get(pod, 0) for pod, number in count_reloads().items()), "a reload in each pod")
            self.start_phones(NEW_CUSTOMER)
            row.notes.append(f"served after {took:.0f} s")
            if run.containers() != before:
                row.faults.append("containers were restarted")

    def roll_back(self) -> None:
        """a commit that replaces every pod, and its revert"""
        for name, commit in [("a setting of all pods", self.commit.with_values(config__log__format="text")), ("its rollback", self.commit)]:
            with self.row(name) as row:
                before = run.containers()
                self.sync(commit)
                if run.containers() & before:
                    row.faults.append("a pod was not replaced")

    def released(self) -> Commit:
        chart, image = run.last_release()
        # Its upgrade check would refuse to go back from an unfinished upgrade, and under Argo CD also the first sync.
        return dataclasses.replace(self.commit.with_values(**image, upgradeCheck="false"), chart=Path(chart))

    def sync(self, commit: Commit) -> None:
        self.tool.sync(commit)
        run.rolled(*WORKLOADS)

    def sync_managers_first(self) -> None:
        before = managers_image()
        self.recipe.run("provider-pause")
        # Flux waits for the dispatchers too, so its sync ends only after they are resumed.
        with concurrent.futures.ThreadPoolExecutor() as pool:
            syncing = pool.submit(self.sync, self.commit)
            until(lambda: syncing.done() or managers_image() != before, "the new image of the managers")
            self.recipe.run("provider-resume")
            syncing.result()

    def start_phones(self, domain: str) -> None:
        self.customers.append(run.Process(PHONES, PUBLIC_ADDRESS, domain, self.recipe.certificate))

    def stop_phones(self) -> None:
        for phones in self.customers:
            phones.process.kill()

    @contextlib.contextmanager
    def row(self, event: str) -> Iterator[Row]:
        """Measures from the start of the block until some time after its end, and prints the row."""
        row = Row()
        self.figures = []
        yield row
        ended = time.monotonic()
        if row.is_well and not self.status.is_well_after(ended):
            row.faults.append(f"the status is not well after {STATUS_SECONDS} s")
        # A call that the event has broken fails only after 32 s, and would otherwise count for the next event.
        self.figures += self.step("await calls")
        time.sleep(max(0, ended + MEASUREMENT_SECONDS - time.monotonic()))
        if not row.is_well and self.status.well_at > ended:
            row.faults.append("the status says that all is well")
        # The refresh shows that each subscription still exists, and lets the next event begin with lamps that follow.
        self.figures += self.step("refresh")
        self.print_row(event, row)
        if row.faults:
            # The frozen lamps of this event must not count for the next event.
            self.reopen()

    def reopen(self) -> list[Any]:
        """Refreshes the registrations and subscriptions, and gives the lamps and the calls their time. Returns the figures until then."""
        figures = self.step("refresh")
        time.sleep(LAMP_TIME)
        return figures + self.step("await calls")

    def step(self, name: str) -> list[Any]:
        return [phones.step(name) for phones in self.customers]

    def print_row(self, event: str, row: Row) -> None:
        waited = max(figures["waited_ms"] for figures in self.figures) / 1000
        slowest = max(figures["slowest_ms"] for figures in self.figures) / 1000
        if waited > LAMP_TIME:
            row.faults.append(f"a lamp waited for more than {LAMP_TIME} s")
        if failed := total(self.figures, "failed"):
            row.faults.append(f"failed: {listed(failed)}")
        if set(total(self.figures, "published")) != set(TRANSPORTS):
            row.faults.append("a transport has published nothing")
        calls = total(self.figures, "calls")
        if not calls:
            row.faults.append("no call was completed")
        self.report.is_good &= not row.faults
        result = "; ".join(["NO" if row.faults else "ok", *row.faults, *row.notes])
        said = ", ".join(self.status.take_findings()) or "all is well"
        refused = listed(total(self.figures, "refused")) or "none"
        print(f"| {event} | {waited:.2f} s | {slowest:.2f} s | {calls.total()} | {refused} | {said} | {result} |", flush=True)


def total(all_figures: list[Any], name: str) -> collections.Counter[str]:
    return sum((collections.Counter(figures[name]) for figures in all_figures), collections.Counter())


def without_gone_dispatcher(counts: dict[str, int]) -> dict[str, int]:
    """Leaves out what the last release does with a request for a phone whose dispatcher is gone. Other failures of calls still count."""
    return {name: number for name, number in counts.items() if name not in ("INVITE 480", "BYE 480", "ACK lost")}


def listed(counts: collections.Counter[str]) -> str:
    return ", ".join(f"{number} × {name}" for name, number in sorted(counts.items()))


def managers_image() -> str:
    return kubectl("get", WORKLOADS[0], "-o", "jsonpath={.spec.template.spec.containers[0].image}")


def sample(series: str, selector: str) -> dict[str, float]:
    """Returns the value of a metric by the name of the pod."""
    token = run.token("metrics")
    return {pod["metadata"]["name"]: metrics(pod["status"]["podIP"], 8080, token).get(series, 0) for pod in run.pods(selector)}


def count_reloads() -> dict[str, float]:
    time.sleep(1)  # a question each second is enough, and leaves the CPU to the pods
    return sample('vedette_settings_reloads_total{outcome="applied"}', ROLES)


def measure_shares() -> list[float]:
    """Returns the part of the requests and NOTIFYs that each dispatcher forwards. Pings do not count, because all get them."""
    series = 'vedette_dispatcher_messages_forwarded_total{side="manager"}'
    before = sample(series, DISPATCHERS)
    time.sleep(2 * MEASUREMENT_SECONDS)
    counts = [number - before[pod] for pod, number in sample(series, DISPATCHERS).items()]
    return sorted(number / (sum(counts) or 1) for number in counts)


def run_events(provider: Provider, events: list[str]) -> None:
    provider.install(from_release="upgrade" in events and {"OLD_CHART", "OLD_IMAGE"} <= os.environ.keys())
    for event in events:
        try:
            getattr(provider, event)()
        except Skipped as reason:
            provider.report.skipped.append(event)
            print(f"| {event} | | | | | | skipped, because {reason} |", flush=True)
        except (Failed, OSError) as failure:
            # The cluster is in an unknown state, so the later events would show nothing.
            provider.report.is_good = False
            print(f"| {event} | | | | | | NO; {failure}; the later events were not run |", flush=True)
            return


def parse_arguments() -> argparse.Namespace:
    events = "events:\n" + "\n".join(f"  {event:14}{getattr(Provider, event).__doc__}" for event in EVENTS)
    parser = argparse.ArgumentParser(description=__doc__, epilog=events, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("image", metavar="IMAGE", help="REPOSITORY:TAG")
    parser.add_argument("events", nargs="*", metavar="EVENT", help="they run in the order below [all]")
    parser.add_argument("--tool", choices=["argo", "flux"], default="argo")
    arguments = parser.parse_intermixed_args()
    if ":" not in arguments.image:
        parser.error(f"{arguments.image} has no tag; write REPOSITORY:TAG")
    if unknown := set(arguments.events) - set(EVENTS):
        parser.error(f"{min(unknown)} is no event; see --help")
    return arguments


def test(arguments: argparse.Namespace) -> int:
    """Returns the exit status."""
    billing = os.path.abspath(os.environ.get("BILLING", run.CHART.parent / "target" / "debug" / "examples" / "billing"))
    os.environ["PATH"] += ":/usr/sbin"
    run.need_programs("kubectl", "kamailio", "kamcmd", "openssl", billing)
    run.need_cluster()
    if ":" in run.node_address():
        raise Skipped("the recipe is for IPv4")

    with contextlib.ExitStack() as cleanup:
        folder = Path(tempfile.mkdtemp(prefix="provider."))
        is_kept = bool(os.environ.get("KEEP"))
        if is_kept:
            print(f"The files and logs are in {folder}.")
        else:
            cleanup.callback(shutil.rmtree, folder)
        recipe = Recipe(folder, local_address(run.node_address()), billing)
        # This fails if the namespace exists, so that only a namespace of this run is deleted.
        recipe.run("provider-secrets")
        if not is_kept:
            cleanup.callback(kubectl, "delete", "namespace", run.NAMESPACE)
        cleanup.callback(recipe.stop_all)
        provider = Provider(recipe, Argo() if arguments.tool == "argo" else Flux(), arguments.image)
        cleanup.callback(provider.stop_phones)
        run_events(provider, [event for event in EVENTS if event in (arguments.events or EVENTS)])
    print(provider.report.summary())
    return provider.report.exit_status()


def main() -> int:
    arguments = parse_arguments()
    # Kamailio and billing have sessions of their own, so only the clean-up ends them.
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.default_int_handler)
    try:
        return test(arguments)
    except Skipped as reason:
        return run.skip_all("provider.py", reason)
    except (Failed, OSError) as failure:
        print(f"provider.py: {failure}", file=sys.stderr)
        return 2


if __name__ == "__main__":
    sys.exit(main())
