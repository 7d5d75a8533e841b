#!/usr/bin/env python3
"""Makes a data folder as a released binary writes it, for `tests/up/released.rs`: make.py BINARY OUTPUT.tar.gz

The folder is that of `vedette up --managers 1`. It holds a publication, a subscription, a registration, sources of the API
(one of a presentity with a raw non-ASCII name, one without expiry), their history, snapshots of both groups and a tail of
their logs, as a crash left them. Everything else expires in some 88 years: log time steps forward to the wall clock when the data is opened.
`phones.toml` beside the data says what the phones know. f011ab3.tar.gz was made with the release of commit f011ab3.
"""

import asyncio
import atexit
import json
import os
import re
import signal
import socket
import subprocess
import sys
import tarfile
import tempfile
import urllib.parse
import urllib.request

sys.path.insert(0, os.path.join(os.path.dirname(__file__), "../../../../scripts/edge"))
import phone
from phone import Phone

DOMAIN = "vedette.test"
LONG = 2_800_000_000
SETTINGS = f"""
history.keep_days = 36500
limits.snapshot_every = 8
[expires]
subscribe = {{ min = 30, default = 3600, max = {LONG} }}
publish = {{ min = 30, default = 3600, max = {LONG} }}
register = {{ min = 30, default = 3600, max = {LONG} }}
"""
# Of the binary. Each writes to the log of the system group: enough for a snapshot of it. The phones act during the last.
STARTS = 7


class Server:
    def __init__(self, binary, folder, sip, http, text=SETTINGS):
        self.http = http
        settings = os.path.join(folder, "settings.toml")
        with open(settings, "w") as file:
            file.write(text)
        flags = ["--managers", "1", "--sip", sip, "--http", http, "--config", settings]
        command = [binary, "up", "--data", os.path.join(folder, "data"), *flags]
        environment = {**os.environ, "XDG_RUNTIME_DIR": folder}
        self.process = subprocess.Popen(command, stdout=subprocess.PIPE, text=True, env=environment)
        atexit.register(self.process.kill)
        for line in self.process.stdout:
            if found := re.match(r" *Token +(\S+)", line):
                self.token = found.group(1)
            if "Ctrl-C" in line:
                return
        sys.exit(f"{binary} did not start")

    def ask(self, method, path, body=None):
        request = urllib.request.Request(f"http://{self.http}{path}", method=method)
        request.add_header("Authorization", f"Bearer {self.token}")
        data = None if body is None else json.dumps(body).encode()
        return json.load(urllib.request.urlopen(request, data))

    def source(self, user, name, body):
        path = "/v1/presence/{}/sources/{}".format(*map(urllib.parse.quote, (f"{user}@{DOMAIN}", name)))
        self.ask("DELETE" if body is None else "PUT", path, body)

    def stop(self):
        self.process.send_signal(signal.SIGINT)
        if self.process.wait() != 0:
            sys.exit("the binary did not stop in an orderly way")

    def crash(self):
        self.process.kill()
        self.process.wait()


def dialog(user, whom, name):
    """With the tags and Call-IDs that the phones of the tests use."""
    made = phone.Dialog(f"sip:{user}@{DOMAIN}", f"sip:{whom}@{DOMAIN}")
    made.call_id, made.from_line = f"{name}-{user}", f"From: <sip:{user}@{DOMAIN}>;tag=t{user}"
    return made


async def act(server, sip):
    host, port = sip.split(":")
    alice, bob = (Phone(user, DOMAIN, f"{user}pw") for user in ("alice", "bob"))
    for one in (alice, bob):
        await one.connect("udp", (host, int(port)))

    server.source("carol", "ctl", {"status": "donotdisturb", "note": "On leave", "expires": 0})
    server.source("alice", "calendar", {"status": "busy", "expires": 600})
    for number in range(12):
        await alice.publish(f"At work {number}")
    watch = phone.Watch(bob, alice.uri, "", "presence", "application/pidf+xml")
    watch.dialog = dialog("bob", "alice", "s")
    bob.watches[watch.dialog.call_id] = watch
    await watch.refresh()
    await watch.until(phone.says("At work 11"), 10)
    contact = "sip:alice@192.0.2.7:5062"
    registration = dialog("alice", "alice", "r")
    await alice.request("REGISTER", f"sip:{DOMAIN}", registration, [f"Contact: <{contact}>"])
    server.source("alice", "calendar", None)
    server.source("alice", "büro", {"status": "away", "note": "Besprechung", "expires": LONG})
    server.source("jörg", "portal", {"status": "away", "note": "Zahnarzt", "expires": LONG})
    return {
        "sip": sip,
        "publication": {"tag": alice.tag},
        "registration": {"contact": contact},
        "subscription": {
            "to": watch.dialog.to_line.removeprefix("To: "),
            "target": watch.dialog.target,
            "routes": [route.removeprefix("Route: ") for route in watch.dialog.routes],
        },
    }


def toml(facts):
    def value(of):
        return json.dumps(of, ensure_ascii=False)

    flat = [f"{key} = {value(of)}" for key, of in facts.items() if not isinstance(of, dict)]
    tables = {key: of for key, of in facts.items() if isinstance(of, dict)}
    for name, table in tables.items():
        flat += [f"[{name}]", *(f"{key} = {value(of)}" for key, of in table.items())]
    return "\n".join(flat) + "\n"


def free_address():
    with socket.socket() as taken:
        taken.bind(("127.0.0.1", 0))
        return "127.0.0.1:%d" % taken.getsockname()[1]


def main():
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    binary, output = os.path.abspath(sys.argv[1]), sys.argv[2]
    phone.EXPIRES = LONG
    sip, http = free_address(), free_address()
    with tempfile.TemporaryDirectory() as folder:
        for start in range(STARTS):
            server = Server(binary, folder, sip, http)
            if start == STARTS - 1:
                facts = asyncio.run(act(server, sip))
            groups = server.ask("GET", "/v1/status")["managers"][0]["status"]["groups"]
            if start == STARTS - 1:
                server.crash()
            else:
                server.stop()
        if not all(0 < group["snapshot"] < group["applied"] for group in groups):
            sys.exit(f"a snapshot or a tail of a log is missing: {groups}")
        print(*(f"group {group['group']}: snapshot at {group['snapshot']} of {group['applied']}" for group in groups))
        with open(os.path.join(folder, "data", "phones.toml"), "w") as file:
            file.write(toml(facts))
        with tarfile.open(output, "w:gz", format=tarfile.PAX_FORMAT) as archive:
            archive.add(os.path.join(folder, "data"), ".", filter=anonymous)
    print(f"{output}: {os.path.getsize(output)} bytes")


def anonymous(file):
    file.uid = file.gid = 0
    file.uname = file.gname = ""
    return file


if __name__ == "__main__":
    main()
