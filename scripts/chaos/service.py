"""Managers, two dispatchers and an API server on the hosts of hosts.py, with their disks and clocks.

The API server runs on the operator's host, which has no faults, so that the status can always be read.
"""

import concurrent.futures
import contextlib
import glob
import http.client
import json
import os
import shutil
import signal
import subprocess
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

from hosts import Hosts
from phones import DOMAIN

DISPATCHERS, PHONES, OPERATOR = (4, 5), 6, 7
COPIES = 3
# Most faults last longer, so groups move during one fault and move back during the next.
PLACED = f"copies = {COPIES}\nrebuild_after_seconds = 3\n"
SECRET, TOKEN = "only for this run, on its own network", "only-for-this-run"
PATIENCE_SECONDS = 90
HOUR = 3600
YEAR = 365 * 24 * HOUR


class Cluster:
    def __init__(self, hosts: Hosts, folder: Path, binary: Path, managers: Sequence[int], standbys: Sequence[int] = ()) -> None:
        self.hosts, self.folder, self.binary = hosts, folder.absolute(), binary.absolute()
        self.managers, self.standbys = managers, standbys
        self.processes: dict[int, subprocess.Popen[bytes]] = {}
        # What all processes get at their next start: more sections of the settings, variables, and the dispatchers' virtual address.
        self.more_settings = ""
        self.environment = {"NO_COLOR": "1"}
        self.virtual_address: str | None = None
        self.folder.mkdir(parents=True)

    def start_all(self) -> None:
        self.start(*self.managers, *self.standbys, *DISPATCHERS, OPERATOR)
        until("a leader", lambda: self.leader() is not None)

    def start(self, *hosts: int) -> None:
        for host in hosts:
            role = "dispatcher" if host in DISPATCHERS else "http" if host == OPERATOR else "manager"
            file = self.folder / f"{host}.toml"
            if not file.exists():
                file.write_text(self.settings(host))
            command = self.hosts.command(host, "env", *self.clock_variables(host), self.binary, role, "--config", file)
            with file.with_suffix(".log").open("a") as log:
                self.processes[host] = subprocess.Popen(command, stdout=log, stderr=log, env=os.environ | self.environment)

    def settings(self, host: int) -> str:
        at = self.hosts.address
        here = at(host)
        managers = json.dumps([f"{at(manager)}:7200" for manager in self.managers])
        text = f'domains = ["{DOMAIN}"]\nsecret = "{SECRET}"\n{self.more_settings}[http]\nlisten = "{here}:8080"\n'
        if host in (*DISPATCHERS, OPERATOR):
            text += f'managers = {managers}\ntoken = "{TOKEN}"\n'
        if host == OPERATOR:
            return text
        if host in DISPATCHERS:
            listener = self.virtual_address or here
            return text + f'[dispatcher]\nlisten = ["{listener}:5060"]\ninner = "{here}:7000"\ndirectory = {managers}\n'
        members = [f'{{ name = "m{manager}", grpc = "{at(manager)}:7200" }}' for manager in self.managers]
        members += [f'{{ name = "m{manager}", grpc = "{at(manager)}:7200", site = "two" }}' for manager in self.standbys]
        return text + (
            f'[manager]\nname = "m{host}"\nsip = "{here}:7100"\ngrpc = "{here}:7200"\nauth = "open"\nmembers = [{", ".join(members)}]\n'
            f'data = "{self.data(host)}"\nconnector_networks = ["{at(PHONES)}/32"]\n{PLACED if len(self.managers) > COPIES else ""}'
        )

    def part(self, host: int) -> str:
        """Returns the name of a process in the verdict."""
        return f"{self.hosts.address(host)}:7000" if host in DISPATCHERS else f"m{host}"

    def send_signal(self, host: int, number: int) -> None:
        self.processes[host].send_signal(number)

    def kill(self, *hosts: int, how: int = signal.SIGKILL) -> None:
        stopping = [self.processes.pop(host) for host in hosts]
        for process in stopping:
            process.send_signal(how)
        for process in stopping:
            process.wait()

    def stop(self) -> None:
        self.kill(*self.processes)

    def restart_ended(self) -> list[int]:
        """Restarts the processes that have exited, as a service manager does. Returns their hosts."""
        ended = [host for host, process in self.processes.items() if process.poll() is not None]
        self.start(*ended)
        return ended

    def data(self, host: int) -> Path:
        return self.folder / f"data-{host}"

    def copy_disk(self, host: int) -> None:
        """Copies the disk of a running manager at one moment, as the snapshot of a volume does."""
        self.send_signal(host, signal.SIGSTOP)
        os.waitid(os.P_PID, self.processes[host].pid, os.WSTOPPED)
        subprocess.run(["cp", "--archive", self.data(host), self.folder / f"copy-{host}"], check=True)
        self.send_signal(host, signal.SIGCONT)

    def revert_disk(self, host: int) -> None:
        self.erase_disk(host)
        (self.folder / f"copy-{host}").rename(self.data(host))

    def erase_disk(self, host: int) -> None:
        shutil.rmtree(self.data(host))

    def set_clock(self, host: int, seconds_ahead: int) -> None:
        """The first call for a host takes effect at its next start, later calls within a second."""
        draft = self.folder / "clock"
        draft.write_text(f"{seconds_ahead:+}\n")
        draft.rename(self.folder / f"clock-{host}")

    def clock_variables(self, host: int) -> list[str]:
        file = self.folder / f"clock-{host}"
        if not file.exists():
            return []
        libraries = glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")
        if not libraries:
            raise FileNotFoundError("libfaketime is missing")
        return [f"LD_PRELOAD={libraries[0]}", f"FAKETIME_TIMESTAMP_FILE={file}", "FAKETIME_CACHE_DURATION=1", "DONT_FAKE_MONOTONIC=1"]

    def ctl(self, *arguments: str | Path) -> list[str]:
        """Returns the command line."""
        api = f"http://{self.hosts.address(OPERATOR)}:8080"
        return self.hosts.command(OPERATOR, "env", f"VEDETTE_TOKEN={TOKEN}", self.binary, "ctl", "--json", "--api", api, *arguments)

    def request(self, method: str, path: str, body: Any = None, host: int = OPERATOR, token: str = TOKEN) -> str | None:
        """Sends a request of the API from the operator's host. Returns the body of a 2xx, otherwise None."""

        def send() -> str | None:
            self.hosts.enter(OPERATOR)
            headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}
            with contextlib.closing(http.client.HTTPConnection(self.hosts.address(host), 8080, timeout=10)) as connection:
                try:
                    connection.request(method, path, None if body is None else json.dumps(body), headers)
                    response = connection.getresponse()
                    return response.read().decode() if response.status < 300 else None
                except (OSError, http.client.HTTPException):
                    return None

        with concurrent.futures.ThreadPoolExecutor(1) as thread:
            return thread.submit(send).result()

    def status(self) -> dict[str, Any]:
        return json.loads(self.request("GET", "/v1/status") or "{}")

    def leader(self) -> int | None:
        """Returns the leader of the first group of presentities."""
        answers = [manager["status"] for manager in self.status().get("managers", []) if manager.get("status")]
        leading = [
            (group["term"], int(status["name"][1:]))
            for status in answers
            for group in status["groups"]
            if group["group"] == 1 and group["role"] == "leader"
        ]
        return max(leading)[1] if leading else None


def until(what: str, read: Callable[[], Any], seconds: float = PATIENCE_SECONDS) -> Any:
    """Returns the first value that is neither None nor False."""
    end = time.monotonic() + seconds
    while (value := read()) is None or value is False:
        if time.monotonic() > end:
            raise TimeoutError(f"waited {seconds} s for {what}")
        time.sleep(0.3)
    return value
