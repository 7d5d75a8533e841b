"""What surrounds the cluster during the upgrade: phones, a PBX, and the receiver of a webhook."""

import asyncio
import re
from typing import Any

import sip
from installation import expect

# Every note that a test sets has this form.
NOTE = re.compile(r"note-(\w+)-(\d+)")
Address = tuple[str, int]


class Notes:
    """The number in the last note of each user that a receiver has got."""

    def __init__(self) -> None:
        self.latest: dict[str, int] = {}

    def read(self, text: str) -> None:
        self.latest.update((user, int(number)) for user, number in NOTE.findall(text))


class Phone:
    def __init__(self, user: str, domain: str) -> None:
        self.user = user
        self.uri = f"sip:{user}@{domain}"
        self.notes = Notes()
        self.transactions = sip.Transactions()
        self.publication = sip.Dialog(self.uri, self.uri)
        self.entity_tag: str | None = None
        self.list_call_id = ""
        self.last_notify = -1

    async def connect(self, dispatcher: Address) -> None:
        self.socket = await sip.Datagrams.open(self.receive, dispatcher)

    async def publish(self, number: int) -> None:
        lines, body = sip.publication(self.uri, f"note-{self.user}-{number}", self.entity_tag)
        response = await self.request("PUBLISH", self.publication, lines, body)
        self.entity_tag = response.value("SIP-ETag")

    async def subscribe_to_list(self, address: str) -> None:
        lines = [
            "Event: presence",
            "Supported: eventlist",
            "Accept: application/pidf+xml, application/rlmi+xml, multipart/related",
            f"Contact: <sip:{self.user}@{self.socket.me}>",
        ]
        dialog = sip.Dialog(self.uri, f"sip:{address}")
        self.list_call_id = dialog.call_id
        self.last_notify = -1
        response = await self.request("SUBSCRIBE", dialog, lines)
        expect(response.value("Require") == "eventlist", f"{address} is not served as a list")

    async def request(self, method: str, dialog: sip.Dialog, lines: list[str], body: str = "") -> Any:
        response = await self.transactions.ask(self.socket, method, dialog.target, [*dialog.lines(method), "Expires: 3600", *lines], body)
        status = response.status if response else "no answer"
        expect(status == 200, f"the {method} of {self.user} got {status}")
        return response

    def receive(self, message: sip.Message, _: Address) -> None:
        if message.status:
            self.transactions.answered(message)
            return
        self.socket.send(message.answer())
        if message.value("Call-ID") == self.list_call_id and message.cseq() > self.last_notify:
            self.last_notify = message.cseq()
            self.notes.read(message.body)


class Pbx:
    """Notifies its newest subscriber of the calls of one extension."""

    def __init__(self) -> None:
        self.is_in_call = False
        self.subscription: sip.Message | None = None
        self.sent = 0

    async def listen(self) -> str:
        self.socket = await sip.Datagrams.open(self.receive, None)
        return self.socket.me

    def receive(self, message: sip.Message, source: Address) -> None:
        if message.status:
            return
        self.socket.server = source
        if message.value("Event") == "" or message.value("Expires") == "0":
            self.socket.send(message.answer())
        elif message.value("Event") != "dialog":
            self.socket.send(message.answer("489 Bad Event"))
        else:
            if "tag=" not in message.value("To"):
                message.headers = [(name, f"{value};tag=pbx" if name == "To" else value) for name, value in message.headers]
                self.subscription = message
            routes = [f"Record-Route: {route}" for route in message.values("Record-Route")]
            self.socket.send(message.answer("\r\n".join(["200 OK", "Expires: 3600", f"Contact: <sip:{self.socket.me}>", *routes])))
            self.notify()

    def notify(self) -> None:
        if not (subscribe := self.subscription):
            return
        self.sent += 1
        lines = [
            *(f"Route: {route}" for route in subscribe.values("Record-Route")),
            f"From: {subscribe.value('To')}",
            f"To: {subscribe.value('From')}",
            f"Call-ID: {subscribe.value('Call-ID')}",
            f"CSeq: {self.sent} NOTIFY",
            f"Contact: <sip:{self.socket.me}>",
            "Event: dialog",
            "Subscription-State: active;expires=3600",
            "Content-Type: application/dialog-info+xml",
        ]
        state = "confirmed" if self.is_in_call else "terminated"
        body = (
            f'<dialog-info xmlns="urn:ietf:params:xml:ns:dialog-info" version="{self.sent}" state="full" '
            f'entity="{uri_in(subscribe.value("To"))}"><dialog id="1"><state>{state}</state></dialog></dialog-info>'
        )
        self.socket.send(sip.request("NOTIFY", uri_in(subscribe.value("Contact")), f"UDP {self.socket.me}", sip.new_branch(), lines, body))


class Webhook:
    def __init__(self) -> None:
        self.notes = Notes()

    async def listen(self) -> str:
        self.server = await asyncio.start_server(self.receive, "127.0.0.1", 0)
        return f"http://127.0.0.1:{self.server.sockets[0].getsockname()[1]}/"

    async def receive(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            head = sip.Message(await reader.readuntil(b"\r\n\r\n"))
            self.notes.read((await reader.readexactly(int(head.value("Content-Length")))).decode())
            writer.write(b"HTTP/1.1 204 No Content\r\nConnection: close\r\n\r\n")
        except (asyncio.IncompleteReadError, ConnectionError):
            pass  # The manager was stopped, and its successor repeats the delivery.
        finally:
            writer.close()


def uri_in(header: str) -> str:
    return header.partition("<")[2].partition(">")[0]
