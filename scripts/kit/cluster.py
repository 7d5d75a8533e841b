"""A cluster on this machine with a process for each role, on free ports. Without an auth-adapter, phones need no password."""

import asyncio
import http.client
import json
import os
import random
import socket
import subprocess
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from kit.checks import TIMEOUT, Failure, eventually, expect

# In seconds, as in the package's service. A large manager drains before it stops.
STOP_TIMEOUT = 90


class Cluster:
    """The settings, data and logs are in `folder`. The name of a process begins with its role: `manager-1`, `dispatcher`, `http-1`.

    `standbys` are the managers of a second site. `shared_settings` are further lines above the first section of each file, and
    `manager_settings` and `dispatcher_settings` those of their sections. `adapter_settings` are the lines of `[auth]`; without
    them no process `auth` runs.
    """

    def __init__(
        self,
        folder: Path,
        domains: list[str],
        *,
        managers: Sequence[str] = ("manager-1", "manager-2", "manager-3"),
        standbys: Sequence[str] = (),
        dispatchers: Sequence[str] = ("dispatcher",),
        api_servers: Sequence[str] = ("http-1",),
        manager_settings: Sequence[str] = (),
        dispatcher_settings: Sequence[str] = (),
        adapter_settings: Sequence[str] = (),
        shared_settings: Sequence[str] = (),
    ) -> None:
        self.folder = folder
        self.domains = domains
        self.managers = managers
        self.standbys = standbys
        self.dispatchers = dispatchers
        self.api_servers = api_servers
        self.manager_settings = manager_settings
        self.dispatcher_settings = dispatcher_settings
        self.adapter_settings = adapter_settings
        self.shared_settings = shared_settings
        self.processes = [*(["auth"] if adapter_settings else []), *managers, *standbys, *dispatchers, *api_servers]
        self.token = os.urandom(16).hex()
        self.secret = os.urandom(16).hex()
        self.ports: dict[tuple[str, str], int] = {}
        self.running: dict[str, subprocess.Popen[bytes]] = {}

    @property
    def sip(self) -> tuple[str, int]:
        """The first dispatcher's address for phones."""
        return "127.0.0.1", self.port(self.dispatchers[0], "sip")

    async def start(self, binary: str, *names: str) -> None:
        """Returns when the processes serve."""
        for name in names:
            self.launch(binary, name)
        for name in names:
            await eventually(self.request, name, "GET", "/readyz")

    def launch(self, binary: str, name: str) -> None:
        """Starts a process, and does not wait until it serves."""
        settings = self.folder / f"{name}.toml"
        settings.write_text(self.settings(name))
        command = [binary, name.partition("-")[0], "--config", str(settings)]
        with (self.folder / f"{name}.log").open("ab") as log:
            # Linux shares the CPU between process sessions. In one session, a busy machine would starve the whole cluster.
            self.running[name] = subprocess.Popen(command, stdout=log, stderr=log, start_new_session=True)

    async def stop(self, name: str) -> None:
        self.running[name].terminate()
        await asyncio.to_thread(self.running[name].wait, STOP_TIMEOUT)
        del self.running[name]

    def kill(self, *names: str) -> None:
        for name in names:
            process = self.running.pop(name)
            process.kill()
            process.wait()

    async def request(self, process: str, method: str, path: str, body: object = None) -> bytes:
        """Sends a request with the operator's token. Returns the body of a success."""

        def exchange() -> bytes:
            connection = http.client.HTTPConnection("127.0.0.1", self.port(process, "http"), timeout=TIMEOUT)
            headers = {"Authorization": f"Bearer {self.token}", "Content-Type": "application/json"}
            try:
                connection.request(method, path, None if body is None else json.dumps(body), headers)
                response = connection.getresponse()
                content = response.read()
            except (OSError, http.client.HTTPException) as error:
                raise Failure(f"{method} {path} at {process}: {error}") from error
            finally:
                connection.close()
            text = content[:400].decode(errors="replace").strip()
            expect(response.status < 300, f"{method} {path} at {process}: {response.status} {text}")
            return content

        return await asyncio.to_thread(exchange)

    async def get(self, process: str, path: str) -> Any:
        return json.loads(await self.request(process, "GET", path))

    async def metric(self, process: str, start: str) -> list[float]:
        """Returns the values of the series whose lines begin with `start`."""
        lines = (await self.request(process, "GET", "/metrics")).decode().splitlines()
        return [float(line.split()[-1]) for line in lines if line.startswith(start)]

    def port(self, process: str, purpose: str) -> int:
        while (process, purpose) not in self.ports:
            # Below the ports of outgoing connections, one of which could occupy it during a restart.
            port = random.randrange(10_000, 20_000)
            if port not in self.ports.values() and is_free(port):
                self.ports[process, purpose] = port
        return self.ports[process, purpose]

    def settings(self, name: str) -> str:
        def address(process: str, purpose: str) -> str:
            return f'"127.0.0.1:{self.port(process, purpose)}"'

        lines = [f"domains = {json.dumps(self.domains)}", f'secret = "{self.secret}"', *self.shared_settings]
        lines += ["[http]", f"listen = {address(name, 'http')}"]
        managers = [address(manager, "grpc") for manager in self.managers]
        standbys = [address(standby, "grpc") for standby in self.standbys]
        if name in self.api_servers:
            lines += [f"managers = [{', '.join(managers + standbys)}]", f'token = "{self.token}"']
        elif name.startswith("dispatcher"):
            lines += ["[dispatcher]", f"listen = [{address(name, 'sip')}]", f"inner = {address(name, 'inner')}"]
            lines += [f"directory = [{', '.join(managers)}]", *self.dispatcher_settings]
        elif name == "auth":
            lines += ["[auth]", f"listen = {address(name, 'grpc')}", *self.adapter_settings]
        else:
            auth = f"http://127.0.0.1:{self.port('auth', 'grpc')}" if self.adapter_settings else "open"
            members = [f'{{ name = "{manager}", grpc = {address(manager, "grpc")} }}' for manager in self.managers]
            members += [f'{{ name = "{standby}", grpc = {address(standby, "grpc")}, site = "second" }}' for standby in self.standbys]
            lines += [
                "[manager]",
                f'name = "{name}"',
                f"sip = {address(name, 'sip')}",
                f"grpc = {address(name, 'grpc')}",
                f'data = "{self.folder / name}"',
                f"members = [{', '.join(members)}]",
                f'auth = "{auth}"',
                *self.manager_settings,
            ]
        return "\n".join(lines) + "\n"


def is_free(port: int) -> bool:
    try:
        for kind in (socket.SOCK_STREAM, socket.SOCK_DGRAM):
            with socket.socket(type=kind) as probe:
                probe.bind(("127.0.0.1", port))
    except OSError:
        return False
    return True
