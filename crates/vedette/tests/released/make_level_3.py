#!/usr/bin/env python3
"""Makes the data of a release of level 3, for `tests/up/released/level_3.rs`: make_level_3.py BINARY OUTPUT.tar.gz

The archive has all that make_level_2.py writes, in three groups, of which a split made one. Each office also has a tenant with
people, credentials, a list with names, a PBX and an audit log. 10f1ab4.tar.gz was made with the release of commit 10f1ab4 (0.3.0).
"""

import os
import re
import subprocess
import urllib.parse
import urllib.request

import make_level_2 as level_2
from make_level_2 import HOST, HTTP

PAGE_PASSWORD = "a-long-phrase-for-the-pages"
FIRST_PBX_PORT = 9467


class Release(level_2.Release):
    # The offices have watchers whom no rule names.
    MORE_SETTINGS = "manager.groups = 2\nmanager.confirm_unlisted_watchers = false\n"

    def prepare(self) -> None:
        self.ctl("group", "split", "1")

    def take_snapshot(self) -> None:
        """A backup takes a snapshot of every group."""
        self.send("GET", "/v1/backup")

    def ctl(self, *words: str) -> str:
        environment = {**os.environ, "VEDETTE_TOKEN": self.server.token}
        return subprocess.check_output([self.binary, "ctl", "--api", f"http://{HTTP}", *words], text=True, env=environment)


class Office(level_2.Office):
    release: Release

    @property
    def domain(self) -> str:
        return f"{self.name('acme')}.test"

    async def write(self) -> None:
        self.write_people()
        self.write_credentials()
        self.write_pbx()
        await super().write()

    def write_people(self) -> None:
        ctl = self.release.ctl
        anna = f"anna@{self.domain}"
        ctl("tenant", "add", self.name("acme"), "--domains", self.domain, "--forbidden-targets", "00*")
        details = ["--department", "Sales", "--email", f"{self.name('anna')}@mail.test", "--role", "administrator", "--addresses", "301"]
        ctl("people", "add", anna, "--name", "Anna Groß", *details)
        ctl("people", "add", f"ben@{self.domain}", "--name", "Ben Ito", "--blocked", "yes")
        ctl("people", "add", f"leaver@{self.domain}", "--name", "Lea Vogt")
        self.release.put(f"/v1/lists/sales@{self.domain}", {"entries": [f"Front desk <{anna}>", f"leaver@{self.domain}"]})

    def write_credentials(self) -> None:
        ctl = self.release.ctl
        for name in ("portal", "revoked"):
            self.known[name] = secret_in(ctl("token", "add", self.name(name), "--role", "administrator", "--scope", self.name("acme")))
        ctl("token", "revoke", self.name("revoked"))
        accept_invitation(secret_in(ctl("people", "invite", f"anna@{self.domain}")))

    def write_pbx(self) -> None:
        self.known["pbx"] = f"{HOST}:{FIRST_PBX_PORT + self.number - 1}"
        self.release.put(f"/v1/pbxs/{self.domain}", {"server": self.known["pbx"], "user": "199", "password": "pbx-key", "always": ["701"]})

    def write_history(self) -> None:
        self.release.ctl("people", "erase", f"leaver@{self.domain}", "--yes")
        super().write_history()


def secret_in(output: str) -> str:
    return re.findall(r"vdt_[\w-]+", output)[0]


def accept_invitation(code: str) -> None:
    browser = urllib.request.build_opener(urllib.request.HTTPCookieProcessor())
    page = browser.open(f"http://{HTTP}/invitation?code={code}").read().decode()
    form = re.findall(r'name="form" value="([^"]*)"', page)[0]
    fields = {"form": form, "code": code, "password": PAGE_PASSWORD, "again": PAGE_PASSWORD}
    browser.open(f"http://{HTTP}/invitation", urllib.parse.urlencode(fields).encode())


if __name__ == "__main__":
    level_2.main(__doc__, Release, Office)
