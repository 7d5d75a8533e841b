"""The keys of a desk phone. Neither softphone subscribes to `dialog` or picks up by Replaces, so this script does."""

import queue
import re
import time
from collections.abc import Sequence
from urllib.parse import unquote
from xml.etree import ElementTree

import sip
from flow import Address, Flow
from lab import DOMAIN, PHONES, Failed, password

ACCEPT = {"dialog": "dialog-info+xml", "presence": "pidf+xml", "message-summary": "simple-message-summary"}
OFFER = f"v=0\r\no=- 1 1 IN IP4 {PHONES}\r\ns=-\r\nc=IN IP4 {PHONES}\r\nt=0 0\r\nm=audio 9 RTP/AVP 0\r\na=rtpmap:0 PCMU/8000\r\n"


class Key:
    """A subscription, with its last document and the time at which that came."""

    def __init__(self, name: str) -> None:
        self.name, self.body, self.state, self.cseq, self.changed_at = name, "", "", -1, 0.0
        # The keys of a list, by name.
        self.entries: dict[str, Key] = {}

    def take(self, notify: sip.Message) -> None:
        if notify.cseq() >= self.cseq:
            self.cseq, self.state = notify.cseq(), notify.value("Subscription-State")
            self.changed_at, self.body = time.monotonic(), notify.body
            if self.entries:
                self.take_entries()

    def take_entries(self) -> None:
        """Gives each entry its part of the body (RFC 4662). A full state darkens the entries that it leaves out."""
        parts = re.findall(r'(<dialog-info[^>]*entity="sip:([^@]*)@[^>]*?(?:/>|>.*?</dialog-info>))', self.body, re.S)
        documents = {unquote(name): document for document, name in parts}
        for name, entry in self.entries.items():
            entry.state = self.state
            entry.body = documents.get(name, "" if self.has('fullState="true"') else entry.body)

    def has(self, text: str) -> bool:
        return text in self.body

    def dialogs(self, state: str) -> list[ElementTree.Element]:
        dialogs = ElementTree.fromstring(self.body).findall("{*}dialog") if self.body else []
        return [dialog for dialog in dialogs if dialog.findtext("{*}state", "").strip().lower() == state]

    def blinks(self) -> bool:
        return any(dialog.get("direction") == "recipient" for dialog in self.dialogs("early"))

    def is_lit(self) -> bool:
        return bool(self.dialogs("confirmed")) and not self.blinks()

    def is_dark(self) -> bool:
        return self.state.startswith("active") and not any(map(self.dialogs, ("trying", "proceeding", "early", "confirmed")))

    def pickup(self) -> tuple[str, str]:
        """Returns the target and the Replaces header that pick up the ringing call (RFC 3891)."""
        for ringing in self.dialogs("early"):
            target = ringing.find("{*}remote/{*}target")
            if target is not None and ringing.get("call-id"):
                tags = f"to-tag={ringing.get('remote-tag')};from-tag={ringing.get('local-tag')}"
                return target.attrib["uri"], f"Replaces: {ringing.get('call-id')};{tags}"
        raise Failed(f"the lamp has no Call-ID or no target: {self}")

    def __repr__(self) -> str:
        content = " ".join(re.sub(r"<\?xml.*?>|</?dialog-info[^>]*>", "", self.body).split())
        return f"the key {self.name} is {self.state or 'not notified'}: {content}"


