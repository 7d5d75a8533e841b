"""A scripted desk phone that also registers, calls, holds and transfers. It sends no media, so an office of them needs little CPU."""

import re
import threading
from collections.abc import Sequence
from dataclasses import dataclass
from enum import Enum, auto

import sip
from flow import Address, Flow
from keys import OFFER, DeskPhone, is_success
from lab import DOMAIN, Failed, require, wait

SDP = "Content-Type: application/sdp"


class State(Enum):
    CALLING = auto()
    RINGING = auto()
    TALKING = auto()
    ENDED = auto()


@dataclass
class Call:
    dialog: sip.Dialog
    state: State
    # The INVITE of an incoming call, and the final status of an outgoing call.
    invite: sip.Message | None = None
    status: int | None = None


class Handset(DeskPhone):
    def __init__(self, user: str, proxy: str, domain: str = DOMAIN, transport: str = "udp") -> None:
        super().__init__(user, proxy, domain, transport)
        self.calls: dict[str, Call] = {}
        self.texts: list[str] = []
        self.sdp_version = 1
        self.registration = self.dialog(user)
        self.registration.target = f"sip:{domain}"

    def register(self, seconds: int = 1800) -> None:
        self.succeed(self.registration, "REGISTER", [f"Expires: {seconds}"])

    def reconnect(self) -> None:
        """Registers from another port with the same Contact, as a phone does whose NAT has forgotten it."""
        self.flow.close()
        self.flow = Flow(self.flow.proxy[0], self.flow.transport, self.receive)
        self.register()

    def dial(self, number: str, lines: Sequence[str] = ()) -> Call:
        call = Call(self.dialog(number), State.CALLING)
        self.calls[call.dialog.call_id] = call
        threading.Thread(target=self.invite, args=(call, lines), daemon=True).start()
        return call

    def answer(self) -> None:
        self.accept(self.await_call(State.RINGING))

    def hold(self, direction: str = "sendonly") -> None:
        dialog = self.await_call(State.TALKING).dialog
        self.succeed(dialog, "INVITE", [SDP], self.sdp(direction))
        self.acknowledge(dialog, sip.new_branch(), dialog.to_line)

    def resume(self) -> None:
        self.hold("sendrecv")

    def transfer(self, number: str) -> None:
        call = self.await_call(State.TALKING)
        self.succeed(call.dialog, "REFER", [f"Refer-To: <sip:{number}@{self.domain}>"])
        # FreeSWITCH ends the call itself.
        wait(self.is_idle, 2)
        self.end(call)

    def press(self, digit: str) -> None:
        dialog = self.await_call(State.TALKING).dialog
        self.succeed(dialog, "INFO", ["Content-Type: application/dtmf-relay"], f"Signal={digit}\r\nDuration=160\r\n")

    def hang_up(self) -> None:
        for call in list(self.calls.values()):
            self.end(call)

    def await_call(self, state: State) -> Call:
        require(f"{self.user} has a call that is {state.name}", lambda: self.calls_in(state), self)
        return self.calls_in(state)[-1]

    def calls_in(self, *states: State) -> list[Call]:
        return [call for call in list(self.calls.values()) if call.state in states]

    def is_idle(self) -> bool:
        return not self.calls_in(State.CALLING, State.RINGING, State.TALKING)

    def invite(self, call: Call, lines: Sequence[str]) -> None:
        try:
            answer = self.ask(call.dialog, "INVITE", [*lines, SDP], self.sdp())
        except Failed:
            call.status = 408
            call.state = State.ENDED
            return
        call.status = answer.status
        if is_success(answer):
            call.dialog.established(answer)
            self.acknowledge(call.dialog, sip.new_branch(), call.dialog.to_line)
        call.state = State.TALKING if is_success(answer) else State.ENDED

    def accept(self, call: Call) -> None:
        """The call is TALKING when the ACK arrives."""
        self.respond(call, "200 OK", self.sdp())

    def end(self, call: Call) -> None:
        dialog = call.dialog
        if call.state is State.CALLING:
            lines = [dialog.from_line, dialog.to_line, f"Call-ID: {dialog.call_id}", f"CSeq: {dialog.cseq} CANCEL"]
            self.send("CANCEL", dialog.target, self.branches[dialog.call_id], lines)
        elif call.state is State.TALKING:
            call.state = State.ENDED
            self.ask(dialog, "BYE")

    def serve(self, request: sip.Message, source: Address) -> None:
        method = request.value("CSeq").split()[1]
        call = self.calls.get(request.value("Call-ID"))
        if method == "INVITE":
            self.serve_invite(request, call)
            return
        super().serve(request, source)
        if method == "MESSAGE":
            self.texts.append(request.body)
        if call is None:
            return
        if method == "ACK" and call.state is State.RINGING:
            call.state = State.TALKING
        elif method == "CANCEL" and call.state is State.RINGING:
            call.state = State.ENDED
            self.respond(call, "487 Request Terminated")
        elif method == "BYE":
            call.state = State.ENDED
        elif method == "REFER":
            self.dial(uri_of(request.value("Refer-To")).removeprefix("sip:"))

    def serve_invite(self, invite: sip.Message, call: Call | None) -> None:
        if call and "tag=" in invite.value("To"):
            call.invite = invite
            self.respond(call, "200 OK", self.sdp("recvonly" if "a=sendonly" in invite.body else "sendrecv"))
        if call:
            return
        dialog = sip.Dialog(uri_of(invite.value("To")), uri_of(invite.value("Contact")))
        dialog.call_id = invite.value("Call-ID")
        dialog.to_line = f"To: {invite.value('From')}"
        dialog.routes = [f"Route: {route}" for route in invite.values("Record-Route")]
        call = Call(dialog, State.RINGING, invite)
        self.respond(call, "180 Ringing")
        self.calls[dialog.call_id] = call
        replaced = self.calls.get(invite.value("Replaces").partition(";")[0])
        if replaced and replaced.state is State.CALLING:
            self.accept(call)
            self.end(replaced)

    def respond(self, call: Call, status: str, body: str = "") -> None:
        assert call.invite
        lines = [f"{name}: {value}" for name in ("Via", "Record-Route", "From", "Call-ID", "CSeq") for value in call.invite.values(name)]
        lines += [call.dialog.from_line.replace("From:", "To:"), self.contact, f"Content-Length: {len(body)}"]
        if body:
            lines.append(SDP)
        self.flow.send("\r\n".join([f"SIP/2.0 {status}", *lines, "", body]).encode())

    def sdp(self, direction: str = "sendrecv") -> str:
        self.sdp_version += 1
        return OFFER.replace("o=- 1 1", f"o=- 1 {self.sdp_version}") + f"a={direction}\r\n"

    def __repr__(self) -> str:
        calls = [(call.state.name, call.status) for call in list(self.calls.values())[-3:]]
        return f"the last calls of {self.user}@{self.domain} are {calls}"


def connect(caller: Handset, called: Handset) -> None:
    caller.dial(called.user)
    accept(caller, called)


def accept(caller: Handset, called: Handset) -> None:
    require(f"{called.user} rings", lambda: called.calls_in(State.RINGING), [caller, called])
    called.answer()
    caller.await_call(State.TALKING)
    called.await_call(State.TALKING)


def end_calls(*phones: Handset) -> None:
    for phone in phones:
        if not phone.is_idle():
            phone.hang_up()
            # FreeSWITCH does not answer a BYE that crosses its own.
            wait(lambda: all(other.is_idle() for other in phones), 2)
    require("all calls end", lambda: all(phone.is_idle() for phone in phones), phones)


def uri_of(header: str) -> str:
    found = re.search(r"<([^>]*)>", header)
    return found[1] if found else header.partition(";")[0]
