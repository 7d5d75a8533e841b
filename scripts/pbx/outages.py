"""pjsua2, baresip and linphonec watch a buddy from behind a NAT, while the way between them and the dispatcher fails.

In each step the buddy changes while the way is closed. The phones act on their own, and the script only reads what they show.
"""

import re
import time
from collections.abc import Callable
from functools import partial
from typing import Protocol

import sip
from cluster import Cluster
from keys import DeskPhone
from lab import DOMAIN, EDGE, SECOND_DISPATCHER, VEDETTE, Failed, Process, add_host, check, check_stays, on, report, require, run, wait
from softphones import Baresip, Linphone, Pjsua

BUDDY = "100"
# In seconds: the lifetime of a registration, the time without a line, and the time within which a phone is right once the way is open.
REGISTRATION, CUT, RECOVERY = 60, 40, 6
# In seconds: the longest time that a phone may take to register again. baresip pauses for up to two minutes after a failure.
RETURN = 240

NAT = f"""
table ip router {{
    chain nat {{ type nat hook postrouting priority srcnat; }}
    chain line {{ type filter hook forward priority filter; }}
}}
add rule ip router nat ip daddr {VEDETTE} snat to {EDGE}
"""


class Watcher(Protocol):
    process: Process

    def sees_online(self, name: str) -> bool | None:
        """Returns None while the phone shows no state."""

    def messages(self) -> str:
        """Returns a log with each SIP message."""


