"""The recipes in which a PBX uses Vedette: the decision of a call, the voice menu, and OpenSIPS's publications."""

import re

from asterisk import Asterisk
from cluster import Cluster
from freeswitch import FreeSwitch
from handset import Handset, State, accept, connect, end_calls
from kamailio import KamailioPbx
from keys import DeskPhone
from lab import DOMAIN, PBX, SECOND_DOMAIN, VEDETTE, Process, check, check_stays, report, require, snippet
from opensips import OpenSips


def freepbx_asks() -> None:
    cluster = Cluster()
    token = cluster.api("POST", "/v1/tokens", {"name": "pbx", "role": "pbx", "scope": DOMAIN})["token"]
    decision = snippet("asterisk-decision").replace("the-token-of-acme", token)
    pbx = Asterisk("front", is_freepbx=True, dialplan=snippet("freepbx-early") + decision)
    caller, called, target = register(DOMAIN)
    lamp = DeskPhone("100", PBX).watch(target.user)
    switched_off = Handset("105", PBX)
    cluster.api("PUT", f"/v1/call-rules/105@{DOMAIN}", {"forward": {"unreachable": {"always": target.user}}})
    await_decision(cluster, switched_off, "forward")
    caller.dial(switched_off.user)
    accept(caller, target)
    check("a call for a user whose phone is off is forwarded, and the pattern hides no hint", lamp.is_lit, lamp)
    end_calls(caller, target)
    # This dialplan has no voicemail for do not disturb, so a call that is left to the PBX rings.
    pbx.cli(f"database put DND {called.user} YES")
    cluster.choose(called.user, "dnd")
    await_decision(cluster, called, "refuse")
    connect(caller, called)
    report("ok", "a call during FreePBX's own do not disturb is left to FreePBX")
    end_calls(caller, called)
    pbx.cli(f"database del DND {called.user}")
    decisions(cluster, caller, called, target)


def freeswitch_asks() -> None:
    pbx = FreeSwitch(asks=True)
    cluster = Cluster(snippet("decision-token"))
    phones = register(DOMAIN)
    voice_menu(cluster, pbx.process, phones[0])
    decisions(cluster, *phones)


def kamailio_asks() -> None:
    KamailioPbx("beside")
    decisions(Cluster(snippet("decision-token")), *register(DOMAIN))


def opensips_publishes() -> None:
    accounts = snippet("publisher") + snippet("publisher").replace(DOMAIN, SECOND_DOMAIN)
    cluster = Cluster(snippet("decision-token"), snippet("trusted"), f"domains = {[DOMAIN, SECOND_DOMAIN]}", accounts=accounts)
    OpenSips(publishes=True)
    publications(SECOND_DOMAIN, DOMAIN)
    decisions(cluster, *publications(DOMAIN, SECOND_DOMAIN))


def publications(domain: str, other_domain: str) -> list[Handset]:
    reception = DeskPhone("100", VEDETTE, domain)
    lamp = reception.watch("102")
    buddy = reception.watch("102", "presence")
    other_lamp = DeskPhone("100", VEDETTE, other_domain).watch("102")
    phones = register(domain)
    check(f"102@{domain} registers, and is online", lambda: buddy.has(">open<"), buddy)
    phones[0].dial("102")
    check("its lamp blinks for a call", lamp.blinks, lamp)
    accept(phones[0], phones[1])
    check("the lamp is lit after the answer", lamp.is_lit, lamp)
    check_stays(f"the lamp of 102@{other_domain} stays dark", other_lamp.is_dark, other_lamp, 1)
    end_calls(*phones)
    check("the lamp is dark after the call", lamp.is_dark, lamp)
    return phones


def register(domain: str) -> list[Handset]:
    phones = [Handset(user, PBX, domain) for user in ("101", "102", "103")]
    for phone in phones:
        phone.register()
    return phones


def decisions(cluster: Cluster, caller: Handset, called: Handset, target: Handset) -> None:
    call_rules(cluster, caller, called, target)
    chained_rules(cluster, caller, called, target)
    cluster.choose(called.user, "dnd")
    await_decision(cluster, called, "refuse")
    cluster.processes["http"].kill()
    connect(caller, called)
    report("ok", "without the API the PBX lets the call ring")


def call_rules(cluster: Cluster, caller: Handset, called: Handset, target: Handset) -> None:
    rules = f"/v1/call-rules/{called.user}@{DOMAIN}"
    status = f"/v1/presence/{called.user}@{DOMAIN}/sources/portal"
    try:
        # A dialplan must treat the note as text.
        cluster.choose(called.user, "dnd", 'At "lunch", ${back} soon')
        await_decision(cluster, called, "refuse")
        call = caller.dial(called.user)
        check("do not disturb at Vedette refuses a call", lambda: call.status == 480, caller)
        cluster.api("DELETE", status)
        cluster.api("PUT", rules, {"forward": {"default": {"always": target.user}}})
        await_decision(cluster, called, "forward")
        caller.dial(called.user)
        check("a forward at Vedette rings its target", lambda: target.calls_in(State.RINGING) and called.is_idle(), [caller, called])
        accept(caller, target)
        end_calls(caller, target)
    finally:
        cluster.request("DELETE", status)
        cluster.request("DELETE", rules)
    await_decision(cluster, called, "ring")
    connect(caller, called)
    report("ok", "without a rule the call rings")
    end_calls(caller, called)


def chained_rules(cluster: Cluster, caller: Handset, called: Handset, target: Handset) -> None:
    for source, destination in ((called, target), (target, called)):
        cluster.api("PUT", f"/v1/call-rules/{source.user}@{DOMAIN}", {"forward": {"default": {"always": destination.user}}})
        await_decision(cluster, source, "forward")
    caller.dial(called.user)
    check("a loop of forwards rings a phone", lambda: called.calls_in(State.RINGING) or target.calls_in(State.RINGING), caller)
    end_calls(caller, called, target)
    cluster.choose(target.user, "dnd")
    await_decision(cluster, target, "refuse")
    call = caller.dial(called.user)
    check("do not disturb of a forward's target refuses the call", lambda: call.status == 480, caller)


def await_decision(cluster: Cluster, called: Handset, action: str) -> None:
    path = f"/v1/call-decision?called={called.user}@{DOMAIN}&caller=104"
    require(f"the decision is {action}", lambda: cluster.api("GET", path)["action"] == action)


def voice_menu(cluster: Cluster, pbx: Process, phone: Handset) -> None:
    def choose(digit: str) -> None:
        earlier = len(pbx.output())
        phone.dial("*48")
        require("*48 plays the menu", lambda: re.search(r"(Playing|play_and_get_digits).*vedette-menu", pbx.output()[earlier:]), phone)
        phone.press(digit)
        require("the menu hangs up", phone.is_idle, phone)
        require("the menu confirms", lambda: re.search(r"Playing 'auth-thankyou|500,0,880", pbx.output()[earlier:]))

    choose("5")
    check("5 in the menu of *48 sets do not disturb", lambda: cluster.status_of(phone.user) == "donotdisturb")
    choose("2")
    check("2 in the menu ends do not disturb", lambda: cluster.status_of(phone.user) != "donotdisturb")
