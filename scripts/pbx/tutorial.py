"""Follows docs/tutorial.md. A block named `type TERMINAL` is typed there; the lines of a block `shows TERMINAL` must then appear."""

import os
import pty
import re
import threading
import time
from functools import partial
from pathlib import Path

from lab import START, blocks, check, program

# In seconds: a reader's time for a step. baresip subscribes a moment after its start, and prints nothing then.
READING = 3


class Terminal:
    def __init__(self, name: str) -> None:
        self.log, self.read_up_to = Path(f"terminal-{name}.log"), 0
        self.log.touch()
        child, self.device = pty.fork()
        if child == 0:
            home = os.getcwd()
            environment = {"PATH": f"{home}/bin:{os.environ['PATH']}", "HOME": home, "TMPDIR": home, "TERM": "xterm"}
            os.execvpe("bash", ["bash", "--norc", "--noediting"], environment)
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
    Path("bin").mkdir()
    Path("bin/vedette").symlink_to(os.environ["BIN"])
    Path("bin/baresip").symlink_to(str(program("baresip")))
    steps = [(*name.split(), text) for name, text in blocks("tutorial.md")]
    terminals = {name: Terminal(name) for name in {step[1] for step in steps}}
    for action, name, text in steps:
        if action == "type":
            time.sleep(READING)
            terminals[name].type(text)
            continue
        for line in text.splitlines():
            check(f"terminal {name} shows {line.strip()}", partial(terminals[name].shows, line), terminals[name], START / 3)
