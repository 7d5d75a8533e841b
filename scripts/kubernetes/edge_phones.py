#!/usr/bin/env python3
"""The phones of one customer behind an edge on this computer, whose lamps change continuously: edge_phones.py ADDRESS DOMAIN CERTIFICATE

A third of the phones each use UDP, TCP and TLS, each from a loopback address of its own. Every phone publishes increasing numbers, and has
lamps for two others. It refreshes these subscriptions only on request, so that no refresh hides a frozen lamp. Meanwhile it begins,
refreshes and ends a further subscription, and calls another phone, again and again. Half of the phones also register often. The others do
so only on request, so that calls go to phones whose dispatcher is gone. A phone repeats a refused request once.

The first line of output says that all phones are registered and all lamps are lit. A line on standard input ends a step and prints its
figures as one line of JSON. After the line `refresh` the phones refresh their registrations and subscriptions before that. After the line
`await calls` the step lasts until the present calls have ended.

| figure | what |
|---|---|
| published | the PUBLISHes that got 200, by transport |
| calls | the calls that were answered, acknowledged and ended, by the transport of the callee |
| waited_ms | the longest time from the 200 to a PUBLISH or a new SUBSCRIBE until its NOTIFY, or until the end of the step |
| slowest_ms | the longest time for a request with its challenge and its repetition, without the time for which a phone rings |
| refused | the requests that were refused or not answered at the first attempt, by method and status |
| failed | the same for the repetition, subscriptions or connections that have ended, and answered calls whose ACK or BYE was lost |
"""

import argparse
import asyncio
import collections
import contextlib
import dataclasses
import json
import os
import random
import re
import ssl
import sys
import time
from collections.abc import Callable
from typing import Any, NoReturn

sys.path.insert(0, os.path.join(os.path.dirname(__file__), ".."))
from clients import credentials
from sip import TIMER_E, TIMER_F, Datagrams, Dialog, Message, Transactions, new_branch, publication, request

TRANSPORTS = ["UDP", "TCP", "TLS"]
USERS = [str(100 + number) for number in range(36)]
LAMPS_PER_PHONE = 2
# The mean seconds between two PUBLISHes of a phone, and between two of its other requests.
PUBLISH_PAUSE = 3
REQUEST_PAUSE = 8
# The mean seconds between two calls of a phone, for which the called phone rings, and until one side hangs up.
CALL_PAUSE = 10
RING_SECONDS = 2
TALK_SECONDS = 4
NOTE = re.compile(r"<note>number (\d+)</note>")


@dataclasses.dataclass
class Figures:
    published: collections.Counter[str] = dataclasses.field(default_factory=collections.Counter)
    calls: collections.Counter[str] = dataclasses.field(default_factory=collections.Counter)
    waited_ms: int = 0
    slowest_ms: int = 0
    refused: collections.Counter[str] = dataclasses.field(default_factory=collections.Counter)
    failed: collections.Counter[str] = dataclasses.field(default_factory=collections.Counter)


