"""The scenarios of docs/do-not-disturb.md, docs/queues.md and the forward of docs/calls.md, with a real Asterisk."""

import re
import tomllib
import urllib.parse
import urllib.request
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

from asterisk import Asterisk
from cluster import TOKEN, Cluster
from keys import DeskPhone
from lab import DOMAIN, PBX, VEDETTE, check, check_stays, require, snippet
from links import expect_status, start_phones

# What FreePBX's feature codes do. The lab dials them as `78`, `79`, `72` or `73` and the extension, without a phone.
FEATURE_CODES = """
[codes]
exten => _78XXX,1,Set(DB(DND/${EXTEN:2})=YES)
 same => n,Set(DEVICE_STATE(Custom:DND${EXTEN:2})=BUSY)
 same => n,Set(DEVICE_STATE(Custom:DEVDND${EXTEN:2})=BUSY)
exten => _79XXX,1,Set(deleted=${DB_DELETE(DND/${EXTEN:2})})
 same => n,Set(DEVICE_STATE(Custom:DND${EXTEN:2})=UNAVAILABLE)
 same => n,Set(DEVICE_STATE(Custom:DEVDND${EXTEN:2})=UNAVAILABLE)
exten => _72XXX,1,Set(DB(CF/${EXTEN:2})=01715550123)
 same => n,Set(DEVICE_STATE(Custom:CF${EXTEN:2})=BUSY)
exten => _73XXX,1,Set(deleted=${DB_DELETE(CF/${EXTEN:2})})
 same => n,Set(DEVICE_STATE(Custom:CF${EXTEN:2})=NOT_INUSE)
"""
QUEUES = "[general]\npersistentmembers = yes\n[400]\n"


def one_do_not_disturb() -> None:
    pbx, cluster = start("dnd-rights", "dnd-entry")
    start_phones(cluster, "103")
    key = DeskPhone("103", PBX).watch("*76103")

    def expect(claim: str, is_on: bool) -> None:
        check(f"{claim}: the PBX's database", lambda: ("YES" in pbx.cli("database get DND 103")) == is_on)
        check(f"{claim}: FreePBX's key", key.is_lit if is_on else key.is_dark, key)
        expect_status(cluster, f"{claim}: the status", "103", "donotdisturb" if is_on else "available")
        check_stays(f"{claim}: no side sets it back", lambda: (cluster.status_of("103") == "donotdisturb") == is_on)

    sides: dict[str, Callable[[bool], object]] = {
        "the page": lambda is_on: choose_on_page(cluster, "103", "donotdisturb" if is_on else "available"),
        "the API": lambda is_on: cluster.choose("103", "dnd" if is_on else "available"),
        "the PBX": lambda is_on: dial(pbx, "78103" if is_on else "79103"),
    }
    for setter, set_at in sides.items():
        for ender, end_at in sides.items():
            set_at(True)
            expect(f"set at {setter}", True)
            end_at(False)
            expect(f"set at {setter}, ended at {ender}", False)

    cluster.api("PUT", f"/v1/presence/103@{DOMAIN}/sources/portal", {"status": "away", "expires": 600})
    dial(pbx, "78103")
    expect("set at the PBX", True)
    page = logged_in(cluster).open(cluster.url + f"/operator/person?of=103@{DOMAIN}").read().decode()
    check("the page's Save chooses no status", lambda: 'name="status" value=""' in page, seconds=1)
    check("the page promises no end", lambda: "This status ends" not in page, seconds=1)
    check("the page says who refuses the calls", lambda: "refused by the phone system" in page, seconds=1)

    for statuses in (["dnd", "available"] * 4 + ["dnd"], ["available", "dnd"], ["available", "dnd", "available"]):
        for status in statuses:
            cluster.choose("103", status)
        expect(f"the last of {len(statuses)} quick changes counts", statuses[-1] == "dnd")

    cluster.api("PUT", f"/v1/presence/103@{DOMAIN}/sources/portal", {"status": "dnd", "expires": 15})
    expect("set for 15 s", True)
    cluster.processes[str(cluster.leader())].kill()
    check("it expires at the PBX too, after kill -9 of the leader", lambda: "YES" not in pbx.cli("database get DND 103"), seconds=60)
    expect("expired", False)


def forward() -> None:
    pbx, cluster = start()
    start_phones(cluster, "102")

    def next_call() -> str:
        return cluster.ctl("calls", f"102@{DOMAIN}")

    def is_named() -> bool:
        return "is forwarded to 01715550123 by the PBX" in next_call()

    def page(path: str) -> str:
        return logged_in(cluster).open(cluster.url + path).read().decode()

    dial(pbx, "72102")
    check("`ctl calls` names the forward", is_named, next_call)
    check("so does the page", lambda: "forwards all calls to 01715550123" in page(f"/operator/person?of=102@{DOMAIN}"))
    check("the tile has the mark", lambda: '<span class="forwarded">' in page(f"/wall?of=102@{DOMAIN}"))
    check("the presence lacks the target", lambda: "0171555" not in cluster.request("GET", f"/v1/presence/102@{DOMAIN}")[1])
    check("the rules lack it too", lambda: "no rules" in next_call(), next_call)
    cluster.api("PUT", f"/v1/call-rules/102@{DOMAIN}", {"forward": {"default": {"busy": "103"}}})
    check("it outlasts a write of the rules", is_named, next_call)
    cluster.processes[str(cluster.leader())].kill()
    require("another manager leads", cluster.leader, seconds=30)
    check("and kill -9 of the leader", is_named, next_call)
    dial(pbx, "73102")
    check("after its end the phone rings", lambda: " rings" in next_call(), next_call, 60)


