"""An office day for the table of keys. Vedette has no accounts, and gets its PBX by the command on that PBX's page of the manual."""

import shlex
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import NamedTuple

import differences
import recipes
from asterisk import Asterisk
from cluster import Cluster
from freeswitch import FreeSwitch
from handset import Handset, State, accept, connect, end_calls
from kamailio import KamailioPbx
from keys import is_success
from lab import DOMAIN, PBX, SECOND_DISPATCHER, SECOND_DOMAIN, VEDETTE, check, create_certificate, password, report, require, snippet
from opensips import OpenSips
from proxies import Proxy
from table import LIST, Panel, Table

USERS = ("101", "102", "103", "104")
SERVERS = {"udp": PBX, "tcp": f"sip:{PBX};transport=tcp", "tls": f"sips:{PBX}"}
# In seconds: Vedette notices within a minute that a PBX has forgotten its subscriptions.
RECOVERY = 75


class Product(NamedTuple):
    program: str
    start: Callable[[], Asterisk | FreeSwitch | Proxy]
    has_tenants: bool = False
    # The number that parks a call, and the keys of the slot, of night mode and of 103's do not disturb.
    park: str = "700"
    slot: str = "701"
    night: str = "*280"
    dnd: str = "*76103"


PRODUCTS = {
    "freepbx": Product("asterisk", lambda: Asterisk("both", True, snippet("asterisk-ami"), "pollmailboxes = yes\npollfreq = 1")),
    "kamailio": Product("kamailio", partial(KamailioPbx, "both")),
    "freeswitch": Product("freeswitch", FreeSwitch, True, "*5901", "park+*5901", "flow+*280", "dnd+103"),
    "opensips": Product("opensips", OpenSips, True),
}


class Variant(NamedTuple):
    summary: str
    transport: str = "udp"
    has_account: bool = True
    has_control_link: bool = False


VARIANTS = {transport: Variant(f"with an account, over {transport.upper()}", transport) for transport in SERVERS} | {
    "link": Variant("with a control link alone", has_account=False, has_control_link=True),
    "both": Variant("with an account and a control link", has_control_link=True),
}


