"""Starts the servers that compare.py measures."""

import os
import random
import shlex
import signal
import socket
import subprocess
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass
from http.client import HTTPConnection
from pathlib import Path

HERE = Path(__file__).resolve().parent
DOMAIN = "vedette.test"
SERVER_CORE, GENERATOR_CORE = 0, 1
START_SECONDS = 60
# All load comes from one address.
UNLIMITED = {f"VEDETTE_LIMITS__{name}": "0" for name in ("REQUESTS_PER_SECOND", "REFUSALS_PER_SECOND", "SUBSCRIPTIONS_PER_SOURCE")}
# As in kamailio.cfg.
PASSWORD = "%u-pw"


class Failure(Exception):
    """A server did not start, or a measurement has no figures."""


@dataclass
class Server:
    port: int
    pids: list[int]


class Lab:
    """Starts servers on free ports, and on their core if `is_pinned`. `cleanup` stops them."""

    def __init__(self, cleanup: ExitStack, is_pinned: bool) -> None:
        self.cleanup = cleanup
        self.is_pinned = is_pinned
        self.folder = Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="vedette-compare.")))
        self.ports: set[int] = set()
        self.logs: dict[subprocess.Popen[bytes], Path] = {}
        self.accounts: Path | None = None

    def require_digests(self, users: list[str]) -> None:
        """Lets the servers that start later challenge each request."""
        self.accounts = self.folder / "accounts.toml"
        entries = (f'[[account]]\nuri = "sip:{user}@{DOMAIN}"\npassword = "{PASSWORD.replace("%u", user)}"\n' for user in users)
        self.accounts.write_text("".join(entries))

    def one_vedette(self, binary: str) -> Server:
        sip, http = self.free_port(), self.free_port()
        flags = f"up --managers 1 --domain {DOMAIN} --sip 127.0.0.1:{sip} --http 127.0.0.1:{http}"
        auth = ["--accounts", str(self.accounts)] if self.accounts else ["--auth", "open"]
        pid = self.start([binary, *flags.split(), *auth, "--data", str(self.folder / str(sip))])
        self.wait_until("Vedette is ready", lambda: is_ready(http))
        return Server(sip, [pid])

    def vedette_cluster(self, binary: str, variables: dict[str, str] | None = None) -> Server:
        """Starts a cluster with more environment `variables`."""
        sip, http = self.free_port(), self.free_port()
        folder, script = self.folder / str(sip), str(HERE.parent / "cluster/local.sh")
        settings = {"BIN": binary, "SIP": f"127.0.0.1:{sip}", "HTTP": f"127.0.0.1:{http}", "DIR": str(folder)}
        auth = f"accounts:{self.accounts}" if self.accounts else "open"
        environment = {**os.environ, **UNLIMITED, **settings, "DOMAIN": DOMAIN, "AUTH": auth, **(variables or {})}
        self.cleanup.callback(subprocess.run, [script, "stop"], env=environment, capture_output=True)
        if subprocess.run(self.on_core([script, "start", "3"]), env=environment, stdout=subprocess.DEVNULL, check=False).returncode:
            raise Failure(f"the cluster of {binary} did not start")
        return Server(sip, self.pids_of(sip, "*"))

    def pids_of(self, port: int, pattern: str) -> list[int]:
        """Returns those processes of the cluster at a SIP port whose names match the pattern."""
        return [int(file.read_text().split()[0]) for file in (self.folder / str(port)).glob(f"{pattern}.pid")]

    def office_cluster(self, binary: str, office: str) -> Server:
        """Starts a cluster with the accounts and settings that the generator needs for the arguments `office`."""
        folder = self.folder / "office"
        command = [os.environ["PRESLOAD"], "--domain", DOMAIN, *office.split(), "--write-setup", str(folder)]
        result = subprocess.run(command, capture_output=True, text=True, check=False)
        if result.returncode:
            raise Failure(result.stderr.strip())
        assignments = shlex.split((folder / "settings.env").read_text())
        variables = dict(assignment.split("=", 1) for assignment in assignments)
        return self.vedette_cluster(binary, {**variables, "AUTH": f"accounts:{folder}/accounts.toml"})

    def kamailio(self, port: int, *definitions: str) -> Server:
        folder = self.folder / str(port)
        folder.mkdir()
        if self.accounts:
            definitions += ("DIGEST",)
        defined = [word for definition in (f"LISTEN=udp:127.0.0.1:{port}", *definitions) for word in ("-A", definition)]
        flags = ["-f", str(HERE / "kamailio.cfg"), "-m", "4096", "-M", "16", "-E", "-DD", "-Y", str(folder)]
        server = Server(port, [self.start(["kamailio", *flags, *defined])])
        self.wait_until("Kamailio answers", lambda: self.serves(server, "subscribe -s 1 -p 1"))
        return server

    def kamailio_cluster(self) -> Server:
        ports = [self.free_port() for _ in range(3)]
        peers = [ports[1], ports[0], ports[0]]
        nodes = [
            self.kamailio(port, f'SELF="sip:127.0.0.1:{port}"', f'PEER="sip:127.0.0.1:{peer}"')
            for port, peer in zip(ports, peers, strict=True)
        ]
        file = self.folder / "nodes"
        file.write_text("".join(f"1 sip:127.0.0.1:{port}\n" for port in ports))
        front = self.kamailio(self.free_port(), f'NODES="{file}"')
        front.pids += [pid for node in nodes for pid in node.pids]
        # The watchers are spread over the nodes, so all of them get a change only if each node replicates to the others.
        probe = "fanout -p 12 -F 12 --rate 10 -d 0.1 --patience 1"
        self.wait_until("the nodes of Kamailio replicate", lambda: self.serves(front, probe))
        return front

    def generator(self, server: Server, arguments: str) -> list[str]:
        """Returns the command that loads the server. Without `--prefix` in the arguments it has users that no earlier run had."""
        pids = ",".join(map(str, server.pids))
        flags = f"--target 127.0.0.1:{server.port} --domain {DOMAIN} --password {PASSWORD} --pids {pids} --leave --json"
        if "--prefix" not in arguments:
            flags += f" --prefix r{random.randrange(10**8, 10**9)}"
        if self.is_pinned:
            flags += f" --cpu {GENERATOR_CORE}"
        return [os.environ["PRESLOAD"], *flags.split(), *arguments.split()]

    def serves(self, server: Server, arguments: str) -> bool:
        return subprocess.run(self.generator(server, arguments), capture_output=True, check=False).returncode == 0

    def on_core(self, command: list[str]) -> list[str]:
        return ["taskset", "-c", str(SERVER_CORE), *command] if self.is_pinned else command

    def start(self, command: list[str]) -> int:
        log = self.folder / f"{len(self.logs)}.log"
        with log.open("w") as output:
            process = subprocess.Popen(
                self.on_core(command), env={**os.environ, **UNLIMITED}, stdout=output, stderr=output, start_new_session=True
            )
        self.cleanup.callback(stop, process)
        self.logs[process] = log
        return process.pid

    def wait_until(self, event: str, has_happened: Callable[[], bool]) -> None:
        deadline = time.monotonic() + START_SECONDS
        while not has_happened():
            for process, log in self.logs.items():
                if process.poll() is not None:
                    raise Failure("\n".join(["a server has exited; the end of its log:", *log.read_text().splitlines()[-5:]]))
            if time.monotonic() > deadline:
                raise Failure(f"waited {START_SECONDS} s in vain until {event}")
            time.sleep(0.1)

    def free_port(self) -> int:
        """Returns a port below those of outgoing connections, and below those that local.sh chooses."""
        while True:
            port = random.randrange(10_000, 20_000)
            if port not in self.ports and is_free(port):
                self.ports.add(port)
                return port


def stop(process: subprocess.Popen[bytes]) -> None:
    process.terminate()
    try:
        process.wait(timeout=10)
    except subprocess.TimeoutExpired:
        os.killpg(process.pid, signal.SIGKILL)
        process.wait()


def is_ready(port: int) -> bool:
    connection = HTTPConnection("127.0.0.1", port, timeout=2)
    try:
        connection.request("GET", "/readyz")
        return connection.getresponse().status == 200
    except OSError:
        return False
    finally:
        connection.close()


def is_free(port: int) -> bool:
    try:
        for kind in (socket.SOCK_STREAM, socket.SOCK_DGRAM):
            with socket.socket(type=kind) as probe:
                probe.bind(("127.0.0.1", port))
    except OSError:
        return False
    return True
