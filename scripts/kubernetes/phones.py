#!/usr/bin/env python3
"""Phones that publish and subscribe continuously and measure the service: phones.py HOST:PORT [options]

Each user's phone publishes increasing numbers, and watchers measure when they get them. A line on standard input ends a step and prints
its figures as one line of JSON. The line `end` first waits until all watchers have the newest number, and ends the program. With --tcp the
line `reconnect` also replaces the connection.

| figure | what |
|---|---|
| published, refused, unanswered | PUBLISHes by result; `refused` also has the refreshes of subscriptions, by status |
| slowest_ms, slow | the longest time for a PUBLISH with its retransmissions, and the number over 300 ms |
| waited_ms | the longest time from the 200 to a PUBLISH to its NOTIFY |
| elsewhere | NOTIFYs from another address than that of the service |
| lost, dialogs_lost | lost subscriptions and entity-tags, and the subscriptions alone |
| silent | connections that the phones replaced because a keep-alive got no answer |
| behind | watchers without an acknowledged number for more than 300 ms, or at the end |
"""

import argparse
import asyncio
import json
import os
import random
import re
import socket
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(__file__), ".."))
from clients import credentials, host_port, local_address
from sip import TIMER_F, Datagrams, Dialog, Message, Transactions, publication

SLOW = 0.3
# The seconds between two keep-alives on a connection, and until their answer (RFC 5626 section 4.4.1).
PING_INTERVAL = 10
PONG_TIMEOUT = 10
CONNECT_TIMEOUT = 2
NOTE = re.compile(r"<note>number (\d+)</note>")


class Stream:
    """One connection for all phones, which is reopened when it breaks or a keep-alive gets no answer."""

    name = "TCP"

    def __init__(self, server):
        self.server, self.writer = server, None
        self.pong = asyncio.Event()

    @classmethod
    async def open(cls, take, server):
        wire = cls(server)
        wire.keeper = asyncio.create_task(wire.read(await wire.connect(), take))
        wire.pinger = asyncio.create_task(wire.ping())
        return wire

    async def connect(self):
        # A Service may choose a pod on a lost node, and the kernel would try that pod for two minutes.
        reader, self.writer = await asyncio.wait_for(asyncio.open_connection(*self.server), CONNECT_TIMEOUT)
        self.me = host_port(*self.writer.get_extra_info("sockname")[:2])
        return reader

    async def read(self, reader, take):
        while True:
            try:
                first_line = await reader.readuntil(b"\r\n")
                if first_line == b"\r\n":
                    self.pong.set()
                    continue
                head = first_line + await reader.readuntil(b"\r\n\r\n")
                length = int(re.search(rb"(?i)content-length: *(\d+)", head).group(1))
                take(Message(head + await reader.readexactly(length)), self.server)
            except (OSError, EOFError):
                self.writer = None
                while self.writer is None:
                    try:
                        reader = await self.connect()
                    except OSError:
                        await asyncio.sleep(0.05)
                self.reopened()

    async def ping(self) -> None:
        """A node without power resets no connection, and the kernel would retransmit on it for a quarter of an hour."""
        while True:
            await asyncio.sleep(PING_INTERVAL)
            pinged = self.writer
            self.pong.clear()
            self.send(b"\r\n\r\n")
            try:
                await asyncio.wait_for(self.pong.wait(), PONG_TIMEOUT)
            except TimeoutError:
                if pinged and pinged is self.writer:
                    self.was_silent()
                    self.reconnect()

    def reconnect(self) -> None:
        if self.writer:
            self.writer.transport.abort()

    def send(self, data):
        if self.writer:
            self.writer.write(data)


