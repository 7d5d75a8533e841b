#!/usr/bin/env python3
"""Phones that publish, subscribe and fetch, and check the guarantees of the service: phones.py ADDRESS DISPATCHER... [options]

Each user has one phone that publishes increasing numbers, and a watcher at each dispatcher. Runs until a line on standard
input, then waits until all watchers have the newest number, and prints the violations as JSON, one per line. The last line
has the counters. The guarantees are:

* A PUBLISH answered 200 is stored: its entity-tag is valid, and a later fetch has its number or a newer one.
* A PUBLISH that was sent to one dispatcher only and answered 503 is not stored.
* A watcher never gets an older number after a newer one, keeps its dialog, and has the newest number in the end.
"""

import argparse
import asyncio
import contextlib
import json
import os
import random
import re
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(__file__), ".."))
from sip import TIMER_E, TIMER_F, Dialog, Message, Transactions, new_branch, publication, request

DOMAIN = "chaos.test"
ANOTHER_DISPATCHER_AFTER = 3
NOTIFIED_WITHIN = 40  # seconds after the last fault
CLOCKS_DIFFER = 2  # the most between a phone's clock and the log time, in seconds
NOTE = re.compile(r"<note>number (\d+)</note>")


class Network(asyncio.DatagramProtocol):
    """One socket for all phones; the Call-ID identifies the phone."""

    def __init__(self, dispatchers):
        self.dispatchers, self.transactions, self.watchers = dispatchers, Transactions(), {}
        self.counts, self.violations = dict.fromkeys(["published", "deferred", "unanswered", "notified", "looked"], 0), []

    def connection_made(self, transport):
        self.transport = transport
        self.me = "{}:{}".format(*transport.get_extra_info("sockname")[:2])

    def datagram_received(self, data, sender):
        message = Message(data)
        if message.status is not None:
            return self.transactions.answered(message)
        watcher = self.watchers.get(message.value("Call-ID"))
        self.transport.sendto(message.answer(watcher.notified(message) if watcher else "481 Unknown"), sender)

    async def ask(self, method, uri, lines, body="", first=0, roams=False):
        """Sends a request with the retransmissions of RFC 3261. Returns the answer, or None, and the number of dispatchers used.
        `roams`: tries another dispatcher after a while, in a new transaction (RFC 3263 section 4.3)."""
        answer, began, branches = asyncio.get_running_loop().create_future(), time.monotonic(), {}
        for pause in TIMER_E:
            place = (first + (roams and time.monotonic() - began > ANOTHER_DISPATCHER_AFTER)) % len(self.dispatchers)
            branch = branches.setdefault(place, new_branch())
            self.transactions.open[branch] = answer, None
            self.transport.sendto(request(method, uri, f"UDP {self.me}", branch, lines, body), (self.dispatchers[place], 5060))
            if (await asyncio.wait([answer], timeout=pause))[0]:
                break
        for branch in branches.values():
            del self.transactions.open[branch]
        return (answer.result() if answer.done() else None), len(branches)

    def violation(self, rule, **details):
        self.violations.append({"rule": rule, "at": time.time(), **details})


class Publisher:
    def __init__(self, network, user, place):
        self.network, self.user, self.place = network, user, place
        self.uri = f"sip:{user}@{DOMAIN}"
        self.dialog = Dialog(self.uri, self.uri)
        self.published = self.acknowledged = 0
        self.tag, self.is_unsure, self.refused = None, False, set()

    async def publish(self):
        """Publishes the next number, in the same publication as long as its entity-tag is known."""
        self.published += 1
        number, tag = self.published, self.tag
        lines, body = publication(self.uri, f"number {number}", tag)
        lines += [*self.dialog.lines("PUBLISH"), "Expires: 600"]
        answer, asked = await self.network.ask("PUBLISH", self.uri, lines, body, self.place, roams=self.place == 1)
        status = answer.status if answer else None
        if status == 200:
            self.tag, self.is_unsure, self.acknowledged = answer.value("SIP-ETag"), False, number
            self.network.counts["published"] += 1
        elif status == 503:
            self.network.counts["deferred"] += 1
            if asked == 1:
                self.refused.add(number)
            else:
                self.is_unsure = True
            await asyncio.sleep(int(answer.value("Retry-After") or 1))
        elif status is None:
            self.network.counts["unanswered"] += 1
            self.is_unsure = True
        else:
            if not (status == 412 and self.is_unsure):
                self.network.violation("an entity-tag stays valid", user=self.user, number=number, status=status, tag=tag)
            self.tag, self.is_unsure = None, False


