#!/usr/bin/env python3
"""Tests the chart on a cluster while phones publish continuously: run.py IMAGE [ROW...]

Each row makes a change and prints one line with the effect on phones and its limit. IMAGE is REPOSITORY:TAG and must be available to the
nodes. The cluster is that of kubectl's configuration, of whatever make. This computer must reach its pods and Services, as it does in
`cluster.py run`, or with the routes of routes.sh. `run.py --list` lists the rows.

From the environment: KUBECTL and HELM, commands with their arguments; NAMESPACE, which is created and deleted [vedette-test]; KEEP=1 keeps it;
OLD_CHART and OLD_IMAGE, those of the last release, without which the rows that upgrade from it are skipped. The row s3 needs minio,
rclone and age-keygen. In s3 and billing_down the pods connect to this computer.
The rows about nodes cordon and break nodes, so use a cluster for tests. They are skipped with fewer than three nodes. Most of them need
NODE_CONTROL, a command for these arguments: `off NODE` cuts a node's power, `on NODE` starts it, and `run NODE COMMAND...` runs a command
on it as root. `cluster.py run` sets it. These rows never break the first node by name, through which this computer may reach the Services.
The rows about phones behind a NAT also need SPARE_ADDRESS, a free address in the network of the nodes, which `cluster.py run` sets too.
As root in that network, they route the address on this computer like a load balancer, or run keepalived on the nodes.
A row that the cluster or this computer cannot run is skipped, and the last line names these rows. With TESTS_NO_SKIP=1 a skip is a failure.
Exit status: 0 all limits were kept, or skipped; 1 a limit was exceeded, 2 the test could not run.
"""

import base64
import contextlib
import copy
import itertools
import json
import os
import pathlib
import re
import shlex
import shutil
import subprocess
import sys
import time
from collections.abc import Iterator

import balancer
import billing
import bucket
from clients import Api, Requests, StoredData, accounts, host_port, local_address, metrics, metrics_status, register

CHART = pathlib.Path(__file__).resolve().parents[2] / "helm"
PHONES = pathlib.Path(__file__).with_name("phones.py")
NAT_PHONES = PHONES.with_name("nat_phones.py")
NAMESPACE = os.environ.get("NAMESPACE", "vedette-test")
RELEASE = "vedette"
TIME_LIMIT = 180  # the longest time for a change, in seconds
REFRESH = 20  # seconds between two refreshes of a phone's subscription
KEEP_ALIVE = 30  # seconds between two keep-alives of a phone behind a NAT
LAMP_TIME = 2  # seconds from the opening of the way to a phone until its lamps are right
VRRP_TIME = 4  # seconds in which keepalived moves the address of a lost node: three advertisements, and less than 1 s of skew
DISPATCHERS = "app.kubernetes.io/component=dispatcher"
MANAGERS = "app.kubernetes.io/component=manager"
ROLES = "app.kubernetes.io/component in (manager, dispatcher, auth, api)"


class Failed(Exception):
    pass


class Skipped(Exception):
    pass


def run(tool, *words, text=None):
    command = [*shlex.split(os.environ.get(tool.upper(), tool)), "--namespace", NAMESPACE, *map(str, words)]
    done = subprocess.run(command, capture_output=True, text=True, input=text)
    if done.returncode:
        raise Failed(f"{tool} {' '.join(map(str, words[:4]))}: {done.stderr.strip()[-600:]}")
    return done.stdout


def kubectl(*words, **more):
    return run("kubectl", *words, **more)


def helm(*words, **values):
    """`values`: chart values, with __ instead of a dot."""
    sets = [f"--set={name.replace('__', '.')}={value}" for name, value in values.items()]
    return run("helm", *words, *sets)


def need_programs(*programs: str) -> None:
    if missing := [program for program in programs if not shutil.which(program)]:
        raise Skipped(f"this computer lacks {', '.join(missing)}")


def need_cluster() -> None:
    need_programs(*(shlex.split(os.environ.get(tool.upper(), tool))[0] for tool in ["kubectl", "helm"]))
    # Without a configuration kubectl would try localhost:8080.
    try:
        kubectl("config", "current-context")
    except Failed:
        if "KUBECTL" not in os.environ:
            raise Skipped("kubectl has no cluster; set KUBECONFIG") from None
    kubectl("get", "nodes", "--request-timeout=30s")


def skip_all(program: str, reason: Skipped) -> int:
    """Returns the exit status."""
    print(f"skipped: all of {program}, because {reason}")
    return int(os.environ.get("TESTS_NO_SKIP") == "1")


def until(condition, what):
    """Waits until the condition holds. Returns the seconds."""
    began = time.monotonic()
    while not condition():
        if time.monotonic() - began > TIME_LIMIT:
            raise Failed(f"{what}: not within {TIME_LIMIT} s")
        time.sleep(0.2)
    return time.monotonic() - began


def pods(selector=ROLES):
    return json.loads(kubectl("get", "pods", "-l", selector, "-o", "json"))["items"]


def is_ready(pod):
    conditions = pod["status"].get("conditions", [])
    ready = any(condition["type"] == "Ready" and condition["status"] == "True" for condition in conditions)
    return ready and "deletionTimestamp" not in pod["metadata"]


def all_ready(number=None, selector=ROLES):
    found = pods(selector)
    return number in (None, len(found)) and all(map(is_ready, found))


def rolled(*workloads):
    for workload in workloads:
        kubectl("rollout", "status", workload, f"--timeout={TIME_LIMIT}s")
    until(all_ready, "ready pods")


def ctl(*words):
    """Runs `vedette ctl` in a manager's pod, with its settings."""
    pod = next((pod["metadata"]["name"] for pod in pods(MANAGERS) if is_ready(pod)), None)
    if not pod:
        raise Failed("no manager is ready")
    return json.loads(kubectl("exec", pod, "--", "/bin/vedette", "ctl", "--json", *words))


def address(service: str) -> str:
    return kubectl("get", "service", service, "-o", "jsonpath={.spec.clusterIP}")


def node_address() -> str:
    return kubectl("get", "nodes", "-o", "jsonpath={.items[0].status.addresses[?(@.type=='InternalIP')].address}").split()[0]


def node_addresses() -> dict[str, str]:
    addresses = "jsonpath={.status.addresses[?(@.type=='InternalIP')].address}"
    return {node: kubectl("get", "node", node, "-o", addresses).split()[0] for node in nodes()}


def spare_address() -> str:
    several_nodes()
    if not {"SPARE_ADDRESS", "NODE_CONTROL"} <= os.environ.keys():
        raise Skipped("SPARE_ADDRESS or NODE_CONTROL is not set")
    return os.environ["SPARE_ADDRESS"]


def nodes() -> list[str]:
    """Returns the names of the nodes that take pods."""
    found = json.loads(kubectl("get", "nodes", "-o", "json"))["items"]
    return sorted(node["metadata"]["name"] for node in found if not node["spec"].get("taints"))


