"""What surrounds the cluster during the upgrade: phones, a PBX, and the receiver of a webhook."""

import asyncio
import re

import sip
from kit.checks import expect
from kit.phone import Address, Phone, Watch

# Every note that a test sets has this form.
NOTE = re.compile(r"note-(\w+)-(\d+)")


class Notes:
    """The number in the last note of each user that a receiver has got."""

    def __init__(self) -> None:
        self.latest: dict[str, int] = {}

    def read(self, text: str) -> None:
        self.latest.update((user, int(number)) for user, number in NOTE.findall(text))


class ListPhone(Phone):
    """Collects the notes in the NOTIFYs of its latest subscription to a list."""

    def __init__(self, user: str, domain: str) -> None:
        super().__init__(user, domain)
        self.expires = 3600
        # A request must outlast the restart of a manager.
        self.pauses = sip.TIMER_E
        self.notes = Notes()
        self.list_call_id = ""
        self.last_notify = -1

    async def subscribe_to_list(self, address: str) -> None:
        watch = Watch(self, f"sip:{address}", "", "presence", "application/pidf+xml, application/rlmi+xml, multipart/related")
        watch.lines.append("Supported: eventlist")
        self.list_call_id = watch.dialog.call_id
        self.last_notify = -1
        response = await watch.begin()
        expect(response.value("Require") == "eventlist", f"{address} is not served as a list")

    async def request(self, method: str, uri: str, dialog: sip.Dialog, extra: list[str], body: str = "") -> sip.Message:
        response = await super().request(method, uri, dialog, extra, body)
        expect(response.status == 200, f"the {method} of {self.user} got {response.status}")
        return response

    def take(self, message: sip.Message, source: Address) -> None:
        super().take(message, source)
        if not message.status and message.value("Call-ID") == self.list_call_id and message.cseq() > self.last_notify:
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
