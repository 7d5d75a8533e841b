"""What all scenarios share: three hosts on a closed network, their processes, the snippets of the manual, and checks.

A scenario runs in namespaces of its own, so the addresses of the manual are used as they are written, and no packet leaves.
"""

import contextlib
import os
import re
import shutil
import signal
import subprocess
import time
from collections.abc import Callable, Sequence
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
HERE = Path(__file__).resolve().parent
DOMAIN, SECOND_DOMAIN = "acme.example", "globex.example"
VEDETTE, SECOND_DISPATCHER, PBX, PHONES = "192.0.2.10", "192.0.2.11", "192.0.2.20", "192.0.2.30"
# An edge proxy, a balancer or a NAT, in the scenarios that add such a host.
EDGE = "192.0.2.40"
EXTENSIONS = ("100", "101", "102", "103", "104", "105")
# In seconds: the longest time for what should happen at once, and for the start of a program.
SOON, START = 15, 90
# The servers of a scenario listen for TLS if these files exist.
CERTIFICATE, KEY = Path("lab.crt"), Path("lab.key")
RECIPE_PAGES = (
    *("connect.md", "pbx.md", "sbc.md", "do-not-disturb.md", "queues.md", "from-kamailio.md"),
    *("pbx-asterisk.md", "pbx-freeswitch.md", "pbx-kamailio.md", "pbx-opensips.md", "pbx-special.md"),
)


class Failed(Exception):
    """A check has failed; the rest of its step cannot run."""


class Process:
    """A program with its children. `host` is a name of `add_host`, or None for the host of the phones and of this script."""

    def __init__(self, name: str, host: str | None, command: Sequence[str | Path], **environment: str) -> None:
        self.name, self.log, self.environment = name, Path(f"{name}.log"), environment
        self.command = [*on(host), *command]
        self.start()

    def start(self) -> None:
        with self.log.open("ab") as log:
            self.child = subprocess.Popen(
                self.command, stdin=subprocess.PIPE, stdout=log, stderr=log, env=os.environ | self.environment, start_new_session=True
            )

    def kill(self) -> None:
        os.killpg(self.child.pid, signal.SIGKILL)
        self.child.wait()

    def write(self, text: str) -> None:
        assert self.child.stdin
        self.child.stdin.write(text.encode())
        self.child.stdin.flush()

    def output(self) -> str:
        return self.log.read_text(errors="replace")

    def await_start(self, is_ready: Callable[[], object], seconds: float = START) -> None:
        if not wait(lambda: self.child.poll() is not None or is_ready(), seconds) or self.child.poll() is not None:
            raise Failed(f"{self.name} did not start: {self.output()[-600:]}")


def create_network() -> None:
    """Creates the hosts. Names resolve only by a hosts file of our own."""
    Path("hosts").write_text(f"127.0.0.1 localhost {os.uname().nodename}\n{VEDETTE} presence.{DOMAIN}\n{PBX} presence.globex.example\n")
    Path("resolv.conf").write_text("nameserver 127.0.0.1\n")
    commands = ["mount --bind hosts /etc/hosts", "mount --bind resolv.conf /etc/resolv.conf", "mount -t tmpfs none /run"]
    commands += ["ip link set lo up", "ip link add lan up type bridge", f"ip address add {PHONES}/24 dev lan"]
    commands += ["ip route add default dev lan"]  # Without one, linphone considers the network down.
    for command in commands:
        run(*command.split())
    add_host("vedette", VEDETTE, SECOND_DISPATCHER)
    add_host("pbx", PBX)
    if os.environ.get("TRACE"):
        Process("dumpcap", None, ["dumpcap", "-i", "lan", "-w", "trace.pcapng"]).await_start(Path("trace.pcapng").exists)


def add_host(host: str, *addresses: str) -> None:
    commands = [f"ip netns add {host}", f"ip link add {host} up master lan type veth peer name eth0 netns {host}"]
    commands += [f"ip -n {host} link set {link} up" for link in ("lo", "eth0")]
    commands += [f"ip -n {host} address add {address}/24 dev eth0" for address in addresses]
    for command in commands:
        run(*command.split())


def create_certificate() -> None:
    """Creates one self-signed certificate for the PBX, the dispatchers and the edge."""
    names = ",".join(f"IP:{address}" for address in (VEDETTE, SECOND_DISPATCHER, PBX, EDGE))
    subject = ["-subj", f"/CN={DOMAIN}", "-addext", f"subjectAltName={names}"]
    run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", *subject, "-keyout", KEY, "-out", CERTIFICATE)


def on(host: str | None) -> list[str]:
    return ["nsenter", f"--net=/run/netns/{host}"] if host else []


def run(*command: str | Path) -> str:
    result = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=START)
    if result.returncode:
        raise Failed(f"{' '.join(map(str, command))}: {(result.stderr or result.stdout).strip()}")
    return result.stdout


def program(name: str) -> str | None:
    """Returns the path of a program: that of the variable with its name in capitals, or from PATH."""
    found = shutil.which(os.environ.get(name.upper(), name))
    return found and os.path.abspath(found)


def blocks(page: str) -> list[tuple[str, str]]:
    """Returns the fenced blocks of a page of the manual that have a name after their language, each with that name."""
    return re.findall(r"^```\w+ ([^\n]+)\n(.*?)^```$", (ROOT / "docs" / page).read_text(), re.M | re.S)


def snippet(name: str) -> str:
    """Returns the text of the file in docs/recipes, or of the block of a page, that has this name."""
    files = {file.stem: file.read_text() for file in (ROOT / "docs" / "recipes").iterdir()}
    return (files | dict(block for page in RECIPE_PAGES for block in blocks(page)))[name]


def password(user: str) -> str:
    return f"secret-of-{user}"


def wait(condition: Callable[[], object], seconds: float = SOON) -> bool:
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        with contextlib.suppress(OSError):  # A server that does not listen yet.
            if condition():
                return True
        time.sleep(0.05)
    return False


def check(claim: str, condition: Callable[[], object], seen: object = "", seconds: float = SOON) -> None:
    """Prints a line when the condition holds. `seen` is shown after a failure; if it is a function, its result is."""
    require(claim, condition, seen, seconds)
    report("ok", claim)


def require(claim: str, condition: Callable[[], object], seen: object = "", seconds: float = SOON) -> None:
    """Like `check`, for what only prepares a check: prints nothing if the condition holds."""
    if not wait(condition, seconds):
        raise Failed(f"{claim}; after {seconds} s: {seen() if callable(seen) else seen}")


def check_stays(claim: str, condition: Callable[[], object], seen: object = "", seconds: float = 2) -> None:
    if wait(lambda: not condition(), seconds):
        raise Failed(f"{claim}; seen: {seen() if callable(seen) else seen}")
    report("ok", claim)


def report(result: str, text: str) -> None:
    print(f"{result:6} {Path.cwd().name}: {text}", flush=True)
