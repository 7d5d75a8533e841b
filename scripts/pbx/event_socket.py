"""The event socket alone, beside FreeSWITCH: what it lists, what it writes, and which manager holds it."""

import re
from pathlib import Path

from cluster import MANAGERS, Cluster
from freeswitch import FreeSwitch
from handset import Handset, State, connect, end_calls
from lab import DOMAIN, PBX, SECOND_DOMAIN, START, VEDETTE, check, check_stays, on, password, require, run

SETTINGS = f"""
domains = ["{DOMAIN}", "{SECOND_DOMAIN}"]
[manager]
groups = 3
[[manager.pbxs]]
domain = "{DOMAIN}"
domains = ["*"]
[manager.pbxs.event_socket]
server = "{PBX}"
password = "{password("socket")}"
lamps = {{}}
calls = {{ allowed = ["_1XX"], pickup = "**" }}
"""


def reads_and_writes() -> None:
    pbx = FreeSwitch()
    anna, ben, cleo = phones = [Handset(user, PBX) for user in ("101", "102", "103")]
    for phone in [*phones, Handset("101", PBX, SECOND_DOMAIN)]:
        phone.register()
    pbx.store_message("105")
    connect(anna, ben)
    ben.transfer("*5901")
    cluster = Cluster(SETTINGS)

    def shows(claim: str, user: str, status: str) -> None:
        check(claim, lambda: cluster.status_of(user) == status, lambda: cluster.status_of(user), START)

    def calls(user: str, field: str = "state") -> list[str]:
        return [call[field] for call in cluster.api("GET", f"/v1/presence/{user}@{DOMAIN}").get("calls", [])]

    shows("a call from before the log-in is listed", "101", "on-the-phone")
    check("its parking slot is listed", lambda: calls("park+*5901") == ["parked"], lambda: calls("park+*5901"))
    check("the other tenant's 101 is idle", lambda: cluster.api("GET", f"/v1/presence/101@{SECOND_DOMAIN}")["status"] == "available")
    mailbox = Handset("105", VEDETTE).watch("105", "message-summary")
    check("the mailbox of a phone that is off is listed", lambda: mailbox.has("Waiting: yes"), mailbox)
    check("the link is up", lambda: cluster.pbx_state("event_socket")["status"] == "up", lambda: cluster.pbx_state("event_socket"))
    check("three groups share one connection", lambda: len(holders()) == 1, holders)
    end_calls(*phones)
    check("the slot is free", lambda: not calls("park+*5901"))

    key = cleo.watch("101")
    cluster.choose("101", "in-conference")
    check("a meeting lights the key at the switch", key.is_lit, key)
    later = ben.watch("101")
    check("also for a phone that subscribes later", later.is_lit, later)
    shows("the lamp does not come back as a call", "101", "in-conference")

    cluster.api("POST", f"/v1/calls/101@{DOMAIN}", {"to": "102"})
    anna.answer()
    shows("a call from the API rings", "102", "ringing")
    invites = [anna.await_call(State.TALKING).invite, ben.await_call(State.RINGING).invite]
    marks = [invite and invite.value("Vedette-Own-Call") for invite in invites]
    check("only the call to the own phone is exempt from forwards", lambda: marks[0] and not marks[1], marks)
    cluster.api("POST", f"/v1/calls/103@{DOMAIN}/pickup", {"of": "102"})
    cleo.answer()
    shows("a pickup from the API ends the ringing", "102", "available")
    cleo.hold()
    check("hold is shown", lambda: calls("103") == ["held"], lambda: calls("103"))
    check("the call from the API is outgoing", lambda: calls("101", "direction") == ["outgoing"])

    before = holders()
    cluster.processes[before[0]].kill()
    check("another manager takes the link", lambda: len(holders()) == 1 and holders() != before, holders, START)
    check_stays("the call outlasts that", lambda: calls("103") == ["held"], lambda: calls("103"))
    end_calls(*phones)
    shows("its end is shown", "103", "available")
    check("the key is lit again after the call", key.is_lit, key)
    cluster.choose("101", "available")
    check("the key is dark after the meeting", key.is_dark, key)

    cleo.register(0)
    shows("a log-out is shown", "103", "unreachable")
    connect(anna, ben)
    require("102 talks", lambda: calls("102"))
    pbx.process.kill()
    check("a crash of the switch ends its calls", lambda: not calls("102"))
    pbx.process.start()
    pbx.await_start()
    shows("registrations are listed after the restart", "102", "available")


def holders() -> list[str]:
    """Returns the manager of each connection to the event socket."""
    sockets = run(*on("vedette"), "ss", "-Htnp", "state", "established", "dst", f"{PBX}:8021")
    commands = [Path(f"/proc/{pid}/cmdline").read_text() for pid in re.findall(r"pid=(\d+)", sockets)]
    return [name for command in commands for name in MANAGERS if name in command]