def last_release() -> tuple[str, dict[str, str]]:
    """Returns the chart, and the values for the image."""
    if not {"OLD_CHART", "OLD_IMAGE"} <= os.environ.keys():
        raise Skipped("OLD_CHART or OLD_IMAGE is not set")
    repository, tag = os.environ["OLD_IMAGE"].rsplit(":", 1)
    return os.environ["OLD_CHART"], {"image__repository": repository, "image__tag": tag}


def several_nodes() -> list[str]:
    if len(names := nodes()) < 3:
        raise Skipped("the cluster has fewer than three nodes")
    return names


def node_to_break() -> str:
    """Returns a node other than the first, with a dispatcher if there is such a node."""
    with_dispatcher = {pod["spec"]["nodeName"] for pod in pods(DISPATCHERS)}
    return max(several_nodes()[1:], key=lambda node: node in with_dispatcher)


def node_control(*words: str, text: str = "") -> str:
    if "NODE_CONTROL" not in os.environ:
        raise Skipped("NODE_CONTROL is not set")
    done = subprocess.run([*shlex.split(os.environ["NODE_CONTROL"]), *words], input=text, stdout=subprocess.PIPE, text=True)
    if done.returncode:
        raise Failed(f"NODE_CONTROL {' '.join(words)} has failed")
    return done.stdout


@contextlib.contextmanager
def without_power(node: str) -> Iterator[None]:
    node_control("off", node)
    try:
        yield
    finally:
        node_control("on", node)


def allow_foreign_addresses(node: str, address: str) -> None:
    node_control("run", node, "sysctl", f"net.{'ipv6' if ':' in address else 'ipv4'}.ip_nonlocal_bind=1")


def start_keepalived(node: str, address: str) -> None:
    settings = (CHART / "ci" / "keepalived.conf").read_text().replace("192.0.2.10", address)
    node_control("run", node, "tee", "/run/trial-keepalived.conf", text=settings)
    node_control("run", node, "keepalived", "--vrrp", "--use-file=/run/trial-keepalived.conf", "--pid=/run/trial-keepalived.pid")


def stop_keepalived(node: str) -> None:
    node_control("run", node, "sh", "-c", "test ! -f /run/trial-keepalived.pid || kill $(cat /run/trial-keepalived.pid)")


def has_address(node: str, address: str) -> bool:
    return bool(node_control("run", node, "ip", "-oneline", "address", "show", "to", address))


@contextlib.contextmanager
def cordoned(names: list[str]) -> Iterator[None]:
    try:
        for name in names:
            kubectl("cordon", name)
        yield
    finally:
        for name in names:
            kubectl("uncordon", name)


def manager_nodes() -> list[str]:
    """Returns the node of each manager that has a node."""
    return [pod["spec"]["nodeName"] for pod in pods(MANAGERS) if "nodeName" in pod["spec"]]


def is_placed_or_waiting(pod) -> bool:
    """Returns whether the scheduler has chosen a node for the pod, or has found that its rules for spreading admit no node."""
    return "nodeName" in pod["spec"] or any("topology spread" in found.get("message", "") for found in pod["status"].get("conditions", []))


def set_secret(name: str, files: dict[str, str]) -> None:
    kubectl("apply", "-f", "-", text=json.dumps({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "stringData": files}))


@contextlib.contextmanager
def other_namespace(suffix: str) -> Iterator[None]:
    """Runs the commands of a block in a new namespace, and deletes it."""
    global NAMESPACE
    own = NAMESPACE
    kubectl("create", "namespace", own + suffix)
    NAMESPACE = own + suffix
    try:
        yield
    finally:
        NAMESPACE = own
        kubectl("delete", "namespace", own + suffix)


def samples(series: str, selector: str = ROLES) -> list[float]:
    """Returns the value of a metric in each pod."""
    return [metrics(pod["status"]["podIP"], 8080).get(series, 0) for pod in pods(selector)]


def containers(selector: str = ROLES) -> set[str]:
    return {status["containerID"] for pod in pods(selector) for status in pod["status"]["containerStatuses"]}


def token(key: str = "token") -> str:
    return base64.b64decode(kubectl("get", "secret", "vedette-secret", "-o", f"jsonpath={{.data.{key}}}")).decode().strip()


def replicas(workload: str) -> int:
    return int(kubectl("get", workload, "-o", "jsonpath={.spec.replicas}"))


def job_log(name: str) -> str:
    """Waits until the job has succeeded."""
    until(lambda: kubectl("get", "job", name, "-o", "jsonpath={.status.succeeded}{.status.failed}"), f"the job {name}")
    log = kubectl("logs", f"job/{name}", "--all-containers", "--ignore-errors")
    if not kubectl("get", "job", name, "-o", "jsonpath={.status.succeeded}"):
        raise Failed(f"the job {name} has failed: {log[-600:]}")
    return log


def backup() -> str:
    """Returns the name of the new file."""
    job = f"vedette-backup-{int(time.time())}"
    kubectl("create", "job", "--from=cronjob/vedette-backup", job)
    return max(re.findall(r"vedette-\w+\.backup(?:\.age)?", job_log(job)))


def are_spread(managers: int) -> bool:
    """Returns whether no group moves, and each manager holds about its part of three copies."""
    found = ctl("group")
    slots = [sum(group["slots"] for group in found["groups"] if f"vedette-manager-{n}" in group["managers"]) for n in range(managers)]
    return not (found["moving"] or found["splitting"] or found["steps_left"]) and 0 < min(slots) and max(slots) <= 1.2 * 3 * 1024 / managers


class Phones:
    """Phones over UDP and over TCP that run during all rows."""

    def __init__(self, *flags):
        self.service = host_port(address("vedette-dispatcher"), 5060)
        words = [PHONES, self.service, "--rate", "10", "--users", "10", *flags]
        self.all = {"UDP": Process(*words), "TCP": Process(*words, "--tcp")}

    def connect_through(self, node: str) -> None:
        """Lets the phones on TCP connect again until the Service chooses the dispatcher of this node, if the node has one."""
        for pod in pods(DISPATCHERS):
            if pod["spec"]["nodeName"] == node:
                until(lambda: self.reconnects_to(pod["status"]["podIP"]), f"a connection to {node}")

    def reconnects_to(self, dispatcher: str) -> bool:
        self.all["TCP"].step("reconnect")
        # The dispatchers count the new connection and the end of the old one a moment later.
        time.sleep(1)
        return any(number for series, number in metrics(dispatcher, 8080).items() if series.startswith("vedette_dispatcher_connections{"))

    def step(self, name):
        return {transport: phones.step(name) for transport, phones in self.all.items()}

    def end(self):
        for phones in self.all.values():
            phones.process.kill()


class Process:
    def __init__(self, *words):
        command = [sys.executable, "-B", *words]
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self.read()

    def read(self):
        line = self.process.stdout.readline()
        if not line:
            raise Failed(f"{self.process.args[2].name} has exited")
        return json.loads(line)

    def step(self, name):
        self.process.stdin.write(name + "\n")
        self.process.stdin.flush()
        return self.read()


