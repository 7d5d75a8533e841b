#!/usr/bin/env python3
"""Makes the data of a release of level 2, for `tests/up/released/level_2.rs`: make_level_2.py BINARY OUTPUT.tar.gz

    data/           the folder of `vedette up --managers 1` after a crash
    vedette.backup  a backup of the same state
    early-record/   the record of changes before histories were deleted
    known.json      the addresses, and what the clients know: dialogs and entity-tags

Two offices have every kind of stored state. The names of their users end in 1 and 2: office 1 is in the snapshot, office 2 in the
log behind it. The binary runs on three days of January 2025, so the record has sealed days; this needs the program `faketime`.
What expires does so after the year 2100. ff99d2f.tar.gz was made with the release of commit ff99d2f.
"""

import asyncio
import base64
import json
import os
import shutil
import subprocess
import sys
import tarfile
import tempfile
import time
import urllib.error
import urllib.request
from datetime import datetime
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).parent / "../../../../scripts/edge"))
from make import DOMAIN, LONG, STARTS, Server, anonymous, dialog

import phone
from phone import Phone, Watch

# Dialogs, connectors and calendars store addresses, so the tests must listen on the same ones. Other programs rarely use this host.
HOST = "127.86.69.2"
SIP, HTTP, WEB = (f"{HOST}:{port}" for port in (9460, 9461, 9462))
UP = f"""secret = "{"5ec2e7" * 6}"
dispatcher = "{HOST}:9463"
auth = "{HOST}:9464"
managers = [{{ sip = "{HOST}:9465", grpc = "{HOST}:9466" }}]
"""
FIRST_PHONE_PORT = 9470
USERS = ("alice", "bob", "carol", "dave", "eve", "frank", "grace", "lamp", "team-watcher", "own-watcher", "body-watcher")
WEBHOOK_SECRET = "whsec_" + base64.b64encode(b"the key of the helpdesk's webhook").decode()
TENANT_TOKEN = "the-token-of-lab.test"
LIST_HEADERS = ["Supported: eventlist", "Accept: multipart/related", "Accept: application/rlmi+xml"]
NAMESPACE = "urn:ietf:params:xml:ns"
# Log entries between two snapshots.
OFTEN, NEVER = 8, 10_000

Json = dict[str, Any]


class Release:
    """Starts the binary on one data folder, and sends requests to its API."""

    MORE_SETTINGS = ""

    def __init__(self, binary: str, folder: Path) -> None:
        self.binary, self.folder = binary, folder
        self.faketime = subprocess.check_output(["faketime", "-f", "+0", "printenv", "LD_PRELOAD"], text=True).strip()
        (folder / "data").mkdir()
        (folder / "data/up.toml").write_text(UP)
        names = [f"{user}{office}" for office in (1, 2) for user in USERS]
        further = {f"dave{office}": [f"sip:10{office}@{DOMAIN}"] for office in (1, 2)}
        accounts = (
            f'[[account]]\nuri = "sip:{name}@{DOMAIN}"\npassword = "{name}pw"\naddresses = {json.dumps(further.get(name, []))}\n'
            for name in names
        )
        (folder / "accounts.toml").write_text("".join(accounts))

    def start(self, date: str, snapshot_every: int) -> None:
        offset = round(datetime.fromisoformat(f"{date}+00:00").timestamp() - time.time())
        # The program `faketime` would not pass SIGINT on to the binary.
        os.environ.update(LD_PRELOAD=self.faketime, FAKETIME=f"{offset:+}", FAKETIME_DONT_FAKE_MONOTONIC="1")
        settings = f"""
            domains = ["{DOMAIN}", "lab.test"]
            auth.accounts = "{self.folder}/accounts.toml"
            http.tokens = [{{ token = "{TENANT_TOKEN}", domain = "lab.test" }}]
            manager.connector_networks = ["{HOST}/32"]
            log.level = "error"
            history.keep_days = 36500
            messages.keep_days = 36500
            limits.snapshot_every = {snapshot_every}
            expires.subscribe.max = {LONG}
            expires.publish.max = {LONG}
            expires.register.max = {LONG}
        """
        self.server = Server(self.binary, self.folder, SIP, HTTP, settings + self.MORE_SETTINGS)

    def send(self, method: str, path: str, body: str = "", content_type: str = "application/json", token: str = "") -> tuple[bytes, str]:
        """Returns the body and the entity-tag of the response."""
        headers = {"Authorization": f"Bearer {token or self.server.token}", "Content-Type": content_type}
        try:
            with urllib.request.urlopen(urllib.request.Request(f"http://{HTTP}{path}", body.encode(), headers, method=method)) as response:
                return response.read(), response.headers.get("ETag", "")
        except urllib.error.HTTPError as error:
            sys.exit(f"{method} {path}: {error.code} {error.read().decode()}")

    def put(self, path: str, body: Json, token: str = "") -> None:
        self.send("PUT", path, json.dumps(body), token=token)

    def groups(self) -> list[Json]:
        return list(self.server.ask("GET", "/v1/status")["managers"][0]["status"]["groups"])

    def prepare(self) -> None:
        """Changes the cluster before the offices are written."""

    def take_snapshot(self) -> None:
        """Writes to the log until a snapshot has all earlier entries."""
        applied, deadline = self.groups()[1]["applied"], time.monotonic() + 30
        while self.groups()[1]["snapshot"] < applied:
            if time.monotonic() > deadline:
                sys.exit("the binary took no snapshot")
            self.server.source("filler", "portal", {"status": "away", "note": str(time.monotonic())})


