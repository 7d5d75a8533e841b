"""The machines of cluster.py, their addresses, and the programs in them.

A machine is a set of namespaces with a folder. The nodes run inside the namespaces of the control plane, so they end with it, and they see
the volumes that it mounts.
"""

import contextlib
import hashlib
import json
import os
import select
import signal
import subprocess
import sys
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any, NoReturn

FOLDER = Path(os.environ.get("CLUSTER", "/var/tmp/vedette-cluster")).resolve()
KUBECONFIG = FOLDER / "kubeconfig"
# Has the fields of `Network`, and marks the folder as that of a cluster.
NETWORK = FOLDER / "network.json"
CGROUP_PREFIX = "vedette-cluster-" + hashlib.sha256(bytes(FOLDER)).hexdigest()[:8]
CLUSTER_COMMAND = [sys.executable, "-B", str(Path(__file__).resolve().with_name("cluster.py"))]
START_SECONDS = 240


@dataclass(frozen=True)
class Network:
    """The addresses of a cluster. The nodes are numbered from 1."""

    nodes: int
    is_ipv6: bool

    @staticmethod
    def read() -> "Network":
        if not NETWORK.exists():
            fail("no cluster runs; start it with `cluster.py up`")
        return Network(**json.loads(NETWORK.read_text()))

    @property
    def numbers(self) -> range:
        return range(1, self.nodes + 1)

    @property
    def control_plane(self) -> str:
        return "fd35:200::1" if self.is_ipv6 else "10.200.0.1"

    @property
    def spare_address(self) -> str:
        """Returns an address in the network of the nodes that no machine has."""
        return "fd35:200::100" if self.is_ipv6 else "10.200.0.100"

    @property
    def prefix(self) -> int:
        return 64 if self.is_ipv6 else 24

    @property
    def all_pods(self) -> str:
        return "fd35:201::/48" if self.is_ipv6 else "10.201.0.0/16"

    @property
    def services(self) -> str:
        return "fd35:202::/112" if self.is_ipv6 else "10.202.0.0/24"

    @property
    def everything(self) -> str:
        return "::/0" if self.is_ipv6 else "0.0.0.0/0"

    def node(self, number: int) -> str:
        return f"fd35:200::1{number}" if self.is_ipv6 else f"10.200.0.1{number}"

    def pods(self, number: int) -> str:
        return f"fd35:201:0:{number}::/64" if self.is_ipv6 else f"10.201.{number}.0/24"


class Machine:
    def __init__(self, name: str) -> None:
        self.name = name
        self.folder = FOLDER / name
        self.log = self.folder / "machine.log"
        # Has the id and the start time of the process that holds the namespaces.
        self.holder = self.folder / "holder"

    def start(self, propagation: str) -> subprocess.Popen[bytes]:
        """Runs `cluster.py init NAME` as the first process of new namespaces. `propagation` is that of the mounts, as in unshare(1)."""
        self.folder.mkdir(exist_ok=True)
        namespaces = ["--net", "--mount", f"--propagation={propagation}", "--uts", "--ipc", "--pid", "--mount-proc"]
        command = ["unshare", *namespaces, "--fork", "--kill-child", *CLUSTER_COMMAND, "init", self.name]
        env = os.environ | {"CLUSTER": str(FOLDER), "KUBECONFIG": str(KUBECONFIG)}
        with self.log.open("a") as log:
            holder = subprocess.Popen(
                command, cwd=self.folder, env=env, stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True
            )
        self.holder.write_text(f"{holder.pid} {start_time(holder.pid)}")
        return holder

    def kill(self) -> None:
        if first := self.first_process():
            # The kernel ends all processes of a namespace with its first one, and then frees the mounts and the network.
            process = os.pidfd_open(first)
            signal.pidfd_send_signal(process, signal.SIGKILL)
            select.select([process], [], [])

    def enter(self) -> list[str]:
        """Returns the words that run a command in the namespaces of the machine."""
        first = self.first_process() or fail(f"{self.name} does not run")
        return ["nsenter", f"--target={first}", "--net", "--mount", "--pid", f"--wd={Path.cwd()}"]

    def first_process(self) -> int | None:
        """Returns the id that the first process of the machine has in the namespace from which the machine was started."""
        with contextlib.suppress(OSError, ValueError):
            holder, started = self.holder.read_text().split()
            if start_time(int(holder)) == started:
                parents = ((stat, process_status(stat)[1:2]) for stat in Path("/proc").glob("[0-9]*/stat"))
                return next((int(stat.parent.name) for stat, parent in parents if parent == [holder]), None)
        return None


def start_time(process: int) -> str:
    return "".join(process_status(Path(f"/proc/{process}/stat"))[19:20])


def process_status(stat: Path) -> list[str]:
    """Returns the fields after the name (proc_pid_stat(5)); none for a process that has ended."""
    try:
        return stat.read_text().rpartition(")")[2].split()
    except OSError:
        return []


def cgroup_hierarchies() -> list[Path]:
    mounts = (line.split() for line in Path("/proc/mounts").read_text().splitlines())
    return [Path(mount[1]) for mount in mounts if mount[2] in ("cgroup", "cgroup2")]


def reap_children() -> None:
    """Removes the ended processes that the first process of a machine has inherited, such as the shims of containerd."""
    while os.waitpid(-1, os.WNOHANG)[0]:
        pass


def set_up_link(link: str, address: str, number: int) -> None:
    """`number` makes the MAC address. A node keeps that address over a restart, because its neighbours have cached it."""
    call("ip", "link", "set", "lo", "up")
    call("ip", "link", "set", link, "address", f"02:00:00:00:00:{number:02}")
    call("ip", "address", "add", address, "dev", link, *(["nodad"] if ":" in address else []))
    call("ip", "link", "set", link, "up")


def start(program: str, *arguments: str) -> None:
    """Starts a program of this machine, with its log in the folder of the machine."""
    with Path(f"{program}.log").open("a") as log:
        subprocess.Popen([program, *arguments], stdout=log, stderr=log)


def call(*command: str | Path) -> None:
    subprocess.run(command, check=True)


def succeeds(*command: str) -> bool:
    return subprocess.run(command, capture_output=True).returncode == 0


def wait_for(what: str, condition: Callable[[], bool]) -> None:
    deadline = time.monotonic() + START_SECONDS
    while not condition():
        if time.monotonic() > deadline:
            fail(f"{what}: not ready within {START_SECONDS} s")
        time.sleep(1)


def write(name: str | Path, content: str | dict[str, Any]) -> Path:
    """Writes a file of this machine. Returns its absolute path."""
    file = Path(name).resolve()
    file.parent.mkdir(exist_ok=True)
    file.write_text(content if isinstance(content, str) else json.dumps(content))
    return file


def fail(message: str) -> NoReturn:
    sys.exit(f"cluster.py: {message}")
