"""Counts the moves of duties: the leaders of the groups by the logs of the managers, and the owners of subscriptions by their NOTIFYs.

Neither source needs an answer of a half-alive manager, and neither misses a move between two questions.
The count of owners is an upper bound: an owner also begins a new epoch after some failures of a NOTIFY.
"""

import collections
import dataclasses
import datetime
import re
from itertools import pairwise

from office import CheckedPhones
from service import Cluster

ELECTED = re.compile(r"^(\S+) .* Leadership changed group=(\d+) .* mine=true", re.MULTILINE)
# `Subscription::CSEQ_BITS`. The bits above them are the epoch, which rises with each new owner.
CSEQS_PER_EPOCH = 1 << 12


@dataclasses.dataclass(frozen=True, order=True)
class Election:
    at: float
    group: int
    leader: int


@dataclasses.dataclass
class Moves:
    """The numbers of moves by group, and by the Call-ID of a checked phone's subscription."""

    leaders: collections.Counter[str]
    owners: collections.Counter[str]


def elections(cluster: Cluster) -> list[Election]:
    """Returns the elections in their order, also those that the former leader has won again."""
    found = []
    for host in cluster.managers:
        for at, group in ELECTED.findall((cluster.folder / f"{host}.log").read_text()):
            found.append(Election(datetime.datetime.fromisoformat(at).timestamp(), int(group), host))
    return sorted(found)


def moves(cluster: Cluster, phones: CheckedPhones, since: float, until: float) -> Moves:
    leaders = collections.Counter(str(election.group) for election in elections(cluster) if since <= election.at < until)
    owners: collections.Counter[str] = collections.Counter()
    for watcher in phones.watchers:
        for (_, _, before), (at, _, after) in pairwise(watcher.notifies):
            if since <= at < until and has_new_owner(before, after):
                owners[watcher.dialog.call_id] += 1
    return Moves(leaders, owners)


def has_new_owner(cseq_before: int, cseq: int) -> bool:
    # An owner that has used up the CSeqs of its epoch begins a new epoch too.
    was_used_up = cseq_before % CSEQS_PER_EPOCH == CSEQS_PER_EPOCH - 1
    return cseq // CSEQS_PER_EPOCH > cseq_before // CSEQS_PER_EPOCH and not was_used_up