@contextlib.contextmanager
def nat_phones(service: str, *flags: str) -> Iterator[Process]:
    phones = Process(NAT_PHONES, host_port(service, 5060), *flags)
    try:
        yield phones
    finally:
        phones.process.kill()


class Report:
    def __init__(self):
        self.is_good = True
        self.skipped = []

    def line(self, row, is_good, text):
        self.is_good &= is_good
        print(f"{'ok' if is_good else 'NO':3} {row:34} {text}", flush=True)

    def skip(self, row: str, reason: str) -> None:
        self.skipped.append(row)
        print(f"--  {row:34} skipped, because {reason}", flush=True)

    def summary(self) -> str:
        result = "All limits were kept" if self.is_good else "A limit was exceeded"
        return f"{result}. Skipped rows: {', '.join(self.skipped) or 'none'}."

    def exit_status(self) -> int:
        has_forbidden_skip = self.skipped and os.environ.get("TESTS_NO_SKIP") == "1"
        return 0 if self.is_good and not has_forbidden_skip else 1

    def phones(self, row, all_figures, note="", replaced=False):
        """`replaced`: the dispatchers were replaced. These phones on UDP send no keep-alives, so they then get no NOTIFY until they refresh."""
        for transport, figures in all_figures.items():
            refused = sum(figures["refused"].values()) + figures["unanswered"]
            waited = (REFRESH + 1) * 1000 if replaced and transport == "UDP" else 1500
            is_good = refused == figures["lost"] == 0 and figures["slowest_ms"] <= 300 and figures["waited_ms"] <= waited
            is_good &= figures["elsewhere"] == 0 or replaced
            is_good &= figures["published"] > 0
            detail = f" {figures['refused']}" if figures["refused"] else ""
            self.line(
                f"{row}, {transport}",
                is_good,
                f"{figures['published']} PUBLISHes, {refused} refused{detail}, slowest {figures['slowest_ms']} ms (at most 300), "
                f"{figures['slow']} over 300 ms; watchers waited {figures['waited_ms']} ms (at most {waited}); "
                f"{figures['elsewhere']} NOTIFYs from elsewhere, {figures['lost']} lost{note}",
            )

    def lamps(self, row: str, figures: dict[str, int], is_good: bool, text: str) -> None:
        """Prints the figures of nat_phones.py after the text about the limit of the row."""
        is_good &= figures["published"] > 0 and figures["lost"] == 0
        counts = f"{figures['probed']} phones probed, {figures['dropped']} messages dropped by NATs, {figures['lost']} lost"
        self.line(row, is_good, f"{text}; {figures['published']} PUBLISHes, {counts}")


