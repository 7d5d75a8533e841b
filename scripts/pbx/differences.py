"""The cells of the table of keys that may differ, each with its reason. docs/pbx.md links here."""

import re
from typing import NamedTuple

from table import Cell


class Difference(NamedTuple):
    """All fields but the reason are patterns.

    `product` also matches the summary of the variant. `states` matches the state at Vedette, a slash, and the state at the PBX.
    """

    product: str
    moment: str
    key: str
    states: str
    reason: str


KNOWN = [
    Difference("kamailio|opensips", "", "buddy", "busy/available", "the proxy's presence shows no calls"),
    Difference("kamailio|opensips", "ring group", "10[23]", "(blinking|lit)/dark", "the proxy publishes only the number of the group"),
    Difference("kamailio", "", "buddy", "(available|busy)/offline", "Kamailio loses a publication in memory when it is refreshed"),
    Difference("freeswitch", "logs", "buddy 10[34]", "offline/available|available/offline", "FreeSWITCH notifies registrations late"),
    Difference("freeswitch", "holds", "102", "held/blinking", "FreeSWITCH reports a held call as ringing"),
    Difference("freeswitch.*link", "disturb is on", "^(lamp|listed) 103$", "lit/dark", "FusionPBX's feature code lights only dnd+103"),
    Difference("freeswitch.*link", "disturb is on", "^buddy 103$", "(offline|busy)/available", "FreeSWITCH publishes no do not disturb"),
    Difference("freepbx.*link", "holds", "102", "held/lit", "Asterisk marks only the party that is put on hold"),
    Difference("freepbx.*link", "disturb is on", "buddy 103", "offline/busy", "AMI reports do not disturb, whose presence is closed"),
    Difference("freepbx", "PBX has restarted", "buddy 10[123]", "available/offline", "Asterisk has not tested the phone again yet"),
]


def explain(product: str, cell: Cell) -> str | None:
    values = (product, cell.moment, cell.key, f"{cell.at_vedette}/{cell.at_pbx}")
    for *patterns, reason in KNOWN:
        if all(map(re.search, patterns, values)):
            return reason
    return None