class DeskPhone:
    """A phone that does not register. All its requests go to `proxy`."""

    def __init__(self, user: str, proxy: str, domain: str = DOMAIN, transport: str = "udp") -> None:
        self.user, self.domain, self.password = user, domain, password(user)
        self.keys: dict[str, Key] = {}
        # The dialog, the header lines and the 2xx of each `watch`.
        self.subscriptions: dict[Key, tuple[sip.Dialog, list[str], sip.Message]] = {}
        self.answers: dict[str, queue.Queue[sip.Message]] = {}
        self.tags: dict[tuple[str, str], str] = {}
        # The branch of the last request, by Call-ID, and the branches that have a provisional response.
        self.branches: dict[str, str] = {}
        self.proceeding: set[str] = set()
        self.flow = Flow(proxy, transport, self.receive)
        self.address = self.flow.address
        parameter = "" if transport == "udp" else f";transport={transport}"
        self.contact = f"Contact: <sip:{user}@{self.address}{parameter}>"

    def watch(self, name: str, event: str = "dialog") -> Key:
        dialog = self.dialog(name)
        key = self.keys[dialog.call_id] = Key(name)
        lines = [f"Event: {event}", f"Accept: application/{ACCEPT[event]}", "Expires: 3600"]
        self.subscriptions[key] = (dialog, lines, self.succeed(dialog, "SUBSCRIBE", lines))
        return key

    def refresh(self, key: Key) -> None:
        dialog, lines, first_answer = self.subscriptions[key]
        dialog.established(first_answer)
        self.succeed(dialog, "SUBSCRIBE", lines)

    def watch_list(self, name: str, entries: Sequence[str]) -> dict[str, Key]:
        dialog = self.dialog(name)
        key = self.keys[dialog.call_id] = Key(name)
        key.entries = {entry: Key(entry) for entry in entries}
        accept = "Accept: application/dialog-info+xml, application/rlmi+xml, multipart/related"
        self.succeed(dialog, "SUBSCRIBE", ["Event: dialog", "Supported: eventlist", accept, "Expires: 3600"])
        return key.entries

    def publish(self, name: str, event: str, body: str) -> None:
        lines = [f"Event: {event}", f"Content-Type: application/{ACCEPT[event]}", "Expires: 3600"]
        lines += [f"SIP-If-Match: {tag}"] if (tag := self.tags.get((name, event))) else []
        self.tags[name, event] = self.succeed(self.dialog(name), "PUBLISH", lines, body).value("SIP-ETag")

    def pick_up(self, key: Key) -> sip.Dialog:
        """Sends an INVITE with Replaces to the target of a blinking lamp (RFC 3891). Returns the answered call."""
        target, replaces = key.pickup()
        call = sip.Dialog(f"sip:{self.user}@{self.domain}", target)
        call.established(self.succeed(call, "INVITE", [replaces, "Content-Type: application/sdp"], OFFER))
        self.acknowledge(call, sip.new_branch(), call.to_line)
        return call

    def dialog(self, name: str) -> sip.Dialog:
        return sip.Dialog(f"sip:{self.user}@{self.domain}", f"sip:{name}" if "@" in name else f"sip:{name}@{self.domain}")

    def contact_in(self, dialog: sip.Dialog) -> str:
        return self.contact

    def succeed(self, dialog: sip.Dialog, method: str, lines: Sequence[str] = (), body: str = "") -> sip.Message:
        answer = self.ask(dialog, method, lines, body)
        if not is_success(answer):
            raise Failed(f"{method} {dialog.target} of {self.user} is answered {answer.status} {answer.value('Warning')}")
        return answer

    def ask(self, dialog: sip.Dialog, method: str, lines: Sequence[str] = (), body: str = "") -> sip.Message:
        """Returns the final answer to a request. Vedette and the PBX behind it may both challenge; a realm keeps its last challenge."""
        credentials: dict[tuple[str, str], str] = {}
        for _ in range(3):
            answer = self.transact(dialog, method, [*lines, *credentials.values()], body)
            if answer.status not in (401, 407):
                break
            prefix, header = ("", "WWW-Authenticate") if answer.status == 401 else ("Proxy-", "Proxy-Authenticate")
            challenge = dict(re.findall(r'(\w+)="([^"]*)"', answer.value(header)))
            realm, nonce = challenge["realm"], challenge["nonce"]
            credentials[prefix, realm] = prefix + sip.authorization(self.user, realm, self.password, nonce, method, dialog.target)
        return answer

    def transact(self, dialog: sip.Dialog, method: str, lines: Sequence[str], body: str) -> sip.Message:
        branch = self.branches[dialog.call_id] = sip.new_branch()
        answers = self.answers[branch] = queue.Queue()
        lines = [*dialog.routes, *dialog.lines(method), self.contact_in(dialog), *lines]
        for number, pause in enumerate(sip.TIMER_E):
            is_ringing = method == "INVITE" and branch in self.proceeding
            if number == 0 or (self.flow.transport == "udp" and not is_ringing):
                self.send(method, dialog.target, branch, lines, body)
            try:
                answer = answers.get(timeout=pause)
            except queue.Empty:
                continue
            if method == "INVITE" and not is_success(answer):
                self.acknowledge(dialog, branch, f"To: {answer.value('To')}")
            return answer
        raise Failed(f"{method} {dialog.target} of {self.user} is not answered")

    def acknowledge(self, call: sip.Dialog, branch: str, to_line: str) -> None:
        lines = [*call.routes, call.from_line, to_line, f"Call-ID: {call.call_id}", f"CSeq: {call.cseq} ACK"]
        self.send("ACK", call.target, branch, lines)

    def send(self, method: str, target: str, branch: str, lines: Sequence[str], body: str = "") -> None:
        self.flow.send(sip.request(method, target, f"{self.flow.transport.upper()} {self.address}", branch, lines, body))

    def receive(self, message: sip.Message, source: Address) -> None:
        if message.status is None:
            self.serve(message, source)
            return
        branch = re.search(r"branch=([^;,]+)", message.value("Via"))
        if not branch or branch[1] not in self.answers or message.value("CSeq").endswith("CANCEL"):
            return
        if message.status < 200:
            self.proceeding.add(branch[1])
        else:
            self.answers[branch[1]].put(message)

    def serve(self, request: sip.Message, source: Address) -> None:
        if key := self.keys.get(request.value("Call-ID")):
            key.take(request)
        if not request.value("CSeq").endswith("ACK"):
            self.flow.send(request.answer(), source)


def is_success(answer: sip.Message) -> bool:
    return answer.status in range(200, 300)