class Trial:
    def __init__(self, image):
        self.repository, self.tag = image.rsplit(":", 1)
        self.report, self.phones = Report(), None

    def begin(self, chart=CHART, **values):
        """Installs the chart and waits until all pods are ready. Returns the seconds."""
        began = time.monotonic()
        self.start(chart, **values)
        until(lambda: all_ready(6 + values.get("managers__replicas", 3)), "ready pods")
        return time.monotonic() - began

    def start(self, chart: pathlib.Path | str = CHART, **values: object) -> None:
        # Nine managers must fit on a node with two cores.
        values = {"managers__persistence__size": "1Gi", "managers__resources__requests__cpu": "100m", **values}
        values = {"image__repository": self.repository, "image__tag": self.tag, **values}
        if ":" in node_address():
            values["ipFamily"] = "IPv6"
        if not {"auth__accounts", "config__auth__http__url"} & values.keys():
            values["config__manager__auth"] = "open"
        helm("install", RELEASE, chart, "--create-namespace", **values)

    def install(self):
        """helm install; all nine pods are ready within 20 s"""
        took = self.begin()
        self.report.line("install", took <= 20, f"nine pods ready after {took:.1f} s (at most 20)")

    def helm_test(self):
        """a SIP round trip through the Service"""
        output = helm("test", RELEASE, "--logs")
        lines = [line for line in output.splitlines() if " serves at " in line]
        self.report.line("helm test", len(lines) == 2, "; ".join(lines))

    def roll_managers(self):
        """a rolling restart of the managers"""
        kubectl("rollout", "restart", "statefulset/vedette-manager")
        rolled("statefulset/vedette-manager")
        self.noticed("managers rolled")

    def settings(self):
        """a setting of the managers replaces only their pods, and a setting of all roles replaces every pod"""
        others = "app.kubernetes.io/component in (dispatcher, auth, api)"
        before = containers(others)
        self.upgrade(config__expires__publish__max=3600 + int(time.time()) % 3600)
        restarted = len(before - containers(others))
        self.report.line("setting of managers", not restarted, f"{restarted} containers of other roles restarted")
        self.noticed("setting of managers")
        self.upgrade(config__log__trace_ratio=f"0.00{int(time.time())}")
        self.noticed("settings changed", replaced=True)

    def reload(self) -> None:
        """changed settings are reloaded, and a wrong ConfigMap is refused, both without a restart"""
        applied = 'vedette_settings_reloads_total{outcome="applied"}'
        before = containers()
        reloads = samples(applied)
        self.upgrade(config__log__level="info\\,subscriptions=debug", config__limits__connections=5000 + int(time.time()) % 5000)
        took = until(lambda: all(now > earlier for now, earlier in zip(samples(applied), reloads)), "a reload in each pod")
        until(lambda: '"DEBUG"' in kubectl("logs", "-l", MANAGERS, "--tail=100"), "a line of the new log level")

        settings = json.loads(kubectl("get", "configmap", "vedette-config", "-o", "json"))["data"]["vedette.yaml"]
        for text, refused in [(settings + "limitz: 1\n", 1), (settings, 0)]:
            kubectl("patch", "configmap", "vedette-config", "-p", json.dumps({"data": {"vedette.yaml": text}}))
            # The kubelet updates the files of a changed pod at once, and those of other pods within 90 s.
            kubectl("annotate", "--overwrite", "pods", "-l", ROLES, f"vedette/trial={refused}")
            until(lambda: set(samples("vedette_settings_refused")) == {refused}, f"vedette_settings_refused {refused} in each pod")
        # Helm 4 refuses to change a field that another program has written.
        force = [] if helm("version", "--short").startswith("v3") else ["--force-conflicts"]
        helm("upgrade", RELEASE, CHART, "--reuse-values", *force, config__log__level="info")
        restarted = len(before - containers())
        self.report.line("reload", not restarted, f"in force after {took:.0f} s; {restarted} containers restarted")
        self.noticed("reload")

    def wrong_setting(self) -> None:
        """a wrong setting is refused before any pod changes, and the next upgrade succeeds"""
        before = {pod["metadata"]["uid"] for pod in pods()}
        try:
            helm("upgrade", RELEASE, CHART, "--reuse-values", config__expires__publish__max=3000)
            log = "accepted"
        except Failed:
            log = kubectl("logs", "job/vedette-settings-check", "--container=manager").strip()
        replaced = len(before - {pod["metadata"]["uid"] for pod in pods()})
        self.upgrade()
        self.report.line("wrong setting", "expires.publish" in log and not replaced, f"{replaced} pods replaced; {log}")
        self.noticed("wrong setting")

    def roll_api(self) -> None:
        """two rolling restarts of the API: every request is answered"""
        requests = Requests(address("vedette-api"), token())
        try:
            for _ in range(2):
                kubectl("rollout", "restart", "deployment/vedette-api")
                rolled("deployment/vedette-api")
        finally:
            results = requests.end()
        answered = results.pop("answered", 0)
        self.report.line("API rolled", answered > 0 and not results, f"{answered} requests answered, {results.total()} not {dict(results)}")
        self.phones.step("API rolled")

    def all_managers(self):
        """all managers are deleted at once: nothing is lost, and they serve within 4 s after the second one runs"""
        kubectl("delete", "pod", "-l", MANAGERS, "--wait=false")
        until(lambda: sum(map(is_running, pods(MANAGERS))) >= 2, "two managers that run")
        took = until(lambda: sum(map(is_ready, pods(MANAGERS))) >= 2, "two managers that serve")
        until(lambda: all_ready(9), "nine ready pods")
        time.sleep(REFRESH)  # refusals of this outage must not count for the next row
        self.check_none_lost("all managers deleted", took <= 4, f"served {took:.1f} s after the second one ran (at most 4)")

    def scale(self):
        """3, 5, 3, 1 and 3 managers"""
        before = 3
        for number in [5, 3, 1, 3]:
            self.scale_to(number, f"{before} to {number} managers", refused=number >= 3 and before >= 3)
            before = number

    def scale_to(self, number, row, refused=True):
        kubectl("scale", "statefulset/vedette-manager", f"--replicas={number}")
        expected = [f"vedette-manager-{n}" for n in range(number)]
        until(lambda: all_ready(number, MANAGERS), f"{number} ready managers")
        took = until(lambda: self.directory() == expected, f"the members {expected}")
        if refused:
            self.noticed(row, note=f"; the list of members was correct {took:.0f} s later")
        else:
            self.check_none_lost(row, True, f"the list of members was correct {took:.0f} s later")

    def check_none_lost(self, row: str, is_good: bool, text: str) -> None:
        """For a step in which requests may be refused or slow."""
        figures = self.phones.step(row)
        lost = total(figures, "lost")
        published = ", ".join(f"{each['published']} over {transport}" for transport, each in figures.items())
        self.report.line(row, is_good and lost == 0 and all_published(figures), f"{text}; PUBLISHes: {published}; {lost} lost")

    def grow(self) -> None:
        """6, 9 and 3 managers by helm upgrade alone: the groups follow"""
        for number in [6, 9, 3]:
            began = time.monotonic()
            helm("upgrade", RELEASE, CHART, "--reuse-values", managers__replicas=number)
            until(lambda: all_ready(number, MANAGERS), f"{number} ready managers")
            until(lambda: len(self.directory()) == number and are_spread(number), f"groups that are spread over {number} managers")
            self.noticed(f"{number} managers by helm", note=f"; the groups were in place after {time.monotonic() - began:.0f} s")

    def scale_and_upgrade(self) -> None:
        """helm upgrade keeps the numbers of kubectl scale, and a changed value replaces them"""
        workloads = ["statefulset/vedette-manager", "deployment/vedette-api"]
        for workload, number in zip(workloads, [5, 1]):
            kubectl("scale", workload, f"--replicas={number}")
        rolled(*workloads)
        until(lambda: len(self.directory()) == 5, "five members")
        steps = [({}, [5, 1]), ({"managers__replicas": 5}, [5, 1]), ({"managers__replicas": 3, "api__replicas": 3}, [3, 3]), ({"api__replicas": 2}, [3, 2])]
        for values, expected in steps:
            self.upgrade(**values)
            found = [replicas(workload) for workload in workloads]
            self.report.line("scaled, then upgraded", found == expected, f"managers and APIs {found} (expected {expected}) with {values}")
        until(lambda: len(self.directory()) == 3, "three members")
        self.noticed("scaled and upgraded")

    def directory(self):
        """Returns the names of all members, including unreachable ones."""
        return sorted(member["name"] for member in ctl("member", "list")["members"])

    def disk(self):
        """a manager's disk is deleted with its pod, and the manager joins again"""
        kubectl("delete", "pvc", "data-vedette-manager-1", "--wait=false")
        kubectl("delete", "pod", "vedette-manager-1")
        until(lambda: all_ready(9), "nine ready pods")
        self.noticed("disk deleted")

    def two_disks(self) -> None:
        """two disks of three are deleted, and the third makes a new cluster, as in helm/README.md"""
        stored = self.begin_with_data()
        kubectl("delete", "pvc", "data-vedette-manager-0", "data-vedette-manager-1", "--wait=false")
        kubectl("delete", "pod", "vedette-manager-0", "vedette-manager-1")
        self.stop_managers()
        self.recover("two disks deleted", stored, "backup__survivor", "vedette-manager-2")

    def restore(self) -> None:
        """a backup makes a new cluster on the old disks, as in helm/README.md"""
        stored = self.begin_with_data(backup__enabled="true", backup__size="1Gi")
        file = backup()
        stored.remove_rule()
        self.stop_managers()
        self.recover("backup restored", stored, "backup__restore", file, first=1)

    def many_disks(self) -> None:
        """three disks of five are deleted, and a backup of the other two makes a new cluster, as in helm/README.md"""
        stored = self.begin_with_data(managers__replicas=5)
        until(lambda: are_spread(5), "groups that are spread over five managers")
        replicas_of_groups = [set(group["managers"]) for group in ctl("group")["groups"]]
        lost = next((names for names in itertools.combinations(self.directory(), 3) if set(names) not in replicas_of_groups), None)
        if not lost:
            raise Failed("any three managers have all replicas of a group")
        kubectl("delete", "pvc", *(f"data-{name}" for name in lost), "--wait=false")
        kubectl("delete", "pod", *lost, "--grace-period=1")
        until(lambda: not any(map(is_ready, pods(MANAGERS))), "managers without a majority")
        helm("upgrade", RELEASE, CHART, "--reuse-values", "--no-hooks", backup__enabled="true", backup__size="1Gi")
        file = backup()
        self.stop_managers()
        self.recover("three disks of five deleted", stored, "backup__restore", file, first=1, managers=5)

    def s3(self) -> None:
        """an encrypted backup in S3 makes a drill beside the cluster, and a new cluster after all disks are deleted"""
        need_programs("minio", "rclone", "age-keygen")
        identity = subprocess.run(["age-keygen"], capture_output=True, text=True, check=True).stdout
        recipient = re.findall(r"age1\w+", identity)[0]
        with bucket.served(local_address(node_address())) as storage:
            credentials = {"AWS_ACCESS_KEY_ID": storage.key_id, "AWS_SECRET_ACCESS_KEY": storage.key}
            set_secret("s3", credentials)
            target = {"backup__s3__bucket": f"{bucket.NAME}/nightly", "backup__s3__endpoint": storage.endpoint, "backup__s3__secret": "s3"}
            stored = self.begin_with_data(backup__enabled="true", backup__recipients=f"{{{recipient}}}", backup__identity="identity", **target)
            file = backup()
            content = storage.read(f"nightly/{file}")
            self.report.line("backup in S3", content.startswith(b"age-encryption.org/v1"), f"{file}, {len(content)} bytes")

            self.drill(file, stored, {"s3": credentials, "identity": {"identity": identity}, "accounts": {"accounts.toml": accounts()}})

            self.stop_managers()
            kubectl("delete", "pvc", "--all")
            set_secret("identity", {"identity": identity})
            self.recover("restored from S3", stored, "backup__restore", file, first=1)

    def drill(self, file: str, stored: StoredData, secrets: dict[str, dict[str, str]]) -> None:
        production = helm("get", "values", RELEASE, "-o", "yaml")
        before = containers()
        with other_namespace("-drill"):
            for name, files in secrets.items():
                set_secret(name, files)
            # Both releases must fit on a node with two cores.
            values = f"managers.replicas=0,backup.drill=true,backup.restore={file},dispatchers.replicas=1"
            run("helm", "install", RELEASE, CHART, "-f", "-", "--set", values, text=production)
            job_log("vedette-restore")
            self.upgrade(managers__replicas=1, backup__restore="")
            copied = copy.copy(stored)
            copied.api = Api(address("vedette-api"), token())
            is_whole = copied.read() == stored.before
            kinds = [finding["kind"] for finding in ctl("status")["verdict"]["findings"]]
            jobs = kubectl("get", "cronjobs", "-o", "name").split()
        self.report.line("drill", is_whole and "drill" in kinds and not jobs, f"data whole: {is_whole}; findings {kinds}; backup jobs {jobs}")
        restarted = len(before - containers())
        self.check_none_lost("drill, production", restarted == 0, f"{restarted} containers restarted")

    def begin_with_data(self, chart: pathlib.Path | str = CHART, **values: object) -> StoredData:
        """Only users with accounts can leave messages."""
        set_secret("accounts", {"accounts.toml": accounts()})
        self.begin_again(chart, auth__accounts="accounts", **values)
        return StoredData(Api(address("vedette-api"), token()), address("vedette-dispatcher"))

    def stop_managers(self) -> None:
        helm("upgrade", RELEASE, CHART, "--reuse-values", managers__replicas=0)
        until(lambda: not pods(MANAGERS), "stopped managers")

    def recover(self, row: str, stored: StoredData, key: str, origin: str, first: int = 3, managers: int = 3) -> None:
        helm("upgrade", RELEASE, CHART, "--reuse-values", **{key: origin})
        job_log("vedette-restore")
        helm("upgrade", RELEASE, CHART, "--reuse-values", managers__replicas=first, **{key: ""})
        kubectl("rollout", "status", "statefulset/vedette-manager", f"--timeout={TIME_LIMIT}s")
        if first < managers:
            helm("upgrade", RELEASE, CHART, "--reuse-values", managers__replicas=managers)
        kubectl("rollout", "restart", "deployment/vedette-dispatcher")
        rolled("statefulset/vedette-manager", "deployment/vedette-dispatcher")
        until(lambda: len(self.directory()) == managers, f"{managers} members")
        self.check_kept(row, stored)

    def check_kept(self, row: str, stored: StoredData) -> None:
        lost = stored.lost()
        self.report.line(row, not lost, f"lost: {', '.join(lost)}" if lost else "rules, call rules, history and message are whole")
        # A refresh that began without a cluster ends with Timer F.
        time.sleep(32 + REFRESH)
        dialogs = total(self.phones.step(row), "dialogs_lost")
        time.sleep(5)
        after = self.phones.step("afterwards")
        published, behind = total(after, "published"), sum(figures["waited_ms"] > 1500 for figures in after.values())
        is_good = dialogs + total(after, "lost") + behind == 0 and all_published(after)
        self.report.line(f"{row}, phones", is_good, f"{dialogs} dialogs lost; then {published} PUBLISHes, {behind} transports with late watchers")
        verdict = ctl("status")["verdict"]
        self.report.line(f"{row}, verdict", verdict["is_well"], " ".join(finding["text"] for finding in verdict["findings"]))

    def secret(self):
        """a new secret by three rolling restarts"""
        old = base64.b64decode(kubectl("get", "secret", "vedette-secret", "-o", "jsonpath={.data.secret}")).decode().strip()
        new = os.urandom(20).hex()
        for lines in [[old, new], [new, old], [new]]:
            patch = {"stringData": {"secret": "\n".join(lines) + "\n"}}
            kubectl("patch", "secret", "vedette-secret", "-p", json.dumps(patch))
            workloads = ["statefulset/vedette-manager", *(f"deployment/vedette-{role}" for role in ["dispatcher", "auth", "api"])]
            kubectl("rollout", "restart", *workloads)
            rolled(*workloads)
        self.noticed("new secret", replaced=True)

    def wrong_secret(self):
        """a wrong secret stops a rolling restart at its first pod"""
        old = kubectl("get", "secret", "vedette-secret", "-o", "jsonpath={.data.secret}")
        wrong = base64.b64encode(os.urandom(20).hex().encode()).decode()
        try:
            kubectl("patch", "secret", "vedette-secret", "-p", json.dumps({"data": {"secret": wrong}}))
            kubectl("rollout", "restart", "statefulset/vedette-manager")
            until(lambda: any(map(termination, pods(MANAGERS))), "a manager that refuses the secret")
            said = next(filter(None, map(termination, pods(MANAGERS))))
            standing = sum(map(is_ready, pods(MANAGERS)))
        finally:
            kubectl("patch", "secret", "vedette-secret", "-p", json.dumps({"data": {"secret": old}}))
            kubectl("delete", "pod", "vedette-manager-2")
            rolled("statefulset/vedette-manager")
        self.noticed("wrong secret", note=f"; {standing} managers continued, the third exited with {said!r}")

    def tls(self):
        """from TLS to plain connections and back, with mode prefer"""
        for mode in ["prefer", "plain", "prefer", "require"]:
            self.upgrade(tls__mode=mode)
        self.noticed("TLS off and on", replaced=True)

    def certificate(self):
        """a new certificate of the same CA, without a restart"""
        before = [pod["metadata"]["uid"] for pod in pods()]
        self.upgrade(tls__renewed=f"at-{time.time_ns()}")
        time.sleep(100)  # until the kubelet has updated it in every pod
        is_same = before == [pod["metadata"]["uid"] for pod in pods()]
        self.noticed("new certificate", note="" if is_same else "; pods were restarted")

    def drain_nodes(self) -> None:
        """each node is drained and uncordoned, as in docs/nodes.md"""
        for node in several_nodes():
            with cordoned([node]):
                kubectl("drain", node, "--ignore-daemonsets", f"--pod-selector={ROLES}", f"--timeout={TIME_LIMIT}s")
            until(lambda: all_ready(9), "nine ready pods")
            self.noticed(f"{node} drained", replaced=True)
        self.check_nodes("nodes drained")

    def lost_node(self) -> None:
        """a node loses power and returns; meanwhile dispatchers can be added, and a restart of the managers is refused"""
        node = node_to_break()
        self.phones.connect_through(node)
        with without_power(node):
            self.check_without(node, "node lost", ROLES)
            helm("upgrade", RELEASE, CHART, "--reuse-values", dispatchers__replicas=3)
            try:
                helm("upgrade", RELEASE, CHART, "--reuse-values", managers__podAnnotations__trial=int(time.time()))
                refusal = ""
            except Failed as failure:
                refusal = str(failure)
            self.report.line("node lost, upgrades", "upgrade-check" in refusal, f"a dispatcher is added; a restart of the managers: {refusal[-150:]!r}")
            helm("upgrade", RELEASE, CHART, "--reuse-values", dispatchers__replicas=2)
        self.check_returned("node returned")

    def pod_network(self) -> None:
        """the pods of a node are cut off while its kubelet works, and are connected again"""
        node = node_to_break()
        rule = ["FORWARD", "--jump", "DROP"]
        iptables = "ip6tables" if ":" in node_address() else "iptables"
        node_control("run", node, iptables, "--insert", *rule)
        try:
            self.check_without(node, "pod network broken", "app.kubernetes.io/component in (manager, dispatcher, api)")
        finally:
            node_control("run", node, iptables, "--delete", *rule)
        self.check_returned("pod network mended")

    def check_without(self, node: str, row: str, selector: str) -> None:
        """Checks that the pods of a broken node leave their Services, and that phones which connect then are served."""
        took = until(lambda: not any(is_ready(pod) for pod in pods(selector) if pod["spec"].get("nodeName") == node), f"unready pods on {node}")
        # The running phones may still wait for responses from the broken node.
        phones = Phones()
        try:
            phones.step("started")
            time.sleep(5)  # the time of measurement
            self.report.phones(row, phones.step(row), note=f"; the pods were unready after {took:.0f} s")
        finally:
            phones.end()

    def check_returned(self, row: str) -> None:
        until(lambda: all_ready(9), "nine ready pods")
        until(lambda: ctl("status")["verdict"]["is_well"], "a verdict without faults")
        self.check_nodes(row)
        # A refresh that went to the broken node ends with Timer F.
        time.sleep(32 + REFRESH)
        outage = self.phones.step(row)
        dialogs = total(outage, "dialogs_lost")
        time.sleep(5)  # the time of measurement
        self.report.line(f"{row}, dialogs", dialogs == 0, f"{dialogs} dialogs lost; {total(outage, 'silent')} silent connections replaced")
        self.noticed(row)

    def check_nodes(self, row: str) -> None:
        found = manager_nodes()
        self.report.line(row, len(set(found)) == 3, f"the managers are on {found}")

    def cordoned_install(self) -> None:
        """an installation with only two usable nodes waits for a third, and does not put two managers on one node"""
        names = several_nodes()
        self.uninstall()
        with cordoned(names[2:]):
            self.start()
            until(lambda: sum(map(is_placed_or_waiting, pods(MANAGERS))) == 3, "the scheduler's decision")
            found = manager_nodes()
        self.report.line("installed on two nodes", sorted(found) == names[:2], f"the managers are on {found}")
        until(lambda: all_ready(9), "nine ready pods")
        self.check_nodes("third node uncordoned")

    def host_mode(self) -> None:
        """dispatchers on the nodes' addresses pass helm test with SIP, and their metrics need the token"""
        self.uninstall()
        self.start(dispatchers__mode="host")
        until(lambda: all_ready(7 + len(nodes())), "ready pods")
        self.helm_test()
        found = [metrics_status(node_address(), 8080, token(key)) for key in ["token", "metrics"]]
        self.report.line("metrics on a node", found == [401, 200], f"{found} with the tokens of the API and of the metrics")

    def services(self) -> None:
        """a new installation has one load balancer, and an upgrade keeps the Services of a release"""
        self.check_services("new installation", 1, CHART)
        self.check_services("installed with two Services", 2, CHART, dispatchers__service__combined="false")
        chart, image = last_release()
        self.check_services("installed by the last release", 2, chart, **image)

    def check_services(self, row: str, number: int, chart: pathlib.Path | str, **values: object) -> None:
        balancers = "jsonpath={.items[?(@.spec.type=='LoadBalancer')].metadata.uid}"
        # The Services need no pod that serves.
        common = {"dispatchers__service__type": "LoadBalancer", "managers__replicas": 0, "managers__persistence__size": "1Gi"}
        self.uninstall()
        self.start(chart, **common, **values)
        before = kubectl("get", "services", "-o", balancers).split()
        # With --reuse-values the upgrade would repeat the choice of the installation, and test nothing.
        helm("upgrade", RELEASE, CHART, "--reset-values", image__repository=self.repository, image__tag=self.tag, **common)
        is_kept = kubectl("get", "services", "-o", balancers).split() == before
        self.report.line(row, len(before) == number and is_kept, f"{len(before)} load balancers (expected {number}); an upgrade keeps them: {is_kept}")

    def nat(self) -> None:
        """phones on UDP behind NATs and a load balancer: a drain, a scale-down and up, an upgrade, and a lost node"""
        with self.behind_balancer() as (phones, route):
            node = node_to_break()
            with cordoned([node]):
                kubectl("drain", node, "--ignore-daemonsets", f"--pod-selector={ROLES}", f"--timeout={TIME_LIMIT}s")
            until(lambda: all_ready(9), "nine ready pods")
            self.check_lamps("NAT, node drained", phones)

            for number, row in [(1, "NAT, scaled down"), (2, "NAT, scaled up")]:
                helm("upgrade", RELEASE, CHART, "--reuse-values", dispatchers__replicas=number)
                until(lambda: all_ready(number, DISPATCHERS) and len(route.used) == number, f"{number} nodes with a dispatcher")
                self.check_lamps(row, phones)

            self.upgrade(config__log__trace_ratio="0.001")
            self.check_lamps("NAT, upgraded", phones)

            node = node_to_break()
            lost = node_addresses()[node]
            with without_power(node):
                took = until(lambda: lost not in route.used, f"a balancer without {node}")
                # Until now the keep-alives went to the lost node, where no dispatcher could see them.
                phones.step("the balancer has left the node")
                self.check_lamps("NAT, node lost", phones, blind=took)
                # Otherwise the lost pods would still count as ready after the node's start.
                until(lambda: not all_ready(), f"unready pods on {node}")
            until(lambda: all_ready(9), "nine ready pods")

    @contextlib.contextmanager
    def behind_balancer(self) -> Iterator[tuple[Process, balancer.Balancer]]:
        """Replaces the cluster with one behind a load balancer, and starts phones behind NATs."""
        public = spare_address()
        self.uninstall()
        set_secret("accounts", {"accounts.toml": accounts()})
        self.begin(auth__accounts="accounts", dispatchers__service__type="LoadBalancer", dispatchers__service__address=public)
        service = "service/vedette-dispatcher"
        kubectl("patch", service, "--subresource=status", "-p", json.dumps({"status": {"loadBalancer": {"ingress": [{"ip": public}]}}}))
        health_port = int(kubectl("get", service, "-o", "jsonpath={.spec.healthCheckNodePort}"))
        with balancer.running(public, list(node_addresses().values()), health_port) as route:
            until(lambda: len(route.used) == 2, "two nodes with a dispatcher")
            with nat_phones(public, f"--keep-alive={KEEP_ALIVE}") as phones:
                yield phones, route

    def check_lamps(self, row: str, phones: Process, blind: float = 0) -> None:
        """Waits until each phone has sent a keep-alive. `blind`: the seconds for which the balancer still used a lost node."""
        time.sleep(KEEP_ALIVE + LAMP_TIME + 1)
        figures = phones.step(row)
        late, waited = LAMP_TIME * 1000, round((blind + KEEP_ALIVE + LAMP_TIME) * 1000)
        # Without a probe no phone has changed its dispatcher, and the row has tested nothing.
        is_good = figures["late_ms"] <= late and figures["waited_ms"] <= waited and figures["probed"] > 0
        text = f"lamps right {figures['late_ms']} ms after a keep-alive (at most {late}), waited {figures['waited_ms']} ms (at most {waited})"
        self.report.lamps(row, figures, is_good, text + (f"; the balancer left the node after {blind:.1f} s" if blind else ""))

    def virtual_address(self) -> None:
        """phones on UDP behind NATs, without keep-alives, use an address of keepalived as in docs/nodes.md: a lost node, and an upgrade"""
        virtual = spare_address()
        names = nodes()
        if not all(node_control("run", node, "sh", "-c", "command -v keepalived || true") for node in names):
            raise Skipped("the nodes lack keepalived")
        self.uninstall()
        set_secret("accounts", {"accounts.toml": accounts()})
        for node in names:
            allow_foreign_addresses(node, virtual)
        self.start(auth__accounts="accounts", dispatchers__mode="host", dispatchers__virtualAddress=virtual)
        until(lambda: all_ready(7 + len(names)), "ready pods")
        try:
            # The first keepalived gets the address and keeps it.
            start_keepalived(names[-1], virtual)
            until(lambda: has_address(names[-1], virtual), f"the address on {names[-1]}")
            for node in names[:-1]:
                start_keepalived(node, virtual)
            self.helm_test()
            # PUBLISHes to the virtual address would pause while it moves, and no lamp would be wrong in that time.
            with nat_phones(virtual, f"--publish-at={host_port(node_address(), 5060)}") as phones:
                self.move_address(names, virtual, phones)
        finally:
            for node in names:
                stop_keepalived(node)

    def move_address(self, names: list[str], virtual: str, phones: Process) -> None:
        """The last node has the address."""
        *others, first_holder = names

        def check(row: str) -> None:
            limit = VRRP_TIME + LAMP_TIME
            time.sleep(limit + 3)  # the time of measurement
            figures = phones.step(row)
            is_good = figures["waited_ms"] <= limit * 1000
            self.report.lamps(row, figures, is_good, f"lamps waited {figures['waited_ms']} ms (at most {limit * 1000})")

        check("virtual address")
        with without_power(first_holder):
            until(lambda: any(has_address(node, virtual) for node in others), "the address on another node")
            check("virtual address, node lost")
            # Otherwise the lost pods would still count as ready after the node's start.
            until(lambda: not all_ready(), f"unready pods on {first_holder}")

        # On a real node, its own start does these two steps.
        allow_foreign_addresses(first_holder, virtual)
        start_keepalived(first_holder, virtual)
        until(lambda: all_ready(7 + len(names)), "ready pods")
        check("virtual address, node returned")

        kubectl("rollout", "restart", "daemonset/vedette-dispatcher")
        rolled("daemonset/vedette-dispatcher")
        check("virtual address, upgraded")

    def billing_down(self) -> None:
        """billing fails, and auth.when_down is changed meanwhile: no pod restarts, and the cached answers stay"""
        adapters = "app.kubernetes.io/component=auth"
        with billing.served(local_address(node_address())) as url:
            values = {"config__auth__http__url": url, "config__auth__http__answer__password": "/password", "config__auth__cache_seconds": 2}
            self.begin_again(**values)
            time.sleep(REFRESH)
            self.phones.step("all phones have refreshed")
        before = containers()
        closed = register(address("vedette-dispatcher"), "newcomer")

        helm("upgrade", RELEASE, CHART, "--reuse-values", config__auth__when_down__register="open", config__auth__stale_seconds=7200)
        # The kubelet updates the files of a changed pod at once, and those of other pods within 90 s.
        kubectl("annotate", "pods", "-l", adapters, "vedette/trial=billing")
        until(lambda: all(samples('vedette_settings_reloads_total{outcome="applied"}', adapters)), "a reload in each adapter")
        opened = register(address("vedette-dispatcher"), "newcomer")
        time.sleep(REFRESH)

        restarted = len(before - containers())
        is_good = (closed, opened, restarted) == (503, 200, 0)
        self.report.line("billing down", is_good, f"a new phone got {closed}, and {opened} after the reload; {restarted} containers restarted")
        self.noticed("billing down")

    def memory_full(self):
        """ten times as much as the managers' memory is published: existing phones are served"""
        self.upgrade(managers__resources__limits__memory="200Mi", managers__resources__requests__memory="200Mi")
        self.fill("memory full", 2000)

    def disk_full(self):
        """the same with the managers' disks, in a new cluster"""
        self.begin_again(managers__persistence__size="200Mi", managers__resources__limits__memory="4Gi")
        volume = kubectl("get", "pvc", "data-vedette-manager-0", "-o", "jsonpath={.spec.volumeName}")
        spec = json.loads(kubectl("get", "pv", volume, "-o", "json"))["spec"]
        # A folder of the node, as in kind, has no limit of its own, and the row would fill the node.
        if "hostPath" in spec or spec["capacity"]["storage"] != "200Mi":
            raise Skipped("the cluster's volumes are larger than their claims")
        self.fill("disk full", 2000)

    def from_release(self) -> None:
        """chart and image of the last release are scaled, and upgraded with their values; on several nodes two managers share a node"""
        chart, image = last_release()
        with cordoned(spare := nodes()[2:]):
            # Otherwise the third manager would wait for a cordoned node.
            stored = self.begin_with_data(chart, managers__spread="false", **image)
        kubectl("scale", "deployment/vedette-api", "--replicas=3")
        self.upgrade(image__repository=self.repository, image__tag=self.tag)
        self.report.line("upgraded", (found := replicas("deployment/vedette-api")) == 3, f"{found} API pods (expected 3)")
        if spare:
            self.move_manager()
        self.check_kept("upgraded", stored)

    def move_manager(self) -> None:
        """Moves one of two managers that share a node, as in docs/nodes.md."""
        found = manager_nodes()
        pod = next(pod for pod in pods(MANAGERS) if found.count(pod["spec"]["nodeName"]) > 1)
        name = pod["metadata"]["name"]
        with cordoned(sorted(set(found))):
            kubectl("delete", "pvc", f"data-{name}", "--wait=false")
            kubectl("delete", "pod", name)
            until(lambda: all_ready(3, MANAGERS), "three ready managers")
        self.check_nodes("manager moved")

    def platform(self) -> None:
        """all pods and jobs run in a namespace with restricted pods, a quota, and a user id as OpenShift assigns it"""
        limits = {f"{role}__resources__limits__cpu": 2 for role in ["managers", "dispatchers", "auth", "api"]}
        user = {f"pod__securityContext__{field}": 1000680000 for field in ["runAsUser", "fsGroup"]}
        kubectl("label", "--overwrite", "namespace", NAMESPACE, "pod-security.kubernetes.io/enforce=restricted")
        kubectl("create", "quota", "all", "--hard=requests.cpu=4,requests.memory=8Gi,limits.cpu=40,limits.memory=16Gi")
        try:
            self.begin_again(fixedUser="false", backup__enabled="true", backup__size="1Gi", **limits, **user)
            self.helm_test()
            kubectl("scale", "deployment/vedette-api", "--replicas=1")
            self.upgrade(api__replicas=3)
            self.upgrade(api__replicas=2)
            self.report.line("restricted namespace", True, f"installed, scaled and upgraded; the backup is {backup()}")
        finally:
            kubectl("delete", "quota", "all")

    def begin_again(self, chart: pathlib.Path | str = CHART, **values: object) -> None:
        """Replaces the cluster and the phones."""
        self.uninstall()
        self.begin(chart, **values)
        self.phones = Phones(*(["--accounts"] if "auth__accounts" in values else []))

    def uninstall(self) -> None:
        if self.phones:
            self.phones.end()
        self.phones = None
        if helm("list", "-q").strip():
            helm("uninstall", RELEASE)
        kubectl("delete", "jobs,pods,pvc", "--all", "--grace-period=1")
        until(lambda: not pods(), "no pods")

    def fill(self, row, megabytes):
        before = restarts()
        flood = subprocess.run([sys.executable, "-B", PHONES, self.phones.service, "--tcp", "--fill", str(megabytes)], capture_output=True, text=True)
        again = restarts() - before
        is_good = again == 0 and '"503"' in flood.stdout
        self.report.line(row, is_good, f"{again} restarts; new phones were answered {flood.stdout.strip()}")
        self.noticed(f"{row}, existing phones")

    def end(self):
        """all watchers have the newest state"""
        behind = total(self.phones.step("end"), "behind")
        self.phones.end()
        self.phones = None
        self.report.line("at the end", behind == 0, f"{behind} watchers without the newest state")

    def upgrade(self, **values):
        helm("upgrade", RELEASE, CHART, "--reuse-values", **values)
        rolled("statefulset/vedette-manager", *(f"deployment/vedette-{role}" for role in ["dispatcher", "auth", "api"]))

    def noticed(self, row, replaced=False, **more):
        """`replaced`: the dispatchers were replaced."""
        self.report.phones(row, self.phones.step(row), replaced=replaced, **more)
        if replaced:
            time.sleep(REFRESH)
            self.phones.step("all phones have refreshed")


