"""Starts the servers that compare.py measures."""

import getpass
import hashlib
import os
import random
import re
import shlex
import signal
import socket
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterable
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
PASSWORD = "%u-pw"
# For a minute after its start a manager checks each new subscription a second time, which a server in service does not.
FIRST_MINUTE_SECONDS = 62
# The prefix of the users with whom a new server is tested.
PROBE = "probe"
# With its default allocator, qm, Kamailio spends up to half of its time in the search for free memory, which would flatter Vedette.
KAMAILIO_ALLOCATOR = os.environ.get("ALLOCATOR") or "fm"
KAMAILIO_SCHEMA = Path("/usr/share/kamailio/mysql")
# Each commit is synced, as each write of Vedette is. The tables fit in memory, and the redo log forces no checkpoint during a row.
MARIADB_SETTINGS = ["--innodb-flush-log-at-trx-commit=1", "--innodb-buffer-pool-size=1G", "--innodb-log-file-size=512M", "--skip-log-bin"]


class Failure(Exception):
    """A server did not start, or a measurement has no figures."""


@dataclass
class Server:
    port: int
    pids: list[int]
    # The time of the monotonic clock from which the server works as it does in service.
    settled_at: float = 0


class Lab:
    """Starts servers on free ports, and on their core if `is_pinned`. `cleanup` stops them."""

    def __init__(self, cleanup: ExitStack, is_pinned: bool) -> None:
        self.cleanup = cleanup
        self.is_pinned = is_pinned
        self.folder = Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="vedette-compare.")))
        self.ports: set[int] = set()
        self.logs: dict[subprocess.Popen[bytes], Path] = {}
        self.accounts: Path | None = None

    def require_digests(self, users: Iterable[str]) -> None:
        """Lets the servers that start later require a digest of one of these users in each request."""
        passwords = {user: PASSWORD.replace("%u", user) for user in (*users, *users_of(PROBE, 12, 144))}
        self.accounts = self.folder / "accounts.toml"
        entries = (f'[[account]]\nuri = "sip:{user}@{DOMAIN}"\npassword = "{password}"\n' for user, password in passwords.items())
        self.accounts.write_text("".join(entries))

        # The same accounts as a table of Kamailio's db_text.
        lines = ["key_name(string) key_type(int) value_type(int) key_value(string) expires(int)\n"]
        for user, password in passwords.items():
            ha1 = hashlib.md5(f"{user}:{DOMAIN}:{password}".encode()).hexdigest()
            lines.append(f"{user}:0:0:{ha1}:0\n")
        (self.folder / "accounts").write_text("".join(lines))

    def check_digests(self, name: str, server: Server) -> None:
        """Fails unless the server refuses a wrong password. A server that checks nothing would seem cheap."""
        if not self.accounts:
            return
        command = self.generator(server, "subscribe -s 1 -p 1", PROBE, password="wrong")
        deadline = time.monotonic() + START_SECONDS
        while True:
            result = subprocess.run(command, capture_output=True, text=True, check=False)
            # A cluster is ready while its auth-adapter still reads the accounts.
            if "answered 503" not in result.stderr or time.monotonic() > deadline:
                break
            time.sleep(1)
        if not re.search(r"(refused_subscribe_|\b)40[13]\b", result.stderr) or result.returncode == 0:
            raise Failure(f"{name} did not refuse a wrong password: {result.stderr.strip()}")

    def one_vedette(self, binary: str) -> Server:
        sip, http = self.free_port(), self.free_port()
        flags = f"up --managers 1 --domain {DOMAIN} --sip 127.0.0.1:{sip} --http 127.0.0.1:{http}"
        auth = ["--accounts", str(self.accounts)] if self.accounts else ["--auth", "open"]
        pid = self.start([binary, *flags.split(), *auth, "--data", str(self.folder / str(sip))])
        self.wait_until("Vedette is ready", lambda: is_ready(http))
        return Server(sip, [pid], self.end_of_first_minute())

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
        return Server(sip, self.pids_of(sip, "*"), self.end_of_first_minute())

    def end_of_first_minute(self) -> float:
        return time.monotonic() + FIRST_MINUTE_SECONDS if self.accounts else 0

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

    def kamailio(self, port: int, *definitions: str, variables: dict[str, str] | None = None) -> Server:
        folder = self.folder / str(port)
        folder.mkdir()
        if self.accounts:
            definitions += (f'ACCOUNTS="text://{self.folder}"',)
        defined = [word for definition in (f"LISTEN=udp:127.0.0.1:{port}", *definitions) for word in ("-A", definition)]
        flags = ["-f", str(HERE / "kamailio.cfg"), "-m", "4096", "-M", "16", "-x", KAMAILIO_ALLOCATOR, "-E", "-DD", "-Y", str(folder)]
        server = Server(port, [self.start(["kamailio", *flags, *defined], variables)])
        self.wait_until("Kamailio answers", lambda: self.serves(server, "subscribe -s 1 -p 1"))
        return server

    def kamailio_with_database(self) -> Server:
        """Starts a MariaDB that listens on a Unix socket only, and a Kamailio that writes through to it. Both count as the server."""
        folder = self.folder / "mariadb"
        unix_socket = self.folder / "mariadb.sock"
        place = ["--no-defaults", f"--datadir={folder}", f"--user={getpass.getuser()}"]
        run(["mariadb-install-db", *place, "--skip-test-db", "--auth-root-authentication-method=normal"])
        database = self.start(["mariadbd", *place, f"--socket={unix_socket}", "--skip-networking", *MARIADB_SETTINGS])
        client = ["mariadb", "--no-defaults", f"--socket={unix_socket}", "--user=root"]
        self.wait_until("MariaDB answers", lambda: succeeds([*client, "--execute=select 1"]))

        tables = "".join((KAMAILIO_SCHEMA / f"{name}-create.sql").read_text() for name in ("standard", "presence"))
        run(client, f"create database kamailio; use kamailio; {tables}")
        variables = {"MYSQL_UNIX_PORT": str(unix_socket)}
        server = self.kamailio(self.free_port(), 'DATABASE="mysql://root@localhost/kamailio"', variables=variables)
        server.pids.append(database)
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

    def generator(self, server: Server, arguments: str, prefix: str, password: str = PASSWORD) -> list[str]:
        """Returns the command that loads the server with the users of a prefix."""
        pids = ",".join(map(str, server.pids))
        flags = f"--target 127.0.0.1:{server.port} --domain {DOMAIN} --prefix {prefix} --password {password} --pids {pids} --json"
        # Probes share their users, so each probe must end its subscriptions and publications.
        if prefix != PROBE:
            flags += " --leave"
        if self.is_pinned:
            flags += f" --cpu {GENERATOR_CORE}"
        return [os.environ["PRESLOAD"], *flags.split(), *arguments.split()]

    def serves(self, server: Server, arguments: str) -> bool:
        return succeeds(self.generator(server, arguments, PROBE))

    def on_core(self, command: list[str]) -> list[str]:
        return ["taskset", "-c", str(SERVER_CORE), *command] if self.is_pinned else command

    def start(self, command: list[str], variables: dict[str, str] | None = None) -> int:
        environment = {**os.environ, **UNLIMITED, **(variables or {})}
        log = self.folder / f"{len(self.logs)}.log"
        with log.open("w") as output:
            process = subprocess.Popen(self.on_core(command), env=environment, stdout=output, stderr=output, start_new_session=True)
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


def users_of(prefix: str, presentities: int, watchers: int) -> list[str]:
    """Returns the names that the generator gives its users."""
    return [f"{prefix}{role}{number}" for role, count in (("p", presentities), ("w", watchers)) for number in range(count)]


def run(command: list[str], text: str = "") -> None:
    result = subprocess.run(command, input=text, capture_output=True, text=True, check=False)
    if result.returncode:
        raise Failure(f"{command[0]} failed: {result.stderr.strip()}")


def succeeds(command: list[str]) -> bool:
    return subprocess.run(command, capture_output=True, check=False).returncode == 0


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
