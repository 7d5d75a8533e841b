"""An office with a PBX, five softphones and a receptionist's lamps, and what its people do. Each step begins and ends without calls."""

import os
import re
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import TypeVar

import sip
from asterisk import Asterisk
from cluster import Cluster
from kamailio import KamailioPbx
from keys import DeskPhone
from lab import DOMAIN, PBX, SECOND_DISPATCHER, VEDETTE, check, check_stays, report, require, run, snippet, wait
from softphones import Baresip, Linphone, Softphone

Phone = TypeVar("Phone", bound=Softphone)


class Office:
    """`product` is freepbx, asterisk or kamailio; `way` is front, beside, both (of these) or publishes.

    101 and 103 are baresip, the others linphonec; 102 and 103 use TCP. 103 and the lamps use the second dispatcher.
    """

    def __init__(self, product: str, way: str) -> None:
        self.product, self.way, self.is_in_front = product, way, way in ("front", "both")
        recipes = [snippet("front")] if self.is_in_front else [snippet("decision-token")]
        if way in ("beside", "both"):
            recipes.append(snippet("beside") + (snippet("beside-host") if product == "kamailio" else ""))
        if product == "kamailio":
            recipes.append(snippet("proxy-pickup"))
        if (product, way) == ("kamailio", "publishes"):
            recipes.append(snippet("trusted"))
        self.cluster = Cluster(*recipes, accounts=snippet("publisher") if way == "publishes" else "")
        self.pbx = KamailioPbx(way) if product == "kamailio" else Asterisk(way, is_freepbx=product == "freepbx")
        first, second = (VEDETTE, SECOND_DISPATCHER) if self.is_in_front else (PBX, PBX)
        # One after the other, because Kamailio's SQLite refuses simultaneous writes.
        self.p101 = registered(Baresip("101", first, "udp"))
        self.p102 = registered(Linphone("102", first, "tcp"))
        self.p103 = registered(Baresip("103", second, "tcp", ["102", "701"], lamps_at="" if self.is_in_front else SECOND_DISPATCHER))
        self.p104 = registered(Linphone("104", first, "udp"))
        self.p105 = registered(Linphone("105", first, "udp"))
        self.phones = [self.p101, self.p102, self.p103, self.p104, self.p105]
        self.reception = DeskPhone("100", SECOND_DISPATCHER)
        self.lamps = {phone.user: self.reception.watch(phone.user) for phone in self.phones}
        self.expect_lit("the lamps are dark")

    def reset(self) -> None:
        for phone in self.phones:
            phone.hang_up()
        for user in ("103", "105"):
            self.cluster.request("DELETE", f"/v1/presence/{user}@{DOMAIN}/sources/portal")
            self.cluster.request("DELETE", f"/v1/call-rules/{user}@{DOMAIN}")
        require("all calls end", lambda: all(phone.is_in() for phone in self.phones), self.phones, 40)
        require("all lamps are dark after the calls", lambda: all(lamp.is_dark() for lamp in self.lamps.values()), self.lamps)

    def call(self) -> None:
        if self.is_in_front:
            run(os.environ["BIN"], *snippet("probe").split()[1:])
            report("ok", "ctl probe finds that calls pass")
        for caller, called in ((self.p101, self.p102), (self.p104, self.p103)):
            self.ring(caller, called)
            check(f"{caller.user} calls {called.user}, whose lamp blinks", self.lamps[called.user].blinks, self.lamps[called.user])
            self.accept(caller, called)
            self.expect_lit(f"{called.user} answers, and both lamps are lit", caller, called)
            if called is self.p102:
                check("baresip shows 102 as busy", lambda: self.p103.contact("102") == "Busy", lambda: self.p103.contact("102"))
            called.hang_up()
            check(f"{called.user} hangs up, and the call of {caller.user} ends", caller.is_in, caller)
            self.expect_lit("both lamps are dark")

    def hold(self) -> None:
        self.connect(self.p101, self.p102)
        self.p102.command("pause")
        require("102 holds the call", lambda: self.p102.is_in("held"), self.p102)
        lamps = [self.lamps["101"], self.lamps["102"]]

        def shows_hold() -> bool:
            return any(re.search(r'sip\.rendering"\s+pval(ue)?="no"', lamp.body) for lamp in lamps)

        # pua_dialoginfo does not publish a hold.
        if self.product != "kamailio" or self.is_in_front:
            check("a lamp shows the hold", shows_hold, lamps)
        check_stays("both lamps stay lit during the hold", lambda: all(lamp.is_lit() for lamp in lamps), lamps)
        self.p102.command("resume")
        check("102 resumes, and no lamp shows a hold", lambda: self.p102.is_in("talking") and not shows_hold(), [self.p102, lamps])

    def transfer(self) -> None:
        self.cluster.api("PUT", f"/v1/call-rules/105@{DOMAIN}", {"do_not_disturb": {"ring_through": ["102"]}})
        self.cluster.choose("105", "dnd")
        self.await_decision("105", "refuse")
        earlier = len(self.p101.endings())
        self.p101.dial("105")
        check("105 is on do not disturb: 101 gets 480", lambda: "480" in "".join(self.p101.endings()[earlier:]), self.p101.endings)
        self.connect(self.p104, self.p102)
        self.p102.command("pause")
        require("102 holds the call", lambda: self.p102.is_in("held"), self.p102)
        self.ring(self.p102, self.p105)
        self.p105.answer()
        check("102 rings through to 105, while 104 is on hold", lambda: self.p102.is_in("held", "talking"), self.p102)
        self.p102.command("transfer {} --to-call {}".format(*self.p102.calls()))
        check(
            "102 transfers 104 to 105",
            lambda: self.p102.is_in() and self.p104.is_in("talking") and self.p105.is_in("talking"),
            self.phones,
        )
        self.expect_lit("the lamps of 104 and 105 are lit, that of 102 is dark", self.p104, self.p105)

    def pickup(self) -> None:
        self.ring(self.p104, self.p101)
        require("the lamp of 101 blinks", self.lamps["101"].blinks, self.lamps["101"])
        if self.product == "kamailio":
            self.pick_up_at_caller()
            return
        self.p103.dial("**101")
        check("103 picks up the call for 101 by **101", lambda: self.p103.is_in("talking") and self.p101.is_in(), self.phones)
        self.expect_lit("the lamps of 103 and 104 are lit, that of 101 is dark", self.p103, self.p104)
        if self.is_in_front:  # Asterisk's own documents have no Call-ID.
            self.reset()
            self.ring(self.p104, self.p101)
            require("the lamp of 101 has a Call-ID", lambda: self.lamps["101"].has("call-id="), self.lamps["101"])
            call = self.reception.pick_up(self.lamps["101"])
            check("the key of 101 picks up by Replaces", lambda: self.p104.is_in("talking") and self.p101.is_in(), self.phones)
            self.expect_lit("the lamp of 104 is lit, that of 101 is dark", self.p104)
            self.reception.succeed(call, "BYE")

    def pick_up_at_caller(self) -> None:
        """A proxy leaves Replaces to the caller's phone. Neither softphone replaces an early dialog, so the caller does that by hand."""
        invite = sip.Message(self.p101.process.log.read_bytes().rpartition(b"\nINVITE ")[2])
        replaces = f"Replaces: {invite.value('Call-ID')};to-tag={invite.value('From').partition(';tag=')[2]};"
        line, (first,) = self.reception if self.is_in_front else DeskPhone("100", PBX), self.p104.calls()
        with ThreadPoolExecutor() as background:
            picked_up = background.submit(line.pick_up, self.lamps["101"])
            check(
                "the key of 101 sends the caller an INVITE whose Replaces names the ringing call",
                lambda: self.p104.is_in("calling", "incoming") and replaces in self.p104.trace.read_text(errors="replace"),
                [self.p104, replaces, self.lamps["101"]],
            )
            self.p104.command(f"terminate {first}")
            require("101 stops ringing", lambda: self.p101.is_in() and self.p104.is_in("incoming"), self.phones)
            self.p104.answer()
        lamp = self.lamps["101"]
        check("104 answers it, and the lamp of 101 is dark", lambda: self.p104.is_in("talking") and lamp.is_dark(), [self.p104, lamp])
        line.succeed(picked_up.result(), "BYE")

    def parking(self) -> None:
        key, trace = self.reception.watch("701"), self.p103.process.output
        require("the parking key is dark", key.is_dark, key)
        self.pbx.park(self.p101)
        check("a call is parked, and the key 701 is lit", key.is_lit, key)
        if self.product != "kamailio":  # Its slots have no presence.
            check("baresip is notified of it too", lambda: re.search(r'entity="sip:701@((?!</presence).)*On the phone', trace(), re.S))
        self.pbx.unpark(self.p103)
        check("the call is fetched, and the key is dark", key.is_dark, key)
        if isinstance(self.pbx, Asterisk) and self.way != "publishes":  # The recipe publishes no hints of from-internal.
            night = self.reception.watch("*280")
            self.pbx.cli("devstate change Custom:DAYNIGHT0 INUSE")
            check("night mode lights the key *280", night.is_lit, night)

    def voicemail(self) -> None:
        # Asterisk publishes no mailboxes, so their keys stay with it.
        server = PBX if self.way == "publishes" and self.product != "kamailio" else VEDETTE
        key = DeskPhone("102", server).watch("102", "message-summary")
        require("the voicemail lamp is dark", lambda: key.state and "Waiting: yes" not in key.body, key)
        self.pbx.leave_message(self.p101, "102")
        check(f"a message for 102 lights the voicemail lamp, subscribed at {server}", lambda: key.has("Voice-Message: 1/0"), key)

    def forward(self) -> None:
        self.cluster.api("PUT", f"/v1/call-rules/103@{DOMAIN}", {"forward": {"default": {"always": "101"}}})
        self.await_decision("103", "forward")
        if not self.is_in_front:
            self.call_without_api()
        earlier = len(self.p101.process.output())
        self.p104.dial("103")
        check("a call for 103 is forwarded to 101", lambda: self.p101.is_in("incoming") and self.p103.is_in(), self.phones)
        check("its Diversion names 103", lambda: re.search(r"^Diversion:.*sip:103@", self.p101.process.output()[earlier:], re.M))
        self.accept(self.p104, self.p101)
        self.expect_lit("the lamps of 101 and 104 are lit, that of 103 is dark", self.p101, self.p104)

    def call_without_api(self) -> None:
        self.cluster.processes["http"].kill()
        try:
            self.p104.dial("103")
            check("without the API the PBX lets 103 ring", lambda: self.p103.is_in("incoming"), self.phones)
        finally:
            self.cluster.restart("http")
        self.p104.hang_up()
        require("the call ends", lambda: self.p103.is_in() and self.p104.is_in(), self.phones)

    def kill_leader(self) -> None:
        self.connect(self.p101, self.p104)
        leader = str(self.cluster.leader())
        self.cluster.processes[leader].kill()
        try:
            # Longer than a new leader keeps the sources of the old one.
            self.expect_call_stays("kill -9 of the leader: the call and its lamps stay", 25 if self.way in ("beside", "both") else 5)
            self.end_and_call_again()
        finally:
            self.cluster.restart(leader)

    def kill_dispatcher(self, called_hangs_up: bool = False) -> None:
        self.connect(self.p101, self.p104)
        self.cluster.processes["dispatcher-1"].kill()
        try:
            self.expect_call_stays("kill -9 of a dispatcher: the call and its lamps stay", 5)
            if self.way == "beside":  # The other dispatcher is enough.
                self.end_and_call_again(called_hangs_up)
        finally:
            self.cluster.restart("dispatcher-1")
        if isinstance(self.pbx, Asterisk):
            require("Asterisk counts 101 and 104 as reachable", partial(self.pbx.reaches, "101", "104"), seconds=90)
        if self.way != "beside":
            self.end_and_call_again(called_hangs_up)
        if self.is_in_front:
            self.reset()
            check("102 has connected again over TCP, and is called", self.tries_102, [self.p101, self.p102], 90)
            self.accept(self.p101, self.p102)
            self.expect_lit("that call lights both lamps", self.p101, self.p102)

    def tries_102(self) -> bool:
        self.p101.hang_up()
        self.p101.dial("102")
        return wait(lambda: self.p102.is_in("incoming"), 5)

    def kill_pbx(self) -> None:
        self.connect(self.p101, self.p104)
        time.sleep(2)  # Asterisk writes its registrations to disk once a second.
        self.pbx.process.kill()
        try:
            if self.way == "beside":
                self.expect_lit("kill -9 of the PBX: the lamps are dark within a minute", seconds=60)
                check("the API shows the PBX as down", lambda: self.cluster.pbx_state("sip")["status"] == "down")
        finally:
            self.pbx.process.start()
            self.pbx.await_start()
        if self.way == "beside":
            check("the PBX has restarted, and the API shows it as up", lambda: self.cluster.pbx_state("sip")["status"] == "up", seconds=60)
        self.p104.hang_up()
        self.p101.hang_up()
        require("the call ends", lambda: self.p101.is_in() and self.p104.is_in(), self.phones, 40)
        self.expect_lit("after kill -9 and a restart of the PBX the phones hang up, and the lamps are dark", seconds=40)
        self.call_again()

    def expect_call_stays(self, claim: str, seconds: int) -> None:
        phones = (self.p101, self.p104)
        check_stays(claim, lambda: all(phone.is_in("talking") for phone in phones) and self.are_lit(*phones), [phones, self.lamps], seconds)

    def end_and_call_again(self, called_hangs_up: bool = False) -> None:
        first, second = (self.p104, self.p101) if called_hangs_up else (self.p101, self.p104)
        first.hang_up()
        check(f"{first.user} hangs up, and the call of {second.user} ends", second.is_in, second)
        self.expect_lit("the lamps are dark", seconds=30)
        self.call_again()

    def call_again(self) -> None:
        self.ring(self.p104, self.p101)
        self.accept(self.p104, self.p101)
        self.expect_lit("the next call lights both lamps", self.p101, self.p104)

    def ring(self, caller: Softphone, called: Softphone) -> None:
        caller.dial(called.user)
        require(f"{called.user} rings", lambda: called.is_in("incoming"), [caller, called])

    def accept(self, caller: Softphone, called: Softphone) -> None:
        called.answer()
        require(f"{caller.user} and {called.user} talk", lambda: caller.is_in("talking") and called.is_in("talking"), [caller, called])

    def connect(self, caller: Softphone, called: Softphone) -> None:
        self.ring(caller, called)
        self.accept(caller, called)
        require("both lamps are lit", lambda: self.are_lit(caller, called), self.lamps)

    def await_decision(self, user: str, action: str) -> None:
        path = f"/v1/call-decision?called={user}@{DOMAIN}&caller=104"
        require(f"the decision is {action}", lambda: self.cluster.api("GET", path)["action"] == action)

    def expect_lit(self, claim: str, *phones: Softphone, seconds: int = 15) -> None:
        check(claim, lambda: self.are_lit(*phones), self.lamps, seconds)

    def are_lit(self, *phones: Softphone) -> bool:
        """Returns whether the lamps of these phones are lit and all others are dark."""
        return all(self.lamps[one.user].is_lit() if one in phones else self.lamps[one.user].is_dark() for one in self.phones)


def registered(phone: Phone) -> Phone:
    check(f"{phone.user} ({type(phone).__name__}) registers", phone.is_registered, seconds=40)
    return phone


STEPS: dict[str, Callable[[Office], None]] = {
    "call": Office.call,
    "hold": Office.hold,
    "transfer": Office.transfer,
    "pickup": Office.pickup,
    "parking": Office.parking,
    "voicemail": Office.voicemail,
    "forward": Office.forward,
    "kill-leader": Office.kill_leader,
    "kill-dispatcher": Office.kill_dispatcher,
    "kill-dispatcher-2": partial(Office.kill_dispatcher, called_hangs_up=True),
    "kill-pbx": Office.kill_pbx,
}
