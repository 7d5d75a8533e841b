"""The table of keys: what each key shows at Vedette and directly at the PBX, at each moment of a day."""

import re
import time
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

from handset import Handset
from keys import Key
from lab import SOON, report, wait

LIST = "keys"
# In seconds: how long all keys must agree, so that a late NOTIFY counts for its own moment.
STEADY = 0.6


class Cell(NamedTuple):
    """`key` is a kind and a name: `lamp 101`, `listed 101` (that lamp in a list), `buddy 101` (presence) or `mailbox 100`."""

    moment: str
    key: str
    at_vedette: str
    at_pbx: str


class Panel:
    """The keys of one phone. No PBX here serves a list, so a phone without `has_list` shows its single keys in the list's place."""

    def __init__(self, phone: Handset, lamps: Sequence[str], buddies: Sequence[str], has_list: bool) -> None:
        self.phone = phone
        self.names = lamps
        self.buddy_names = buddies
        self.has_list = has_list
        self.subscribe()

    def subscribe(self) -> None:
        self.lamps = {name: self.phone.watch(name) for name in self.names}
        self.listed = self.phone.watch_list(LIST, self.names) if self.has_list else self.lamps
        self.buddies = {name: self.phone.watch(name, "presence") for name in self.buddy_names}
        self.mailbox = self.phone.watch(self.phone.user, "message-summary")

    def read(self) -> dict[str, str]:
        shown = {f"lamp {name}": read_lamp(key) for name, key in self.lamps.items()}
        shown |= {f"listed {name}": read_lamp(key) for name, key in self.listed.items()}
        shown |= {f"buddy {name}": read_buddy(key) for name, key in self.buddies.items()}
        shown[f"mailbox {self.phone.user}"] = read_mailbox(self.mailbox)
        return shown


class Table:
    """`explain` returns the reason why a cell may differ, or None."""

    def __init__(self, explain: Callable[[Cell], str | None]) -> None:
        self.explain = explain
        # The panel at Vedette and the panel at the PBX, by the suffix that the names of their keys get.
        self.panels: dict[str, tuple[Panel, Panel]] = {}
        self.cells: list[Cell] = []
        self.has_failed = False

    def compare(self, moment: str, expected: Mapping[str, str], seconds: float = SOON) -> None:
        """Adds a row. `expected` has patterns for the keys at Vedette that the moment is about, so that two dead keys do not pass."""

        def faults(row: list[Cell]) -> list[Cell]:
            assert set(expected) <= {cell.key for cell in row}
            return [cell for cell in row if not self.agrees(cell) or not re.fullmatch(expected.get(cell.key, ".*"), cell.at_vedette)]

        row: list[Cell] = []

        def is_steady() -> bool:
            earlier = self.read(moment)
            time.sleep(STEADY)
            row[:] = self.read(moment)
            return row == earlier and not faults(row)

        wait(is_steady, seconds)
        self.cells += row
        wrong = faults(row)
        for cell in row:
            text = f"{moment}: {cell.key} is {cell.at_vedette} at Vedette, {cell.at_pbx} at the PBX"
            if cell in wrong:
                self.has_failed = True
                report("FAILED", f"{text}; expected: {expected.get(cell.key, 'the same')}")
            elif cell.at_vedette != cell.at_pbx:
                report("differ", f"{text} ({self.explain(cell)})")
        if not wrong:
            report("ok", moment)

    def write(self) -> None:
        """Writes table.md. A cell that differs has Vedette's state first."""
        keys = list(dict.fromkeys(cell.key for cell in self.cells))
        rows = [["moment", *keys], ["---"] * (len(keys) + 1)]
        for cell in self.cells:
            if cell.key == keys[0]:
                rows.append([cell.moment])
            rows[-1].append(cell.at_pbx if cell.at_vedette == cell.at_pbx else f"**{cell.at_vedette} / {cell.at_pbx}**")
        Path("table.md").write_text("".join(f"| {' | '.join(row)} |\n" for row in rows))
        different = [cell for cell in self.cells if cell.at_vedette != cell.at_pbx]
        unexplained = [cell for cell in different if not self.agrees(cell)]
        report("figure", f"{len(self.cells)} cells; {len(different)} differ, {len(unexplained)} of them without a known reason")

    def agrees(self, cell: Cell) -> bool:
        return cell.at_vedette == cell.at_pbx or self.explain(cell) is not None

    def read(self, moment: str) -> list[Cell]:
        row = []
        for suffix, (at_vedette, at_pbx) in self.panels.items():
            direct = at_pbx.read()
            row += [Cell(moment, key + suffix, shown, direct[key]) for key, shown in at_vedette.read().items()]
        return row


def read_lamp(key: Key) -> str:
    if key.state.startswith("terminated"):
        return "ended"
    if key.blinks():
        return "blinking"
    if any(parameter.get("pval", parameter.get("pvalue")) == "no" for call in key.dialogs("confirmed") for parameter in call.iter()):
        return "held"
    return "lit" if any(map(key.dialogs, ("trying", "proceeding", "early", "confirmed"))) else "dark"


def read_buddy(key: Key) -> str:
    if key.state.startswith("terminated"):
        return "ended"
    if not re.search(r"basic>\s*open", key.body):
        return "offline"
    return "busy" if re.search(r"on.the.phone|busy|>ring|>on hold", key.body, re.I) else "available"


def read_mailbox(key: Key) -> str:
    if key.state.startswith("terminated"):
        return "ended"
    waiting = re.search(r"Waiting: yes.*Voice-Message: (\d+)", key.body, re.S)
    return f"{waiting[1]} new" if waiting else "dark"
