"""What Kamailio and OpenSIPS share: an SQLite database of subscribers, and no media."""

import sqlite3
from collections.abc import Sequence
from contextlib import closing
from pathlib import Path

from keys import DeskPhone
from lab import DOMAIN, EXTENSIONS, PBX, Process, on, password, run

DATABASE = Path("proxy.db")
LAMP = (
    '<?xml version="1.0"?><dialog-info xmlns="urn:ietf:params:xml:ns:dialog-info" version="{}" state="full" entity="sip:{}@{}">'
    '<dialog id="slot"><state>{}</state></dialog></dialog-info>'
)


class Proxy:
    """A desk phone with the account `pbx` publishes to `presence_server`, in the place of a parking and voicemail server."""

    process: Process

    def __init__(self, schemas: Path, domains: Sequence[str], presence_server: str = PBX) -> None:
        self.media_server = DeskPhone("pbx", presence_server)
        self.version = 0
        subscribers = [(user, domain, password(user)) for user in (*EXTENSIONS, "199", "pbx") for domain in domains]
        with closing(sqlite3.connect(DATABASE)) as database, database:
            database.execute("pragma journal_mode = wal")
            for name in ("standard", "auth_db", "usrloc", "presence", "dialog"):
                database.executescript((schemas / f"{name}-create.sql").read_text())
            database.executemany("insert into subscriber (username, domain, password) values (?, ?, ?)", subscribers)

    def await_start(self) -> None:
        self.process.await_start(lambda: run(*on("pbx"), "ss", "-Hltn", "src", PBX))

    def set_lamp(self, name: str, is_lit: bool) -> None:
        self.media_server.publish(name, "dialog", LAMP.format(self.version, name, DOMAIN, "confirmed" if is_lit else "terminated"))
        self.version += 1

    def store_message(self, user: str) -> None:
        self.media_server.publish(user, "message-summary", "Messages-Waiting: yes\r\nVoice-Message: 1/0\r\n")

    def empty_mailbox(self, user: str) -> None:
        self.media_server.publish(user, "message-summary", "Messages-Waiting: no\r\nVoice-Message: 0/0\r\n")

    def set_password(self, user: str, secret: str) -> None:
        with closing(sqlite3.connect(DATABASE)) as database, database:
            database.execute("update subscriber set password = ? where username = ? and domain = ?", (secret, user, DOMAIN))