class Network:
    """Shared by the phones: the transactions and the figures."""

    def __init__(self, domain):
        self.domain, self.transactions, self.watchers, self.reopened = domain, Transactions(), {}, asyncio.Event()
        self.reset()

    def reset(self):
        self.figures = dict(published=0, refused={}, unanswered=0, slowest_ms=0, slow=0, waited_ms=0, elsewhere=0, lost=0, dialogs_lost=0, silent=0)

    def count_silent(self) -> None:
        self.figures["silent"] += 1

    def go_on(self):
        """Repeats pending requests and refreshes the subscriptions over a new connection."""
        self.transactions.repeat()
        self.reopened.set()
        self.reopened = asyncio.Event()

    def receive(self, message, source):
        if message.status is not None:
            return self.transactions.answered(message)
        watcher = self.watchers.get(message.value("Call-ID"))
        self.figures["elsewhere"] += source[:2] != self.wire.server
        self.wire.send(message.answer(watcher.notified(message) if watcher else "481 Unknown"))

    async def ask(self, dialog, method, uri, lines, body=""):
        answer = await self.transactions.ask(self.wire, method, uri, [*dialog.lines(method), *lines], body)
        if answer and answer.status in (401, 407):
            lines = [*dialog.lines(method), *lines, credentials(answer, dialog, method, uri)]
            answer = await self.transactions.ask(self.wire, method, uri, lines, body)
        return answer

    def count(self, method, answer):
        if answer is None:
            self.figures["unanswered"] += 1
        elif answer.status != 200:
            refused = self.figures["refused"]
            refused[f"{method} {answer.status}"] = refused.get(f"{method} {answer.status}", 0) + 1


class Publisher:
    def __init__(self, network, user):
        self.network, self.uri = network, f"sip:{user}@{network.domain}"
        self.dialog = Dialog(self.uri, self.uri)
        self.published, self.tag, self.acknowledged = 0, None, {}

    async def send(self, note):
        lines, body = publication(self.uri, note, self.tag)
        return await self.network.ask(self.dialog, "PUBLISH", self.uri, ["Expires: 3600", *lines], body)

    async def publish(self):
        self.published += 1
        number, figures = self.published, self.network.figures
        began = time.monotonic()
        answer = await self.send(f"number {number}")
        took = time.monotonic() - began
        figures["slowest_ms"] = max(figures["slowest_ms"], round(took * 1000))
        figures["slow"] += took > SLOW
        self.network.count("PUBLISH", answer)
        if answer and answer.status == 200:
            figures["published"] += 1
            self.tag, self.acknowledged[number] = answer.value("SIP-ETag"), time.monotonic()
        elif answer and answer.status == 412:
            figures["lost"] += 1
            self.tag = None
        elif answer:
            await asyncio.sleep(int(answer.value("Retry-After") or 1))


class Watcher:
    def __init__(self, network, publisher):
        self.network, self.publisher = network, publisher
        self.begin()

    def begin(self):
        self.dialog = Dialog(f"sip:watcher@{self.network.domain}", self.publisher.uri)
        self.last_cseq, self.number, self.is_over = 0, 0, False
        self.network.watchers[self.dialog.call_id] = self

    def waits(self):
        """Returns when the oldest acknowledged number that this watcher does not have was acknowledged."""
        return min((at for number, at in self.publisher.acknowledged.items() if number > self.number), default=None)

    def notified(self, notify):
        cseq = notify.cseq()
        if cseq <= self.last_cseq:
            return "200 OK"
        self.last_cseq, self.is_over = cseq, notify.value("Subscription-State").startswith("terminated")
        number, since = max(map(int, NOTE.findall(notify.body)), default=0), self.waits()
        if since and number > self.number:
            waited = round((time.monotonic() - since) * 1000)
            self.network.figures["waited_ms"] = max(self.network.figures["waited_ms"], waited)
        self.number = max(number, self.number)
        return "200 OK"

    async def subscribe(self):
        wire, dialog = self.network.wire, self.dialog
        contact = f"Contact: <sip:watcher@{wire.me};transport={wire.name.lower()}>"
        lines = [contact, "Event: presence", "Expires: 600", *dialog.routes]
        answer = await self.network.ask(dialog, "SUBSCRIBE", dialog.target, lines)
        if answer and answer.status == 200:
            dialog.established(answer)
        return answer

    async def watch(self, every):
        while True:
            answer = await self.subscribe()
            self.network.count("SUBSCRIBE", answer)
            if self.is_over or answer and answer.status == 481:
                self.network.figures["lost"] += 1
                self.network.figures["dialogs_lost"] += 1
                self.begin()
            reopened = asyncio.ensure_future(self.network.reopened.wait())
            await asyncio.wait([reopened], timeout=every * random.uniform(0.8, 1) if answer and answer.status == 200 else 1)
            reopened.cancel()


