"""The scenarios for AMI, for polled mailboxes, for the speed and cost of subscriptions at a PBX, and for HEP."""

import math
import re
import time
import tomllib
from collections import Counter
from collections.abc import Callable
from functools import partial
from pathlib import Path

from asterisk import Asterisk
from cluster import Cluster
from kamailio import Kamailio
from keys import DeskPhone, Key
from lab import DOMAIN, PBX, SECOND_DISPATCHER, VEDETTE, Failed, Process, check, check_stays, password, report, require, snippet
from softphones import Baresip

CHANGES = 100


def ami_reads() -> None:
    """AMI alone, with the rights to read, and entered by the API."""
    pbx, cluster = Asterisk("beside", is_freepbx=True, manager_conf=snippet("asterisk-ami")), Cluster(snippet("decision-token"))
    cluster.api("PUT", f"/v1/pbxs/{DOMAIN}", tomllib.loads(snippet("ami"))["manager"]["pbxs"])
    p101, _ = start_phones(cluster, "101", "102")
    expect_status(cluster, "102 has no watcher, and the API shows it as available", "102", "available")
    expect_status(cluster, "105 has no phone, and is unreachable", "105", "unreachable")
    pbx.cli("devstate change Custom:DND102 BUSY")
    expect_status(cluster, "do not disturb at the PBX is do not disturb, not busy", "102", "donotdisturb")
    pbx.cli("devstate change Custom:DND102 UNAVAILABLE")
    expect_status(cluster, "its end shows", "102", "available")
    mailbox = DeskPhone("102", VEDETTE).watch("102", "message-summary")
    pbx.leave_message(p101, "102")
    check("a message lights the voicemail lamp", lambda: mailbox.has("Voice-Message: 1/0"), mailbox)
    require("the call ends", p101.is_in, p101)
    check("calls by the API are off", lambda: cluster.request("POST", f"/v1/calls/101@{DOMAIN}", {"to": "102"})[0] == 409)

    lamp = DeskPhone("100", VEDETTE).watch("701")
    pbx.park(p101)
    check("a parked call lights the key 701", lamp.is_lit, lamp)
    token = cluster.api("POST", "/v1/tokens", {"name": "desk", "role": "reception", "scope": DOMAIN})["token"]
    slot = partial(cluster.request, "GET", f"/v1/presence/701@{DOMAIN}", token=token)
    check("reception sees the parked call without its caller", lambda: '"parked"' in slot()[1] and "sip:101@" not in slot()[1])
    cluster.ctl("tenant", "set", DOMAIN, "--show-other-parties")
    check("reception sees the caller if the tenant allows it", lambda: "sip:101@" in slot()[1])
    pbx.process.kill()
    check("kill -9 of the PBX: the key is dark within a minute", lamp.is_dark, lamp, 60)
    check("the API shows AMI as down", lambda: cluster.pbx_state("ami")["status"] == "down")
    pbx.process.start()
    pbx.await_start()
    check("AMI is up after the restart", lambda: cluster.pbx_state("ami")["status"] == "up", seconds=60)
    pbx.cli("devstate change Custom:DND104 BUSY")
    expect_status(cluster, "changes arrive again", "104", "donotdisturb")


def ami_writes() -> None:
    """AMI beside the subscriptions, with the way back."""
    pbx = Asterisk("beside", is_freepbx=True, manager_conf=snippet("asterisk-ami"))
    cluster = Cluster(snippet("beside") + 'kind = "asterisk"\n' + snippet("ami") + snippet("ami-writes"), snippet("decision-token"))
    add_rights(pbx, cluster)
    p101, p102, p103 = phones = start_phones(cluster, "101", "102", "103")
    lamps = [DeskPhone("100", server).watch("103") for server in (PBX, VEDETTE)]
    cluster.choose("103", "dnd")
    check("a status in Vedette lights the PBX's own lamp", lamps[0].is_lit, lamps)
    check("and the key at Vedette", lamps[1].is_lit, lamps)
    cluster.choose("103", "available")
    check("the end of the status darkens the lamps of both", lambda: all_show(lamps, Key.is_dark), lamps)
    expect_status(cluster, "the status does not come back from the PBX", "103", "available")
    pbx.cli("devstate change Custom:DND104 BUSY")
    expect_status(cluster, "the PBX's own do not disturb still shows", "104", "donotdisturb")

    check("a number that is not allowed is refused", lambda: cluster.request("POST", f"/v1/calls/101@{DOMAIN}", {"to": "700"})[0] == 403)
    cluster.api("POST", f"/v1/calls/101@{DOMAIN}", {"to": "102"})
    check("a call by the API rings the user's own phone first", lambda: p101.is_in("incoming") and p102.is_in(), phones)
    p101.answer()
    check("then the called phone rings", lambda: p102.is_in("incoming"), phones)
    expect_status(cluster, "the API shows 102 as ringing", "102", "ringing")
    cluster.api("POST", f"/v1/calls/103@{DOMAIN}/pickup", {"of": "102"})
    require("the phone of 103 rings", lambda: p103.is_in("incoming"), phones)
    p103.answer()
    check("103 picks up that call by the API", lambda: p101.is_in("talking") and p102.is_in() and p103.is_in("talking"), phones)
    expect_status(cluster, "the API shows 103 on the phone", "103", "on-the-phone")


