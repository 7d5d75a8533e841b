#!/usr/bin/env python3
"""Desk phones on UDP, each behind a NAT, whose lamps change continuously: nat_phones.py HOST:PORT [options]

The NAT admits a datagram only from HOST:PORT. The phones use the accounts of clients.py, and answer OPTIONS. They subscribe for an hour and
never refresh, so that no refresh hides a frozen lamp. The first line of output says that all lamps are lit. A line on standard input ends a
step and prints its figures as one line of JSON.

| figure | what |
|---|---|
| published | the PUBLISHes that got 200 |
| waited_ms | the longest time from the 200 to a PUBLISH to its NOTIFY, or to the end of the step |
| late_ms | the longest time for which a lamp stayed wrong after its phone had sent a keep-alive in this step |
| probed | the phones that answered an OPTIONS |
| dropped | the messages that the NATs dropped |
| lost | the subscriptions that have ended |
"""

import argparse
import asyncio
import dataclasses
import json
import os
import random
import re
import sys
import time
from typing import Any, NoReturn

sys.path.insert(0, os.path.join(os.path.dirname(__file__), ".."))
from clients import DOMAIN, credentials, local_address
from sip import Datagrams, Dialog, Message, Transactions, publication

PHONES = 12
LAMPS_PER_PHONE = 2
PUBLISHERS = 6
# The address that a phone writes into Via and Contact. It is for documentation (RFC 5737), so it reaches no host.
PRIVATE_ADDRESS = "198.51.100.7:5060"
NOTE = re.compile(r"<note>number (\d+)</note>")

Address = tuple[str, int]


@dataclasses.dataclass
class Figures:
    published: int = 0
    waited_ms: int = 0
    late_ms: int = 0
    probed: int = 0
    dropped: int = 0
    lost: int = 0


class Phone:
    """A socket behind a NAT. `figures`, `keep_alives` and `is_probed` are those of the present step."""

    def __init__(self, user: str, figures: Figures) -> None:
        self.uri = f"sip:{user}@{DOMAIN}"
        self.transactions = Transactions()
        self.lamps: dict[str, Lamp] = {}
        self.begin_step(figures)

    def begin_step(self, figures: Figures) -> None:
        self.figures = figures
        self.keep_alives: list[float] = []
        self.is_probed = False

    async def open(self, server: Address) -> None:
        self.wire = await Datagrams.open(self.receive, server, local_address(server[0]))
        self.wire.me = PRIVATE_ADDRESS

    async def ask(self, dialog: Dialog, method: str, lines: list[str], body: str = "") -> Any:
        """Answers a challenge, and returns the final response or None."""
        lines = [*lines, "Expires: 3600"]
        answer = await self.transactions.ask(self.wire, method, dialog.target, [*dialog.lines(method), *lines], body)
        if answer and answer.status in (401, 407):
            lines.append(credentials(answer, dialog, method, dialog.target))
            answer = await self.transactions.ask(self.wire, method, dialog.target, [*dialog.lines(method), *lines], body)
        return answer

    async def subscribe(self, publisher: "Publisher") -> None:
        dialog = Dialog(self.uri, publisher.phone.uri)
        lamp = Lamp(self, publisher)
        self.lamps[dialog.call_id] = lamp
        answer = await self.ask(dialog, "SUBSCRIBE", [f"Contact: <sip:phone@{PRIVATE_ADDRESS}>", "Event: presence"])
        if not answer or answer.status != 200:
            raise OSError(f"a SUBSCRIBE of {self.uri} got {answer.status if answer else 'no response'}")
        await asyncio.wait_for(lamp.is_lit.wait(), timeout=10)

    async def keep_alive(self, interval: float) -> NoReturn:
        await asyncio.sleep(random.uniform(0, interval))
        while True:
            self.wire.send(b"\r\n\r\n")
            self.keep_alives.append(time.monotonic())
            await asyncio.sleep(interval)

    def receive(self, message: Message, source: Address) -> None:
        if source[:2] != self.wire.server:
            self.figures.dropped += 1
        elif message.status is not None:
            self.transactions.answered(message)
        elif message.value("CSeq").endswith("OPTIONS"):
            self.figures.probed += not self.is_probed
            self.is_probed = True
            self.wire.send(message.answer())
        elif lamp := self.lamps.get(message.value("Call-ID")):
            lamp.update(message)
            self.wire.send(message.answer())
        else:
            self.wire.send(message.answer("481 Unknown"))


