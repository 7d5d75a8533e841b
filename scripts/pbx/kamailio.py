"""Kamailio with one of the configurations in this folder, and an SQLite database."""

import sqlite3
from pathlib import Path

from keys import DeskPhone
from lab import DOMAIN, EXTENSIONS, HERE, PBX, VEDETTE, Process, on, password, program, run, snippet
from softphones import Softphone

SLOT = (
    '<?xml version="1.0"?><dialog-info xmlns="urn:ietf:params:xml:ns:dialog-info" version="{}" state="full" entity="sip:701@{}">'
    '<dialog id="slot"><state>{}</state></dialog></dialog-info>'
)


class Kamailio:
    """The configuration reads `recipe.cfg`, which has `recipe`."""

    def __init__(self, config: str, recipe: str = "", *defines: str) -> None:
        binary = Path(str(program("kamailio")))
        with sqlite3.connect("kamailio.db") as database:
            database.execute("pragma journal_mode = wal")
            for name in ("standard", "auth_db", "usrloc", "presence", "dialog"):
                database.executescript((binary.resolve().parents[1] / f"share/kamailio/db_sqlite/{name}-create.sql").read_text())
            for user in (*EXTENSIONS, "199", "pbx"):
                database.execute("insert into subscriber (username, domain, password) values (?, ?, ?)", (user, DOMAIN, password(user)))
        database.close()
        Path("recipe.cfg").write_text(recipe)
        Path("kamailio.cfg").write_text((HERE / config).read_text())
        flags = [f"-A{define}" for define in (f'DBURL="sqlite:///{Path.cwd()}/kamailio.db"', *defines)]
        self.process = Process("kamailio", "pbx", [binary, "-f", Path("kamailio.cfg").resolve(), "-DD", "-E", "-w", ".", "-Y", ".", *flags])
        self.await_start()

    def await_start(self) -> None:
        self.process.await_start(lambda: run(*on("pbx"), "ss", "-Hltn", "src", PBX))


class KamailioPbx(Kamailio):
    """Kamailio has no media. A desk phone with the account `pbx` publishes in the place of its parking and voicemail servers."""

    def __init__(self, way: str) -> None:
        recipe = {"front": ["kamailio-front"], "beside": ["kamailio-decision"], "publishes": ["kamailio-publishes", "kamailio-decision"]}
        super().__init__("kamailio-pbx.cfg", "".join(map(snippet, recipe[way])), way.upper())
        self.media_server = DeskPhone("pbx", VEDETTE if way == "publishes" else PBX)

    def park(self, _: Softphone) -> None:
        self.media_server.publish("701", "dialog", SLOT.format(0, DOMAIN, "confirmed"))

    def unpark(self, _: Softphone) -> None:
        self.media_server.publish("701", "dialog", SLOT.format(1, DOMAIN, "terminated"))

    def leave_message(self, _: Softphone, user: str) -> None:
        self.media_server.publish(user, "message-summary", "Messages-Waiting: yes\r\nVoice-Message: 1/0\r\n")