def is_running(pod):
    return "deletionTimestamp" not in pod["metadata"] and any("running" in status["state"] for status in pod["status"].get("containerStatuses", []))


def total(figures, name):
    return sum(each[name] for each in figures.values())


def all_published(figures) -> bool:
    """Phones that have published nothing have not tested anything."""
    return all(each["published"] for each in figures.values())


def restarts():
    return sum(status["restartCount"] for pod in pods(MANAGERS) for status in pod["status"].get("containerStatuses", []))


def termination(pod):
    """Returns the termination message of a container that failed."""
    if "deletionTimestamp" in pod["metadata"]:
        return None
    for status in pod["status"].get("containerStatuses", []):
        for state in [status["state"], status.get("lastState", {})]:
            if state.get("terminated", {}).get("exitCode"):
                return state["terminated"].get("message", "").strip()
    return None


NEW_INSTALLATIONS = [
    "disk_full", "two_disks", "many_disks", "restore", "s3", "from_release", "cordoned_install", "host_mode", "services", "nat",
    "virtual_address", "billing_down", "platform",
]
ROWS = [
    "install", "helm_test", "roll_managers", "settings", "reload", "wrong_setting", "roll_api", "all_managers",
    "grow", "scale", "scale_and_upgrade", "disk", "secret", "wrong_secret", "tls", "certificate", "drain_nodes", "lost_node",
    "pod_network", "memory_full", "end",
    *NEW_INSTALLATIONS,
]