class Connection:
    """A connection to the edge. The edge never restarts in these tests, so the connection is not opened again."""

    def __init__(self, name: str, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.name = name
        self.reader = reader
        self.send = writer.write
        self.me = "{}:{}".format(*writer.get_extra_info("sockname"))

    async def read(self, receive: Callable[[Message], None]) -> NoReturn:
        while True:
            head = (await self.reader.readuntil(b"\r\n\r\n")).lstrip(b"\r\n")
            if length := re.search(rb"(?i)content-length: *(\d+)", head):
                receive(Message(head + await self.reader.readexactly(int(length.group(1)))))


class Phone:
    """`acknowledged` has the time of the 200 for each published number."""

    wire: Any

    def __init__(self, uri: str, figures: Figures) -> None:
        self.uri = uri
        self.figures = figures
        self.transactions = Transactions()
        self.lamps: dict[str, Lamp] = {}
        self.calls: dict[str, Call] = {}
        self.calling = asyncio.Lock()
        self.registering = asyncio.Lock()
        self.acknowledged: dict[int, float] = {}
        self.registration = Dialog(uri, uri)
        self.registration.target = "sip:" + uri.partition("@")[2]

    async def open(self, transport: str, local: str, edge: str, trust: ssl.SSLContext, tasks: asyncio.TaskGroup) -> None:
        if transport == "UDP":
            self.wire = await Datagrams.open(lambda message, _: self.receive(message), (edge, 5060), local)
        else:
            port, context = (5061, trust) if transport == "TLS" else (5060, None)
            self.wire = Connection(transport, *await asyncio.open_connection(edge, port, ssl=context, local_addr=(local, 0)))
            tasks.create_task(self.read_connection())
        self.contact = f"Contact: <sip:phone@{self.wire.me};transport={transport.lower()}>"

    async def read_connection(self) -> None:
        with contextlib.suppress(OSError, EOFError):
            await self.wire.read(self.receive)
        self.figures.failed[f"{self.wire.name} closed"] += 1

    async def publish(self) -> NoReturn:
        dialog = Dialog(self.uri, self.uri)
        tag = None

        async def attempt() -> Any:
            nonlocal tag
            lines, body = publication(self.uri, f"number {len(self.acknowledged) + 1}", tag)
            answer = await self.ask(dialog, "PUBLISH", [*lines, "Expires: 3600"], body)
            # After 412 a phone begins a new publication (RFC 3903 section 5).
            if answer and answer.status in (200, 412):
                tag = answer.value("SIP-ETag")
            return answer

        while True:
            await pause(PUBLISH_PAUSE)
            if await self.attempt_twice("PUBLISH", attempt):
                self.acknowledged[len(self.acknowledged) + 1] = time.monotonic()
                self.figures.published[self.wire.name] += 1

    async def register(self) -> None:
        # Two REGISTERs with one Call-ID could overtake each other, and the earlier one would then be refused.
        async with self.registering:
            await self.attempt_twice("REGISTER", lambda: self.ask(self.registration, "REGISTER", [self.contact, "Expires: 3600"]))

    async def keep_asking(self, other: "Phone", registers: bool) -> NoReturn:
        """Sends each kind of request in turn, so that each kind meets every event."""
        while True:
            await pause(REQUEST_PAUSE)
            if registers:
                await self.register()
            lamp = Lamp(self, other)
            for expires in [3600, 3600, 0]:
                await pause(REQUEST_PAUSE)
                await lamp.subscribe(expires)

    async def keep_calling(self, phones: list["Phone"]) -> NoReturn:
        others = [phone for phone in phones if phone is not self]
        while True:
            await pause(CALL_PAUSE)
            async with self.calling:
                await self.call(random.choice(others))

    async def await_call(self) -> None:
        async with self.calling:
            pass

    async def call(self, callee: "Phone") -> None:
        ring_seconds = random.uniform(0, 2 * RING_SECONDS)
        answer = await self.attempt_twice("INVITE", lambda: Call(self, callee, ring_seconds).dial(), ring_seconds)
        if answer:
            await self.calls[answer.value("Call-ID")].talk_and_hang_up()

    async def attempt_twice(self, method: str, attempt: Callable[[], Any], ring_seconds: float = 0) -> Any:
        """Returns the 200, or None."""
        began = time.monotonic() + ring_seconds
        answer = await attempt()
        if not is_success(answer):
            self.figures.refused[outcome(method, answer)] += 1
            await asyncio.sleep(int(answer and answer.value("Retry-After") or 1))
            answer = await attempt()
        self.figures.slowest_ms = max(self.figures.slowest_ms, milliseconds_since(began))
        if is_success(answer):
            return answer
        self.figures.failed[outcome(method, answer)] += 1
        return None

    async def ask(self, dialog: Dialog, method: str, lines: list[str], body: str = "") -> Any:
        """Answers a challenge, and returns the final response or None."""
        answer = await self.transactions.ask(self.wire, method, dialog.target, [*dialog.lines(method), *lines], body)
        if answer and answer.status in (401, 407):
            lines = [*lines, credentials(answer, dialog, method, dialog.target)]
            answer = await self.transactions.ask(self.wire, method, dialog.target, [*dialog.lines(method), *lines], body)
        return answer

    def receive(self, message: Message) -> None:
        if call := self.calls.get(message.value("Call-ID")):
            call.receive(self, message)
        elif message.status is not None:
            self.transactions.answered(message)
        elif message.value("CSeq").endswith("OPTIONS"):
            self.wire.send(message.answer())
        elif lamp := self.lamps.get(message.value("Call-ID")):
            lamp.update(message)
            self.wire.send(message.answer())
        else:
            self.wire.send(message.answer("481 Unknown"))


class Lamp:
    """`accepted` is the time of the 200 to the first SUBSCRIBE, and `number` is None until the first NOTIFY."""

    def __init__(self, phone: Phone, watched: Phone) -> None:
        self.phone = phone
        self.watched = watched
        self.dialog = Dialog(phone.uri, watched.uri)
        self.accepted: float | None = None
        self.number: int | None = None
        self.is_ending = False
        self.turn = asyncio.Lock()
        phone.lamps[self.dialog.call_id] = self

    async def subscribe(self, expires: int = 3600) -> None:
        # Two SUBSCRIBEs of one dialog could overtake each other, and the earlier one would then be refused.
        async with self.turn:
            if self.is_ending:
                return
            self.measure()
            self.is_ending = expires == 0
            lines = [self.phone.contact, "Event: presence", f"Expires: {expires}", *self.dialog.routes]
            answer = await self.phone.attempt_twice("SUBSCRIBE", lambda: self.phone.ask(self.dialog, "SUBSCRIBE", lines))
            if answer:
                self.dialog.established(answer)
                self.accepted = self.accepted or time.monotonic()

    def update(self, notify: Message) -> None:
        if notify.value("Subscription-State").startswith("terminated") and not self.is_ending:
            self.phone.figures.failed[f"NOTIFY {notify.value('Subscription-State')}"] += 1
        self.measure()
        self.number = max([self.number or 0, *map(int, NOTE.findall(notify.body))])

    def measure(self) -> None:
        """Adds to the figures for how long the lamp has been wrong."""
        if since := self.wrong_since():
            self.phone.figures.waited_ms = max(self.phone.figures.waited_ms, milliseconds_since(since))

    def wrong_since(self) -> float | None:
        if self.is_ending or self.accepted is None:
            return None
        if self.number is None:
            return self.accepted
        changed = self.watched.acknowledged.get(self.number + 1)
        return changed and max(changed, self.accepted)


class Call:
    """Both sides of one attempt to call, without audio. `dialogs` has the dialog of each side, and `invite` is what the callee got."""

    answering: asyncio.Task[None]

    def __init__(self, caller: Phone, callee: Phone, ring_seconds: float) -> None:
        self.caller = caller
        self.callee = callee
        self.ring_seconds = ring_seconds
        self.dialogs = {caller: Dialog(caller.uri, callee.uri), callee: Dialog(callee.uri, caller.uri)}
        self.invite: Message | None = None
        self.acknowledged = asyncio.Event()
        self.has_bye = False
        for phone in (caller, callee):
            phone.calls[self.dialogs[caller].call_id] = self

    async def dial(self) -> Any:
        return await self.caller.ask(self.dialogs[self.caller], "INVITE", [self.caller.contact])

    async def talk_and_hang_up(self) -> None:
        await self.answering
        if not self.acknowledged.is_set():
            self.caller.figures.failed["ACK lost"] += 1
            return

        await pause(TALK_SECONDS)
        phone, dialog = random.choice(list(self.dialogs.items()))
        if not await phone.attempt_twice("BYE", lambda: phone.ask(dialog, "BYE", dialog.routes)):
            return
        if self.has_bye:
            phone.figures.calls[self.callee.wire.name] += 1
        else:
            phone.figures.failed["BYE lost"] += 1

    def receive(self, phone: Phone, message: Message) -> None:
        method = message.value("CSeq").split()[1]
        if message.status is not None:
            if method == "INVITE" and message.status >= 200:
                self.acknowledge(message)
            phone.transactions.answered(message)
        elif method == "INVITE":
            self.ring(message)
        elif method == "ACK":
            # The ACK for a 482 lacks the tag, and must not hide that the ACK for the 200 was lost.
            if "tag=" in message.value("To"):
                self.acknowledged.set()
        else:
            self.has_bye |= method == "BYE"
            phone.wire.send(message.answer())

    def acknowledge(self, answer: Message) -> None:
        """The ACK for a 200 follows the dialog's route. The ACK for a refusal has the INVITE's branch (RFC 3261 section 17.1.1.3)."""
        dialog = self.dialogs[self.caller]
        lines = [*(f"{name}: {answer.value(name)}" for name in ["From", "To", "Call-ID"]), f"CSeq: {answer.cseq()} ACK"]
        if is_success(answer):
            dialog.established(answer)
            lines += dialog.routes
        branch = new_branch() if is_success(answer) else re.findall(r"branch=([^;,]+)", answer.value("Via"))[0]
        wire = self.caller.wire
        wire.send(request("ACK", dialog.target, f"{wire.name} {wire.me}", branch, lines))

    def ring(self, invite: Message) -> None:
        if self.invite is None:
            self.invite = invite
            self.accept_dialog(invite)
            self.answering = asyncio.create_task(self.answer(invite))
        if invite.value("Via") == self.invite.value("Via"):
            self.respond(invite, "180 Ringing")
        else:
            # The edge's retry through another dispatcher is a second copy of the call, which a phone refuses (RFC 3261 section 8.2.2.2).
            self.callee.wire.send(invite.answer("482 Loop Detected"))

    def accept_dialog(self, invite: Message) -> None:
        dialog = self.dialogs[self.callee]
        dialog.call_id = invite.value("Call-ID")
        dialog.established(invite)
        dialog.to_line = "To: " + invite.value("From")
        # `established` has the caller's order of the routes.
        dialog.routes.reverse()

    async def answer(self, invite: Message) -> None:
        """Repeats the 200 until its ACK, on every transport, because a proxy can lose either (RFC 3261 section 13.3.1.4)."""
        await asyncio.sleep(self.ring_seconds)
        for seconds in TIMER_E:
            self.respond(invite, "200 OK")
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(self.acknowledged.wait(), seconds)
                return

    def respond(self, invite: Message, status: str) -> None:
        copied = [f"{name}: {value}" for name in ["Via", "Record-Route", "From", "Call-ID", "CSeq"] for value in invite.values(name)]
        to_line = self.dialogs[self.callee].from_line.replace("From", "To", 1)
        lines = [f"SIP/2.0 {status}", *copied, to_line, self.callee.contact, "Content-Length: 0", "", ""]
        self.callee.wire.send("\r\n".join(lines).encode())


def is_success(answer: Any) -> bool:
    return bool(answer and answer.status == 200)


def outcome(method: str, answer: Any) -> str:
    return f"{method} {answer.status if answer else 'unanswered'}"


def milliseconds_since(moment: float) -> int:
    return round((time.monotonic() - moment) * 1000)


async def pause(mean: float) -> None:
    await asyncio.sleep(random.uniform(0, 2 * mean))


async def refresh(phones: list[Phone], lamps: list[Lamp]) -> None:
    await asyncio.gather(*(phone.register() for phone in phones), *(lamp.subscribe() for lamp in lamps))


async def await_first_notifies(lamps: list[Lamp], figures: Figures) -> None:
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(TIMER_F):
            while not figures.failed and any(lamp.number is None for lamp in lamps):
                await asyncio.sleep(0.05)
    if figures.failed or any(lamp.number is None for lamp in lamps):
        raise OSError(f"not all lamps are lit; failed requests: {dict(figures.failed)}")


async def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("edge", help="the address at which the edge has the ports 5060 and 5061")
    parser.add_argument("domain")
    parser.add_argument("certificate", help="the edge's certificate")
    arguments = parser.parse_args()
    trust = ssl.create_default_context(cafile=arguments.certificate)

    figures = Figures()
    phones = [Phone(f"sip:{user}@{arguments.domain}", figures) for user in USERS]
    async with asyncio.TaskGroup() as tasks:
        lamps = []
        for position, phone in enumerate(phones):
            await phone.open(TRANSPORTS[position % len(TRANSPORTS)], f"127.0.1.{position + 1}", arguments.edge, trust, tasks)
            lamps += [Lamp(phone, phones[position - key - 1]) for key in range(LAMPS_PER_PHONE)]
        await refresh(phones, lamps)
        await await_first_notifies(lamps, figures)
        for position, phone in enumerate(phones):
            tasks.create_task(phone.publish())
            tasks.create_task(phone.keep_calling(phones))
            tasks.create_task(phone.keep_asking(phones[position - LAMPS_PER_PHONE - 1], registers=position % 2 == 0))
        print(json.dumps({"ready": len(lamps)}), flush=True)

        while step := await asyncio.to_thread(sys.stdin.readline):
            if step.strip() == "refresh":
                await refresh(phones, [lamp for phone in phones for lamp in phone.lamps.values() if lamp.accepted])
            if step.strip() == "await calls":
                await asyncio.gather(*(phone.await_call() for phone in phones))
            for phone in phones:
                for lamp in phone.lamps.values():
                    lamp.measure()
            print(json.dumps(vars(figures)), flush=True)
            figures = Figures()
            for phone in phones:
                phone.figures = figures
        # The tasks never end by themselves.
        os._exit(0)


if __name__ == "__main__":
    asyncio.run(main())
