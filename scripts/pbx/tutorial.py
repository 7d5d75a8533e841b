"""Follows docs/tutorial.md and docs/pbx.md.

A block named `type TERMINAL` is typed there; the lines of a block `shows TERMINAL` must then appear.
"""

import os
import pty
import re
import threading
import time
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from asterisk import Asterisk
from handset import Handset, end_calls
from lab import PBX, START, VEDETTE, blocks, check, on, program, run

# In seconds: a reader's time for a step. baresip subscribes a moment after its start, and prints nothing then.
READING = 3


class Terminal:
    def __init__(self, name: str, host: str | None) -> None:
        self.log, self.read_up_to = Path(f"terminal-{name}.log"), 0
        self.log.touch()
        child, self.device = pty.fork()
        if child == 0:
            home = os.getcwd()
            environment = {"PATH": f"{home}/bin:{os.environ['PATH']}", "HOME": home, "TMPDIR": home, "TERM": "xterm"}
            command = [*on(host), "bash", "--norc", "--noediting"]
            os.execvpe(command[0], command, environment)
        threading.Thread(target=self.copy, daemon=True).start()

    def type(self, text: str) -> None:
        # baresip reads one key at a time, and only the first of several that arrive together.
        for character in text:
            os.write(self.device, character.encode())
            time.sleep(0.005)

    def shows(self, line: str) -> bool:
        """Returns whether the line has appeared after the last line that was found. `...` stands for any text."""
        pattern = ".*".join(r"\s+".join(map(re.escape, part.split())) for part in line.split("..."))
        found = re.compile(pattern).search(self.screen(), self.read_up_to)
        if found:
            self.read_up_to = found.end()
        return bool(found)

    def screen(self) -> str:
        return re.sub(r"\x1b\[[0-9;]*[A-Za-z]", "", self.log.read_text(errors="replace"))

    def copy(self) -> None:
        with self.log.open("ab", buffering=0) as log:
            while data := os.read(self.device, 4096):
                log.write(data)

    def __repr__(self) -> str:
        return self.screen()[-600:]


def follow() -> None:
    list(type_page("tutorial.md", None))


def add_to_pbx() -> None:
    pbx = Asterisk("both", is_freepbx=True)
    # The page's data folder exists only in the mount namespace of the scenario.
    run("mount", "-t", "tmpfs", "none", "/var/lib")
    reception = Handset("100", VEDETTE)
    moved = Handset("101", VEDETTE)
    unmoved = Handset("104", PBX)
    blocks_done = type_page("pbx.md", "vedette")

    def read_up_to(words: str) -> Terminal:
        return next(terminal for text, terminal in blocks_done if words in text)

    terminal = read_up_to("pbx check")
    check("the check prints the lines for Asterisk", partial(terminal.shows, "subscribe_context"), terminal)
    for phone in (reception, moved, unmoved):
        phone.register()
    lamps = {name: reception.watch(name) for name in ("101", "104", "*280")}
    read_up_to("available")
    unmoved.dial("101")
    read_up_to("ringing")
    check("the key of the moved phone blinks", lamps["101"].blinks, lamps)
    check("the relayed key of the other phone is lit", lamps["104"].is_lit, lamps)
    end_calls(unmoved, moved)
    pbx.set_lamp("*280", is_lit=True)
    check("the relayed key of night mode is lit", lamps["*280"].is_lit, lamps)
    check("the key of the moved phone is dark", lamps["101"].is_dark, lamps)
    terminal = read_up_to("pbx add")
    pbx.cli("devstate change Custom:DND101 BUSY")
    check("with the account, the PBX's do not disturb lights that key", lamps["101"].is_lit, [lamps, terminal], START / 2)


def type_page(page: str, host: str | None) -> Iterator[tuple[str, Terminal]]:
    """Yields the text and the terminal of each block when the block is done."""
    Path("bin").mkdir()
    Path("bin/vedette").symlink_to(os.environ["BIN"])
    Path("bin/baresip").symlink_to(str(program("baresip")))
    steps = [(*name.split(), text) for name, text in blocks(page) if name.startswith(("type ", "shows "))]
    terminals = {name: Terminal(name, host) for name in {step[1] for step in steps}}
    for action, name, text in steps:
        if action == "type":
            time.sleep(READING)
            terminals[name].type(text)
        else:
            for line in text.splitlines():
                check(f"terminal {name} shows {line.strip()}", partial(terminals[name].shows, line), terminals[name], START / 3)
        yield text, terminals[name]