class Watcher:
    def __init__(self, network, publisher, place):
        self.network, self.publisher, self.place = network, publisher, place
        self.begin()

    def begin(self):
        self.dialog = Dialog(f"sip:watcher@{DOMAIN}", self.publisher.uri)
        self.last_cseq = self.number = 0
        self.notified_at, self.ended = time.monotonic(), asyncio.Event()
        self.first = asyncio.get_running_loop().create_future()
        self.network.watchers[self.dialog.call_id] = self

    def notified(self, notify):
        cseq, number = notify.cseq(), max(map(int, NOTE.findall(notify.body)), default=0)
        if cseq <= self.last_cseq:
            return "200 OK" if cseq == self.last_cseq else "500 Out Of Order"
        self.last_cseq, self.notified_at = cseq, time.monotonic()
        if notify.value("Subscription-State").startswith("terminated"):
            self.ended.set()
        self.network.counts["notified"] += 1
        if number in self.publisher.refused:
            self.network.violation("a PUBLISH answered 503 is not stored", user=self.publisher.user, number=number)
        if number < self.number:
            self.network.violation("a watcher gets no older number", user=self.publisher.user, number=number, before=self.number)
        self.number = max(number, self.number)
        if not self.first.done():
            self.first.set_result(number)
        return "200 OK"

    async def subscribe(self, expires):
        dialog = self.dialog
        lines = [*dialog.lines("SUBSCRIBE"), f"Contact: <sip:watcher@{self.network.me}>", "Event: presence", f"Expires: {expires}"]
        answer, _ = await self.network.ask("SUBSCRIBE", dialog.target, lines + dialog.routes, first=self.place)
        if answer and answer.status == 200:
            dialog.established(answer)
        return answer.status if answer else None

    async def watch(self, lifetime):
        """Refreshes after half the lifetime, and sooner after a failure. Subscribes again when the subscription has ended."""
        while True:
            while await self.subscribe(lifetime) != 200:
                await asyncio.sleep(1)
                self.begin()
            runs_out, pause = time.monotonic() + lifetime, lifetime / 2
            while not self.ended.is_set():
                with contextlib.suppress(asyncio.TimeoutError):
                    await asyncio.wait_for(self.ended.wait(), pause * random.uniform(0.8, 1))
                began = time.monotonic()
                status = None if self.ended.is_set() else await self.subscribe(lifetime)
                if status == 200:
                    runs_out = began + lifetime
                elif status == 481:
                    break
                pause = lifetime / 2 if status == 200 else 2
            if time.monotonic() < runs_out - CLOCKS_DIFFER:
                self.network.violation("a subscription lasts until it expires", user=self.publisher.user, call_id=self.dialog.call_id)
            self.begin()


async def look(network, publishers):
    """Fetches the state of random users: it must not be older than the acknowledged one."""
    while True:
        publisher = random.choice(publishers)
        known, watcher = publisher.acknowledged, Watcher(network, publisher, random.randrange(len(network.dispatchers)))
        if await watcher.subscribe(0) == 200:
            await asyncio.wait([watcher.first], timeout=TIMER_F)
            if watcher.first.done():
                network.counts["looked"] += 1
                if watcher.first.result() < known:
                    shown = watcher.first.result()
                    network.violation("an acknowledged number is stored", user=publisher.user, known=known, shown=shown)
        await asyncio.sleep(0.2)


async def publish(publisher, pause):
    while True:
        await asyncio.sleep(random.uniform(0, 2 * pause))
        await asyncio.shield(publisher.publish())


async def main():
    arguments = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    arguments.add_argument("address", help="the address of this host")
    arguments.add_argument("dispatchers", nargs="+")
    arguments.add_argument("--users", type=int, default=20)
    arguments.add_argument("--pause", type=float, default=2, help="mean seconds between two PUBLISHes of a user")
    arguments.add_argument("--lifetime", type=int, default=600, help="the lifetime of subscriptions, in seconds")
    arguments.add_argument("--seed", type=int, default=0)
    asked = arguments.parse_args()
    random.seed(asked.seed)
    loop = asyncio.get_running_loop()
    _, network = await loop.create_datagram_endpoint(lambda: Network(asked.dispatchers), local_addr=(asked.address, 5070))
    places = range(len(asked.dispatchers))
    publishers = [Publisher(network, f"user{n}", n % len(places)) for n in range(asked.users)]
    watchers = [Watcher(network, publisher, place) for publisher in publishers for place in places]
    publishing = [asyncio.create_task(publish(publisher, asked.pause)) for publisher in publishers]
    rest = [asyncio.create_task(watcher.watch(asked.lifetime)) for watcher in watchers]
    rest.append(asyncio.create_task(look(network, publishers)))

    await loop.run_in_executor(None, input)
    for task in publishing:
        task.cancel()
    await asyncio.sleep(TIMER_F)  # Until pending requests have ended.
    await asyncio.gather(*(publisher.publish() for publisher in publishers))
    newest = {publisher.user: publisher.acknowledged for publisher in publishers}
    until = time.monotonic() + NOTIFIED_WITHIN
    is_behind = lambda watcher: watcher.number < newest[watcher.publisher.user]
    while any(map(is_behind, watchers)) and time.monotonic() < until:
        await asyncio.sleep(0.2)
    for watcher in filter(is_behind, watchers):
        user, number, call_id = watcher.publisher.user, watcher.number, watcher.dialog.call_id
        last = {"dispatcher": watcher.place, "cseq": watcher.last_cseq, "seconds_ago": round(time.monotonic() - watcher.notified_at)}
        network.violation(
            "a watcher gets the newest number", user=user, number=number, newest=newest[user], call_id=call_id, last_notify=last
        )
    for task in rest:
        if task.done() and task.exception():
            raise task.exception()
    for violation in network.violations:
        print(json.dumps(violation))
    print(json.dumps(network.counts))


if __name__ == "__main__":
    asyncio.run(main())