class Publisher:
    """Publishes increasing numbers. `acknowledged` has the time of the 200 for each number."""

    def __init__(self, phone: Phone) -> None:
        self.phone = phone
        self.acknowledged: dict[int, float] = {}

    async def publish(self) -> NoReturn:
        dialog = Dialog(self.phone.uri, self.phone.uri)
        tag = None
        while True:
            number = len(self.acknowledged) + 1
            answer = await self.phone.ask(dialog, "PUBLISH", *publication(self.phone.uri, f"number {number}", tag))
            if answer and answer.status == 200:
                tag = answer.value("SIP-ETag")
                self.acknowledged[number] = time.monotonic()
                self.phone.figures.published += 1
            elif answer and answer.status == 412:
                tag = None
            await asyncio.sleep(random.uniform(1, 2))


class Lamp:
    def __init__(self, phone: Phone, publisher: Publisher) -> None:
        self.phone = phone
        self.publisher = publisher
        self.number = 0
        self.is_lit = asyncio.Event()

    def update(self, notify: Message) -> None:
        self.is_lit.set()
        self.phone.figures.lost += notify.value("Subscription-State").startswith("terminated")
        number = max(map(int, NOTE.findall(notify.body)), default=0)
        if number > self.number:
            self.measure()
            self.number = number

    def measure(self) -> None:
        """Adds to the figures for how long the lamp has been wrong."""
        wrong_since = self.publisher.acknowledged.get(self.number + 1)
        if wrong_since is None:
            return
        now = time.monotonic()
        keep_alive = next((sent for sent in self.phone.keep_alives if sent >= wrong_since), now)
        figures = self.phone.figures
        figures.waited_ms = max(figures.waited_ms, round((now - wrong_since) * 1000))
        figures.late_ms = max(figures.late_ms, round((now - keep_alive) * 1000))


def address(text: str) -> Address:
    host, port = text.rsplit(":", 1)
    return host.strip("[]"), int(port)


async def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("service", type=address, help="HOST:PORT of the service")
    parser.add_argument("--keep-alive", type=float, metavar="SECONDS", help="the interval of the phones' keep-alives [no keep-alives]")
    parser.add_argument("--publish-at", type=address, metavar="HOST:PORT", help="where the PUBLISHes go [the service]")
    arguments = parser.parse_args()

    figures = Figures()
    watchers = [Phone(f"p{number}-udp", figures) for number in range(PHONES)]
    publishers = [Publisher(Phone(f"p{PHONES + number}-udp", figures)) for number in range(PUBLISHERS)]
    for publisher in publishers:
        await publisher.phone.open(arguments.publish_at or arguments.service)
    for position, phone in enumerate(watchers):
        await phone.open(arguments.service)
        for key in range(LAMPS_PER_PHONE):
            await phone.subscribe(publishers[(position + key) % PUBLISHERS])
    tasks = [asyncio.create_task(publisher.publish()) for publisher in publishers]
    if arguments.keep_alive:
        tasks += [asyncio.create_task(phone.keep_alive(arguments.keep_alive)) for phone in watchers]
    print(json.dumps({"ready": PHONES * LAMPS_PER_PHONE}), flush=True)

    while await asyncio.to_thread(sys.stdin.readline):
        for task in tasks:
            if task.done():
                task.result()
        for phone in watchers:
            for lamp in phone.lamps.values():
                lamp.measure()
        print(json.dumps(dataclasses.asdict(figures)), flush=True)
        figures = Figures()
        for phone in [*watchers, *(publisher.phone for publisher in publishers)]:
            phone.begin_step(figures)


if __name__ == "__main__":
    asyncio.run(main())
