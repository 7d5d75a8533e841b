"""The users of a scenario: the office day of `vedette-load`, phones that check each of their writes, and a customer's webhook.

The phones and the webhook are sockets of this process, which must be on the host of the phones.
"""

import asyncio
import dataclasses
import http.server
import json
import math
import shlex
import socketserver
import subprocess
import threading
import time
from collections.abc import Coroutine
from pathlib import Path
from typing import Any

from phones import DOMAIN, Network, Publisher, Watcher
from service import PATIENCE_SECONDS, PHONES, Cluster, until

CHECKED_USERS, PAUSE_SECONDS, RETRY_SECONDS = 10, 1, 0.1
# Faults may delay or refuse requests, but cause none of these losses of crates/tools/load/README.md.
FORBIDDEN_LOSSES = ("lost_publications", "watchers_lost_final_state", "wrong_states", "terminated_subscriptions", "malformed_messages")


class OfficeDay:
    def __init__(self, cluster: Cluster, program: Path, users: int, *flags: str) -> None:
        """Gives the cluster the settings of the office."""
        self.cluster, self.log = cluster, cluster.folder / "office.log"
        self.command = cluster.hosts.command(PHONES, program, "office", "--users", users, "--domain", DOMAIN, "--password", "%u-pw")
        self.command += ["--upstream", f"{cluster.hosts.address(PHONES)}:5080", "--allow-remote", *flags]
        subprocess.run([*self.command, "--write-setup", cluster.folder / "office"], check=True, capture_output=True, text=True)
        words = shlex.split((cluster.folder / "office/settings.env").read_text())
        cluster.environment |= dict(word.split("=", 1) for word in words)
        cluster.environment["VEDETTE_DOMAINS"] += f",{DOMAIN}"

    def start(self, seconds: int) -> None:
        day = ["--target", f"{self.cluster.virtual_address}:5060", "--duration", str(seconds), "--patience", "60", "--leave", "--json"]
        # After a move of the address only its credentials name the caller, until the phone registers again (crates/dispatcher/DESIGN.md).
        day.append("--call-credentials")
        with self.log.open("w") as log:
            self.process = subprocess.Popen([*self.command, *day], stdout=subprocess.PIPE, stderr=log, text=True)

    def await_subscriptions(self) -> None:
        until("the phones of the office", lambda: "office: " in self.log.read_text() or self.process.poll() is not None, 900)

    def violations(self) -> list[str]:
        """Waits for the end of the day, and prints the counters."""
        output, _ = self.process.communicate()
        if not output:
            return [f"vedette-load has no figures; see {self.log}"]
        report = json.loads(output)
        losses, figures = report["losses"], report["figures"]
        print(f"office: {figures['subscriptions']} subscriptions, {figures['lamps_followed']} changes of lamps; {json.dumps(losses)}")
        return [f"the office has {losses[kind]} {kind}" for kind in FORBIDDEN_LOSSES if losses.get(kind)]


@dataclasses.dataclass
class Wait:
    """In seconds since 1970."""

    began: float
    ended: float = math.inf

    @property
    def seconds(self) -> float:
        return min(self.ended, time.time()) - self.began


class TimedPublisher(Publisher):
    def __init__(self, network: Network, user: str) -> None:
        super().__init__(network, user, 0)
        # From the first PUBLISH of a change to its 200, so with retransmissions, Retry-After and further attempts.
        self.waits: list[Wait] = []
        # The time of the 200 for each number.
        self.acknowledged_at: dict[int, float] = {}

    async def keep_publishing(self, delay: float) -> None:
        await asyncio.sleep(delay)
        while True:
            self.waits.append(Wait(time.time()))
            await self.publish()
            while self.acknowledged < self.published:
                await asyncio.sleep(RETRY_SECONDS)
                await self.publish()
            self.waits[-1].ended = self.acknowledged_at[self.acknowledged] = time.time()
            await asyncio.sleep(PAUSE_SECONDS)