def add_rights(pbx: Asterisk, cluster: Cluster) -> None:
    state = partial(cluster.pbx_state, "ami")
    check("the link names the missing rights", lambda: "`originate`" in str(state()), state)
    findings = cluster.api("POST", f"/v1/pbxs/{DOMAIN}/check", {})["findings"]
    check("the check of AMI fails", lambda: [one["verdict"] for one in findings if one["part"] == "ami"] == ["fails"], findings)
    next(Path().rglob("manager.conf")).write_text(manager_conf_for_writes())
    pbx.cli("manager reload")
    check("the link gets rights that are added later", lambda: state()["status"] == "up" and not state().get("error"), state, 60)


def manager_conf_for_writes() -> str:
    return re.sub(r"(?m)^write = .*\n", snippet("asterisk-ami-writes"), snippet("asterisk-ami"))


def start_phones(cluster: Cluster, *users: str) -> list[Baresip]:
    check("the API shows AMI as up", lambda: cluster.pbx_state("ami")["status"] == "up", partial(cluster.pbx_state, "ami"), 30)
    phones = [Baresip(user, PBX, "udp") for user in users]
    require("the phones register", lambda: all(phone.is_registered() for phone in phones))
    return phones


def expect_status(cluster: Cluster, claim: str, user: str, status: str) -> None:
    check(claim, lambda: cluster.status_of(user) == status, lambda: cluster.ctl("sources", f"{user}@{DOMAIN}"))


def polled_mailbox() -> None:
    """Deletes the messages between the subscription of a new leader and the next poll."""
    pbx, cluster = Asterisk("beside", is_freepbx=True, voicemail="pollmailboxes = yes"), Cluster(snippet("beside"))
    phone, lamp = Baresip("101", PBX, "udp"), DeskPhone("102", VEDETTE).watch("102", "message-summary")
    require("the phone registers", phone.is_registered)

    def dialogs() -> set[str]:
        return set(re.findall(r"Resource: 102/message-summary\s+Expiry:\s+\d+\s+(\S+)", pbx.cli("pjsip show subscriptions inbound")))

    def empty_after(event: str, change_leader: Callable[[str], object]) -> None:
        pbx.leave_message(phone, "102")
        require("a message lights the lamp", lambda: lamp.has("Waiting: yes"), lamp)
        before = dialogs()
        change_leader(str(cluster.leader()))
        require("the next leader is subscribed", lambda: dialogs() - before, dialogs, 60)
        pbx.empty_mailbox("102")
        check(f"after {event}, the lamp of a mailbox that another program empties goes dark", lambda: lamp.has("Waiting: no"), lamp, 80)

    empty_after("a drain of the leader", partial(cluster.ctl, "member", "drain"))
    empty_after("kill -9 of the leader", lambda name: cluster.processes[name].kill())