class Office:
    """Users with every kind of stored state."""

    def __init__(self, release: Release, number: int) -> None:
        self.release, self.number = release, number
        self.phones = {user: Phone(self.name(user), DOMAIN, f"{self.name(user)}pw") for user in USERS}
        self.known: Json = {"phones": {}, "dialogs": {}, "tags": {}}

    def name(self, user: str) -> str:
        return f"{user}{self.number}"

    def address(self, user: str) -> str:
        return f"{self.name(user)}@{DOMAIN}"

    def write_early_history(self) -> None:
        for user, note in (("heidi", "At the doctor"), ("ivan", "First day")):
            self.release.server.source(self.name(user), "portal", {"status": "away", "note": note})
            self.release.server.source(self.name(user), "portal", None)

    async def write(self) -> None:
        await self.connect_phones()
        self.write_rules()
        self.write_lists()
        self.write_calendars()
        self.write_connectors()
        await self.write_states()
        await self.write_feature_keys()
        await self.write_messages()
        await self.write_subscriptions()
        # From level 3 on a snapshot follows a deletion after 2 s, so the crash must come first.
        self.write_history()

    async def connect_phones(self) -> None:
        server = (HOST, int(SIP.split(":")[1]))
        for port, (user, one) in enumerate(self.phones.items(), FIRST_PHONE_PORT + (self.number - 1) * len(USERS)):
            wire = phone.Datagrams(one.take, server)
            _, one.wire = await asyncio.get_running_loop().create_datagram_endpoint(lambda wire=wire: wire, local_addr=(HOST, port))
            self.known["phones"][user] = one.wire.me

    def write_history(self) -> None:
        self.release.send("DELETE", f"/v1/history/{self.address('heidi')}")
        for user, note in (("heidi", "Back at work"), ("ivan", "Later day")):
            self.release.server.source(self.name(user), "portal", {"status": "away", "note": note})

    def write_rules(self) -> None:
        put, alice = self.release.put, self.address("alice")
        put(f"/v1/rules/{alice}/no-eve", {"watchers": [self.address("eve")], "handling": "block"})
        put(f"/v1/rules/{alice}/little", {"watchers": [self.address("frank")], "handling": "allow", "shows": ["availability"]})
        put(f"/v1/rules/@{DOMAIN}/{self.name('office')}", {"watchers": [self.address("grace")], "handling": "block"})
        self.put_xcap(
            "pres-rules",
            "carol",
            "auth-policy",
            f"""
            <ruleset xmlns="{NAMESPACE}:common-policy" xmlns:pr="{NAMESPACE}:pres-rules"><rule id="ask">
              <conditions><identity><one id="sip:{self.address("eve")}"/></identity></conditions>
              <actions><pr:sub-handling>confirm</pr:sub-handling></actions>
            </rule></ruleset>""",
        )
        forward = {"default": {"busy": "201", "no_answer": {"to": f"sip:voicemail@{DOMAIN}", "after": 25}}}
        put(f"/v1/call-rules/{alice}", {"time_zone": "Europe/Vienna", "ring_through": "_3XX", "forward": forward})

    def write_lists(self) -> None:
        self.release.put(f"/v1/lists/{self.address('team')}", {"entries": [self.address("alice"), self.address("carol")]})
        self.put_xcap("resource-lists", "own-watcher", "resource-lists", self.resource_list())
        lists = f"http://xcap.{DOMAIN}/xcap-root/resource-lists/users/sip:{self.address('own-watcher')}/index"
        self.put_xcap(
            "rls-services",
            "own-watcher",
            "rls-services",
            f"""
            <rls-services xmlns="{NAMESPACE}:rls-services"><service uri="sip:{self.address("friends")}">
              <resource-list>{lists}/~~/resource-lists/list%5b@name=%22friends%22%5d</resource-list>
            </service></rls-services>""",
        )

    def write_calendars(self) -> None:
        # The meeting begins after the last run, so only the stored calendar can set the status.
        event = ["UID:1", "DTSTART:20250201T090000Z", "DTEND:21050201T090000Z", "SUMMARY:Budget"]
        file = "\r\n".join(["BEGIN:VCALENDAR", "BEGIN:VEVENT", *event, "END:VEVENT", "END:VCALENDAR", ""])
        self.release.send("PUT", f"/v1/calendars/{self.address('judy')}?do_not_disturb=true&shows_titles=true", file, "text/calendar")
        published = {"url": f"http://{WEB}/{self.name('ken')}.ics", "owner": ["ken@mail.test"], "time_zone": "Europe/Berlin"}
        self.release.put(f"/v1/calendars/{self.address('ken')}", {**published, "shows_titles": True})

    def write_connectors(self) -> None:
        def put(name: str, settings: Json, token: str = "") -> None:
            self.release.put(f"/v1/connectors/{self.name(name)}", settings, token)

        put("helpdesk", {"kind": "webhook", "url": f"http://{WEB}/{self.name('helpdesk')}", "secret": WEBHOOK_SECRET})
        doors = {"method": "PUT", "url": f"http://{WEB}/{self.name('doors')}/{{user}}", "headers": {"Authorization": "Bearer door-key"}}
        put("doors", {"kind": "http", "domains": [DOMAIN], **doors, "json": {"text": "{note}"}})
        # lab.test has no users, so these two send nothing.
        teams = {"tenant": "lab.test", "client_id": "teams-client", "secret": "teams-key", "user": "{user}@lab.test"}
        put("teams", {"kind": "graph", "domains": ["lab.test"], **teams, "url": f"http://{WEB}/graph", "login_url": f"http://{WEB}/login"})
        put("tenant", {"kind": "http", "url": "http://localhost:9462/"}, TENANT_TOKEN)

    async def write_states(self) -> None:
        alice, source = self.phones["alice"], self.release.server.source
        await alice.publish("At work")
        await alice.publish_call("confirmed")
        self.known["tags"]["publication"] = alice.tag
        await alice.request("REGISTER", f"sip:{DOMAIN}", dialog(alice.user, alice.user, "r"), [contact(alice)])
        source(alice.user, "büro", {"status": "away", "note": "Besprechung"})
        source(self.name("frank"), "voicemail", {"mailbox": {"new": 2, "old": 8}})
        self.put_xcap(
            "pidf-manipulation",
            "carol",
            "pidf",
            f"""
            <presence xmlns="{NAMESPACE}:pidf" entity="sip:{self.address("carol")}">
              <tuple id="always"><status><basic>open</basic></status><note>Write to me</note></tuple>
            </presence>""",
        )

    async def write_feature_keys(self) -> None:
        forward = "<forwardingType>forwardImmediate</forwardingType><activateForward>true</activateForward><forwardDN>202</forwardDN>"
        keys = (
            ("frank", "SetForwarding", forward, ">202<"),
            ("grace", "SetDoNotDisturb", "<doNotDisturbOn>true</doNotDisturbOn>", "<doNotDisturbOn>true"),
        )
        for user, key, elements, shown in keys:
            body = f'<{key} xmlns="http://www.ecma-international.org/standards/ecma-323/csta/ed3">{elements}</{key}>'
            content_type = "application/x-as-feature-event+xml"
            await self.subscribe(user, user, shown, "as-feature-event", [f"Content-Type: {content_type}"], body)

    async def write_messages(self) -> None:
        """The second message goes to a further address of dave, which stores that address too."""
        bob = self.phones["bob"]
        for to, text in ((self.name("dave"), "Call me back"), (f"10{self.number}", "It is urgent")):
            await bob.request("MESSAGE", f"sip:{to}@{DOMAIN}", dialog(bob.user, to, f"m-{to}"), ["Content-Type: text/plain"], text)

    async def write_subscriptions(self) -> None:
        await self.subscribe("bob", "alice", "At work")
        await self.subscribe("lamp", "alice", "confirmed", "dialog")
        await self.subscribe("eve", "carol", "")
        presence_list = [*LIST_HEADERS, "Accept: application/pidf+xml"]
        await self.subscribe("team-watcher", "team", "At work", headers=presence_list)
        await self.subscribe("own-watcher", "friends", "At work", headers=presence_list)
        in_body = [
            "Require: recipient-list-subscribe",
            "Content-Disposition: recipient-list",
            "Content-Type: application/resource-lists+xml",
        ]
        await self.subscribe("body-watcher", "rls", "At work", headers=presence_list + in_body, body=self.resource_list())

    async def subscribe(
        self, user: str, whom: str, text: str, event: str = "presence", headers: list[str] | None = None, body: str = ""
    ) -> None:
        """Subscribes, and waits for a NOTIFY with `text`."""
        watcher = self.phones[user]
        watch = Watch(watcher, f"sip:{self.address(whom)}", "", event, "")
        watch.dialog = made = dialog(watcher.user, self.name(whom), "s")
        watcher.watches[made.call_id] = watch
        lines = [f"Event: {event}", contact(watcher), *(headers or [])]
        made.established(await watcher.request("SUBSCRIBE", made.target, made, lines, body))
        await watch.until(lambda notify: text in notify.body, 10)
        routes = [route.removeprefix("Route: ") for route in made.routes]
        self.known["dialogs"][user] = {
            "call_id": made.call_id,
            "to": made.to_line.removeprefix("To: "),
            "target": made.target,
            "routes": routes,
        }

    def note_last_notifies(self) -> None:
        for user, known in self.known["dialogs"].items():
            known["notify_cseq"] = max(notify.cseq for notify in self.phones[user].watches[known["call_id"]].notifies)

    def put_xcap(self, usage: str, user: str, subtype: str, document: str) -> None:
        path = f"/xcap-root/{usage}/users/sip:{self.address(user)}/index"
        _, tag = self.release.send("PUT", path, document.strip(), f"application/{subtype}+xml")
        self.known.setdefault("xcap", []).append({"path": path, "document": document.strip(), "tag": tag})

    def resource_list(self) -> str:
        entries = "".join(f'<entry uri="sip:{self.address(user)}"/>' for user in ("alice", "carol"))
        return f'<resource-lists xmlns="{NAMESPACE}:resource-lists"><list name="friends">{entries}</list></resource-lists>'