class TimedWatcher(Watcher):
    def __init__(self, network: Network, publisher: TimedPublisher) -> None:
        # The time, the number and the CSeq after each NOTIFY.
        self.notifies: list[tuple[float, int, int]] = []
        super().__init__(network, publisher, 0)

    def notified(self, notify: Any) -> str:
        answer = super().notified(notify)
        self.notifies.append((time.time(), self.number, self.last_cseq))
        return answer

    def waits(self) -> list[Wait]:
        """Returns for each acknowledged number the wait from its 200 until the watcher has that number or a newer one."""
        waits = []
        for number, acknowledged in list(self.publisher.acknowledged_at.items()):
            shown = next((at for at, newest, _ in self.notifies if newest >= number), math.inf)
            waits.append(Wait(acknowledged, max(acknowledged, shown)))
        return waits


class CheckedPhones:
    """Each user publishes increasing numbers, and has a watcher on UDP that never refreshes, because a refresh would repair its dialog."""

    def __init__(self, cluster: Cluster, users: int = CHECKED_USERS) -> None:
        self.loop = asyncio.new_event_loop()
        threading.Thread(target=self.loop.run_forever, daemon=True).start()
        self.network = Network([cluster.virtual_address])
        self.call(self.loop.create_datagram_endpoint(lambda: self.network, (cluster.hosts.address(PHONES), 5070)))
        self.publishers = [TimedPublisher(self.network, f"user{number}") for number in range(users)]
        self.watchers: list[TimedWatcher] = []
        self.add_watchers()
        # The users take turns, so that one of them meets an outage at its beginning and measures its whole length.
        turns = [publisher.keep_publishing(PAUSE_SECONDS * turn / users) for turn, publisher in enumerate(self.publishers)]
        self.tasks = [asyncio.run_coroutine_threadsafe(turn, self.loop) for turn in turns]

    def add_watchers(self) -> None:
        """Makes dialogs through the dispatcher that has the address."""
        self.watchers += [self.call(self.subscribe(publisher)) for publisher in self.publishers]

    def await_service(self, seconds: float) -> None:
        """Waits until every watcher has a number that was published after this call."""
        before = [(watcher, watcher.publisher.published) for watcher in self.watchers]
        until("new states at all watchers", lambda: all(watcher.number > number for watcher, number in before), seconds)

    def lamp_waits(self) -> list[Wait]:
        return [wait for watcher in self.watchers for wait in watcher.waits()]

    def publish_waits(self) -> list[Wait]:
        return [wait for publisher in self.publishers for wait in publisher.waits]

    def expect_older_state(self) -> None:
        """Accepts that a restore has undone the last numbers, with their entity-tags."""
        for watcher in self.watchers:
            watcher.number = 0
            watcher.publisher.is_unsure = True

    def finish(self) -> list[str]:
        for task in self.tasks:
            task.cancel()
        print(f"phones: {json.dumps(self.network.counts)}")
        return [json.dumps(violation) for violation in self.network.violations]

    async def subscribe(self, publisher: TimedPublisher) -> TimedWatcher:
        watcher = TimedWatcher(self.network, publisher)
        while await watcher.subscribe(3600) != 200:
            await asyncio.sleep(PAUSE_SECONDS)
            watcher.begin()
        return watcher

    def call(self, work: Coroutine[Any, Any, Any]) -> Any:
        return asyncio.run_coroutine_threadsafe(work, self.loop).result(PATIENCE_SECONDS)


def serve_webhook(address: str) -> tuple[str, list[str]]:
    """Returns the URL, and a list that gets the body of each request."""
    bodies: list[str] = []

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            bodies.append(self.rfile.read(int(self.headers["Content-Length"])).decode())
            self.send_response(204)
            self.end_headers()

        def log_message(self, format: str, *arguments: Any) -> None:
            pass

    server = socketserver.ThreadingTCPServer((address, 8090), Handler)
    server.daemon_threads = True
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return f"http://{address}:8090/", bodies