def main():
    if len(sys.argv) < 2 or sys.argv[1] in ("-h", "--help"):
        print(__doc__)
        return 0 if len(sys.argv) > 1 else 2
    if sys.argv[1] == "--list":
        print("\n".join(f"{row:18} {getattr(Trial, row).__doc__}" for row in ROWS))
        return 0
    trial, rows = Trial(sys.argv[1]), sys.argv[2:] or ROWS
    if unknown := [row for row in rows if row not in ROWS]:
        print(f"run.py: unknown row {unknown[0]}; see --list", file=sys.stderr)
        return 2
    try:
        need_cluster()
    except Skipped as reason:
        return skip_all("run.py", reason)
    except Failed as failure:
        print(f"run.py: {failure}", file=sys.stderr)
        return 2
    try:
        if rows[0] in NEW_INSTALLATIONS:
            kubectl("apply", "-f", "-", text=json.dumps({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACE}}))
        elif not run("helm", "list", "-q").strip():
            trial.install()
        for row in rows:
            if row not in ("install", "helm_test", *NEW_INSTALLATIONS) and not trial.phones:
                trial.phones = Phones()
            if row != "install":
                try:
                    getattr(trial, row)()
                except Skipped as reason:
                    trial.report.skip(row, str(reason))
                except (Failed, OSError) as failure:
                    trial.report.line(row, False, str(failure))
    except Failed as failure:
        print(f"run.py: {failure}", file=sys.stderr)
        return 2
    finally:
        if trial.phones:
            trial.phones.end()
        if not os.environ.get("KEEP"):
            # Wait until the namespace is gone. Otherwise the next test could not create a namespace of that name.
            delete = ["delete", "namespace", NAMESPACE, f"--timeout={TIME_LIMIT}s"]
            subprocess.run([*shlex.split(os.environ.get("KUBECTL", "kubectl")), *delete], capture_output=True)
    print(trial.report.summary())
    return trial.report.exit_status()


if __name__ == "__main__":
    sys.exit(main())