class Site:
    """The phones' packets to the first dispatcher pass a router with a NAT. `transport` is udp or tcp."""

    def __init__(self, transport: str) -> None:
        self.transport = transport
        self.first_port = 20000
        add_host("router", EDGE)
        # The router has one interface, and must not tell the phones of the direct way.
        run(*on("router"), "sysctl", "net.ipv4.ip_forward=1", *(f"net.ipv4.conf.{name}.send_redirects=0" for name in ("all", "eth0")))
        nft(NAT)
        self.change_ports()
        run("ip", "route", "add", VEDETTE, "via", EDGE)

        self.cluster = Cluster()
        self.buddy = DeskPhone(BUDDY, SECOND_DISPATCHER)
        self.is_online = False
        self.change_buddy()
        self.start_phones()
        require("all phones show the buddy", lambda: not self.wrong(), self.wrong, 60)
        require("all phones register", lambda: all(map(registrations, self.phones.values())))

    def cut(self) -> None:
        nft("add rule ip router line th sport 5060 drop; add rule ip router line th dport 5060 drop")
        self.change_buddy()
        check_stays(f"no phone sees the change during {CUT} s without a line", lambda: len(self.wrong()) == 3, self.wrong, CUT)
        nft("flush chain ip router line")
        # A connection stays silent until TCP's own back-off has passed, or until the phone has replaced it.
        self.expect_right("the line has returned", awaits_register=self.transport == "tcp")

    def new_port(self) -> None:
        self.change_ports()
        self.change_buddy()
        self.expect_right("the NAT has changed its ports", awaits_register=True)

    def restart(self) -> None:
        self.cluster.processes["dispatcher-1"].kill()
        self.change_buddy()
        self.cluster.restart("dispatcher-1")
        self.expect_right("the dispatcher has restarted", awaits_register=self.transport == "tcp")

    def reboot(self) -> None:
        for phone in self.phones.values():
            phone.process.kill()
        self.change_buddy()
        self.start_phones()
        self.expect_right("the phones have restarted", awaits_register=True)

    def probe(self) -> None:
        """Drops only NOTIFYs, so the flows stay closed until each phone has sent a sign of life and got the probe."""
        nft(f"add rule ip router line udp sport 5060 @th,64,48 0x{b'NOTIFY'.hex()} drop")
        earlier = {name: len(phone.messages()) for name, phone in self.phones.items()}
        self.change_buddy()

        def answer(name: str) -> str:
            found = re.search(r"SIP/2.0 (\d+ .*)\nVia: .*branch=z9hG4bKflow", self.phones[name].messages()[earlier[name] :])
            return found[1] if found else ""

        try:
            # baresip sends no keep-alives, so another request is its sign of life.
            for _ in range(5):
                self.baresip.command("options", f"sip:{DOMAIN}")
                if wait(partial(answer, "baresip"), 3):
                    break
            for name in self.phones:
                require(f"{name} answers the probe", partial(answer, name), seconds=RETURN)
                report("ok", f"{name} answers the probe with {answer(name)}")
        finally:
            nft("flush chain ip router line")
        check("all phones are right when NOTIFYs pass again", lambda: not self.wrong(), self.wrong, 45)

    def start_phones(self) -> None:
        self.baresip = Baresip("102", VEDETTE, self.transport, [BUDDY], register_seconds=REGISTRATION)
        self.phones: dict[str, Watcher] = {
            "pjsua2": Pjsua("101", VEDETTE, self.transport, BUDDY, REGISTRATION),
            "baresip": self.baresip,
            "linphonec": Linphone("103", VEDETTE, self.transport, [BUDDY], REGISTRATION),
        }

    def change_ports(self) -> None:
        """Makes the NAT forget its bindings, and take new ones from other ports."""
        self.first_port += 1000
        nft(f"insert rule ip router nat {self.transport} dport 5060 snat to {EDGE}:{self.first_port}-{self.first_port + 999}")
        run(*on("router"), "conntrack", "--flush")

    def change_buddy(self) -> None:
        self.is_online = not self.is_online
        document = sip.publication(f"sip:{BUDDY}@{DOMAIN}")[1]
        self.buddy.publish(BUDDY, "presence", document if self.is_online else document.replace(">open<", ">closed<"))

    def wrong(self) -> list[str]:
        return [name for name, phone in self.phones.items() if phone.sees_online(BUDDY) is not self.is_online]

    def expect_right(self, event: str, awaits_register: bool) -> None:
        """Checks that each phone is right soon after this moment, or with `awaits_register` soon after its next registration."""
        began = time.monotonic()
        earlier = {name: registrations(phone) for name, phone in self.phones.items()}
        open_at = {} if awaits_register else dict.fromkeys(self.phones, began)
        right_at: dict[str, float] = {}

        def observe() -> bool:
            time.sleep(0.15)  # Reading the logs more often would take the CPU from the servers.
            for name in self.phones.keys() - right_at.keys():
                if registrations(self.phones[name]) > earlier[name]:
                    open_at.setdefault(name, time.monotonic())
                if self.phones[name].sees_online(BUDDY) is self.is_online:
                    right_at[name] = time.monotonic()
            overdue = {name for name, at in open_at.items() if time.monotonic() - at > 5 * RECOVERY}
            return overdue | right_at.keys() == self.phones.keys()

        wait(observe, RETURN)
        failures = []
        for name in self.phones:
            times = {"has registered": open_at.get(name) if awaits_register else None, "is right": right_at.get(name)}
            seen = ", ".join(f"{what} after {at - began:.1f} s" for what, at in times.items() if at)
            if name not in right_at:
                failures.append(f"{name} is still wrong after {time.monotonic() - began:.0f} s" + (f", and {seen}" if seen else ""))
            elif right_at[name] > open_at.get(name, right_at[name]) + RECOVERY:
                failures.append(f"{name} {seen}")
            else:
                report("ok", f"{event}: {name} {seen}")
        if failures:
            raise Failed(f"{event}: {'; '.join(failures)}")

    def reset(self) -> None:
        """Restarts the phones if one is wrong. It would otherwise seem right after the next change."""
        if self.wrong():
            self.reboot()


def registrations(phone: Watcher) -> int:
    return len(re.findall(r"SIP/2.0 200 .*\n(?:.+\n)*?CSeq: \d+ REGISTER", phone.messages()))


def nft(commands: str) -> None:
    run(*on("router"), "nft", commands)


STEPS: dict[str, Callable[[Site], None]] = {
    "cut": Site.cut,
    "new-port": Site.new_port,
    "restart": Site.restart,
    "probe": Site.probe,
    "reboot": Site.reboot,
}


def steps_of(transport: str) -> tuple[str, ...]:
    """A dispatcher probes only flows on UDP."""
    return tuple(name for name in STEPS if name != "probe" or transport == "udp")
