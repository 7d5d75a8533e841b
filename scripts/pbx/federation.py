"""acme.example and globex.example watch each other, with the settings of docs/federation.md. Each has a CA of its own."""

import re
import textwrap
from functools import partial

import sip
from cluster import Cluster
from kamailio import Kamailio
from keys import DeskPhone
from lab import DOMAIN, PBX, ROOT, VEDETTE, check, run

GLOBEX = "globex.example"
CALL = (
    '<?xml version="1.0"?><dialog-info xmlns="urn:ietf:params:xml:ns:dialog-info" version="0" state="full" entity="sip:{}">'
    '<dialog id="call"><state>confirmed</state></dialog></dialog-info>'
)


def two_clusters() -> None:
    issue_certificates()
    acme = Cluster(settings("acme", "globex", VEDETTE), addresses=[VEDETTE])
    globex = Cluster(settings("globex", "acme", PBX), domain=GLOBEX, host="pbx", addresses=[PBX])
    watch(DOMAIN, GLOBEX)
    watch(GLOBEX, DOMAIN)
    expect_block(acme)

    key = DeskPhone("100", VEDETTE).watch(f"103@{GLOBEX}", "presence")
    globex.choose("103", "away", "Before")
    check("a status from the peer's API arrives", lambda: key.has("Before"), key)
    for cluster, role in ((acme, str(acme.leader())), (globex, "dispatcher-1")):
        cluster.processes[role].kill()
        cluster.restart(role)
        globex.choose("103", "away", f"After {role}")
        check(f"changes arrive after kill -9 of {role} of {cluster.domain}", partial(key.has, f"After {role}"), key, 60)


def with_kamailio() -> None:
    issue_certificates()
    Kamailio("kamailio-peer.cfg")
    acme = Cluster(settings("acme", "globex", VEDETTE), addresses=[VEDETTE])
    watch(DOMAIN, GLOBEX)
    watch(GLOBEX, DOMAIN)
    expect_block(acme)


def watch(own: str, other: str) -> None:
    """100 of one domain watches 101 of the other."""
    servers = {DOMAIN: VEDETTE, GLOBEX: PBX}
    watcher, watched, address = DeskPhone("100", servers[own], own), DeskPhone("101", servers[other], other), f"101@{other}"
    watched.publish("101", "presence", sip.publication(f"sip:{address}", "First")[1])
    key, lamp = watcher.watch(address, "presence"), watcher.watch(address)
    check(f"100@{own} sees the presence of {address}", lambda: key.has("First"), key, 30)
    watched.publish("101", "presence", sip.publication(f"sip:{address}", "Second")[1])
    check(f"100@{own} sees its change", lambda: key.has("Second"), key)
    watched.publish("101", "dialog", CALL.format(address))
    check(f"a call of {address} lights the lamp of 100@{own}", lamp.is_lit, lamp)


def expect_block(acme: Cluster) -> None:
    key = DeskPhone("102", PBX, GLOBEX).watch(f"101@{DOMAIN}", "presence")
    check("the watcher is listed with its own address", lambda: f"102@{GLOBEX}" in acme.ctl("watchers", f"101@{DOMAIN}"))
    acme.ctl("policy", f"101@{DOMAIN}", "block", f"102@{GLOBEX}")
    check("a rule that blocks it ends its subscription", lambda: "rejected" in key.state, key)


def settings(own: str, peer: str, address: str) -> str:
    """Returns the first snippet of the page, with the names and files of one side."""
    text = textwrap.dedent(re.findall(r"^    \[dispatcher\]\n(?:(?:    .*)?\n)+", (ROOT / "docs/federation.md").read_text(), re.M)[0])
    return text.replace("globex", peer).replace("/etc/vedette/sip", own).replace("/etc/vedette/", "").replace("192.0.2.1:", f"{address}:")


def issue_certificates() -> None:
    for name in ("acme", "globex"):
        host, new = f"presence.{name}.example", "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2"
        run(*f"{new} -subj /CN={name} -keyout {name}-ca.key -out {name}-ca.crt".split())
        signed = f"-CA {name}-ca.crt -CAkey {name}-ca.key -addext basicConstraints=CA:FALSE -addext subjectAltName=DNS:{host}"
        run(*f"{new} -subj /CN={host} -keyout {name}.key -out {name}.crt {signed}".split())