class Day:
    """101 and 102 use the first dispatcher, 103 the second, and 104 only the PBX. The receptionist 100 has two phones with the same keys:
    one at the second dispatcher, one at the PBX. The transport is that of both sides of the dispatchers; phones at the PBX use UDP.
    """

    def __init__(self, name: str, variant: Variant) -> None:
        self.variant = variant
        transport = variant.transport
        self.product = product = PRODUCTS[name]
        if transport == "tls":
            create_certificate()
        self.pbx = product.start()
        settings = [snippet("decision-token")]
        if isinstance(self.pbx, Proxy):
            settings.append(snippet("proxy-pickup"))
        domains = [DOMAIN, SECOND_DOMAIN] if product.has_tenants else [DOMAIN]
        self.cluster = Cluster(*settings, f"domains = {domains}", accounts=None)
        self.add_pbx()

        self.phones: list[Handset] = []
        self.p101 = self.plug_in("101", VEDETTE, DOMAIN, transport)
        self.p102 = self.plug_in("102", VEDETTE, DOMAIN, transport)
        self.p103 = self.plug_in("103", SECOND_DISPATCHER, DOMAIN, transport)
        self.p104 = self.plug_in("104", PBX, DOMAIN, "udp")
        if variant.has_control_link:
            # A key that subscribes earlier is relayed, and would not test the link.
            check("the link reports a phone at the PBX", lambda: "available" in self.cluster.ctl("sources", f"104@{DOMAIN}"))
        self.table = Table(partial(differences.explain, f"{name} {variant.summary}"))
        self.reception, self.direct = self.add_panels(DOMAIN, transport, USERS, product.slot, product.night, product.dnd)
        if product.has_tenants:
            self.neighbours = [self.plug_in(user, VEDETTE, SECOND_DOMAIN, transport) for user in USERS[:2]]
            self.add_panels(SECOND_DOMAIN, transport, USERS[:2])
        self.table.compare("the phones have registered", {f"buddy {user}": "available" for user in USERS})

    def add_pbx(self) -> None:
        for account in ("199", "ami", "socket"):
            Path(f"{account}.txt").write_text(password(account) + "\n")
        arguments = shlex.split(snippet(f"{self.product.program}-add"))[2:]
        arguments[arguments.index(PBX)] = SERVERS[self.variant.transport]
        if not self.variant.has_account:
            del arguments[arguments.index("--user") :]
        if self.variant.has_control_link:
            arguments += shlex.split(snippet(f"{self.product.program}-add-link"))
        output = self.cluster.ctl(*arguments)
        Path("pbx-add.log").write_text(output)
        check("ctl pbx add proposes the kind", lambda: self.product.program in output.lower(), output)

    def plug_in(self, user: str, proxy: str, domain: str, transport: str) -> Handset:
        phone = Handset(user, proxy, domain, transport)
        register_soon(phone)
        self.phones.append(phone)
        return phone

    def add_panels(self, domain: str, transport: str, users: tuple[str, ...], *features: str) -> tuple[Panel, Panel]:
        lamps = [*users, *features]
        self.cluster.ctl("list", f"{LIST}@{domain}", *(f"sip:{name}@{domain}" for name in lamps))
        at_vedette = Panel(self.plug_in("100", SECOND_DISPATCHER, domain, transport), lamps, users, has_list=True)
        at_pbx = Panel(Handset("100", PBX, domain), lamps, users, has_list=False)
        self.table.panels["" if domain == DOMAIN else f"@{domain}"] = (at_vedette, at_pbx)
        return at_vedette, at_pbx

    def reset(self) -> None:
        end_calls(*self.phones, self.direct.phone)

    def call(self) -> None:
        for caller, called in ((self.p101, self.p103), (self.p102, self.p104)):
            caller.dial(called.user)
            self.table.compare(f"{caller.user} calls {called.user}", {f"lamp {called.user}": "blinking"})
            accept(caller, called)
            self.expect_lit(f"{called.user} answers", caller.user, called.user)
            self.finish("call")
        self.p104.dial("102")
        self.table.compare("104 calls 102", {"lamp 102": "blinking"})
        self.finish("missed call")

    def hold(self) -> None:
        connect(self.p101, self.p102)
        self.expect_lit("101 and 102 talk", "101", "102")
        self.p102.hold()
        self.table.compare("102 holds the call", {"lamp 101": "lit|held", "lamp 102": "lit|held"})
        self.p102.resume()
        self.expect_lit("102 resumes", "101", "102")
        self.finish("held call")

    def transfer(self) -> None:
        connect(self.p104, self.p102)
        self.expect_lit("104 and 102 talk", "104", "102")
        self.p102.transfer("103")
        self.table.compare("102 transfers 104 to 103", {"lamp 102": "dark", "lamp 103": "blinking"})
        accept(self.p104, self.p103)
        self.expect_lit("103 answers the transfer", "104", "103")
        self.finish("transfer")

    def press(self) -> None:
        for place, panel in self.places().items():
            connect(panel.phone, self.p101)
            self.expect_lit(f"the dark key at {place} calls 101", "101")
            self.finish("call by a key")

    def pickup(self) -> None:
        for place, panel in self.places().items():
            self.p104.dial("101")
            self.table.compare("104 calls 101", {"lamp 101": "blinking"})
            if isinstance(self.pbx, Proxy):
                target, replaces = panel.lamps["101"].pickup()
                panel.phone.dial(target.removeprefix("sip:"), [replaces])
            else:
                panel.phone.dial("**101")
            panel.phone.await_call(State.TALKING)
            self.p104.await_call(State.TALKING)
            self.table.compare(f"the blinking key at {place} picks up", {"lamp 101": "dark"})
            self.finish("pickup")

    def parking(self) -> None:
        slot = self.product.slot
        if isinstance(self.pbx, Proxy):
            self.switch("the parking server's slot", slot)
            return
        for place, panel in self.places().items():
            connect(self.p104, self.p102)
            self.expect_lit("104 and 102 talk", "104", "102")
            self.p102.transfer(self.product.park)
            self.table.compare("102 parks 104", {f"lamp {slot}": "lit|held", "lamp 102": "dark"})
            panel.phone.dial(slot)
            panel.phone.await_call(State.TALKING)
            self.table.compare(f"the slot's key at {place} fetches the call", {f"lamp {slot}": "dark", "lamp 104": "lit"})
            self.finish("parked call")

    def ring_group(self) -> None:
        self.p101.dial("600")
        self.p102.await_call(State.RINGING)
        self.p103.await_call(State.RINGING)
        self.table.compare("101 calls the ring group", {"lamp 101": "lit"})
        accept(self.p101, self.p103)
        self.table.compare("103 answers for the ring group", {"lamp 101": "lit", "lamp 102": "dark"})
        self.finish("group's call")

    def voicemail(self) -> None:
        self.pbx.store_message("100")
        self.table.compare("100 gets a voicemail", {"mailbox 100": "1 new"})
        self.pbx.empty_mailbox("100")
        self.table.compare("the voicemail is deleted", {"mailbox 100": "dark"})

    def features(self) -> None:
        self.switch("night mode", self.product.night)
        self.switch("the PBX's do not disturb", self.product.dnd)

    def tenants(self) -> None:
        connect(*self.neighbours)
        self.table.compare("101 and 102 of the other tenant talk", {f"lamp 102@{SECOND_DOMAIN}": "lit", "lamp 102": "dark"})
        self.finish("other tenant's call")

    def rules(self) -> None:
        recipes.call_rules(self.cluster, self.p104, self.p103, self.p101)
        self.finish("forward")

    def menu(self) -> None:
        recipes.voice_menu(self.cluster, self.pbx.process, self.p102)

    def message(self) -> None:
        self.p101.succeed(self.p101.dialog("103"), "MESSAGE", ["Content-Type: text/plain"], "Lunch?")
        check("a message reaches a phone at the other dispatcher", lambda: self.p103.texts == ["Lunch?"], self.p103.texts)

        self.p103.register(0)
        require("103 is offline", lambda: self.cluster.status_of("103") in ("offline", "unreachable"))
        self.p101.succeed(self.p101.dialog("103"), "MESSAGE", ["Content-Type: text/plain"], "Later?")
        self.p103.register()
        check("a message for a user who is off is kept", lambda: self.p103.texts == ["Lunch?", "Later?"], self.p103.texts)
        self.refresh_direct_keys()

    def log_out(self) -> None:
        for phone in (self.p103, self.p104):
            # FreeSWITCH reports a registration to a subscriber only at its next refresh.
            is_late = isinstance(self.pbx, FreeSwitch) and phone is self.p104 and not self.variant.has_control_link
            phone.register(0)
            self.table.compare(f"{phone.user} logs out", {} if is_late else {f"buddy {phone.user}": "offline"})
            phone.register()
            self.table.compare(f"{phone.user} logs in", {} if is_late else {f"buddy {phone.user}": "available"})
        self.refresh_direct_keys()

    def reconnect(self) -> None:
        self.p102.reconnect()
        self.reception.phone.reconnect()
        self.reception.subscribe()
        self.call_again("102 and the reception have reconnected")

    def new_password(self) -> None:
        phone = self.reception.phone
        self.pbx.set_password("100", "a-new-secret")
        answer = phone.ask(phone.registration, "REGISTER", ["Expires: 1800"])
        check("the old password is refused after a change at the PBX", lambda: answer.status in (401, 403), answer.status)
        phone.password = self.direct.phone.password = "a-new-secret"
        phone.reconnect()
        self.reception.subscribe()
        self.call_again("the reception uses its new password")

    def kill_leader(self) -> None:
        connect(self.p104, self.p102)
        self.expect_lit("104 and 102 talk", "104", "102")
        leader = str(self.cluster.leader())
        self.cluster.processes[leader].kill()
        try:
            require("another manager leads", lambda: self.cluster.leader() not in (None, leader), seconds=RECOVERY)
            self.expect_lit("the leader is killed during a call", "104", "102")
            self.finish("call", RECOVERY)
            self.call_again("another manager leads")
        finally:
            self.cluster.restart(leader)

    def kill_pbx(self) -> None:
        connect(self.p104, self.p102)
        self.expect_lit("104 and 102 talk", "104", "102")
        time.sleep(3)  # Asterisk and OpenSIPS write their databases by a timer.
        self.pbx.process.kill()
        self.pbx.process.start()
        self.pbx.await_start()
        restarted = time.monotonic()
        # Phones do this at their next refresh. The keys at Vedette must recover without a new subscription.
        for phone in self.phones:
            register_soon(phone)
        self.reset()
        for _, at_pbx in self.table.panels.values():
            at_pbx.subscribe()
        self.expect_lit("the PBX has restarted during a call, and the phones hang up", seconds=RECOVERY)
        self.call_again("the PBX has restarted", RECOVERY)
        report("figure", f"from the restart of the PBX to the end of these rows: {time.monotonic() - restarted:.0f} s")

    def refresh_direct_keys(self) -> None:
        """FreeSWITCH shows a log-in to its own watchers only when they subscribe again."""
        if isinstance(self.pbx, FreeSwitch):
            self.direct.subscribe()

    def places(self) -> dict[str, Panel]:
        return {"Vedette": self.reception, "the PBX": self.direct}

    def switch(self, feature: str, name: str) -> None:
        self.pbx.set_lamp(name, is_lit=True)
        self.table.compare(f"{feature} is on", {f"lamp {name}": "lit|held"})
        self.pbx.set_lamp(name, is_lit=False)
        self.table.compare(f"{feature} is off", {f"lamp {name}": "dark"})

    def call_again(self, event: str, seconds: int = 15) -> None:
        connect(self.p104, self.p102)
        self.expect_lit(f"{event}, and 104 and 102 talk", "104", "102", seconds=seconds)
        self.reset()
        self.expect_lit(f"{event}, and that call ends")

    def finish(self, call: str, seconds: int = 15) -> None:
        self.reset()
        self.expect_lit(f"the {call} ends", seconds=seconds)

    def expect_lit(self, moment: str, *users: str, seconds: int = 15) -> None:
        self.table.compare(moment, {f"lamp {user}": "lit" if user in users else "dark" for user in USERS}, seconds)


