"""Upgrades a cluster whose groups are at different managers; upgrade.sh runs it.

    PYTHONPATH=scripts placed.py OLD_BINARY NEW_BINARY FOLDER

Managers and API servers of both releases run side by side, all go back, and all are upgraded. The leader of the catalogue is killed as
the level rises. At the end the newer release restores a backup of the older one.

Phones publish all the time, and must get no error. After each step lists, the API, a connector and a PBX must show new states, and
every acknowledged rule of a domain must be stored and apply.
"""

import asyncio
import base64
import contextlib
import itertools
import os
import shutil
import signal
import subprocess
import sys
from collections.abc import AsyncIterator
from pathlib import Path

from installation import API_SERVERS, MANAGERS, STANDBY, Installation
from kit.checks import Failure, eventually, expect
from neighbours import ListPhone, Notes, Pbx, Webhook

DOMAIN = "vedette.test"
PBX_DOMAIN = "pbx.test"
DOMAINS = [DOMAIN, PBX_DOMAIN, *(f"tenant-{number}.test" for number in range(22))]
API_USERS = [f"program{number}" for number in range(10)]
# The counters of a manager that must stay 0.
FAULTS = [
    "vedette_manager_replicas_diverged_total",
    *(f'vedette_manager_router_dropped_total{{reason="{reason}"' for reason in ("unknown", "invalid", "too_large", "unsendable")),
]
# In seconds, for the splits and moves of a new cluster.
PLACEMENT_TIMEOUT = 300