async def publish(publisher, pause):
    while True:
        await asyncio.sleep(random.uniform(0, 2 * pause))
        await asyncio.shield(publisher.publish())


async def fill(network, megabytes):
    """Publishes large documents of new users, 32 at a time, until `megabytes` are sent or thousands are refused. Prints the answers."""
    note, figures = "x" * 20_000, {}

    async def one(first):
        for number in range(first, megabytes * 50, 32):
            answer = await Publisher(network, f"f{number}-{os.getpid()}").send(note)
            outcome = answer.status if answer else "unanswered"
            figures[outcome] = figures.get(outcome, 0) + 1
            if figures.get(503, 0) > 5000:
                return

    await asyncio.gather(*(one(first) for first in range(32)))
    print(json.dumps(figures))


async def main():
    arguments = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    arguments.add_argument("service", help="HOST:PORT of the service")
    arguments.add_argument("--tcp", action="store_true")
    arguments.add_argument("--accounts", action="store_true", help="use the accounts of clients.py")
    arguments.add_argument("--domain", default="vedette.test")
    arguments.add_argument("--users", type=int, default=20)
    arguments.add_argument("--watchers", type=int, default=2, help="watchers per user")
    arguments.add_argument("--rate", type=float, default=20, help="PUBLISHes per second, in total")
    arguments.add_argument("--refresh", type=float, default=20, help="seconds between two refreshes of a subscription")
    arguments.add_argument("--fill", type=int, metavar="MB", help="only publish this much for new users")
    asked = arguments.parse_args()
    host, port = asked.service.rsplit(":", 1)
    network, service = Network(asked.domain), socket.getaddrinfo(host.strip("[]"), int(port))[0][4][:2]
    if asked.tcp:
        network.wire = await Stream.open(network.receive, service)
        network.wire.reopened = network.go_on
        network.wire.was_silent = network.count_silent
    else:
        network.wire = await Datagrams.open(network.receive, service, local_address(service[0]))
        network.wire.me = host_port(*network.wire.transport.get_extra_info("sockname")[:2])
    if asked.fill:
        return await fill(network, asked.fill)
    salt = network.wire.name.lower() if asked.accounts else os.urandom(3).hex()
    publishers = [Publisher(network, f"p{n}-{salt}") for n in range(asked.users)]
    watchers = [Watcher(network, publisher) for publisher in publishers for _ in range(asked.watchers)]
    await asyncio.gather(*(publisher.publish() for publisher in publishers))
    tasks = [asyncio.create_task(publish(publisher, asked.users / asked.rate)) for publisher in publishers]
    watching = [asyncio.create_task(watcher.watch(asked.refresh)) for watcher in watchers]

    print(json.dumps({"ready": len(watchers)}), flush=True)
    loop, step = asyncio.get_running_loop(), ""
    while step != "end":
        step = (await loop.run_in_executor(None, sys.stdin.readline)).strip() or "end"
        if step == "reconnect" and asked.tcp:
            reopened = network.reopened
            network.wire.reconnect()
            await reopened.wait()
        if step == "end":
            for task in tasks:
                task.cancel()
            until = time.monotonic() + TIMER_F
            while (network.transactions.open or any(watcher.waits() for watcher in watchers)) and time.monotonic() < until:
                await asyncio.sleep(0.05)
        now = time.monotonic()
        waits = [now - since for watcher in watchers if (since := watcher.waits())]
        network.figures["waited_ms"] = max([network.figures["waited_ms"], *(round(waited * 1000) for waited in waits)])
        behind = sum(waited > (0 if step == "end" else SLOW) for waited in waits)
        print(json.dumps({"step": step, **network.figures, "behind": behind}), flush=True)
        network.reset()
    for task in [*tasks, *watching]:
        if task.done() and not task.cancelled() and task.exception():
            raise task.exception()
    os._exit(0)


asyncio.run(main())