def speed() -> None:
    pbx = Asterisk("beside", is_freepbx=True, manager_conf=manager_conf_for_writes())
    Cluster(snippet("beside"))
    desks = [DeskPhone("100", (VEDETTE, SECOND_DISPATCHER)[number % 2]) for number in range(20)]
    lamps = [desk.watch("101") for desk in desks for _ in range(5)]
    switch = Switch()
    switch.measure(lamps, 2)  # Waits for the subscription at the PBX.
    delays = switch.measure(lamps, CHANGES)

    lamps += [desk.watch("101") for desk in desks for _ in range(45)]
    others = [desk.watch("101", "presence") for desk in desks for _ in range(50)]
    owner = DeskPhone("101", VEDETTE)
    others += [owner.watch("101", "message-summary") for _ in range(10)]
    require("all watchers are notified", lambda: all(key.state.startswith("active") for key in lamps + others))

    def at_pbx() -> Counter[str]:
        return Counter(re.findall(r"^Resource: 101/(\S+)", pbx.cli("pjsip show subscriptions inbound"), re.M))

    once = Counter(["dialog", "presence", "message-summary"])
    require("the PBX has a subscription for each package", lambda: at_pbx() == once, at_pbx)
    claim = "1,000 watchers of dialog, 1,000 of presence and 10 of the mailbox cost the PBX one subscription for each package"
    check_stays(claim, lambda: at_pbx() == once, at_pbx, 5)
    report("figure", f"with all these watchers, from the PBX to 1,000 lamps: {summary(switch.measure(lamps, 10))}")

    claim = f"{CHANGES} changes at the PBX are on 99 of 100 lamps within 100 ms: {summary(delays)}"
    if percentile(delays, 99) > 0.1:
        raise Failed(claim)
    report("ok", claim)


class Switch:
    """Changes a device of the hint of 101 over AMI, which takes no new process."""

    def __init__(self) -> None:
        # The account of the manual may log in only from the host of Vedette.
        self.relay = Process("ami", "vedette", ["bash", "-c", f"exec 3<>/dev/tcp/{PBX}/5038; cat <&3 & exec cat >&3"])
        self.send(f"Action: Login\r\nUsername: vedette\r\nSecret: {password('ami')}\r\nEvents: off")
        self.relay.await_start(lambda: "Authentication accepted" in self.relay.output())

    def measure(self, lamps: list[Key], changes: int) -> list[float]:
        """Returns the seconds from each order to Asterisk until each lamp had the change."""
        delays = []
        for number in range(changes):
            state, shows = ("UNAVAILABLE", Key.is_dark) if number % 2 else ("INUSE", Key.is_lit)
            began = time.monotonic()
            self.send(f"Action: Setvar\r\nVariable: DEVICE_STATE(Custom:DND101)\r\nValue: {state}")
            time.sleep(0.3)  # Parsing the documents would delay the threads that receive them.
            require(f"all lamps show {state}", partial(all_show, lamps, shows), lamps[0])
            delays += [lamp.changed_at - began for lamp in lamps]
        return delays

    def send(self, action: str) -> None:
        self.relay.write(f"{action}\r\n\r\n")


def all_show(lamps: list[Key], shows: Callable[[Key], bool]) -> bool:
    return all(map(shows, lamps))


def percentile(values: list[float], percent: int) -> float:
    return sorted(values)[math.ceil(len(values) * percent / 100) - 1]


def summary(delays: list[float]) -> str:
    return "median {:.0f} ms, 99 % within {:.0f} ms, all within {:.0f} ms".format(*(1000 * percentile(delays, n) for n in (50, 99, 100)))


def hep() -> None:
    collector = Kamailio("kamailio-hep.cfg").process
    cluster = Cluster(snippet("hep"))
    phone = DeskPhone("100", VEDETTE)
    key = phone.watch("101", "presence")
    cluster.choose("101", "away", "Lunch")
    phone.ask(phone.dialog("101"), "MESSAGE", ["Content-Type: text/plain"], "for your eyes only")
    inwards, outwards = f"from {phone.address}", f"from {VEDETTE}:5060"
    for copy in (f"SUBSCRIBE {inwards}", f"200 {outwards}", f"NOTIFY {outwards}", f"200 {inwards}", f"MESSAGE {inwards}"):
        check(f"sipcapture reads {copy}", partial(has_logged, collector, copy), collector.output)
    check("the copy of a NOTIFY has its document", partial(has_logged, collector, "Lunch"), collector.output)
    check_stays("the copy of the MESSAGE has no text", lambda: not has_logged(collector, "for your eyes"))
    collector.kill()
    cluster.choose("101", "away", "Dinner")
    check("phones are served without the collector", lambda: key.has("Dinner"), key)


def has_logged(process: Process, text: str) -> bool:
    return text in process.output()
