"""The processes of a cluster on this machine: five managers with three copies of each group, a standby, a dispatcher, and API servers."""

import asyncio
import http.client
import json
import os
import random
import socket
import subprocess
import time
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

MANAGERS = [f"manager-{number}" for number in range(1, 6)]
STANDBY = "manager-6"
# Each sends its requests to the managers in turn.
API_SERVERS = ["http-1", "http-2"]
PROCESSES = [*MANAGERS, STANDBY, "dispatcher", *API_SERVERS]
# In seconds, for anything that a test waits for.
TIMEOUT = 60


class Failure(Exception):
    """The cluster does not do what it should."""


def expect(condition: object, failure: str) -> None:
    if not condition:
        raise Failure(failure)


async def eventually(check: Callable[..., Awaitable[Any]], *arguments: Any, timeout: float = TIMEOUT, pause: float = 0.25) -> Any:
    """Repeats a check until it passes, and returns its result."""
    deadline = time.monotonic() + timeout
    while True:
        try:
            return await check(*arguments)
        except Failure:
            if time.monotonic() > deadline:
                raise
        await asyncio.sleep(pause)


class Installation:
    def __init__(self, folder: Path, domains: list[str]) -> None:
        self.folder = folder
        self.domains = domains
        self.token = os.urandom(16).hex()
        self.secret = os.urandom(16).hex()
        self.ports: dict[tuple[str, str], int] = {}
        self.running: dict[str, subprocess.Popen[bytes]] = {}

    async def start(self, binary: str, *names: str) -> None:
        """Returns when the processes serve."""
        for name in names:
            settings = self.folder / f"{name}.toml"
            settings.write_text(self.settings(name))
            command = [binary, name.partition("-")[0], "--config", str(settings)]
            with (self.folder / f"{name}.log").open("ab") as log:
                # Linux shares the CPU between process sessions. In one session, a busy machine would starve the whole cluster.
                self.running[name] = subprocess.Popen(command, stdout=log, stderr=log, start_new_session=True)
        for name in names:
            await eventually(self.request, name, "GET", "/readyz")

    async def stop(self, name: str) -> None:
        self.running[name].terminate()
        await asyncio.to_thread(self.running[name].wait, TIMEOUT)
        del self.running[name]

    def kill(self, *names: str) -> None:
        for name in names:
            process = self.running.pop(name)
            process.kill()
            process.wait()

    async def request(self, process: str, method: str, path: str, body: object = None) -> bytes:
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
            expect(response.status < 300, f"{method} {path} at {process}: {response.status} {content[:400]!r}")
            return content

        return await asyncio.to_thread(exchange)

    async def get(self, process: str, path: str) -> Any:
        return json.loads(await self.request(process, "GET", path))

    async def metric(self, process: str, start: str) -> list[float]:
        """Returns the values of the series whose lines begin with `start`."""
        lines = (await self.request(process, "GET", "/metrics")).decode().splitlines()
        return [float(line.split()[-1]) for line in lines if line.startswith(start)]

    async def settled(self) -> dict[str, Any]:
        """Returns the status of each manager. Fails while one is missing, or a group still has to split or move."""
        managers = (await self.get(API_SERVERS[0], "/v1/status"))["managers"]
        nodes = {manager["status"]["name"]: manager["status"] for manager in managers if manager.get("status")}
        expect(sorted(nodes) == [*MANAGERS, STANDBY], f"only {sorted(nodes)} answer")
        expect(nodes[STANDBY].get("is_standby"), f"{STANDBY} is no standby")
        for name, node in nodes.items():
            groups = node.get("holders", [])
            is_changing = node.get("steps_left") or node.get("splitting") or any(group["is_moving"] for group in groups)
            expect(any(len(group["voters"]) == 3 for group in groups) and not is_changing, f"{name}: the groups are not in place")
            expect(name == STANDBY or all(group["leader"] for group in node["groups"]), f"{name}: a group has no leader")
        return nodes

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

        lines = [f"domains = {json.dumps(self.domains)}", f'secret = "{self.secret}"', "[http]", f"listen = {address(name, 'http')}"]
        managers = ", ".join(address(manager, "grpc") for manager in MANAGERS)
        if name in API_SERVERS:
            lines += [f"managers = [{managers}, {address(STANDBY, 'grpc')}]", f'token = "{self.token}"']
        elif name == "dispatcher":
            lines += ["[dispatcher]", f"listen = [{address(name, 'sip')}]", f"inner = {address(name, 'inner')}"]
            lines += [f"directory = [{managers}]"]
        else:
            members = [f'{{ name = "{manager}", grpc = {address(manager, "grpc")} }}' for manager in MANAGERS]
            members.append(f'{{ name = "{STANDBY}", grpc = {address(STANDBY, "grpc")}, site = "second" }}')
            lines += [
                "[manager]",
                f'name = "{name}"',
                f"sip = {address(name, 'sip')}",
                f"grpc = {address(name, 'grpc')}",
                f'data = "{self.folder / name}"',
                f"members = [{', '.join(members)}]",
                'auth = "open"',
                "copies = 3",
                "finish_upgrade_seconds = 0",
                'connector_networks = ["127.0.0.1/32"]',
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