def contact(one: Phone) -> str:
    return f"Contact: <sip:{one.user}@{one.wire.me}>"


async def write(release: Release, office_type: type[Office], output: Path) -> None:
    first, second = offices = office_type(release, 1), office_type(release, 2)
    for start in range(STARTS):
        release.start(f"2025-01-06T09:{start:02}", OFTEN)
        if start == STARTS - 1:
            first.write_early_history()
            second.write_early_history()
        release.server.stop()
    shutil.copytree(release.folder / "data/manager-1/record", output / "early-record")

    release.start("2025-01-07T09:00", OFTEN)
    release.prepare()
    await first.write()
    release.take_snapshot()
    release.server.stop()

    release.start("2025-01-08T09:00", NEVER)
    before = [group["applied"] for group in release.groups()]
    await second.write()
    groups = release.groups()
    release.server.crash()
    print(*(f"group {group['group']}: snapshot at {group['snapshot']} of {group['applied']}" for group in groups), sep="\n")
    if not all(0 < group["snapshot"] <= min(begin, group["applied"] - 1) for group, begin in zip(groups, before, strict=True)):
        sys.exit(f"a snapshot or a tail of a log is missing; office 2 begins at {before}")

    shutil.copytree(release.folder / "data", output / "data")
    for office in offices:
        office.note_last_notifies()
    known = {"sip": SIP, "web": WEB, "offices": [office.known for office in offices]}
    (output / "known.json").write_text(json.dumps(known, indent=1))

    # A backup takes a snapshot, so the data folder is copied first.
    release.start("2025-01-08T10:00", NEVER)
    (output / "vedette.backup").write_bytes(release.send("GET", "/v1/backup")[0])
    release.server.stop()


def main(usage: str, release_type: type[Release], office_type: type[Office]) -> None:
    if len(sys.argv) != 3:
        sys.exit(usage)
    if not shutil.which("faketime"):
        sys.exit("faketime is missing: apt-get install faketime")
    phone.EXPIRES = LONG
    with tempfile.TemporaryDirectory() as folder, tempfile.TemporaryDirectory() as output:
        release = release_type(os.path.abspath(sys.argv[1]), Path(folder))
        asyncio.run(write(release, office_type, Path(output)))
        with tarfile.open(sys.argv[2], "w:gz", format=tarfile.PAX_FORMAT) as archive:
            archive.add(output, ".", filter=anonymous)
    print(f"{sys.argv[2]}: {os.path.getsize(sys.argv[2])} bytes")


if __name__ == "__main__":
    main(__doc__, Release, Office)