def agents() -> None:
    pbx, cluster = start("queue-rights", "queue-entry", snippet("queue-lamp"))
    start_phones(cluster, "101", "102")
    lamp = DeskPhone("100", VEDETTE).watch("101")

    def agent(user: str) -> dict[str, Any]:
        return dict(cluster.api("GET", f"/v1/presence/{user}@{DOMAIN}").get("agent", {}))

    def expect(claim: str, user: str, reason: str | None, seconds: float = 20) -> None:
        wanted = (["400"], reason is not None, reason or "", True)

        def seen() -> tuple[object, ...]:
            found = agent(user)
            return found.get("queues"), found.get("paused"), found.get("reason", ""), "since" in found

        check(claim, lambda: seen() == wanted, seen, seconds)

    for user in ("101", "102"):
        pbx.cli(f"queue add member {member(user)} to 400 penalty 0 as {user} state_interface hint:{user}@ext-local")
        expect(f"{user} logs in", user, None)
    pbx.cli(f"queue pause member {member('101')} queue 400 reason Lunch")
    expect("101 pauses for lunch", "101", "Lunch")
    check("the pause lights the key", lamp.is_lit, lamp)
    for user in ("101", "102"):
        cluster.choose(user, "dnd")
    own = "Do not disturb (Vedette)"
    expect("do not disturb pauses 102", "102", own)
    # Meanwhile Asterisk stores its members, which it does once a second.
    check_stays("and leaves the pause of 101", lambda: agent("101").get("reason") == "Lunch")

    pbx.process.kill()
    check("without the PBX no agent is shown", lambda: not agent("101"), seconds=60)
    pbx.process.start()
    pbx.await_start()
    expect("101 is back after the restart of the PBX", "101", "Lunch", 90)
    cluster.processes[str(cluster.leader())].kill()
    require("another manager leads", cluster.leader, seconds=30)
    expect("102 is still paused after kill -9 of the leader", "102", own)

    for user in ("101", "102"):
        cluster.choose(user, "available")
    expect("the end of do not disturb ends the pause of 102", "102", None, 60)
    check_stays("the pause for lunch stays", lambda: agent("101").get("reason") == "Lunch")
    pbx.cli(f"queue remove member {member('101')} from 400")
    check("101 logs out", lambda: not agent("101"), partial(agent, "101"))
    check("and the key is dark", lamp.is_dark, lamp)


def start(rights: str = "", entry: str = "", *recipes: str) -> tuple[Asterisk, Cluster]:
    """`rights` and `entry` name the blocks of the manual with the lines of manager.conf, and with the addition to `ami`."""
    manager_conf = snippet("asterisk-ami")
    if rights:
        manager_conf = re.sub(r"(?m)^read = .*\nwrite = .*\n", snippet(rights), manager_conf)
    pbx = Asterisk("beside", is_freepbx=True, manager_conf=manager_conf, dialplan=FEATURE_CODES)
    Path("asterisk/queues.conf").write_text(QUEUES)
    with Path("asterisk/modules.conf").open("a") as modules:
        modules.writelines(f"load = {name}.so\n" for name in ("func_db", "app_queue", "res_clioriginate"))
    pbx.process.kill()
    pbx.process.start()
    pbx.await_start()

    cluster = Cluster(*recipes)
    settings = tomllib.loads(snippet("ami"))["manager"]["pbxs"]
    if entry:
        settings["ami"] |= tomllib.loads(snippet(entry))["manager"]["pbxs"]["ami"]
    cluster.api("PUT", f"/v1/pbxs/{DOMAIN}", settings)
    return pbx, cluster


def choose_on_page(cluster: Cluster, user: str, status: str) -> None:
    who = f"{user}@{DOMAIN}"
    send_form(logged_in(cluster), cluster.url + f"/me?who={who}", cluster.url + "/me/status", who=who, status=status)


def logged_in(cluster: Cluster) -> urllib.request.OpenerDirector:
    browser = urllib.request.build_opener(urllib.request.HTTPCookieProcessor())
    send_form(browser, cluster.url + "/login", cluster.url + "/login", token=TOKEN)
    return browser


def send_form(browser: urllib.request.OpenerDirector, page: str, action: str, **fields: str) -> None:
    html = browser.open(page).read().decode()
    fields["form"] = re.findall(r'name="form" value="([^"]*)"', html)[0]
    browser.open(action, urllib.parse.urlencode(fields).encode()).close()


def dial(pbx: Asterisk, code: str) -> None:
    pbx.cli(f"channel originate Local/{code}@codes application NoOp")


def member(user: str) -> str:
    return f"Local/{user}@from-queue/n"