def register_soon(phone: Handset) -> None:
    """Repeats the REGISTER, because a dispatcher needs a moment to find a PBX that is new or has restarted."""
    statuses: list[int | None] = []

    def is_registered() -> bool:
        if statuses:
            time.sleep(1)
        answer = phone.ask(phone.registration, "REGISTER", ["Expires: 1800"])
        statuses.append(answer.status)
        return is_success(answer)

    require(f"{phone.user} registers", is_registered, statuses, 30)


def steps_of(name: str) -> tuple[str, ...]:
    """Returns the steps without those that the PBX cannot do: a proxy plays no menu, and this Asterisk has no dialplan for messages."""
    impossible = {"freepbx": ("tenants", "message"), "kamailio": ("tenants", "menu"), "freeswitch": (), "opensips": ("menu",)}
    return tuple(step for step in STEPS if step not in impossible[name])


STEPS: dict[str, Callable[[Day], None]] = {
    "call": Day.call,
    "hold": Day.hold,
    "transfer": Day.transfer,
    "press": Day.press,
    "pickup": Day.pickup,
    "parking": Day.parking,
    "ring-group": Day.ring_group,
    "voicemail": Day.voicemail,
    "features": Day.features,
    "tenants": Day.tenants,
    "rules": Day.rules,
    "menu": Day.menu,
    "message": Day.message,
    "log-out": Day.log_out,
    "reconnect": Day.reconnect,
    "new-password": Day.new_password,
    "kill-leader": Day.kill_leader,
    "kill-pbx": Day.kill_pbx,
}
