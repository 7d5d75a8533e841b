"""The keys of a desk phone. Neither softphone subscribes to `dialog` or picks up by Replaces, so this script does."""

import queue
import re
import socket
import threading
import time
from collections.abc import Sequence
from xml.etree import ElementTree

import sip
from lab import DOMAIN, PHONES, Failed, password

ACCEPT = {"dialog": "dialog-info+xml", "presence": "pidf+xml", "message-summary": "simple-message-summary"}
OFFER = f"v=0\r\no=- 1 1 IN IP4 {PHONES}\r\ns=-\r\nc=IN IP4 {PHONES}\r\nt=0 0\r\nm=audio 9 RTP/AVP 0\r\na=rtpmap:0 PCMU/8000\r\n"


class Key:
    """A subscription, with its last document and the time at which that came."""

    def __init__(self, name: str) -> None:
        self.name, self.body, self.state, self.cseq, self.changed_at = name, "", "", -1, 0.0

    def take(self, notify: sip.Message) -> None:
        if notify.cseq() >= self.cseq:
            self.cseq, self.state = notify.cseq(), notify.value("Subscription-State")
            self.changed_at, self.body = time.monotonic(), notify.body

    def has(self, text: str) -> bool:
        return text in self.body

    def dialogs(self, state: str) -> list[ElementTree.Element]:
        dialogs = ElementTree.fromstring(self.body).findall("{*}dialog") if self.body else []
        return [dialog for dialog in dialogs if dialog.findtext("{*}state", "").strip() == state]

    def blinks(self) -> bool:
        return any(dialog.get("direction") == "recipient" for dialog in self.dialogs("early"))

    def is_lit(self) -> bool:
        return bool(self.dialogs("confirmed")) and not self.blinks()

    def is_dark(self) -> bool:
        return self.state.startswith("active") and not any(map(self.dialogs, ("trying", "proceeding", "early", "confirmed")))

    def __repr__(self) -> str:
        content = " ".join(re.sub(r"<\?xml.*?>|</?dialog-info[^>]*>", "", self.body).split())
        return f"the key {self.name} is {self.state or 'not notified'}: {content}"


class DeskPhone:
    """A phone on UDP that does not register. All its requests go to `proxy`."""

    def __init__(self, user: str, proxy: str, domain: str = DOMAIN) -> None:
        self.user, self.domain, self.proxy = user, domain, (proxy, 5060)
        self.socket = socket.socket(type=socket.SOCK_DGRAM)
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 22)
        self.socket.bind((PHONES, 0))
        self.address = f"{PHONES}:{self.socket.getsockname()[1]}"
        self.keys: dict[str, Key] = {}
        self.answers: dict[str, queue.Queue[sip.Message]] = {}
        self.tags: dict[tuple[str, str], str] = {}
        threading.Thread(target=self.read, daemon=True).start()

    def watch(self, name: str, event: str = "dialog") -> Key:
        dialog = self.dialog(name)
        key = self.keys[dialog.call_id] = Key(name)
        self.succeed(dialog, "SUBSCRIBE", [f"Event: {event}", f"Accept: application/{ACCEPT[event]}", "Expires: 3600"])
        return key

    def publish(self, name: str, event: str, body: str) -> None:
        lines = [f"Event: {event}", f"Content-Type: application/{ACCEPT[event]}", "Expires: 3600"]
        lines += [f"SIP-If-Match: {tag}"] if (tag := self.tags.get((name, event))) else []
        self.tags[name, event] = self.succeed(self.dialog(name), "PUBLISH", lines, body).value("SIP-ETag")

    def pick_up(self, key: Key) -> sip.Dialog:
        """Sends an INVITE with Replaces to the target of a blinking lamp (RFC 3891). Returns the answered call."""
        ringing = key.dialogs("early")[0]
        target = ringing.find("{*}remote/{*}target")
        if target is None or not ringing.get("call-id"):
            raise Failed(f"the lamp has no Call-ID or no target: {key}")
        call = sip.Dialog(f"sip:{self.user}@{self.domain}", target.get("uri"))
        replaces = f"Replaces: {ringing.get('call-id')};to-tag={ringing.get('remote-tag')};from-tag={ringing.get('local-tag')}"
        call.established(self.succeed(call, "INVITE", [replaces, "Content-Type: application/sdp"], OFFER))
        self.acknowledge(call, sip.new_branch(), call.to_line)
        return call

    def dialog(self, name: str) -> sip.Dialog:
        return sip.Dialog(f"sip:{self.user}@{self.domain}", f"sip:{name}" if "@" in name else f"sip:{name}@{self.domain}")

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
            credentials[prefix, realm] = prefix + sip.authorization(self.user, realm, password(self.user), nonce, method, dialog.target)
        return answer

    def transact(self, dialog: sip.Dialog, method: str, lines: Sequence[str], body: str) -> sip.Message:
        branch = sip.new_branch()
        answers = self.answers[branch] = queue.Queue()
        lines = [*dialog.routes, *dialog.lines(method), f"Contact: <sip:{self.user}@{self.address}>", *lines]
        for pause in sip.TIMER_E:
            self.socket.sendto(sip.request(method, dialog.target, f"UDP {self.address}", branch, lines, body), self.proxy)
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
        self.socket.sendto(sip.request("ACK", call.target, f"UDP {self.address}", branch, lines), self.proxy)

    def read(self) -> None:
        while True:
            data, source = self.socket.recvfrom(65535)
            if not data.strip() or data.startswith(b"ACK"):
                continue
            message = sip.Message(data)
            if message.status is None:
                if key := self.keys.get(message.value("Call-ID")):
                    key.take(message)
                self.socket.sendto(message.answer(), source)
                continue
            branch = re.search(r"branch=([^;,]+)", message.value("Via"))
            if message.status >= 200 and branch and branch[1] in self.answers:
                self.answers[branch[1]].put(message)


def is_success(answer: sip.Message) -> bool:
    return answer.status in range(200, 300)