class Rehearsal:
    def __init__(self, cluster: Installation, old: str, new: str) -> None:
        self.cluster = cluster
        self.old = old
        self.new = new
        # The number in the notes of the present step.
        self.step = 0
        self.phones = [ListPhone(f"phone{number}", DOMAIN) for number in range(8)]
        self.users = [phone.user for phone in self.phones] + API_USERS
        # A rule of the domain hides everybody from this watcher.
        self.eve = ListPhone("eve", DOMAIN)
        self.pbx = Pbx()
        self.webhook = Webhook()
        # By domain, the watchers of the acknowledged rules.
        self.blocked: dict[str, list[str]] = {domain: [] for domain in DOMAINS}

    async def run(self) -> None:
        await self.set_up()
        async with self.publishing():
            await self.check("the older release runs")
        backup = await self.cluster.request("http-1", "GET", "/v1/backup")
        blocked_in_backup = {domain: list(watchers) for domain, watchers in self.blocked.items()}
        tags_in_backup = {phone: phone.tag for phone in self.phones}

        async with self.publishing():
            await self.replace(self.new, "manager-1", "manager-2", "http-2")
            await self.check("two managers and an API server run the newer release")
            await self.replace(self.new, "manager-3", "manager-4", STANDBY)
            await self.check("one manager runs the older release")
            await self.replace(self.new, "manager-5")
            await self.check("all managers run the newer release")
            await self.replace(self.old, STANDBY, *MANAGERS)
            await self.check("all managers have gone back")
            await self.replace(self.new, *MANAGERS, STANDBY)
            await self.finish_upgrade()
            await self.check("the upgrade is finished, with a dispatcher and an API server of the older release")

        await self.restore(backup)
        self.blocked = blocked_in_backup
        for phone, tag in tags_in_backup.items():
            phone.tag = tag
        async with self.publishing():
            await self.check("a backup of the older release is restored")

    async def set_up(self) -> None:
        await self.cluster.start(self.old, *self.cluster.processes)
        await eventually(self.cluster.settled, timeout=PLACEMENT_TIMEOUT, pause=1)
        for domain in DOMAINS:
            await self.block("http-1", domain, self.eve.user)
        secret = "whsec_" + base64.b64encode(os.urandom(32)).decode()
        await self.put("http-2", "/v1/connectors/helpdesk", {"kind": "webhook", "url": await self.webhook.listen(), "secret": secret})
        pbx = {"server": await self.pbx.listen(), "user": "199", "password": os.urandom(8).hex(), "always": ["701"]}
        await self.put("http-1", f"/v1/pbxs/{PBX_DOMAIN}", pbx)
        # A subscription is in the group of its list, so each phone has a list of its own, which contains the common list.
        await self.put("http-1", f"/v1/lists/all@{DOMAIN}", {"entries": [f"{user}@{DOMAIN}" for user in self.users]})
        for phone in [*self.phones, self.eve]:
            address = f"keys-{phone.user}@{DOMAIN}"
            await self.put("http-2", f"/v1/lists/{address}", {"entries": [f"all@{DOMAIN}"]})
            await phone.connect("udp", self.cluster.sip)
            # A manager that has not applied the list yet serves its address as a user, until the refresh.
            await eventually(phone.subscribe_to_list, address)

    @contextlib.asynccontextmanager
    async def publishing(self) -> AsyncIterator[None]:
        async def publish(phone: ListPhone) -> None:
            while not ended.is_set():
                await phone.publish(f"note-{phone.user}-{self.step}")
                await asyncio.sleep(1)

        ended = asyncio.Event()
        async with asyncio.TaskGroup() as tasks:
            for phone in self.phones:
                tasks.create_task(publish(phone))
            yield
            ended.set()

    async def replace(self, binary: str, *names: str) -> None:
        for name in names:
            await self.check_counters(name)
            await self.cluster.stop(name)
            await self.cluster.start(binary, name)
            await eventually(self.cluster.settled)

    async def finish_upgrade(self) -> None:
        level = (await self.cluster.get("http-2", "/v1/upgrade")).get("next")
        if not level:
            say("both releases have the same level, so there is nothing to finish")
            return
        leader = await eventually(self.leader_of_catalogue)

        async def kill_leader() -> None:
            await eventually(self.has_level, leader, level, pause=0.005)
            self.cluster.kill(leader)
            say(f"{leader} led the catalogue, and was killed as the level rose to {level}")

        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(kill_leader())
            await eventually(self.cluster.request, "http-2", "POST", "/v1/upgrade/finish")
            for domain, api in zip(DOMAINS, itertools.cycle(API_SERVERS)):
                await self.block(api, domain, "during-the-rise")
        for survivor in set(MANAGERS) - {leader}:
            await eventually(self.has_level, survivor, level)
        await self.cluster.start(self.new, leader)
        await eventually(self.cluster.settled)

    async def restore(self, backup: bytes) -> None:
        self.cluster.kill(*self.cluster.processes)
        for name in [*MANAGERS, STANDBY]:
            shutil.rmtree(self.cluster.folder / name)
        first, *others = self.cluster.processes
        command = [self.new, "restore", "-", "--data", str(self.cluster.folder / first), "--name", first]
        restored = subprocess.run(command, input=backup, capture_output=True)
        expect(restored.returncode == 0, f"the restore failed: {restored.stderr.decode()}")
        await self.cluster.start(self.new, first)
        await self.cluster.start(self.new, *others)
        await eventually(self.cluster.settled, timeout=PLACEMENT_TIMEOUT, pause=1)

    async def check(self, step: str) -> None:
        self.step += 1
        for user, api in zip(API_USERS, itertools.cycle(API_SERVERS)):
            await self.put(api, f"/v1/presence/{user}@{DOMAIN}/sources/desk", {"status": "away", "note": f"note-{user}-{self.step}"})
        for phone in self.phones:
            await eventually(self.has_new_notes, f"the list of {phone.user}", phone.notes)
        await eventually(self.has_new_notes, "the connector", self.webhook.notes)
        for is_in_call in (True, False):
            self.pbx.is_in_call = is_in_call
            await eventually(self.shows_call)
        for api in API_SERVERS:
            await eventually(self.reads_new_notes, api)
            await self.check_documents(api)
        expect(self.eve.last_notify >= 0, "the blocked watcher got no NOTIFY")
        expect(not self.eve.notes.latest, f"the blocked watcher got the notes {self.eve.notes.latest}")
        for name in [*MANAGERS, STANDBY]:
            await self.check_counters(name)
        say(f"{step}: nothing was lost")

    async def has_new_notes(self, receiver: str, notes: Notes) -> None:
        outdated = [user for user in self.users if notes.latest.get(user) != self.step]
        expect(not outdated, f"{receiver} lacks the state of {outdated} from step {self.step}")

    async def reads_new_notes(self, api: str) -> None:
        notes = Notes()
        for user in self.users:
            notes.read(str(await self.cluster.get(api, f"/v1/presence/{user}@{DOMAIN}")))
        await self.has_new_notes(api, notes)

    async def shows_call(self) -> None:
        self.pbx.notify()
        status = (await self.cluster.get("http-1", f"/v1/presence/701@{PBX_DOMAIN}"))["status"]
        expect((status == "on-the-phone") == self.pbx.is_in_call, f"the extension of the PBX is still {status}")

    async def check_documents(self, api: str) -> None:
        for path in ("/v1/connectors/helpdesk", f"/v1/pbxs/{PBX_DOMAIN}"):
            await eventually(self.is_at_all_managers, api, path)
        for domain, watchers in self.blocked.items():
            rules = (await eventually(self.cluster.get, api, f"/v1/rules/@{domain}"))["rules"]
            stored = sorted(rule["id"] for rule in rules)
            expect(stored == sorted(watchers), f"{api} has the rules {stored} of {domain} instead of {sorted(watchers)}")
        watcher = f"{api}-step-{self.step}"
        await self.block(api, DOMAIN, watcher)
        for user in API_USERS:
            await eventually(self.is_hidden, api, user, watcher)

    async def is_at_all_managers(self, api: str, path: str) -> None:
        for _ in MANAGERS:
            await self.cluster.get(api, path)

    async def is_hidden(self, api: str, user: str, watcher: str) -> None:
        explanation = await self.cluster.get(api, f"/v1/explain?watcher={watcher}@{DOMAIN}&presentity={user}@{DOMAIN}")
        expect(explanation["handling"] == "polite-block", f"the rule about {watcher} does not apply to {user}")

    async def check_counters(self, process: str) -> None:
        for name in FAULTS:
            expect(not any(await self.cluster.metric(process, name)), f"{name} has risen at {process}")

    async def leader_of_catalogue(self) -> str:
        for name, node in (await self.cluster.settled()).items():
            # The slot of the catalogue has a group of its own.
            if any(group["role"] == "leader" and group.get("slots") == 1 for group in node["groups"]):
                return name
        raise Failure("the catalogue has no leader")

    async def has_level(self, manager: str, level: int) -> None:
        expect(await self.cluster.metric(manager, "vedette_cluster_level") == [level], f"{manager} is not at level {level}")

    async def block(self, api: str, domain: str, watcher: str) -> None:
        await self.put(api, f"/v1/rules/@{domain}/{watcher}", {"watchers": [f"{watcher}@{domain}"], "handling": "polite-block"})
        self.blocked[domain].append(watcher)

    async def put(self, api: str, path: str, body: object) -> None:
        await eventually(self.cluster.request, api, "PUT", path, body)


def say(text: str) -> None:
    print(f"placed.py: {text}", flush=True)


def main() -> None:
    if len(sys.argv) != 4:
        sys.exit(__doc__)
    old, new, folder = sys.argv[1:]
    cluster = Installation(Path(folder).resolve(), DOMAINS)
    cluster.folder.mkdir(mode=0o700)
    # Ends the processes also after these signals.
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.default_int_handler)
    try:
        asyncio.run(Rehearsal(cluster, old, new).run())
    finally:
        cluster.kill(*cluster.running)


if __name__ == "__main__":
    main()
